/**
 * A list that grows at the end and is consumed at the front, both in constant time. Items keep their absolute index, so an index
 * still means the same item after others were removed from the front.
 */

/** The array is compacted once this many items, and at least half of it, are consumed. */
const COMPACT_AT = 64;

export class Deque<T> {
  /** Consumed items are set to undefined, so that they can be freed. */
  #items: (T | undefined)[] = [];
  /** Position of the first item in `#items`. */
  #head = 0;
  /** Absolute index of `#items[0]`. */
  #base = 0;

  get length(): number {
    return this.#items.length - this.#head;
  }

  /** Absolute index of the first item. */
  get first(): number {
    return this.#base + this.#head;
  }

  /** Absolute index after the last item. */
  get end(): number {
    return this.#base + this.#items.length;
  }

  push(item: T): void {
    // pushing to an empty array would reserve room for 17
    if (this.#items.length === 0) this.#items = [item];
    else this.#items.push(item);
  }

  /** The item at an absolute index; undefined if it is gone or not there yet. */
  at(index: number): T | undefined {
    const i = index - this.#base;
    return i >= this.#head ? this.#items[i] : undefined;
  }

  peek(): T | undefined {
    return this.#items[this.#head];
  }

  shift(): T | undefined {
    if (this.#head >= this.#items.length) return undefined;
    const item = this.#items[this.#head];
    this.#items[this.#head++] = undefined;
    if (this.#head >= COMPACT_AT && this.#head * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#base += this.#head;
      this.#head = 0;
    }
    return item;
  }

  /** Removes all items; new ones continue the indices. */
  clear(): void {
    this.#base = this.end;
    this.#items = [];
    this.#head = 0;
  }
}
