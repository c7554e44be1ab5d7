/**
 * HTTP requests that wait for room, in the order of their arrival. The length is unlimited at first, which absorbs bursts.
 * Once a request has timed out, the queue keeps only as many as it can serve in half the timeout, until it is empty again.
 * The others would only hold their bodies in memory before they time out too.
 */
import { LIMITS } from '../../../base/limits.js';

/** This many requests may always wait, so that a short queue does not run empty while the overload lasts. */
const LENGTH_MIN = 16;

interface Arrival {
  readonly at: number;
  readonly servedBefore: number;
}

export class RequestQueue<T> {
  readonly #arrivals = new Map<T, Arrival>();
  #served = 0;
  #lengthMax = Number.POSITIVE_INFINITY;

  get length(): number {
    return this.#arrivals.size;
  }

  get isFull(): boolean {
    return this.length >= this.#lengthMax;
  }

  [Symbol.iterator](): Iterator<T> {
    return this.#arrivals.keys();
  }

  add(request: T, now: number): void {
    if (this.length === 0) this.#lengthMax = Number.POSITIVE_INFINITY;
    this.#arrivals.set(request, { at: now, servedBefore: this.#served });
  }

  deleteServed(request: T): void {
    this.#arrivals.delete(request);
    this.#served++;
  }

  /** Removes and returns the requests that have waited too long, and the oldest of those that no longer fit. */
  takeRefused(now: number): T[] {
    const refused: T[] = [];
    for (const [request, { at, servedBefore }] of this.#arrivals) {
      const isOverdue = now - at >= LIMITS.overloadWaitMs;
      if (isOverdue) this.#lengthMax = Math.max(LENGTH_MIN, Math.floor((this.#served - servedBefore) / 2));
      else if (this.length <= this.#lengthMax) break;
      this.#arrivals.delete(request);
      refused.push(request);
    }
    return refused;
  }
}
