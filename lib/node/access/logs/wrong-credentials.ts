/** Warns operators when many keys or tokens are wrong, as after a rotation that has left out an app. One is no cause for a warning. */

const COUNT_TO_WARN = 10;
const WINDOW_MS = 60_000;

export class WrongCredentials {
  readonly #warn: (text: string) => void;
  #countInWindow = 0;
  #windowBeganAt = Number.NEGATIVE_INFINITY;

  constructor(warn: (text: string) => void) {
    this.#warn = warn;
  }

  count(reason: string): void {
    const now = performance.now();
    if (now - this.#windowBeganAt > WINDOW_MS) {
      this.#countInWindow = 0;
      this.#windowBeganAt = now;
    }
    this.#countInWindow++;
    if (this.#countInWindow !== COUNT_TO_WARN) return;
    this.#warn(
      `${COUNT_TO_WARN} requests had a wrong API key or token within a minute, so an app may use an old secret, or a client may be guessing; the last one: ${reason}`,
    );
  }
}
