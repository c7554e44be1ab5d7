/** Moves the messages that have had their last try from a group's ledger to its dead-letter channel. */

import { formatPlace } from '../../../wire/position/pattern-position.js';
import type { PublishRouter } from '../../delivery/routing/publish-router.js';
import { deadLetterDataOf } from './dead-letters.js';
import type { GroupLedger, Task } from './ledger.js';
import type { LedgerReader } from './ledger-reader.js';
import { deadLetterChannelOf } from './names.js';
import type { StorageParts } from './storage.js';

const WARNING_INTERVAL_MS = 10 * 60_000;

interface DeadLetterParts extends StorageParts {
  readonly publishRouter: PublishRouter;
}

export class DeadLetterWriter {
  readonly #parts: DeadLetterParts;
  readonly #group: string;
  readonly #channel: string;
  readonly #ledger: GroupLedger;
  readonly #onMoved: () => void;
  readonly #inFlight = new Set<Task>();
  /** Since when the messages have been waiting for a fresh read, which may show that they were deleted; null if none are. */
  #awaitsReadSince: number | null = null;
  #warnAt = 0;

  constructor(parts: DeadLetterParts, group: string, ledger: GroupLedger, onMoved: () => void) {
    this.#parts = parts;
    this.#group = group;
    this.#channel = deadLetterChannelOf(group);
    this.#ledger = ledger;
    this.#onMoved = onMoved;
  }

  get #now(): number {
    return this.#parts.slices.now;
  }

  get awaitsRead(): boolean {
    return this.#awaitsReadSince !== null;
  }

  publishDue(reader: Pick<LedgerReader, 'isStaleAt'>): void {
    const { exhausted } = this.#ledger;
    this.#awaitsReadSince ??= this.#now;
    if (exhausted.length > 0 && reader.isStaleAt(this.#awaitsReadSince)) return;
    this.#awaitsReadSince = null;
    for (const task of exhausted) this.#publish(task);
  }

  #publish(task: Task): void {
    if (this.#inFlight.has(task)) return;
    this.#inFlight.add(task);
    const { stamp, rank } = task.item;
    const data = deadLetterDataOf(task.item);
    const message = { channel: this.#channel, user: '', publisher: '', seq: 0, data };
    const done = ({ ok }: { readonly ok: boolean }): void => {
      this.#inFlight.delete(task);
      if (!ok) return;
      this.#ledger.onDeadLetter(task);
      this.#warn();
      this.#onMoved();
    };
    // the id is the same for each attempt, so that a repeated dead letter is recognised as a duplicate
    const request = { ...message, explicitId: formatPlace({ stamp, rank }), firstTriedAt: this.#now, done };
    this.#parts.publishRouter.publish(request, this.#now);
  }

  /** Warns when dead letters are written, because by the time retention drops them it is too late to save them. */
  #warn(): void {
    if (this.#now < this.#warnAt) return;
    this.#warnAt = this.#now + WARNING_INTERVAL_MS;
    const { messages, bytes, ageMs } = this.#parts.channels.store.limits.knownOf(this.#channel);
    const limits = `${messages} messages, ${bytes} bytes or ${ageMs / 1_000} s`;
    this.#parts.ports.warn?.(
      `failed jobs are being moved to ${this.#channel}, which keeps up to ${limits}; to run them again, use \`halod groups retry ${this.#group}\``,
    );
  }
}
