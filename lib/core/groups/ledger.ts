/**
 * The messages of a group that are not acknowledged, and which worker has which. A channel is with one worker at a time, who gets
 * its oldest messages. The ledger has no I/O: group.ts fills it, and stores what `toSaved` returns. Its times are the cluster's.
 */
import { idToDelete } from '../../wire/entry.js';
import { LIMITS } from '../../wire/limits.js';
import { comparePlaces, type PatternPlace, placeAfter } from '../../wire/pattern-position.js';
import type { PatternItem } from '../../wire/patterns.js';
import { bytesOfItem, fieldsOf, slotOfPlace } from '../patterns/items.js';

/** Messages are handed out from among this many of the oldest, so that the saved ledger fits into one entry. */
const REACH = 4_000;
const BYTES_MAX = 32 * 1024 * 1024;
const ANSWER_BYTES = 2 * 1024 * 1024;
/** After this many tries a message is handed out alone, so that one which crashes its worker takes no others with it. */
const ALONE_FROM_TRIES = 2;
/** The wait after a worker has reported a failure. It doubles with each try. */
const BACKOFF_MS = 1_000;

export interface Task {
  readonly item: PatternItem;
  tries: number;
  /** It is not handed out before this time. */
  dueAt: number;
  lease: WorkerLease | null;
  /** A worker has the message, but its channel no longer does. The task only keeps its index in the lease, and ends with that. */
  readonly isGone?: true;
}

interface WorkerLease {
  readonly receipt: string;
  readonly until: number;
  /** In the order of their places. */
  readonly tasks: Task[];
}

/** What is stored of a ledger. */
export interface SavedLedger {
  /** All up to this place is acknowledged, except `open`. */
  readonly upTo: PatternPlace;
  /** Four numbers for each open message: its stamp minus that of the one before, its rank, its tries, and its lease's index + 1. */
  readonly open: readonly number[];
  readonly leases: readonly (readonly [receipt: string, until: number])[];
  readonly setAside: number;
}

type OpenRecord = PatternPlace & Pick<Task, 'tries' | 'lease'>;

export class GroupLedger {
  /** In the order of their places. */
  #tasks: Task[] = [];
  #bytes = 0;
  readonly #leases = new Map<string, WorkerLease>();
  /** The place of the last message that was handed out, or up to which there is nothing to hand out. */
  #upTo: PatternPlace;
  /** The place up to which messages have been added. */
  #readUpTo: PatternPlace;
  /** Open messages of the saved ledger that have not been read again yet. */
  #toFind: OpenRecord[] = [];
  #setAside: number;

  constructor({ upTo, open, leases, setAside }: SavedLedger) {
    this.#upTo = upTo;
    this.#setAside = setAside;
    for (const [receipt, until] of leases) this.#leases.set(receipt, { receipt, until, tasks: [] });
    const byIndex = [null, ...this.#leases.values()];
    for (let i = 0, stamp = 0; i < open.length; i += 4) {
      stamp += open[i]!;
      this.#toFind.push({ stamp, rank: open[i + 1]!, tries: open[i + 2]!, lease: byIndex[open[i + 3]!] ?? null });
    }
    const [first] = this.#toFind;
    // no stream has this name, so the history is read anew, with the gaps that the last owner may still have had to get
    this.#readUpTo = { ...(first === undefined ? upTo : placeAfter(first.stamp - 1)), via: 'saved' };
  }

  get readUpTo(): PatternPlace {
    return this.#readUpTo;
  }

  /** The open messages of the saved ledger have been read again, so messages can be handed out and acknowledged. */
  get isLoaded(): boolean {
    return comparePlaces(this.#readUpTo, this.#upTo) >= 0;
  }

  get hasRoom(): boolean {
    return !this.isLoaded || (this.#tasks.length < REACH && this.#bytes < BYTES_MAX);
  }

  get isEmpty(): boolean {
    return this.#tasks.length === 0;
  }

  get status(): { upTo: PatternPlace; open: number; leased: number; setAside: number } {
    const open = [...this.#handedOut(), ...this.#toFind];
    const leased = open.filter(({ lease }) => lease !== null).length;
    return { upTo: this.#upTo, open: open.length, leased, setAside: this.#setAside };
  }

  #handedOut(): Task[] {
    const end = this.#tasks.findIndex(({ item }) => comparePlaces(item, this.#upTo) > 0);
    return end < 0 ? this.#tasks : this.#tasks.slice(0, end);
  }

  /** The ledger must be loaded. */
  toSaved(): SavedLedger {
    const leases = [...this.#leases.values()];
    const indexes = new Map(leases.map((lease, i) => [lease, i + 1]));
    const open: number[] = [];
    let stamp = 0;
    for (const { item, tries, lease } of this.#handedOut()) {
      open.push(item.stamp - stamp, item.rank, tries, lease === null ? 0 : indexes.get(lease)!);
      stamp = item.stamp;
    }
    const upTo = { stamp: this.#upTo.stamp, rank: this.#upTo.rank };
    return { upTo, open, leases: leases.map(({ receipt, until }) => [receipt, until]), setAside: this.#setAside };
  }

  // reading

  /** `items`: all that follow `readUpTo`, up to the place `end`. `isWork` says which of them workers get. */
  add(items: readonly PatternItem[], end: PatternPlace, isWork: (item: PatternItem) => boolean): void {
    for (const item of items) {
      if (fieldsOf(item)?.isDeletion) this.#dropDeleted(item);
      const record = comparePlaces(item, this.#upTo) > 0 ? { tries: 0, lease: null } : this.#takeRecordOf(item);
      if (record === undefined || !isWork(item)) continue;
      const task = { item, tries: record.tries, dueAt: 0, lease: record.lease };
      task.lease?.tasks.push(task);
      this.#tasks.push(task);
      this.#bytes += bytesOfItem(item);
    }
    this.#readUpTo = end;
    if (this.isLoaded && this.#toFind.length > 0) this.#keepGoneInLeases();
    this.#skipIfEmpty();
  }

  /** The open messages that were not found again were deleted, or a gap stands for them. */
  #keepGoneInLeases(): void {
    const gaps = this.#tasks.filter(({ item }) => item.gap !== undefined);
    const channelsBySlot = new Map(gaps.map(({ item }) => [slotOfPlace(item), item.channel]));
    for (const { stamp, rank, tries, lease } of this.#toFind.splice(0)) {
      if (lease === null) continue;
      const item = {
        stamp,
        rank,
        channel: channelsBySlot.get(slotOfPlace({ stamp, rank })) ?? '',
        gap: 'size',
      } as const;
      const task = { item, tries, dueAt: 0, lease, isGone: true } as const;
      lease.tasks.push(task);
      this.#tasks.push(task);
      this.#bytes += bytesOfItem(item);
    }
    for (const tasks of [this.#tasks, ...[...this.#leases.values()].map((lease) => lease.tasks)]) tasks.sort(byPlace);
  }

  /** The saved record of an item that was handed out before; undefined if it was acknowledged. */
  #takeRecordOf(item: PatternItem): Pick<Task, 'tries' | 'lease'> | undefined {
    const records = this.#toFind;
    const index = records.findIndex((record) => comparePlaces(record, item) >= 0);
    if (index >= 0 && comparePlaces(records[index]!, item) === 0) return records.splice(index, 1)[0];
    if (item.gap === undefined) return undefined;
    // a gap only matters if a message that it stands for is open
    const isMissing = (record: PatternPlace): boolean =>
      record.stamp <= item.stamp && (item.channel === '' || slotOfPlace(record) === slotOfPlace(item));
    return records.some(isMissing) ? { tries: 0, lease: null } : undefined;
  }

  #dropDeleted(deletion: PatternItem): void {
    const id = idToDelete(fieldsOf(deletion)!);
    const waiting = this.#tasks.filter(({ item, lease }) => item.channel === deletion.channel && lease === null);
    const isDeleted = ({ item }: Task): boolean =>
      item.gap === undefined && (id === null || id === fieldsOf(item)!.deletedAs);
    this.#remove(new Set(waiting.filter(isDeleted)));
  }

  #remove(tasks: ReadonlySet<Task>): void {
    if (tasks.size === 0) return;
    for (const { item } of tasks) this.#bytes -= bytesOfItem(item);
    this.#tasks = this.#tasks.filter((task) => !tasks.has(task));
    this.#skipIfEmpty();
  }

  #skipIfEmpty(): void {
    if (this.isEmpty && this.isLoaded) this.#upTo = this.#readUpTo;
  }

  // handing out

  /** The messages of this receipt; undefined if it has none, or its lease has ended. */
  itemsOf(receipt: string): PatternItem[] | undefined {
    return this.#leases.get(receipt)?.tasks.map(({ item }) => item);
  }

  /** Leases up to `limit` messages to one of this many waiting `workers`. Returns whether there were any. */
  lease(receipt: string, limit: number, workers: number, until: number, time: number): boolean {
    if (this.#leases.size >= LIMITS.groupLeasesMax) return false;
    const queues = this.#freeQueues(time);
    const tasks: Task[] = [];
    let bytes = 0;
    for (const queue of queues.slice(0, Math.ceil(queues.length / workers))) {
      const mustBeAlone = queue[0]!.tries >= ALONE_FROM_TRIES;
      if (mustBeAlone && tasks.length > 0) continue;
      for (const task of queue) {
        const isFull = tasks.length >= (mustBeAlone ? 1 : limit) || bytes >= ANSWER_BYTES;
        if (isFull || (task.tries >= ALONE_FROM_TRIES && !mustBeAlone)) break;
        tasks.push(task);
        bytes += bytesOfItem(task.item);
      }
      if (mustBeAlone || tasks.length >= limit) break;
    }
    if (tasks.length === 0) return false;
    const lease = { receipt, until, tasks: tasks.sort(byPlace) };
    for (const task of tasks) task.lease = lease;
    this.#leases.set(receipt, lease);
    if (comparePlaces(tasks.at(-1)!.item, this.#upTo) > 0) this.#upTo = tasks.at(-1)!.item;
    return true;
  }

  /** The messages of each channel that no worker has and that does not wait, beginning with the channel of the oldest. */
  #freeQueues(time: number): Task[][] {
    const queues = new Map<string, Task[]>();
    const busy = new Set<string>();
    // of a message that is gone only the slot is known, so its worker may have any channel of that slot
    const busySlots = new Set<number>();
    for (const task of this.#tasks.slice(0, REACH)) {
      const { channel } = task.item;
      if (task.isGone) busySlots.add(slotOfPlace(task.item));
      if (busySlots.size > 0 && busySlots.has(slotOfPlace(task.item))) busy.add(channel);
      if (task.lease !== null || task.dueAt > time || task.tries >= LIMITS.groupTriesMax) busy.add(channel);
      if (queues.has(channel)) queues.get(channel)!.push(task);
      else queues.set(channel, [task]);
    }
    return [...queues].filter(([channel]) => !busy.has(channel)).map(([, queue]) => queue);
  }

  /**
   * Ends a lease. `done` and `failed` are indexes of its messages, and a `done` of null means all. A channel's messages count as done
   * only up to the first that is not, because the others must follow that one again.
   */
  acknowledge(receipt: string, done: readonly number[] | null, failed: readonly number[], time: number): void {
    const lease = this.#leases.get(receipt);
    if (lease === undefined) return;
    this.#leases.delete(receipt);
    const [isDone, hasFailed] = [done && new Set(done), new Set(failed)];
    const stopped = new Set<string>();
    const finished = new Set<Task>();
    for (const [i, task] of lease.tasks.entries()) {
      task.lease = null;
      if (hasFailed.has(i)) task.dueAt = time + BACKOFF_MS * 2 ** task.tries++;
      if (hasFailed.has(i) || isDone?.has(i) === false) stopped.add(task.item.channel);
      if (task.isGone || !stopped.has(task.item.channel)) finished.add(task);
    }
    this.#remove(finished);
  }

  /** Ends the leases whose time is over. Each of their messages has had one more try. */
  expireLeases(time: number): void {
    for (const { receipt, until, tasks } of this.#leases.values()) {
      if (until > time) continue;
      this.#leases.delete(receipt);
      for (const task of tasks) {
        task.lease = null;
        task.tries++;
      }
      this.#remove(new Set(tasks.filter(({ isGone }) => isGone)));
    }
  }

  // setting aside

  /** The messages that have had their last try. */
  get exhausted(): Task[] {
    return this.#handedOut().filter(({ tries, lease }) => tries >= LIMITS.groupTriesMax && lease === null);
  }

  onSetAside(task: Task): void {
    if (!this.#tasks.includes(task)) return;
    this.#setAside++;
    this.#remove(new Set([task]));
  }
}

function byPlace(a: Task, b: Task): number {
  return comparePlaces(a.item, b.item);
}
