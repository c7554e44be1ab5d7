/**
 * Knows whether the process has stalled. A process cannot observe a stall while it lasts, so the clock is notified whenever
 * the process runs, and measures the pauses in between. An idle process pauses too, so each user of the clock chooses
 * the length from which a pause counts as a stall.
 */

type OnStall = (now: number, beganAt: number) => void;

export class StallClock {
  readonly #watchers: { readonly stallMs: number; readonly onStall: OnStall }[] = [];
  #shortestStallMs = Number.POSITIVE_INFINITY;
  /** Infinite at first, so that the time before the first run is not a pause. */
  #ranAt = Number.POSITIVE_INFINITY;

  /** Ends the present pause, and returns its length. If the process meant to sleep until `dueAt`, it counts from then. */
  onRunning(now: number, dueAt: number = this.#ranAt): number {
    const beganAt = Math.max(this.#ranAt, dueAt);
    const pauseMs = Math.max(0, now - beganAt);
    this.#ranAt = now;
    if (pauseMs < this.#shortestStallMs) return pauseMs;
    for (const { stallMs, onStall } of this.#watchers) if (pauseMs >= stallMs) onStall(now, beganAt);
    return pauseMs;
  }

  /** The length of the present pause. Input needs this, because after a stall sockets may be read before timers run. */
  pauseMsAt(now: number): number {
    return Math.max(0, now - this.#ranAt);
  }

  /** Calls `onStall` at the end of each pause of at least `stallMs`. */
  watch(stallMs: number, onStall: OnStall): void {
    this.#watchers.push({ stallMs, onStall });
    this.#shortestStallMs = Math.min(this.#shortestStallMs, stallMs);
  }

  /** Returns a function that reads the time of the latest run, on a scale on which no pause exceeds `pauseMsMax`. */
  withoutStalls(pauseMsMax: number): () => number {
    let skippedMs = 0;
    this.watch(pauseMsMax, (now, beganAt) => {
      skippedMs += now - beganAt - pauseMsMax;
    });
    return () => this.#ranAt - skippedMs;
  }
}
