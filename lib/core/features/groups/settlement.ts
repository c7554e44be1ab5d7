/** Decides what a worker's acknowledgement means for each message of its batch. */

/** A worker's results, as indexes into its batch. A `done` of null means all messages. Unlisted messages go back to their queues. */
export interface Settlement {
  readonly done: readonly number[] | null;
  readonly failed: readonly number[];
  /** These stay leased. */
  readonly keep?: readonly number[] | undefined;
}

/**
 * What becomes of a leased message:
 * - `finished`: it leaves the ledger.
 * - `kept`: it stays leased to the worker.
 * - `failed`: it has used a try, and is handed out again after the backoff.
 * - `returned`: it is handed out again, and has used no try.
 */
export type Outcome = 'finished' | 'kept' | 'failed' | 'returned';

export class WorkerResults {
  readonly #done: ReadonlySet<number> | null;
  readonly #failed: ReadonlySet<number>;
  readonly #kept: ReadonlySet<number>;

  constructor({ done, failed, keep }: Settlement) {
    this.#done = done && new Set(done);
    this.#failed = new Set(failed);
    this.#kept = new Set(keep);
  }

  isDone(index: number): boolean {
    return this.#done?.has(index) ?? true;
  }

  /**
   * A message cannot overtake the one before it in its channel, whose outcome is `previous`. For a channel's first
   * message in the batch, pass `finished`.
   */
  outcomeOf(index: number, previous: Outcome): Outcome {
    const reported = this.#reportOf(index);
    switch (previous) {
      case 'finished':
        return reported;
      // the message stays leased for as long as the previous one does, even if it is done
      case 'kept':
        return reported === 'finished' ? 'kept' : reported;
      // the previous message will be handed out again, so this one must follow it, even if it is done
      case 'failed':
      case 'returned':
        return this.#failed.has(index) ? 'failed' : 'returned';
      default:
        return previous satisfies never;
    }
  }

  /** The outcome that the worker asks for. */
  #reportOf(index: number): Outcome {
    if (this.#kept.has(index)) return 'kept';
    if (this.#failed.has(index)) return 'failed';
    return this.isDone(index) ? 'finished' : 'returned';
  }
}
