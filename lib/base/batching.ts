/**
 * Decides whether the sender of events should pause between batches. A pause saves work only if several events arrive during it.
 * So the first events after a quiet second go at once, and so do events that follow each other like requests and replies.
 */

const QUIET_MS = 1_000;
/**
 * In a run of batches with one event each, the sender pauses after the `first` ones, and after `probes` in each `period`. The probes
 * reveal a steady stream, whose events also come one by one as long as the sender does not pause.
 */
const SINGLES = { first: 8, period: 32, probes: 2, afterQuiet: 24 } as const;

export class Batching {
  /** The length of the present run of batches with one event. */
  #singles: number = SINGLES.afterQuiet;
  #lastAt = Number.NEGATIVE_INFINITY;

  get lastAt(): number {
    return this.#lastAt;
  }

  get shouldPause(): boolean {
    return this.#singles < SINGLES.first || this.#singles % SINGLES.period < SINGLES.probes;
  }

  /** An empty batch that comes early counts as a full one, because its events were filtered out. */
  onBatch(events: number, now: number): void {
    if (events <= 1 && now - this.#lastAt >= QUIET_MS) this.#singles = SINGLES.afterQuiet;
    else this.#singles = events === 1 ? this.#singles + 1 : 0;
    this.#lastAt = now;
  }
}
