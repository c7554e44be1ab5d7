/** A cursor over a node's entries, oldest first, for one step of eviction. It keeps its position from one turn to the next. */

import type { Entries } from '../storage/entries.js';

/**
 * A search skips the entries that its step may not evict, such as those that a group needs, and has to skip them again
 * after each restart. Restarts are spaced so that this averages at most this many entries a second.
 */
const PASSED_PER_SWEEP = 100_000;

export class EvictionSearch {
  readonly #entries: Entries;
  #addresses: Iterator<number> | null = null;
  /** The number of entries that this search has skipped because of holds. */
  #passed = 0;
  #sweeps = 0;
  /** The segment in which the search has reached the newest entry. Invariant: null while `#passed` is 0. */
  #endedIn: number | null = null;

  constructor(entries: Entries) {
    this.#entries = entries;
  }

  /**
   * Returns the next address, or undefined at the end. A search that has skipped no entries then restarts from the
   * oldest. Any other search waits until a new segment is opened, and resumes in the segment where it ended.
   */
  next(): number | undefined {
    const { openSegmentNumber } = this.#entries;
    if (this.#addresses === null && this.#endedIn === openSegmentNumber) return undefined;
    this.#addresses ??= this.#entries.oldestFirst(this.#endedIn ?? 0);
    const next = this.#addresses.next();
    if (next.done !== true) return next.value;
    this.#addresses = null;
    if (this.#passed > 0) this.#endedIn = openSegmentNumber;
    return undefined;
  }

  onPassed(): void {
    this.#passed++;
  }

  get hasPassed(): boolean {
    return this.#passed > 0;
  }

  /** Call it about once a second. Returns whether enough time has passed to restart the search. */
  sweep(): boolean {
    return ++this.#sweeps * PASSED_PER_SWEEP >= this.#passed;
  }
}
