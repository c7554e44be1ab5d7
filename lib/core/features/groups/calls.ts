/** The calls of apps and workers about groups. Any node takes them, and passes them to the node that owns the group. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId } from '../../../wire/ids.js';
import { checkChannel } from '../../../wire/names.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice, PatternMessageOf } from '../../../wire/peer/patterns.js';
import { parsePlace } from '../../../wire/position/pattern-position.js';
import { isOfSource } from '../../delivery/grants.js';
import type { ClusterHealth } from '../../log/health.js';
import { failure, type ResultCallback } from '../../runtime/result.js';
import type { Patterns } from '../patterns/patterns.js';
import { ASK_AGAIN, mapResult, NO_ANSWER, type PatternRequest, type RequestParts } from '../patterns/requests.js';
import { checkGroupName, GROUP_PREFIX } from './names.js';
import type { GroupSettings } from './storage.js';

const ALL_GROUPS: ChannelChoice = { names: [`${GROUP_PREFIX}*`], isLiteral: false };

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
}

/** Indexes of a batch's items. Without `done`, every item that has not failed is done. Items that are not done are handed out again. */
export interface Acknowledgement {
  readonly receipt: string;
  readonly done?: readonly number[] | undefined;
  readonly failed?: readonly number[] | undefined;
}

type CallParts = RequestParts & { readonly health: ClusterHealth };
type GroupRequest = Extract<PatternRequest, { group: string }>;
type GroupAnswer = PatternMessageOf<'group-answer'>;

/** Each method throws a HalodError if its arguments are not valid. Numbers must be whole and not negative. */
export class GroupCalls {
  readonly #parts: CallParts;
  readonly #patterns: Patterns;

  constructor(parts: CallParts, patterns: Patterns) {
    this.#parts = parts;
    this.#patterns = patterns;
  }

  /** Creates the group, which begins now. If it exists with the same channels, only its lease changes, unless `leaseMs` is 0. */
  put(group: string, { choice, leaseMs }: GroupSettings, answer: ResultCallback<void>): void {
    checkGroupName(group);
    checkChoice(choice);
    const askedAt = this.#parts.slices.now;
    this.names((names) => {
      if (!names.ok) return answer(names);
      if (names.value.length >= LIMITS.groupsMax && !names.value.includes(group)) {
        const error = new HalodError('bad-request', `a cluster has at most ${LIMITS.groupsMax} groups; delete one`);
        return answer(failure(error));
      }
      this.#patterns.reads.read({ choice, after: 'now', limit: 1, waitMs: 0 }, (page) => {
        if (!page.ok) return answer(page);
        // the read has found the present position, at which a new group begins
        const request = { type: 'group-put', group, choice, leaseMs, after: parsePlace(page.value.position) } as const;
        this.#call(this.#unlessStale(askedAt, request), withoutValue(answer));
      });
    });
  }

  /** Deleting a group that does not exist succeeds too. */
  delete(group: string, answer: ResultCallback<void>): void {
    checkGroupName(group);
    this.#call(this.#unlessStale(this.#parts.slices.now, { type: 'group-delete', group }), (result) =>
      answer(result.ok || result.error.code === 'not-found' ? { ok: true, value: undefined } : result),
    );
  }

  /** Leases up to `limit` messages. Call the returned function if the worker disconnects, so that another worker gets them. */
  next(group: string, limit: number, waitMs: number, answer: ResultCallback<WorkBatch>): () => void {
    checkGroupName(group);
    const { slices, core } = this.#parts;
    const receipt = core.newId();
    const waitsUntil = slices.now + Math.min(waitMs, TIMEOUTS.pollWaitMaxMs);
    let isWanted = true;
    const request = (): GroupRequest => {
      const leftMs = isWanted ? Math.max(0, Math.ceil(waitsUntil - slices.now)) : 0;
      return { type: 'group-next', group, receipt, limit: Math.min(limit, LIMITS.patternPageMax), waitMs: leftMs };
    };
    const done: ResultCallback<GroupAnswer> = (result) => {
      if (isWanted) return answer(result.ok ? { ok: true, value: { ...result.value, receipt } } : result);
      // the worker has gone, so its messages are given back
      if (result.ok && result.value.items.length > 0) this.acknowledge(group, { receipt, done: [] }, () => undefined);
    };
    this.#call(request, done, waitsUntil - slices.now);
    return () => {
      isWanted = false;
    };
  }

  /** It also succeeds if the receipt was acknowledged before, or its messages have gone to another worker. */
  acknowledge(group: string, { receipt, done, failed = [] }: Acknowledgement, answer: ResultCallback<void>): void {
    checkGroupName(group);
    if (!/^[\w-]{1,64}$/.test(receipt))
      throw new HalodError('bad-request', 'pass the receipt that came with the messages');
    if (Math.max(done?.length ?? 0, failed.length) > LIMITS.patternPageMax)
      throw new HalodError('bad-request', `a receipt has at most ${LIMITS.patternPageMax} messages`);
    this.#call(() => ({ type: 'group-ack', group, receipt, done: done ?? null, failed }), withoutValue(answer));
  }

  status(group: string, answer: ResultCallback<GroupStatus>): void {
    checkGroupName(group);
    this.#call(
      () => ({ type: 'group-status', group }),
      (result) => {
        if (!result.ok) return answer(result);
        const { choice, leaseMs, upTo, open, leased, setAside } = result.value;
        const status = { name: group, choice, leaseMs, node: this.#ownerOf(group)!, leased, setAside };
        const onCounted = mapResult(answer, (unread: number) => ({ ...status, lag: open + unread }));
        this.#patterns.questions.count(choice, upTo, onCounted);
      },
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
  #call(requestNow: () => GroupRequest | null, answer: ResultCallback<GroupAnswer>, waitMs = 0): void {
    const attempt = (done: ResultCallback<GroupAnswer>): void => {
      const request = requestNow();
      if (request === null) return done({ ok: false, error: NO_ANSWER });
      const owner = this.#ownerOf(request.group);
      if (owner === undefined) done({ ok: false, error: ASK_AGAIN });
      else this.#patterns.requests.ask(owner, request, done);
    };
    this.#patterns.requests.retry(attempt, answer, waitMs + TIMEOUTS.routeMs);
  }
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
