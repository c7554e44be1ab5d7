/**
 * The unacknowledged messages of a group, and which worker has leased which. One worker at a time has a channel, and gets its oldest
 * messages. The ledger does no I/O: group.ts fills it, and stores what `toSaved` returns. All times are from the cluster's clock.
 * A task is an open (unacknowledged) message or gap. Its place is its position in the common order of the group's channels.
 */

import { LIMITS } from '../../../base/limits.js';
import { idToDelete } from '../../../wire/entry/entry.js';
import { compareItems, gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import { comparePlaces, type PatternPlace, parsePlace } from '../../../wire/position/pattern-position.js';
import { assert } from '../../runtime/errors.js';
import { ALL_CHANNELS, bytesOfItem, fieldsOf, isWork, RANKS, slotOfPlace } from '../patterns/items.js';
import type { PatternPage } from '../patterns/reads.js';
import { type AttemptSettings, isLastTry, waitMsAfter } from './attempts.js';
import { hasPassedThrough, retriedJsonOf } from './dead-letters.js';
import { GroupLease, type LeaseTerms } from './group-lease.js';
import { RecordsWriter, readDueTimes, readRecords } from './open-records.js';
import {
  acknowledgedUpTo,
  type ChannelCursor,
  earlierPlace,
  type PlaceRange,
  type SavedLedger,
  withSkipped,
} from './saved-ledger.js';
import { type Outcome, type Settlement, WorkerResults } from './settlement.js';
import type { GroupSettings } from './storage.js';
import { isAtLaterPlace, nameOfEntry, TakenEntries } from './taken-entries.js';

/** Messages are handed out from among this many of the oldest, so that the saved ledger fits into one entry. */
export const OPEN_TASKS_MAX = 4_000;
const BYTES_MAX = 32 * 1024 * 1024;
const ANSWER_BYTES = 2 * 1024 * 1024;
/** After this many tries a message is handed out alone, so that one which crashes its worker takes no others with it. */
const ALONE_FROM_TRIES = 2;
/**
 * A worker that runs many batches at once loses them all in a crash, so `ALONE_FROM_TRIES` is not enough. A message
 * whose lease expires in this try or a later one is suspected of crashing its worker, and the group leases only one
 * suspect at a time.
 */
const SUSPECT_FROM_TRIES = 3;
/**
 * A channel with more than `from` tasks can be deferred (deep-channels.ts), and then keeps `tasks` of them in the
 * ledger. At most `channels` channels are deferred at once.
 */
const DEFERRED = { channels: 16, from: 200, tasks: 100 } as const;

export interface Task {
  readonly item: PatternItem;
  readonly queue: Queue;
  tries: number;
  /** The task is not handed out before this time. */
  dueAt: number;
  lease: BatchLease | null;
  isRemoved: boolean;
  /**
   * While a worker had it, the message has left its channel, or a copy of the gap was acknowledged. The task stays until
   * the lease ends, so that the worker's indexes stay valid.
   */
  isGone: boolean;
}

export type BatchLease = GroupLease<Task>;

/** The open messages of one channel. Its retried dead letters have a second queue, because they are stored elsewhere. */
interface Queue {
  readonly channel: string;
  /** For retried dead letters, their original channel. `channel` is then only a key. */
  readonly origin: string | undefined;
  /** In the order of their places. */
  readonly tasks: Task[];
  /** The number of its tasks that have a lease. */
  leased: number;
}

/** How much a worker takes at once. */
export interface BatchSize {
  readonly messages: number;
  readonly channels: number;
  /** The number of waiting workers, among which the free channels are divided. */
  readonly workers: number;
}

type Attempts = Pick<Task, 'tries' | 'lease' | 'dueAt'>;

const UNTRIED = { tries: 0, lease: null, dueAt: 0 } as const;
const recordsWriter = new RecordsWriter(1_024);

export class GroupLedger {
  /** See `SavedLedger` for these two. */
  readonly began: number | undefined;
  readonly rechecks: Map<string, PlaceRange>;
  /** The entries that were finished at a later place, or that a recheck has added. */
  readonly taken = new TakenEntries();
  /** Sorted by place. Invariant: each task is also in the queue of its channel, and counts in `#bytes`. */
  #tasks: Task[] = [];
  /**
   * By channel, in the order of their turns; no queue is empty.
   * Invariant: a channel gets a new lease only while none of its tasks has one, so its messages are
   * processed in order. Placeholders for missing messages may share a queue across leases, because their channel is only a guess.
   */
  readonly #queues = new Map<string, Queue>();
  #bytes = 0;
  /** By receipt. Invariant: a lease lists exactly the tasks whose `lease` it is. */
  readonly #leases = new Map<string, BatchLease>();
  /** The tasks that have had their last try, and that no worker has. */
  readonly #exhausted = new Set<Task>();
  /** See `SUSPECT_FROM_TRIES`. Suspects are not saved, because a new owner finds them again when their next lease expires. */
  readonly #suspects = new Set<Task>();
  /** The tasks that stand in for leased messages which are gone. */
  readonly #placeholders = new Set<Task>();
  /** See `gapToCopy`. Copies are not saved, so a new owner ignores their acknowledgements and reports the gap again. */
  readonly #gapCopies = new WeakMap<BatchLease, { readonly gap: Task; readonly index: number }>();
  /** The place of the last message that was handed out, or up to which there is nothing to hand out. */
  #handedOutUpTo: PatternPlace;
  #readUpTo: PatternPlace;
  /** Open messages of the saved ledger that have not been read again yet. */
  #toFind: (PatternPlace & Attempts)[] = [];
  /** The last record that was taken from `#toFind`. */
  #lastFound: PatternPlace | undefined;
  #deadLetters: number;
  /**
   * For each deferred channel, the place up to which it has been read. Invariant: no task of the channel is after this
   * cursor. Once the ledger is loaded, no cursor is after `#readUpTo`.
   */
  readonly #deferred: Map<string, PatternPlace>;
  readonly #deadLetterChannel: string;
  #settings: AttemptSettings;

  constructor(stored: SavedLedger, settings: Omit<GroupSettings, 'choice'>, deadLetterChannel: string) {
    const saved = stored.ahead ?? stored;
    const { upTo, open, due = '', leases, setAside } = saved;
    this.began = saved.began;
    this.rechecks = new Map();
    // all that follows `upTo` is about to be read anyway
    for (const [key, range] of Object.entries(saved.rechecks ?? {}))
      this.rechecks.set(key, { after: range.after, upTo: earlierPlace(range.upTo, upTo) });
    this.#settings = settings;
    this.#deferred = new Map(stored.ahead?.skipped);
    this.#deadLetterChannel = deadLetterChannel;
    this.#handedOutUpTo = upTo;
    this.#deadLetters = setAside;
    for (const lease of leases.map((each) => GroupLease.fromSaved<Task>(each, settings.leaseMs)))
      this.#leases.set(lease.receipt, lease);
    const byIndex = [null, ...this.#leases.values()];
    const dueTimes = readDueTimes(due);
    for (const record of readRecords(open)) {
      const dueAt: number = record.tries > 0 && record.lease === 0 ? (dueTimes.next().value ?? 0) : 0;
      this.#toFind.push({ ...record, dueAt, lease: byIndex[record.lease] ?? null });
    }
    // `via` names the stream that may serve a position. None is named `saved`, so a new one reads the history again, with all its gaps.
    this.#readUpTo = { ...acknowledgedUpTo(saved), via: 'saved' };
  }

  /** Lower settings also apply to the messages that have already failed. */
  applySettings(settings: AttemptSettings, time: number): void {
    this.#settings = settings;
    for (const task of this.#tasks) {
      task.dueAt = Math.min(task.dueAt, time + waitMsAfter(task.tries, settings));
      if (task.lease === null && isLastTry(task.tries, settings)) this.#exhausted.add(task);
    }
  }

  get handedOutUpTo(): PatternPlace {
    return this.#handedOutUpTo;
  }

  get readUpTo(): PatternPlace {
    return this.#readUpTo;
  }

  /** The open messages of the saved ledger have been read again, so messages can be handed out and acknowledged. */
  get isLoaded(): boolean {
    return comparePlaces(this.#readUpTo, this.#handedOutUpTo) >= 0;
  }

  get hasRoom(): boolean {
    return !this.isLoaded || (this.#tasks.length < OPEN_TASKS_MAX && this.#bytes < BYTES_MAX);
  }

  get isEmpty(): boolean {
    return this.#tasks.length === 0;
  }

  get leases(): Iterable<BatchLease> {
    return this.#leases.values();
  }

  statusAt(time: number): { upTo: PatternPlace; open: number; leased: number; setAside: number } {
    const open = [...this.#handedOut(), ...this.#toFind];
    const leased = open.filter(({ lease }) => lease !== null && lease.expiresAt > time).length;
    return { upTo: this.#handedOutUpTo, open: open.length, leased, setAside: this.#deadLetters };
  }

  #handedOut(): Task[] {
    const last = this.#tasks.findLastIndex(({ item }) => comparePlaces(item, this.#handedOutUpTo) <= 0);
    return this.#tasks.slice(0, last + 1);
  }

  /** The ledger must be loaded. */
  toSaved(): SavedLedger {
    const leases = [...this.#leases.values()];
    const indexes = new Map(leases.map((lease, i) => [lease, i + 1]));
    const dueTimes: number[] = [];
    for (const { item, tries, lease, dueAt } of this.#handedOut()) {
      recordsWriter.add(item, tries, lease === null ? 0 : indexes.get(lease)!);
      if (tries > 0 && lease === null) dueTimes.push(dueAt);
    }
    const open = recordsWriter.take();
    const due = dueTimes.length === 0 ? undefined : recordsWriter.dueTimes(dueTimes);
    const savedLeases = leases.map((lease) => lease.toSaved());
    const saved = { upTo: placeOf(this.#handedOutUpTo), open, due, leases: savedLeases, setAside: this.#deadLetters };
    const rechecks = this.rechecks.size === 0 ? undefined : Object.fromEntries(this.rechecks);
    return withSkipped({ ...saved, began: this.began, rechecks }, this.skipped);
  }

  // reading

  /** `items`: all items after `readUpTo`, up to the place `end`. */
  add(items: readonly PatternItem[], end: PatternPlace): void {
    const { isLoaded } = this;
    for (const item of items) {
      const isForWorkers = this.#isForWorkers(item);
      if (!isForWorkers && fieldsOf(item)?.isDeletion) this.#dropDeleted(item);
      if (this.#isDeferred(item)) continue;
      const isNew = isLoaded || comparePlaces(item, this.#handedOutUpTo) > 0;
      const record = isNew ? UNTRIED : this.#takeRecordOf(item);
      if (record === undefined || (isNew && isAtLaterPlace(item) && this.taken.has(item))) continue;
      if (isForWorkers) this.#addTask(item, record);
      // a leased value that was deleted meanwhile is read again as the removal of its key, which is not work
      else if (record.lease !== null) this.#addPlaceholder(item, item.channel, record);
    }
    this.#readUpTo = end;
    if (this.isLoaded && this.#toFind.length > 0) this.#finishLoading();
    this.#advanceIfEmpty();
  }

  /**
   * Workers get gaps, and the stored messages that users and apps have published. The group's own dead letters are left
   * out, even inside those of other groups, because they could circulate forever.
   */
  #isForWorkers(item: PatternItem): boolean {
    return (item.gap !== undefined || isWork(fieldsOf(item)!)) && !hasPassedThrough(item, this.#deadLetterChannel);
  }

  /** Stands in for a leased message that is gone. */
  #addPlaceholder({ stamp, rank }: PatternPlace, channel: string, record: Attempts): void {
    this.#addTask(gapItem(stamp, rank, channel, 'size'), record, { isGone: true });
  }

  #addTask(item: PatternItem, { tries, lease, dueAt }: Attempts, { isGone = false } = {}): void {
    const retried = retriedJsonOf(item);
    const origin: string | undefined = retried && JSON.parse(retried).channel;
    const channel = origin === undefined ? item.channel : `${item.channel} ${origin}`;
    const queue = this.#queues.get(channel) ?? { channel, origin, tasks: [], leased: 0 };
    if (queue.tasks.length === 0) this.#queues.set(channel, queue);
    const task = { item, queue, tries, dueAt, lease, isGone, isRemoved: false };
    queue.tasks.push(task);
    if (lease !== null) assign(task, lease);
    else if (isLastTry(tries, this.#settings)) this.#exhausted.add(task);
    if (isGone) this.#placeholders.add(task);
    this.#tasks.push(task);
    this.#bytes += bytesOfItem(item);
  }

  /**
   * Open messages that were not found again have been deleted or trimmed. Those that a worker has get placeholders.
   * An open gap for all channels is restored from its record, because the only node that knew of it may be gone.
   */
  #finishLoading(): void {
    const gaps = this.#tasks.filter(({ item }) => item.gap !== undefined);
    const channelsBySlot = new Map(gaps.map(({ item }) => [slotOfPlace(item), item.channel]));
    for (const record of this.#toFind.splice(0))
      if (record.rank >= RANKS.ofAll)
        this.#addTask(gapItem(record.stamp, record.rank, ALL_CHANNELS, 'unknown'), record);
      else if (record.lease !== null)
        this.#addPlaceholder(record, channelsBySlot.get(slotOfPlace(record)) ?? ALL_CHANNELS, record);
    this.#tasks.sort(byPlace);
    for (const { tasks } of [...this.#queues.values(), ...this.#leases.values()]) tasks.sort(byPlace);
  }

  /** The saved record of an item that was handed out before; undefined if it was acknowledged. */
  #takeRecordOf(item: PatternItem): Attempts | undefined {
    const records = this.#toFind;
    const index = records.findIndex((record) => comparePlaces(record, item) >= 0);
    if (index >= 0 && comparePlaces(records[index]!, item) === 0) {
      this.#lastFound = records[index];
      return records.splice(index, 1)[0];
    }
    // two nodes may have given this place to different entries, and a record does not say which of them is open
    if (this.#lastFound !== undefined && comparePlaces(this.#lastFound, item) === 0) return UNTRIED;
    if (!isGapOnReread(item)) return undefined;
    // a gap only matters if a message that it stands for is open
    const isMissing = (record: PatternPlace): boolean =>
      record.stamp <= item.stamp && (item.channel === ALL_CHANNELS || slotOfPlace(record) === slotOfPlace(item));
    return records.some(isMissing) ? UNTRIED : undefined;
  }

  /**
   * A deletion with the id null deletes all earlier messages of its channel. The entries' own stamps decide, as in the
   * store, because the place of a late deletion is after newer messages.
   */
  #dropDeleted(deletion: PatternItem): void {
    const { stamp } = fieldsOf(deletion)!;
    const id = idToDelete(fieldsOf(deletion)!);
    const isDeleted = ({ item }: Task): boolean => {
      const entry = fieldsOf(item);
      return entry !== undefined && entry.dataStamp < stamp && (id === null || id === entry.deletedAs);
    };
    this.#drop(this.#queues.get(deletion.channel)?.tasks.filter(isDeleted) ?? []);
    this.#dropClearedGaps(deletion);
  }

  /**
   * Retention removes cleared messages despite a hold, which leaves a gap before the clearing although no work is lost.
   * The clearing's own stamp counts, because a late clearing has a later place.
   */
  #dropClearedGaps(deletion: PatternItem): void {
    const entry = fieldsOf(deletion)!;
    if (idToDelete(entry) !== null) return;
    const isCleared = ({ item: { gap, stamp }, lease }: Task): boolean =>
      (gap === 'size' || gap === 'age' || gap === 'reset') && stamp < entry.stamp && lease === null;
    this.#remove(this.#queues.get(deletion.channel)?.tasks.filter(isCleared) ?? []);
  }

  #drop(tasks: readonly Task[]): void {
    for (const task of tasks) task.isGone = true;
    this.#remove(tasks.filter(({ lease }) => lease === null));
  }

  #remove(tasks: readonly Task[]): void {
    if (tasks.length === 0) return;
    for (const task of tasks) {
      const { item, queue } = task;
      assert(!task.isRemoved && task.lease === null, 'a task is removed once, and not while a worker has it');
      task.isRemoved = true;
      this.#bytes -= bytesOfItem(item);
      if (task.tries > 0) {
        this.#exhausted.delete(task);
        this.#suspects.delete(task);
      }
      if (task.isGone) this.#placeholders.delete(task);
      if (queue.tasks[0] === task) queue.tasks.shift();
      else queue.tasks.splice(queue.tasks.lastIndexOf(task), 1);
      if (queue.tasks.length === 0) this.#queues.delete(queue.channel);
    }
    this.#tasks = this.#tasks.filter(({ isRemoved }) => !isRemoved);
    this.#advanceIfEmpty();
  }

  #advanceIfEmpty(): void {
    if (this.isEmpty && this.isLoaded) this.#handedOutUpTo = this.#readUpTo;
  }

  // rechecks

  /** How many items `addMissed` can take. The main read may have filled the ledger, so they have room of their own. */
  get roomForMissed(): number {
    if (this.#bytes >= 2 * BYTES_MAX) return 0;
    return Math.min(OPEN_TASKS_MAX - this.#handedOut().length, 2 * OPEN_TASKS_MAX - this.#tasks.length);
  }

  /** Adds entries up to `readUpTo` that the main read may have missed. `deletions` are as for `refill`. */
  addMissed(items: readonly PatternItem[], deletions: readonly PatternItem[]): void {
    const missed = new Map(items.filter((item) => !this.taken.has(item)).map((item) => [nameOfEntry(item), item]));
    const open = this.#tasks.filter(({ item }) => missed.has(nameOfEntry(item)));
    for (const { item } of open) if (fieldsOf(item)!.stamp === item.stamp) missed.delete(nameOfEntry(item));
    for (const item of missed.values()) {
      if (this.#isDeferred(item) || !this.#isForWorkers(item)) continue;
      this.#addTask(item, UNTRIED);
      this.taken.add(item);
    }
    // a later place may exist only in one node's memory, so the entry's own place replaces it
    this.#remove(open.filter(({ item, lease }) => missed.has(nameOfEntry(item)) && lease === null));
    this.#tasks.sort(byPlace);
    for (const { tasks } of this.#queues.values()) tasks.sort(byPlace);
    for (const deletion of deletions) this.#dropDeleted(deletion);
  }

  // deferred channels

  /** Whether the item is left to `refill`. */
  #isDeferred(item: PatternItem): boolean {
    const cursor = this.#deferred.size === 0 ? undefined : this.#deferred.get(item.channel);
    return cursor !== undefined && comparePlaces(item, cursor) > 0;
  }

  get deferred(): ReadonlyMap<string, PatternPlace> {
    return this.#deferred;
  }

  /**
   * The deferred channels whose cursor is before `#handedOutUpTo`. They may have unacknowledged messages in between
   * that are not in the ledger.
   */
  get skipped(): ChannelCursor[] {
    return [...this.#deferred].filter(([, cursor]) => comparePlaces(cursor, this.#handedOutUpTo) < 0);
  }

  /** Makes room by dropping the newer tasks of deep channels, which `refill` adds again. */
  deferDeepChannels(): void {
    for (const { channel, origin, tasks } of this.#queues.values()) {
      if (tasks.length <= DEFERRED.from || channel === ALL_CHANNELS || origin !== undefined) continue;
      if (this.#deferred.size >= DEFERRED.channels && !this.#deferred.has(channel)) continue;
      const kept = Math.max(DEFERRED.tasks, 1 + tasks.findLastIndex(({ lease, tries }) => lease !== null || tries > 0));
      if (kept === tasks.length) continue;
      this.#deferred.set(channel, placeOf(tasks[kept - 1]!.item));
      this.#remove(tasks.slice(kept).reverse());
    }
  }

  #unusedRoomOf(channel: string): number {
    return Math.max(0, DEFERRED.tasks - (this.#queues.get(channel)?.tasks.length ?? 0));
  }

  /** How many items `refill` would take now. */
  refillSizeOf(channel: string): number {
    const room = this.#unusedRoomOf(channel);
    const isLow = room >= (this.#bytes < BYTES_MAX ? DEFERRED.tasks / 2 : DEFERRED.tasks);
    return isLow ? Math.max(0, Math.min(room, OPEN_TASKS_MAX - this.#handedOut().length)) : 0;
  }

  /**
   * Adds a page of a deferred channel's items that follow `cursor`. `deletions` are those that the main read has seen
   * since the page was requested. Once the channel has caught up with `readUpTo`, it is no longer deferred.
   */
  refill(
    channel: string,
    cursor: PatternPlace,
    { items, position, hasMore }: PatternPage,
    deletions: readonly PatternItem[],
  ): void {
    if (this.#deferred.get(channel) !== cursor) return;
    const isSkipped = (place: PatternPlace): boolean => comparePlaces(place, this.#readUpTo) <= 0;
    const taken = items.filter(isSkipped).slice(0, this.refillSizeOf(channel));
    for (const item of taken) {
      if (isGapOnReread(item)) this.#addTask({ ...item, channel }, UNTRIED);
      else if (item.gap === undefined && this.#isForWorkers(item)) this.#addTask(item, UNTRIED);
    }
    this.#tasks.sort(byPlace);
    for (const item of items) if (fieldsOf(item)?.isDeletion) this.#dropClearedGaps(item);
    for (const deletion of deletions) this.#dropDeleted(deletion);
    const [next, end] = [items[taken.length], parsePlace(position)];
    // a gap has the place of its last missing message, so even a gap after `#readUpTo` may cover skipped messages
    const hasCaughtUp =
      next === undefined
        ? !hasMore && comparePlaces(end, this.#readUpTo) >= 0
        : !isSkipped(next) && next.gap === undefined;
    if (hasCaughtUp) this.#deferred.delete(channel);
    else this.#deferred.set(channel, next === undefined && isSkipped(end) ? end : placeOf(taken.at(-1) ?? cursor));
  }

  // handing out

  /**
   * Finds an active lease by its receipt, or else by the id of the worker's call. The id does not find a batch whose
   * messages are all gone, because the worker would take it for empty and keep asking for it.
   */
  leaseOf(receipt: string, id?: string): BatchLease | undefined {
    if (id === undefined || this.#leases.has(receipt)) return this.#leases.get(receipt);
    for (const lease of this.#leases.values())
      if (lease.id === id && lease.tasks.some(({ isGone }) => !isGone)) return lease;
    return undefined;
  }

  /** Leases the oldest messages of the channels whose turn it is, and returns whether there were any. */
  lease(terms: LeaseTerms, { messages: wanted, channels, workers }: BatchSize, time: number): boolean {
    assert(!this.#leases.has(terms.receipt), 'a receipt has one lease');
    if (this.#leases.size >= LIMITS.groupLeasesMax) return false;
    // leave room for the copy of a gap
    const messages = this.#queues.has(ALL_CHANNELS) ? Math.min(wanted, LIMITS.patternPageMax - 1) : wanted;
    const reserved = [...this.#deferred.keys()].reduce((sum, channel) => sum + this.#unusedRoomOf(channel), 0);
    const firstBeyond = this.#tasks[OPEN_TASKS_MAX - reserved];
    const isSuspectLeased = [...this.#suspects].some(({ lease }) => lease !== null);
    const isDue = (task: Task): boolean =>
      task.dueAt <= time &&
      (task.tries === 0 || !this.#exhausted.has(task)) &&
      !(isSuspectLeased && this.#suspects.has(task)) &&
      (firstBeyond === undefined || byPlace(task, firstBeyond) < 0);
    const queues = this.#freeQueues().filter(({ tasks }) => isDue(tasks[0]!));
    const lease = new GroupLease<Task>(terms, time + terms.durationMs);
    const { tasks } = lease;
    let bytes = 0;
    for (const queue of queues.slice(0, Math.min(channels, Math.ceil(queues.length / workers)))) {
      const mustBeAlone = queue.tasks[0]!.tries >= ALONE_FROM_TRIES;
      if (mustBeAlone && tasks.length > 0) continue;
      for (const task of queue.tasks) {
        const isFull = tasks.length >= (mustBeAlone ? 1 : messages) || bytes >= ANSWER_BYTES;
        const needsOwnLease = task.tries >= ALONE_FROM_TRIES && !mustBeAlone;
        if (isFull || needsOwnLease || !isDue(task)) break;
        assert(task.lease === null, 'a channel of a group has one lease at a time');
        assign(task, lease);
        bytes += bytesOfItem(task.item);
      }
      if (mustBeAlone || tasks.length >= messages) break;
    }
    if (tasks.length === 0) return false;
    this.#leases.set(lease.receipt, lease);
    const last = tasks.sort(byPlace).at(-1)!.item;
    if (comparePlaces(last, this.#handedOutUpTo) > 0) this.#handedOutUpTo = last;
    const gap = this.gapToCopy(lease);
    if (gap !== undefined) this.#gapCopies.set(lease, { gap, index: tasks.length });
    return true;
  }

  /**
   * The newest open gap for all channels that this batch would overtake. The batch carries a copy of it after its tasks,
   * and acknowledging the copy acknowledges the gap. If the batch waited instead, one dead worker would stall the group.
   */
  gapToCopy(lease: BatchLease): Task | undefined {
    const last = lease.tasks.at(-1);
    // a receipt covers no more items, and a batch can only be this full if it was leased before the gap was found
    if (last === undefined || lease.tasks.length >= LIMITS.patternPageMax) return undefined;
    const gap = this.#queues.get(ALL_CHANNELS)?.tasks.findLast((task) => !task.isGone && byPlace(task, last) <= 0);
    return gap?.lease === lease ? undefined : gap;
  }

  #freeQueues(): Queue[] {
    const all = [...this.#queues.values()];
    // the two queues of a channel exclude each other
    const busy = new Set(all.filter(({ leased }) => leased > 0).map(({ origin, channel }) => origin ?? channel));
    const free = all.filter(({ origin, channel }) => !busy.has(origin ?? channel));
    // only the slot of a placeholder is known, not its channel, so every channel of that slot counts as leased
    const busySlots = new Set([...this.#placeholders].map(({ item }) => slotOfPlace(item)));
    return busySlots.size === 0 ? free : free.filter(({ tasks }) => !busySlots.has(slotOfPlace(tasks[0]!.item)));
  }

  /** Applies a worker's results to its lease, which ends if it keeps no message. */
  settle(lease: BatchLease, settlement: Settlement, time: number): void {
    const results = new WorkerResults(settlement);
    // by channel, the outcome of the previous message, unless that has finished
    const unfinished = new Map<Queue, Outcome>();
    const finished: Task[] = [];
    lease.retain((task, i) => {
      // a placeholder's channel is only a guess, so it takes no part in that channel's order
      const isInOrder = !(task.isGone && this.#placeholders.has(task));
      const previous = isInOrder ? unfinished.get(task.queue) : undefined;
      const outcome = results.outcomeOf(i, previous ?? 'finished');
      if (isInOrder && outcome !== 'finished') unfinished.set(task.queue, outcome);
      if (outcome === 'kept') return true;
      if (outcome === 'failed') task.dueAt = time + waitMsAfter(++task.tries, this.#settings);
      this.#release(task);
      if (outcome === 'finished' || task.isGone) finished.push(task);
      return false;
    });
    if (lease.tasks.length === 0) this.#leases.delete(lease.receipt);
    for (const { item } of finished) if (isAtLaterPlace(item)) this.taken.add(item);
    const served = new Set(finished.map(({ queue }) => queue));
    this.#remove(finished);
    const copy = this.#gapCopies.get(lease);
    if (copy !== undefined && !copy.gap.isRemoved && results.isDone(copy.index)) this.#drop([copy.gap]);
    // a channel that was served goes to the end of the line
    for (const queue of served)
      if (queue.tasks.length > 0 && this.#queues.delete(queue.channel)) this.#queues.set(queue.channel, queue);
  }

  /** The cluster's time has jumped by `ms`, forwards or backwards. */
  onClockJump(ms: number): void {
    for (const lease of this.#leases.values()) lease.onClockJump(ms);
    if (ms < 0) for (const task of this.#tasks) task.dueAt += ms;
  }

  /** Ends the leases whose time is over. Each of their messages has had one more try. */
  expireLeases(time: number): void {
    for (const { receipt, expiresAt, tasks } of this.#leases.values()) {
      if (expiresAt > time) continue;
      this.#leases.delete(receipt);
      for (const task of tasks) {
        task.tries++;
        if (task.tries >= SUSPECT_FROM_TRIES) this.#suspects.add(task);
        this.#release(task);
      }
      this.#remove(tasks.filter(({ isGone }) => isGone));
    }
  }

  #release(task: Task): void {
    task.lease = null;
    task.queue.leased--;
    if (isLastTry(task.tries, this.#settings)) this.#exhausted.add(task);
  }

  /** The messages that have had their last try. */
  get exhausted(): Task[] {
    return [...this.#exhausted];
  }

  onDeadLetter(task: Task): void {
    if (task.isRemoved) return;
    this.#deadLetters++;
    this.#remove([task]);
  }
}

/**
 * Whether an item at a place that the group has already passed may report a new loss. The gap of a rollback does not,
 * because the group got or skipped it when it first passed, and no longer has the horizon that would hide it.
 */
function isGapOnReread({ gap, rank }: PatternItem): boolean {
  return gap !== undefined && rank !== RANKS.rollback;
}

/** Copies only the place, because the argument may be a whole item. */
function placeOf({ stamp, rank, via }: PatternPlace): PatternPlace {
  return { stamp, rank, via };
}

function assign(task: Task, lease: BatchLease): void {
  task.lease = lease;
  task.queue.leased++;
  lease.tasks.push(task);
}

function byPlace(a: Task, b: Task): number {
  return compareItems(a.item, b.item);
}
