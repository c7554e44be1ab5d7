/** A sorted list in blocks, so that adding, deleting and finding an item take about the same time at any length. */

const BLOCK_MAX = 256;

export class SortedList<T> {
  /** No block is empty. */
  readonly #blocks: T[][] = [];
  readonly #compare: (a: T, b: T) => number;

  /** `compare` must not return 0 for different items. */
  constructor(compare: (a: T, b: T) => number, items: Iterable<T>) {
    this.#compare = compare;
    for (const item of items) this.add(item);
  }

  add(item: T): void {
    const last = this.#blocks.at(-1);
    if (last === undefined || this.#compare(last.at(-1)!, item) < 0) {
      if (last !== undefined && last.length < BLOCK_MAX) last.push(item);
      else this.#blocks.push([item]);
      return;
    }
    const [at, index] = this.#find((other) => this.#compare(other, item) > 0);
    const block = this.#blocks[at]!;
    block.splice(index, 0, item);
    if (block.length > BLOCK_MAX) this.#blocks.splice(at + 1, 0, block.splice(BLOCK_MAX / 2));
  }

  /** The item must be in the list. */
  delete(item: T): void {
    const [at, index] = this.#find((other) => this.#compare(other, item) >= 0);
    const block = this.#blocks[at]!;
    block.splice(index, 1);
    // merge small blocks, or the few long-lived items would each end up in a block of their own
    const before = this.#blocks[at - 1];
    if (block.length > 0 && (before === undefined || before.length + block.length > BLOCK_MAX / 2)) return;
    before?.push(...block);
    this.#blocks.splice(at, 1);
  }

  /**
   * Iterates from the first item that satisfies `isReached`, which must also hold for all later items. The caller may
   * replace the current item while iterating.
   */
  *from(isReached: (item: T) => boolean): Generator<T, void> {
    for (let [at, index] = this.#find(isReached); at < this.#blocks.length;) {
      const items = this.#blocks[at]!.slice(index);
      yield* items;
      [at, index] = this.#find((other) => this.#compare(other, items.at(-1)!) > 0);
    }
  }

  #find(isReached: (item: T) => boolean): [block: number, index: number] {
    const at = firstIndex(this.#blocks, (block) => isReached(block.at(-1)!));
    return [at, firstIndex(this.#blocks[at] ?? [], isReached)];
  }
}

/** Bisects for the first item that satisfies `isReached`, which must also hold for all later items. The length if there is none. */
export function firstIndex<T>(items: readonly T[], isReached: (item: T) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isReached(items[middle]!)) high = middle;
    else low = middle + 1;
  }
  return low;
}
