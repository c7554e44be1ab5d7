/**
 * If the clocks go back during a rollback, the cluster reuses the lost stamps. For example, a reader is at stamp 90,
 * the cluster is restored to 50, and new entries reach 100. The reader's position looks valid, but it would skip the
 * new entries from 51 to 90.
 *
 * Each possible rollback therefore starts an *epoch*, identified by a stamp, and later positions include that epoch. It
 * is stored in the field for the horizon (late-places.ts), which is unused once the reader has passed its horizon.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import { horizonOf, type PatternPlace, withEpoch } from '../../../wire/position/pattern-position.js';
import type { SharedNotes } from '../../log/faults/shared-notes.js';
import type { NoteParts } from './parts.js';

/**
 * How long positions include an epoch. This covers a clock that was set for any wrong time zone. It ends well before
 * the epoch's note expires, because the nodes do not all drop the note at the same moment.
 */
const EPOCH_STAMPS = 18 * 3_600_000 * STAMPS_PER_MS;

export class PositionEpochs {
  readonly #notes: SharedNotes;
  /** Caches each item's copy with the epoch. All readers must get the same object, so that it is encoded only once. */
  readonly #marked = new WeakMap<PatternItem, PatternItem>();

  constructor(parts: NoteParts) {
    this.#notes = parts.notes;
  }

  /** Call it just before recording the gap for a rollback. Readers whose positions are before the epoch get that gap. */
  begin(): void {
    const stamp = this.#notes.takeStamp();
    this.#notes.raise({ kind: 'epoch', at: stamp }, stamp);
  }

  /** Whether the position was issued before a rollback, and lies in the range of stamps that are being reused. */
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
    return this.#notes.ofKind('epoch').map(({ stamp }) => stamp);
  }
}

/** The epoch that the place should include but does not; 0 if there is none. A place whose horizon is still ahead needs no epoch. */
function missingEpoch(place: PatternPlace, epochs: readonly number[]): number {
  let latest = 0;
  for (const epoch of epochs) if (epoch < place.stamp && epoch > latest) latest = epoch;
  if (latest === 0 || place.stamp > latest + EPOCH_STAMPS) return 0;
  const horizon = horizonOf(place);
  return horizon === latest || horizon >= place.stamp ? 0 : latest;
}
