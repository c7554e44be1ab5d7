/**
 * The owner of a slot sends presence events (joins and leaves) to the app, the backend that uses halod. When this node
 * loses a slot, it gives the slot up: it drops the queued events, and records whom it has reported as present, so that
 * the new owner can continue from there. That runs in slices, because a node may lose 100,000 channels. A slot whose
 * state is about to change is given up at once.
 */
import type { NodeId, Slot } from '../../../wire/ids.js';
import type { PresenceMessage } from '../../../wire/peer/presence.js';
import { COST } from '../../runtime/slices.js';
import type { PresenceParts } from './parts.js';
import { PRESENCE_TIMES } from './times.js';

/**
 * For each channel of one slot: who was reported to the app as present (`subjects`), and whose latest event the app has
 * not accepted yet (`unconfirmed`).
 */
export type AppState = Extract<PresenceMessage, { type: 'app-state' }>;

/**
 * Stops the slot's events. An owner sends `follow` messages to its likely successor, which then tracks the channels'
 * users in advance. `prepared` is the id of the new owner if it has done so, and otherwise undefined.
 */
type GiveUp = (slot: Slot, lostAt: number, prepared: NodeId | undefined) => AppState;

export class LostSlots {
  readonly #parts: PresenceParts;
  readonly #giveUp: GiveUp;
  readonly #toGiveUp = new Map<Slot, { readonly at: number; readonly prepared: NodeId | undefined }>();
  /** Messages for the new owners. They wait until the table is stable, because it may change several times. */
  readonly #toHandOver: { readonly appState: AppState; readonly prepared?: NodeId }[] = [];
  /** Messages that were sent a moment ago. They are sent again if their link breaks. */
  #handedOver: { readonly appState: AppState; readonly to: NodeId; readonly expiresAt: number }[] = [];
  readonly #giveUpRest: () => void;

  constructor(parts: PresenceParts, giveUp: GiveUp) {
    this.#giveUp = giveUp;
    this.#parts = parts;
    this.#giveUpRest = parts.slices.job(() => this.#giveUpInSteps());
  }

  add(slot: Slot, { isPrepared }: { isPrepared: boolean }, now: number): void {
    this.giveUpIfLost(slot);
    this.#toGiveUp.set(slot, { at: now, prepared: isPrepared ? this.#parts.placement.ownerOf(slot) : undefined });
    this.#giveUpRest();
  }

  /** Call it before anything in the slot changes. Returns the cost. */
  giveUpIfLost(slot: Slot): number {
    const loss = this.#toGiveUp.get(slot);
    if (loss === undefined) return 0;
    this.#toGiveUp.delete(slot);
    const appState = this.#giveUp(slot, loss.at, loss.prepared);
    this.#passOn(appState, loss.prepared);
    return COST.check + COST.update * appState.channels.length;
  }

  /** Returns whether `handOver` has something to send. */
  onPeerReset(peer: NodeId): boolean {
    for (const { appState, to } of this.#handedOver) if (to === peer) this.#toHandOver.push({ appState });
    this.#handedOver = this.#handedOver.filter(({ to }) => to !== peer);
    return this.#toHandOver.length > 0;
  }

  /** Call it when the table is stable. */
  handOver(now: number): void {
    for (const slot of this.#toGiveUp.keys()) this.giveUpIfLost(slot);
    for (const { appState, prepared } of this.#toHandOver.splice(0)) {
      const to = this.#parts.placement.ownerOf(appState.slot) ?? this.#parts.self;
      if (to === prepared) continue;
      this.#parts.send(to, appState);
      this.#handedOver.push({ appState, to, expiresAt: now + PRESENCE_TIMES.ttlMs });
    }
  }

  expire(now: number): void {
    this.#handedOver = this.#handedOver.filter(({ expiresAt }) => now < expiresAt);
  }

  *#giveUpInSteps(): Generator<number, void> {
    for (const slot of this.#toGiveUp.keys()) yield this.giveUpIfLost(slot);
  }

  #passOn(appState: AppState, prepared: NodeId | undefined): void {
    if (prepared === undefined) return void this.#toHandOver.push({ appState });
    if (appState.channels.length > 0) this.#toHandOver.push({ appState, prepared });
    // The new owner must know whose events the app has not accepted. There may have been more such events since the
    // last `follow` message, so it gets another with the current list.
    for (const { channel, unconfirmed: subjects } of appState.channels) {
      if (subjects.length > 0)
        this.#parts.send(prepared, { type: 'follow', channels: [channel], unconfirmed: [{ channel, subjects }] });
    }
  }
}
