/**
 * The order in which waiting publishers pass the intake. In a single line, a chat message would wait behind megabytes
 * of bulk traffic. Light and heavy publishers therefore have a line each, and while both lines have waiters, each gets
 * half of the bytes.
 */
export class IntakeQueue<T> {
  /** Each line is in the order of arrival. Invariant: no waiter is in both. */
  readonly #light = new Set<T>();
  readonly #heavy = new Set<T>();
  /** How many more bytes the light line has got than the heavy one, since both have had waiters. */
  #lightLead = 0;
  #wasLightTaken = false;

  get size(): number {
    return this.#light.size + this.#heavy.size;
  }

  /** A waiter that is already in a line keeps its place. */
  add(waiter: T, isLight: boolean): void {
    if (!this.#light.has(waiter) && !this.#heavy.has(waiter)) (isLight ? this.#light : this.#heavy).add(waiter);
  }

  delete(waiter: T): void {
    this.#light.delete(waiter);
    this.#heavy.delete(waiter);
  }

  /** Removes and returns the waiter whose turn it is. */
  take(): T | undefined {
    if (this.#light.size === 0 || this.#heavy.size === 0) this.#lightLead = 0;
    this.#wasLightTaken = this.#light.size > 0 && this.#lightLead <= 0;
    const [next] = this.#wasLightTaken ? this.#light : this.#heavy;
    if (next !== undefined) this.delete(next);
    return next;
  }

  /** Counts bytes of the waiter that was taken last. */
  charge(bytes: number): void {
    this.#lightLead += this.#wasLightTaken ? bytes : -bytes;
  }
}
