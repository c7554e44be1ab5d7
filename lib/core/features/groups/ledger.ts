/**
 * The unacknowledged messages of a group, and which worker has leased which. One worker at a time has a channel, and gets its oldest
 * messages. The ledger does no I/O: group.ts fills it, and stores what `toSaved` returns. All times are from the cluster's clock.
 * A task is an open (unacknowledged) message or gap. Its place is its position in the common order of the group's channels.
 */

import { LIMITS } from '../../../base/limits.js';
import { idToDelete } from '../../../wire/entry/entry.js';
import { compareItems, gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import { comparePlaces, type PatternPlace, placeAfter } from '../../../wire/position/pattern-position.js';
import { assert } from '../../runtime/errors.js';
import { ALL_CHANNELS, bytesOfItem, fieldsOf, slotOfPlace } from '../patterns/items.js';
import { RecordsWriter, readRecords } from './open-records.js';

/** Messages are handed out from among this many of the oldest, so that the saved ledger fits into one entry. */
export const OPEN_TASKS_MAX = 4_000;
const BYTES_MAX = 32 * 1024 * 1024;
const ANSWER_BYTES = 2 * 1024 * 1024;
/** After this many tries a message is handed out alone, so that one which crashes its worker takes no others with it. */
const ALONE_FROM_TRIES = 2;
/** The wait after a worker has reported a failure. It doubles with each try. */
const BACKOFF_MS = 1_000;

export interface Task {
  readonly item: PatternItem;
  /** The tasks of its channel, in the order of their places. */
  readonly queue: Task[];
  tries: number;
  /** The task is not handed out before this time. */
  dueAt: number;
  lease: WorkerLease | null;
  isRemoved: boolean;
  /** The message has left its channel while a worker had it. The task stays until the lease ends, so that the worker's indexes stay valid. */
  isGone: boolean;
}

interface WorkerLease {
  readonly receipt: string;
  readonly expiresAt: number;
  /** In the order of their places. */
  readonly tasks: Task[];
}

export interface SavedLedger {
  /** All messages up to this place are acknowledged, except those in `open`. */
  readonly upTo: PatternPlace;
  /** See open-records.ts. */
  readonly open: string;
  readonly leases: readonly (readonly [receipt: string, expiresAt: number])[];
  /** The number of dead letters. */
  readonly setAside: number;
}

type Attempts = Pick<Task, 'tries' | 'lease'>;

const UNTRIED = { tries: 0, lease: null } as const;
const recordsWriter = new RecordsWriter(1_024);

export class GroupLedger {
  /** Sorted by place. Invariant: each task is also in the queue of its channel, and counts in `#bytes`. */
  #tasks: Task[] = [];
  /**
   * By channel; no queue is empty. Invariant: a channel gets a new lease only while none of its tasks has one, so its messages are
   * processed in order. Placeholders for missing messages may share a queue across leases, because their channel is only a guess.
   */
  readonly #queues = new Map<string, Task[]>();
  #bytes = 0;
  /** By receipt. Invariant: a lease lists exactly the tasks whose `lease` it is. */
  readonly #leases = new Map<string, WorkerLease>();
  /** The place of the last message that was handed out, or up to which there is nothing to hand out. */
  #handedOutUpTo: PatternPlace;
  #readUpTo: PatternPlace;
  /** Open messages of the saved ledger that have not been read again yet. */
  #toFind: (PatternPlace & Attempts)[] = [];
  #deadLetters: number;

  constructor({ upTo, open, leases, setAside }: SavedLedger) {
    this.#handedOutUpTo = upTo;
    this.#deadLetters = setAside;
    for (const [receipt, expiresAt] of leases) this.#leases.set(receipt, { receipt, expiresAt, tasks: [] });
    const byIndex = [null, ...this.#leases.values()];
    for (const record of readRecords(open)) this.#toFind.push({ ...record, lease: byIndex[record.lease] ?? null });
    const [first] = this.#toFind;
    // `via` names the stream that may serve a position. None is named `saved`, so a new one reads the history again, with all its gaps.
    this.#readUpTo = { ...(first === undefined ? upTo : placeAfter(first.stamp - 1)), via: 'saved' };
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
    for (const { item, tries, lease } of this.#handedOut())
      recordsWriter.add(item, tries, lease === null ? 0 : indexes.get(lease)!);
    const open = recordsWriter.take();
    const upTo = { stamp: this.#handedOutUpTo.stamp, rank: this.#handedOutUpTo.rank };
    const savedLeases = leases.map(({ receipt, expiresAt }) => [receipt, expiresAt] as const);
    return { upTo, open, leases: savedLeases, setAside: this.#deadLetters };
  }

  // reading

  /** `items`: all items after `readUpTo`, up to the place `end`. `isWork` says which of them workers get. */
  add(items: readonly PatternItem[], end: PatternPlace, isWork: (item: PatternItem) => boolean): void {
    const { isLoaded } = this;
    for (const item of items) {
      if (fieldsOf(item)?.isDeletion) this.#dropDeleted(item);
      const isNew = isLoaded || comparePlaces(item, this.#handedOutUpTo) > 0;
      const record = isNew ? UNTRIED : this.#takeRecordOf(item);
      if (record === undefined) continue;
      if (isWork(item)) this.#addTask(item, record);
      // a leased value that was deleted meanwhile is read again as the removal of its key, which is not work
      else if (record.lease !== null) this.#addPlaceholder(item, item.channel, record);
    }
    this.#readUpTo = end;
    if (this.isLoaded && this.#toFind.length > 0) this.#finishLoading();
    this.#advanceIfEmpty();
  }

  /** Stands in for a leased message that is gone. */
  #addPlaceholder({ stamp, rank }: PatternPlace, channel: string, record: Attempts): void {
    this.#addTask(gapItem(stamp, rank, channel, 'size'), record, { isGone: true });
  }

  #addTask(item: PatternItem, { tries, lease }: Attempts, { isGone = false } = {}): void {
    const queue = this.#queues.get(item.channel) ?? [];
    if (queue.length === 0) this.#queues.set(item.channel, queue);
    const task = { item, queue, tries, dueAt: 0, lease, isGone, isRemoved: false };
    queue.push(task);
    lease?.tasks.push(task);
    this.#tasks.push(task);
    this.#bytes += bytesOfItem(item);
  }

  /** Open messages that were not found again have been deleted or trimmed. Those that a worker has get placeholders. */
  #finishLoading(): void {
    const gaps = this.#tasks.filter(({ item }) => item.gap !== undefined);
    const channelsBySlot = new Map(gaps.map(({ item }) => [slotOfPlace(item), item.channel]));
    for (const record of this.#toFind.splice(0))
      if (record.lease !== null)
        this.#addPlaceholder(record, channelsBySlot.get(slotOfPlace(record)) ?? ALL_CHANNELS, record);
    const ofLeases = [...this.#leases.values()].map((lease) => lease.tasks);
    for (const tasks of [this.#tasks, ...this.#queues.values(), ...ofLeases]) tasks.sort(byPlace);
  }

  /** The saved record of an item that was handed out before; undefined if it was acknowledged. */
  #takeRecordOf(item: PatternItem): Attempts | undefined {
    const records = this.#toFind;
    const index = records.findIndex((record) => comparePlaces(record, item) >= 0);
    if (index >= 0 && comparePlaces(records[index]!, item) === 0) return records.splice(index, 1)[0];
    if (item.gap === undefined) return undefined;
    // a gap only matters if a message that it stands for is open
    const isMissing = (record: PatternPlace): boolean =>
      record.stamp <= item.stamp && (item.channel === ALL_CHANNELS || slotOfPlace(record) === slotOfPlace(item));
    return records.some(isMissing) ? UNTRIED : undefined;
  }

  /** A deletion with the id null deletes all messages of its channel. */
  #dropDeleted(deletion: PatternItem): void {
    const id = idToDelete(fieldsOf(deletion)!);
    const isDeleted = ({ item }: Task): boolean =>
      item.gap === undefined && (id === null || id === fieldsOf(item)!.deletedAs);
    const deleted = this.#queues.get(deletion.channel)?.filter(isDeleted) ?? [];
    for (const task of deleted) task.isGone = true;
    this.#remove(deleted.filter(({ lease }) => lease === null));
  }

  #remove(tasks: readonly Task[]): void {
    if (tasks.length === 0) return;
    for (const task of tasks) {
      const { item, queue } = task;
      assert(!task.isRemoved && task.lease === null, 'a task is removed once, and not while a worker has it');
      task.isRemoved = true;
      this.#bytes -= bytesOfItem(item);
      if (queue[0] === task) queue.shift();
      else queue.splice(queue.indexOf(task), 1);
      if (queue.length === 0) this.#queues.delete(item.channel);
    }
    this.#tasks = this.#tasks.filter(({ isRemoved }) => !isRemoved);
    this.#advanceIfEmpty();
  }

  #advanceIfEmpty(): void {
    if (this.isEmpty && this.isLoaded) this.#handedOutUpTo = this.#readUpTo;
  }

  // handing out

  /** The messages of this receipt; undefined if it has none, or its lease has ended. */
  itemsOf(receipt: string): PatternItem[] | undefined {
    return this.#leases.get(receipt)?.tasks.map(({ item }) => item);
  }

  /** Leases up to `limit` messages, and returns whether there were any. The free channels are divided among `workers` waiting workers. */
  lease(receipt: string, limit: number, workers: number, expiresAt: number, time: number): boolean {
    assert(!this.#leases.has(receipt), 'a receipt has one lease');
    if (this.#leases.size >= LIMITS.groupLeasesMax) return false;
    const eligible = this.#tasks.slice(0, OPEN_TASKS_MAX);
    const queues = freeQueuesOf(eligible, time);
    const lease = { receipt, expiresAt, tasks: [] as Task[] };
    let count = 0;
    let bytes = 0;
    for (const queue of queues.slice(0, Math.ceil(queues.length / workers))) {
      const mustBeAlone = queue[0]!.tries >= ALONE_FROM_TRIES;
      if (mustBeAlone && count > 0) continue;
      for (const task of queue) {
        const isFull = count >= (mustBeAlone ? 1 : limit) || bytes >= ANSWER_BYTES;
        const needsOwnLease = task.tries >= ALONE_FROM_TRIES && !mustBeAlone;
        const isEligible = byPlace(task, eligible.at(-1)!) <= 0;
        if (isFull || needsOwnLease || !isEligible) break;
        assert(task.lease === null, 'a channel of a group has one lease at a time');
        task.lease = lease;
        count++;
        bytes += bytesOfItem(task.item);
      }
      if (mustBeAlone || count >= limit) break;
    }
    if (count === 0) return false;
    lease.tasks = this.#tasks.filter((task) => task.lease === lease);
    this.#leases.set(receipt, lease);
    const last = lease.tasks.at(-1)!.item;
    if (comparePlaces(last, this.#handedOutUpTo) > 0) this.#handedOutUpTo = last;
    return true;
  }

  /**
   * Ends a lease. `done` and `failed` are indexes of its messages, and a `done` of null means all. Each channel keeps its order: if its
   * second message has failed, its third is handed out again too, even if the worker has done it.
   */
  acknowledge(receipt: string, done: readonly number[] | null, failed: readonly number[], time: number): void {
    const lease = this.#leases.get(receipt);
    if (lease === undefined) return;
    this.#leases.delete(receipt);
    const [doneIndexes, failedIndexes] = [done && new Set(done), new Set(failed)];
    const stoppedQueues = new Set<Task[]>();
    const finished: Task[] = [];
    for (let i = 0; i < lease.tasks.length; i++) {
      const task = lease.tasks[i]!;
      task.lease = null;
      if (failedIndexes.has(i)) {
        task.dueAt = time + BACKOFF_MS * 2 ** task.tries;
        task.tries++;
      }
      if (failedIndexes.has(i) || doneIndexes?.has(i) === false) stoppedQueues.add(task.queue);
      if (task.isGone || stoppedQueues.size === 0 || !stoppedQueues.has(task.queue)) finished.push(task);
    }
    this.#remove(finished);
  }

  /** Ends the leases whose time is over. Each of their messages has had one more try. */
  expireLeases(time: number): void {
    for (const { receipt, expiresAt, tasks } of this.#leases.values()) {
      if (expiresAt > time) continue;
      this.#leases.delete(receipt);
      for (const task of tasks) {
        task.lease = null;
        task.tries++;
      }
      this.#remove(tasks.filter(({ isGone }) => isGone));
    }
  }

  /** The messages that have had their last try. */
  get exhausted(): Task[] {
    return this.#tasks.filter(({ tries, lease }) => tries >= LIMITS.groupTriesMax && lease === null);
  }

  onDeadLetter(task: Task): void {
    if (task.isRemoved) return;
    this.#deadLetters++;
    this.#remove([task]);
  }
}

/** The queues of the channels that can be leased now, ordered by their oldest task. */
function freeQueuesOf(tasks: readonly Task[], time: number): Task[][] {
  const isBlocked = ({ lease, dueAt, tries }: Task): boolean =>
    lease !== null || dueAt > time || tries >= LIMITS.groupTriesMax;
  // a new owner knows only the slot of a message that is gone, so its worker may have any channel of that slot
  const busySlots = new Set(
    tasks.filter(({ isGone, item }) => isGone && item.gap !== undefined).map(({ item }) => slotOfPlace(item)),
  );
  const isInBusySlot = ({ item }: Task): boolean => busySlots.size > 0 && busySlots.has(slotOfPlace(item));
  return tasks
    .filter((task) => task === task.queue[0] && !task.queue.some(isBlocked) && !isInBusySlot(task))
    .map(({ queue }) => queue);
}

function byPlace(a: Task, b: Task): number {
  return compareItems(a.item, b.item);
}
