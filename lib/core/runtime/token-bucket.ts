/** Limits a rate: tokens arrive evenly, and up to `capacity` of them are saved for a burst. The bucket begins full. */
export class TokenBucket {
  readonly #tokensPerMs: number;
  readonly #capacity: number;
  #tokens: number;
  #updatedAt = 0;

  /** With a rate of 0, `spend` has no limit. */
  constructor(perSecond: number, capacity: number) {
    this.#tokensPerMs = perSecond / 1_000;
    this.#capacity = capacity;
    this.#tokens = capacity;
  }

  /** May overdraw the bucket. Returns the milliseconds until it is out of debt; 0 if it is not in debt. */
  spend(amount: number, now: number): number {
    if (this.#tokensPerMs === 0) return 0;
    this.#tokens = Math.min(this.#capacity, this.#tokens + (now - this.#updatedAt) * this.#tokensPerMs) - amount;
    this.#updatedAt = now;
    return this.#tokens >= 0 ? 0 : -this.#tokens / this.#tokensPerMs;
  }

  /** Spends one token if there is one. Here and below, spending 0 adds the tokens that have arrived. */
  take(now: number): boolean {
    this.spend(0, now);
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }

  isFull(now: number): boolean {
    this.spend(0, now);
    return this.#tokens === this.#capacity;
  }
}
