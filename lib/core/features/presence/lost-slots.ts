/**
 * Passes on what the app knows about the slots that this node has lost, in `told` messages to their new owners. Giving a slot up means
 * to create that message. It is done in slices, because a node may lose 100,000 channels, but earlier if the slot is about to change.
 */
import type { NodeId, Slot } from '../../../wire/ids.js';
import type { PresenceMessage } from '../../../wire/peer/presence.js';
import { COST } from '../../runtime/slices.js';
import type { PresenceParts } from './parts.js';
import { PRESENCE_TIMES } from './times.js';

export type Told = Extract<PresenceMessage, { type: 'told' }>;

/** Stops the events of the slot, and returns what the app knows of it. */
type GiveUp = (slot: Slot, lostAt: number, prepared: NodeId | undefined) => Told;

interface Loss {
  readonly at: number;
  /** The new owner, if it has followed the slot. */
  readonly prepared: NodeId | undefined;
}

export class LostSlots {
  readonly #parts: PresenceParts;
  readonly #giveUp: GiveUp;
  readonly #toGiveUp = new Map<Slot, Loss>();
  /**
   * Messages for the new owners. They wait until the table is stable, because it may change several times. `prepared`: if that node
   * then owns the slot, it needs no message, because it has followed the slot.
   */
  readonly #toHandOver: { readonly told: Told; readonly prepared?: NodeId }[] = [];
  /** Messages that were sent a moment ago. They are sent again if their link breaks. */
  #handedOver: { readonly told: Told; readonly to: NodeId; readonly until: number }[] = [];
  readonly #giveUpRest: () => void;

  constructor(parts: PresenceParts, giveUp: GiveUp) {
    this.#giveUp = giveUp;
    this.#parts = parts;
    this.#giveUpRest = parts.slices.job(() => this.#giveUpInSteps());
  }

  add(slot: Slot, isPrepared: boolean, now: number): void {
    this.giveUpIfLost(slot);
    this.#toGiveUp.set(slot, { at: now, prepared: isPrepared ? this.#parts.placement.ownerOf(slot) : undefined });
    this.#giveUpRest();
  }

  /** Call it before anything in the slot changes. Returns the cost. */
  giveUpIfLost(slot: Slot): number {
    const loss = this.#toGiveUp.get(slot);
    if (loss === undefined) return 0;
    this.#toGiveUp.delete(slot);
    const told = this.#giveUp(slot, loss.at, loss.prepared);
    this.#passOn(told, loss.prepared);
    return COST.check + COST.update * told.channels.length;
  }

  /** Returns whether `handOver` has something to send. */
  onPeerReset(peer: NodeId): boolean {
    for (const { told, to } of this.#handedOver) if (to === peer) this.#toHandOver.push({ told });
    this.#handedOver = this.#handedOver.filter(({ to }) => to !== peer);
    return this.#toHandOver.length > 0;
  }

  /** Call it when the table is stable. */
  handOver(now: number): void {
    for (const slot of this.#toGiveUp.keys()) this.giveUpIfLost(slot);
    for (const { told, prepared } of this.#toHandOver.splice(0)) {
      const to = this.#parts.placement.ownerOf(told.slot) ?? this.#parts.self;
      if (to === prepared) continue;
      this.#parts.send(to, told);
      this.#handedOver.push({ told, to, until: now + PRESENCE_TIMES.ttlMs });
    }
  }

  expire(now: number): void {
    this.#handedOver = this.#handedOver.filter(({ until }) => now < until);
  }

  *#giveUpInSteps(): Generator<number, void> {
    for (const slot of this.#toGiveUp.keys()) yield this.giveUpIfLost(slot);
  }

  #passOn(told: Told, prepared: NodeId | undefined): void {
    if (prepared === undefined) return void this.#toHandOver.push({ told });
    if (told.channels.length > 0) this.#toHandOver.push({ told, prepared });
    // the follower's last `follow` may be older than the last events, so it gets their subjects now
    for (const { channel, unconfirmed: subjects } of told.channels) {
      if (subjects.length > 0)
        this.#parts.send(prepared, { type: 'follow', channels: [channel], unconfirmed: [{ channel, subjects }] });
    }
  }
}
