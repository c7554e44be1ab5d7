/**
 * Remembers, in constant memory, which channels have lost messages because a node was full, so that an evicted channel
 * does not look new. It is a Bloom filter, so it has false positives but no false negatives. Each slot has its own part
 * of the filter, which is sent with the slot to new copies.
 */
import type { Slot } from '../../../wire/ids.js';
import { hash32 } from '../../../wire/slot.js';

/** With 4 MiB and a million names in a period, the false positive rate is 1 in 1,400. */
const BITS_PER_NAME = 3;
const SLOT_BYTES_MIN = 8;
const SLOT_BYTES_MAX = 16 * 1024;

export class EvictedNames {
  readonly #slotCount: number;
  /** A power of two, so that the parts of nodes with different amounts of memory can be merged. */
  readonly #slotBytes: number;
  /** The filters of the current and the previous period; null for a period in which nothing was evicted. */
  #filters: [Uint8Array | null, Uint8Array | null] = [null, null];
  #period: number | null = null;

  /** `bytes`: the size of the filter for one period. */
  constructor(bytes: number, slotCount: number) {
    this.#slotCount = slotCount;
    this.#slotBytes = Math.min(SLOT_BYTES_MAX, Math.max(SLOT_BYTES_MIN, 2 ** Math.floor(Math.log2(bytes / slotCount))));
  }

  add(slot: Slot, name: string): void {
    const filter = this.#filter(0);
    for (let i = 1; i <= BITS_PER_NAME; i++) {
      const hash = hash32(name, i);
      filter[this.#byteOf(slot, hash >>> 3)]! |= 1 << (hash & 7);
    }
  }

  has(slot: Slot, name: string): boolean {
    return this.#isIn(this.#filters[0], slot, name) || this.#isIn(this.#filters[1], slot, name);
  }

  /** Names are kept during the period in which they were added, and during the next. */
  setPeriod(period: number): void {
    if (this.#period !== null && period > this.#period) this.#filters = [null, this.#filters[0]];
    this.#period = period;
  }

  /** The slot's part of both filters, one after the other; undefined if it has no names. */
  partOf(slot: Slot): Uint8Array | undefined {
    if (this.#filters.every((filter) => filter === null)) return undefined;
    const start = this.#byteOf(slot, 0);
    const part = new Uint8Array(2 * this.#slotBytes);
    for (const [i, filter] of this.#filters.entries())
      if (filter !== null) part.set(filter.subarray(start, start + this.#slotBytes), i * this.#slotBytes);
    return part.some((byte) => byte !== 0) ? part : undefined;
  }

  /** Adds the names in another node's `partOf`. A smaller part is repeated, and a larger one is folded, so no name is lost. */
  merge(slot: Slot, part: Uint8Array): void {
    const length = part.length >> 1;
    for (const age of [0, 1] as const) {
      for (let i = 0; i < Math.max(length, this.#slotBytes); i++) {
        const byte = part[age * length + (i % length)] ?? 0;
        if (byte !== 0) this.#filter(age)[this.#byteOf(slot, i)]! |= byte;
      }
    }
  }

  #isIn(filter: Uint8Array | null, slot: Slot, name: string): boolean {
    if (filter === null) return false;
    for (let i = 1; i <= BITS_PER_NAME; i++) {
      const hash = hash32(name, i);
      if ((filter[this.#byteOf(slot, hash >>> 3)]! & (1 << (hash & 7))) === 0) return false;
    }
    return true;
  }

  #byteOf(slot: Slot, index: number): number {
    return (slot % this.#slotCount) * this.#slotBytes + (index % this.#slotBytes);
  }

  /** `age`: 0 for the current period, 1 for the previous one. */
  #filter(age: 0 | 1): Uint8Array {
    this.#filters[age] ??= new Uint8Array(this.#slotCount * this.#slotBytes);
    return this.#filters[age];
  }
}
