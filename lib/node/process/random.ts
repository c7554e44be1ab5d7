/** Random numbers from node:crypto. They are fetched in blocks, so that a call takes tens of nanoseconds, not a microsecond. */
import { randomFillSync } from 'node:crypto';
import type { Random } from '../../core/runtime/random.js';

const BLOCK_BYTES = 4_096;

export class CryptoRandom implements Random {
  readonly #block = Buffer.allocUnsafe(BLOCK_BYTES);
  #usedBytes = BLOCK_BYTES;

  next(): number {
    const at = this.#take(8);
    // 26 + 27 bits, which a double holds exactly
    const high = this.#block.readUInt32LE(at) >>> 6;
    const low = this.#block.readUInt32LE(at + 4) >>> 5;
    return (high * 2 ** 27 + low) / 2 ** 53;
  }

  below(limit: number): number {
    return Math.floor(this.next() * limit);
  }

  name(bytes: number): string {
    const at = this.#take(bytes);
    return this.#block.toString('base64url', at, at + bytes);
  }

  /** Returns the offset of unused bytes in the block. */
  #take(bytes: number): number {
    if (this.#usedBytes + bytes > BLOCK_BYTES) {
      randomFillSync(this.#block);
      this.#usedBytes = 0;
    }
    const at = this.#usedBytes;
    this.#usedBytes += bytes;
    return at;
  }
}
