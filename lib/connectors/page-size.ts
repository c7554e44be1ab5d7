/** How much a source reads at once. It outlives the connection, so that a failed read is retried with a smaller page. */

const PAGE_SIZE_MAX = 512;
const FIRST_SIZE = 32;
const QUICK_MS = 1_000;
const SLOW_MS = 3_000;

export class PageSize {
  #size = FIRST_SIZE;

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
      else if (tookMs < QUICK_MS && isFull(page, size)) this.#size = Math.min(2 * size, PAGE_SIZE_MAX);
      return page;
    } catch (error) {
      this.#size = Math.ceil(size / 8);
      throw error;
    }
  }
}
