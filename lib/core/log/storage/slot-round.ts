/**
 * Visits all slots: the first hundred at once, and the others in slices. One join starts several rounds within moments, so a new
 * round takes the place of one that is under way, and continues from the slot that it had reached.
 */
import { COST, type Slices } from '../../runtime/slices.js';
import type { SlotState } from './slot.js';

const SLOTS_AT_ONCE = 100;

export class SlotRound {
  readonly #slots: readonly SlotState[];
  readonly #advance: (budget: number) => void;
  #visit: (slot: SlotState) => void = () => undefined;
  /** The number of slots in this round, and how many of them are left. Slots that are added later need no visit. */
  #count = 0;
  #left = 0;
  #next = 0;
  #isUrgent = false;

  /** `slots` only grows at its end. */
  constructor(slots: readonly SlotState[], slices: Pick<Slices, 'job'>) {
    this.#slots = slots;
    this.#advance = slices.job(
      () => this.#visitAll(),
      () => !this.#isUrgent,
    );
  }

  /** `isUrgent`: publishes may wait for the round. */
  start(visit: (slot: SlotState) => void, isUrgent = false): void {
    this.#isUrgent = isUrgent || (this.#isUrgent && this.#left > 0);
    this.#visit = visit;
    this.#count = this.#slots.length;
    this.#left = this.#count;
    this.#advance(SLOTS_AT_ONCE * COST.update);
  }

  *#visitAll(): Generator<number, void> {
    while (this.#left > 0) {
      this.#left--;
      this.#visit(this.#slots[this.#next]!);
      this.#next = (this.#next + 1) % this.#count;
      yield COST.update;
    }
  }
}
