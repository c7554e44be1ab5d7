/**
 * Checks the given options and fills in the defaults, for `createNode` and for the command line. Sizes are in bytes
 * and times in milliseconds; resolve.ts has already converted the texts of the command line.
 */
import { LIMITS } from '../base/limits.js';
import { suggestion } from '../base/nearest.js';
import { readChannelPatterns } from './channel-rules.js';
import { defaultDirectory, isDataChosen } from './data.js';
import type { OptionSpec } from './kinds.js';
import { isProtection } from './lost-settings.js';
import { defaultBudgets, machineMemory } from './machine-memory.js';
import { Networks } from './networks.js';
import { nodeUrlOf } from './node-url.js';
import { checkSecrets, type Launcher, optionError } from './openness.js';
import { DEFAULTS, type GivenOptions, type NodeOptions, OPTIONS, OptionError } from './options.js';
import { readSockets } from './sockets.js';
import { checkSources } from './source-options.js';
import { readValue } from './values.js';

/**
 * `otherNames`: options that the caller reads itself, which are suggested for a misspelled name too.
 * @throws OptionError for an unknown name, an invalid value, or values that contradict each other
 */
export function completeOptions(
  given: GivenOptions,
  launcher: Launcher = 'app',
  otherNames: readonly string[] = [],
): NodeOptions {
  const complete: Record<string, unknown> = { ...DEFAULTS };
  const { historyAge, recheckEvery, ...others } = given;
  for (const [key, value] of Object.entries(others)) {
    if (value === undefined || (value === null && DEFAULTS[key as keyof NodeOptions] === null)) continue;
    const spec = OPTIONS.find((candidate) => candidate.key === key);
    if (!spec) {
      const names = [...OPTIONS.map((known) => known.key), ...otherNames];
      const help = key === 'keyAge' ? `; it belongs in a rule: channels: { '*': { keyAge } }` : suggestion(key, names);
      throw new OptionError(key, `unknown option ${key}${help}`);
    }
    // `checkNoneLost` decides whether an empty one may stay so
    if (isProtection(key) ? value === false || value === '' : value === '' && spec.kind.type === 'secrets') continue;
    complete[key] = checkValue(spec, value);
  }
  for (const [name, value] of Object.entries({ historyAge, recheckEvery })) {
    if (value === undefined) continue;
    const spec = OPTIONS.find(({ key }) => key === `${name}Ms`)!;
    if (given[spec.key] !== undefined) throw new OptionError(name, `${name}: given twice, also as ${spec.key}`);
    complete[spec.key] = readValue(spec, value, name);
  }
  // `acks` must not exceed `copies`, so lower its default if there are fewer copies
  if (given.acks === undefined) complete['acks'] = Math.min(DEFAULTS.acks, complete['copies'] as number);
  // a channel keeps as many of the largest messages as it does by default
  if (given.historyBytes === undefined)
    complete['historyBytes'] = (DEFAULTS.historyBytes / DEFAULTS.messageSize) * (complete['messageSize'] as number);
  if (!isDataChosen(given.data)) complete['data'] = defaultDirectory(launcher, complete['port'] as number);
  complete['data'] ||= '';
  const budgets = defaultBudgets(machineMemory());
  for (const key of ['historyMemory', 'clientMemory'] as const)
    if (given[key] === undefined) complete[key] = budgets[key];
  if (complete['advertise'] !== '') complete['advertise'] = readAdvertise(complete['advertise'] as string);
  const options = complete as unknown as NodeOptions;
  checkCombinations(options);
  checkSecrets(options, launcher);
  return options;
}

function checkValue(spec: OptionSpec, value: unknown): unknown {
  const { kind, key } = spec;
  if (kind.type !== 'duration' || (kind.orNever && value === false)) return readValue(spec, value, key);
  // Durations arrive here in milliseconds, but readValue would take a number without a unit as seconds.
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= kind.minMs && value <= kind.maxMs)
    return value;
  const expected = `a number of milliseconds from ${kind.minMs} to ${kind.maxMs}`;
  throw new OptionError(key, `${key}: ${JSON.stringify(value)} is not ${expected}`);
}

function checkCombinations(options: NodeOptions): void {
  if (options.acks > options.copies)
    throw optionError('acks', `${options.acks} must not exceed copies (${options.copies})`);
  if (options.cluster === '') throw optionError('cluster', 'the name must not be empty');
  if (options.host === '') throw optionError('host', 'the address must not be empty');
  if (options.fsync === 'always' && options.data === '')
    throw optionError('fsync', 'always needs a directory in --data, because without one nothing is written to disk');
  for (const seed of options.seeds) checkSeed(seed);
  for (const origin of options.origins) checkOrigin(origin);
  checkNetworks(options.trustProxy);
  if (options.tokenJwks !== '') checkKeySet(options);
  // these two parsers throw if their option is invalid; their results are not needed here
  readChannelPatterns(options.channels);
  readSockets(options.sockets);
  checkSources(options.sources);
  checkHttpUrl(options, 'eventsUrl');
  checkEvents(options);
  checkTls(options);
  checkHttpUrl(options, 'authUrl');
  if (options.authSubscriptions && options.authUrl === '') throw optionError('authSubscriptions', 'needs --auth-url');
  checkHttpUrl(options, 'publishUrl');
  checkOpenChannels(options);
}

function isHttp(url: string): boolean {
  return URL.canParse(url) && /^https?:$/.test(new URL(url).protocol);
}

function checkHttpUrl(options: NodeOptions, key: 'authUrl' | 'publishUrl' | 'eventsUrl'): void {
  const url = options[key];
  if (url !== '' && !isHttp(url)) throw optionError(key, `${url} is not an http or https address`);
}

function checkEvents({ eventsUrl, eventsSecret }: NodeOptions): void {
  if (eventsUrl !== '' && eventsSecret.length === 0) {
    throw optionError(
      'eventsUrl',
      '--events-secret must be set as well; it signs the events, so that the app can verify them',
    );
  }
}

function checkTls({ tlsCert, tlsKey, tlsCa, mutualTls }: NodeOptions): void {
  if ((tlsCert === '') !== (tlsKey === ''))
    throw optionError('tlsCert', '--tls-cert and --tls-key must be set together');
  if (mutualTls && (tlsCert === '' || tlsCa === ''))
    throw optionError('mutualTls', '--tls-cert, --tls-key and --tls-ca must be set as well');
}

/** Requires an audience and an issuer, because anyone can get a token for some other application from a public issuer. */
function checkKeySet({ tokenAudience, tokenIssuer }: NodeOptions): void {
  const missing: string[] = [];
  if (tokenAudience.length === 0) missing.push('--token-audience');
  if (tokenIssuer === '') missing.push('--token-issuer');
  if (missing.length === 0) return;
  throw optionError(
    'tokenJwks',
    `${missing.join(' and ')} must be set as well, or tokens that the issuer made for other applications are accepted`,
  );
}

/** Users' own channels and those of apps stay private, except that users may be allowed to write to each other. */
function checkOpenChannels({ anonymous, usersMay }: NodeOptions): void {
  const privateOne = Array.isArray(anonymous) ? anonymous.find((pattern) => /^[@#]/.test(pattern)) : undefined;
  if (privateOne !== undefined) throw optionError('anonymous', `${JSON.stringify(privateOne)} cannot be public`);
  const invalid = usersMay.find((right) => !/^(?:read:[^@#]|publish:[^#])/.test(right));
  if (invalid !== undefined)
    throw optionError(
      'usersMay',
      `${JSON.stringify(invalid)} is not read:PATTERN or publish:PATTERN for shared channels, such as read:room:*`,
    );
}

function checkSeed(text: string): void {
  try {
    nodeUrlOf(text);
  } catch (error) {
    throw optionError('seeds', `${(error as Error).message}, such as 10.0.0.5:7400`);
  }
}

function checkOrigin(text: string): void {
  if (text === '*' || text === 'null' || /^[a-z][a-z0-9+.-]*:\/\/[^/?#\s]+\/?$/i.test(text)) return;
  throw optionError('origins', `"${text}" is not an origin such as https://example.com or https://*.example.com`);
}

function checkNetworks(networks: readonly string[]): void {
  try {
    // the constructor throws at an invalid network
    new Networks(networks);
  } catch (error) {
    throw optionError('trustProxy', `${(error as Error).message}, such as 10.0.0.0/8`);
  }
}

/** The URL goes into headers and to other nodes, so one with spaces or characters beyond ASCII is written in its standard form. */
function readAdvertise(text: string): string {
  const url = isHttp(text) ? new URL(text) : undefined;
  if (url === undefined || /[?#]/.test(text) || url.username !== '' || url.password !== '')
    throw optionError('advertise', `"${text}" is not a URL such as http://10.0.0.5:7400`);
  const written = /^https?:\/\/[\w.:/[\]%~-]+$/.test(text) ? text : url.href;
  if (written.length <= LIMITS.urlBytesMax) return written;
  throw optionError('advertise', `the URL must have at most ${LIMITS.urlBytesMax} characters`);
}
