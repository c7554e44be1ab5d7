/**
 * The worker behind `consume`, in the publisher and in the node. It fetches a batch, runs the handler, and acknowledges.
 * The batch is leased: if it is not acknowledged within the lease, other workers of the group get its messages.
 */
/// <reference lib="esnext.disposable" preserve="true" />

import { HalodError } from '../base/errors.js';
import { warnOfMisspellings } from '../base/misspelling.js';
import { ceilingMs } from '../base/retry.js';
import type { ConsumeOptions, GroupBatch, GroupChannels, GroupGap, WorkHandler } from '../wire/client/groups.js';
import { hintAtPatterns } from '../wire/client/pattern-pages.js';
import type { WireMessage } from '../wire/messages.js';

const OPTIONS = ['lease', 'limit', 'onGap', 'onError'];
const BATCH_WAIT_S = 10;
const RETRY_BASE_MS = 50;
const RETRY_CAP_MS = 2_000;
/** Handlers begin only within this fraction of the lease, so that each has most of the lease to finish. */
const BEGIN_SHARE = 0.1;
/** A handler that is still running after this fraction of the lease counts as failed. */
const END_SHARE = 0.9;
/** `close` waits this long for a batch that may be on its way, because a lost one would stay leased. */
const LAST_BATCH_MS = 250;
/** Fewer failures in a row are not reported, because they are normal when a node leaves. */
const FAILURES_TO_REPORT = 5;

/** The calls that a worker makes for its group, with the fields of their HTTP bodies. Each rejects with a HalodError. */
export interface GroupLink {
  put(settings: object): Promise<unknown>;
  next(request: { limit: number | undefined; wait: number }, signal: AbortSignal): Promise<GroupBatch>;
  ack(request: { receipt: string; done: number[] | undefined; failed: number[] }): Promise<unknown>;
}

export class Consumer {
  readonly #name: string;
  readonly #link: GroupLink;
  readonly #handler: WorkHandler;
  readonly #options: ConsumeOptions;
  readonly #groupCreated: Promise<unknown>;
  readonly #ended: Promise<void>;
  readonly #abort = new AbortController();
  #isClosing = false;
  /** The last batch's acknowledgement, which never rejects. The next batch is fetched meanwhile. */
  #pendingAck: Promise<unknown> | undefined;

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
    if (options.limit !== undefined && !(Number.isInteger(options.limit) && options.limit > 0))
      throw new HalodError('bad-request', 'limit must be a whole number above 0');
    warnOfMisspellings(Object.keys(options), OPTIONS, `consume takes ${OPTIONS.join(', ')}`);
    if ('channels' in reads && Array.isArray(reads.channels))
      for (const name of reads.channels) hintAtPatterns(`${name}`);
    this.#name = name;
    this.#link = link;
    this.#handler = handler as WorkHandler;
    this.#options = options;
    const create = () => this.#retry(() => link.put({ lease: options.lease, ...reads }));
    this.#groupCreated = create();
    this.#ended = this.#run(create)
      .catch((error: HalodError) => {
        if (!this.#isClosing) this.#report(new HalodError(error.code, `the worker has stopped: ${error.message}`));
      })
      .finally(() => this.#pendingAck)
      .finally(() => open.delete(this));
    open.add(this);
  }

  /** Resolves once the group exists, so that it gets every later message. Rejects if the nodes refuse to create it. */
  async ready(): Promise<void> {
    await this.#groupCreated;
  }

  /** Waits for the handlers that have begun, and acknowledges their messages. The rest goes to other workers. */
  async close(): Promise<void> {
    this.#isClosing = true;
    await waitAtMost(LAST_BATCH_MS, this.#ended);
    this.#abort.abort();
    await this.#ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #run(create: () => Promise<unknown>): Promise<void> {
    await this.#groupCreated;
    const next = () => this.#link.next({ limit: this.#options.limit, wait: BATCH_WAIT_S }, this.#abort.signal);
    while (!this.#isClosing) {
      try {
        const batch = await this.#retry(next);
        if (batch.messages.length > 0 || batch.gaps) await this.#handleBatch(batch);
      } catch (error) {
        if ((error as HalodError).code !== 'not-found' || this.#isClosing) throw error;
        // the group was deleted, or a cluster without a disk has started again
        await create();
        await this.#onGap({ channel: null, reason: 'reset' });
      }
    }
  }

  async #handleBatch({ messages, gaps = [], receipt, lease }: GroupBatch): Promise<void> {
    const beganAt = performance.now();
    const leaseMs = 1_000 * lease;
    // these are all indexes into `messages`
    const done: number[] = [];
    const failed: number[] = [];
    const running = new Set<number>();
    const channels = new Map(messages.map(({ channel }) => [channel, [] as number[]]));
    for (const [i, { channel }] of messages.entries()) channels.get(channel)!.push(i);
    const handleInOrder = async (indexes: readonly number[]): Promise<void> => {
      for (const i of indexes) {
        // the first message begins even if it is late, so that every batch makes progress
        const isLate = i > 0 && performance.now() - beganAt > BEGIN_SHARE * leaseMs;
        if (isLate || this.#isClosing) return;
        running.add(i);
        try {
          await this.#handler(messages[i]!);
          // a handler that was too slow is no longer in `running`, and has already counted as failed
          if (running.delete(i)) done.push(i);
        } catch (error) {
          if (running.delete(i)) failed.push(i);
          return this.#report(error, messages[i]);
        }
      }
    };
    for (const gap of gaps) await this.#onGap(gap);
    const remainingMs = END_SHARE * leaseMs - (performance.now() - beganAt);
    await waitAtMost(remainingMs, Promise.all([...channels.values()].map(handleInOrder)));
    for (const i of running) {
      failed.push(i);
      this.#report(new HalodError('timeout', `the handler is too slow for a lease of ${lease} s`), messages[i]);
    }
    running.clear();
    // without `done`, all messages count as done
    const request = { receipt, done: done.length === messages.length ? undefined : done, failed };
    const acknowledged = this.#retry(() => this.#link.ack(request), beganAt + leaseMs).catch((error: HalodError) =>
      this.#report(new HalodError(error.code, `messages are not acknowledged, and may come again: ${error.message}`)),
    );
    await this.#pendingAck;
    this.#pendingAck = acknowledged;
    // after a slow batch the lease may have expired, and asking for more would reassign its messages before they are acknowledged
    if (performance.now() - beganAt > BEGIN_SHARE * leaseMs) await acknowledged;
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
    for (let failures = 1; ; failures++) {
      try {
        return await call();
      } catch (error) {
        if (!(error as HalodError).retry || (this.#isClosing && performance.now() > closingDeadlineAt)) throw error;
        if (failures === FAILURES_TO_REPORT) this.#report(error);
        const waitMs = Math.random() * ceilingMs(RETRY_BASE_MS, RETRY_CAP_MS, failures);
        await new Promise((resolve) => setTimeout(resolve, waitMs));
      }
    }
  }

  #report(thrown: unknown, message?: WireMessage): void {
    const { onError } = this.#options;
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    // in a task of its own, so that a callback which throws cannot end the worker
    if (onError) return queueMicrotask(() => onError(error, message));
    const where = message ? `, message ${message.id} of ${message.channel}` : '';
    console.warn('halod: group %s:', this.#name + where, error instanceof HalodError ? error.message : error);
  }
}

export async function waitAtMost(ms: number, promise: Promise<unknown>): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  await Promise.race([promise, new Promise((resolve) => (timer = setTimeout(resolve, Math.max(0, ms))))]);
  clearTimeout(timer);
}
