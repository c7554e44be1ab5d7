/**
 * On an owner that returns: gives groups the jobs that they have passed while all holders of a slot were away. The node
 * that served such a slot meanwhile is no holder, so it never receives these jobs, and cannot place them as late
 * entries. This node places them instead.
 */

import type { NodeId, Slot } from '../../../wire/ids.js';
import type { Hold } from '../../../wire/peer/holds.js';
import type { Channel } from '../../log/storage/channel.js';
import { RECORDS_MAX } from './late-entries.js';
import type { NoteParts } from './parts.js';

/** Older holds only cause more repeats, so they need not be copied for each closed stamp. */
const REMEMBER_EVERY_MS = 1_000;
/** A deep backlog must leave room for the records of other late entries. */
const PLACED_MAX = RECORDS_MAX / 2;

export class StrandedJobs {
  readonly #parts: NoteParts;
  /** By group, the holds from before the absence. Those that this node receives on its return have passed the jobs. */
  #holds = new Map<string, Hold>();
  /** A group that is not in `#holds` was created after this stamp. */
  #rememberedStamp = 0;
  #rememberedAt = Number.NEGATIVE_INFINITY;
  /** The members without which this node has served readers since it remembered the holds. */
  readonly #otherSide = new Set<NodeId>();
  #isDue = false;

  constructor(parts: NoteParts) {
    this.#parts = parts;
  }

  /** Call it after the journal has been read, with the last stamp that it has as closed. */
  onRestored(stamp: number): void {
    this.#rememberHolds(stamp);
  }

  /** This node has closed the stamp for a reader. */
  onClosed(stamp: number, now: number): void {
    const { awaitedMembers } = this.#parts.channels.health;
    for (const id of awaitedMembers) this.#otherSide.add(id);
    if (this.#isDue || awaitedMembers.length > 0 || now - this.#rememberedAt < REMEMBER_EVERY_MS) return;
    this.#otherSide.clear();
    this.#rememberHolds(stamp);
    this.#rememberedAt = now;
  }

  #rememberHolds(stamp: number): void {
    this.#holds = new Map([...this.#parts.channels.store.holds.backlogs].map(({ hold }) => [hold.group, hold]));
    this.#rememberedStamp = stamp;
  }

  /** Readers have continued without this node, and its witnesses may not recognise all its late entries. */
  onReturn(): void {
    this.#isDue = true;
  }

  /** Call it after a stamp has been closed under the table with these owners. */
  placeIfDue(owners: readonly NodeId[], now: number): void {
    // the notes about the absence may arrive before the table has the other side again
    if (!this.#isDue || owners.every((id) => this.#wasAway(id))) return;
    this.#isDue = false;
    const { store } = this.#parts.channels;
    if (!store.holds.hasGroups) return;
    let placed = 0;
    for (const slot of store.slots) {
      const channels = slot.isServed ? [...slot.channels].filter((one) => one.lastStamp >= this.#neededFrom(one)) : [];
      if (channels.length === 0 || this.#isWitnessHolderOf(slot.number)) continue;
      for (const channel of channels)
        for (const address of store.entries.between(channel, this.#neededFrom(channel), channel.lastStamp)) {
          if (++placed > PLACED_MAX) return;
          store.lateArrivals.onReceived(channel, address, store.entries.stampOf(address), now);
        }
    }
  }

  /** Whether the node is this one, or was away with it. */
  #wasAway(node: NodeId): boolean {
    const { self, notes } = this.#parts;
    if (node === self) return true;
    return !this.#otherSide.has(node) && notes.stampOf({ kind: 'passed', node }) > this.#rememberedStamp;
  }

  /** Whether the node that served the slot during the absence receives its entries now. */
  #isWitnessHolderOf(slot: Slot): boolean {
    const { table } = this.#parts.placement;
    const witness = table.orderOf(slot).find((id) => !this.#wasAway(id));
    return witness !== undefined && table.holdersOf(slot).includes(witness);
  }

  /** The stamp from which groups needed the channel's entries before the absence; infinity if no group reads it. */
  #neededFrom(channel: Channel): number {
    const stamps = this.#parts.channels.store.holds.of(channel).map(({ hold: { group } }) => {
      const hold = this.#holds.get(group);
      if (hold === undefined) return this.#rememberedStamp;
      return hold.earlier.find(({ slot }) => slot === channel.slot.number)?.from ?? hold.from;
    });
    return Math.min(...stamps);
  }
}
