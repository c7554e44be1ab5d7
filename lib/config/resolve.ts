/**
 * Reads options from flags, the environment and the config file. A flag wins over the environment, the environment over the
 * file, and the file over the default. An unknown name is an error that suggests the nearest one.
 */

import { LIMITS } from '../base/limits.js';
import { suggestion } from '../base/nearest.js';
import { completeOptions } from './complete.js';
import { isDataChosen } from './data.js';
import { type Environment, withRepairedNames } from './environment.js';
import type { OptionSpec } from './kinds.js';
import { checkNoneLost, isProtection } from './lost-settings.js';
import { isOpen, type Launcher } from './openness.js';
import { environmentName, type GivenOptions, type NodeOptions, OPTIONS, OptionError } from './options.js';
import { parseJsonText, readTextFile, repeatedKeys } from './text.js';
import { readSecretsFile, readTyped } from './typed.js';
import { readValue } from './values.js';

/** Variables that are not options of a node. */
const OTHER_ENVIRONMENT = ['HALOD_CONFIG', 'HALOD_JSON', 'HALOD_LOG', 'HALOD_NODE', 'HALOD_TOKEN'];
/**
 * Variables that Kubernetes sets in every pod for each service of the namespace: HALOD_… for a service called `halod`,
 * HALOD_CLIENTS_… for `halod-clients`. They are not options, so they are ignored.
 */
const KUBERNETES_VARIABLE =
  /^HALOD_(?:[A-Z0-9_]+_)?(?:SERVICE_(?:HOST|PORT(?:_[A-Z0-9_]+)?)|PORT_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?)$/;
const KUBERNETES_ADDRESS = /^(?:tcp|udp|sctp):\/\//;
/** What `echo … >> .env` leaves if the file did not end with a line break. */
const JOINED_LINE = /[a-zA-Z\d/](HALOD_[A-Z_]+)=/;
/** What `node --env-file` makes of a file in UTF-16, which is what `>` writes in Windows PowerShell. */
const UTF_16_MARK = '\ufffd\ufffd';

export interface OptionSources {
  readonly launcher: Launcher;
  /** Values by option name, only of the options that the user gave. */
  readonly flags: ReadonlyMap<string, unknown>;
  readonly environment: Environment;
  readonly configFile?: string | undefined;
}

export interface ResolvedOptions {
  readonly options: NodeOptions;
  /** `--json`, which is an option of the command and not of the node. */
  readonly json: boolean;
  readonly warnings: readonly string[];
  readonly hasDefaultMemory: boolean;
}

/** The flags, the environment or the config file. Lists of layers begin with the one that wins. */
interface Layer {
  get(name: string): unknown;
  /** The option's name as the user wrote it there, for errors. */
  label(name: string): string;
}

/** @throws OptionError */
export async function resolveOptions(given: OptionSources): Promise<ResolvedOptions> {
  const { launcher } = given;
  const environment = withRepairedNames(given.environment);
  const { layers, warnings } = await layersOf({ ...given, environment });
  try {
    const values = await valuesOf(layers);
    const options = completeOptions(values, launcher);
    checkNoneLost(options, { given: values, environment, isOpen: isOpen(options, launcher) });
    const json = await firstValue({ key: 'json', name: 'json', kind: { type: 'flag' } }, layers);
    return {
      options,
      json: json === true,
      warnings,
      hasDefaultMemory: values.historyMemory === undefined,
    };
  } catch (error) {
    throw error instanceof OptionError ? withFlagName(error) : error;
  }
}

/** The options in HALOD_… variables, and in the files that these name. @throws OptionError */
export async function readEnvironment(environment: Environment): Promise<GivenOptions> {
  return (await addEnvironment({}, environment)).given;
}

/** Fills in from the environment what an app has not passed. @throws OptionError */
export async function addEnvironment(
  explicit: GivenOptions,
  environment: Environment,
): Promise<{ given: GivenOptions; warnings: string[] }> {
  const { layers, warnings } = await layersOf({ flags: new Map(), environment: withRepairedNames(environment) });
  const values = await valuesOf(layers);
  // `tokenSecret: process.env.MISSING` must not hide HALOD_TOKEN_SECRET
  const isHidden = (key: string): boolean => explicit[key as keyof GivenOptions] === undefined;
  const restored = Object.entries(values).filter(
    ([key]) => (isProtection(key) || ['anonymous', 'clusterSecret'].includes(key)) && isHidden(key),
  );
  if (!isDataChosen(explicit.data) && values.data !== undefined) restored.push(['data', values.data]);
  return { given: { ...values, ...explicit, ...Object.fromEntries(restored) }, warnings };
}

/** Returns a warning for each variable such as `HALOD_API_KEY=first,second`, which looks like a list but counts as one secret. */
export function joinedSecrets(environment: Environment): string[] {
  const variables = OPTIONS.filter(({ kind }) => kind.type === 'secrets').map(({ name }) => environmentName(name));
  return variables
    .filter((variable) => {
      const parts = (environment[variable] ?? '').split(/[,; ]+|\\n/);
      return parts.length > 1 && parts.every((part) => part.length >= LIMITS.exposedSecretBytesMin);
    })
    .map(
      (variable) =>
        `${variable} looks like a list, but counts as one secret; to give several, put each on a line of its own`,
    );
}

async function layersOf({
  flags,
  environment,
  configFile,
}: Omit<OptionSources, 'launcher'>): Promise<{ layers: Layer[]; warnings: string[] }> {
  checkEnvironment(environment);
  const layers: Layer[] = [
    { get: (name) => flagValue(flags, name), label: (name) => `--${name}` },
    { get: (name) => environmentValue(environment, name), label: environmentName },
  ];
  const variable = environment['HALOD_CONFIG'];
  const path = configFile ?? (variable && readTyped(variable, 'HALOD_CONFIG'));
  if (path === undefined) return { layers, warnings: [] };
  const label = configFile === undefined ? 'HALOD_CONFIG' : '--config';
  if (path === '') throw new OptionError(label, `${label}: is empty; name a file, or leave it out`);
  const { entries, repeated } = await readConfigFile(path);
  layers.push({ get: (name) => entries.get(name), label: (name) => `${name} in ${path}` });
  return { layers, warnings: repeated.map((key) => `${path} has the key ${key} twice, and only the last one counts`) };
}

async function valuesOf(layers: readonly Layer[]): Promise<GivenOptions> {
  const given: Record<string, unknown> = {};
  for (const spec of OPTIONS) {
    const value = await firstValue(spec, layers);
    if (value !== undefined) given[spec.key] = value;
  }
  return given;
}

async function firstValue(spec: Pick<OptionSpec, 'key' | 'name' | 'kind'>, layers: readonly Layer[]): Promise<unknown> {
  for (const layer of layers) {
    const value = layer.get(spec.name);
    const file = spec.kind.type === 'secrets' ? layer.get(`${spec.name}-file`) : undefined;
    if (value !== undefined && file !== undefined) {
      const label = layer.label(spec.name);
      throw new OptionError(label, `${label}: given twice, by value and by file`);
    }
    if (spec.key === 'data' && !isDataChosen(value)) continue;
    if (isProtection(spec.key) && (value === false || value === 'false')) return false;
    if (value !== undefined) return readValue(spec, value, layer.label(spec.name));
    if (file === undefined) continue;
    const label = layer.label(`${spec.name}-file`);
    if (typeof file !== 'string' || file === '')
      throw new OptionError(label, `${label}: the name of a file is missing`);
    return readValue(spec, await readSecretsFile(file, label), label);
  }
  return undefined;
}

async function readConfigFile(path: string): Promise<{ entries: Map<string, unknown>; repeated: string[] }> {
  const text = await readTextFile(path).catch((error: Error) => {
    throw new OptionError('--config', `--config: ${error.message}`);
  });
  let parsed: unknown;
  try {
    parsed = parseJsonText(text);
  } catch (error) {
    throw new OptionError('--config', `--config: ${path}: ${(error as Error).message}`);
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
    throw new OptionError('--config', `--config: ${path} must hold one JSON object`);
  }
  const known = optionNames();
  for (const name of Object.keys(parsed)) {
    if (!known.includes(name))
      throw new OptionError(name, `unknown option ${name} in ${path}${suggestion(name, known)}`);
  }
  return { entries: new Map(Object.entries(parsed)), repeated: repeatedKeys(text) };
}

function checkEnvironment(environment: Environment): void {
  const known = [...optionNames().map(environmentName), ...OTHER_ENVIRONMENT];
  for (const [name, value] of Object.entries(environment)) {
    if (name.startsWith(UTF_16_MARK))
      throw new OptionError('env', 'the env file is in UTF-16, of which Node reads no variable; save it as UTF-8');
    const joined = JOINED_LINE.exec(value ?? '')?.[1] ?? '';
    if (known.includes(joined))
      throw new OptionError(joined, `${joined} is part of the value of ${name}; put it on a line of its own`);
    if (!name.startsWith('HALOD_') || known.includes(name) || isFromKubernetes(name, value)) continue;
    // in `NAME: secret=`, Node takes the secret for a part of the name
    const [before, after] = name.split(/[\s:]/);
    if (after !== undefined) throw new OptionError(before!, `${before}: write ${before}=… in the env file`);
    throw new OptionError(name, `unknown option ${name} in the environment${suggestion(name, known)}`);
  }
}

/** For a service called `halod`, Kubernetes also sets HALOD_PORT, which is an option too. Only Kubernetes sets it to a URL. */
function isFromKubernetes(name: string, value: string | undefined): boolean {
  return KUBERNETES_VARIABLE.test(name) || (name.endsWith('_PORT') && KUBERNETES_ADDRESS.test(value ?? ''));
}

/** A list may be given by repeating its flag, with commas as in the environment, or both. */
function flagValue(flags: OptionSources['flags'], name: string): unknown {
  const read = (typed: unknown): unknown => (typeof typed === 'string' ? readTyped(typed, `--${name}`) : typed);
  const value = flags.get(name);
  if (!Array.isArray(value)) return read(value);
  const type = OPTIONS.find((spec) => spec.name === name)?.kind.type;
  // it stays a list, so that a channel called `1` is not taken for `true`
  if (type === 'flag-or-list') return value.map(read).join().split(',');
  return type === 'list' ? value.map(read).join() : value.map(read);
}

function environmentValue(environment: Environment, name: string): string | undefined {
  const variable = environmentName(name);
  const typed = environment[variable];
  if (typed === undefined) return undefined;
  const value = readTyped(typed, variable);
  // Shells and compose files write an empty variable for "not set". For a secret it is an error, because ignoring it would
  // leave the node open.
  const isSecret = OPTIONS.some(
    (spec) => spec.kind.type === 'secrets' && [spec.name, `${spec.name}-file`].includes(name),
  );
  return (value === '' && !isSecret) || isFromKubernetes(variable, value) ? undefined : value;
}

export function optionNames(): string[] {
  const ofNode = OPTIONS.flatMap(({ kind, name }) => (kind.type === 'secrets' ? [name, `${name}-file`] : [name]));
  return [...ofNode, 'json'];
}

/** Rewrites an error of `completeOptions` for the command line: `admin-port: …` becomes `--admin-port: …`. */
function withFlagName(error: OptionError): OptionError {
  const spec = OPTIONS.find((candidate) => candidate.key === error.option);
  return spec ? new OptionError(`--${spec.name}`, `--${error.message}`) : error;
}
