/** The calls of apps and workers about groups. Any node takes them, and passes them to the node that owns the group. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId } from '../../../wire/ids.js';
import { checkChannel } from '../../../wire/names.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice, PatternMessageOf } from '../../../wire/peer/patterns.js';
import { parsePlace } from '../../../wire/position/pattern-position.js';
import type { LoneStart } from '../../cluster/lone-start.js';
import { isOfSource } from '../../delivery/grants.js';
import type { ClusterHealth } from '../../log/health.js';
import { failure, type ResultCallback } from '../../runtime/result.js';
import type { Patterns } from '../patterns/patterns.js';
import { ASK_AGAIN, mapResult, NO_ANSWER, type PatternRequest, type RequestParts } from '../patterns/requests.js';
import { attemptSettingsOf, retriesOf } from './attempts.js';
import { DeadLetterRetry, type RetriedPage, type RetryParts } from './dead-letter-retry.js';
import { checkGroupName, GROUP_PREFIX, mismatchOf, withRetryChannel } from './names.js';
import type { GroupSettings, StorageParts } from './storage.js';

const ALL_GROUPS: ChannelChoice = { names: [`${GROUP_PREFIX}*`], isLiteral: false };
/**
 * A choice without messages, which is read to find the current position. That position is the same for all channels,
 * and a stream of the group's own channels would first have to read their whole backlog.
 */
const NO_MESSAGES: ChannelChoice = { names: [GROUP_PREFIX], isLiteral: true };
/** A long wait is made of several requests of this length, so that a silent owner is noticed within `TIMEOUTS.groupCallMs`. */
const OWNER_WAIT_MS = 3_000;
/** A group that is created within this time begins at the present position, which unlike a time needs no clocks to agree. */
const PROMPT_CREATION_MS = 50;
const LEASE_LOST = new HalodError('lease-lost', 'the lease has ended, and its messages may be with another worker');

export interface GroupChange extends GroupSettings {
  /** If the group has to be created, it begins this long before the call. */
  readonly lookbackMs?: number | undefined;
}

export interface GroupStatus extends GroupSettings {
  readonly name: string;
  /** The node that owns the group. */
  readonly node: NodeId;
  /** Messages that are not acknowledged, including those that workers have now. */
  readonly lag: number;
  readonly leased: number;
  /** The number of dead letters since the group was created. */
  readonly setAside: number;
}

export interface WorkBatch {
  /** Messages and gaps. An acknowledgement names them by their indexes here. Empty if the wait is over. */
  readonly items: readonly PatternItem[];
  readonly receipt: string;
  readonly leaseMs: number;
  /** The attempt number of each item, starting at 1. Absent if there are no items. */
  readonly attempts?: readonly number[] | undefined;
}

/** The attempt number of a gap that only fills the index of a deleted message in a repeated batch. */
export const NO_ATTEMPT = 0;

/** The items to send to the worker, without the gaps that are only placeholders for deleted messages. */
export function itemsForWorker({ items, attempts }: WorkBatch): PatternItem[] {
  return items.filter((_, i) => attempts?.[i] !== NO_ATTEMPT);
}

/** The options that a worker can pass when it asks for a batch. */
export interface WorkerTerms {
  /** An idempotency key. A retry with the same id, at any node, gets the same batch until the batch is renewed or acknowledged. */
  readonly id?: string | undefined;
  /** Overrides the group's lease duration for this batch. */
  readonly leaseMs?: number | undefined;
  /** The maximum number of channels in the batch. */
  readonly concurrency?: number | undefined;
  /** The call is refused if the group reads other channels. */
  readonly choice?: ChannelChoice | undefined;
}

/** Indexes of a batch's items. Without `done`, every item that has not failed is done. Items that are not done are handed out again. */
export interface Acknowledgement {
  readonly receipt: string;
  readonly done?: readonly number[] | undefined;
  readonly failed?: readonly number[] | undefined;
}

/** The items in `keep` stay leased. All others leave the lease, and only those in `done` count as processed. */
export interface BatchRenewal extends Acknowledgement {
  readonly keep: readonly number[];
}

interface CallParts extends RequestParts, RetryParts, StorageParts {
  readonly health: ClusterHealth;
  readonly loneStart: Pick<LoneStart, 'awaitsHistory'>;
}

type GroupRequest = Extract<PatternRequest, { group: string }>;
type GroupAnswer = PatternMessageOf<'group-answer'>;

/** Each method throws a HalodError if its arguments are not valid. Numbers must be whole and not negative. */
export class GroupCalls {
  readonly #parts: CallParts;
  readonly #patterns: Patterns;
  /** The number of unanswered requests that give a batch back, or whose worker has gone. */
  #pendingReturns = 0;

  constructor(parts: CallParts, patterns: Patterns) {
    this.#parts = parts;
    this.#patterns = patterns;
  }

  /** Whether a batch that no worker will receive may still be leased through this node. */
  get isReturningBatches(): boolean {
    return this.#pendingReturns > 0;
  }

  /**
   * Creates a group that starts at the current position. If the group exists with the same channels, only the given
   * settings change. A `leaseMs` of 0 counts as not given.
   */
  put(group: string, change: GroupChange, answer: ResultCallback<GroupSettings>): void {
    const { choice, leaseMs, whenFull, lookbackMs } = change;
    checkGroupName(group);
    checkChoice(choice);
    const askedAt = this.#parts.slices.now;
    this.names((names) => {
      if (!names.ok) return answer(names);
      if (names.value.length >= LIMITS.groupsMax && !names.value.includes(group)) {
        const error = new HalodError('bad-request', `a cluster has at most ${LIMITS.groupsMax} groups; delete one`);
        return answer(failure(error));
      }
      this.#patterns.reads.read({ choice: NO_MESSAGES, after: 'now', limit: 1, waitMs: 0 }, (page) => {
        if (!page.ok) return answer(page);
        // the read has found the present position, at which a new group begins
        const request = {
          type: 'group-put',
          group,
          choice,
          leaseMs,
          whenFull: whenFull ?? null,
          retries: retriesOf(change),
          since: this.#beginningOf(askedAt, lookbackMs),
          after: parsePlace(page.value.position),
        } as const;
        this.#call(this.#unlessStale(askedAt, request), mapResult(answer, settingsOf));
      });
    });
  }

  /** Undefined for the present position. Finding that can take a second while a cluster forms. */
  #beginningOf(askedAt: number, lookbackMs: number | undefined): number | undefined {
    const isPrompt = lookbackMs === 0 && this.#parts.slices.now - askedAt < PROMPT_CREATION_MS;
    if (lookbackMs === undefined || isPrompt) return undefined;
    // stamps tell only the millisecond, and a message of the same one may have come before the call
    return Math.max(1, this.#parts.channels.store.stampAt(askedAt - lookbackMs + 1));
  }

  /** Deleting a group that does not exist succeeds too. */
  delete(group: string, answer: ResultCallback<void>): void {
    checkGroupName(group);
    this.#call(this.#unlessStale(this.#parts.slices.now, { type: 'group-delete', group }), (result) =>
      answer(result.ok || result.error.code === 'not-found' ? { ok: true, value: undefined } : result),
    );
  }

  /** Leases up to `limit` messages. Call the returned function if the worker disconnects, so that another worker gets them. */
  next(
    group: string,
    limit: number,
    waitMs: number,
    terms: WorkerTerms,
    answer: ResultCallback<WorkBatch>,
  ): () => void {
    checkGroupName(group);
    if (terms.id !== undefined && !/^[\w-]{1,36}$/.test(terms.id))
      throw new HalodError('bad-id', 'the id of a call has 1 to 36 letters, digits and the signs _ -');
    const { slices, core } = this.#parts;
    const receipt = core.newId();
    const { id = '', leaseMs = 0, concurrency = 0, choice } = terms;
    const worker = { id, leaseMs, concurrency: Math.min(concurrency, LIMITS.patternPageMax) };
    const request = {
      type: 'group-next',
      group,
      receipt,
      limit: Math.min(limit, LIMITS.patternPageMax),
      worker,
    } as const;
    const waitsUntil = slices.now + Math.min(waitMs, TIMEOUTS.pollWaitMaxMs);
    let isWanted = true;
    const end: ResultCallback<WorkBatch> = (result) => {
      isWanted = false;
      answer(result);
    };
    const ask = (): void => {
      const endsAt = Math.min(waitsUntil, slices.now + OWNER_WAIT_MS);
      this.#call(() => ({ ...request, waitMs: isWanted ? Math.max(0, Math.ceil(endsAt - slices.now)) : 0 }), onResult);
    };
    const onResult: ResultCallback<GroupAnswer> = (result) => {
      const mismatch = result.ok && choice !== undefined ? mismatchOf(group, result.value.choice, choice) : null;
      const mayHaveLease = result.ok ? result.value.items.length > 0 : result.error.retry;
      if (mayHaveLease && (!isWanted || !result.ok || mismatch !== null)) this.#giveBack(group, receipt);
      if (!isWanted) return void this.#pendingReturns--;
      if (!result.ok) return end(result);
      if (mismatch !== null) return end(failure(mismatch));
      const { items, leaseMs, batch } = result.value;
      // a worker does not acknowledge a batch that looks empty, so its lease would block the channels until it expires
      if (batch?.attempts.every((attempt) => attempt === NO_ATTEMPT)) this.#giveBack(group, receipt);
      if (items.length === 0 && slices.now < waitsUntil) ask();
      else end({ ok: true, value: { items, leaseMs, receipt, ...batch } });
    };
    ask();
    return () => {
      if (!isWanted) return;
      isWanted = false;
      this.#pendingReturns++;
      this.#giveBack(group, receipt);
    };
  }

  /** Releases the receipt's batch, or ends its request if that still waits at the owner. */
  #giveBack(group: string, receipt: string): void {
    const ack = { type: 'group-ack', group, receipt, done: [], failed: [], keep: [], isUndelivered: true } as const;
    this.#pendingReturns++;
    this.#call(
      () => ack,
      () => this.#pendingReturns--,
    );
  }

  /** It also succeeds if the receipt was acknowledged before, or its messages have gone to another worker. */
  acknowledge(group: string, { receipt, done, failed = [] }: Acknowledgement, answer: ResultCallback<void>): void {
    checkGroupName(group);
    checkReceipt(receipt, done ?? [], failed);
    this.#call(() => ({ type: 'group-ack', group, receipt, done: done ?? null, failed }), withoutValue(answer));
  }

  /** Restarts the lease, and answers with its duration. */
  renew(group: string, { receipt, keep, done = [], failed = [] }: BatchRenewal, answer: ResultCallback<number>): void {
    checkGroupName(group);
    checkReceipt(receipt, keep, done, failed);
    const onResult: ResultCallback<GroupAnswer> = (result) => {
      if (!result.ok) answer(result);
      else if (result.value.batch === undefined && keep.length > 0) answer(failure(LEASE_LOST));
      else answer({ ok: true, value: result.value.leaseMs });
    };
    const { loneStart, slices } = this.#parts;
    // a node that has just started alone takes longer than `renewalMs` to say that it has no such group
    const isQuick = done.length + failed.length === 0 && !loneStart.awaitsHistory(slices.now);
    const timeoutMs = isQuick ? TIMEOUTS.renewalMs : TIMEOUTS.groupCallMs;
    this.#call(() => ({ type: 'group-ack', group, receipt, done, failed, keep }), onResult, timeoutMs);
  }

  status(group: string, answer: ResultCallback<GroupStatus>): void {
    checkGroupName(group);
    this.#call(
      () => ({ type: 'group-status', group }),
      (result) => {
        if (!result.ok) return answer(result);
        const { choice, upTo, open, leased, setAside } = result.value;
        const status = { name: group, ...settingsOf(result.value), node: this.#ownerOf(group)!, leased, setAside };
        const onCounted = mapResult(answer, (unread: number) => ({ ...status, lag: open + unread }));
        this.#patterns.questions.count(withRetryChannel(group, choice), upTo, onCounted);
      },
    );
  }

  /** Hands a page of the group's dead letters back to it. `cursor` is '' for the first. */
  retry(group: string, cursor: string, answer: ResultCallback<RetriedPage>): void {
    checkGroupName(group);
    const onHeld: ResultCallback<GroupSettings> = (result) => {
      if (!result.ok) return answer(result);
      new DeadLetterRetry(this.#parts, this.#patterns.reads, group, result.value.choice).movePage(cursor, answer);
    };
    // writing the settings revives an abandoned group, whose jobs would not be kept
    this.#call(
      () => ({ type: 'group-status', group }),
      (result) => (result.ok ? this.put(group, { choice: result.value.choice, leaseMs: 0 }, onHeld) : answer(result)),
    );
  }

  names(answer: ResultCallback<string[]>): void {
    this.#collectNames(0, [], answer);
  }

  #collectNames(fromSlot: number, found: readonly string[], answer: ResultCallback<string[]>): void {
    this.#patterns.questions.list(ALL_GROUPS, fromSlot, (result) => {
      if (!result.ok) return answer(result);
      const names = found.concat(result.value.names.map((channel) => channel.slice(GROUP_PREFIX.length)));
      if (result.value.toSlot < this.#parts.options.table.slots) this.#collectNames(result.value.toSlot, names, answer);
      else answer({ ok: true, value: names.sort() });
    });
  }

  #ownerOf(group: string): NodeId | undefined {
    const { placement } = this.#parts;
    return placement.ownerOf(placement.slotOf(GROUP_PREFIX + group));
  }

  /** Drops a change that has waited through a stall or a partition, because its caller may have made later changes at another node. */
  #unlessStale(askedAt: number, request: GroupRequest): () => GroupRequest | null {
    const { health, slices } = this.#parts;
    return () => (health.mayBeOutdated(askedAt, slices.now) ? null : request);
  }

  /** Asks the group's owner, with retries. `requestNow` creates the request for each attempt, or returns null to give up. */
  #call(
    requestNow: () => GroupRequest | null,
    answer: ResultCallback<GroupAnswer>,
    timeoutMs: number = TIMEOUTS.groupCallMs,
  ): void {
    const { health } = this.#parts;
    let owner: NodeId | undefined;
    const attempt = (done: ResultCallback<GroupAnswer>): void => {
      const request = requestNow();
      if (request === null) return done({ ok: false, error: NO_ANSWER });
      owner = this.#ownerOf(request.group);
      if (owner === undefined) return done({ ok: false, error: ASK_AGAIN });
      this.#patterns.requests.ask(owner, request, done);
    };
    const explain: ResultCallback<GroupAnswer> = (result) => {
      const cause =
        !result.ok && result.error.code === 'timeout' && owner !== undefined && health.whyCannotReach(owner);
      answer(cause ? failure(cause) : result);
    };
    this.#patterns.requests.retry(attempt, explain, timeoutMs);
  }
}

function settingsOf({ choice, leaseMs, whenFull, retries }: GroupAnswer): GroupSettings {
  return { choice, leaseMs, whenFull, ...attemptSettingsOf(retries) };
}

function checkReceipt(receipt: string, ...indexLists: (readonly number[])[]): void {
  if (!/^[\w-]{1,64}$/.test(receipt))
    throw new HalodError('bad-request', 'pass the receipt that came with the messages');
  if (indexLists.some(({ length }) => length > LIMITS.patternPageMax))
    throw new HalodError('bad-request', `a receipt has at most ${LIMITS.patternPageMax} messages`);
}

function withoutValue(answer: ResultCallback<void>): ResultCallback<unknown> {
  return mapResult(answer, () => undefined);
}

function checkChoice({ names, isLiteral }: ChannelChoice): void {
  if (names.length === 0 || names.length > (isLiteral ? LIMITS.groupChannelsMax : 1))
    throw new HalodError('bad-request', `a group reads one pattern, or 1 to ${LIMITS.groupChannelsMax} channels`);
  for (const name of names) {
    checkChannel(name);
    if (isOfSource(name)) throw new HalodError('forbidden', `only the nodes use the channel ${name}`);
  }
}
