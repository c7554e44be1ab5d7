/**
 * Removes the oldest messages of each channel that exceeds its limits for number, bytes or age. All nodes have them in
 * the same order, so all remove the same ones without telling each other. Empty channels are packed, and later
 * forgotten. What a full node removes beyond that is decided in eviction.ts.
 *
 * To *pack* a channel is to shrink its state to a short string (../storage/packed-channel.ts). To *forget* it is to
 * delete that state. To *evict* it is to forget it early for lack of memory, and to record its name, so that it does
 * not look new later.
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
/** An empty channel is remembered for this many times `emptyChannelTtlMs`, so that a long weekend causes no gap. */
const QUIET_PERIODS = 7;
/** Once channels take this share of the memory, not counting their entries, empty ones get no further period. */
const QUIET_SHARE = 1 / 8;
/** How often forgetting may cause a rewrite of the journal within `emptyChannelTtlMs`. */
const REWRITES_PER_PERIOD = 24;
/**
 * The most messages to trim in one turn from a channel that a group has held back. Deleting the group may release a
 * million at once, so the rest is trimmed in slices.
 */
const RELEASED_PER_TURN = 1_000;

type Ports = Pick<ChannelsPorts, 'timeAt' | 'isTimeKnown' | 'slices'>;

export class Retention {
  readonly #store: ChannelStore;
  readonly #ports: Ports;
  readonly #sweep: (budget: number) => void;
  readonly #trimReleased: () => void;
  /** Invariant: a pass continues across sweeps until its end, so every channel gets its turn. Null between passes. */
  #uncheckedChannels: Iterator<Channel> | null = null;
  /** How many more channels the sweep has to check. Invariant: nothing is carried over into the next pass. */
  #channelsDue = 0;
  #keepsProducersUntil = 0;
  /** A channel or log was forgotten, and may still be in the journal. */
  #hasForgotten = false;
  #nextRewriteAt = 0;

  constructor(store: ChannelStore, ports: Ports) {
    this.#store = store;
    this.#ports = ports;
    this.#trimReleased = ports.slices.job(() => this.#trimAll());
    this.#sweep = ports.slices.job(() => this.#checkChannels());
  }

  trim(now: number): void {
    const store = this.#store;
    if (store.channelsOverLimit.size === 0) return;
    const idsFreeUpTo = store.stampAt(now - store.options.idTtlMs);
    for (const channel of store.channelsOverLimit) {
      // The id of a removed message normally stays taken for a while, so that a retry is deduplicated. But a journal or
      // a returning node may bring messages so old that other nodes already accept their ids again, so those ids are
      // freed at once. This does not wait for the cluster's time to be known, because it is the safer mistake: an id
      // that is freed too early lets a retry be stored twice, whereas one that stays taken too long drops a new message
      // as a duplicate.
      const longExpired = idsFreeUpTo - channel.limits.ageMs * STAMPS_PER_MS;
      let left = channel.groups === null ? Number.POSITIVE_INFINITY : RELEASED_PER_TURN;
      while (store.isOverLimit(channel) && store.mayRemoveFirst(channel) && left-- > 0)
        store.removeFirst(channel, 'size', now, /* freesId */ store.entries.stampOf(channel.at(0)!) < longExpired);
      store.updateOverLimit(channel);
      if (left < 0) this.#trimReleased();
    }
  }

  *#trimAll(): Generator<number, void> {
    const store = this.#store;
    for (const channel of store.channelsOverLimit) {
      while (store.isOverLimit(channel) && store.mayRemoveFirst(channel)) {
        store.removeFirst(channel, 'size', this.#ports.slices.now);
        yield COST.item;
      }
    }
  }

  /**
   * Removes what has become too old. Checks only some channels each time, in proportion to the time since the last sweep.
   * What exceeds the `budget` is done in slices.
   */
  sweep(sinceLastMs: number, budget: number): void {
    this.#channelsDue += Math.max(SWEEP_CHANNELS_MIN, (this.#store.sizes.channels * sinceLastMs) / CHECK_ALL_MS);
    this.trim(this.#ports.slices.now);
    this.#sweep(budget);
    this.#forgetInJournal(this.#ports.slices.now);
  }

  /**
   * A restart would bring back what was forgotten, and give a gap to readers that have subscribed since. A small journal
   * may otherwise not be rewritten for months, whereas rewriting a large one costs too much.
   */
  #forgetInJournal(now: number): void {
    const { options, bytes, deletions } = this.#store;
    if (!this.#hasForgotten || now < this.#nextRewriteAt || bytes > options.journalBytesMin) return;
    this.#hasForgotten = false;
    this.#nextRewriteAt = now + options.emptyChannelTtlMs / REWRITES_PER_PERIOD;
    deletions.markJournalStale();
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
    // how long an empty channel is remembered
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
      // `limits.keptMs` is the age limit of messages: `ageMs`, or more while the limits of some members are unknown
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
   * a node that was unreachable may bring such entries. Returns whether any of them was not delivered. Delivered
   * entries can be this old too, if a group has held them back or the process was suspended.
   */
  removeLongExpired(channel: Channel, now: number): boolean {
    let hadUndelivered = false;
    while (this.#isFirstOlderThan(channel.limits.keptMs + this.#store.options.idTtlMs, channel, now)) {
      hadUndelivered ||= !this.#store.mayRemoveFirst(channel);
      this.#store.removeFirst(channel, 'age', now, /* freesId */ true);
    }
    return hadUndelivered;
  }

  /** A message does not expire while a group of workers still needs it. */
  #isFirstOlderThan(ageMs: number, channel: Channel, now: number): boolean {
    if (channel.length === 0 || this.#store.queues.sparesFirst(channel, 'age')) return false;
    const stampNow = this.#ports.timeAt(now) * STAMPS_PER_MS;
    // Until the cluster's time is known, the local clock may be far ahead, and would expire messages too early. There
    // is one piece of evidence meanwhile: if an owner has accepted an id for the second time, the first message had
    // expired by then. So ages are measured at the stamp of the second message. Without such a message, nothing
    // expires.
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
    if (idleMs >= emptyChannelTtlMs && !hasValues) this.#renewOrForget(channel, now);
    else if (idleMs >= CHECK_ALL_MS && this.#isNearlyFull) store.evictChannel(channel);
    // Packing waits for `idTtlMs`, because it discards the channel's object. For that long, the deduplicator needs the
    // object to look up when the channel's history was cleared.
    else if (idleMs >= idTtlMs) store.tryToPack(channel);
  }

  /** The age comes from the stamp, because `lastEntryAt` starts again on each new node. */
  #renewOrForget(channel: Channel, now: number): void {
    const store = this.#store;
    const { emptyChannelTtlMs, historyBytesPerNode } = store.options;
    const isRecent = channel.removedStamp > store.stampAt(now) - QUIET_PERIODS * emptyChannelTtlMs * STAMPS_PER_MS;
    const hasRoom = !this.#isNearlyFull && store.channelBytes < historyBytesPerNode * QUIET_SHARE;
    if (isRecent && hasRoom) {
      channel.renew(now);
      return store.tryToPack(channel);
    }
    store.forgetChannel(channel);
    this.#hasForgotten = true;
  }

  get #isNearlyFull(): boolean {
    return this.#store.bytes > this.#store.options.historyBytesPerNode * NEARLY_FULL_SHARE;
  }

  /**
   * Marks old values from unknown logs as received, by raising the slot's `unlistedUpTo` to their stamps. Without that
   * mark, a peer could bring such a value back after its key was removed, because the value would look new.
   *
   * These values come from files of format 3, which kept no record of forgotten logs. A
   * value is marked only if this node holds a log that is no older than the value's. Values are sent before the logs of
   * their slot, so none of that age can still be missing.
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

  /** Forgets empty logs after a while. Their channels keep what readers need of them (../storage/past-logs.ts). */
  forgetLogs(slot: SlotState, now: number): void {
    const { emptyChannelTtlMs } = this.#store.options;
    slot.forgetSummaries(now);
    // values arrive before their logs, so a log that is still unknown after this time will not come
    if (now - (this.#store.withUnknownLogs.get(slot) ?? now) >= CHECK_ALL_MS) this.countOldValuesAsSeen(slot, now);
    const isCrowded = slot.logs.length > LIMITS.slotLogsMax;
    // The newest log has to stay, because only a peer that lacks a log is sent the slot's kept values and its summary.
    // The summary tells the peer which of its entries were removed here (../storage/keys/slot-summary.ts).
    const written = slot.logs.filter(({ writer, end }) => writer !== null && end > 0);
    const newest = written.reduce((a, b) => (isLater(b, a!) ? b : a), written[0]);
    const mayForget = (log: SlotLog): boolean => log !== slot.own && log !== newest && log.count === 0;
    const empty = slot.logs.filter(
      (log) => mayForget(log) && (isCrowded || !this.#store.queues.hasLossIn(slot.number)),
    );
    const recent = empty.filter(({ emptySince }) => now - emptySince < emptyChannelTtlMs);
    for (const log of empty) {
      // older logs go first, because a new reader that named only an older one would later seem to have missed this one
      if (!isCrowded && (recent.includes(log) || recent.some(({ id }) => !isNewerLog(id, log.id)))) continue;
      this.#store.forgetLog(log);
      this.#hasForgotten = true;
    }
  }
}

/** Log names are only precise to ten minutes, so stamps break ties. If the older log were kept, its readers would get no gap. */
function isLater(log: SlotLog, than: SlotLog): boolean {
  return isNewerLog(log.id, than.id) || (!isNewerLog(than.id, log.id) && log.lastStamp > than.lastStamp);
}
