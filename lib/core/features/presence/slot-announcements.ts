/**
 * Decides when an owner announces its channels to followers (possible next owners). A new channel costs a follower far more than its
 * announcement costs the owner, and a joining node hears from all owners at once. So slots are announced in steps, at a steady pace.
 */

import type { Slot } from '../../../wire/ids.js';
import { NEVER, type Timers } from '../../runtime/timers.js';
import { PRESENCE_TIMES } from './times.js';

const STEP_MS = 10;
/** A step that comes late makes up for the missed ones, but for no more than this many. */
const LATE_STEPS_MAX = 10;
/** A step has at least this many channels, and more if all slots would otherwise take longer than `announceAllMs`. */
const CHANNELS_PER_STEP = 20;

export interface SlotAnnouncementsPorts {
  channelCount(slot: Slot): number;
  announce(slots: readonly Slot[]): void;
  sendRostersToNextOwner(slot: Slot): void;
}

export class SlotAnnouncements {
  readonly #ports: SlotAnnouncementsPorts;
  /** Slots whose next owner has yet to get the rosters (user lists). These slots come first. */
  readonly #toPrepare = new Set<Slot>();
  readonly #toAnnounce = new Set<Slot>();
  /** How many slots a step needs, so that all waiting ones are announced in time; 0 while none waits. */
  #slotsPerStep = 0;
  #stepAt = 0;

  constructor(timers: Timers, ports: SlotAnnouncementsPorts) {
    this.#ports = ports;
    timers.whenDue(
      () => (this.#size > 0 ? this.#stepAt : NEVER),
      (now) => this.#step(now),
    );
  }

  get isPreparing(): boolean {
    return this.#toPrepare.size > 0;
  }

  prepare(slot: Slot): void {
    this.#toPrepare.add(slot);
  }

  add(slot: Slot): void {
    this.#toAnnounce.add(slot);
  }

  /** Call it when the slot is lost. Returns whether its next owner was still waiting for the rosters. */
  delete(slot: Slot): boolean {
    this.#toAnnounce.delete(slot);
    return this.#toPrepare.delete(slot);
  }

  #step(now: number): void {
    const wasIdle = this.#slotsPerStep === 0;
    const steps = wasIdle ? 1 : Math.min(LATE_STEPS_MAX, 1 + (now - this.#stepAt) / STEP_MS);
    this.#stepAt = now + STEP_MS;
    this.#slotsPerStep = Math.max(this.#slotsPerStep, (this.#size * STEP_MS) / PRESENCE_TIMES.announceAllMs);
    const { isPreparing } = this;
    const slots = this.#takeStep(isPreparing ? this.#toPrepare : this.#toAnnounce, steps * this.#slotsPerStep);
    this.#ports.announce(slots);
    if (isPreparing) for (const slot of slots) this.#ports.sendRostersToNextOwner(slot);
    if (this.#size === 0) this.#slotsPerStep = 0;
  }

  #takeStep(queue: Set<Slot>, slotsMin: number): Slot[] {
    const slots: Slot[] = [];
    let channels = 0;
    for (const slot of queue) {
      queue.delete(slot);
      channels += this.#ports.channelCount(slot);
      slots.push(slot);
      if (slots.length >= slotsMin && channels >= CHANNELS_PER_STEP) break;
    }
    return slots;
  }

  get #size(): number {
    return this.#toPrepare.size + this.#toAnnounce.size;
  }
}
