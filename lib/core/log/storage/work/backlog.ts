/** What a node knows of one group's unacknowledged messages: which they are, how much memory they take here, and how many were lost. */

import type { Slot } from '../../../../wire/ids.js';
import type { Hold } from '../../../../wire/peer/holds.js';
import type { ParentSlot } from '../log.js';

/**
 * A count of bytes. Added and removed entries change it immediately, but acknowledgements show only at the end of the
 * next recount.
 */
export class ByteTally {
  #bytes = 0;
  #recounted = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** `isRecounted`: the recount has already passed the entry's channel. */
  add(bytes: number, isRecounted: boolean): void {
    if (isRecounted) this.#recounted += bytes;
    this.#bytes = Math.max(0, this.#bytes + bytes);
  }

  beginRecount(): void {
    this.#recounted = 0;
  }

  addToRecount(bytes: number): void {
    this.#recounted += bytes;
  }

  endRecount(): void {
    this.#bytes = Math.max(0, this.#recounted);
  }
}

export class GroupBacklog {
  readonly tally = new ByteTally();
  #hold: Hold;
  /** Invariant: the same as `#hold.earlier`. */
  #earlier: ReadonlyMap<Slot, number>;
  /** See `delayTrimming`. */
  #delay: { readonly from: number; readonly until: number; readonly addedBytes: number } | null = null;
  #lost = 0;
  /**
   * The needed messages that this node has removed from slots for which it is a copy. The owner may still have them, so
   * they count as lost only if this node takes the slot over.
   */
  readonly #lostOnCopy = new Map<ParentSlot, { readonly count: number; readonly upTo: number }>();

  constructor(hold: Hold) {
    this.#hold = hold;
    this.#earlier = earlierOf(hold);
  }

  get hold(): Hold {
    return this.#hold;
  }

  setHold(hold: Hold): void {
    if (hold.earlier !== this.#hold.earlier) this.#earlier = earlierOf(hold);
    this.#hold = hold;
  }

  get isKept(): boolean {
    return this.#hold.mode !== 'abandoned';
  }

  get refuses(): boolean {
    return this.#hold.mode === 'refuse';
  }

  /** The group needs no entry with a lower stamp. */
  get oldestStamp(): number {
    return this.#hold.earlier[0]?.from ?? this.#hold.from;
  }

  /** The group needs the entries of its channels in this slot from this stamp on. */
  from(slot: Slot): number {
    return this.#earlier.get(slot) ?? this.#hold.from;
  }

  /** The stamp from which entries are exempt from their channel's limits. It equals `from`, except after `delayTrimming`. */
  untrimmedFrom(slot: Slot): number {
    const from = this.from(slot);
    return this.#delay === null || from > this.#delay.until ? from : Math.min(from, this.#delay.from);
  }

  /**
   * Keeps entries from the stamp `from` on until the group has passed `until`, without counting them as work. This
   * protects late entries, which the group still needs although its hold has passed their stamps. `addedBytes` is the
   * current `ChannelStore.addedBytes`.
   */
  delayTrimming(from: number, until: number, addedBytes: number): void {
    const earlier = this.#delay ?? { from, until, addedBytes };
    this.#delay = { ...earlier, from: Math.min(from, earlier.from), until: Math.max(until, earlier.until) };
  }

  /** Sets the end of a delay that began with an infinite `until`. */
  limitDelay(until: number): void {
    if (this.#delay?.until === Number.POSITIVE_INFINITY) this.#delay = { ...this.#delay, until };
  }

  /** Ends the delay if the group has passed its `until`, or if the delay began when the store's counter was below `addedBytes`. */
  expireDelay(addedBytes: number): void {
    if (this.#delay !== null && (this.oldestStamp > this.#delay.until || this.#delay.addedBytes < addedBytes))
      this.#delay = null;
  }

  /** The needed messages that this process has removed from slots that it serves. */
  get lost(): number {
    return this.#lost;
  }

  onLost(slot: ParentSlot, stamp: number): void {
    if (slot.isServed) return void this.#lost++;
    const { count = 0, upTo = 0 } = this.#lostOnCopy.get(slot) ?? {};
    this.#lostOnCopy.set(slot, { count: count + 1, upTo: Math.max(upTo, stamp) });
  }

  countLossesOfGainedSlots(): void {
    for (const [slot, { count, upTo }] of this.#lostOnCopy) {
      const isNeeded = upTo >= this.from(slot.number);
      if (isNeeded && slot.isServed) this.#lost += count;
      if (!isNeeded || slot.isServed) this.#lostOnCopy.delete(slot);
    }
  }

  onSlotDiscarded(slot: ParentSlot): void {
    this.#lostOnCopy.delete(slot);
  }
}

/** The backlogs of the groups that read a channel. It is valid while `Holds.epoch` is the same. */
export interface ChannelGroups {
  readonly epoch: number;
  readonly backlogs: readonly GroupBacklog[];
}

function earlierOf({ earlier }: Hold): Map<Slot, number> {
  return new Map(earlier.map(({ slot, from }) => [slot, from]));
}
