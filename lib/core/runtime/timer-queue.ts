/** The one-shot timers of timers.ts, in a binary heap, so that setting and cancelling one stay cheap with thousands of open calls. */
import { assert } from './errors.js';

export class Timer {
  readonly kind: 'plain' | 'deadline';
  /** Only the queue writes these three. `order` breaks ties of `at`. While the timer is set, it is at `index` in the heap. */
  at = 0;
  order = 0;
  index: number | null = null;
  readonly #queue: TimerQueue;
  readonly #run: (now: number) => void;

  constructor(queue: TimerQueue, run: (now: number) => void, kind: Timer['kind']) {
    this.#queue = queue;
    this.#run = run;
    this.kind = kind;
  }

  get isSet(): boolean {
    return this.index !== null;
  }

  setAt(at: number): this {
    this.#queue.delete(this);
    this.#queue.add(this, at);
    return this;
  }

  /** Sets the timer, unless it already fires earlier. */
  setAtLatest(at: number): void {
    if (!this.isSet || at < this.at) this.setAt(at);
  }

  cancel(): void {
    this.#queue.delete(this);
  }

  fire(now: number): void {
    this.cancel();
    this.#run(now);
  }
}

export class TimerQueue {
  /** Invariant: no timer fires before its parent, which is at `(index - 1) >> 1`. */
  readonly #heap: Timer[] = [];
  readonly #clock: { readonly now: number };
  #lastOrder = 0;

  constructor(clock: { readonly now: number }) {
    this.#clock = clock;
  }

  get lastOrder(): number {
    return this.#lastOrder;
  }

  get first(): Timer | undefined {
    return this.#heap[0];
  }

  /** The timers that are due at this time, in no particular order. */
  *dueAt(now: number): Iterable<Timer> {
    for (const indexes = [0]; indexes.length > 0;) {
      const index = indexes.pop()!;
      const timer = this.#heap[index];
      if (timer === undefined || timer.at > now) continue;
      yield timer;
      indexes.push(2 * index + 1, 2 * index + 2);
    }
  }

  sorted(): Timer[] {
    return this.#heap.toSorted(compare);
  }

  add(timer: Timer, at: number): void {
    // a time in the past would overtake the timers that are already due
    timer.at = Math.max(at, this.#clock.now);
    timer.order = ++this.#lastOrder;
    this.#sift(timer, this.#heap.length);
  }

  delete(timer: Timer): void {
    if (timer.index === null) return;
    assert(this.#heap[timer.index] === timer, 'a timer that is set is at its index in the heap');
    const last = this.#heap.pop()!;
    if (last !== timer) this.#sift(last, timer.index);
    timer.index = null;
  }

  /** Moves the free position up or down until the timer fits there. */
  #sift(timer: Timer, free: number): void {
    const heap = this.#heap;
    for (;;) {
      const parent = free > 0 ? heap[(free - 1) >> 1] : undefined;
      const [left, right] = [heap[2 * free + 1], heap[2 * free + 2]];
      const child = right !== undefined && compare(right, left!) < 0 ? right : left;
      let next = timer;
      if (parent !== undefined && compare(timer, parent) < 0) next = parent;
      else if (child !== undefined && compare(child, timer) < 0) next = child;
      const vacated = next.index;
      heap[free] = next;
      next.index = free;
      if (next === timer) return;
      free = vacated!;
    }
  }
}

function compare(a: Timer, b: Timer): number {
  return a.at - b.at || a.order - b.order;
}
