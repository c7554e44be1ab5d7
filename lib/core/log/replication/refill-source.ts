/** Sends a whole slot, one step for each request, to a peer whose copy is incomplete (refill.ts). */

import type { Slot } from '../../../wire/ids.js';
import { splitIfOversized } from '../../../wire/peer/push.js';
import type { ReplicationMessage } from '../../../wire/peer/replication.js';
import { Pieces } from '../../runtime/memory/pieces.js';
import { CHANNEL_BYTES } from '../storage/channel.js';
import type { SlotState } from '../storage/slot.js';
import type { ChannelStore } from '../storage/store.js';
import type { Copies } from './copies.js';
import { Peer } from './peer.js';
import { COPY_STEP_BYTES, copySlot } from './slot-copy.js';

/** Either side gives a refill up if the other is silent for this long. */
export const REFILL_TIMEOUT_MS = 5_000;
const TRANSFERS_MAX = 1_024;

export type RefillAsk = Extract<ReplicationMessage, { type: 'refill-ask' }>;
export type RefillStep = Extract<ReplicationMessage, { type: 'refill-step' }>;

interface Transfer {
  readonly slot: SlotState;
  /** A stand-in for a peer that has nothing, for which the logs record the progress. */
  readonly copy: Peer;
  expiresAt: number;
}

export class RefillSource {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  /** By `nameOf`. */
  readonly #transfers = new Map<string, Transfer>();

  constructor(store: ChannelStore, copies: Copies) {
    this.#store = store;
    this.#copies = copies;
  }

  onAsk(peer: Peer, ask: RefillAsk, now: number): void {
    const { request } = ask;
    const slot = this.#store.findSlot(ask.slot);
    if (slot === undefined || !this.#isComplete(ask.slot) || ask.evicted.some((log) => this.#store.lacks(log)))
      return answer(peer, request, 'refused');
    const missing = countUpTo(this.#store, slot, ask.stamp) - ask.count;
    if (missing === 0) return answer(peer, request, 'same');
    if (missing < 0 || bytesOf(this.#store, slot) > ask.bytesMax || this.#transfers.size >= TRANSFERS_MAX)
      return answer(peer, request, 'refused');
    this.#end(nameOf(peer, request));
    this.#transfers.set(nameOf(peer, request), { slot, copy: new Peer(peer.id), expiresAt: now });
    this.onNext(peer, request, now);
  }

  onNext(peer: Peer, request: number, now: number): void {
    const transfer = this.#transfers.get(nameOf(peer, request));
    if (transfer === undefined || !this.#isComplete(transfer.slot.number)) return answer(peer, request, 'refused');
    const { slot, copy } = transfer;
    transfer.expiresAt = now + REFILL_TIMEOUT_MS;
    const pieces = new Pieces();
    copySlot(this.#store, slot, copy, COPY_STEP_BYTES, pieces);
    for (const bytes of splitIfOversized(pieces.takeCopy())) peer.queueMessage({ type: 'refill-part', request, bytes });
    if (slot.logsToSend(copy).length > 0) return answer(peer, request, 'more');
    this.#end(nameOf(peer, request));
    const sent = slot.logs.filter(({ writer, end }) => writer !== null && end > 0).map(({ held }) => held);
    peer.queueMessage({ type: 'refill-step', request, outcome: 'done', sent });
  }

  sweep(now: number): void {
    for (const [name, { expiresAt }] of this.#transfers) if (now >= expiresAt) this.#end(name);
  }

  /** A former holder does not count, because it may have begun to discard the slot. */
  #isComplete(slot: Slot): boolean {
    return !this.#store.shortfalls.own.has(slot) && this.#copies.isHolder(this.#copies.self.id, slot);
  }

  #end(name: string): void {
    const transfer = this.#transfers.get(name);
    if (transfer === undefined) return;
    this.#transfers.delete(name);
    for (const log of transfer.slot.logs) log.removePeers(new Set([transfer.copy]));
  }
}

function nameOf(peer: Peer, request: number): string {
  return `${peer.id} ${request}`;
}

function answer(peer: Peer, request: number, outcome: RefillStep['outcome']): void {
  peer.queueMessage({ type: 'refill-step', request, outcome, sent: [] });
}

/** The number of the slot's entries that have this stamp or a lower one. */
export function countUpTo({ entries }: ChannelStore, slot: SlotState, stamp: number): number {
  return slot.activeChannels.reduce((count, channel) => count + entries.indexOfStamp(channel, stamp + 1), 0);
}

/** Roughly the memory of the slot's history and keys. */
export function bytesOf({ keys }: ChannelStore, slot: SlotState): number {
  const ofKeys = [...keys.inSlot(slot.number)].reduce((sum, { bytes }) => sum + bytes, 0);
  return slot.activeChannels.reduce((sum, { bytes }) => sum + bytes + CHANNEL_BYTES, ofKeys);
}
