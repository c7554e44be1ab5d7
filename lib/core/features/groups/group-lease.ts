/**
 * A worker's lease on a batch. Storing every renewal would be too expensive, so a renewable lease is stored with an
 * expiry that is later than its real one. For example, a lease that expires at 8 s is stored as expiring at 32 s.
 *
 * Invariant: a renewal is confirmed only if a committed expiry covers it, so every later owner of the group honours the
 * renewal.
 */
import type { SavedLease } from './saved-ledger.js';

/** How much later the stored expiry is. The lease is stored again when half of this is left, which is still enough for a failover. */
const SLACK_MS = 24_000;
/** 1.0.0 has put this before the stored receipt of a lease that had only a part of its batch left. */
const PARTIAL_MARK = '~';

export interface LeaseTerms {
  readonly receipt: string;
  /** The idempotency key of the worker's call, with which the worker can ask for the same batch again. */
  readonly id: string | undefined;
  readonly durationMs: number;
  /** If false, the lease becomes renewable when it is first renewed. */
  readonly isRenewable: boolean;
}

export class GroupLease<Task> {
  readonly receipt: string;
  readonly durationMs: number;
  /** In the order of their places. */
  #tasks: Task[] = [];
  /** The index that each task had in the batch; undefined while the lease has the whole batch. */
  #indexes: readonly number[] | undefined;
  #id: string | undefined;
  #isRenewable: boolean;
  #isRepeated = false;
  #expiresAt: number;
  #writtenUntil = 0;
  #committedUntil = 0;

  constructor({ receipt, id, durationMs, isRenewable }: LeaseTerms, expiresAt: number) {
    this.receipt = receipt;
    this.durationMs = durationMs;
    this.#id = id;
    this.#isRenewable = isRenewable;
    this.#expiresAt = expiresAt;
  }

  static fromSaved<Task>([receipt, expiresAt, renewal]: SavedLease, groupLeaseMs: number): GroupLease<Task> {
    const terms = {
      receipt: receipt.replace(PARTIAL_MARK, ''),
      id: renewal?.id,
      durationMs: renewal?.ms ?? groupLeaseMs,
      isRenewable: renewal !== undefined,
    };
    const lease = new GroupLease<Task>(terms, expiresAt);
    lease.#indexes = renewal?.indexes;
    lease.#isRepeated = terms.id !== undefined;
    return lease;
  }

  get tasks(): Task[] {
    return this.#tasks;
  }

  /** Undefined after the worker's first renewal or acknowledgement, which proves that it has received the batch. */
  get id(): string | undefined {
    return this.#id;
  }

  get expiresAt(): number {
    return this.#expiresAt;
  }

  /**
   * Whether the batch may have been sent in answer to several calls. If so, a worker may have it even though one answer
   * was not delivered.
   */
  get isRepeated(): boolean {
    return this.#isRepeated;
  }

  get isCommitted(): boolean {
    return this.#expiresAt <= this.#committedUntil;
  }

  get needsSave(): boolean {
    return this.#expiresAt + SLACK_MS / 2 > this.#writtenUntil;
  }

  /**
   * Keeps only the tasks for which `stays` returns true. `stays` gets the tasks in order, each with its index in the
   * original batch.
   */
  retain(stays: (task: Task, index: number) => boolean): void {
    const [tasks, indexes] = [[] as Task[], [] as number[]];
    for (let i = 0; i < this.#tasks.length; i++) {
      const index = this.#indexes?.[i] ?? i;
      if (!stays(this.#tasks[i]!, index)) continue;
      tasks.push(this.#tasks[i]!);
      indexes.push(index);
    }
    if (tasks.length < this.#tasks.length) this.#indexes = indexes;
    this.#tasks = tasks;
    this.#id = undefined;
  }

  renew(time: number): void {
    this.#isRenewable = true;
    this.#expiresAt = time + this.durationMs;
  }

  repeat(time: number): void {
    this.#isRepeated = true;
    this.#expiresAt = time + this.durationMs;
  }

  /** A new owner does not know the last renewal, so it assumes one at `time`. That also gives the worker time to find this owner. */
  onLoaded(time: number): void {
    this.#expiresAt = Math.min(this.#expiresAt, time + this.durationMs);
  }

  /**
   * Moves the expiry with the clock. After a jump forwards, this gives the worker the chance to renew. After a jump
   * backwards, it keeps the lease from getting longer.
   */
  onClockJump(ms: number): void {
    if (this.#isRenewable || ms < 0) this.#expiresAt += ms;
  }

  toSaved(): SavedLease {
    this.#writtenUntil = this.#expiresAt + (this.#isRenewable ? SLACK_MS : 0);
    if (!this.#isRenewable) return [this.receipt, this.#writtenUntil];
    return [this.receipt, this.#writtenUntil, { ms: this.durationMs, id: this.#id, indexes: this.#indexes }];
  }

  /** Call it when the latest result of `toSaved` has been committed. */
  onCommitted(): void {
    this.#committedUntil = this.#writtenUntil;
  }
}
