/**
 * The timers of the core. The host has one real timer, which it sets to `nextAt` after each turn, and which calls `run`. Recurring
 * tasks run first, in the order in which they were added. One-shot timers follow by time, and then in the order in which they were set.
 */
import { StallClock } from './stall-clock.js';
import { Timer, TimerQueue } from './timer-queue.js';

/** A time that never comes. */
export const NEVER = Number.POSITIVE_INFINITY;

/** For `every`: the task can wait until another timer wakes the node, which happens at least once a second. */
export const NOT_URGENT = (): boolean => false;

type Callback = (now: number) => void;

interface RecurringTask {
  /** A plain time is cheaper to read, and `nextAt` reads all of them after each turn. */
  dueAt: number | (() => number);
  readonly isUrgent: (() => boolean) | undefined;
  readonly run: Callback | undefined;
}

export class Timers {
  /** Its watchers learn of a stall before any timer fires. */
  readonly stalls = new StallClock();
  readonly #clock: { readonly now: number };
  readonly #queue: TimerQueue;
  readonly #recurring: RecurringTask[] = [];

  constructor(clock: { readonly now: number }) {
    this.#clock = clock;
    this.#queue = new TimerQueue(clock);
  }

  /** A timer that is not set yet. It can be set any number of times. */
  create(run: Callback): Timer {
    return new Timer(this.#queue, run, 'plain');
  }

  after(ms: number, run: Callback): Timer {
    return this.create(run).setAt(this.#clock.now + ms);
  }

  /** Like `after`, for a call whose caller waits: it also fires when the node stops, so that the caller gets an answer. */
  deadline(ms: number, run: Callback): Timer {
    return new Timer(this.#queue, run, 'deadline').setAt(this.#clock.now + ms);
  }

  /**
   * Runs a task at once, and then `ms` after each run. While `isUrgent` returns false, the task does not wake the node, and only runs
   * when another timer does. So a task with a short interval costs an idle node nothing.
   */
  every(ms: number, run: Callback, isUrgent?: () => boolean): void {
    const runAndRepeat = (now: number): void => {
      task.dueAt = now + ms;
      run(now);
    };
    const task = { dueAt: 0, isUrgent, run: runAndRepeat };
    this.#recurring.push(task);
  }

  /**
   * For a time that follows from a part's state and changes too often to set a timer, such as the deadline of the oldest publish.
   * `dueAt` is called after each turn, so it must be cheap. Without `run`, the node only wakes up and flushes.
   */
  whenDue(dueAt: () => number, run?: Callback): void {
    this.#recurring.push({ dueAt, isUrgent: undefined, run });
  }

  get nextAt(): number {
    let nextAt = this.#queue.first?.at ?? NEVER;
    for (let i = 0; i < this.#recurring.length; i++) {
      const { dueAt, isUrgent } = this.#recurring[i]!;
      if (isUrgent === NOT_URGENT) continue;
      const at = typeof dueAt === 'number' ? dueAt : dueAt();
      if (at < nextAt && isUrgent?.() !== false) nextAt = at;
    }
    return nextAt;
  }

  /** Runs what is due. A timer that is set by a one-shot timer's callback waits for the next call, even if it is due at once. */
  run(): void {
    const { now } = this.#clock;
    this.stalls.onRunning(now);
    for (const { dueAt, run } of this.#recurring) if ((typeof dueAt === 'number' ? dueAt : dueAt()) <= now) run?.(now);
    const { lastOrder } = this.#queue;
    for (let timer = this.#queue.first; timer && timer.at <= now && timer.order <= lastOrder; timer = this.#queue.first)
      timer.fire(now);
  }

  /** Fires all deadlines early, because the node has stopped. */
  expireDeadlines(): void {
    for (const timer of this.#queue.sorted()) if (timer.kind === 'deadline' && timer.isSet) timer.fire(this.#clock.now);
  }
}
