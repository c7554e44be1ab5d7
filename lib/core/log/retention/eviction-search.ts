/** Goes through a node's entries, the oldest first, for one step of eviction. It continues from one turn to the next. */

import type { Entries } from '../storage/entries.js';

/** To begin again, a search passes the same entries again. It does so for at most this many a second, on average. */
const PASSED_PER_SWEEP = 100_000;

export class EvictionSearch {
  readonly #entries: Entries;
  #addresses: Iterator<number> | null = null;
  /** The entries that were left in place because of holds, since the search began at the oldest. */
  #passed = 0;
  #sweeps = 0;
  /** The segment in which the search has reached the newest entry. Invariant: null while `#passed` is 0. */
  #endedIn: number | null = null;

  constructor(entries: Entries) {
    this.#entries = entries;
  }

  /** Undefined at the end. The search then begins again, or, if it has passed entries, goes on when another segment is full. */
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

  /** Call it about once a second. Returns whether a new search can be afforded by now. */
  sweep(): boolean {
    return ++this.#sweeps * PASSED_PER_SWEEP >= this.#passed;
  }
}
