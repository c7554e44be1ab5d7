/** Discards the slots of which this node is no longer a holder, because it receives no deletions for them. */

import { COST, type Slices } from '../../runtime/slices.js';
import type { ClusterHealth } from '../health.js';
import type { SlotState } from '../storage/slot.js';
import type { ChannelStore } from '../storage/store.js';
import type { Copies } from './copies.js';
import { NO_BATCH } from './peer.js';

/** All slots are checked this many times within `formerHolderMs`. */
const CHECKS_PER_PERIOD = 5;

export class FormerSlots {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #health: ClusterHealth;
  readonly #slices: Slices;
  readonly #checkAll: () => void;
  #nextCheckAt = 0;
  /** Slots of which this node is not a holder, and since when they have received no entry. */
  readonly #quiet = new Map<SlotState, { readonly since: number; readonly lastStamp: number }>();
  #discarding: SlotState | null = null;

  /** `onDiscarded` is called after each round of checks in which slots were discarded. */
  constructor(store: ChannelStore, copies: Copies, health: ClusterHealth, slices: Slices, onDiscarded: () => void) {
    this.#store = store;
    this.#copies = copies;
    this.#health = health;
    this.#slices = slices;
    this.#checkAll = slices.backgroundJob(() => this.#checkInSteps(onDiscarded));
  }

  sweep(now: number): void {
    if (now < this.#nextCheckAt || !this.#copies.hasOtherMembers) return;
    this.#nextCheckAt = now + this.#store.options.formerHolderMs / CHECKS_PER_PERIOD;
    this.forgetClosedStamps();
    this.#checkAll();
  }

  /**
   * In a partition, this node may close stamps of a slot without having its entries. If it does not hold the slot
   * afterwards, it receives them only after a later failure. They must not count as late then, because readers have already
   * had a gap for the partition. Call it before the table changes.
   */
  forgetClosedStamps(): void {
    const { closed, faults } = this.#store;
    const { isMember, self } = this.#copies;
    if (!isMember) return;
    for (const slot of closed.slotsClosedBy(faults.stampOf({ kind: 'missed' })))
      if (!this.#copies.isHolder(self.id, slot)) closed.forget(slot);
  }

  /**
   * Discards the rest of a partly discarded slot. Call it before a table changes, a peer connects or entries arrive,
   * because peers still assume that this node has the removed entries, and would not send them again.
   */
  finishDiscarding(): void {
    const slot = this.#discarding;
    this.#discarding = null;
    if (slot === null || !this.#copies.hasHandedOver(slot)) return;
    this.#quiet.delete(slot);
    // refusing each log from its start resets the progress at the peers, which would otherwise never send the slot again
    const refused = slot.logs.map((log) => ({ ...log.held, heldUpTo: 0 }));
    for (const peer of this.#copies.peers)
      if (peer.isUp) peer.queueMessage({ type: 'confirm', batch: NO_BATCH, refused });
    this.#store.discardSlot(slot, this.#slices.now);
  }

  *#checkInSteps(onDiscarded: () => void): Generator<number, void> {
    let hasDiscarded = false;
    for (const slot of this.#store.slots) {
      yield COST.item;
      if (slot.logs.length === 0) continue;
      this.#copies.resetFormerHolders(slot);
      if (!this.#isDue(slot)) continue;
      yield* this.#discard(slot);
      hasDiscarded = true;
    }
    if (hasDiscarded) onDiscarded();
  }

  /** Removes the entries one by one, as retention would, and then the slot itself. */
  *#discard(slot: SlotState): Generator<number, void> {
    this.#discarding = slot;
    for (const channel of [...slot.activeChannels]) {
      while (this.#discarding === slot && channel.length > 0 && this.#copies.hasHandedOver(slot)) {
        this.#store.discardFirst(channel, this.#slices.now);
        yield COST.update;
      }
    }
    this.finishDiscarding();
    yield 10 * COST.channel;
  }

  /** Also updates `#quiet`. A slot that still gets entries is not due, because it is an extra copy, on which commits may depend. */
  #isDue(slot: SlotState): boolean {
    const { now } = this.#slices;
    if (this.#copies.isHolder(this.#copies.self.id, slot.number)) {
      this.#quiet.delete(slot);
      return false;
    }
    const { lastStamp } = slot;
    if (this.#quiet.get(slot)?.lastStamp !== lastStamp) this.#quiet.set(slot, { since: now, lastStamp });
    if (now - this.#quiet.get(slot)!.since < this.#store.options.formerHolderMs) return false;
    if (this.#health.hasAllEntries(now) && this.#copies.hasHandedOver(slot)) return true;
    this.#nextCheckAt = Math.min(this.#nextCheckAt, now + this.#store.options.syncIntervalMs);
    return false;
  }
}
