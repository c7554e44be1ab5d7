/**
 * A channel's gap takes the place of its last removed entry, so a reader passes the earlier ones before it gets the gap.
 * Meanwhile its position carries a *claim* in `via`, which names the stream and the owners that have found the gap.
 * Other owners may not find it, because a copy or a restarted node may still have the entries that the reader has passed.
 */

import { type PatternPlace, streamOf } from '../../../wire/position/pattern-position.js';
import { hash32 } from '../../../wire/slot.js';

/** Together they fill the 21 characters that a position has for the name of a stream. */
const LENGTHS = { stream: 15, owners: 6 } as const;

export class GapClaims {
  readonly #stream: string;
  /** The hash of the current owners; null before the first round. */
  #owners: string | null = null;
  #haveOwnersChanged = false;

  constructor(streamName: string) {
    this.#stream = streamName.slice(-LENGTHS.stream);
  }

  /** `ownership` identifies the table and the processes that have opened or rewound the stream's scans. */
  onOpened(ownership: string): void {
    const owners = hash32(ownership).toString(36).padStart(LENGTHS.owners, '0').slice(-LENGTHS.owners);
    this.#haveOwnersChanged ||= this.#owners !== null && this.#owners !== owners;
    this.#owners = owners;
  }

  /** The claim for a place before a gap. An item keeps the claim with which it was merged, because earlier owners may have found its gap. */
  claimAt(place: PatternPlace): string {
    return this.#isOwn(streamOf(place)) ? streamOf(place)! : `${this.#stream}${this.#owners}`;
  }

  /** Whether another stream owes a gap to the reader at this position. */
  isForeign(position: PatternPlace): boolean {
    const claim = streamOf(position);
    return claim !== undefined && !this.#isOwn(claim);
  }

  /** Whether this stream may lack a gap that the reader is owed. */
  mayLackGap(position: PatternPlace): boolean {
    if (!this.isForeign(position)) return false;
    return this.#haveOwnersChanged || streamOf(position)!.slice(-LENGTHS.owners) !== this.#owners;
  }

  #isOwn(claim: string | undefined): boolean {
    return claim?.slice(0, -LENGTHS.owners) === this.#stream;
  }
}
