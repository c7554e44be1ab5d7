/**
 * On an owner: reports a slot's lost jobs to workers. Each batch with jobs of the slot carries the gap until one is
 * acknowledged. A gap has no lease, so a dead worker holds up no job, and a new owner simply reports the gap again.
 */

import { remember } from '../../../base/remember.js';
import type { Slot } from '../../../wire/ids.js';
import { gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { Loss } from '../../../wire/peer/progress.js';
import type { SlotLog } from '../../log/storage/log.js';
import type { SlotWork } from '../../log/storage/work/slot-work.js';
import type { Slices } from '../../runtime/slices.js';
import { NEVER } from '../../runtime/timers.js';
import { ALL_CHANNELS } from '../patterns/items.js';
import type { LeaseTerms } from './leases.js';
import type { SlotChange } from './progress-writer.js';

const RECEIPTS_KEPT_MAX = 16;

interface Offered {
  /** Until then, the gap alone is no reason for a batch. */
  until: number;
  /** The losses that each batch has reported. */
  readonly byReceipt: Map<string, ReadonlyMap<SlotLog, Loss>>;
}

export class GapOffers {
  readonly #clock: Pick<Slices, 'now'>;
  readonly #offered = new Map<Slot, Offered>();

  constructor(clock: Pick<Slices, 'now'>) {
    this.#clock = clock;
  }

  /** When the slot needs a batch for its gap, by the monotonic clock. */
  dueAtOf({ losses, slot }: SlotWork): number {
    return losses.size === 0 ? NEVER : (this.#offered.get(slot.number)?.until ?? 0);
  }

  /** Null if the slot has no gap. */
  offer(
    { losses, slot }: SlotWork,
    { receipt, durationMs }: Pick<LeaseTerms, 'receipt' | 'durationMs'>,
  ): PatternItem | null {
    const [first] = losses.values();
    if (first === undefined) return null;
    const offered = this.#offered.get(slot.number) ?? { until: 0, byReceipt: new Map() };
    this.#offered.set(slot.number, offered);
    offered.until = this.#clock.now + durationMs;
    remember(offered.byReceipt, receipt, new Map(losses), RECEIPTS_KEPT_MAX);
    const isOfOneChannel = losses.values().every(({ channel }) => channel === first.channel);
    return gapItem(0, slot.number, isOfOneChannel ? first.channel : ALL_CHANNELS, first.reason);
  }

  /** Later losses are not covered, and are reported at once. */
  acknowledge({ slot, losses: present }: SlotWork, receipt: string, change: SlotChange): void {
    const offered = this.#offered.get(slot.number);
    const losses = offered?.byReceipt.get(receipt);
    if (losses === undefined) return;
    offered!.until = 0;
    for (const [log, loss] of losses) if (present.get(log) === loss) change.report(log, loss.last);
  }

  forget(slot: Slot): void {
    this.#offered.delete(slot);
  }
}
