/**
 * If the clocks go back during a rollback, the cluster uses the lost stamps again, so a stamp alone does not show that a position is
 * from before the rollback. Each possible rollback therefore begins an epoch, which is a stamp too, and later positions name it.
 * It takes the place of their horizon, which has no other effect once a reader has passed it.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import { WIRE_WITH_LATE_PLACES } from '../../../wire/peer/patterns.js';
import { horizonOf, type PatternPlace, withEpoch } from '../../../wire/position/pattern-position.js';
import type { NoteParts, PatternNotes } from './notes.js';

/** `epoch <stamp>` */
const EPOCH = 'epoch';
/** This covers a clock in any wrong time zone, and ends well before the nodes drop the note, which they do not do in step. */
const EPOCH_STAMPS = 18 * 3_600_000 * STAMPS_PER_MS;

export class PositionEpochs {
  readonly #parts: NoteParts;
  readonly #notes: PatternNotes;
  /** Readers must get the same object for an item, so that it is encoded once. */
  readonly #marked = new WeakMap<PatternItem, PatternItem>();

  constructor(parts: NoteParts, notes: PatternNotes) {
    this.#parts = parts;
    this.#notes = notes;
  }

  /** Call it just before the gap of a rollback is noted. That gap reaches the positions before the epoch. */
  begin(owners: readonly NodeId[]): void {
    const { self, network } = this.#parts;
    // an earlier release would give out positions without the epoch
    if (owners.some((id) => id !== self && (network.wireOf(id) ?? 0) < WIRE_WITH_LATE_PLACES)) return;
    const stamp = this.#notes.takeStamp();
    this.#notes.raise(`${EPOCH} ${stamp}`, stamp);
  }

  /** Whether the position was given out in a time that a rollback has undone. */
  isUndone(position: PatternPlace): boolean {
    return missingEpoch(position, this.#epochs) > 0;
  }

  mark<P extends PatternPlace>(place: P): P {
    const epoch = missingEpoch(place, this.#epochs);
    return epoch === 0 ? place : withEpoch(place, epoch);
  }

  /** Like `mark`, for items that several readers may get. */
  markShared(items: readonly PatternItem[]): readonly PatternItem[] {
    const epochs = this.#epochs;
    if (epochs.length === 0) return items;
    return items.map((item) => {
      const known = this.#marked.get(item) ?? item;
      const epoch = missingEpoch(known, epochs);
      if (epoch === 0) return known;
      const marked = withEpoch(item, epoch);
      this.#marked.set(item, marked);
      return marked;
    });
  }

  get #epochs(): number[] {
    return this.#notes.ofKind(EPOCH).map(([, stamp]) => stamp);
  }
}

/** The epoch that the place should name but does not; 0 if there is none. A horizon that is still ahead stands in for it. */
function missingEpoch(place: PatternPlace, epochs: readonly number[]): number {
  let latest = 0;
  for (const epoch of epochs) if (epoch < place.stamp && epoch > latest) latest = epoch;
  if (latest === 0 || place.stamp > latest + EPOCH_STAMPS) return 0;
  const horizon = horizonOf(place);
  return horizon === latest || horizon >= place.stamp ? 0 : latest;
}
