/**
 * One memory budget for what the app's loops and event streams have not read yet. When it is used up, the readers that
 * have been stalled longest give up their queues, and read those messages from the history later.
 *
 * Readers report only what they add. Once that sum exceeds the budget, all queues are counted again, so a reader that
 * the app has abandoned needs no cleanup.
 */
import { machineMemory } from '../../config/machine-memory.js';

/** The queues are on the heap, unlike most buffers of clients. */
const HEAP_SHARE = 1 / 8;
/** The memory of a message besides its data, and of its place in one queue. */
const OVERHEAD_BYTES = { message: 512, place: 96 } as const;
/** A count leaves this share of the budget in use. It is well below 1, because each count visits all queues. */
const KEPT_SHARE = 1 / 2;
/** If more is left after a count, then readers that cannot give up their queues have exhausted the budget. */
const EXHAUSTED_SHARE = 3 / 4;
/** What a reader may still add before it has to pause, while the budget is exhausted. */
const EXHAUSTED_READER_BYTES = 32 * 1024;
/** How soon an exhausted budget is counted again. */
const RECOUNT_MS = 1_000;

export interface QueueOwner {
  /** For each unread item, oldest first, its `Weight`, or anything else if it has none. */
  queued(): Iterable<unknown>;
  /** Stops reading until the queue is empty, and removes all but the first `count` items if they can be read again. */
  shed(count: number): void;
}

/** One reader's part of the budget. The reader holds it, and the budget only refers to it weakly. */
export class BudgetedQueue {
  readonly owner: QueueOwner;
  readonly ref = new WeakRef(this);
  /** When the reader last took an item or had none, on a counter of the budget. */
  activeAt = 0;
  /** What was added since then, while the budget was exhausted. */
  addedBytes = 0;

  constructor(owner: QueueOwner) {
    this.owner = owner;
  }
}

/** The memory of one message. Readers of one channel share their messages, which count once. */
export class Weight {
  readonly dataBytes: number;
  /** The number of the last count that includes it. */
  countedIn = -1;

  constructor(dataBytes: number) {
    this.dataBytes = dataBytes;
  }
}

export class ReaderBudget {
  readonly #bytesMax: number;
  readonly #queues = new Set<WeakRef<BudgetedQueue>>();
  /** The result of the last count, and all that was added since. */
  #bytes = 0;
  #countAboveBytes: number;
  #counts = 0;
  #activity = 0;
  #exhaustedAt: number | undefined;

  constructor(clientMemory: number) {
    this.#bytesMax = Math.min(clientMemory, machineMemory().heapBytes * HEAP_SHARE);
    this.#countAboveBytes = this.#bytesMax;
  }

  /** The reader has taken an item, or has got one while it was waiting. */
  onActive(queue: BudgetedQueue): void {
    queue.activeAt = ++this.#activity;
    queue.addedBytes = 0;
  }

  /** Counts an item that is in the queue, or is about to be. Call `enforce` once it is. */
  add(queue: BudgetedQueue, weight: Weight): void {
    this.#queues.add(queue.ref);
    this.#bytes += this.#countOnce(weight);
    if (this.#exhaustedAt !== undefined) queue.addedBytes += OVERHEAD_BYTES.message + weight.dataBytes;
  }

  /** May call `shed` on any queue, including this one. */
  enforce(queue: BudgetedQueue): void {
    const isStale = this.#exhaustedAt !== undefined && performance.now() - this.#exhaustedAt > RECOUNT_MS;
    if (isStale || this.#bytes > this.#countAboveBytes) this.#countAll();
    if (queue.addedBytes < EXHAUSTED_READER_BYTES) return;
    queue.addedBytes = 0;
    queue.owner.shed(Number.POSITIVE_INFINITY);
  }

  #countAll(): void {
    this.#counts++;
    this.#bytes = 0;
    const queues = [...this.#queues].flatMap((ref) => ref.deref() ?? []);
    this.#queues.clear();
    for (const queue of queues.sort((a, b) => b.activeAt - a.activeAt)) this.#count(queue);
    this.#exhaustedAt = this.#bytes > this.#bytesMax * EXHAUSTED_SHARE ? performance.now() : undefined;
    this.#countAboveBytes = Math.max(this.#bytesMax, this.#bytes + this.#bytesMax * (1 - EXHAUSTED_SHARE));
  }

  #count({ owner, ref }: BudgetedQueue): void {
    let count = 0;
    for (const item of owner.queued()) {
      // each reader keeps one item, so that it always makes progress
      if (count > 0 && this.#bytes > this.#bytesMax * KEPT_SHARE) {
        owner.shed(count);
        for (const kept of Iterator.from(owner.queued()).drop(count)) this.#bytes += this.#countOnce(kept);
        break;
      }
      this.#bytes += this.#countOnce(item);
      count++;
    }
    if (count > 0) this.#queues.add(ref);
  }

  #countOnce(weight: unknown): number {
    if (!(weight instanceof Weight) || weight.countedIn === this.#counts) return OVERHEAD_BYTES.place;
    weight.countedIn = this.#counts;
    return OVERHEAD_BYTES.place + OVERHEAD_BYTES.message + weight.dataBytes;
  }
}
