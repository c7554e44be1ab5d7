/** A set of names. Each expires `validMs` after it was last added. */

/** A full set ignores new names. For empty rooms, this means that events are sent even if no client needs them. */
const NAMES_MAX = 100_000;

export class RecentNames {
  readonly #validMs: number;
  /** The time when each name was last added, earliest first. */
  readonly #addedAt = new Map<string, number>();

  constructor(validMs: number) {
    this.#validMs = validMs;
  }

  has(name: string): boolean {
    const addedAt = this.#addedAt.get(name);
    return addedAt !== undefined && addedAt > performance.now() - this.#validMs;
  }

  /** Returns false if the set is full. */
  add(name: string): boolean {
    this.#addedAt.delete(name);
    if (this.#addedAt.size >= NAMES_MAX) return false;
    this.#addedAt.set(name, performance.now());
    return true;
  }

  /** Removes expired names, and returns how many remain. */
  removeExpired(): number {
    const since = performance.now() - this.#validMs;
    for (const [name, addedAt] of this.#addedAt) {
      if (addedAt > since) break;
      this.#addedAt.delete(name);
    }
    return this.#addedAt.size;
  }

  delete(name: string): boolean {
    return this.#addedAt.delete(name);
  }
}
