/**
 * Applies a change of the limits (longest-limits.ts) to the channels that are held. It counts the messages that this removes, and
 * those that have become too old while the node was down.
 */
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import { stampOfVersion } from '../../../wire/entry/entry-head.js';
import { SOURCE_PREFIX } from '../../../wire/names.js';
import { COST } from '../../runtime/slices.js';
import { type HistoryLimits, historyLimitsOf } from '../options.js';
import type { ChannelsPorts } from '../ports.js';
import type { Channel } from '../storage/channel.js';
import type { Keys } from '../storage/keys/keys.js';
import { type KeptLimits, longerOf, type OtherLimits } from '../storage/longest-limits.js';
import type { ChannelStore } from '../storage/store.js';

/** Above this share of the memory, the guess for the unknown limits of other members is lowered. The rest is room for new messages. */
const FULL_SHARE = 0.95;

/**
 * How many messages a lowered limit has removed; for `keyAgeMs`, how many values of keys. `isOfRule` is true if the
 * limit comes from a rule for certain channels, and false if it is the default.
 */
export interface Dropped {
  readonly limit: keyof HistoryLimits | 'keyAgeMs';
  readonly isOfRule: boolean;
  readonly messages: number;
}

/**
 * Counts the entries that the previous process held when it ended, as far as this process has found them in the
 * journal.
 */
export interface FoundAtStart {
  readonly entries: number;
  /** Those of them that have become too old since. */
  readonly expired: number;
  /** Memory ran short, so there may have been more. */
  readonly isFull: boolean;
}

type Ports = Pick<ChannelsPorts, 'slices' | 'isTimeKnown'>;

export class LimitChanges {
  readonly #store: ChannelStore;
  readonly #ports: Ports;
  readonly #shorten: (budget?: number) => void;
  /** The limits have changed since the pass over all channels began. Invariant: true only while `#isShortening`. */
  #hasChanged = false;
  #isShortening = false;
  /** Invariant: one item for each pair of `limit` and `isOfRule`, with `messages` > 0. */
  readonly #dropped = new Map<string, Dropped>();
  #ranUntil: number | null = null;
  #foundAtStart: FoundAtStart | null = null;

  constructor(store: ChannelStore, ports: Ports) {
    this.#store = store;
    this.#ports = ports;
    this.#shorten = ports.slices.job(() => this.#shortenAll());
  }

  /** Longer limits apply at once, because the next message would trim its channel. Shorter ones apply at once as far as `budget` reaches, and then in slices. */
  setOthers(others: OtherLimits, budget = 0): void {
    const store = this.#store;
    const keyAgeMsOf = ({ channel, limits }: Keys): number => store.limits.keyAgeMsOf(channel, limits.keyAge!);
    const keyAges = [...store.keys.withExpiringKeys].map((keys) => [keys, keyAgeMsOf(keys)] as const);
    store.limits.setOthers(others);
    for (const [keys, beforeMs] of keyAges) this.#countExpiring(keys, keyAgeMsOf(keys), beforeMs);
    if (store.channelCount === 0) return;
    if (others.hasUnknown || others.rules.length > 0)
      for (const channel of store.activeChannels())
        channel.setLimits(longerOf(channel.limits, store.limits.of(channel.name, channel.isStream)));
    this.#beginShortening(budget);
  }

  /** While the limits of some members are unknown, this node keeps more, by a guess (longest-limits.ts). Call this before eviction. */
  lowerGuessIfFull(budget = 0): void {
    const store = this.#store;
    while (store.limits.isGuessing && !this.#isShortening && this.#isFull) {
      store.limits.lowerGuess();
      this.#beginShortening(budget);
    }
  }

  /** What was removed since the last call; null while more may follow. */
  takeDropped(): Dropped[] | null {
    if (this.#isShortening) return null;
    const dropped = [...this.#dropped.values()];
    this.#dropped.clear();
    return dropped;
  }

  /** `time`: when the previous process last ran, in the cluster's time. Call it before its journal is read. */
  setRanUntil(time: number): void {
    this.#ranUntil = time;
  }

  get foundAtStart(): FoundAtStart | null {
    return this.#foundAtStart;
  }

  /** Call it when the journal has been read, before anything is removed for its age. */
  onRestored(now: number): void {
    const store = this.#store;
    if (this.#ranUntil === null) return;
    const [stampThen, stampNow] = [this.#ranUntil * STAMPS_PER_MS, store.stampAt(now)];
    let { entries } = store.sizes;
    let expired = 0;
    for (const channel of store.mayHoldExpired(now) ? store.activeChannels() : []) {
      const keptStamps = channel.limits.keptMs * STAMPS_PER_MS;
      const expiredNow = store.entries.indexOfStamp(
        channel,
        Math.min(stampNow - keptStamps, store.queues.keptFrom(channel)),
      );
      if (expiredNow === 0) continue;
      const expiredThen = Math.min(expiredNow, store.entries.indexOfStamp(channel, stampThen - keptStamps));
      entries -= expiredThen;
      if (!isInternal(channel.name)) expired += expiredNow - expiredThen;
    }
    this.#foundAtStart = { entries, expired, isFull: this.#isFull };
  }

  get #isFull(): boolean {
    return this.#store.bytes > this.#store.options.historyBytesPerNode * FULL_SHARE;
  }

  #beginShortening(budget: number): void {
    this.#hasChanged = true;
    this.#isShortening = true;
    this.#shorten(budget);
  }

  *#shortenAll(): Generator<number, void> {
    const store = this.#store;
    while (this.#hasChanged) {
      this.#hasChanged = false;
      for (const channel of store.activeChannels()) {
        // the channel keeps its old limits until it is within the new ones, so that nothing else trims it uncounted
        // the limits are looked up at each step, because the channel may become a stream between two slices
        const limits = (): KeptLimits => store.limits.of(channel.name, channel.isStream);
        while (!this.#hasChanged && this.#removeFirstIfOver(channel, limits())) yield COST.item;
        if (this.#hasChanged) break;
        channel.setLimits(limits());
        store.updateOverLimit(channel);
        yield COST.check;
      }
    }
    this.#isShortening = false;
  }

  #removeFirstIfOver(channel: Channel, limits: KeptLimits): boolean {
    const store = this.#store;
    if (!store.mayRemoveFirst(channel) || store.queues.sparesFirst(channel, 'size')) return false;
    const { now } = this.#ports.slices;
    const ageMs = (store.stampAt(now) - store.entries.stampOf(channel.at(0)!)) / STAMPS_PER_MS;
    const isTooOld = this.#ports.isTimeKnown() && ageMs > limits.keptMs;
    if (!isTooOld && !store.isOverLimit(channel, limits)) return false;
    const sizeLimit = channel.messages > limits.messages ? 'messages' : 'bytes';
    const exceedsOldLimits = ageMs > channel.limits.keptMs || store.isOverLimit(channel);
    const freesId = ageMs > limits.ageMs + store.options.idTtlMs;
    const before = channel.messages;
    store.removeFirst(channel, isTooOld ? 'age' : 'size', now, freesId);
    if (!exceedsOldLimits && channel.messages < before) this.#count(channel.name, isTooOld ? 'ageMs' : sizeLimit);
    return true;
  }

  /** Counts the values that expire because of a shorter `keyAge`. The channel's owner removes them (key-upkeep.ts). */
  #countExpiring(keys: Keys, keyAgeMs: number, beforeMs: number): void {
    if (keyAgeMs >= beforeMs) return;
    const stampNow = this.#store.stampAt(this.#ports.slices.now);
    // all keys, the oldest first
    for (const { version, length } of keys.newerThan('')) {
      const ageMs = (stampNow - stampOfVersion(version)) / STAMPS_PER_MS;
      if (ageMs < keyAgeMs) return;
      if (length > 0 && ageMs < beforeMs) this.#count(keys.channel, 'keyAgeMs');
    }
  }

  #count(channel: string, limit: Dropped['limit']): void {
    if (isInternal(channel)) return;
    const { options } = this.#store;
    const isOfRule = historyLimitsOf(options, channel) !== options.history;
    const key = `${limit} ${isOfRule}`;
    this.#dropped.set(key, { limit, isOfRule, messages: (this.#dropped.get(key)?.messages ?? 0) + 1 });
  }
}

/** The records of groups and sources outlast the history, so trimming these channels loses nothing. */
function isInternal(channel: string): boolean {
  return channel.startsWith(SOURCE_PREFIX);
}
