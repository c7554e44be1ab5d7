/** Hashes of the ids of messages that other nodes have streamed to this one, by which feeds recognise duplicates from a new owner. */

import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { RecentIds } from '../../runtime/memory/known-ids.js';
import type { Timers } from '../../runtime/timers.js';

/**
 * Time is divided into periods of this length. Two messages with one id are duplicates if they were stored in the same
 * period or in adjacent ones. They are then less than `idTtlMs` apart, which is within the time for which the owner
 * deduplicates ids.
 */
const PERIOD_MS = TIMEOUTS.idTtlMs / 2;

export class DeliveredIds {
  readonly #hashes = new RecentIds(LIMITS.deliveredIdsMax);
  #lastSeed = 0;

  constructor(timers: Timers) {
    timers.every(PERIOD_MS, () => this.#hashes.forgetEarlier());
  }

  /** `time`: when the message was stored. Its period is added to the hash, so that an id which is reused much later does not match. */
  add(hash: number, time: number): void {
    this.#hashes.add(hash + Math.floor(time / PERIOD_MS));
  }

  has(hash: number, time: number): boolean {
    const inPeriod = hash + Math.floor(time / PERIOD_MS);
    return this.#hashes.has(inPeriod) || this.#hashes.has(inPeriod - 1) || this.#hashes.has(inPeriod + 1);
  }

  /** A feed discards all its ids at once by hashing with a new seed. */
  newSeed(): number {
    return ++this.#lastSeed;
  }
}
