/** Chooses options with which a node keeps a whole backup: the options stored in the backup, raised where needed. */

import { isDeepStrictEqual } from 'node:util';
import { type ParsedChannelOptions, readChannelPatterns } from '../../config/channel-rules.js';
import { DAY, MiB, SECOND } from '../../config/kinds.js';
import { OptionError } from '../../config/option-error.js';
import { DEFAULTS, OPTIONS } from '../../config/options.js';
import {
  RETENTION_KEYS,
  type StorageOptions,
  storageOptionsOf,
  writeChannelPatterns,
} from '../../config/storage-options.js';
import { formatBytes, formatDuration } from '../../config/values.js';
import { builtInLimitsOf, replacesBuiltInLimits, streamLimitsOf } from '../../core/log/storage/built-in-limits.js';
import { settingOf } from '../../wire/channel-settings.js';
import { SOURCE_PREFIX } from '../../wire/names.js';
import { matches } from '../../wire/wildcards.js';
import type { BackupContent } from './backup-content.js';

const HOUR = 3_600 * SECOND;
/** The time allowed for starting the node. A message that expires within it counts as expired. */
const START_MS = 60 * SECOND;
/** A node whose memory is nearly full begins to evict channels, and new messages need room too. */
export const MEMORY_MARGIN = 1.25;
/** The name of each limit in a rule of `--channels`, and as an option for all channels. */
const OPTION_OF = { history: 'history', historyBytes: 'historyBytes', historyAge: 'historyAgeMs' } as const;

type Limit = keyof typeof OPTION_OF;
type Mutable<T> = { -readonly [K in keyof T]: T[K] };

export interface RestoreOptions {
  readonly options: StorageOptions;
  /** Why these options differ from those of the original cluster, as lines to print. */
  readonly reasons: readonly string[];
}

export interface Origin {
  /** The options of each node of the backup, as far as they are known. */
  readonly stated: readonly Partial<StorageOptions>[];
  /** The content includes history that the directory had before. */
  readonly hasOtherHistory: boolean;
}

/** `now` is in ms since 1970. */
export function optionsToKeep(content: BackupContent, origin: Origin, now: number): RestoreOptions {
  const { stated, hasOtherHistory } = origin;
  const base = highestOf(stated);
  // the retention is known for certain only if all nodes have stated the same
  const isKnown =
    stated.length > 0 && stated.every((each) => RETENTION_KEYS.every((key) => isDeepStrictEqual(each[key], base[key])));
  const { options, raised } = raiseRetention(base, content, { isKnown, hasOtherHistory }, now);
  const neededMemory = roundUp(content.memoryBytes * MEMORY_MARGIN, 16 * MiB);
  const historyMemory = Math.max(base.historyMemory, Math.min(neededMemory, maxOf('historyMemory')));
  const reasons = [
    !isKnown &&
      'the retention of this history is not known for certain, so the command below keeps all of it for at least a day; ' +
        "use your cluster's options instead if they keep more",
    isKnown &&
      raised.has('historyAge') &&
      "some messages are past or near their cluster's history age, and a node does not start once they are past it; " +
        'the command below keeps them for at least another hour. Restart the other nodes with the same age',
    isKnown &&
      (raised.has('history') || raised.has('historyBytes')) &&
      "some channels are longer than their cluster's options allow; the command below keeps them whole",
    neededMemory > base.historyMemory &&
      `the node holds all history until others have their share, and with a --history-memory of ${formatBytes(base.historyMemory)} ` +
        `it may drop the oldest messages; the command below gives it ${formatBytes(historyMemory)}, and its machine needs that memory`,
    (neededMemory > historyMemory || raised.has('above-maximum')) &&
      'some messages exceed the highest limits that a node accepts, and will be dropped',
  ];
  return { options: { ...options, historyMemory }, reasons: reasons.filter((reason) => reason !== false) };
}

/**
 * Refuses ages that would drop restored messages, which even the cluster's usual options do once a backup is old enough.
 * The limits on size are not checked, because a channel that was written during the backup can seem to exceed them.
 * @throws OptionError
 */
export function checkRestoredAge(content: BackupContent, given: StorageOptions, now: number): void {
  const base = storageOptionsOf(given);
  // this node is starting already, so it needs no time for that
  const { options } = raiseRetention(base, content, { isKnown: true, hasOtherHistory: false }, now - START_MS);
  const givenRules = readChannelPatterns(base.channels);
  const changes = readChannelPatterns(options.channels)
    .filter(({ historyAge }, i) => historyAge !== givenRules[i]!.historyAge)
    .map(({ pattern, historyAge }) => `historyAge to ${formatDuration(historyAge!)} in the channel rule "${pattern}"`);
  const isDefaultRaised = options.historyAgeMs !== base.historyAgeMs;
  if (isDefaultRaised) changes.unshift(`--history-age to ${formatDuration(options.historyAgeMs)}`);
  if (changes.length === 0) return;
  throw new OptionError(
    isDefaultRaised ? '--history-age' : 'channels',
    `the restored backup has messages that are past their history age, and this node would drop them; on all nodes, set ${changes.join(', and ')}. You can lower the age again once the nodes are ready`,
  );
}

/**
 * Takes the highest value of each limit. Channel rules have no such order, so they come from the node with the most
 * rules, and `raiseRetention` corrects them.
 */
function highestOf(stated: readonly Partial<StorageOptions>[]): StorageOptions {
  // a node that has not stated its rules comes after one that has none
  const ruleCount = ({ channels }: Partial<StorageOptions>): number => (channels ? Object.keys(channels).length : -1);
  const [withMostRules] = stated.toSorted((a, b) => ruleCount(b) - ruleCount(a));
  const options: Mutable<StorageOptions> = storageOptionsOf({ ...DEFAULTS, ...withMostRules });
  for (const key of ['history', 'historyBytes', 'historyAgeMs', 'keys', 'historyMemory', 'messageSize'] as const)
    options[key] = Math.max(options[key], ...stated.map((each) => each[key] ?? 0));
  return options;
}

/** Raises the limits until every channel fits. `raised` names those limits, and says if even a maximum is too low. */
function raiseRetention(
  base: StorageOptions,
  content: BackupContent,
  { isKnown, hasOtherHistory }: { readonly isKnown: boolean; readonly hasOtherHistory: boolean },
  now: number,
): { readonly options: StorageOptions; readonly raised: Set<Limit | 'above-maximum'> } {
  const options: Mutable<StorageOptions> = { ...base };
  const baseRules = readChannelPatterns(base.channels);
  const rules = baseRules.map((rule): Mutable<typeof rule> => ({ ...rule }));
  const raised = new Set<Limit | 'above-maximum'>();
  for (const [name, { messages, bytes, isStream, oldestAt, removedUpTo }] of content.channels) {
    const keepsNothing = settingOf(rules, name, 'history') === 0;
    const hasFixedRetention = name.startsWith(SOURCE_PREFIX);
    if (oldestAt === null || keepsNothing || hasFixedRetention || content.isKeptForGroup(name)) continue;
    const keptAnyway = keptWithoutOptions(name, isStream, rules);
    /** If the limit in `base` is below `needed`, raises it to `wanted`, which includes some headroom. */
    const raise = (limit: Limit, needed: number, wanted: number): void => {
      const key = OPTION_OF[limit];
      const i = rules.findIndex((each) => each[limit] !== undefined && matches(each.pattern, name));
      if (needed <= Math.max(baseRules[i]?.[limit] ?? base[key], keptAnyway[limit])) return;
      raised.add(needed > maxOf(key) ? 'above-maximum' : limit);
      const [rule, value] = [rules[i], Math.min(wanted, maxOf(key))];
      if (rule === undefined) options[key] = Math.max(options[key], value);
      else rule[limit] = Math.max(rule[limit]!, value);
    };
    const age = now - oldestAt;
    if (isKnown) raise('historyAge', age + START_MS, roundUp(age + HOUR, HOUR));
    else raise('historyAge', age + DAY, roundUp(age + DAY, DAY));
    // the channel only seems too long: a node that was read early sent messages that a later one had already trimmed
    if (isKnown && !hasOtherHistory && oldestAt <= removedUpTo) continue;
    raise('history', messages, roundUp(messages + 1, 1_000));
    raise('historyBytes', bytes, roundUp(bytes + 1, MiB));
  }
  return { options: { ...options, channels: writeChannelPatterns(rules) }, raised };
}

function keptWithoutOptions(
  name: string,
  isStream: boolean,
  rules: readonly ParsedChannelOptions[],
): Record<Limit, number> {
  const byName = replacesBuiltInLimits(settingOf(rules, name, 'pattern')) ? undefined : builtInLimitsOf(name);
  const isSetByRule = (limit: 'messages' | 'bytes'): boolean =>
    settingOf(rules, name, limit === 'messages' ? 'history' : 'historyBytes') !== undefined;
  const { messages = 0, bytes = 0, ageMs = 0 } = byName ?? (isStream ? streamLimitsOf(isSetByRule) : {});
  return { history: messages, historyBytes: bytes, historyAge: ageMs };
}

function roundUp(value: number, unit: number): number {
  return Math.ceil(value / unit) * unit;
}

function maxOf(key: keyof StorageOptions): number {
  const { kind } = OPTIONS.find((spec) => spec.key === key)!;
  if ('maxMs' in kind) return kind.maxMs;
  return 'max' in kind ? kind.max : Number.POSITIVE_INFINITY;
}
