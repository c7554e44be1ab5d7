/**
 * Options of the channels, with their defaults. All times are in ms of the node's own monotonic clock, except for the age of
 * messages, which is measured in the cluster's time (../cluster/clock.ts).
 */
import { TIMEOUTS } from '../../base/timeouts.js';
import { settingOf } from '../../wire/channel-settings.js';

export interface HistoryLimits {
  readonly messages: number;
  readonly bytes: number;
  readonly ageMs: number;
}

/** Settings of all channels whose name matches the pattern. */
export interface ChannelRule extends Partial<HistoryLimits> {
  readonly pattern: string;
  /** Clients may ask who reads the channel. */
  readonly hasPresence?: boolean;
}

export interface KeyRule {
  readonly pattern: string;
  readonly keys?: number;
  /** Null: keys do not expire, whatever a wider rule says. */
  readonly keyAge?: number | null;
}

export interface KeyLimits {
  /** How many keys may have a value. */
  readonly keys: number;
  /** A key is removed this many ms after it was last set. By default it stays. */
  readonly keyAge?: number;
}

export interface ChannelsOptions {
  readonly slots: number;
  /** Nodes that hold a slot, its owner included. */
  readonly copies: number;
  /** Nodes that must hold an entry, the owner included, before it is acknowledged and delivered. */
  readonly acks: number;
  /** Whether to accept publishes while fewer than `acks` nodes are live. auto: only in clusters of at most two members. */
  readonly whenShort: 'accept' | 'refuse' | 'auto';
  readonly history: HistoryLimits;
  /** Each setting comes from the first matching rule that has it. Limits that no rule sets come from `history`. */
  readonly rules: readonly ChannelRule[];
  /** These combine like `rules`, and the last is for all channels. Only the owner checks them, so they may differ between nodes. */
  readonly keyLimits: readonly KeyRule[];
  /**
   * While a node that has failed may return, a removed key is remembered for up to this long. Otherwise that node could
   * bring the key's old value back.
   */
  readonly removedKeyTtlMs: number;
  /** A former holder discards a slot after this long, because it no longer receives the slot's deletions. */
  readonly formerHolderMs: number;
  /** Memory for all channels that this node holds. When it is full, the oldest messages are removed. */
  readonly historyBytesPerNode: number;
  /** The highest rate at which a joining node gets older entries. Each live node sends an equal part. */
  readonly fillBytesPerSecond: number;
  /**
   * While history uses far less than its memory limit, the journal grows to this many times the size of the history, and to at
   * least `journalBytesMin` of log files. Higher values lead to longer files, lower ones to more snapshots (compaction.ts).
   */
  readonly journalGrowth: number;
  readonly journalBytesMin: number;
  /** `always`: a node holds an entry only once it is on the disk itself (sync-barrier.ts). */
  readonly fsync: 'second' | 'always';
  /** A node may act as an owner for this long after enough others have answered it (lease.ts). It follows from the membership's timing. */
  readonly leaseMs: number;
  /** Whether a node that keeps stalling, or is blocked by its disk, leaves its slots to the others (withdrawal.ts). */
  readonly mayWithdraw: boolean;
  /** A new owner waits this long before it asks other nodes what they hold, because the table may change back. */
  readonly takeoverDelayMs: number;
  /** A new owner serves the slot after this long even if some nodes did not answer. takeover.ts explains why that is safe. */
  readonly takeoverTimeoutMs: number;
  /**
   * An entry goes at once to as many copies as its commit needs. The others get it within this time, in batches:
   * otherwise each message would wake every copy, and each confirmation would wake the owner. Higher values save CPU time.
   * With lower ones, all copies have the entry sooner, and it is committed sooner if the first does not answer. 0: no delay.
   */
  readonly deferMs: number;
  /** An entry that is not committed after this long is also sent to another node, if the slot's copies cannot confirm it. */
  readonly hedgeMs: number;
  /** A publisher waits at most this long for its answer. */
  readonly ackTimeoutMs: number;
  /** Nodes compare what they hold at this interval, varied by up to 50 % at random. */
  readonly syncIntervalMs: number;
  /** How long a slot is also copied to a non-holder that asked for it, acts as owner, or replaces a slow copy. */
  readonly extraCopyMs: number;
  /** A publisher session is remembered this long after its last message. */
  readonly publisherTtlMs: number;
  /** An id that an app chose for its message is remembered this long, and at least while the message is in history. */
  readonly idTtlMs: number;
  /** If a reader's position names a log that this node lacks, it searches at least this long before it reports a gap. */
  readonly lostLogSearchMs: number;
  /** An empty channel or log is remembered this long, and a channel several times as long if there is room. */
  readonly emptyChannelTtlMs: number;
}

export const CHANNELS_DEFAULTS: ChannelsOptions = {
  slots: 16_384,
  copies: 3,
  acks: 2,
  whenShort: 'auto',
  history: { messages: 1_000, bytes: 1024 * 1024, ageMs: 3_600_000 },
  rules: [],
  keyLimits: [{ pattern: '*', keys: 10_000 }],
  removedKeyTtlMs: 7 * 24 * 3_600_000,
  formerHolderMs: 5 * 60_000,
  historyBytesPerNode: 256 * 1024 * 1024,
  fillBytesPerSecond: 16 * 1024 * 1024,
  journalGrowth: 3,
  journalBytesMin: 64 * 1024 * 1024,
  fsync: 'second',
  leaseMs: 2_250,
  mayWithdraw: true,
  takeoverDelayMs: 50,
  takeoverTimeoutMs: 800,
  deferMs: 20,
  hedgeMs: 150,
  ackTimeoutMs: TIMEOUTS.commitMs,
  syncIntervalMs: 10_000,
  extraCopyMs: 10_000,
  publisherTtlMs: TIMEOUTS.publisherTtlMs,
  idTtlMs: TIMEOUTS.idTtlMs,
  lostLogSearchMs: 10_000,
  emptyChannelTtlMs: 24 * 3_600_000,
};

/** Returns the object `history` itself if no rule sets a limit for the channel. */
export function historyLimitsOf({ rules, history }: ChannelsOptions, channel: string): HistoryLimits {
  const messages = settingOf(rules, channel, 'messages');
  const bytes = settingOf(rules, channel, 'bytes');
  const ageMs = settingOf(rules, channel, 'ageMs');
  if (messages === undefined && bytes === undefined && ageMs === undefined) return history;
  return {
    messages: messages ?? history.messages,
    bytes: bytes ?? defaultBytesFor(messages ?? history.messages, history),
    ageMs: ageMs ?? history.ageMs,
  };
}

/** If a channel keeps more messages than the default, and no rule limits its bytes, that limit grows in proportion. */
export function defaultBytesFor(messages: number, defaults: HistoryLimits): number {
  if (messages <= defaults.messages) return defaults.bytes;
  return Math.ceil((defaults.bytes / defaults.messages) * messages);
}

export function keyLimitsOf({ keyLimits }: Pick<ChannelsOptions, 'keyLimits'>, channel: string): KeyLimits {
  const keys = settingOf(keyLimits, channel, 'keys')!;
  const keyAge = settingOf(keyLimits, channel, 'keyAge');
  return typeof keyAge === 'number' ? { keys, keyAge } : { keys };
}

export function hasPresence({ rules }: ChannelsOptions, channel: string): boolean {
  return settingOf(rules, channel, 'hasPresence') ?? true;
}

/** How long any channel keeps a message, at most. */
export function longestAgeMs({ history, rules }: ChannelsOptions): number {
  return Math.max(history.ageMs, ...rules.map((rule) => rule.ageMs ?? 0));
}
