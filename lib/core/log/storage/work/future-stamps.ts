/**
 * A job's delay counts from its stamp. But stamps never fall, so they lie in the future after the cluster's clock has gone
 * back, and all delayed jobs would wait until the clock has caught up. The owner therefore notes when it first saw such
 * stamps in a slot. A job was published no later than that, because a slot's new entries get higher stamps.
 */

import { firstIndex } from '../../../runtime/memory/sorted-list.js';

/** Notes within such an interval are merged, which makes a job late by at most this much. */
const INTERVAL_MS = 250;

export class FutureStamps {
  /** Invariant: both the stamps and the times rise. */
  readonly #seen: { readonly stamp: number; readonly time: number }[] = [];

  /** `stamp` is the slot's last one, and `time` is the cluster's. */
  note(stamp: number, time: number, delayMs: number): void {
    const seen = this.#seen;
    const last = seen.at(-1);
    if (last?.stamp === stamp && last.time <= time) return;
    // this also replaces the notes that are in the future themselves, because the clock has gone back again
    seen.length = firstIndex(seen, (note) => note.time >= time - (time % INTERVAL_MS));
    seen.push({ stamp, time });
    // one note is enough for all jobs whose delay is over
    seen.splice(0, firstIndex(seen, (note) => note.time + delayMs > time) - 1);
  }

  /** The cluster's time by which the slot had this stamp; infinity if it is later than all noted ones. */
  seenBy(stamp: number): number {
    return this.#seen[firstIndex(this.#seen, (note) => note.stamp >= stamp)]?.time ?? Number.POSITIVE_INFINITY;
  }
}
