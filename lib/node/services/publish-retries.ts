/** Decides after each failed attempt of an app's publish whether to try again, and which error to report if not. */
import type { Duplex } from 'node:stream';
import { plainError } from '../../base/error-meanings.js';
import { HalodError } from '../../base/errors.js';
import { holdsForAllAttempts, isRefusal, refusedInDoubt } from '../../base/refusals.js';
import { ceilingMs } from '../../base/retry.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import { NEVER } from '../../core/runtime/timers.js';
import type { CoreAccess } from '../process/core-queries.js';

const FIRST_RETRY_DELAY_MS = 50;
const RETRY_DELAY_MAX_MS = 1_000;

export interface PublishCaller {
  /** Set for a request over a connection, for which `copies` is not retried. */
  readonly connection?: Duplex | undefined;
  /** For a numbered message: whether no earlier message of its publisher is being retried. */
  readonly isOldest?: () => boolean;
}

export class PublishRetries {
  readonly firstTriedAt: number;
  readonly #context: CoreAccess;
  readonly #caller: PublishCaller;
  #count = 0;
  /** Whether an earlier attempt has ended without a refusal. */
  #mayBeStored = false;
  /** Since when the owner has lacked an earlier message that was acknowledged. */
  #stuckSince = NEVER;

  constructor(context: CoreAccess, caller: PublishCaller) {
    this.#context = context;
    this.#caller = caller;
    this.firstTriedAt = context.now();
  }

  get isPastDeadline(): boolean {
    return this.#context.now() > this.#deadlineAt;
  }

  get #deadlineAt(): number {
    return this.firstTriedAt + TIMEOUTS.publishDeadlineMs;
  }

  /** Returns the time to wait before the next attempt. @throws HalodError for the caller, if there is no next attempt */
  delayOrThrow(error: HalodError): number {
    const now = this.#context.now();
    const isStuck = error.code === 'order' && this.#caller.isOldest?.();
    this.#stuckSince = isStuck ? Math.min(this.#stuckSince, now) : NEVER;
    if (!error.retry || now - this.#stuckSince >= TIMEOUTS.missingEarlierMs) throw this.#finalError(error);

    const waitMs = ceilingMs(FIRST_RETRY_DELAY_MS, RETRY_DELAY_MAX_MS, this.#count++);
    // the doubt may last as long as a partition, and the channel's later messages would wait behind the claim
    const isClaimInDoubt = error.toBody().subcode === 'claim-in-doubt';
    const failsFast = isClaimInDoubt || (this.#caller.connection !== undefined && error.code === 'copies');
    const givesUp = now + waitMs > this.#deadlineAt || failsFast || this.#context.core.state === 'left';
    if (givesUp) throw this.#mayBeStored ? plainError('timeout') : error;

    this.#mayBeStored ||= !isRefusal(error);
    return waitMs;
  }

  #finalError(last: HalodError): HalodError {
    const isCertain = !this.#mayBeStored || holdsForAllAttempts(last.code);
    return isCertain ? last : new HalodError('unknown', refusedInDoubt(last.code));
  }
}
