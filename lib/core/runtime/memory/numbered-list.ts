/**
 * A list of items with the numbers 1, 2, 3 …, any of which may be deleted. Use it for thousands of short-lived items per second.
 * A Map or Set that is constantly filled and emptied retains its former items until the next major GC, because V8 links each
 * outgrown table to the next one. Once one table is in the old generation, it keeps all later ones and their items alive.
 */

/** The array is compacted once this many items at its front, and at least half of it, are deleted. */
const COMPACT_AT = 64;

export class NumberedList<T> {
  #items: (T | undefined)[] = [];
  /** The number of `#items[0]`. */
  #base = 1;
  /** Index of the first item that is not deleted. */
  #head = 0;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get first(): T | undefined {
    return this.#items[this.#head];
  }

  /** Returns the number of the item. */
  add(item: T): number {
    this.#size++;
    return this.#base + this.#items.push(item) - 1;
  }

  get(number: number): T | undefined {
    const index = number - this.#base;
    return index >= 0 && index < this.#items.length ? this.#items[index] : undefined;
  }

  delete(number: number): void {
    if (this.get(number) === undefined) return;
    this.#items[number - this.#base] = undefined;
    this.#size--;
    while (this.#head < this.#items.length && this.#items[this.#head] === undefined) this.#head++;
    if (this.#head < COMPACT_AT || this.#head * 2 < this.#items.length) return;
    this.#items = this.#items.slice(this.#head);
    this.#base += this.#head;
    this.#head = 0;
  }

  /** In the order of their numbers. Items may be added and deleted meanwhile. */
  *[Symbol.iterator](): Generator<readonly [number, T]> {
    for (let number = this.#base + this.#head; number < this.#base + this.#items.length; number++) {
      const item = this.get(number);
      if (item !== undefined) yield [number, item];
    }
  }
}
