/**
 * Finds the users who take too much of a store, such as this node's history, in constant memory. Users share counters, so a figure
 * may be too high, by about the bytes of all users divided by the number of counters.
 */
import { hash32 } from '../../../wire/slot.js';

const COUNTERS = 1_024;
/** The key of the app itself, which has no counter and is never heavy. */
export const NO_USER = -1;

export class UserBytes {
  readonly #bytes = new Float64Array(COUNTERS);
  readonly #heavy = new Set<number>();
  readonly #bytesMax: number;

  /** A user with more than `bytesMax` is heavy. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The number of the user's counter; `NO_USER` for the app itself. */
  keyOf(user: string): number {
    return user === '' ? NO_USER : hash32(user) % COUNTERS;
  }

  /** `bytes` is negative when an entry is removed. */
  add(user: string, bytes: number): void {
    this.addTo(this.keyOf(user), bytes);
  }

  addTo(key: number, bytes: number): void {
    if (key === NO_USER) return;
    const wasHeavy = this.isHeavy(key);
    this.#bytes[key]! += bytes;
    if (this.isHeavy(key) === wasHeavy) return;
    if (wasHeavy) this.#heavy.delete(key);
    else this.#heavy.add(key);
  }

  isHeavy(key: number): boolean {
    return key !== NO_USER && this.#bytes[key]! > this.#bytesMax;
  }

  get hasHeavyUsers(): boolean {
    return this.#heavy.size > 0;
  }

  /** The keys of the heavy users, heaviest first. */
  heavyUsers(): number[] {
    return [...this.#heavy].sort((a, b) => this.#bytes[b]! - this.#bytes[a]!);
  }
}
