/** A `localStorage` in memory. */
import type { OutboxStorage } from '../../../lib/client/core/saved-message.js';

export class MemoryStorage implements OutboxStorage {
  readonly items = new Map<string, string>();
  /** The most characters of all values together. */
  charsMax = Number.POSITIVE_INFINITY;

  get length(): number {
    return this.items.size;
  }

  get chars(): number {
    return [...this.items.values()].join('').length;
  }

  /** The order is up to the browser, so this one is not that of insertion. */
  key(index: number): string | null {
    return [...this.items.keys()].at(-1 - index) ?? null;
  }

  getItem(key: string): string | null {
    return this.items.get(key) ?? null;
  }

  setItem(key: string, value: string): void {
    if (this.chars - (this.getItem(key)?.length ?? 0) + value.length > this.charsMax)
      throw new DOMException('the quota is exceeded', 'QuotaExceededError');
    this.items.set(key, value);
  }

  removeItem(key: string): void {
    this.items.delete(key);
  }
}
