/** Lets the wall clock and the monotonic clock of this process skip ahead. Timers keep their real delays. */

export class SkippingClock {
  /** The real wall clock, on which all processes of this machine agree. */
  readonly realNow = Date.now;
  #skippedMs = 0;
  #next = { at: 0, ms: 0 };

  constructor() {
    const monotonicNow = performance.now.bind(performance);
    Date.now = () => this.realNow() + this.#offsetMs;
    performance.now = () => monotonicNow() + this.#offsetMs;
  }

  get #offsetMs(): number {
    return this.#skippedMs + (this.realNow() >= this.#next.at ? this.#next.ms : 0);
  }

  /** `at` is a real time after that of the previous skip. Processes that get the same time skip at the same instant. */
  skip(ms: number, at: number): void {
    this.#skippedMs += this.#next.ms;
    this.#next = { at, ms };
  }
}
