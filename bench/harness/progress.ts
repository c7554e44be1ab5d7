/** Shows the progress of a benchmark on stderr: a line for each finished step and, in a terminal, the current step. */

export class Progress {
  readonly #total: number;
  readonly #startedMs = performance.now();
  #done = 0;

  /** `total`: the number of steps; 0 if it is not known. */
  constructor(total = 0) {
    this.#total = total;
  }

  /** Shows the step that begins now. */
  readonly show = (text: string): void => {
    if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${this.#head()} ${text}`);
  };

  /** Prints a line for a finished step. */
  readonly done = (text: string): void => {
    this.#done++;
    process.stderr.write(`${process.stderr.isTTY ? '\r\x1b[K' : ''}${this.#head()} ${text}\n`);
  };

  #head(): string {
    const seconds = (performance.now() - this.#startedMs) / 1e3;
    if (this.#total === 0) return `${seconds.toFixed(0).padStart(5)} s `;
    const secondsLeft = (seconds / Math.max(1, this.#done)) * (this.#total - this.#done);
    const timeLeft = secondsLeft < 90 ? `${Math.ceil(secondsLeft)} s` : `${Math.ceil(secondsLeft / 60)} min`;
    return `[${this.#done}/${this.#total}${this.#done === 0 ? '' : `, ${timeLeft} left`}]`;
  }
}
