/** The options that decide what a cluster keeps. They are stored in backups, and repeated in suggested commands. */
import { type ParsedChannelOptions, readChannelPatterns } from './channel-rules.js';
import type { ChannelPatterns, NodeOptions } from './options.js';
import { formatBytes, formatDuration } from './values.js';

export const RETENTION_KEYS = ['history', 'historyBytes', 'historyAgeMs', 'channels'] as const;
const STORAGE_KEYS = [
  'copies',
  'acks',
  'whenShort',
  ...RETENTION_KEYS,
  'keys',
  'historyMemory',
  'fsync',
  'messageSize',
] as const;

export type StorageOptions = Pick<NodeOptions, (typeof STORAGE_KEYS)[number]>;

/** The result can be written as JSON, because its channels have no schemas. */
export function storageOptionsOf(options: StorageOptions): StorageOptions {
  const picked = Object.fromEntries(STORAGE_KEYS.map((key) => [key, options[key]])) as StorageOptions;
  return { ...picked, channels: writeChannelPatterns(readChannelPatterns(options.channels)) };
}

/** The reverse of `readChannelPatterns`, but without schemas. */
export function writeChannelPatterns(rules: readonly ParsedChannelOptions[]): ChannelPatterns {
  return Object.fromEntries(
    rules.map(({ pattern, historyBytes, historyAge, keyAge, schema: _, ...others }) => [
      pattern,
      {
        ...others,
        ...(historyBytes !== undefined && { historyBytes: formatBytes(historyBytes) }),
        ...(historyAge !== undefined && { historyAge: formatDuration(historyAge) }),
        ...(keyAge !== undefined && { keyAge: formatDuration(keyAge) }),
      },
    ]),
  );
}
