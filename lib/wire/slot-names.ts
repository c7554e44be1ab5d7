/** Names of internal channels that have to be in a certain slot. */

import type { Slot } from './ids.js';
import { finish, mixBlock } from './slot.js';

/** Four of the 64 characters from `0` to `o` end a name. With 65,536 slots, 256 of these endings fit each slot on average. */
const ENDINGS = 64 ** 4;

/**
 * Extends an ASCII prefix to a name that belongs to a given slot. The prefix is padded to whole blocks, so that trying an
 * ending takes only a few multiplications. Each slot gets the first ending that fits, so all nodes find the same name.
 */
export class SlotNames {
  readonly #prefix: string;
  /** The hash of the prefix, before `finish`. */
  readonly #hash: number;
  /** By slot: the ending as a block, or 0 if none has been found yet. */
  readonly #endings: Int32Array;
  readonly #names = new Map<Slot, string>();
  #tried = 0;

  constructor(prefix: string, slots: number) {
    this.#prefix = prefix.padEnd(4 * Math.ceil(prefix.length / 4));
    this.#endings = new Int32Array(slots);
    const bytes = new DataView(new TextEncoder().encode(this.#prefix).buffer);
    let hash = 0;
    for (let at = 0; at < bytes.byteLength; at += 4) hash = mixBlock(hash, bytes.getInt32(at, /* littleEndian */ true));
    this.#hash = hash;
  }

  of(slot: Slot): string {
    return this.#names.get(slot) ?? this.#names.set(slot, this.#find(slot)).get(slot)!;
  }

  #find(slot: Slot): string {
    const endings = this.#endings;
    for (; endings[slot] === 0 && this.#tried < ENDINGS; this.#tried++) {
      const n = this.#tried;
      const block = 0x30303030 + ((n & 63) | ((n << 2) & 0x3f00) | ((n << 4) & 0x3f0000) | ((n << 6) & 0x3f000000));
      endings[finish(mixBlock(this.#hash, block), 0, this.#prefix.length + 4) & (endings.length - 1)] ||= block;
    }
    const block = endings[slot]!;
    return this.#prefix + String.fromCharCode(block & 255, (block >> 8) & 255, (block >> 16) & 255, block >> 24);
  }
}
