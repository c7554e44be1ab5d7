/**
 * Limits how many questions about connecting and subscribing clients the app has at a time. Its hooks usually ask a database through
 * a small pool. Without a limit, a storm would fill the pool's queue with questions about clients that have left, each answer would
 * come after its deadline, and the app's own requests would wait behind them all.
 *
 * The limit grows while the app answers promptly, and shrinks when answers are late, like the window of TCP.
 */
import { AsyncResource } from 'node:async_hooks';
import { HalodError } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { type Waiter, WaitingLine } from '../../../core/clients/session/waiting-line.js';

export const WINDOW = {
  callsMin: 16,
  /** An answer is prompt if it takes at most `factor` times as long as is usual with `callsMin` calls, within these bounds. */
  prompt: { factor: 1.5, msMin: 250, msMax: 2_500 },
  /** If no answer comes for this long, the limit grows, because calls that hang must not block all other clients. */
  stuckMs: 1_000,
} as const;
/** Waiting calls are checked this often, so that those of clients that have left do not stay in memory. */
const CHECK_MS = 2_500;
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
  readonly expiresAt: number;
  timer: NodeJS.Timeout;
}

export class HookCalls {
  readonly line = new WaitingLine<WaitingCall>();
  readonly #now: () => number;
  readonly #warn: (text: string) => void;
  #running = 0;
  #limit: number = WINDOW.callsMin;
  /** Sums over the durations of the calls that began within `callsMin`, since the app was last idle. */
  #usual = { ms: 0, squares: 0 };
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
      // without `bind`, the hook would see the `AsyncLocalStorage` of the client whose answer has made room
      const start = AsyncResource.bind(() => resolve(this.#call(ask)));
      const timer = setTimeout(() => this.#check(call), CHECK_MS).unref();
      const call = { caller: describe(), start, refuse, expiresAt: this.#now() + TIMEOUTS.appLineMs, timer };
      this.line.add(call, call.caller, this.#now());
      this.#stuckTimer ??= setTimeout(this.#onStuck, WINDOW.stuckMs).unref();
    });
  }

  async #call<T>(ask: () => Promise<T>): Promise<T> {
    const askedAt = this.#now();
    const isUsual = ++this.#running <= WINDOW.callsMin;
    try {
      return await ask();
    } finally {
      this.#adjustLimit(this.#now() - askedAt, isUsual);
      this.#running--;
      if (this.line.size > 0) this.line.onServed(this.#now());
      this.#startWaiting();
    }
  }

  /** Each answer counts by its duration, because a hook that answers at once says nothing about one that asks a database. */
  #adjustLimit(tookMs: number, isUsual: boolean): void {
    if (isUsual) this.#usual = { ms: this.#usual.ms + tookMs, squares: this.#usual.squares + tookMs ** 2 };
    const usualMs = this.#usual.squares / this.#usual.ms || 0;
    const { factor, msMin, msMax } = WINDOW.prompt;
    const weight = tookMs / Math.min(msMax, Math.max(msMin, factor * usualMs));
    if (weight > 1) this.#limit = Math.max(WINDOW.callsMin, this.#limit - weight);
    else if (2 * this.#running >= this.#limit) this.#limit += factor * weight;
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
      else call.start();
    }
    clearTimeout(this.#stuckTimer);
    this.#stuckTimer = this.line.size > 0 ? setTimeout(this.#onStuck, WINDOW.stuckMs).unref() : undefined;
    if (this.#running === 0) [this.#limit, this.#usual] = [WINDOW.callsMin, { ms: 0, squares: 0 }];
  }

  #check(call: WaitingCall): void {
    const isGone = call.caller.isGone();
    const leftMs = call.expiresAt - this.#now();
    if (!isGone && leftMs > 0) {
      call.timer = setTimeout(() => this.#check(call), Math.min(leftMs, CHECK_MS)).unref();
      return;
    }
    this.line.delete(call);
    call.refuse(isGone ? GONE : this.#comeBackLater());
  }

  #comeBackLater(): ComeBackLater {
    this.#warn(
      'clients are refused for now, because authenticate, authorize or subscriptions cannot keep up with them',
    );
    const now = this.#now();
    // they return at twice the measured rate, so that the app is never idle
    this.#lastReturnAt = Math.max(this.#lastReturnAt, now) + 1_000 / (2 * this.line.perSecond);
    return new ComeBackLater(Math.round(this.#lastReturnAt - now) % RETRY_AFTER_MAX_MS);
  }
}

const GONE = new HalodError('overloaded', 'the client left while it waited for the application');
