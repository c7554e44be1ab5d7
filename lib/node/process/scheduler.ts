/**
 * Calls the core at the right times: `tick` when the core's timer is due, and `flush` once at the end of each turn of the event
 * loop that requested it. It also detects that the process was suspended or blocked for long.
 *
 * A flush writes to the journal, so on a slow disk every turn would take as long as a write. Whatever needs many turns would then
 * fall behind without limit: Node.js accepts one connection per turn, and a node that has lost its lease refuses requests until
 * it has been idle. The scheduler therefore pauses between slow writes. Meanwhile turns are short, and their input shares one write.
 */

import { TIMEOUTS } from '../../base/timeouts.js';
import { SLICE_MS, type Slices, type Work } from '../../core/runtime/slices.js';
import { StallClock } from '../../core/runtime/stall-clock.js';
import { monotonicNow } from './monotonic-clock.js';
import { AcceptRun } from './net/accept-run.js';

const NEVER = Number.POSITIVE_INFINITY;
const STALL_CHECK_INTERVAL_MS = 1_000;
/** The pause after a slow write, as a share of its duration. The limit is below the delay that membership counts as a stall. */
const PAUSE = { share: 1 / 4, msMax: 100 } as const;

export class Scheduler {
  /** Flushes the core, and returns the time at which the core's timer is due. */
  readonly #flush: () => number;
  readonly #tick: (now: number) => void;
  readonly #onStall: (stalledMs: number) => void;
  #timer: NodeJS.Timeout | null = null;
  #timerAt = NEVER;
  #stallTimer: NodeJS.Timeout | null = null;
  readonly #stalls = new StallClock();
  #flushRequested = false;
  #running = false;
  #keepsProcessAlive = true;
  /** The pause that is due after the present or next flush; 0 unless a write since the last flush was slow. */
  #pauseMs = 0;
  #pausesUntil = 0;
  #pauseTimer: NodeJS.Timeout | null = null;
  readonly #acceptRun = new AcceptRun(() => this.now());

  /** Monotonic milliseconds, which also advance while the process is suspended. */
  readonly now: () => number;

  constructor(
    flush: () => number,
    tick: (now: number) => void,
    onStall: (stalledMs: number) => void,
    now: () => number = monotonicNow,
  ) {
    this.now = now;
    this.#flush = flush;
    this.#tick = tick;
    this.#onStall = onStall;
  }

  start(): void {
    this.#running = true;
    this.#stalls.onRunning(this.now());
    this.#stallTimer = setInterval(() => this.#checkStallAndRecordRun(), STALL_CHECK_INTERVAL_MS).unref();
    this.requestFlush();
  }

  requestFlush(): void {
    if (this.#flushRequested || !this.#running) return;
    this.#flushRequested = true;
    setImmediate(this.#flushOrPause);
  }

  /** Follows each write to the journal; `slowWriteMs` is from write-pace.ts. The next slice grows like the pause, because slices have become rare. */
  onWrite(slowWriteMs: number, slices: Pick<Slices, 'stretchNext'>): void {
    this.#pauseMs = Math.min(slowWriteMs * PAUSE.share, PAUSE.msMax);
    slices.stretchNext(this.#pauseMs / SLICE_MS);
  }

  /** More connections may be waiting, among them peers and health checks. The flush waits for them. */
  onConnectionAccepted(): void {
    this.#acceptRun.onAccepted();
  }

  keepProcessAlive(keeps: boolean): void {
    this.#keepsProcessAlive = keeps;
    if (keeps) this.#timer?.ref();
    else this.#timer?.unref();
  }

  /** Can be followed by another `start()`. */
  stop(): void {
    this.#running = false;
    this.#flushRequested = false;
    if (this.#timer !== null) clearTimeout(this.#timer);
    if (this.#stallTimer !== null) clearInterval(this.#stallTimer);
    if (this.#pauseTimer !== null) clearTimeout(this.#pauseTimer);
    this.#timer = null;
    this.#timerAt = NEVER;
  }

  readonly #flushOrPause = (): void => {
    const pauseMs = this.#pausesUntil > 0 && this.#running ? this.#pausesUntil - this.now() : 0;
    if (pauseMs > 0) this.#pauseTimer = setTimeout(() => setImmediate(this.#flushNow), pauseMs);
    else if (this.#acceptRun.goesOn()) setImmediate(this.#flushOrPause);
    else this.#flushNow();
  };

  readonly #flushNow = (): void => {
    if (!this.#running) return;
    this.#flushRequested = false;
    const wakeAt = this.#flush();
    const now = this.now();
    // the pause counts from here, because a snapshot may have been written after the journal
    this.#pausesUntil = this.#pauseMs > 0 ? now + this.#pauseMs : 0;
    this.#pauseMs = 0;
    if (this.#running) this.#arm(wakeAt);
  };

  readonly #onTimer = (): void => {
    this.#timer = null;
    this.#timerAt = NEVER;
    if (!this.#running) return;
    this.#checkStallAndRecordRun();
    this.#tick(this.now());
    this.requestFlush();
  };

  /** Sets the timer, unless it already fires earlier: firing too early does no harm. */
  #arm(wakeAt: number): void {
    if (wakeAt >= this.#timerAt) return;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timerAt = wakeAt;
    this.#timer = setTimeout(this.#onTimer, Math.max(1, Math.ceil(wakeAt - this.now())));
    if (!this.#keepsProcessAlive) this.#timer.unref();
  }

  /**
   * Returns true, once, after a stall of more than `TIMEOUTS.stallMaxMs`; then ignore the input. Call it before handling any input, because
   * after a suspension sockets are read before timers run.
   */
  checkStall(): boolean {
    const now = this.now();
    const stalledMs = this.#stalls.pauseMsAt(now) - STALL_CHECK_INTERVAL_MS;
    if (!this.#running || stalledMs <= TIMEOUTS.stallMaxMs) return false;
    this.#stalls.onRunning(now);
    this.#onStall(stalledMs);
    return true;
  }

  #checkStallAndRecordRun(): void {
    this.checkStall();
    this.#stalls.onRunning(this.now());
  }
}

/** For asynchronous work in slices: charges the cost of its last step, and resolves when it may take the next. */
export function nextSlice(slices: Slices, cost: number): Promise<void> {
  return new Promise((resolve) => {
    function* wait(): Work {
      yield cost;
      resolve();
    }
    slices.add(wait());
  });
}
