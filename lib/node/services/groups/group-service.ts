/** Takes the calls about groups, from HTTP and from the workers in this process. Each rejects with a HalodError. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { plainError } from '../../../base/error-meanings.js';
import { HalodError } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeOptions } from '../../../config/options.js';
import type { GroupStatus } from '../../../core/features/groups/calls.js';
import type { WorkBatch } from '../../../core/features/groups/fetch.js';
import type { GroupSettings } from '../../../core/features/groups/settings.js';
import { Consumer, secondsSince } from '../../../reader/consumer.js';
import type { GroupLink } from '../../../reader/group-link.js';
import type {
  ConsumeOptions,
  GroupBatch,
  GroupChannels,
  GroupDefinition,
  GroupGap,
  GroupInfo,
  WorkHandler,
} from '../../../wire/client/groups.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import type { DataChoice } from '../../disk/data-choice.js';
import { type CoreAccess, type CoreCall, query } from '../../process/core-queries.js';
import type { Stats } from '../../process/stats.js';
import { acknowledgementFrom, nextFrom, renewalFrom, settingsFrom } from './fields.js';
import { workMessageOf } from './work-messages.js';

export interface GroupContext extends CoreAccess {
  readonly stats: Stats;
  readonly options: NodeOptions;
  /** Only a node in an app has one. */
  readonly dataChoice?: DataChoice | undefined;
}

/** For this long after a cluster has started empty, its apps may still be creating their groups. */
const STARTUP_MS = 60_000;

const handlerScope: GroupLink['handlerScope'] = new AsyncLocalStorage();

export class GroupService {
  readonly #localWorkers = new Set<Consumer>();
  readonly #context: () => GroupContext;
  /** For each call of `next` that waits, the function that withdraws it. */
  readonly #waiting = new Set<() => void>();
  #isLeaving = false;
  #closingWorkers = 0;
  #isInterrupted = false;
  #hasStopped = false;

  constructor(context: () => GroupContext) {
    this.#context = context;
  }

  /** The lag is optional because counting it visits every waiting message, and a starting worker does not need it. */
  async put(name: string, fields: object, { withLag = false } = {}): Promise<GroupDefinition> {
    this.#context().dataChoice?.checkNewGroup();
    const stored = this.#ask<GroupSettings>((core, answer, now) => {
      // sources do not wait for groups, so a cluster's first groups begin with the cluster
      const followsSources =
        this.#context().options.sources.length > 0 && core.clock.at(now) - core.clock.beganAt < STARTUP_MS;
      core.putGroup(name, { ...settingsFrom(fields), ...(followsSources && { lookbackMs: STARTUP_MS }) }, answer, now);
    });
    return inTime(stored.then((settings) => (withLag ? this.#info(name) : definitionOf(name, settings))));
  }

  delete(name: string): Promise<void> {
    return this.#ask((core, answer, now) => core.deleteGroup(name, answer, now));
  }

  /** `signal` is aborted when the worker disconnects. `isFirst`: see `WorkerTerms`. */
  async next(name: string, fields: object, isFirst: boolean, signal: AbortSignal): Promise<GroupBatch<PatternItem>> {
    if (this.#isLeaving) throw plainError('draining');
    return this.#next(name, fields, isFirst, signal, this.#waiting);
  }

  async #next(
    name: string,
    fields: object,
    isFirst: boolean,
    signal?: AbortSignal,
    waiting?: Set<() => void>,
  ): Promise<GroupBatch<PatternItem>> {
    const { limit, waitMs, terms } = nextFrom(fields);
    if (signal?.aborted) throw plainError('draining');
    let withdraw = (): void => {};
    const batch = await this.#ask<WorkBatch>((core, answer, now) => {
      const cancel = core.nextBatch(name, limit, waitMs, answer, now, { ...terms, isFirst });
      withdraw = () => {
        cancel();
        answer({ ok: false, error: plainError('draining').toBody() });
      };
      waiting?.add(withdraw);
      signal?.addEventListener('abort', withdraw);
    }).finally(() => {
      waiting?.delete(withdraw);
      signal?.removeEventListener('abort', withdraw);
    });
    const messages = batch.items.filter(({ gap }) => gap === undefined);
    const gaps = batch.items
      .filter(({ gap }) => gap !== undefined)
      .map(({ channel, gap }): GroupGap => ({ channel: channel || null, reason: gap! }));
    this.#context().stats.patternGaps += gaps.length;
    const { attempts, receipt } = batch;
    return {
      messages,
      ...(attempts && { attempts }),
      ...(gaps.length > 0 && { gaps }),
      receipt,
      lease: batch.leaseMs / 1_000,
    };
  }

  ack(name: string, fields: object): Promise<void> {
    return this.#ask((core, answer, now) => core.acknowledgeBatch(name, acknowledgementFrom(fields), answer, now));
  }

  async renew(name: string, fields: object): Promise<{ lease: number }> {
    const leaseMs = await this.#ask<number>((core, answer, now) =>
      core.renewLease(name, renewalFrom(fields), answer, now),
    );
    return { lease: leaseMs / 1_000 };
  }

  info(name: string): Promise<GroupInfo> {
    return inTime(this.#info(name));
  }

  list(): Promise<GroupInfo[]> {
    return inTime(this.#list());
  }

  status(name: string): Promise<GroupStatus> {
    return this.#ask((core, answer, now) => core.groupStatus(name, answer, now));
  }

  async #info(name: string): Promise<GroupInfo> {
    const status = await this.status(name);
    const { node, lag, leased, delayed, setAside } = status;
    return { ...definitionOf(name, status), node, lag, leased, delayed, setAside };
  }

  async #list(): Promise<GroupInfo[]> {
    const names = await this.#ask<string[]>((core, answer, now) => core.groupNames(answer, now));
    const unlessDeleted = (error: HalodError) => (error.code === 'not-found' ? [] : Promise.reject(error));
    return (await Promise.all(names.map((name) => this.#info(name).catch(unlessDeleted)))).flat();
  }

  consume(
    name: string,
    reads: GroupChannels,
    handler: WorkHandler<never>,
    options: ConsumeOptions,
    untilNodeServes: () => Promise<void>,
  ): Consumer {
    if (this.#isLeaving) throw new HalodError('draining', 'the node was closed');
    const link: GroupLink = {
      put: async (settings) => {
        const askedAt = performance.now();
        await untilNodeServes();
        return this.put(name, { ...settings, lookback: settings.lookback + secondsSince(askedAt) });
      },
      handlerScope,
      hasStopped: () => this.#isInterrupted,
      renew: (request) => this.renew(name, request),
      // unlike a worker over HTTP, this one has no other node to try
      ack: (request) =>
        this.#hasStopped ? Promise.reject(new HalodError('aborted', 'the node was closed')) : this.ack(name, request),
      next: async (request, signal, isFirst = false) => {
        // A closing worker repeats its last call without a wait, to return a batch that was on its way. That call must
        // be answered, because the owner does not take back a withdrawn batch that it may have sent twice.
        const isLastCall = this.#isLeaving && request.wait === 0;
        const batch = await this.#next(name, request, isFirst, isLastCall ? undefined : signal);
        return { ...batch, messages: batch.messages.map(workMessageOf) };
      },
    };
    return new Consumer(name, link, reads, handler, options, this.#localWorkers);
  }

  /** Sends waiting workers to other nodes. The workers of this process finish their running handlers. */
  leave(): void {
    for (const consumer of this.#localWorkers) {
      this.#closingWorkers++;
      void consumer.close().finally(() => this.#closingWorkers--);
    }
    this.#isLeaving = true;
    for (const withdraw of this.#waiting) withdraw();
  }

  /** Whether a worker of this process is still closing after `leave`. */
  get isBusy(): boolean {
    return this.#closingWorkers > 0;
  }

  /** Aborts the running handlers, and returns their messages, so that other workers need not wait for the leases to expire. */
  interrupt(): void {
    this.#isInterrupted = true;
  }

  stop(): void {
    this.leave();
    this.interrupt();
    this.#hasStopped = true;
  }

  #ask<T>(call: CoreCall<T>): Promise<T> {
    if (this.#hasStopped) return Promise.reject(new HalodError('draining', 'the node was closed'));
    return query(this.#context(), call);
  }
}

function definitionOf(name: string, settings: GroupSettings): GroupDefinition {
  const { choice, leaseMs, whenFull = 'refuse', attempts, backoffMs, delayMs } = settings;
  const reads = choice.isLiteral ? { channels: choice.names } : { match: choice.names[0]! };
  const retries = { ...(attempts && { attempts }), ...(backoffMs !== undefined && { backoff: backoffMs / 1_000 }) };
  return {
    name,
    ...reads,
    lease: leaseMs / 1_000,
    whenFull,
    ...retries,
    ...(delayMs !== undefined && { delay: delayMs / 1_000 }),
  };
}

/** Sets an overall deadline for a call with several steps, whose own timeouts would add up. */
function inTime<T>(call: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const text = 'a node does not answer, or cannot store; see `halod status`';
    const timer = setTimeout(() => reject(new HalodError('timeout', text)), TIMEOUTS.groupCallMs);
    call.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
