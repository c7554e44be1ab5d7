/**
 * Runs long work in slices, so that no turn of the event loop grows with the size of a room, a channel or the history.
 * The budget counts work instead of time, so a simulated run repeats exactly, and tests can assert it. A real node also ends a slice
 * by the clock, because code that is not compiled yet, or has to wait for a processor, takes many times as long.
 */

import { Deque } from './memory/deque.js';
import { NEVER } from './timers.js';

/**
 * A generator that yields after each step what the step has cost: about the microseconds that it takes on a slow processor.
 * Anything may have changed when it continues. To cancel itself, it returns.
 */
export type Work = Iterator<number, void>;

/** What a step costs, by the kind of its work. These are rough figures, because a real node also ends a slice by the clock. */
export const COST = {
  /** Comparing a field, or adding one more message to a write. */
  glance: 0.2,
  /** Looking something up. */
  check: 1,
  /** Handling one entry, id or user. */
  item: 2,
  /** Updating a slot or a channel. */
  update: 5,
  /** Setting a channel up, or sending another node a message about it. */
  channel: 10,
  /** Writing to a connection, starting a stream, or publishing a message. */
  send: 25,
} as const;

/** A turn spends this much on long work, plus the rest of its last step. */
export const COST_PER_TURN = 2_000;
/** With a clock, a slice also ends after this time. */
export const SLICE_MS = 1;
export const STRETCH_MAX = 32;
/**
 * Work goes to the end of the queue after this share of a turn, so that short work does not wait for long work to end. It is also
 * the usual budget for work that starts at once.
 */
export const COST_PER_SHARE = COST_PER_TURN / 4;

/**
 * Background work, for which no client waits, rests after each slice for a multiple of the time that the slice took. So
 * it leaves most of a processor core to messages and to other processes.
 */
const REST = { factor: 3, msMax: 20 } as const;

export class Slices {
  readonly #queue = new Deque<Work>();
  readonly #backgroundQueue = new Deque<Work>();
  /** The `isBackground` callback of each running job that has one. */
  readonly #isBackground = new WeakMap<Work, () => boolean>();
  #restEndsAt = 0;
  readonly #requestFlush: () => void;
  readonly #realNow: () => number;
  #now = 0;
  #isStopped = false;
  #nextStretch = 1;

  constructor(requestFlush: () => void, realNow = (): number => 0) {
    this.#requestFlush = requestFlush;
    this.#realNow = realNow;
  }

  /** The time of the core's latest input. Work reads the time here, because it outlasts the call that began it. */
  get now(): number {
    return this.#now;
  }

  /** Call it at each input of the core. */
  setTime(now: number): void {
    if (now > this.#now) this.#now = now;
  }

  get hasWork(): boolean {
    return this.#queue.length > 0 || this.#backgroundQueue.length > 0;
  }

  get backgroundDueAt(): number {
    return this.#backgroundQueue.length > 0 ? this.#restEndsAt : NEVER;
  }

  /** The work begins at the end of this turn, if the budget allows. */
  add(work: Work): void {
    this.#enqueue(work);
    // once the node has stopped, `stop` runs the new work to its end
    if (this.#isStopped) this.stop();
    else this.#requestFlush();
  }

  /** Does the first steps at once, so that work which is usually short has usually ended when this returns. */
  start(work: Work, budget = COST_PER_SHARE): void {
    if (!advance(work, budget).isDone) this.add(work);
  }

  /**
   * Returns a function that starts the work of `begin` unless it is still running, such as a loop that empties a queue.
   * Given a `budget`, the function does that much of the work at once, so that the work keeps up with its input. While
   * `isBackground` returns true, the work rests between its slices.
   */
  job(begin: () => Iterable<number, void>, isBackground?: () => boolean): (budget?: number) => void {
    let current: Work | null = null;
    function* work(): Work {
      try {
        yield* begin();
      } finally {
        current = null;
      }
    }
    return (budget = 0) => {
      if (current !== null) return void advance(current, budget);
      current = work();
      if (isBackground !== undefined) this.#isBackground.set(current, isBackground);
      this.start(current, budget);
    };
  }

  backgroundJob(begin: () => Iterable<number, void>): (budget?: number) => void {
    return this.job(begin, () => true);
  }

  /** For work that has fallen behind: makes the next slice this many times as long, up to `STRETCH_MAX`. */
  stretchNext(factor: number): void {
    this.#nextStretch = Math.max(this.#nextStretch, Math.min(factor, STRETCH_MAX));
  }

  /** Runs one slice. Call it once per turn, after the messages of that turn have been sent. */
  run(now: number): void {
    this.setTime(now);
    const stretch = this.#nextStretch;
    this.#nextStretch = 1;
    if (!this.hasWork) return;
    const hasRested = now >= this.#restEndsAt && this.#backgroundQueue.length > 0;
    // if both queues run, each gets half of the slice
    const share = hasRested && this.#queue.length > 0 ? 1 / 2 : 1;
    if (hasRested) {
      const tookMs = this.#runSlice(this.#backgroundQueue, share);
      this.#restEndsAt = now + tookMs + Math.min(tookMs * REST.factor, REST.msMax);
    }
    if (this.#queue.length > 0) this.#runSlice(this.#queue, share * stretch);
    if (this.#queue.length > 0 || this.backgroundDueAt <= now) this.#requestFlush();
  }

  /** Runs this share of a slice. Returns how long it took. */
  #runSlice(queue: Deque<Work>, share: number): number {
    const beganAt = this.#realNow();
    const hasTime = (): boolean => this.#realNow() < beganAt + SLICE_MS * share;
    let left = COST_PER_TURN * share;
    do left -= this.#runFirst(queue, Math.min(left, COST_PER_SHARE), hasTime);
    while (left > 0 && queue.length > 0 && hasTime());
    return this.#realNow() - beganAt;
  }

  /** No more turns will come, so all work, and any that is added later, runs to its end at once. */
  stop(): void {
    this.#isStopped = true;
    while (this.hasWork)
      this.#runFirst(this.#queue.length > 0 ? this.#queue : this.#backgroundQueue, Number.POSITIVE_INFINITY);
  }

  /** Returns the cost. */
  #runFirst(queue: Deque<Work>, budget: number, hasTime?: () => boolean): number {
    const work = queue.shift()!;
    const { cost, isDone } = advance(work, budget, hasTime);
    if (!isDone) this.#enqueue(work);
    return cost;
  }

  #enqueue(work: Work): void {
    (this.#isBackground.get(work)?.() ? this.#backgroundQueue : this.#queue).push(work);
  }
}

function advance(work: Work, budget: number, hasTime?: () => boolean): { cost: number; isDone: boolean } {
  let cost = 0;
  while (cost < budget) {
    const step = work.next();
    if (step.done === true) return { cost: cost + 1, isDone: true };
    cost += step.value;
    if (hasTime?.() === false) break;
  }
  return { cost, isDone: false };
}
