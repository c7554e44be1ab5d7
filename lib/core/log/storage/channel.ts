/**
 * The entries of one channel that this node holds. They come from all logs of the slot and are sorted by stamp, then
 * by log, so every node has the same order. History, retention and paging follow this order.
 */

import { TIMEOUTS } from '../../../base/timeouts.js';
import { type DeletionTarget, targetsOf } from '../../../wire/entry/deletion.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { EntryReader } from '../../../wire/entry/entry-reader.js';
import type { LogId } from '../../../wire/ids.js';
import type { GapReason } from '../../../wire/messages.js';
import type { Position } from '../../../wire/position/position.js';
import { othersIn, shortened } from '../../../wire/position/shorten.js';
import { assert } from '../../runtime/errors.js';
import { appended } from '../../runtime/memory/appended.js';
import type { IdIndex } from '../../runtime/memory/id-index.js';
import type { Segments } from '../../runtime/memory/segments.js';
import { NO_USER } from '../../runtime/memory/user-bytes.js';
import { ChannelPart } from './channel-part.js';
import type { ParentSlot, SlotLog } from './log.js';
import type { KeptLimits } from './longest-limits.js';
import { finishedLogs, NO_PAST_LOGS, type PastLogs, withPastLogs } from './past-logs.js';
import { NO_STAMP, type Producer, Producers } from './producers.js';
import { rateAt, windowOf } from './rate.js';
import type { ChannelGroups } from './work/backlog.js';
import { PROGRESS_PREFIX } from './work/group-channels.js';

/** What a channel counts for in `ChannelStore.bytes`. */
export const CHANNEL_BYTES = 420;

/** The `askedAt` of a deletion that another process has stored. Its entry does not say when the app asked for it. */
export const ASKED_ELSEWHERE = Number.NEGATIVE_INFINITY;

/** The `target` of a clearing, which is the deletion of a channel's whole history. */
export const ALL_MESSAGES = null;

/** Deletes messages that come before it in the channel's order. */
export interface Deletion {
  readonly stamp: number;
  /** The message to delete, or `ALL_MESSAGES`. */
  readonly target: DeletionTarget | null;
  /** When the app asked for it, by this node's monotonic clock. */
  readonly askedAt: number;
}

interface End {
  readonly stamp: number;
  readonly isWithoutContent: boolean;
}

const NO_ENDS: readonly End[] = [];

/** The state that must be kept when a channel without entries or producers is packed (packed-channel.ts). */
export interface ChannelRemains
  extends Pick<
    Channel,
    'lastEntryAt' | 'lastStamp' | 'removedStamp' | 'clearedStamp' | 'removedClearing' | 'soleUser' | 'pastLogs'
  > {
  /** Its last entry was removed because of its age. */
  readonly hasExpired: boolean;
  readonly parts: readonly (readonly [log: LogId, last: number])[];
}

/** All empty channels share these objects, so they must not be changed. */
const NO_ENTRIES: number[] = [];
const NO_PARTS: ChannelPart[] = [];
const NO_QUEUES: object[] = [];
const NO_GROUPS: readonly (readonly number[])[] = [];
const NO_PRODUCERS = new Producers();
/** Removed entries keep their places in the array until there are this many of them and they make up half of it. */
const COMPACT_AT = 64;

export class Channel {
  readonly name: string;
  readonly slot: ParentSlot;
  #limits: KeptLimits;
  /** Caches that no pattern matches the channel. Only `SelectionIndex` (features/patterns/selection.ts) reads and sets it. */
  selectionsChecked = 0;
  /** The groups that need entries of the channel, and the queues of those that have work in it (work/slot-work.ts). Only `WorkQueues` sets them. */
  groups: ChannelGroups | null = null;
  queues: object[] = NO_QUEUES;
  /** Its entries only carry the progress of groups to the copies, and are removed soon (retention/work-release.ts). */
  readonly isProgress: boolean;
  /** Addresses of the entries in the channel's order. Those before `#start` were removed. */
  #addresses = NO_ENTRIES;
  /** Invariant: less than the length of `#addresses`, or 0 if the channel is empty. */
  #start = 0;
  #messages = 0;
  /** Invariant: the sum of the lengths of the held entries. */
  #bytes = 0;
  /** Invariant: at most one for each log, and their counts add up to `length`. */
  #parts = NO_PARTS;
  /** The last of `#parts`, to which nearly all entries belong. */
  #lastPart: ChannelPart | null = null;
  #pastLogs = NO_PAST_LOGS;
  #producers = NO_PRODUCERS;
  /** For each message that is in several logs, because it was sent again to other owners: the addresses of its entries. */
  #storedAgain = NO_GROUPS;
  #duplicates = 0;
  #edits = 0;
  #chunks = 0;
  /** Of the deletions that are held, the newest for each target; null if there are none. */
  #deletions: Map<Deletion['target'], Deletion> | null = null;
  #ids: IdIndex | null = null;
  #clearedStamp = 0;
  #removedClearing = 0;
  /** Invariant: no held entry has a higher stamp. */
  #lastStamp = 0;
  /** For the rate: the number of entries in the time window of `#lastStamp`, and in the window before (rate.ts). */
  #inWindow = 0;
  #inWindowBefore = 0;
  #removedStamp = NO_STAMP;
  /** The messages that end the channel, oldest first. There are several if owners have not known of each other's end. */
  #ends = NO_ENDS;
  #deliveredStamp = 0;
  /** Caches `othersInHead` for `#othersInHeadLog`. Setting that log to null invalidates the cache. */
  #othersInHead = '';
  #othersInHeadLog: SlotLog | null = null;
  #removalReason: GapReason = 'size';
  #isBehind = false;
  #isBeingTakenOver = false;
  /** Initialized here although the constructor sets it: if it began as undefined, V8 would box each value. */
  #lastEntryAt = 0;
  #soleUser = NO_USER;

  constructor(name: string, slot: ParentSlot, limits: KeptLimits, now: number) {
    this.name = name;
    this.slot = slot;
    this.isProgress = name.startsWith(PROGRESS_PREFIX);
    this.#limits = limits;
    this.#lastEntryAt = now;
  }

  /** Null if the channel cannot be packed, because it has entries or producers, or its readers still have to get a gap. */
  get remains(): ChannelRemains | null {
    const isDelivered = !this.#isBehind && this.#parts.every(({ last, deliveredUpTo }) => deliveredUpTo === last);
    if (this.length > 0 || this.#producers.size > 0 || (this.slot.isServed && !isDelivered)) return null;
    const { lastEntryAt, lastStamp, removedStamp, clearedStamp, removedClearing, soleUser, pastLogs } = this;
    const parts = this.#parts.map(({ log, last }) => [log.id, last] as const);
    const hasExpired = this.#removalReason === 'age';
    return {
      lastEntryAt,
      lastStamp,
      removedStamp,
      clearedStamp,
      removedClearing,
      soleUser,
      hasExpired,
      pastLogs,
      parts,
    };
  }

  /** `slot.findLog` returns undefined for a log that was forgotten meanwhile. */
  static fromRemains(
    name: string,
    slot: ParentSlot & { findLog(id: LogId): SlotLog | undefined },
    limits: KeptLimits,
    remains: ChannelRemains,
  ): Channel {
    const channel = new Channel(name, slot, limits, remains.lastEntryAt);
    channel.#lastStamp = remains.lastStamp;
    channel.#removedStamp = remains.removedStamp;
    channel.#clearedStamp = remains.clearedStamp;
    channel.#removedClearing = remains.removedClearing;
    channel.#soleUser = remains.soleUser;
    channel.#removalReason = remains.hasExpired ? 'age' : 'size';
    channel.#pastLogs = remains.pastLogs;
    const lastForgotten = remains.parts.findLastIndex(([id]) => slot.findLog(id) === undefined);
    channel.addPastLogs(remains.parts.slice(0, lastForgotten + 1));
    for (const [id, last] of remains.parts) {
      const log = slot.findLog(id);
      if (log === undefined) continue;
      channel.#lastPart = new ChannelPart(log, last);
      channel.#parts = appended(channel.#parts, channel.#lastPart);
    }
    return channel;
  }

  get limits(): KeptLimits {
    return this.#limits;
  }

  setLimits(limits: KeptLimits): void {
    this.#limits = limits;
  }

  /** Publishers that number their messages in this channel. */
  get producers(): Omit<Producers, 'add'> {
    return this.#producers;
  }

  addProducer(user: string, publisher: string, now: number): Producer {
    if (this.#producers === NO_PRODUCERS) this.#producers = new Producers();
    return this.#producers.add(user, publisher, now);
  }

  get length(): number {
    return this.#addresses.length - this.#start;
  }

  /** As far as this node knows, the channel never had an entry. */
  get isNew(): boolean {
    if (this.#lastStamp !== 0 || this.#removedStamp !== 0) return false;
    return this.#parts.every(({ log, last }) => last <= log.forgottenUpTo);
  }

  /** Number of messages that the channel's history shows: all entries but duplicates, edits, deleted messages and deletions. */
  get messages(): number {
    return this.#messages;
  }

  /** The newest message only ends the channel, and has nothing for an app to show. */
  get endsWithoutContent(): boolean {
    return this.hasEnded && this.#ends.at(-1)!.isWithoutContent;
  }

  /** All messages before this stamp are deleted, and their ids are free again. 0 if the channel was never cleared. */
  get clearedStamp(): number {
    return this.#clearedStamp;
  }

  /**
   * The stamp of the newest clearing whose entry retention has removed. A copy can no longer be sent that entry, so it
   * gets this stamp instead, and clears the channel up to it.
   */
  get removedClearing(): number {
    return this.#removedClearing;
  }

  isCleared(entry: EntryReader): boolean {
    return this.#clearedStamp > 0 && entry.valueStamp < this.#clearedStamp;
  }

  get lastStamp(): number {
    return this.#lastStamp;
  }

  /** Only valid while `hasEnded`. */
  get endStamp(): number {
    return this.#ends.at(-1)?.stamp ?? 0;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get parts(): readonly ChannelPart[] {
    return this.#parts;
  }

  get hasDuplicates(): boolean {
    return this.#duplicates > 0;
  }

  get hasEdits(): boolean {
    return this.#edits > 0;
  }

  /** It holds a chunk of a stream. This follows from the entries alone, so copies and restarted nodes agree on it. */
  get isStream(): boolean {
    return this.#chunks > 0;
  }

  get hasDeletions(): boolean {
    return this.#deletions !== null || this.#clearedStamp > this.#removedStamp;
  }

  /** The number of targets that the channel's stored deletions refer to. */
  get deletedIds(): number {
    return this.#deletions?.size ?? 0;
  }

  /** Of the stored deletions, the newest for each target. */
  get deletions(): Iterable<Deletion> {
    return this.#deletions?.values() ?? [];
  }

  /** The newest deletion with this target. */
  deletionNaming(target: Deletion['target']): Deletion | undefined {
    return this.#deletions?.get(target);
  }

  /** The newest deletion or clearing that applies to this user's message with this id. */
  deletionOf(id: string, user: string): Deletion | undefined {
    if (this.#deletions === null) return undefined;
    let newest = this.deletionNaming(ALL_MESSAGES);
    for (const target of targetsOf(id, user)) {
      const named = this.deletionNaming(target);
      if ((named?.stamp ?? 0) > (newest?.stamp ?? 0)) newest = named;
    }
    return newest;
  }

  /** Null while the channel is short enough to be searched without an index. */
  get ids(): IdIndex | null {
    return this.#ids;
  }

  setIds(ids: IdIndex | null): void {
    this.#ids = ids;
  }

  /** The addresses of the message's entries in other logs. */
  otherEntriesOf(address: number): readonly number[] {
    return this.#storedAgain.find((all) => all.includes(address))?.filter((other) => other !== address) ?? NO_ENTRIES;
  }

  /** Everything up to this stamp was removed, except for jobs that the node which removed it did not know. */
  get removedStamp(): number {
    return this.#removedStamp;
  }

  /** A message ended the channel. Only deletions are accepted until that message is removed or deleted. */
  get hasEnded(): boolean {
    return this.#ends.length > 0 && this.endStamp > this.#removedStamp;
  }

  /** Whether readers can already get the message that ended the channel. */
  get hasDeliveredEnd(): boolean {
    return this.hasEnded && this.endStamp <= this.#deliveredStamp;
  }

  get deliveredStamp(): number {
    return this.#deliveredStamp;
  }

  /**
   * The reason for the most recent removal, for gap notices. It is `reset` soon after a removed clearing, because a reader that has
   * missed the clearing would otherwise drop new messages that have the ids of cleared ones.
   */
  get removalReason(): GapReason {
    const sinceClearingMs = (this.#removedStamp - this.#removedClearing) / STAMPS_PER_MS;
    const followsClearing = this.#removedClearing > 0 && sinceClearingMs < TIMEOUTS.idTtlMs;
    return followsClearing && this.#removalReason === 'size' ? 'reset' : this.#removalReason;
  }

  /** Entries other than the uncommitted publishes of this process may wait for delivery, so `Delivery` must check the whole channel. */
  get isBehind(): boolean {
    return this.#isBehind;
  }

  /** The channel has been behind since this node began to serve it, so no reader is live yet. */
  get isBeingTakenOver(): boolean {
    return this.#isBeingTakenOver;
  }

  /** If exactly one user has written to the channel, that user's key in `UserBytes`; otherwise `NO_USER`. */
  get soleUser(): number {
    return this.#soleUser;
  }

  setSoleUser(key: number): void {
    this.#soleUser = key;
  }

  get lastEntryAt(): number {
    return this.#lastEntryAt;
  }

  /** The channel is remembered as if it had just had an entry. */
  renew(now: number): void {
    this.#lastEntryAt = now;
  }

  /** Entries per second. `time` is the cluster's. */
  rateAt(time: number): number {
    return rateAt(time, windowOf(this.#lastStamp / STAMPS_PER_MS), this.#inWindow, this.#inWindowBefore);
  }

  /** The address of the entry at this index in the channel's order, where 0 is the oldest held. */
  at(index: number): number | undefined {
    return this.#addresses[this.#start + index];
  }

  findPart(log: SlotLog): ChannelPart | undefined {
    if (this.#lastPart?.log === log) return this.#lastPart;
    for (const part of this.#parts) if (part.log === log) return part;
    return undefined;
  }

  partOf(log: SlotLog): ChannelPart {
    let part = this.findPart(log);
    if (part === undefined) {
      part = new ChannelPart(log);
      this.#parts = appended(this.#parts, part);
      this.#lastPart = part;
      this.#othersInHeadLog = null;
    }
    return part;
  }

  removePart(log: SlotLog): void {
    const upToLog = this.#parts.slice(0, this.#parts.findIndex((part) => part.log === log) + 1);
    this.addPastLogs(upToLog.map((part) => [part.log.id, part.last]));
    this.#parts = this.#parts.filter((part) => part.log !== log);
    this.#lastPart = this.#parts.at(-1) ?? null;
    this.#othersInHeadLog = null;
  }

  // past logs (past-logs.ts)

  get pastLogs(): PastLogs {
    return this.#pastLogs;
  }

  addPastLogs(logs: ChannelRemains['parts']): void {
    if (logs.length > 0) this.#pastLogs = withPastLogs(this.#pastLogs, logs);
  }

  clearPastLogs(): void {
    this.#pastLogs = NO_PAST_LOGS;
  }

  pastLogsFinishedAt(position: Position): LogId[] {
    return finishedLogs(this.#pastLogs, position, (id) => this.#parts.some(({ log }) => log.id === id));
  }

  // entries

  insert(address: number, part: ChannelPart, entry: EntryReader, segments: Segments, now: number): void {
    const { s, stamp, length } = entry;
    this.#lastEntryAt = now;
    this.#bytes += length;
    part.add(s, entry.previous);
    if (entry.isEdit) this.#edits++;
    if (entry.isChunk) this.#chunks++;
    if (entry.isMessage) this.#messages++;
    if (stamp > this.#lastStamp) {
      this.#countInWindow(stamp);
      // pushing would change the shared `NO_ENTRIES`
      if (this.#addresses.length === 0) this.#addresses = [address];
      else this.#addresses.push(address);
      this.#lastStamp = stamp;
      return;
    }
    let low = this.#start;
    let high = this.#addresses.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (segments.isBefore(this.#addresses[middle]!, stamp, part.log.id)) low = middle + 1;
      else high = middle;
    }
    if (this.#addresses === NO_ENTRIES) this.#addresses = [address];
    else this.#addresses.splice(low, 0, address);
  }

  /** Call it when an entry that ends the channel is inserted, or is no longer hidden. */
  onEnd({ isMessage, stamp, isEndWithoutContent }: EntryReader): void {
    if (!isMessage) return;
    const others = this.#ends.filter((end) => end.stamp !== stamp && end.stamp > this.#removedStamp);
    this.#ends = [...others, { stamp, isWithoutContent: isEndWithoutContent }].sort((a, b) => a.stamp - b.stamp);
  }

  #countInWindow(stamp: number): void {
    const passed = windowOf(stamp / STAMPS_PER_MS) - windowOf(this.#lastStamp / STAMPS_PER_MS);
    if (passed > 0) {
      this.#inWindowBefore = passed === 1 ? this.#inWindow : 0;
      this.#inWindow = 0;
    }
    this.#inWindow++;
  }

  removeFirst(part: ChannelPart, entry: EntryReader, reason: GapReason): void {
    const { s, stamp, length, isDuplicate, isMessage } = entry;
    assert(this.length > 0 && this.#bytes >= length, 'a channel holds the entry that is removed from it');
    if (this.#edits > 0 && entry.isEdit) this.#edits--;
    if (this.#chunks > 0 && entry.isChunk) this.#chunks--;
    this.#removalReason = reason;
    const address = this.#addresses[this.#start++]!;
    this.#bytes -= length;
    part.removeFirst(s);
    this.raiseRemovedStamp(stamp);
    this.setDelivered(part, s);
    if (isDuplicate) this.#duplicates--;
    else if (isMessage) this.#messages--;
    if (this.#storedAgain.length > 0) this.#storedAgain = this.#storedAgain.filter((group) => !group.includes(address));
    if (this.#start === this.#addresses.length) {
      this.#addresses = NO_ENTRIES;
      this.#start = 0;
    } else if (this.#start >= COMPACT_AT && this.#start * 2 >= this.#addresses.length) {
      this.#addresses = this.#addresses.slice(this.#start);
      this.#start = 0;
    }
  }

  /** An entry has moved in memory. The search for it begins at `index` in the channel's order. */
  replaceAddress(from: number, to: number, index: number): void {
    this.#addresses[this.#addresses.indexOf(from, this.#start + index)] = to;
    if (this.#storedAgain.length > 0)
      this.#storedAgain = this.#storedAgain.map((group) => group.map((address) => (address === from ? to : address)));
  }

  addDeletion(deletion: Deletion): void {
    const { target, stamp } = deletion;
    this.#deletions ??= new Map();
    if (stamp >= (this.#deletions.get(target)?.stamp ?? 0)) this.#deletions.set(target, deletion);
  }

  /** Retention removes the entry of a deletion. */
  removeDeletion(target: Deletion['target'], stamp: number): void {
    if (target === ALL_MESSAGES) this.onRemovedClearing(stamp);
    if (this.#deletions?.get(target)?.stamp !== stamp) return;
    this.#deletions.delete(target);
    if (this.#deletions.size === 0) this.#deletions = null;
  }

  onCleared(stamp: number): void {
    this.#clearedStamp = stamp;
    if (this.#ends.length > 0) this.#ends = this.#ends.filter((end) => end.stamp >= stamp);
  }

  onRemovedClearing(stamp: number): void {
    if (stamp > this.#removedClearing) this.#removedClearing = stamp;
  }

  raiseRemovedStamp(stamp: number): void {
    if (stamp > this.#removedStamp) this.#removedStamp = stamp;
  }

  /** A deletion is about to erase the data of this entry. */
  onErasing({ stamp, isDuplicate, isMessage }: EntryReader): void {
    if (isMessage && !isDuplicate) this.#messages--;
    if (this.#ends.length > 0) this.#ends = this.#ends.filter((end) => end.stamp !== stamp);
  }

  /** Hides a duplicate from history. `original` is the address of the same message's earlier entry, if that is still held. */
  addDuplicate({ isMessage }: EntryReader, address: number, original: number | undefined): void {
    this.#duplicates++;
    if (isMessage) this.#messages--;
    if (original === undefined) return;
    const known = this.#storedAgain.find((group) => group.includes(original) || group.includes(address)) ?? NO_ENTRIES;
    const others = this.#storedAgain.filter((group) => group !== known);
    this.#storedAgain = [...others, [...new Set([...known, original, address])]];
  }

  /** Undoes `addDuplicate`, because the entry is not the same message as those at the addresses in `earlier`. */
  removeDuplicate({ isMessage }: EntryReader, address: number, earlier: readonly number[]): void {
    this.#duplicates--;
    if (isMessage) this.#messages++;
    this.#storedAgain = this.#storedAgain
      .flatMap((group) =>
        group.includes(address) ? [earlier, group.filter((one) => !earlier.includes(one))] : [group],
      )
      .filter((group) => group.length > 1);
  }

  // delivery

  setBehind(isBehind: boolean): void {
    this.#isBehind = isBehind;
    this.#isBeingTakenOver &&= isBehind;
  }

  /** Readers have this log up to `s`, or will never get it. Pass `stamp` if they get entry `s`. Returns whether `s` is new. */
  setDelivered(part: ChannelPart, s: number, stamp = 0): boolean {
    if (part.deliveredUpTo >= s) return false;
    part.setDelivered(s);
    if (stamp > this.#deliveredStamp) this.#deliveredStamp = stamp;
    if (this.#othersInHeadLog !== part.log) this.#othersInHeadLog = null;
    return true;
  }

  /** Call it when this node begins to serve the slot. It has delivered nothing yet; readers say where they continue. */
  resetDelivered(): void {
    for (const part of this.#parts) part.resetDelivered();
    this.#deliveredStamp = 0;
    this.#othersInHeadLog = null;
    this.#isBehind = this.length > 0;
    this.#isBeingTakenOver = this.#isBehind;
  }

  /** The position of a reader that has everything delivered so far. */
  head(): Position {
    const head = new Map<LogId, number>();
    for (const { log, deliveredUpTo } of this.#parts) if (deliveredUpTo > 0) head.set(log.id, deliveredUpTo);
    return shortened(head);
  }

  /** The part of `head()` about all logs but this one, as text. An entry of this log carries it as `others`. */
  othersInHead(log: SlotLog): string {
    if (this.#othersInHeadLog !== log) this.#othersInHead = othersIn(this.head(), log.id);
    this.#othersInHeadLog = log;
    return this.#othersInHead;
  }
}
