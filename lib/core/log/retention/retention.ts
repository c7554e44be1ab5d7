/**
 * Removes the oldest messages of each channel that exceeds its limits for number, bytes or age. All nodes have them in the same
 * order, so all remove the same ones without telling each other. Empty channels are packed, and later forgotten. What a full node removes
 * beyond that is decided in eviction.ts.
 */

import { LIMITS } from '../../../base/limits.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import { isNewerLog } from '../../../wire/position/log-name.js';
import { COST } from '../../runtime/slices.js';
import type { ChannelsPorts } from '../ports.js';
import type { Channel } from '../storage/channel.js';
import type { SlotLog } from '../storage/log.js';
import type { SlotState } from '../storage/slot.js';
import type { ChannelStore } from '../storage/store.js';

/** Every channel is checked at least once in this time. */
const CHECK_ALL_MS = 60_000;
/** A sweep checks at least this many channels, or all if there are fewer. */
const SWEEP_CHANNELS_MIN = 1_000;
/** If more than this share of the memory is used, empty channels are forgotten early, so that they push out no messages. */
const NEARLY_FULL_SHARE = 0.9;
/**
 * The most messages to trim in one turn from a channel that a group has held back. Deleting the group may release a
 * million at once, so work-release.ts trims the rest in slices.
 */
const RELEASED_PER_TURN = 1_000;

type Ports = Pick<ChannelsPorts, 'timeAt' | 'isTimeKnown' | 'slices'>;

export class Retention {
  readonly #store: ChannelStore;
  readonly #ports: Ports;
  readonly #sweep: (budget: number) => void;
  /** Invariant: a pass continues across sweeps until its end, so every channel gets its turn. Null between passes. */
  #uncheckedChannels: Iterator<Channel> | null = null;
  /** How many more channels the sweep has to check. Invariant: nothing is carried over into the next pass. */
  #channelsDue = 0;
  #keepsProducersUntil = 0;

  constructor(store: ChannelStore, ports: Ports) {
    this.#store = store;
    this.#ports = ports;
    this.#sweep = ports.slices.job(() => this.#checkChannels());
  }

  trim(now: number): void {
    const store = this.#store;
    if (store.channelsOverLimit.size === 0) return;
    const idsFreeUpTo = store.stampAt(now - store.options.idTtlMs);
    for (const channel of store.channelsOverLimit) {
      // A journal or a returning node may bring messages whose ids other nodes have long freed. Those ids are freed even before the
      // cluster's time is known, because a wrongly free id only stores a retry twice, but a wrongly taken one loses a message.
      const longExpired = idsFreeUpTo - channel.limits.ageMs * STAMPS_PER_MS;
      let left = store.work.has(channel) ? RELEASED_PER_TURN : Number.POSITIVE_INFINITY;
      while (store.isOverLimit(channel) && store.mayRemoveFirst(channel) && left-- > 0)
        store.removeFirst(channel, 'size', now, /* freesId */ store.entries.stampOf(channel.at(0)!) < longExpired);
      store.updateOverLimit(channel);
    }
  }

  /**
   * Removes what has become too old. Checks only some channels each time, in proportion to the time since the last sweep.
   * What exceeds the `budget` is done in slices.
   */
  sweep(sinceLastMs: number, budget: number): void {
    this.#channelsDue += Math.max(SWEEP_CHANNELS_MIN, (this.#store.sizes.channels * sinceLastMs) / CHECK_ALL_MS);
    this.#sweep(budget);
  }

  sweepAll(): void {
    this.#channelsDue = Number.POSITIVE_INFINITY;
    this.#sweep(Number.POSITIVE_INFINITY);
  }

  /** Publishers cannot retry while too few nodes are up, so their producer state lasts a full `publisherTtlMs` afterwards. */
  onRefusingPublishes(now: number): void {
    this.#keepsProducersUntil = now + this.#store.options.publisherTtlMs;
  }

  *#checkChannels(): Generator<number, void> {
    const store = this.#store;
    const { slices } = this.#ports;
    const keptMs = Math.min(
      store.options.emptyChannelTtlMs,
      this.#isNearlyFull ? CHECK_ALL_MS : Number.POSITIVE_INFINITY,
    );
    this.#uncheckedChannels ??= store.activeAndIdleChannels(slices.now - keptMs);
    for (; this.#channelsDue > 0; this.#channelsDue--) {
      const next = this.#uncheckedChannels.next();
      if (next.done === true) {
        this.#uncheckedChannels = null;
        this.#channelsDue = 0;
        return;
      }
      const channel = next.value;
      while (store.mayRemoveFirst(channel) && this.#isFirstOlderThan(channel.limits.keptMs, channel, slices.now)) {
        store.removeFirst(channel, 'age', slices.now);
        yield COST.check;
      }
      this.#forgetIfIdle(channel, slices.now);
      yield COST.check;
    }
  }

  /**
   * Removes the entries that expired so long ago that their ids may be in use again, even if they are not delivered. A journal or
   * a node that was unreachable may bring such entries. Returns whether there were any.
   */
  removeLongExpired(channel: Channel, now: number): boolean {
    const { length, limits } = channel;
    while (this.#isFirstOlderThan(limits.keptMs + this.#store.options.idTtlMs, channel, now))
      this.#store.removeFirst(channel, 'age', now, /* freesId */ true);
    return channel.length < length;
  }

  /** A message does not expire while a group needs it. */
  #isFirstOlderThan(ageMs: number, channel: Channel, now: number): boolean {
    if (channel.length === 0 || this.#store.isFirstWork(channel)) return false;
    const stampNow = this.#ports.timeAt(now) * STAMPS_PER_MS;
    // until the cluster's time is known, the local date may be wrong; a message that reuses an expired id proves that its own stamp has passed
    const surelyPassed = this.#ports.isTimeKnown()
      ? stampNow
      : Math.min(stampNow, this.#store.deduplicator.idUsedAgainAt(channel));
    return this.#store.entries.stampOf(channel.at(0)!) < surelyPassed - ageMs * STAMPS_PER_MS;
  }

  #forgetIfIdle(channel: Channel, now: number): void {
    const store = this.#store;
    const { publisherTtlMs, emptyChannelTtlMs, idTtlMs } = store.options;
    if (now >= this.#keepsProducersUntil) store.deduplicator.expireProducers(channel, now - publisherTtlMs);
    if (channel.length > 0 || channel.producers.size > 0) return;
    // eviction may have removed the channel between two slices of the sweep
    if (store.channel(channel.name) !== channel) return;
    const idleMs = now - Math.max(channel.lastEntryAt, store.valuesGoneAt.get(channel) ?? -Infinity);
    // a channel with values stays, so that a reader from before its first value gets a gap, and loads the state again
    const hasValues = (store.keys.of(channel.name)?.count ?? 0) > 0;
    if (idleMs >= emptyChannelTtlMs && !hasValues) store.forgetChannel(channel);
    else if (idleMs >= CHECK_ALL_MS && this.#isNearlyFull) store.evictChannel(channel);
    // packing replaces the channel's object, which the deduplicator uses for `idTtlMs` to remember recent clearings
    else if (idleMs >= idTtlMs) store.tryToPack(channel);
  }

  get #isNearlyFull(): boolean {
    return this.#store.bytes > this.#store.options.historyBytesPerNode * NEARLY_FULL_SHARE;
  }

  /**
   * Release 1.0.0-rc.2 kept no record of the logs that it forgot, so a value from its files or nodes may belong to no known log.
   * Values are sent before the logs of their slot, so this node has received all such values that are older than a log which it holds.
   */
  countOldValuesAsSeen(slot: SlotState, now: number): void {
    const store = this.#store;
    const logs = slot.logs.filter(({ end }) => end > 0);
    if (logs.length === 0 || !store.withUnknownLogs.has(slot)) return;
    store.withUnknownLogs.delete(slot);
    const forgottenUpTo = store.stampAt(now - store.options.emptyChannelTtlMs);
    for (const kept of store.keys.keptIn(slot.number)) {
      const { log, stamp } = store.keys.read(kept);
      const isForgotten = stamp <= forgottenUpTo && slot.seenUpTo(log) === undefined;
      if (isForgotten && !logs.every(({ id }) => isNewerLog(log, id))) slot.raiseUnlistedUpTo(stamp);
    }
  }

  /** Forgets empty logs after a while. Then readers whose position names one may get a needless gap notice. */
  forgetLogs(slot: SlotState, now: number): void {
    const { emptyChannelTtlMs } = this.#store.options;
    slot.forgetSummaries(now);
    // values arrive before their logs, so a log that is still unknown after this time will not come
    if (now - (this.#store.withUnknownLogs.get(slot) ?? now) >= CHECK_ALL_MS) this.countOldValuesAsSeen(slot, now);
    const isCrowded = slot.logs.length > LIMITS.slotLogsMax;
    // kept values and the slot summary are only sent to a peer that lacks a log of their slot, so the newest log has to stay
    const written = slot.logs.filter(({ writer, end }) => writer !== null && end > 0);
    const newest = written.reduce((a, b) => (isLater(b, a!) ? b : a), written[0]);
    for (const log of [...slot.logs]) {
      if (log === slot.own || log === newest || log.count > 0) continue;
      if (isCrowded || now - log.emptySince >= emptyChannelTtlMs) this.#store.forgetLog(log);
    }
  }
}

/** Log names are only precise to ten minutes, so stamps break ties. If the older log were kept, its readers would get no gap. */
function isLater(log: SlotLog, than: SlotLog): boolean {
  return isNewerLog(log.id, than.id) || (!isNewerLog(than.id, log.id) && log.lastStamp > than.lastStamp);
}
