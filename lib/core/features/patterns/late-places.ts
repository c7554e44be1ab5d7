/**
 * On the reader's node: decides where a reader gets each late entry (late-entries.ts). The window has such an entry
 * twice: at its original (`own`) place, and at a later place. Each reader must get exactly one of the two.
 *
 * A stamp called the reader's *horizon* decides which. Entries that were known by that stamp come at their own places,
 * and all others at their later places. The horizon rises as far as it can without hiding an entry that the reader
 * still needs. The reader's position includes the horizon until the reader has passed it.
 *
 * For example, an entry with stamp 20 arrives at 50. A reader at 30 gets the entry at 50. A reader at 10 is given the
 * horizon 50, so it gets the entry at 20 and skips it at 50.
 */

import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import type { LatePlace } from '../../../wire/peer/patterns.js';
import { comparePlaces, horizonOf, type PatternPlace } from '../../../wire/position/pattern-position.js';
import { RANKS, slotOfPlace } from './items.js';

const keyOf = ({ stamp, rank }: PatternPlace): string => `${stamp} ${rank}`;

export interface Horizon {
  readonly stamp: number;
  /**
   * The last of the later places at which the reader still has to get an entry. The horizon may rise once the reader
   * has passed it.
   */
  readonly lastOwed: PatternPlace | null;
}

export class LatePlaces {
  /** By the later place. */
  readonly #byPlace = new Map<string, LatePlace>();
  /** When each entry first became known, keyed by its own place. Two nodes may each have given the same entry a later place. */
  readonly #knownAt = new Map<string, number>();
  /** An upper bound on the stamps of all places in the two maps. */
  #upTo = 0;

  get upTo(): number {
    return this.#upTo;
  }

  /** Returns whether the entry is new to this stream. */
  add(late: LatePlace): boolean {
    const { own, place, knownAt } = late;
    const first = this.#knownAt.get(keyOf(own));
    // a rollback's `own` place only marks where the rollback begins, and must not hide a real entry at that place
    if (place.rank !== RANKS.rollback) this.#knownAt.set(keyOf(own), Math.min(first ?? knownAt, knownAt));
    if (knownAt < (this.#byPlace.get(keyOf(place))?.knownAt ?? Number.POSITIVE_INFINITY))
      this.#byPlace.set(keyOf(place), late);
    // a late deletion is preceded by a gap, which must be shown or hidden together with it
    const rankOfGap = slotOfPlace(place) + RANKS.notStored;
    if (place.rank === own.rank + RANKS.late) this.#byPlace.set(keyOf({ ...place, rank: rankOfGap }), late);
    this.#upTo = Math.max(this.#upTo, knownAt);
    return first === undefined && place.rank !== RANKS.rollback;
  }

  /** The horizon with which a reader continues from this position. All owners have reported the late entries known by `knownUpTo`. */
  horizonAt(position: PatternPlace, knownUpTo: number): Horizon {
    let stamp = horizonOf(position);
    let lastOwed: PatternPlace | null = null;
    if (position.stamp > this.#upTo) return { stamp, lastOwed };
    const ahead: number[] = [];
    let limit = knownUpTo;
    for (const { own, place, knownAt } of this.#byPlace.values()) {
      if (comparePlaces(own, position) > 0) ahead.push(knownAt);
      else if (knownAt > stamp && comparePlaces(place, position) > 0) {
        limit = Math.min(limit, knownAt - 1);
        if (lastOwed === null || comparePlaces(place, lastOwed) > 0) lastOwed = place;
      }
    }
    for (const knownAt of ahead) if (knownAt <= limit) stamp = Math.max(stamp, knownAt);
    return { stamp, lastOwed };
  }

  /** Whether a reader with this horizon gets the item at its other place instead. */
  hides(item: PatternItem, horizon: number): boolean {
    if (item.stamp > this.#upTo) return false;
    const late = this.#byPlace.get(keyOf(item));
    if (late !== undefined && late.knownAt <= horizon) return true;
    return (this.#knownAt.get(keyOf(item)) ?? 0) > horizon;
  }

  /** Call it when no reader of the stream is before this stamp any more. */
  trimBefore(stamp: number): void {
    if (stamp <= this.#upTo || this.#knownAt.size + this.#byPlace.size === 0) return;
    this.#byPlace.clear();
    this.#knownAt.clear();
  }
}
