/**
 * Records which copies of slots are incomplete, on this node and on its peers. A copy is incomplete if its node has
 * evicted entries of the slot, or has filled it from a node that had. Unlike retention, eviction says nothing about the
 * other copies, so they may still have these entries (../replication/refill.ts).
 */

import type { Slot } from '../../../wire/ids.js';
import type { Shortfall } from '../../../wire/peer/push.js';
import type { Replica } from './log.js';

/** Slots that have become incomplete, and slots that no longer are. */
export interface ShortfallChanges {
  readonly added: readonly Slot[];
  readonly removed: readonly Slot[];
}

export class Shortfalls {
  readonly #own = new Map<Slot, Shortfall>();
  /** The slots that have entered or left `#own` since the last `takeChanges`. */
  readonly #changed = new Set<Slot>();
  readonly #ofPeers = new WeakMap<Replica, Set<Slot>>();

  get own(): ReadonlyMap<Slot, Shortfall> {
    return this.#own;
  }

  add(shortfall: Shortfall): void {
    const known = this.#own.get(shortfall.slot) ?? shortfall;
    if (known === shortfall) this.#changed.add(shortfall.slot);
    const newest = known.stamp > shortfall.stamp ? known : shortfall;
    const forgottenStamp = Math.max(known.forgottenStamp, shortfall.forgottenStamp);
    this.#own.set(shortfall.slot, newest.forgottenStamp === forgottenStamp ? newest : { ...newest, forgottenStamp });
  }

  remove(slot: Slot): void {
    if (this.#own.delete(slot)) this.#changed.add(slot);
  }

  /** Retention has removed the entries before this stamp from all copies, except in the slots that `lacksJobs`. */
  expireBefore(oldestKept: number, lacksJobs: (slot: Slot) => boolean): void {
    for (const { slot, stamp } of this.#own.values()) if (stamp < oldestKept && !lacksJobs(slot)) this.remove(slot);
  }

  /** The highest `forgottenStamp` of any slot. */
  get forgottenStamp(): number {
    let highest = 0;
    for (const { forgottenStamp } of this.#own.values()) highest = Math.max(highest, forgottenStamp);
    return highest;
  }

  get hasChanges(): boolean {
    return this.#changed.size > 0;
  }

  takeChanges(): ShortfallChanges {
    const slots = [...this.#changed];
    this.#changed.clear();
    return {
      added: slots.filter((slot) => this.#own.has(slot)),
      removed: slots.filter((slot) => !this.#own.has(slot)),
    };
  }

  // what peers have announced on their current links

  onPeerUp(peer: Replica): void {
    this.#ofPeers.delete(peer);
  }

  onAnnounced(peer: Replica, { added, removed }: ShortfallChanges): void {
    const slots = this.#ofPeers.get(peer) ?? new Set();
    for (const slot of added) slots.add(slot);
    for (const slot of removed) slots.delete(slot);
    this.#ofPeers.set(peer, slots);
  }

  isIncompleteOn(peer: Replica, slot: Slot): boolean {
    return this.#ofPeers.get(peer)?.has(slot) ?? false;
  }

  /** Whether the peer is known to have no incomplete slot at all. */
  isWhole(peer: Replica): boolean {
    return peer.isUp && !this.#ofPeers.get(peer)?.size;
  }
}
