/**
 * Runs a worker's handlers, at most `concurrency` at once. The messages of one channel in one batch form a *lane*, and
 * are handled in order. Each running lane takes one of the pool's `concurrency` slots (unrelated to the cluster's hash
 * slots). Messages that cannot start soon are returned to the group, so that other workers can take them.
 */

import { HalodError } from '../base/errors.js';
import { isPromise } from '../base/is-promise.js';
import type { WorkContext, WorkHandler } from '../wire/client/groups.js';
import type { WireMessage } from '../wire/messages.js';
import type { GroupLink } from './group-link.js';
import type { LeasedBatch } from './leased-batch.js';

/** A lane waits this long for a slot. */
const WAIT_MS = 50;
/**
 * A lane may start handlers for this long after it arrives. It then returns its remaining messages, so that other
 * channels get a turn.
 */
const TURN_MS = 500;
/** A handler that ignores its timeout keeps its slot for this much longer. Keeping it forever would let hung handlers stop the worker. */
const ABANDON_MS = 10_000;

export interface PoolSettings {
  readonly handler: WorkHandler;
  readonly concurrency: number;
  readonly timeoutMs: number;
  readonly scope: GroupLink['handlerScope'];
  onError(error: unknown, message: WireMessage): void;
  onSlotFree(): void;
}

interface Lane {
  readonly batch: LeasedBatch;
  readonly arrivedAt: number;
  /** The indexes of the messages that have not begun. */
  readonly rest: number[];
  /** The message whose handler is running; null once it has failed. */
  job: { readonly index: number; readonly context: JobContext } | null;
  /**
   * The index of a message that has timed out. It stays leased until the slot is free, so that its retry does not
   * overlap with the running handler.
   */
  timedOut: number | null;
  /** When its last handler began. */
  beganAt: number;
}

/** The signal is created on demand, because it costs more than all else that a worker does for a message. */
class JobContext implements WorkContext {
  readonly attempt: number;
  declare readonly signal: AbortSignal;
  #controller: AbortController | undefined;

  /** Makes `signal` an own property, because `{ ...context }` would not copy a getter on the prototype. */
  static readonly #SIGNAL = {
    enumerable: true,
    get(this: JobContext): AbortSignal {
      return JobContext.controllerOf(this).signal;
    },
  };

  constructor(attempt: number) {
    this.attempt = attempt;
    Object.defineProperty(this, 'signal', JobContext.#SIGNAL);
  }

  static controllerOf(context: JobContext): AbortController {
    context.#controller ??= new AbortController();
    return context.#controller;
  }

  static hasSignal(context: JobContext): boolean {
    return context.#controller !== undefined;
  }
}

export class HandlerPool {
  readonly #settings: PoolSettings;
  /** Invariant: outside of `#fill`, lanes wait only while all slots are taken. */
  readonly #waiting: Lane[] = [];
  readonly #running = new Set<Lane>();
  /** The lanes whose handler has called `close`. Waiting for them in `close` could deadlock. */
  readonly #closers = new WeakSet<object>();
  /**
   * How many channels to request beyond the free slots. It grows with each lane that ends quickly, which saves round
   * trips for fast handlers.
   */
  #prefetch = 0;
  #isFilling = false;
  #isClosed = false;

  constructor(settings: PoolSettings) {
    this.#settings = settings;
  }

  get isEmpty(): boolean {
    return this.#running.size === 0;
  }

  get hasOnlyClosers(): boolean {
    return [...this.#running].every((lane) => this.#closers.has(lane));
  }

  /** How many channels the next batch should have; 0 while no slot is free. */
  get demand(): number {
    const free = this.#settings.concurrency - this.#running.size;
    return free === 0 ? 0 : free + this.#prefetch;
  }

  add(batch: LeasedBatch): void {
    const { messages } = batch.content;
    if (messages.length === 0) return batch.settle('done');
    const channels = new Map<string, number[]>();
    for (const [i, { channel }] of messages.entries()) {
      if (channels.has(channel)) channels.get(channel)!.push(i);
      else channels.set(channel, [i]);
    }
    const arrivedAt = performance.now();
    for (const rest of channels.values())
      this.#waiting.push({ batch, arrivedAt, rest, job: null, timedOut: null, beganAt: arrivedAt });
    this.#prefetch = Math.min(this.#prefetch, channels.size);
    this.#fill();
  }

  /** Stops starting handlers. Returns whether it was called from inside a running handler. */
  close(): boolean {
    this.#isClosed = true;
    const caller = this.#settings.scope.getStore() as Lane | undefined;
    if (caller !== undefined) this.#closers.add(caller);
    return caller !== undefined && this.#running.has(caller);
  }

  /** Aborts the running handlers, and waits for them no longer. Their messages have not failed, so they are returned. */
  abandonAll(error: HalodError): void {
    for (const lane of this.#running) {
      if (lane.job !== null) this.#abort(lane, error, 'returned');
      this.#free(lane);
    }
  }

  onTick(now: number): void {
    const { timeoutMs } = this.#settings;
    for (const lane of this.#running) {
      const { batch, job, beganAt } = lane;
      if (!this.#mayBegin(lane, TURN_MS, now)) returnRest(lane);
      if (job === null) {
        if (now > beganAt + timeoutMs + ABANDON_MS) this.#free(lane);
      } else if (batch.loss !== null) this.#abort(lane, batch.loss);
      else if (now > beganAt + timeoutMs)
        this.#abort(
          lane,
          new HalodError('timeout', `the handler has taken longer than its timeout of ${timeoutMs / 1_000} s`),
        );
      // abort only a handler that uses its signal; any other would keep running, and its acknowledgement may still succeed
      else if (batch.isInDoubt(now) && JobContext.hasSignal(job.context))
        this.#abort(lane, new HalodError('lease-lost', 'no node has renewed the lease in time'));
    }
    this.#fill();
  }

  #mayBegin({ batch, arrivedAt }: Lane, withinMs: number, now: number): boolean {
    return !this.#isClosed && batch.loss === null && now - arrivedAt <= withinMs;
  }

  #fill(): void {
    if (this.#isFilling) return;
    this.#isFilling = true;
    for (let lane = this.#waiting[0]; lane !== undefined; lane = this.#waiting[0]) {
      const mayBegin = this.#mayBegin(lane, WAIT_MS, performance.now());
      if (mayBegin && this.demand === 0) break;
      this.#waiting.shift();
      if (mayBegin) void this.#settings.scope.run(lane, () => this.#run(lane));
      else returnRest(lane);
    }
    this.#isFilling = false;
  }

  async #run(lane: Lane): Promise<void> {
    const { handler } = this.#settings;
    const { messages, attempts } = lane.batch.content;
    this.#running.add(lane);
    lane.beganAt = performance.now();
    do {
      const index = lane.rest.shift()!;
      lane.job = { index, context: new JobContext(attempts?.[index] ?? 1) };
      try {
        const result = handler(messages[index]!, lane.job.context) as PromiseLike<unknown> | undefined;
        if (isPromise(result)) await result;
        // an aborted job does not count as done, because its handler may have returned early
        if (lane.job !== null) lane.batch.settle('done', index);
      } catch (error) {
        this.#fail(lane, error);
      }
      lane.beganAt = performance.now();
    } while (lane.rest.length > 0 && this.#mayBegin(lane, TURN_MS, lane.beganAt));
    returnRest(lane);
    this.#prefetch = lane.beganAt - lane.arrivedAt < WAIT_MS / 2 ? this.#prefetch + 1 : this.#prefetch >> 1;
    this.#free(lane);
  }

  #abort(lane: Lane, error: HalodError, outcome?: 'returned'): void {
    const { index, context } = lane.job!;
    if (error.code === 'timeout' && lane.batch.loss === null) lane.timedOut = index;
    this.#fail(lane, error, outcome);
    JobContext.controllerOf(context).abort(error);
  }

  #fail(lane: Lane, error: unknown, outcome: 'failed' | 'returned' = 'failed'): void {
    const { batch, job } = lane;
    if (job === null) return;
    lane.job = null;
    returnRest(lane);
    if (lane.timedOut === null) batch.settle(outcome, job.index);
    this.#settings.onError(error, batch.content.messages[job.index]!);
  }

  #free(lane: Lane): void {
    if (this.#running.delete(lane) && lane.timedOut !== null) lane.batch.settle('failed', lane.timedOut);
    this.#fill();
    this.#settings.onSlotFree();
  }
}

function returnRest({ batch, rest }: Lane): void {
  if (rest.length > 0) batch.settle('returned', ...rest.splice(0));
}
