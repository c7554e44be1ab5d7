/**
 * The hashes (known-ids.ts) of the ids that retention has recently removed from each slot. A copy that never got those
 * messages gets their ids instead. Otherwise, once it is the owner, it would store a retry of one as a new message.
 */

import { LIMITS } from '../../../base/limits.js';
import type { Slot } from '../../../wire/ids.js';

export class RemovedIdsBySlot {
  /** Hashes that were added since the last call of `forgetEarlier`, and those between the last two calls. */
  #latest = new Map<Slot, number[]>();
  #earlier = new Map<Slot, number[]>();
  #added = 0;

  add(slot: Slot, hash: number): void {
    const hashes = this.#latest.get(slot);
    if (hashes === undefined) this.#latest.set(slot, [hash]);
    else {
      hashes.push(hash);
      if (hashes.length >= 2 * LIMITS.removedIdsCopiedMax) hashes.splice(0, LIMITS.removedIdsCopiedMax);
    }
    this.#onAdded(1);
  }

  addAll(slot: Slot, hashes: readonly number[]): void {
    this.#latest.set(slot, (this.#latest.get(slot)?.concat(hashes) ?? hashes).slice(-LIMITS.removedIdsCopiedMax));
    this.#onAdded(hashes.length);
  }

  #onAdded(count: number): void {
    this.#added += count;
    if (this.#added >= LIMITS.removedIdsMax) this.forgetEarlier();
  }

  hasSlot(slot: Slot): boolean {
    return this.#latest.has(slot) || this.#earlier.has(slot);
  }

  /** Searches the slot's hashes one by one. */
  has(slot: Slot, hash: number): boolean {
    return this.#latest.get(slot)?.includes(hash) === true || this.#earlier.get(slot)?.includes(hash) === true;
  }

  latest(slot: Slot, count: number): readonly number[] {
    const wanted = Math.min(count, LIMITS.removedIdsCopiedMax);
    const latest = this.#latest.get(slot) ?? [];
    return (latest.length >= wanted ? latest : (this.#earlier.get(slot) ?? []).concat(latest)).slice(-wanted);
  }

  /** Forgets the hashes that were added before the previous call. */
  forgetEarlier(): void {
    this.#earlier = this.#latest;
    this.#latest = new Map();
    this.#added = 0;
  }
}
