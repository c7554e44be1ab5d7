/** How much a source reads at once. It outlives the connection, so that a failed read is retried with a smaller page. */

const PAGE_SIZE_MAX = 512;
/** A page stays below this even if all its entries are of the largest size. */
const PAGE_BYTES_MAX = 64 * 1024 * 1024;
const FIRST_SIZE = 32;
const QUICK_MS = 1_000;
const SLOW_MS = 3_000;

export class PageSize {
  readonly #sizeMax: number;
  #size = FIRST_SIZE;

  /** `messageSize` is only needed if the size counts entries. */
  constructor(messageSize = 1) {
    this.#sizeMax = Math.min(PAGE_SIZE_MAX, Math.floor(PAGE_BYTES_MAX / messageSize));
  }

  get size(): number {
    return this.#size;
  }

  /** `isFull`: whether a larger page would have had more. */
  async read<T>(read: (size: number) => Promise<T>, isFull: (page: T, size: number) => boolean): Promise<T> {
    const size = this.#size;
    const startedAt = performance.now();
    try {
      const page = await read(size);
      const tookMs = performance.now() - startedAt;
      if (tookMs > SLOW_MS) this.#size = Math.ceil(size / 2);
      else if (tookMs < QUICK_MS && isFull(page, size)) this.#size = Math.min(2 * size, this.#sizeMax);
      return page;
    } catch (error) {
      this.#size = Math.ceil(size / 8);
      throw error;
    }
  }
}
