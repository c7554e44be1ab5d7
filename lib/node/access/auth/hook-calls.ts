/**
 * Limits how many questions about connecting and subscribing clients the app has at a time. Its hooks usually ask a database through
 * a small pool. Without a limit, a storm would fill the pool's queue with questions about clients that have left, each answer would
 * come after its deadline, and the app's own requests would wait behind them all.
 *
 * The limit grows while the app answers promptly, and shrinks when answers are late, like the window of TCP.
 */
import { HalodError } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { type Waiter, WaitingLine } from '../../../core/clients/session/waiting-line.js';

export const WINDOW = {
  callsMin: 32,
  /** An answer is prompt if it takes at most this long, or at most twice as long as the fastest one since the app was idle. */
  promptMs: 250,
  /** If no answer comes for this long, the limit grows, because calls that hang must not block all other clients. */
  stuckMs: 1_000,
} as const;
const RETRY_AFTER_MAX_MS = 60_000;

export interface HookCaller extends Waiter {
  isGone(): boolean;
}

/** The node could not ask the app in time, and knows when it is likely to have room. */
export class ComeBackLater extends HalodError {
  readonly retryAfterMs: number;

  constructor(retryAfterMs: number) {
    super('overloaded', 'too many clients are waiting for the application; try again');
    this.retryAfterMs = retryAfterMs;
  }
}

interface WaitingCall {
  readonly caller: HookCaller;
  readonly start: () => void;
  readonly refuse: (error: HalodError) => void;
  readonly timer: NodeJS.Timeout;
}

export class HookCalls {
  readonly line = new WaitingLine<WaitingCall>();
  readonly #now: () => number;
  readonly #warn: (text: string) => void;
  #running = 0;
  #limit: number = WINDOW.callsMin;
  #fastestMs = Number.POSITIVE_INFINITY;
  /** Set while calls are waiting. */
  #stuckTimer: NodeJS.Timeout | undefined;
  /** When the client that was refused last is due back. */
  #lastReturnAt = 0;

  constructor(now: () => number, warn: (text: string) => void) {
    this.#now = now;
    this.#warn = warn;
  }

  /**
   * Calls `ask` now, or when the app has room. `describe` is only called if the call has to wait.
   * @throws HalodError `overloaded` if the app has had no room for long, or if the caller is gone
   */
  run<T>(ask: () => Promise<T>, describe: () => HookCaller): Promise<T> {
    if (this.#running < this.#limit && this.line.size === 0) return this.#call(ask);
    return new Promise((resolve, refuse) => {
      const timer = setTimeout(() => this.#expire(call), TIMEOUTS.appLineMs).unref();
      const call = { caller: describe(), start: () => resolve(this.#call(ask)), refuse, timer };
      this.line.add(call, call.caller, this.#now());
      this.#stuckTimer ??= setTimeout(this.#onStuck, WINDOW.stuckMs).unref();
    });
  }

  async #call<T>(ask: () => Promise<T>): Promise<T> {
    const askedAt = this.#now();
    this.#running++;
    try {
      return await ask();
    } finally {
      this.#adjustLimit(this.#now() - askedAt);
      this.#running--;
      this.#startWaiting();
    }
  }

  #adjustLimit(tookMs: number): void {
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    const isPrompt = tookMs <= Math.max(WINDOW.promptMs, 2 * this.#fastestMs) && tookMs < TIMEOUTS.appAnswerMs / 2;
    if (!isPrompt) this.#limit = Math.max(WINDOW.callsMin, this.#limit - 1);
    else if (2 * this.#running >= this.#limit) this.#limit++;
  }

  readonly #onStuck = (): void => {
    this.#limit += WINDOW.callsMin;
    this.#startWaiting();
  };

  #startWaiting(): void {
    while (this.#running < this.#limit && this.line.size > 0) {
      const call = this.line.take(this.#now())!;
      clearTimeout(call.timer);
      if (call.caller.isGone()) call.refuse(GONE);
      else {
        this.line.onServed(this.#now());
        call.start();
      }
    }
    clearTimeout(this.#stuckTimer);
    this.#stuckTimer = this.line.size > 0 ? setTimeout(this.#onStuck, WINDOW.stuckMs).unref() : undefined;
    if (this.#running === 0) [this.#limit, this.#fastestMs] = [WINDOW.callsMin, Number.POSITIVE_INFINITY];
  }

  #expire(call: WaitingCall): void {
    this.line.delete(call);
    if (call.caller.isGone()) return call.refuse(GONE);
    this.#warn(
      'clients are refused for now, because authenticate, authorize or subscriptions cannot keep up with them',
    );
    const now = this.#now();
    // they return at twice the measured rate, so that the app is never idle
    this.#lastReturnAt = Math.max(this.#lastReturnAt, now) + 1_000 / (2 * this.line.perSecond);
    call.refuse(new ComeBackLater(Math.round(this.#lastReturnAt - now) % RETRY_AFTER_MAX_MS));
  }
}

const GONE = new HalodError('overloaded', 'the client left while it waited for the application');
