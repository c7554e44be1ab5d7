/**
 * Requests for streams that arrive while this node is still taking their slot over. They wait here until it serves the slot, because
 * a node that is refused asks again only after a pause, and its readers would wait that much longer.
 */
import type { NodeId, Slot } from '../../wire/ids.js';
import type { RoutingMessage } from '../../wire/routing.js';
import type { Slices } from '../slices.js';

export type Interest = Extract<RoutingMessage, { type: 'interest' }>;

/** Further ones are refused. */
const WAITING_MAX = 100_000;
/** Costs (../slices.ts) of finding that a slot still waits, and of starting a stream. */
const SLOT_COST = 0.2;
const STREAM_COST = 15;

export interface EarlyInterestsPorts {
  readonly slices: Pick<Slices, 'job' | 'now'>;
  slotOf(channel: string): Slot;
  isTakingOver(slot: Slot): boolean;
  hurry(slot: Slot, now: number): void;
  /** Starts the stream, or refuses it. */
  handle(from: NodeId, interest: Interest, now: number): void;
}

export class EarlyInterests {
  readonly #ports: EarlyInterestsPorts;
  /** By slot, then by `keyOf`. */
  readonly #waiting = new Map<Slot, Map<string, { readonly from: NodeId; readonly interest: Interest }>>();
  #size = 0;
  #hasChanged = false;
  readonly #release: (budget: number) => void;

  constructor(ports: EarlyInterestsPorts) {
    this.#ports = ports;
    this.#release = ports.slices.job(() => this.#releaseAll());
  }

  onInterest(from: NodeId, interest: Interest, now: number): void {
    this.onDrop(from, interest.channel);
    const slot = this.#ports.slotOf(interest.channel);
    if (!this.#ports.isTakingOver(slot) || this.#size >= WAITING_MAX) return this.#ports.handle(from, interest, now);
    const ofSlot = this.#waiting.get(slot) ?? new Map();
    this.#waiting.set(slot, ofSlot.set(keyOf(from, interest.channel), { from, interest }));
    this.#size++;
    this.#ports.hurry(slot, now);
  }

  /** Links keep the order, so whatever waits is older than the peer's drop. */
  onDrop(from: NodeId, channel: string): void {
    if (this.#size > 0 && this.#waiting.get(this.#ports.slotOf(channel))?.delete(keyOf(from, channel))) this.#size--;
  }

  onPeerReset(peer: NodeId): void {
    for (const ofSlot of this.#waiting.values()) {
      for (const { from, interest } of ofSlot.values()) if (from === peer) this.onDrop(from, interest.channel);
    }
  }

  /** Call it when this node has begun to serve slots, or has lost some. */
  onOwnershipChange(): void {
    this.#hasChanged = true;
    if (this.#waiting.size > 0) this.#release(0);
  }

  *#releaseAll(): Generator<number, void> {
    while (this.#hasChanged) {
      this.#hasChanged = false;
      for (const [slot, ofSlot] of this.#waiting) {
        for (const { from, interest } of ofSlot.values()) {
          if (this.#ports.isTakingOver(slot)) break;
          this.onDrop(from, interest.channel);
          this.#ports.handle(from, interest, this.#ports.slices.now);
          yield STREAM_COST;
        }
        if (ofSlot.size === 0) this.#waiting.delete(slot);
        yield SLOT_COST;
      }
    }
  }
}

function keyOf(peer: NodeId, channel: string): string {
  return `${peer} ${channel}`;
}
