/**
 * Lifeguard's local health: a score that is 0 while this node is healthy. It rises when probes seem to fail because of a
 * problem of this node, when other nodes suspect this node, or when its event loop was blocked, so that timeouts fire before
 * answers are read. The higher the score, the more slowly this node probes.
 */
export class LocalHealth {
  readonly #max: number;
  /** Invariant: 0 <= `#score` <= `#max`. */
  #score = 0;

  constructor(max: number) {
    this.#max = max;
  }

  get score(): number {
    return this.#score;
  }

  /** Probe intervals and timeouts are multiplied by this. */
  get factor(): number {
    return this.#score + 1;
  }

  improve(): void {
    if (this.#score > 0) this.#score -= 1;
  }

  degrade(by = 1): void {
    this.#score = Math.min(this.#max, this.#score + by);
  }
}
