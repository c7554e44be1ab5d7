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

/**
 * Keeps entries from the stamp `from` on until the group has passed `until`, without counting them as work. This
 * protects late entries, which the group still needs although its hold has passed their stamps.
 */
interface Delay {
  readonly from: number;
  readonly until: number;
  /** `ChannelStore.addedBytes` when the delay began. */
  readonly addedBytes: number;
  /**
   * After a failure, `until` is infinite up to this time of the monotonic clock. Stamps cannot measure the wait, because
   * they jump or slow down when a clock is set. Null for late entries that have arrived, which share one delay.
   */
  readonly waitEndsAt: number | null;
}

/** Beyond this number, a failure extends the newest delay. The older ones still end, and make room. */
const DELAYS_MAX = 32;

export class GroupBacklog {
  readonly tally = new ByteTally();
  #hold: Hold;
  /** Invariant: the same as `#hold.earlier`. */
  #earlier: ReadonlyMap<Slot, number>;
  /** Each ends on its own, or a series of failures would keep everything since the first. */
  #delays: Delay[] = [];
  #lost = 0;
  #droppedDeadLetters = 0;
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

  /** Whether this newer hold needs entries that only a `Delay` has kept so far, as after a recheck. */
  reclaimsDelayed({ from, earlier }: Hold): boolean {
    if (this.#delays.length === 0) return false;
    return from < this.#hold.from || earlier.some((one) => one.from < this.from(one.slot));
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

  /** The stamp from which entries are exempt from their channel's limits. It equals `from`, except during a `Delay`. */
  untrimmedFrom(slot: Slot): number {
    const from = this.from(slot);
    let untrimmed = from;
    for (const delay of this.#delays) if (from <= delay.until) untrimmed = Math.min(untrimmed, delay.from);
    return untrimmed;
  }

  /** Begins a `Delay` for a late entry that has arrived. */
  delayTrimming(from: number, until: number, addedBytes: number): void {
    const index = this.#delays.findIndex(({ waitEndsAt }) => waitEndsAt === null);
    this.#addDelay({ from, until, addedBytes, waitEndsAt: null }, index);
  }

  /** Begins a `Delay` for the late entries that may follow a failure. */
  awaitLateEntries(from: number, waitEndsAt: number, addedBytes: number): void {
    const index = this.#delays.length < DELAYS_MAX ? -1 : this.#delays.length - 1;
    this.#addDelay({ from, until: Number.POSITIVE_INFINITY, addedBytes, waitEndsAt }, index);
  }

  /** Merges it with the delay at `index`, unless that is -1. */
  #addDelay(delay: Delay, index: number): void {
    if (index === -1) return void this.#delays.push(delay);
    const earlier = this.#delays[index]!;
    const [from, until] = [Math.min(earlier.from, delay.from), Math.max(earlier.until, delay.until)];
    this.#delays[index] = { ...delay, from, until, addedBytes: earlier.addedBytes };
  }

  /** Sets `until` for the delays whose wait is over. */
  limitDelays(now: number, stampAfter: (time: number) => number): void {
    for (const [i, delay] of this.#delays.entries())
      if (delay.until === Number.POSITIVE_INFINITY && delay.waitEndsAt !== null && now >= delay.waitEndsAt)
        this.#delays[i] = { ...delay, until: stampAfter(delay.waitEndsAt) };
  }

  /** Ends the delays that the group has passed. Ends all if another began when the store's counter was below `addedBytes`. */
  expireDelays(addedBytes: number): void {
    const left = this.#delays.filter(({ until }) => this.oldestStamp <= until);
    this.#delays = left.some((delay) => delay.addedBytes < addedBytes) ? [] : left;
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

  /** The group's dead letters that this process has removed while it served their channel. */
  get droppedDeadLetters(): number {
    return this.#droppedDeadLetters;
  }

  onDeadLetterDropped(): void {
    this.#droppedDeadLetters++;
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
