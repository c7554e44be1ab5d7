/**
 * When to rebuild the slot table: at once if a member with slots died or came back, because clients wait for the new
 * owners; otherwise `quietMs` after the last change, but at most `maxMs` after the first, so that ten joins cause one rebuild.
 * The list of members itself always changes at once.
 */
export class TableSchedule {
  readonly #quietMs: number;
  readonly #maxMs: number;
  /** Time of the first change since the last rebuild; null if there is none. */
  #firstAt: number | null = null;
  /** Invariant: while there are changes, it is at most `#maxMs` after `#firstAt`. */
  dueAt = Number.POSITIVE_INFINITY;

  constructor(quietMs: number, maxMs: number) {
    this.#quietMs = quietMs;
    this.#maxMs = maxMs;
  }

  get hasChanges(): boolean {
    return this.#firstAt !== null;
  }

  onChange(now: number, atOnce: boolean): void {
    this.#firstAt ??= now;
    const at = atOnce ? now : Math.min(now + this.#quietMs, this.#firstAt + this.#maxMs);
    // a table that is already due is not postponed by another change
    if (this.dueAt > now) this.dueAt = at;
  }

  /** The table is now rebuilt with all changes so far. */
  reset(): void {
    this.#firstAt = null;
    this.dueAt = Number.POSITIVE_INFINITY;
  }
}
