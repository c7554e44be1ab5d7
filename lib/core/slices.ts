/**
 * Runs long work in slices, so that no turn of the event loop grows with the size of a room, a channel or the history.
 * The budget counts work instead of time, so a simulated run repeats exactly, and tests can assert it. A real node also ends a slice
 * by the clock, because code that is not compiled yet, or has to wait for a core, takes many times as long.
 */
import { Deque } from './memory/deque.js';

/**
 * A generator that yields after each step what the step has cost: about the microseconds that it takes on a slow core.
 * Anything may have changed when it continues. To cancel itself, it returns.
 */
export type Work = Iterator<number, void>;

/** A turn spends this much on long work, plus the rest of its last step. */
export const COST_PER_TURN = 2_000;
/** With a clock, a slice also ends after this time. */
export const SLICE_MS = 1;
/**
 * Work goes to the end of the queue after this share of a turn, so that short work does not wait for long work to end. It is also
 * the usual budget for work that starts at once.
 */
export const COST_PER_SHARE = COST_PER_TURN / 4;

export class Slices {
  readonly #queue = new Deque<Work>();
  readonly #requestFlush: () => void;
  readonly #realNow: () => number;
  #now = 0;
  #isStopped = false;

  constructor(requestFlush: () => void, realNow = (): number => 0) {
    this.#requestFlush = requestFlush;
    this.#realNow = realNow;
  }

  /** The time of the slice that is running. */
  get now(): number {
    return this.#now;
  }

  get hasWork(): boolean {
    return this.#queue.length > 0;
  }

  /** The work begins at the end of this turn, if the budget allows. */
  add(work: Work): void {
    this.#queue.push(work);
    if (this.#isStopped) this.stop();
    else this.#requestFlush();
  }

  /** Does the first steps at once, so that work which is usually short has usually ended when this returns. */
  start(work: Work, budget = COST_PER_SHARE): void {
    if (!advance(work, budget).isDone) this.add(work);
  }

  /**
   * Returns a function that adds the work of `begin`, unless that is still under way. Use it for a loop that empties a queue.
   * With a `budget`, the function also does that much of the work at once, for work that must keep up with its input.
   */
  job(begin: () => Iterable<number, void>): (budget?: number) => void {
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
      this.start(current, budget);
    };
  }

  /** Runs one slice. Call it once per turn, after the messages of that turn have been sent. */
  run(now: number): void {
    this.#now = now;
    if (!this.hasWork) return;
    const endsAt = this.#realNow() + SLICE_MS;
    const hasTime = (): boolean => this.#realNow() < endsAt;
    let left = COST_PER_TURN;
    do left -= this.#runFirst(Math.min(left, COST_PER_SHARE), hasTime);
    while (left > 0 && this.hasWork && hasTime());
    if (this.hasWork) this.#requestFlush();
  }

  /** No more turns will come, so all work, and any that is added later, runs to its end at once. */
  stop(): void {
    this.#isStopped = true;
    while (this.hasWork) this.#runFirst(Number.POSITIVE_INFINITY);
  }

  /** Returns the cost. */
  #runFirst(budget: number, hasTime?: () => boolean): number {
    const work = this.#queue.shift()!;
    const { cost, isDone } = advance(work, budget, hasTime);
    if (!isDone) this.#queue.push(work);
    return cost;
  }
}

function advance(
  work: Work,
  budget: number,
  hasTime?: () => boolean,
): { readonly cost: number; readonly isDone: boolean } {
  let cost = 0;
  while (cost < budget) {
    const step = work.next();
    if (step.done === true) return { cost: cost + 1, isDone: true };
    cost += step.value;
    if (hasTime?.() === false) break;
  }
  return { cost, isDone: false };
}
