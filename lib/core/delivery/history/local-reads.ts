/**
 * Reads a channel that this node serves: what follows a position, or the newest messages. If the reader has missed messages that are
 * gone, it gets a gap notice first (gaps.ts).
 *
 * - A `part` holds a channel's entries of one log, and `s` is an entry's number in its log.
 * - An `index` counts a channel's entries over all logs, in the order of their stamps.
 * - An `address` says where an entry is in this node's memory.
 * - An entry is `delivered` once it is committed and has been passed to the feed. Reads return only such entries.
 */

import { LIMITS } from '../../../base/limits.js';
import { type Entry, messageIdOf } from '../../../wire/entry/entry.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import { lengthOf } from '../../../wire/entry/entry-head.js';
import type { LogId, Slot } from '../../../wire/ids.js';
import type { GapReason } from '../../../wire/messages.js';
import { countOfLast, type StartWord } from '../../../wire/position/after.js';
import {
  EMPTY_POSITION,
  lastEntryOf,
  lostName,
  NEWEST_LOGS,
  type Position,
  readUpTo,
} from '../../../wire/position/position.js';
import { othersIn, shortened, withinLimit } from '../../../wire/position/shorten.js';
import type { Priority } from '../../cluster/answer-queues.js';
import type { ClusterClock } from '../../cluster/clock.js';
import type { Gap } from '../../log/append.js';
import type { Channels } from '../../log/channels.js';
import type { Channel } from '../../log/storage/channel.js';
import type { ChannelPart } from '../../log/storage/channel-part.js';
import { newestEdit, withNewestEdit } from '../../log/storage/edits.js';
import type { ChannelStore } from '../../log/storage/store.js';
import { type GapEvidence, gapReasonOf } from './gaps.js';
import type { LostLogs } from './lost-logs.js';
import { type ReadRequest, type ReadResult, UNREADABLE } from './read-result.js';
import { statePage } from './state-pages.js';

/** Clocks of nodes differ by up to this much (cluster/clock.ts). Stamps that are further ahead say nothing about time. */
const CLOCK_SPREAD_MS = 1_000;

/** A read ends after this many entries that only move the position, such as deleted messages. */
const SKIPPED_ENTRIES_MAX = 2_048;

/** Reads of up to about this size wait ahead of larger ones. */
const SMALL_READ_BYTES = 32 * 1024;

/** A made-up log. It marks an otherwise empty position whose reader has had the gap for an evicted channel. */
const EVICTED_LOG = lostName('evicted_' as LogId);

/** A made-up log. It marks a position whose reader has had the gap for a damaged journal; its number is the time in seconds. */
export const DAMAGED_LOG = lostName('damaged_' as LogId);

type ReadableChannels = Pick<Channels, 'store' | 'copies' | 'isReadable' | 'health'>;

export class LocalReads {
  readonly #channels: ReadableChannels;
  readonly #store: ChannelStore;
  readonly #lostLogs: LostLogs;
  readonly #clock: Pick<ClusterClock, 'at' | 'beganAt'>;

  constructor(channels: ReadableChannels, lostLogs: LostLogs, clock: Pick<ClusterClock, 'at' | 'beganAt'>) {
    this.#channels = channels;
    this.#store = channels.store;
    this.#clock = clock;
    this.#lostLogs = lostLogs;
  }

  /**
   * Returns a function that tells whether all entries that are stored now have been delivered; null if they already are. History waits
   * for that, because a publisher may already have its answer from another node, and then expects to find its message.
   */
  deliveryCheck(name: string): (() => boolean) | null {
    const behind = (this.#store.channel(name)?.parts ?? []).filter(({ deliveredUpTo, last }) => deliveredUpTo < last);
    if (behind.length === 0) return null;
    const heldUpTo = behind.map(({ last }) => last);
    return () => behind.every(({ deliveredUpTo }, i) => deliveredUpTo >= heldUpTo[i]!);
  }

  /** Whether this node holds entries of the channel after the position, committed or not. */
  hasEntriesAfter(name: string, after: Position): boolean {
    return this.#store.channel(name)?.parts.some(({ log, last }) => last > lastEntryOf(after, log.id)) ?? false;
  }

  /** The priority of a read in a queue of answers, by an estimate of its size. */
  priorityOf(name: string, after: StartWord | Position | 'latest' | 'state', limit: number): Priority {
    const channel = this.#store.channel(name);
    const keys = this.#store.keys.of(name);
    let bytes = 0;
    if (after === 'state') bytes = Math.max(keys?.bytes ?? 0, keys?.reservedBytes ?? 0);
    else if (channel !== undefined && channel.length > 0)
      bytes = (Math.min(limit, this.#countAfter(channel, after)) * channel.bytes) / channel.length;
    if (bytes === 0) return 'now';
    return bytes <= SMALL_READ_BYTES ? 'ahead' : 'last';
  }

  /** At most this many entries are in the result of a read. `now` and `last-50` only resolve to a position. */
  #countAfter(channel: Channel, after: StartWord | Position | 'latest'): number {
    if (typeof after !== 'string') return channel.length - this.#startAfter(channel, after);
    return after === 'start' || after === 'latest' ? channel.length : 0;
  }

  /** False if other nodes may have replaced this node without its knowledge, for example during a stall. */
  hasLease(now: number): boolean {
    return this.#channels.health.lease.isValid(now);
  }

  hasEnded(name: string): boolean {
    return this.#store.channel(name)?.hasDeliveredEnd ?? false;
  }

  /** The position after all delivered messages of the channel. A reader that starts there gets no gap for earlier damage. */
  head(name: string): Position {
    const head = this.#store.channel(name)?.head() ?? EMPTY_POSITION;
    if (this.#store.faults.lostUpTo === 0) return head;
    const marked = new Map(head);
    this.#skipDamage(name, marked);
    return shortened(marked);
  }

  /** The newest messages, in the channel's order. With `before`, only those before the message at that position. */
  latest(name: string, limit: number, before?: Position): ReadResult {
    if (!this.#channels.isReadable(name)) return UNREADABLE;
    const channel = this.#store.channel(name);
    const position = new Map(channel?.head());
    let entries: Entry[] = [];
    let start = 0;
    if (channel !== undefined) {
      const end = before === undefined ? channel.length : this.#indexOf(channel, before);
      start = this.#startOfPage(channel, end, limit);
      const pageStart = this.#positionBefore(channel, start);
      const collector = new Collector(this.#store, channel, pageStart, { appliesEdits: true });
      for (let i = start; i < end; i++) collector.add(i);
      // an edit is shown as part of the message it changes, and a republished value is not a new message
      entries = collector.entries.filter(({ replaces, repeats }) => (replaces ?? repeats) === undefined);
    }
    const wantsBeginning = start === 0 && entries.length < limit;
    const wasEvicted = wantsBeginning && this.#wasEvicted(name);
    const from = channel && this.#positionBefore(channel, start);
    const wasDamaged = this.#skipDamage(name, position, from);
    const gap = this.#gapAt(name, position, { wantsBeginning, wasEvicted, wasDamaged });
    return { gap, entries, position: withinLimit(position), complete: true, notYet: null };
  }

  state(name: string, afterVersion: string): ReadResult {
    const page = this.#channels.isReadable(name) ? statePage(this.#store, name, afterVersion) : null;
    if (page === null) return UNREADABLE;
    const position = new Map(this.#store.channel(name)?.head());
    const wasDamaged = this.#skipDamage(name, position, EMPTY_POSITION);
    const gap = this.#gapAt(name, position, { wantsBeginning: true, wasDamaged });
    return { ...page, gap, position: withinLimit(position), notYet: null };
  }

  /** Reads what follows `after`. For `now` and `last-50` it returns only the position from which the reader reads on. */
  read(name: string, { after, limit, waitedMs = 0, isEdited = false }: ReadRequest, now: number): ReadResult {
    if (!this.#channels.isReadable(name) || !this.hasLease(now)) return UNREADABLE;
    if (typeof after === 'string' && after !== 'start') return this.#resolveStartWord(name, after, waitedMs, now);
    if (after === 'start' && waitedMs > 0) return this.#resolveRecent(name, waitedMs, now);
    const [channel, slot] = [this.#store.channel(name), this.#slotOf(name)];
    const from = after === 'start' ? EMPTY_POSITION : after;
    const { position, unavailable, search } = this.#lostLogs.check(name, slot, from, now);
    const notYet = search === 'over' ? null : 'searching';
    const nothingYet: ReadResult = { gap: null, entries: [], position: from, complete: true, notYet };
    if (search === 'blocking') return nothingYet;
    const skipped = this.#skipRemoved(channel, slot, position);
    const hasKeys = this.#store.keys.of(name) !== undefined;
    const removed = after === 'start' && !hasKeys && channel && this.#beginsAgain(channel, now) ? null : skipped;
    // an evicted channel may have set or removed keys, and a reader that missed those changes has to load the state again
    const mayHaveHadKeys = hasKeys || channel === undefined || this.#store.valuesGoneAt.has(channel);
    const mustCheckEviction = (mayHaveHadKeys && from.size > 0) || this.#wasEvicted(name);
    const wasEvicted = mustCheckEviction && this.#skipEvicted(channel, slot, position);
    const [hasNothing, wantsBeginning] = [from.size === 0, after === 'start'];
    const wasDamaged = this.#skipDamage(name, position);
    const collector = channel && new Collector(this.#store, channel, position, { appliesEdits: isEdited });
    const added = collector?.addFrom(this.#startAfter(channel!, position), limit);
    const interruption = added?.interruption ?? null;
    const evidence = { unavailable, removed, wasEvicted, hasNothing, wantsBeginning, wasDamaged, interruption };
    const gap = this.#gapAt(name, added?.afterGap ?? position, evidence);
    // the gap waits for the search, because the reader then loads the state, and would never learn that values were missing
    if (gap !== null && hasKeys && notYet !== null) return nothingYet;
    const complete = added?.complete ?? true;
    return { gap, entries: collector?.entries ?? [], position: shortened(position), complete, notYet };
  }

  #resolveStartWord(name: string, after: StartWord, waitedMs: number, now: number): ReadResult {
    const channel = this.#store.channel(name);
    const startOf = (channel: Channel): number =>
      after === 'now' ? this.#indexSince(channel, waitedMs, now) : this.#indexOfLast(channel, countOfLast(after));
    const position = new Map(channel && shortened(this.#positionBefore(channel, startOf(channel))));
    if (after === 'now') {
      // marks the position, so that a reader from `now` gets no gap for earlier damage to the journal
      this.#skipDamage(name, position);
      return { gap: null, entries: [], position: withinLimit(position), complete: true, notYet: null };
    }
    const wantsBeginning = position.size === 0;
    const wasEvicted = (channel?.messages ?? 0) < countOfLast(after) && this.#wasEvicted(name);
    if (wasEvicted) this.#skipEvicted(channel, this.#slotOf(name), position);
    const gap = this.#gapAt(name, position, { wantsBeginning, wasEvicted });
    return { gap, entries: [], position: withinLimit(position), complete: false, notYet: null };
  }

  /** The position before the messages of the last `ageMs`, with a gap unless this node is sure to have all of them. */
  #resolveRecent(name: string, ageMs: number, now: number): ReadResult {
    const store = this.#store;
    const channel = store.channel(name);
    // an earlier owner may have stamped them
    const since = store.stampAt(now) - (ageMs + CLOCK_SPREAD_MS) * STAMPS_PER_MS;
    const position = new Map(channel && this.#positionBefore(channel, store.entries.indexOfStamp(channel, since)));
    const { evictedUpTo, faults, options } = store;
    const lostUpTo = Math.max(faults.lostUpTo, faults.stampOf({ kind: 'missed' }));
    const knownMs = Math.min(this.#clock.at(now) - this.#clock.beganAt, options.emptyChannelTtlMs);
    const isGone = Math.max(channel?.removedStamp ?? 0, evictedUpTo, lostUpTo) >= since;
    const removed = isGone || ageMs > knownMs ? 'age' : null;
    this.#skipDamage(name, position);
    const gap = this.#gapAt(name, position, { removed, wantsBeginning: true });
    return { gap, entries: [], position: withinLimit(shortened(position)), complete: false, notYet: null };
  }

  // what is missing

  /** Adds what this node knows of the channel and its slot to the evidence of a read. `position`: where the reader is after the gap. */
  #gapAt(name: string, position: Position, evidence: GapEvidence): Gap | null {
    const mayHaveLostHistory = evidence.wantsBeginning === true && this.#mayHaveLostHistory(this.#slotOf(name));
    const reason = gapReasonOf({ ...evidence, hasFirstMessage: this.#hasFirstMessage(name), mayHaveLostHistory });
    if (reason === null) return null;
    return { reason, position: shortened(evidence.wasDamaged ? this.#withAllLogs(name, position) : position) };
  }

  /**
   * Adds the unread logs, because a client drops from its position all logs that the gap `lost` does not name. A moving
   * client may have read them on its old connection, and would then get those messages twice.
   */
  #withAllLogs(name: string, position: Position): Position {
    const logs = (this.#store.channel(name)?.parts ?? []).map(({ log }) => log.id);
    const unread = logs.filter((id) => lastEntryOf(position, id) === 0).map((id) => [id, 0] as const);
    // a position that names `NEWEST_LOGS` logs implies that all older logs have been read
    return position.size + unread.length < NEWEST_LOGS ? new Map([...position, ...unread]) : position;
  }

  #slotOf(name: string): Slot {
    // a node that serves a channel has a table
    return this.#channels.copies.table!.slotOf(name);
  }

  #mayHaveLostHistory(slot: Slot): boolean {
    const { logs = [], isBehindPeer = false } = this.#store.findSlot(slot) ?? {};
    // an incomplete copy does not prove that the slot's history has survived
    return this.#channels.health.hasLostHolders(slot, isBehindPeer ? [] : logs);
  }

  /** Whether a node that was short of memory may have evicted the channel, and with it its first messages. */
  #wasEvicted(name: string): boolean {
    return this.#store.evictedNames.has(this.#slotOf(name), name) && !this.#hasFirstMessage(name);
  }

  #hasFirstMessage(name: string): boolean {
    const channel = this.#store.channel(name);
    const first = channel?.at(0);
    return first !== undefined && channel!.removedStamp === 0 && this.#store.entries.at(first).isFirst;
  }

  /** A channel that was empty and idle for `emptyChannelTtlMs` has a new beginning, even if this node remembers it for longer. */
  #beginsAgain(channel: Channel, now: number): boolean {
    const { entries, options } = this.#store;
    const idleUpTo = channel.length === 0 ? this.#store.stampAt(now) : entries.stampOf(channel.at(0)!);
    const idleMs = (idleUpTo - channel.removedStamp) / STAMPS_PER_MS;
    const expiredMs = channel.length === 0 ? 0 : channel.limits.keptMs;
    return channel.removedStamp > 0 && idleMs >= Math.max(options.emptyChannelTtlMs, expiredMs);
  }

  /** Moves the position past removed entries. Returns why they were removed; null if the reader misses none. */
  #skipRemoved(channel: Channel | undefined, slot: Slot, position: Map<LogId, number>): GapReason | null {
    let reason: GapReason | null = null;
    for (const [id, s] of position) {
      const log = this.#store.log(slot, id);
      if (log === undefined || s >= log.forgottenUpTo || channel?.findPart(log) !== undefined) continue;
      if (channel?.pastLogsFinishedAt(position).includes(id)) continue;
      // channels were evicted up to this point of the log, and this one may be among them, with messages that the reader lacks
      position.set(id, log.forgottenUpTo);
      reason = 'size';
    }
    for (const { log, removedUpTo, deliveredUpTo } of channel?.parts ?? []) {
      const skipTo = Math.min(removedUpTo, deliveredUpTo);
      if (lastEntryOf(position, log.id) >= skipTo) continue;
      position.set(log.id, skipTo);
      reason ??= channel!.removalReason;
    }
    return reason;
  }

  /** Moves the position past the logs in which an evicted channel may have had unread entries. Returns whether there are any. */
  #skipEvicted(channel: Channel | undefined, slot: Slot, position: Map<LogId, number>): boolean {
    const logs = this.#store.findSlot(slot)?.logs ?? [];
    const named = logs.filter(({ id }) => position.has(id));
    // A channel that still has a part of a log that the reader names was not evicted after the reader's last read. But if a slot
    // summary has removed some of its values (`valuesGoneAt`), other nodes may have evicted it, with entries that never came here.
    const wasKept = channel !== undefined && !this.#store.valuesGoneAt.has(channel);
    if (wasKept && named.some((log) => channel.findPart(log) !== undefined)) return false;
    if (wasKept && channel.pastLogsFinishedAt(position).some((id) => position.has(id))) return false;
    const sizeBefore = position.size;
    // Stamps cannot rule out a log. This node may not know when the reader's logs began, and an older log may have
    // been on the other side of a partition.
    for (const { id, forgottenUpTo } of logs)
      if (forgottenUpTo > 0 && readUpTo(position, id) === 0) position.set(id, forgottenUpTo);
    if (position.size === 0) position.set(EVICTED_LOG, 1);
    return position.size > sizeBefore;
  }

  /**
   * Whether a reader that continues `from` there may miss entries that a damaged journal has lost (log/faults/damage.ts). If so,
   * `position` is changed so that it does not cause the same gap again.
   */
  #skipDamage(name: string, position: Map<LogId, number>, from: Position = position): boolean {
    const lostStamp = this.#store.faults.lostUpTo;
    const lostSecond = Math.ceil(lostStamp / STAMPS_PER_MS / 1_000);
    if (lostSecond <= (from.get(DAMAGED_LOG) ?? 0)) return false;
    const slot = this.#slotOf(name);
    const logs = [...from.keys()].flatMap((id) => this.#store.log(slot, id) ?? []);
    const isPastDamage = logs.some(({ firstStamp, lastStamp }) => lastStamp > 0 && firstStamp > lostStamp);
    if (isPastDamage) return false;
    position.set(DAMAGED_LOG, lostSecond);
    // a later clearing would have deleted the lost entries anyway
    return (this.#store.channel(name)?.clearedStamp ?? 0) <= lostStamp;
  }

  // where a read begins

  /** The index of the first of the newest `limit` messages before `end`, or of fewer if they would not fit into an answer. */
  #startOfPage(channel: Channel, end: number, limit: number): number {
    const oldest = this.#startOfHistory(channel);
    let start = end;
    for (let bytes = 0, count = 0; start > oldest && count < limit; start--) {
      const address = channel.at(start - 1)!;
      if (!this.#isShownInHistory(channel, address)) continue;
      bytes += this.#lengthInHistory(channel, address);
      if (bytes > LIMITS.historyAnswerBytes) break;
      count++;
    }
    return start;
  }

  /** History lists no message before this index, because those are cleared. */
  #startOfHistory(channel: Channel): number {
    return this.#store.entries.indexOfStamp(channel, channel.clearedStamp);
  }

  /** History shows a message with the data of its newest edit, so that is the length that counts. */
  #lengthInHistory(channel: Channel, address: number): number {
    const entry = this.#store.entries.at(address);
    const { length } = entry;
    if (!channel.hasEdits) return length;
    const edit = newestEdit(this.#store, channel, entry.user, messageIdOf(entry));
    return edit === undefined ? length : lengthOf(edit);
  }

  /** The index of the first entry that the reader may not have. */
  #startAfter(channel: Channel, position: Position): number {
    let index = channel.length;
    for (const { log, deliveredUpTo } of channel.parts) {
      const s = lastEntryOf(position, log.id);
      if (s < deliveredUpTo) index = Math.min(index, this.#store.entries.around(channel, log, s).after);
    }
    return index;
  }

  /** The index of the first of the newest `count` messages that an app would show. */
  #indexOfLast(channel: Channel, count: number): number {
    const { entries } = this.#store;
    const oldest = this.#startOfHistory(channel);
    let index = channel.length;
    for (let left = count; index > oldest && left > 0;) {
      const address = channel.at(--index)!;
      const { isEndWithoutContent, isMessage, stamp } = entries.at(address);
      const isAfterEnd = channel.hasEnded && stamp > channel.endStamp;
      if (!isMessage || isEndWithoutContent || isAfterEnd) continue;
      // messages that are about to be delivered count too, since their publishers may have been answered
      if (!entries.isDelivered(channel, address) || this.#isShownInHistory(channel, address)) left--;
    }
    return index;
  }

  /** The index of the first entry that this process appended in the last `waitedMs`. Only its own log has times by its own clock. */
  #indexSince(channel: Channel, waitedMs: number, now: number): number {
    const { own: ownLog, lastStamp } = this.#store.slot(channel.slot.number);
    const time = this.#clock.at(now);
    let index = channel.length;
    const areStampsAhead = lastStamp > (time + CLOCK_SPREAD_MS) * STAMPS_PER_MS;
    if (ownLog === null || waitedMs === 0 || areStampsAhead) return index;
    for (; index > 0; index--) {
      const entry = this.#store.entries.at(channel.at(index - 1)!);
      if (!entry.isOfLog(ownLog.id) || entry.time < Math.floor(time - waitedMs)) break;
    }
    return index;
  }

  /**
   * The index of the message that has this position: the entry that the position names first. If it was removed, the index
   * after the last entry that the position covers.
   */
  #indexOf(channel: Channel, position: Position): number {
    const [firstNamed] = position;
    const { entries } = this.#store;
    let covered = 0;
    for (const { log } of channel.parts) {
      const isNamedFirst = log.id === firstNamed?.[0];
      const s = isNamedFirst ? firstNamed[1] : lastEntryOf(position, log.id);
      const { upTo } = entries.around(channel, log, s);
      if (isNamedFirst && upTo >= 0 && entries.sOf(channel.at(upTo)!) === s) return upTo;
      covered = Math.max(covered, upTo + 1);
    }
    return covered;
  }

  /** The position of a reader that has everything before this index. */
  #positionBefore(channel: Channel, index: number): Map<LogId, number> {
    const { entries } = this.#store;
    const position = new Map<LogId, number>();
    for (const { log, deliveredUpTo } of channel.parts) {
      const next = entries.firstOf(channel, log, index);
      const s = next === undefined ? deliveredUpTo : Math.min(entries.at(next).previous, deliveredUpTo);
      if (s > 0) position.set(log.id, s);
    }
    return position;
  }

  #isShownInHistory(channel: Channel, address: number): boolean {
    const { entries } = this.#store;
    const { isDuplicate, isMessage } = entries.at(address);
    if (!isMessage || !entries.isDelivered(channel, address)) return false;
    if (!isDuplicate) return true;
    // of a message that two owners have stored, history shows the earliest entry that is delivered
    const isShownInstead = (other: number) =>
      entries.isDelivered(channel, other) && entries.stampOf(other) < entries.stampOf(address);
    return !this.#store.deduplicator.isRepeat(channel, address, isShownInstead);
  }
}

/** Collects the entries for one reader. It advances the `position` that it is given. */
class Collector {
  readonly entries: Entry[] = [];
  #bytes = 0;
  #skippedCount = 0;
  readonly #store: ChannelStore;
  readonly #channel: Channel;
  readonly #position: Map<LogId, number>;
  readonly #appliesEdits: boolean;
  #lastLog: LogId | null = null;
  /** The position without the log `#lastLog`, as text. It only changes when an entry of another log follows. */
  #others = '';

  constructor(store: ChannelStore, channel: Channel, position: Map<LogId, number>, { appliesEdits = false }) {
    this.#appliesEdits = appliesEdits && channel.hasEdits;
    this.#store = store;
    this.#channel = channel;
    this.#position = position;
  }

  /**
   * Adds up to `limit` entries from this index on. `interruption`: why the first of them does not directly follow the reader's last one.
   * `afterGap`: the position just before that entry.
   */
  addFrom(index: number, limit: number): { interruption: GapReason | null; afterGap: Position; complete: boolean } {
    let interruption: GapReason | null = null;
    let afterGap = new Map(this.#position);
    for (; index < this.#channel.length && this.entries.length < limit && !this.#isFull; index++) {
      const isAfterHole = this.#isAfterHole(index);
      if (isAfterHole || this.#isLateDeletion(index)) {
        // the reader gets a gap notice before all entries of the same result, so this gap has to wait for the next read
        if (this.entries.length > 0) break;
        interruption ??= isAfterHole ? this.#channel.removalReason : 'reset';
        this.#position.set(this.#partOf(index).log.id, this.#store.entries.at(this.#channel.at(index)!).previous);
        afterGap = new Map(this.#position);
      }
      this.add(index);
    }
    const complete = index >= this.#channel.length;
    if (complete) this.#skipToEnd();
    return { interruption, afterGap, complete };
  }

  get #isFull(): boolean {
    return this.#bytes >= LIMITS.catchUpReadBytes || this.#skippedCount >= SKIPPED_ENTRIES_MAX;
  }

  /** Entries between the last one that the reader has and the one at this index were removed. */
  #isAfterHole(index: number): boolean {
    const entry = this.#store.entries.at(this.#channel.at(index)!);
    const { log, deliveredUpTo } = this.#partOf(index);
    const had = lastEntryOf(this.#position, log.id);
    return entry.s > had && entry.s <= deliveredUpTo && entry.previous > had;
  }

  /** A deletion that belongs before messages which the reader already has. The reader needs a gap, or it would delete those too. */
  #isLateDeletion(index: number): boolean {
    const [channel, { entries, deletions }] = [this.#channel, this.#store];
    const address = channel.at(index)!;
    if (!channel.hasDeletions || this.#readerHas(address)) return false;
    return entries.isDelivered(channel, address) && deletions.isLate(channel, index, (one) => this.#readerHas(one));
  }

  #readerHas(address: number): boolean {
    const { entries } = this.#store;
    return entries.sOf(address) <= lastEntryOf(this.#position, entries.partAt(this.#channel, address).log.id);
  }

  /** Adds the entry, unless the reader already has its message, or readers may not get it yet. */
  add(index: number): void {
    const address = this.#channel.at(index)!;
    const { log, deliveredUpTo } = this.#partOf(index);
    const { s, isVoid } = this.#store.entryAt(this.#channel, address);
    if (s > deliveredUpTo || s <= lastEntryOf(this.#position, log.id)) return;
    const isDuplicate =
      (this.#channel.hasDuplicates && this.#readerHasDuplicateOf(address)) || this.#mayLackEdits(address);
    this.#position.set(log.id, s);
    if (isDuplicate || isVoid) return void this.#skippedCount++;
    if (this.#lastLog !== log.id) this.#others = othersIn(this.#position, log.id);
    this.#lastLog = log.id;
    const stored = this.#store.entries.at(address).toEntry(log.id, this.#channel.name, this.#others);
    const entry = this.#appliesEdits ? withNewestEdit(this.#store, this.#channel, stored) : stored;
    this.#bytes += lengthOf(entry);
    this.entries.push(entry);
  }

  /** At the end of the channel, moves the position past entries that no reader gets. */
  #skipToEnd(): void {
    for (const { log, deliveredUpTo } of this.#channel.parts) {
      if (deliveredUpTo > lastEntryOf(this.#position, log.id)) this.#position.set(log.id, deliveredUpTo);
    }
  }

  /** If retention has removed a retry of the message, its edits may have gone too. */
  #mayLackEdits(address: number): boolean {
    const [store, channel] = [this.#store, this.#channel];
    return this.#appliesEdits && store.deduplicator.wasRetryRemoved(channel, store.entryAt(channel, address));
  }

  #readerHasDuplicateOf(address: number): boolean {
    return this.#store.deduplicator.isRepeat(this.#channel, address, (other) => this.#readerHas(other));
  }

  #partOf(index: number): ChannelPart {
    return this.#store.entries.partAt(this.#channel, this.#channel.at(index)!);
  }
}
