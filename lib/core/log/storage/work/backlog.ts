/** What a node knows of one group's unacknowledged messages: which they are, how much memory they take here, and how many were lost. */

import type { Slot } from '../../../../wire/ids.js';
import type { Hold } from '../../../../wire/peer/holds.js';
import type { ParentSlot } from '../log.js';

/** Bytes that follow each added or removed entry at once, but acknowledgements only at the end of a recount. */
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
  /** What this node has removed as a copy. The owner may still have it, so it only counts if this node takes the slot over. */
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

  /** Like `from`, for the entries that the limits of their channels do not remove. */
  untrimmedFrom(slot: Slot): number {
    const from = this.from(slot);
    return this.#delay === null || from > this.#delay.until ? from : Math.min(from, this.#delay.from);
  }

  /**
   * A late entry has a stamp that the hold has passed, but the group gets it at a later place. So entries from the stamp `from` on are
   * not trimmed until the group has passed `until`. They do not count as work. `addedBytes` is that of the store.
   */
  delayTrimming(from: number, until: number, addedBytes: number): void {
    const earlier = this.#delay ?? { from, until, addedBytes };
    this.#delay = { ...earlier, from: Math.min(from, earlier.from), until: Math.max(until, earlier.until) };
  }

  /** Ends the delay if the group has passed it, or if it began before the store had added this many bytes. */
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
