/**
 * An interest is a peer's request for the stream of a channel. If it arrives before this node has taken the channel
 * over, it waits here. Refusing it would delay the peer's readers, because the peer only asks again after a pause.
 */
import type { NodeId, Slot } from '../../../wire/ids.js';
import type { Placement } from '../../cluster/placement.js';
import type { BaseParts } from '../../host/base-parts.js';
import type { Channels } from '../../log/channels.js';
import { assert } from '../../runtime/errors.js';
import { COST } from '../../runtime/slices.js';
import type { Interest, PeerReaders } from './peer-readers.js';

const WAITING_MAX = 100_000;
/** The longest wait for a planned table or for missing entries. It does not apply during a takeover, which has its own timeout. */
const WAIT_MS = 500;
const RECHECK_MS = 100;
/** Up to this many streams start at once when their channels become readable. The others follow in slices. */
const STREAMS_AT_ONCE = 8;

export interface EarlyInterestsParts extends Pick<BaseParts, 'self' | 'slices' | 'timers'> {
  readonly placement: Pick<Placement, 'slotOf' | 'nextTable'>;
  readonly channels: Pick<Channels, 'owns' | 'serves' | 'isReadable' | 'prioritize'>;
  readonly peerReaders: Pick<PeerReaders, 'onInterest'>;
  readonly presence: { onInterest(from: NodeId, channel: string, isResumed: boolean, now: number): void };
}

interface Waiting {
  readonly from: NodeId;
  readonly interest: Interest;
  readonly since: number;
}

export class EarlyInterests {
  readonly #parts: EarlyInterestsParts;
  /** By slot, then by `keyOf`. */
  readonly #waiting = new Map<Slot, Map<string, Waiting>>();
  /** Slots that are released first: those with a publish, or with a request that waits for a table or for entries. */
  readonly #urgentSlots = new Set<Slot>();
  /** Invariant: the number of requests in `#waiting`, at most `WAITING_MAX`. */
  #size = 0;
  #needsPass = false;
  readonly #releaseAll: (budget: number) => void;
  readonly #releaseUrgent: (budget?: number) => void;

  constructor(parts: EarlyInterestsParts) {
    this.#parts = parts;
    this.#releaseAll = parts.slices.job(() => this.#releaseAllInSteps());
    this.#releaseUrgent = parts.slices.job(() => this.#releaseUrgentInSteps());
    const hasWaiting = (): boolean => this.#size > 0;
    parts.timers.every(RECHECK_MS, () => this.recheck(), hasWaiting);
  }

  /** Replaces an earlier request of the peer for the same channel. */
  onInterest(from: NodeId, interest: Interest, now: number): void {
    this.onDrop(from, interest.channel);
    const slot = this.#parts.placement.slotOf(interest.channel);
    if (!this.#isEarly(slot, interest) || this.#size >= WAITING_MAX) return this.#startOrRefuse(from, interest, now);
    const ofSlot = this.#waiting.get(slot) ?? new Map();
    this.#waiting.set(slot, ofSlot.set(keyOf(from, interest.channel), { from, interest, since: now }));
    this.#size++;
    if (!this.#isTakingOver(slot)) this.#urgentSlots.add(slot);
    this.#parts.channels.prioritize(slot, now);
  }

  /** The peer no longer wants the stream. Links keep the order, so this also cancels a request that still waits. */
  onDrop(from: NodeId, channel: string): void {
    if (this.#size === 0) return;
    const wasWaiting = this.#waiting.get(this.#parts.placement.slotOf(channel))?.delete(keyOf(from, channel));
    if (wasWaiting) this.#size--;
  }

  onPublish(slot: Slot): void {
    if (this.#size === 0 || !this.#mayHaveWaiting(slot)) return;
    this.#urgentSlots.add(slot);
    // in a slice, because a stream must not start while entries are being stored
    if (!this.#isTakingOver(slot)) this.#releaseUrgent();
  }

  onPeerReset(peer: NodeId): void {
    for (const ofSlot of this.#waiting.values()) {
      for (const { from, interest } of ofSlot.values()) if (from === peer) this.onDrop(from, interest.channel);
    }
  }

  /** Call it when this node has lost slots, or has made progress with a takeover. */
  recheck(): void {
    assert(this.#size === 0 || this.#waiting.size > 0, 'only waiting interests are counted');
    this.#needsPass = true;
    if (this.#urgentSlots.size > 0) this.#releaseUrgent(STREAMS_AT_ONCE * COST.send);
    if (this.#waiting.size > 0) this.#releaseAll(STREAMS_AT_ONCE * COST.send);
  }

  *#releaseAllInSteps(): Generator<number, void> {
    while (this.#needsPass) {
      this.#needsPass = false;
      for (const [slot, ofSlot] of this.#waiting) {
        yield* this.#releaseSlot(slot);
        if (ofSlot.size === 0) this.#waiting.delete(slot);
        // a request may have come before the table that gave this node the slot
        else this.#parts.channels.prioritize(slot, this.#parts.slices.now);
      }
    }
  }

  *#releaseUrgentInSteps(): Generator<number, void> {
    for (const slot of this.#urgentSlots) {
      yield* this.#releaseSlot(slot);
      if (!this.#mayHaveWaiting(slot)) this.#urgentSlots.delete(slot);
    }
  }

  /** Requests wait in the slot, or would if they came now. */
  #mayHaveWaiting(slot: Slot): boolean {
    return this.#isTakingOver(slot) || (this.#waiting.get(slot)?.size ?? 0) > 0;
  }

  *#releaseSlot(slot: Slot): Generator<number, void> {
    for (const { from, interest, since } of this.#waiting.get(slot)?.values() ?? []) {
      if (this.#isTakingOver(slot)) break;
      const { now } = this.#parts.slices;
      if (this.#isEarly(slot, interest, now - since)) yield COST.glance;
      else {
        this.onDrop(from, interest.channel);
        this.#startOrRefuse(from, interest, now);
        yield COST.send;
      }
    }
    yield COST.glance;
  }

  #isEarly(slot: Slot, { channel }: Interest, waitedMs = 0): boolean {
    if (this.#isTakingOver(slot)) return true;
    const { channels, placement, self } = this.#parts;
    const isOwnerNowOrNext = channels.owns(slot) || placement.nextTable?.ownerOf(slot) === self;
    return waitedMs < WAIT_MS && isOwnerNowOrNext && !channels.isReadable(channel);
  }

  #isTakingOver(slot: Slot): boolean {
    return this.#parts.channels.owns(slot) && !this.#parts.channels.serves(slot);
  }

  #startOrRefuse(from: NodeId, interest: Interest, now: number): void {
    this.#parts.peerReaders.onInterest(from, interest, now);
    this.#parts.presence.onInterest(from, interest.channel, interest.after !== 'now', now);
  }
}

function keyOf(peer: NodeId, channel: string): string {
  return `${peer} ${channel}`;
}
