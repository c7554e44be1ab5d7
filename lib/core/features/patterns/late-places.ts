/**
 * On the reader's node: decides where a reader gets each late entry (late-entries.ts). The window has such an entry twice: at its own
 * place, and at a later one for readers that had passed the first before the entry arrived.
 *
 * A reader's horizon is a stamp. The reader gets the entries that were known by then at their own places, and the others at their later
 * places. The horizon rises as far as it can without hiding an entry that the reader is owed. Positions before it carry it.
 */

import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import type { LatePlace } from '../../../wire/peer/patterns.js';
import { comparePlaces, horizonOf, type PatternPlace } from '../../../wire/position/pattern-position.js';
import { RANKS, slotOfPlace } from './items.js';

const keyOf = ({ stamp, rank }: PatternPlace): string => `${stamp} ${rank}`;

export interface Horizon {
  readonly stamp: number;
  /** The last place at which the reader is owed an entry. After it the horizon may rise. */
  readonly lastOwed: PatternPlace | null;
}

export class LatePlaces {
  /** By the later place. */
  readonly #byPlace = new Map<string, LatePlace>();
  /** By an entry's own place, when it was first known. Two nodes may each have given it a later place. */
  readonly #knownAt = new Map<string, number>();
  /** No place here has a higher stamp. */
  #upTo = 0;

  /** Returns whether the entry is new to this stream. */
  add(late: LatePlace): boolean {
    const { own, place, knownAt } = late;
    const first = this.#knownAt.get(keyOf(own));
    // the own place of a rollback is only a bound, and may be that of an entry
    if (place.rank !== RANKS.rollback) this.#knownAt.set(keyOf(own), Math.min(first ?? knownAt, knownAt));
    if (knownAt < (this.#byPlace.get(keyOf(place))?.knownAt ?? Number.POSITIVE_INFINITY))
      this.#byPlace.set(keyOf(place), late);
    // the gap that precedes a late deletion
    const rankOfGap = slotOfPlace(place) + RANKS.notStored;
    if (place.rank === own.rank + RANKS.late) this.#byPlace.set(keyOf({ ...place, rank: rankOfGap }), late);
    this.#upTo = Math.max(this.#upTo, knownAt);
    return first === undefined && place.rank !== RANKS.rollback;
  }

  /** An owner of an earlier release does not say when an entry was known, so all readers get it at its later place. */
  addSuperseded(own: PatternPlace): void {
    if (!this.#knownAt.has(keyOf(own))) this.#knownAt.set(keyOf(own), Number.POSITIVE_INFINITY);
    this.#upTo = Math.max(this.#upTo, own.stamp);
  }

  /** The horizon with which a reader continues from this position. `knownUpTo`: all owners have sent what they knew by that stamp. */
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

  /** No reader of the stream is before this stamp. */
  trimBefore(stamp: number): void {
    if (stamp <= this.#upTo || this.#knownAt.size + this.#byPlace.size === 0) return;
    this.#byPlace.clear();
    this.#knownAt.clear();
  }
}
