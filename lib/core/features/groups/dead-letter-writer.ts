/** On an owner: moves the jobs that have had their last try to their group's dead-letter channel. */

import type { AppendResult } from '../../../wire/entry/entry.js';
import type { Slot } from '../../../wire/ids.js';
import type { GroupBacklog } from '../../log/storage/work/backlog.js';
import { slotsOf, type WorkQueue } from '../../log/storage/work/slot-work.js';
import { deadLetterDataOf } from './dead-letters.js';
import { itemOf, queuedAt } from './jobs.js';
import type { GroupParts } from './parts.js';
import { type ProgressWriter, SlotChange } from './progress-writer.js';

const IN_FLIGHT_MAX = 16;
/** A job whose dead letter was refused stays where it is, and is tried again after this time. */
const RETRY_MS = 1_000;
const WARNING_INTERVAL_MS = 10 * 60_000;

export class DeadLetterWriter {
  readonly #parts: GroupParts;
  readonly #backlog: GroupBacklog;
  readonly #writer: ProgressWriter;
  readonly #checkAgain: (slot: Slot) => void;
  readonly #inFlight = new Set<WorkQueue>();
  /** The slots with jobs that have found `#inFlight` full. */
  readonly #waiting = new Set<Slot>();
  #warnAt = 0;

  constructor(parts: GroupParts, backlog: GroupBacklog, writer: ProgressWriter, checkAgain: (slot: Slot) => void) {
    this.#parts = parts;
    this.#backlog = backlog;
    this.#writer = writer;
    this.#checkAgain = checkAgain;
  }

  /** Moves the queue's first job. Nothing in the store changes before this returns. */
  move(queue: WorkQueue): void {
    if (this.#inFlight.has(queue)) return;
    if (this.#inFlight.size >= IN_FLIGHT_MAX) return void this.#waiting.add(queue.work.slot.number);
    this.#inFlight.add(queue);
    const { timers, channels } = this.#parts;
    const queued = queuedAt(channels.store, queue, queue.index);
    const data = deadLetterDataOf(itemOf(channels.store, queue, queued));
    const slot = queue.work.slot.number;
    const onResult = (result: AppendResult): void => {
      // a dead letter is only deleted after it was stored
      const isStored = result.ok || result.code === 'deleted';
      timers.after(isStored ? 0 : RETRY_MS, () => {
        const work = slotsOf(this.#backlog).get(slot);
        if (isStored && work !== undefined && this.#writer.mayWrite(this.#backlog, slot)) {
          const change = new SlotChange();
          change.finish(queued.log, queued.s);
          this.#writer.write(work, change);
          this.#warn();
        }
        this.#end(queue);
      });
    };
    timers.after(0, (now) => {
      // every owner gives the letter the same id, so that a repeated one is recognised as a duplicate
      const message = {
        channel: this.#backlog.deadLetterChannel,
        explicitId: `${slot}.${queued.log.id}.${queued.s}`,
        data,
      };
      this.#parts.publishRouter.publish(
        { ...message, user: '', publisher: '', seq: 0, firstTriedAt: now, done: onResult },
        now,
      );
    });
  }

  #end(queue: WorkQueue): void {
    this.#inFlight.delete(queue);
    for (const slot of this.#waiting) {
      if (this.#inFlight.size >= IN_FLIGHT_MAX) break;
      this.#waiting.delete(slot);
      this.#checkAgain(slot);
    }
    this.#checkAgain(queue.work.slot.number);
  }

  /** Warns when dead letters are written, because by the time they expire it is too late to save them. */
  #warn(): void {
    const { slices, channels, ports } = this.#parts;
    if (slices.now < this.#warnAt) return;
    this.#warnAt = slices.now + WARNING_INTERVAL_MS;
    const { deadLetterChannel, group } = this.#backlog;
    const keptS = channels.store.limits.knownOf(deadLetterChannel).ageMs / 1_000;
    ports.warn?.(
      `failed jobs are being moved to ${deadLetterChannel}, where they stay for ${keptS} s and count toward the group's memory; to run them again, use \`halod groups retry ${group}\``,
    );
  }
}
