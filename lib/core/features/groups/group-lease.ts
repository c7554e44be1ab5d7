/**
 * A batch that a worker has, and until when. Renewals are too frequent to store each, so a renewable lease is stored with a later end
 * than it has. Invariant: a renewal is only confirmed up to an end that is committed, so every later owner honours it.
 */
import type { SavedLease } from './saved-ledger.js';

/** How much later the stored end is. It is stored again when half of this is left, which is still enough for a failover. */
const SLACK_MS = 24_000;
/** Precedes the stored receipt of a lease that has lost some of its tasks. An older owner would misread its indexes, and so must not find it. */
const PARTIAL_MARK = '~';

export interface LeaseTerms {
  readonly receipt: string;
  /** The worker's name for its call, with which it can ask for the same batch again. */
  readonly id: string | undefined;
  readonly durationMs: number;
  /** Any other lease becomes renewable with its first renewal. */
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
      receipt: renewal === undefined ? receipt : receipt.replace(PARTIAL_MARK, ''),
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

  /** Undefined once the worker has shown that it has the batch. */
  get id(): string | undefined {
    return this.#id;
  }

  get expiresAt(): number {
    return this.#expiresAt;
  }

  /** The batch may have been the answer to several calls, so one that has failed does not mean that no worker has it. */
  get isRepeated(): boolean {
    return this.#isRepeated;
  }

  get isCommitted(): boolean {
    return this.#expiresAt <= this.#committedUntil;
  }

  get needsSave(): boolean {
    return this.#expiresAt + SLACK_MS / 2 > this.#writtenUntil;
  }

  /** Keeps only the tasks for which `stays` returns true. It is called in their order, with their indexes in the batch. */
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

  /** Time in which the worker could not renew does not count, and a clock that goes back extends no lease. */
  onClockJump(ms: number): void {
    if (this.#isRenewable || ms < 0) this.#expiresAt += ms;
  }

  toSaved(): SavedLease {
    this.#writtenUntil = this.#expiresAt + (this.#isRenewable ? SLACK_MS : 0);
    if (!this.#isRenewable) return [this.receipt, this.#writtenUntil];
    const receipt = this.#indexes === undefined ? this.receipt : PARTIAL_MARK + this.receipt;
    return [receipt, this.#writtenUntil, { ms: this.durationMs, id: this.#id, indexes: this.#indexes }];
  }

  /** What `toSaved` has returned last is committed. */
  onCommitted(): void {
    this.#committedUntil = this.#writtenUntil;
  }
}
