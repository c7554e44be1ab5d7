/** Passes this process's own publishes (from the embedding app and from sources) through the intake in order, and limits their memory. */

import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { MiB } from '../../../config/kinds.js';
import { isMemoryShort } from '../../../config/machine-memory.js';
import { Deque } from '../../../core/runtime/memory/deque.js';
import type { CoreAccess } from '../../process/core-queries.js';
import type { Intake, IntakeWaiter } from './intake.js';

/** About the memory that a waiting call takes besides its data. */
const CALL_BYTES = 1_024;
/** Beyond this size of unfinished calls, further ones are accepted only while the process has memory to spare. */
const ALWAYS_ACCEPTED_BYTES = 8 * MiB;
const LEASE_CHECK_MS = 10;

interface WaitingCall {
  readonly bytes: number;
  start(): void;
}

export class OwnPublishes implements IntakeWaiter {
  readonly #intake: Intake;
  /** Invariant: while either queue has calls, this object waits for the intake or the lease. */
  readonly #queue = new Deque<WaitingCall>();
  readonly #retries = new Deque<WaitingCall>();
  /** The size of the app's unfinished calls. In an outage, most of them wait for an answer or a retry, not in a queue. */
  #bytes = 0;
  /** The recent calls of `admits`. A loop can make any number of calls before the first one reaches the queue. */
  #admittedBytes = 0;
  /** Whether memory was short when the calls had this size. A look at the memory costs too much for each call. */
  #lastLook = { mebibytes: 0, isShort: false };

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

  /** Counts a call of the app until `end`, if there is room. Sources need not do this, because each has only one batch in flight. */
  tryBegin(bytes: number): boolean {
    if (this.#isFullWith(0)) return false;
    this.#bytes += bytes + CALL_BYTES;
    return true;
  }

  end(bytes: number): void {
    this.#bytes -= bytes + CALL_BYTES;
  }

  /** Whether there is room for a call that reaches the queue in a later microtask. If so, it counts until then. */
  admits(bytes: number): boolean {
    if (this.#isFullWith(this.#admittedBytes)) return false;
    const before = this.#admittedBytes;
    this.#admittedBytes += bytes + CALL_BYTES;
    // a microtask for each call would slow single publishes down
    if (before < MiB && this.#admittedBytes >= MiB) queueMicrotask(() => (this.#admittedBytes = 0));
    return true;
  }

  #isFullWith(moreBytes: number): boolean {
    const bytes = this.#bytes + moreBytes;
    if (bytes < ALWAYS_ACCEPTED_BYTES) return false;
    const mebibytes = Math.floor(bytes / MiB);
    if (mebibytes !== this.#lastLook.mebibytes) this.#lastLook = { mebibytes, isShort: isMemoryShort(moreBytes) };
    return this.#lastLook.isShort || bytes >= LIMITS.ownPublishesBytesMax;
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
