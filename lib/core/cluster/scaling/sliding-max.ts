/** The highest of the values added in the last `windowMs`. Keeps only values that can still become the highest. */
export class SlidingMax {
  readonly #windowMs: number;
  /** Oldest first. Invariant: the values strictly decrease, so the first is the highest. */
  readonly #values: { readonly at: number; readonly value: number }[] = [];

  constructor(windowMs: number) {
    this.#windowMs = windowMs;
  }

  /** Adds the value, and returns the highest one in the window. */
  add(value: number, now: number): number {
    while (this.#values.length > 0 && this.#values.at(-1)!.value <= value) this.#values.pop();
    this.#values.push({ at: now, value });
    while (now - this.#values[0]!.at > this.#windowMs) this.#values.shift();
    return this.#values[0]!.value;
  }
}
