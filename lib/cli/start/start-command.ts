/** Writes `halod start` commands for users to run. They repeat the storage options, because the defaults may drop messages. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { defaultDirectory } from '../../config/data.js';
import type { OptionKind } from '../../config/kinds.js';
import type { Launcher } from '../../config/openness.js';
import { type NodeOptions, OPTIONS } from '../../config/options.js';
import { storageOptionsOf } from '../../config/storage-options.js';
import { formatBytes, formatDuration } from '../../config/values.js';
import { escaped } from '../output.js';

type OptionKeys = readonly (keyof NodeOptions)[];

/** A new node does not need these options, or gets its own values from `addOneCommand`. */
const NOT_INHERITED: OptionKeys = ['port', 'seeds', 'bootstrap', 'data', 'weight', 'workers'];
/** If one node has these options, a new node needs them too, but their values may differ. */
const PER_NODE: OptionKeys = ['host', 'advertise', 'adminPort', 'adminHost', 'zone', 'keyFile', 'tlsCert', 'tlsKey'];

/** A value as one word of a shell command. */
export function quoted(value: string): string {
  return /^[\w@%+=:,./-]+$/.test(value) ? value : `'${escaped(value).replaceAll("'", "'\\''")}'`;
}

/** The flags for all options that differ from their defaults, such as ` --copies 2 --acks 1`. */
export function flagsOf(options: Partial<NodeOptions>): string {
  return changedIn(options)
    .map(({ name, key, kind }) => ` --${name} ${quoted(textOf(kind, options[key]))}`)
    .join('');
}

function changedIn(options: Partial<NodeOptions>): typeof OPTIONS {
  return OPTIONS.filter((spec) => spec.key in options && !isDeepStrictEqual(options[spec.key], spec.default));
}

function textOf({ type }: OptionKind, value: unknown): string {
  if (type === 'bytes') return formatBytes(value as number);
  if (type === 'duration' && value !== false) return formatDuration(value as number);
  return type === 'channels' ? JSON.stringify(value) : String(value);
}

/** The command for a node that joins the one at `url`, with the same storage options. It never includes secrets. */
export function addOneCommand(options: NodeOptions, url: string, launcher: Launcher): string {
  // port 0 could open the new node
  const port = launcher === 'dev' || options.port === 0 ? 0 : options.port + 1;
  const flags = flagsOf(repeatedOptions(options)) + dataFlagOf(options, launcher);
  return `halod ${launcher} --port ${port} --seed ${quoted(url.replace('http://', ''))}${flags}`;
}

/** The new node stores in the same way as the one with these options. */
function dataFlagOf({ data, port }: NodeOptions, launcher: Launcher): string {
  if (data === defaultDirectory(launcher, port)) return '';
  return data === '' ? ' --no-data' : flagsOf({ data: unusedNameBeside(resolve(data)) });
}

/** Lines that name the options which `addOneCommand` leaves out. They show no values, because even a URL may hold a secret. */
export function addOneHints(options: NodeOptions): string[] {
  const repeated = repeatedOptions(options);
  const omitted = changedIn(options).filter(({ key }) => !(key in repeated) && !NOT_INHERITED.includes(key));
  const same: string[] = [];
  const own: string[] = [];
  for (const { key, name, kind } of omitted)
    (PER_NODE.includes(key) ? own : same).push(
      kind.type === 'flag' && options[key] === false ? `--no-${name}` : `--${name}`,
    );
  const hints: string[] = [];
  if (same.length > 0) hints.push(`also give it the same ${same.join(', ')}`);
  if (own.length > 0) hints.push(`also give it its own ${own.join(', ')}`);
  return hints;
}

function repeatedOptions(options: NodeOptions): Partial<NodeOptions> {
  const { cluster, slots, preset } = options;
  return { cluster, slots, preset, ...storageOptionsOf(options) };
}

function unusedNameBeside(path: string): string {
  let suffix = 2;
  while (existsSync(`${path}-${suffix}`)) suffix++;
  return `${path}-${suffix}`;
}
