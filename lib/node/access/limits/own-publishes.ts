/** Passes this process's own publishes (from the embedding app and from sources) through the intake in order, and limits their memory. */

import { TIMEOUTS } from '../../../base/timeouts.js';
import { Deque } from '../../../core/runtime/memory/deque.js';
import type { CoreAccess } from '../../process/core-queries.js';
import { CallMemory } from './call-memory.js';
import type { Intake, IntakeWaiter } from './intake.js';

const LEASE_CHECK_MS = 10;

interface WaitingCall {
  readonly bytes: number;
  start(): void;
}

export class OwnPublishes implements IntakeWaiter {
  /** Sources need not count their calls, because each has only one batch in flight. */
  readonly memory: CallMemory = new CallMemory();
  readonly #intake: Intake;
  /** Invariant: while either queue has calls, this object waits for the intake or the lease. */
  readonly #queue = new Deque<WaitingCall>();
  readonly #retries = new Deque<WaitingCall>();
  readonly #node: () => CoreAccess;
  #leaseMissingSince: number | null = null;

  constructor(intake: Intake, node: () => CoreAccess) {
    this.#node = node;
    this.#intake = intake;
  }

  get #count(): number {
    return this.#queue.length + this.#retries.length;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  get isBusy(): boolean {
    return !this.isEmpty;
  }

  /** Calls `publish` in its turn, which may be at once. Retries go first, because they are older. `publish` may reject, but must not throw. */
  run<T>(bytes: number, publish: () => Promise<T>, isRetry = false): Promise<T> {
    if (this.isEmpty && this.#intake.tryPass(bytes)) return publish();
    return new Promise((resolve) => {
      (isRetry ? this.#retries : this.#queue).push({ bytes, start: () => resolve(publish()) });
      if (this.#count === 1) this.#intake.wait(this, bytes);
    });
  }

  /** Resolves once all publishes so far have reached the core. */
  whenPassed(): Promise<void> {
    return this.run(0, () => Promise.resolve());
  }

  /**
   * An app that publishes a large burst in a loop may block the process until the node's lease lapses. The core would
   * then refuse the whole queue, and the retries would be out of order. The queue therefore waits for the lease, but
   * only for `routeMs`, in case the node is really cut off.
   */
  #waitsForLease(): boolean {
    const { core, now } = this.#node();
    const { lease } = core.channels;
    const hasLease = lease.isValid(now()) && !lease.isLost(now());
    this.#leaseMissingSince = hasLease || core.state === 'left' ? null : (this.#leaseMissingSince ?? now());
    return this.#leaseMissingSince !== null && now() - this.#leaseMissingSince < TIMEOUTS.routeMs;
  }

  resume(): void {
    if (this.#waitsForLease()) return void setTimeout(() => this.#intake.wait(this), LEASE_CHECK_MS);
    while (!this.isEmpty) {
      const queue = this.#retries.length > 0 ? this.#retries : this.#queue;
      const next = queue.peek()!;
      if (!this.#intake.tryPass(next.bytes, this)) return this.#intake.wait(this);
      queue.shift();
      next.start();
    }
  }
}
