/** Takes the calls about groups, from HTTP and from the workers in this process. Each rejects with a HalodError. */

import { plainError } from '../../base/error-meanings.js';
import { HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { Core } from '../../core/core.js';
import type { GroupCalls, GroupStatus, WorkBatch } from '../../core/features/groups/calls.js';
import { entryOf } from '../../core/features/patterns/items.js';
import type { ResultCallback } from '../../core/runtime/result.js';
import { Consumer, type GroupLink, waitAtMost } from '../../reader/consumer.js';
import { wireMessageOf } from '../../wire/client/codec-json.js';
import type {
  ConsumeOptions,
  GroupBatch,
  GroupChannels,
  GroupGap,
  GroupInfo,
  WorkHandler,
} from '../../wire/client/groups.js';
import type { PatternItem } from '../../wire/peer/pattern-items.js';
import type { Stats } from '../stats.js';
import { acknowledgementFrom, nextFrom, receiptOf, settingsFrom } from './fields.js';

interface ServiceContext {
  readonly core: Core;
  readonly stats: Stats;
  now(): number;
  requestFlush(): void;
}

export class GroupService {
  /** The workers in this process. */
  readonly #consumers = new Set<Consumer>();
  readonly #context: () => ServiceContext;
  /** Withdraws each `next` that waits. */
  readonly #waiting = new Set<() => void>();
  #isLeaving = false;
  #hasStopped = false;

  constructor(context: () => ServiceContext) {
    this.#context = context;
  }

  put(name: string, fields: object): Promise<void> {
    return this.#ask((calls, answer) => calls.put(name, settingsFrom(fields), answer));
  }

  delete(name: string): Promise<void> {
    return this.#ask((calls, answer) => calls.delete(name, answer));
  }

  /** `signal`: the worker has gone. */
  async next(name: string, fields: object, signal: AbortSignal): Promise<GroupBatch<PatternItem>> {
    const { limit, waitMs } = nextFrom(fields);
    if (this.#isLeaving || signal.aborted) throw plainError('draining');
    let withdraw = (): void => {};
    const batch = await this.#ask<WorkBatch>((calls, answer) => {
      const cancel = calls.next(name, limit, waitMs, answer);
      withdraw = () => {
        cancel();
        answer({ ok: false, error: plainError('draining').toBody() });
      };
      this.#waiting.add(withdraw);
      signal.addEventListener('abort', withdraw);
    }).finally(() => {
      this.#waiting.delete(withdraw);
      signal.removeEventListener('abort', withdraw);
    });
    const messages = batch.items.filter(({ gap }) => gap === undefined);
    const gaps = batch.items
      .filter(({ gap }) => gap !== undefined)
      .map(({ channel, gap }): GroupGap => ({ channel: channel || null, reason: gap! }));
    this.#context().stats.patternGaps += gaps.length;
    return { messages, ...(gaps.length > 0 && { gaps }), receipt: receiptOf(batch), lease: batch.leaseMs / 1_000 };
  }

  ack(name: string, fields: object): Promise<void> {
    return this.#ask((calls, answer) => calls.acknowledge(name, acknowledgementFrom(fields), answer));
  }

  async info(name: string): Promise<GroupInfo> {
    const { choice, leaseMs, node, lag, leased, setAside } = await this.#ask<GroupStatus>((calls, answer) =>
      calls.status(name, answer),
    );
    const reads = choice.isLiteral ? { channels: choice.names } : { match: choice.names[0]! };
    return { name, ...reads, lease: leaseMs / 1_000, node, lag, leased, setAside };
  }

  async list(): Promise<GroupInfo[]> {
    const names = await this.#ask<string[]>((calls, answer) => calls.names(answer));
    const unlessDeleted = (error: HalodError) => (error.code === 'not-found' ? [] : Promise.reject(error));
    return (await Promise.all(names.map((name) => this.info(name).catch(unlessDeleted)))).flat();
  }

  /** `served` resolves once the node serves. */
  consume(
    name: string,
    reads: GroupChannels,
    handler: WorkHandler<never>,
    options: ConsumeOptions,
    served: () => Promise<void>,
  ): Consumer {
    if (this.#isLeaving) throw new HalodError('draining', 'the node was closed');
    const link: GroupLink = {
      put: (settings) => served().then(() => this.put(name, settings)),
      ack: (request) => this.ack(name, request),
      next: async (request, signal) => {
        const batch = await this.next(name, request, signal);
        return { ...batch, messages: batch.messages.map((item) => wireMessageOf(entryOf(item)!)) };
      },
    };
    return new Consumer(name, link, reads, handler, options, this.#consumers);
  }

  /** Sends waiting workers to other nodes, and gives those of this process some seconds to finish; undefined if it has none. */
  leave(): Promise<void> | undefined {
    const closed = [...this.#consumers].map((consumer) => consumer.close());
    this.#isLeaving = true;
    for (const withdraw of this.#waiting) withdraw();
    return closed.length === 0 ? undefined : waitAtMost(TIMEOUTS.lastAnswersMs, Promise.all(closed));
  }

  stop(): void {
    void this.leave();
    this.#hasStopped = true;
  }

  #ask<T>(call: (calls: GroupCalls, answer: ResultCallback<T>) => void): Promise<T> {
    if (this.#hasStopped) return Promise.reject(new HalodError('aborted', 'the node was closed'));
    const { core, now, requestFlush } = this.#context();
    return new Promise((resolve, reject) => {
      const answer: ResultCallback<T> = (result) =>
        result.ok ? resolve(result.value) : reject(new HalodError(result.error.code, result.error.message));
      core.many(({ groupCalls }) => call(groupCalls, answer), now());
      requestFlush();
    });
  }
}
