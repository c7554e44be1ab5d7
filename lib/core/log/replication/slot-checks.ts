/**
 * Proves that this node has all entries of a slot, by asking every live peer what it holds. Working links do not prove
 * that, because a peer may be slow to send, and a former holder of the slot is sent nothing unless it asks.
 */
import type { Slot } from '../../../wire/ids.js';
import type { HeldLog } from '../../../wire/peer/replication.js';
import type { Table } from '../../cluster/table/table.js';
import { assert } from '../../runtime/errors.js';
import type { SlotState } from '../storage/slot.js';
import type { ChannelStore } from '../storage/store.js';
import type { Copies } from './copies.js';
import type { Peer } from './peer.js';

/** A peer whose answer or entries are missing is asked again after this time, at the earliest. */
const REPEAT_INTERVAL_MS = 500;

interface Check {
  readonly request: number;
  readonly beganAt: number;
  /** A new table voids the check, because a node that has left may have given its entries to one that had answered. */
  readonly iteration: Table['iteration'] | undefined;
  /** Only a peer's first answer counts, because logs keep growing. */
  readonly answers: Map<Peer, readonly HeldLog[]>;
  repeatAt: number;
}

export class SlotChecks {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #open = new WeakMap<SlotState, Check>();
  /** When the last successful check of each slot began. */
  readonly #completeAt = new WeakMap<SlotState, number>();

  constructor(store: ChannelStore, copies: Copies) {
    this.#store = store;
    this.#copies = copies;
  }

  /** Whether all entries that live peers held at the time `at` have arrived. If not, it asks for them, so call it again later. */
  confirm(slot: SlotState, at: number, now: number): boolean {
    assert(at <= now, 'a check that begins now ends the loop');
    while ((this.#completeAt.get(slot) ?? Number.NEGATIVE_INFINITY) < at) {
      const check = this.#findOrBegin(slot, now);
      const isAwaited = (peer: Peer): boolean => check.answers.get(peer)?.some((log) => this.#store.lacks(log)) ?? true;
      const awaited = this.#copies.livePeers().filter(isAwaited);
      if (awaited.length > 0) {
        if (now >= check.repeatAt) this.#ask(awaited, [slot.number], check, now);
        return false;
      }
      this.#open.delete(slot);
      this.#completeAt.set(slot, check.beganAt);
    }
    return true;
  }

  #findOrBegin(slot: SlotState, now: number): Check {
    const iteration = this.#copies.table?.iteration;
    const open = this.#open.get(slot);
    if (open !== undefined && open.iteration === iteration) return open;
    const check = { request: this.#copies.nextRequest(), beganAt: now, iteration, answers: new Map(), repeatAt: now };
    this.#open.set(slot, check);
    return check;
  }

  #ask(peers: readonly Peer[], slots: readonly Slot[], check: Check, now: number): void {
    check.repeatAt = now + REPEAT_INTERVAL_MS;
    const held = this.#store.heldOf(slots);
    for (const peer of peers) if (peer.isUp) peer.queueMessage({ type: 'ask', request: check.request, slots, held });
  }

  onInventory(peer: Peer, request: number, slots: readonly Slot[], held: readonly HeldLog[]): void {
    const slot = slots.length === 1 ? this.#store.findSlot(slots[0]!) : undefined;
    const check = slot && this.#open.get(slot);
    if (check?.request === request && !check.answers.has(peer)) check.answers.set(peer, held);
  }
}
