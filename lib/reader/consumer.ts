/**
 * The worker behind `consume`, in the publisher and in the node. It fetches a batch whenever a handler is free, so it
 * may hold many batches at once. handler-pool.ts runs the handlers, and leased-batch.ts reports their outcomes to the
 * group.
 */
/// <reference lib="esnext.disposable" preserve="true" />

import { escapeControls } from '../base/control-characters.js';
import { HalodError } from '../base/errors.js';
import { warnOfMisspellings } from '../base/misspelling.js';
import { ceilingMs } from '../base/retry.js';
import { textOfThrown } from '../base/thrown.js';
import type {
  ConsumeOptions,
  GroupBatch,
  GroupChannels,
  GroupDefinition,
  GroupGap,
  WorkHandler,
} from '../wire/client/groups.js';
import { hintAtPatterns } from '../wire/client/pattern-pages.js';
import type { WireMessage } from '../wire/messages.js';
import type { GroupLink, NextFields } from './group-link.js';
import { HandlerPool } from './handler-pool.js';
import { LeasedBatch, type LeasedBatchPorts } from './leased-batch.js';

const OPTIONS = [
  'concurrency',
  'timeout',
  'whenFull',
  'attempts',
  'backoff',
  'delay',
  'lease',
  'limit',
  'onGap',
  'onError',
];
const DEFAULTS = { limit: 100, leaseS: 8, timeoutS: 600 } as const;
/** The long poll for a batch is short, because a stalled node is noticed only when the poll is overdue. */
const BATCH_WAIT_S = 2;
const RETRY_BASE_MS = 50;
const RETRY_CAP_MS = 1_000;
/** Leases and handlers are checked this often. So a message that is done before the rest of its batch is reported within this time. */
const TICK_MS = 20;
/** A tick that is this late means that the event loop was blocked. */
const BLOCKED_MS = 500;
/** `close` waits this long for a batch that may be on its way, because a lost one would stay leased. */
const LAST_BATCH_MS = 250;
/** After `close` has aborted a poll, it waits this long to learn whether that poll had leased a batch. */
const RECOVER_BATCH_MS = 1_000;
/** If a handler calls `close`, `close` waits only this long for that handler, because the two may be awaiting each other. */
const OWN_HANDLER_MS = 1_000;
/**
 * After a worker has recreated a missing group, it waits up to this long for its running handlers, so that they do not
 * overlap with those of the new group.
 */
const CREATE_AGAIN_MS = 5_000;
/**
 * A node counts `lookback` from a request's arrival, so a worker that recreates its group adds this much for the way.
 * The node cuts off the excess at the millisecond of the group's deletion, or at the cluster's start.
 */
const TRANSIT_MS = 2_000;
/** A failing call is reported after this many failures or this much time. Shorter trouble is normal when a node leaves. */
const REPORT_AFTER = { failures: 5, ms: 8_000 } as const;
const TIMER_MS_MAX = 2 ** 31 - 1;

/** A running worker, as `consume` returns it. */
export class Consumer {
  readonly #name: string;
  readonly #link: GroupLink;
  readonly #options: ConsumeOptions;
  readonly #groupCreated: Promise<GroupDefinition>;
  readonly #ended: Promise<void>;
  readonly #abort = new AbortController();
  /** Null until the group exists. */
  #pool: HandlerPool | null = null;
  /** The batches that have arrived and are not acknowledged yet. */
  readonly #batches = new Set<LeasedBatch>();
  #isTicking = false;
  /** When the event loop last resumed after being blocked. Delays before this time are not blamed on the nodes. */
  #unblockedAt = 0;
  /** A group that has to be created begins at this time: the start of the worker, or before the last call that found the group. */
  #newGroupBeginsAt = performance.now();
  #isClosing = false;
  /** The id of the last call for a batch, unless that has come back empty. */
  #idInDoubt = '';
  /** The callbacks that wake the pending calls of `#until`. */
  readonly #waiters: (() => void)[] = [];

  /** The consumer adds itself to `open`, and removes itself when it has ended. */
  constructor(
    name: string,
    link: GroupLink,
    reads: GroupChannels,
    handler: WorkHandler<never>,
    options: ConsumeOptions,
    open: Set<Consumer>,
  ) {
    if (typeof handler !== 'function' || typeof reads !== 'object' || reads === null || Array.isArray(reads))
      throw new HalodError('bad-request', 'call it as consume(name, { match } or { channels }, handler)');
    if (Object.prototype.toString.call(handler).endsWith('GeneratorFunction]'))
      throw new HalodError('bad-request', 'a handler must not be a generator, because nothing would run it');
    checkOptions(options);
    if ('channels' in reads && Array.isArray(reads.channels))
      for (const name of reads.channels) hintAtPatterns(`${name}`);
    this.#name = name;
    this.#link = link;
    this.#options = options;
    this.#groupCreated = this.#create(reads);
    this.#ended = this.#groupCreated
      .then((group) => this.#run(group, reads, handler as WorkHandler))
      .catch((error: HalodError) => {
        if (!this.#isClosing) this.#report(new HalodError(error.code, `the worker has stopped: ${error.message}`));
      })
      .finally(() => this.#until(() => this.#isIdle))
      .finally(() => open.delete(this));
    open.add(this);
  }

  /** Resolves once the group exists, so that it gets every later message. Rejects if the nodes refuse to create it. */
  async ready(): Promise<void> {
    await this.#groupCreated;
  }

  /**
   * Stops the worker. It waits for running handlers, acknowledges their messages, and returns the other messages to the
   * group. A handler may call `close` too, which then waits at most a second for that handler.
   *
   * A node that closes gives its workers 5 s for this, or 8 s with `handleSignals`, and then aborts their signals.
   */
  async close(): Promise<void> {
    this.#isClosing = true;
    const isInHandler = this.#pool?.close();
    this.#onChange();
    await waitAtMost(LAST_BATCH_MS, this.#ended);
    this.#abort.abort();
    if (!isInHandler) return this.#ended;
    await this.#until(() => this.#pool!.hasOnlyClosers);
    await waitAtMost(OWN_HANDLER_MS, this.#ended);
  }

  /** Closes the worker at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #isIdle(): boolean {
    return this.#batches.size === 0 && this.#pool?.isEmpty !== false;
  }

  #create(reads: GroupChannels): Promise<GroupDefinition> {
    const { lease, whenFull, attempts, backoff, delay } = this.#options;
    return this.#retry(() => {
      const lookback = secondsSince(this.#newGroupBeginsAt);
      return this.#notingGroup(this.#link.put({ lease, whenFull, attempts, backoff, delay, lookback, ...reads }));
    });
  }

  async #notingGroup<T>(call: Promise<T>): Promise<T> {
    const beganAt = performance.now();
    const answer = await call;
    this.#newGroupBeginsAt = beganAt - TRANSIT_MS;
    return answer;
  }

  async #run(group: GroupDefinition, reads: GroupChannels, handler: WorkHandler): Promise<void> {
    const {
      limit = DEFAULTS.limit,
      concurrency = limit,
      lease = Math.min(DEFAULTS.leaseS, group.lease),
    } = this.#options;
    const timeoutMs = 1_000 * (this.#options.timeout ?? Math.max(DEFAULTS.timeoutS, group.lease));
    const pool = new HandlerPool({
      handler: withDeclaredArguments(handler),
      concurrency,
      timeoutMs,
      scope: this.#link.handlerScope,
      onError: (error, message) => this.#report(error, message),
      onSlotFree: () => this.#onChange(),
    });
    this.#pool = pool;
    const ports: LeasedBatchPorts = {
      link: this.#link,
      timeoutMs,
      retry: (call, closingDeadlineAt) => this.#retry(call, closingDeadlineAt),
      onEnded: (batch, error) => this.#onBatchEnded(batch, error),
    };
    const expected = 'match' in group ? { match: group.match } : { channels: group.channels };
    // reuse the id until a batch arrives, because an earlier call with this id may still be waiting at a stalled node
    let id = crypto.randomUUID();
    const next = () => this.#next({ id, limit, concurrency: pool.demand, lease, wait: BATCH_WAIT_S, ...expected });
    while (!this.#isClosing) {
      const content = await this.#retry(next).catch((error: HalodError) => this.#createAgain(reads, error));
      if (content === null || (content.messages.length === 0 && !content.gaps)) continue;
      id = crypto.randomUUID();
      await this.#take(content, pool, ports);
      await this.#until(() => pool.demand > 0 || this.#isClosing);
    }
  }

  /**
   * Repeats the call if the batch arrives very late, for example after a pause of this process. Its lease may have
   * expired by then, and another worker may have the messages.
   */
  async #next(fields: NextFields): Promise<GroupBatch> {
    const freshUntil = performance.now() + 1_000 * (fields.wait + fields.lease / 2);
    const batch = await this.#poll(fields);
    return batch.attempts && performance.now() > freshUntil ? this.#poll(fields) : batch;
  }

  /** `close` may abort a poll whose batch is on its way. The same id fetches that batch again, so that it can be returned. */
  async #poll(fields: NextFields): Promise<GroupBatch> {
    try {
      const isFirst = fields.id !== this.#idInDoubt;
      this.#idInDoubt = fields.id;
      const batch = await this.#notingGroup(this.#link.next(fields, this.#abort.signal, isFirst));
      if (batch.attempts === undefined) this.#idInDoubt = '';
      return batch;
    } catch (error) {
      if (!this.#abort.signal.aborted) throw error;
      return this.#link.next({ ...fields, wait: 0 }, AbortSignal.timeout(RECOVER_BATCH_MS));
    }
  }

  /** The group was deleted, or a cluster without a disk has started again. */
  async #createAgain(reads: GroupChannels, error: HalodError): Promise<null> {
    if (error.code !== 'not-found' || this.#isClosing) throw error;
    await this.#create(reads);
    await waitAtMost(
      CREATE_AGAIN_MS,
      this.#until(() => this.#isIdle),
    );
    await this.#onGap({ channel: null, reason: 'reset' });
    return null;
  }

  async #take(content: GroupBatch, pool: HandlerPool, ports: LeasedBatchPorts): Promise<void> {
    const batch = new LeasedBatch(content, ports, performance.now());
    this.#batches.add(batch);
    if (!this.#isTicking) this.#tick(pool, performance.now());
    for (const gap of content.gaps ?? []) await waitAtMost(ports.timeoutMs, this.#onGap(gap));
    pool.add(batch);
  }

  #onBatchEnded(batch: LeasedBatch, error: HalodError | undefined): void {
    if (error)
      this.#report(new HalodError(error.code, `messages are not acknowledged, and may come again: ${error.message}`));
    this.#batches.delete(batch);
    this.#onChange();
  }

  #tick(pool: HandlerPool, dueAt: number): void {
    const now = performance.now();
    if (now - dueAt > BLOCKED_MS) {
      this.#unblockedAt = now;
      for (const batch of this.#batches) batch.onBlocked(now);
    }
    if (this.#link.hasStopped?.()) pool.abandonAll(new HalodError('lease-lost', 'the node was closed'));
    pool.onTick(now);
    for (const batch of this.#batches) batch.onTick(now);
    this.#isTicking = !this.#isIdle;
    if (this.#isTicking) setTimeout(() => this.#tick(pool, now + TICK_MS), TICK_MS);
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise<void>((resolve) => this.#waiters.push(resolve));
  }

  #onChange(): void {
    while (this.#waiters.length > 0) this.#waiters.pop()!();
  }

  async #onGap(gap: GroupGap): Promise<void> {
    const { onGap } = this.#options;
    const text = `messages of ${gap.channel ?? 'its channels'} are missing (${gap.reason})`;
    try {
      await (onGap ? onGap(gap) : this.#report(new HalodError('gap', text)));
    } catch (error) {
      this.#report(error);
    }
  }

  /** Repeats the call until it succeeds or fails permanently. A closing worker only retries before `closingDeadlineAt`, by default never. */
  async #retry<T>(call: () => Promise<T>, closingDeadlineAt = 0): Promise<T> {
    let failure: HalodError | undefined;
    let isReported = false;
    const reportOnce = (): void => {
      if (isReported || failure === undefined) return;
      isReported = true;
      this.#report(failure);
    };
    const beganAt = performance.now();
    let timer: ReturnType<typeof setTimeout> | undefined;
    try {
      for (let failures = 1; ; failures++) {
        try {
          return await call();
        } catch (error) {
          failure = error as HalodError;
        }
        if (!failure.retry || (this.#isClosing && performance.now() > closingDeadlineAt)) throw failure;
        if (failures === REPORT_AFTER.failures) reportOnce();
        const reportAt = Math.max(beganAt, this.#unblockedAt) + REPORT_AFTER.ms;
        timer ??= setTimeout(reportOnce, Math.max(0, reportAt - performance.now()));
        const waitMs = Math.random() * ceilingMs(RETRY_BASE_MS, RETRY_CAP_MS, failures);
        await new Promise((resolve) => setTimeout(resolve, waitMs));
      }
    } finally {
      clearTimeout(timer);
    }
  }

  #report(thrown: unknown, message?: WireMessage): void {
    const { onError } = this.#options;
    const error = errorOf(thrown);
    // in a task of its own, so that a callback which throws cannot end the worker
    if (onError) return queueMicrotask(() => onError(error, message));
    const where = message ? `, message ${message.id} of ${message.channel}` : '';
    console.warn(
      'halod: group %s:',
      escapeControls(this.#name + where),
      error instanceof HalodError ? escapeControls(error.message) : error,
    );
  }
}

/**
 * Passes the context only to a handler that requires a second argument. A default
 * value or a rest parameter may mean something else, as in `(message, db = pool)` or `console.log`.
 */
function withDeclaredArguments(handler: WorkHandler): WorkHandler {
  return handler.length > 1 ? handler : (message) => (handler as (message: WireMessage) => unknown)(message);
}

function errorOf(thrown: unknown): Error {
  if (thrown instanceof Error) return thrown;
  if (typeof thrown !== 'object' || thrown === null) return new Error(String(thrown));
  return new Error(textOfThrown(thrown), { cause: thrown });
}

function checkOptions(options: ConsumeOptions): void {
  for (const name of ['limit', 'concurrency'] as const) {
    const { [name]: count = 1 } = options;
    if (!(Number.isInteger(count) && count > 0))
      throw new HalodError('bad-request', `${name} must be a whole number above 0`);
  }
  const { timeout = 1 } = options;
  if (!(typeof timeout === 'number' && timeout > 0))
    throw new HalodError('bad-request', 'timeout must be a number of seconds above 0');
  warnOfMisspellings(Object.keys(options), OPTIONS, `consume takes ${OPTIONS.join(', ')}`);
}

/** Counts whole milliseconds, so that a call which has not had to wait gets 0. */
export function secondsSince(time: number): number {
  return Math.floor(performance.now() - time) / 1_000;
}

export async function waitAtMost(ms: number, promise: Promise<unknown>): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  await Promise.race([promise, new Promise((resolve) => (timer = setTimeout(resolve, Math.min(ms, TIMER_MS_MAX))))]);
  clearTimeout(timer);
}
