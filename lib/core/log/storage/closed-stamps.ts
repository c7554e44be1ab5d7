/**
 * A node closes a stamp when it tells readers of a pattern that they have all entries of its slots up to there. From
 * then on it gives new entries higher stamps, and an entry with a lower one that still arrives is late
 * (docs/design/patterns.md). For example, after stamp 100 is closed, a former owner returns with an entry stamped 90.
 * Readers continue from 100, so they would miss it unless it were reported as late.
 */

import type { Slot } from '../../../wire/ids.js';

/** A wrong clock can put stamps into the future, but a stamp more than ten years ahead can only come from a faulty peer. */
export const STAMPS_AHEAD_MS_MAX = 10 * 365 * 86_400_000;

export class ClosedStamps {
  readonly #slotCount: number;
  /** Invariant: it never falls, and no closed stamp is higher. */
  #floor = 0;
  #highestStored = 0;
  /** The last closed stamp, and the slots that this node owned then. */
  #latest: { stamp: number; readonly iteration: string; readonly owned: Set<Slot> } | null = null;
  /** By slot, the last stamp that was closed under an earlier table. Null until a stamp is closed. */
  #earlier: Float64Array | null = null;
  /** See `assumeClosed`; 0 once it is confirmed. */
  #assumed = 0;

  constructor(slotCount: number) {
    this.#slotCount = slotCount;
  }

  /** New entries get higher stamps than this. */
  get floor(): number {
    return this.#floor;
  }

  raiseFloor(stamp: number): void {
    if (stamp > this.#floor) this.#floor = stamp;
  }

  get highestStored(): number {
    return this.#highestStored;
  }

  onStored(stamp: number): void {
    if (stamp > this.#highestStored) this.#highestStored = stamp;
  }

  /** A stamp for something that is not stored. It is at least `stamp`, and lies between those of earlier and later entries. */
  take(stamp: number): number {
    this.#floor = Math.max(stamp, this.#floor + 1, this.#highestStored + 1);
    return this.#floor;
  }

  /** Closes `stamp`, or a higher one that covers all entries so far, and returns it. `owned` lists the slots of this `iteration`. */
  close(stamp: number, iteration: string, owned: () => readonly Slot[]): number {
    this.raiseFloor(Math.max(stamp, this.#highestStored));
    if (this.#latest?.iteration !== iteration) {
      this.#earlier ??= new Float64Array(this.#slotCount);
      for (const slot of this.#latest?.owned ?? []) this.#earlier[slot] = this.#latest!.stamp;
      this.#latest = { stamp: 0, iteration, owned: new Set(owned()) };
    }
    this.#latest.stamp = this.#floor;
    return this.#floor;
  }

  /** The last stamp that this node has closed while it owned the slot; 0 if it never has. */
  of(slot: Slot): number {
    if (this.#latest === null) return this.#earlier?.[slot] ?? this.#assumed;
    return this.#latest.owned.has(slot) ? this.#latest.stamp : (this.#earlier![slot] ?? 0);
  }

  /**
   * Call it with the last stamp that this node closed before its restart. The stamp applies to all slots until
   * `confirmAssumed` says which ones the node owned.
   */
  assumeClosed(stamp: number): void {
    this.#assumed = stamp;
  }

  get isAssumed(): boolean {
    return this.#assumed > 0;
  }

  /** Call it before the first `close`. */
  confirmAssumed(owned: readonly Slot[]): void {
    this.#earlier = new Float64Array(this.#slotCount);
    for (const slot of owned) this.#earlier[slot] = this.#assumed;
    this.#assumed = 0;
  }

  /** The slots for which this node has closed a stamp, but none after this one. */
  *slotsClosedBy(stamp: number): Generator<Slot> {
    if (this.#earlier === null || stamp === 0) return;
    for (let slot = 0; slot < this.#slotCount; slot++) if (this.of(slot) > 0 && this.of(slot) <= stamp) yield slot;
  }

  /** This node has given the slot up, so entries that it receives again do not count as late. */
  forget(slot: Slot): void {
    this.#latest?.owned.delete(slot);
    if (this.#earlier !== null) this.#earlier[slot] = 0;
  }
}
