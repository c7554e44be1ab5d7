/** Takes the publishes of this process, those of the embedding app and of sources, through the intake in their order. */

import { LIMITS } from '../../base/limits.js';
import { Deque } from '../../core/runtime/memory/deque.js';
import type { CoreAccess } from '../core-queries.js';
import type { Intake, IntakeWaiter } from './intake.js';

/** About the memory that a waiting call takes besides its data. */
const CALL_BYTES = 1_024;
const LEASE_CHECK_MS = 10;

export class OwnPublishes implements IntakeWaiter {
  readonly #intake: Intake;
  /** Invariant: while it is not empty, this object waits for the intake or the lease. `#bytes` is its sum. */
  readonly #queue = new Deque<{ readonly bytes: number; start(): void }>();
  #bytes = 0;

  readonly #node: () => CoreAccess;
  #leaseMissingSince: number | null = null;

  constructor(intake: Intake, node: () => CoreAccess) {
    this.#node = node;
    this.#intake = intake;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  /** An app's further calls must be refused. Sources need not ask, because each has only one batch under way. */
  get isFull(): boolean {
    return this.#bytes + this.#queue.length * CALL_BYTES >= LIMITS.ownPublishesBytesMax;
  }

  /** Calls `publish` after all earlier ones, and at once if it may pass. `publish` may reject, but must not throw. */
  run<T>(bytes: number, publish: () => Promise<T>): Promise<T> {
    if (this.isEmpty && this.#intake.tryPass(bytes)) return publish();
    return new Promise((resolve) => {
      this.#queue.push({ bytes, start: () => resolve(publish()) });
      this.#bytes += bytes;
      if (this.#queue.length === 1) this.#intake.wait(this);
    });
  }

  /** Resolves once all publishes so far have reached the core. */
  whenPassed(): Promise<void> {
    return this.run(0, () => Promise.resolve());
  }

  /**
   * The loop that makes a large burst may block the process for so long that the lease lapses. The core would then refuse
   * the whole queue, and the retries would be out of order. A node that is really cut off lets the core refuse them after a while.
   */
  #waitsForLease(): boolean {
    const { core, now } = this.#node();
    const { lease } = core.channels;
    const hasLease = lease.isValid(now()) && !lease.isLost(now());
    this.#leaseMissingSince = hasLease ? null : (this.#leaseMissingSince ?? now());
    return this.#leaseMissingSince !== null && now() - this.#leaseMissingSince < LIMITS.overloadWaitMs;
  }

  resume(): void {
    if (this.#waitsForLease()) return void setTimeout(() => this.#intake.wait(this), LEASE_CHECK_MS);
    for (let next = this.#queue.peek(); next !== undefined; next = this.#queue.peek()) {
      if (!this.#intake.tryPass(next.bytes, this)) return this.#intake.wait(this);
      this.#queue.shift();
      this.#bytes -= next.bytes;
      next.start();
    }
  }
}
