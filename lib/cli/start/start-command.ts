/** Writes `halod start` commands for users to run. They repeat the storage options, because the defaults may drop messages. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { OptionKind } from '../../config/kinds.js';
import { type NodeOptions, OPTIONS } from '../../config/options.js';
import { storageOptionsOf } from '../../config/storage-options.js';
import { formatBytes, formatDuration } from '../../config/values.js';
import { escaped } from '../output.js';

/** A value as one word of a shell command. */
export function quoted(value: string): string {
  return /^[\w@%+=:,./-]+$/.test(value) ? value : `'${escaped(value).replaceAll("'", "'\\''")}'`;
}

/** The flags for all options that differ from their defaults, such as ` --copies 2 --acks 1`. */
export function flagsOf(options: Partial<NodeOptions>): string {
  const changed = OPTIONS.filter((spec) => spec.key in options && !isDeepStrictEqual(options[spec.key], spec.default));
  return changed.map(({ name, key, kind }) => ` --${name} ${quoted(textOf(kind, options[key]))}`).join('');
}

function textOf({ type }: OptionKind, value: unknown): string {
  if (type === 'bytes') return formatBytes(value as number);
  if (type === 'duration') return formatDuration(value as number);
  return type === 'channels' ? JSON.stringify(value) : String(value);
}

/** The command for a node that joins the one at `url`, with the same storage options. It never includes secrets. */
export function addOneCommand(options: NodeOptions, url: string): string {
  const { cluster, slots, preset } = options;
  const data = options.data === '' ? '' : unusedNameBeside(resolve(options.data));
  const flags = flagsOf({ cluster, slots, preset, ...storageOptionsOf(options), data });
  return `halod start --port 0 --seed ${quoted(url.replace('http://', ''))}${flags}`;
}

function unusedNameBeside(path: string): string {
  let suffix = 2;
  while (existsSync(`${path}-${suffix}`)) suffix++;
  return `${path}-${suffix}`;
}
