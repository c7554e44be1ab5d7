/**
 * Collects the chunks of a stream, so that those which arrive together can share a message. After a pause, a chunk is
 * sent at once. Later ones wait until `BATCH_MS` have passed and the previous batch is stored.
 */
import { PUBLIC_LIMITS } from '../base/public-limits.js';

/** Twenty updates a second look like a steady flow of text. */
export const BATCH_MS = 50;
/** Text or bytes of this length always fit into a message. In JSON a character takes up to six bytes. */
export const FITTING_LENGTH_MAX = Math.floor(PUBLIC_LIMITS.dataBytesMax / 6) - 1;

export class Batcher<Chunk extends { readonly length: number }> {
  readonly #send: (chunks: Chunk[]) => Promise<unknown>;
  readonly #onIdle: (() => void) | undefined;
  readonly #waiting: Chunk[] = [];
  #length = 0;
  #lastSent: Promise<unknown> | undefined;
  #isIdle = true;

  /** `send` reports its own failures. A batch exceeds `FITTING_LENGTH_MAX` only if it has a single chunk. */
  constructor(send: (chunks: Chunk[]) => Promise<unknown>, onIdle?: () => void) {
    this.#send = send;
    this.#onIdle = onIdle;
  }

  /** A full batch does not wait, so the caller has to limit how many are in flight. */
  add(chunk: Chunk): void {
    // empty chunks count too, or any number of them could wait
    const length = chunk.length || 1;
    if (this.#length + length > FITTING_LENGTH_MAX) this.flush();
    this.#waiting.push(chunk);
    this.#length += length;
    if (this.#isIdle) void this.#sendUntilIdle();
  }

  /** Sends the waiting chunks now. */
  flush(): void {
    if (this.#waiting.length === 0) return;
    this.#length = 0;
    this.#lastSent = this.#send(this.#waiting.splice(0)).catch(() => undefined);
  }

  async #sendUntilIdle(): Promise<void> {
    this.#isIdle = false;
    while (this.#waiting.length > 0) {
      this.flush();
      await new Promise((resolve) => setTimeout(resolve, BATCH_MS));
      // a full batch may be sent during the wait
      for (let awaited: unknown; awaited !== this.#lastSent; await awaited) awaited = this.#lastSent;
    }
    this.#isIdle = true;
    this.#onIdle?.();
  }
}
