/** Requests and replies about patterns and groups. A message to this node itself is handled later in the turn. */

import { plainError } from '../../../base/error-meanings.js';
import { type ErrorBody, HalodError } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId } from '../../../wire/ids.js';
import { encodePattern, type PatternMessage, type PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { AnswerKind, AnswerQueue, AnswerQueues } from '../../cluster/answer-queues.js';
import type { Membership } from '../../cluster/membership/membership.js';
import type { Placement } from '../../cluster/placement.js';
import { TOO_FEW_NODES_ADVICE } from '../../log/health.js';
import { Deque } from '../../runtime/memory/deque.js';
import { ANY_LINK_EVENT, type PeerRequest, RETRY_MS } from '../../runtime/peer-requests.js';
import { failure, type ResultCallback } from '../../runtime/result.js';
import { COST, type Work } from '../../runtime/slices.js';
import { PatternRelay, type RelayParts } from './relay.js';

const ANSWER_TYPES = {
  'pattern-pull': 'pattern-page',
  'pattern-list': 'pattern-names',
  'group-hold': 'group-held',
  'group-ask': 'group-jobs',
  'group-take': 'group-jobs',
  'group-settle': 'group-settled',
  'group-return': 'group-settled',
  'group-count': 'group-counted',
} as const;

type RequestType = keyof typeof ANSWER_TYPES;
export type PatternRequest = WithoutReq<PatternMessageOf<RequestType>>;
export type GroupRequest = PatternMessageOf<Extract<RequestType, `group-${string}`>>;
export type AnswerTo<R extends PatternRequest> = PatternMessageOf<(typeof ANSWER_TYPES)[R['type']]>;

/** The caller should ask again after `RETRY_MS`, because a table or a link has changed. */
export const ASK_AGAIN = plainError('moved').toBody();
export const NO_ANSWER = new HalodError(
  'timeout',
  'a node does not answer, or is still catching up; try again',
).toBody();
/** The code is not `copies`, which would promise that a call has changed nothing. */
const TOO_FEW_NODES = new HalodError(
  'timeout',
  `too few nodes are up to confirm what the channels and groups hold; ${TOO_FEW_NODES_ADVICE}`,
).toBody();

/** A relayed request may be lost unnoticed, so it is made again after this time. */
const RELAYED_MS = 2_000;

export interface RequestParts extends RelayParts {
  readonly membership: Pick<Membership, 'get'>;
  readonly placement: Placement;
  readonly answerQueues: AnswerQueues;
}

interface AskOptions<A> {
  readonly timeoutMs?: number;
  /** Gets each answer as it arrives, and so in order with the owner's other messages. */
  readonly onAnswer?: (owner: NodeId, answer: A) => void;
}

type AnyAnswer = AnswerTo<PatternRequest> | PatternMessageOf<'pattern-refusal'>;
/** Omits the request's number from each member of a union. */
type WithoutReq<M> = M extends unknown ? Omit<M, 'req'> : never;

/** The way back to the node that has sent a request. Once the request's link has ended, it sends nothing. */
export interface PatternReply {
  readonly to: NodeId;
  /** Where the request waits until its answer may be built; null if it is this node's own, or is relayed. */
  readonly queue: AnswerQueue | null;
  /** Starts the work that builds a large answer, when it is its turn. */
  start(work: Work, budget?: number): void;
  send(answer: WithoutReq<AnyAnswer>): void;
  /** By default the other node asks again. */
  refuse(error?: Pick<ErrorBody, 'code' | 'message'>): void;
}

export class PatternRequests {
  readonly relay: PatternRelay;
  readonly #parts: RequestParts;
  readonly #toSelf = new Deque<PatternMessage>();
  readonly #onOwnMessage: (message: PatternMessage) => void;

  constructor(parts: RequestParts, onOwnMessage: (message: PatternMessage) => void) {
    this.#parts = parts;
    this.relay = new PatternRelay(parts);
    this.#onOwnMessage = onOwnMessage;
  }

  owners(): NodeId[] {
    return this.#parts.placement.owners();
  }

  /** A text that changes with the table, and whenever an owner restarts. */
  ownership(): string {
    const { placement, membership } = this.#parts;
    const processes = this.owners().map((id) => `${id} ${membership.get(id)?.record.generation}`);
    return [placement.table.iteration, ...processes.sort()].join(' ');
  }

  /** Why no pattern can be read now; null if one can. */
  refusal(): ErrorBody | null {
    const { health } = this.#parts;
    if (this.owners().length === 0) return plainError('starting').toBody();
    return health.isCutOff ? health.outage!.toBody() : null;
  }

  /**
   * `done` is called once, and not before this returns. It gets `ASK_AGAIN` if the link breaks or the node fails.
   *
   * While the direct link is broken, the request is relayed through a third node, the *hop* (relay.ts). It may be lost
   * there unnoticed, so it also ends with `ASK_AGAIN` after `RELAYED_MS`, or as soon as the direct link is back and can
   * be used instead.
   */
  ask<R extends PatternRequest>(to: NodeId, request: R, done: ResultCallback<AnswerTo<R>>): void {
    const { requests, timers } = this.#parts;
    const hop = this.relay.hopTo(to);
    if (hop === undefined && !this.#hasHadLink(to))
      return void timers.after(RETRY_MS, () => done({ ok: false, error: ASK_AGAIN }));
    const numbered: PeerRequest<AnyAnswer> = {
      send: (_, req) => this.send(to, { ...request, req } as PatternMessage),
      answerTypes: [ANSWER_TYPES[request.type], 'pattern-refusal'],
      ...(hop === undefined ? { endsOn: ANY_LINK_EVENT } : { endsOn: ['link-up'], timeoutMs: RELAYED_MS }),
    };
    requests.ask(to, numbered, (answer) => {
      if (answer === 'timeout') this.relay.onSilence(to, hop!);
      if (typeof answer === 'string') done({ ok: false, error: ASK_AGAIN });
      else if (answer.type === 'pattern-refusal') done(failure(new HalodError(answer.code, answer.message)));
      else done({ ok: true, value: answer as AnswerTo<R> });
    });
  }

  /** Asks all owners, and starts over if the table or a link changes. Any other error ends the call at once. */
  askOwners<R extends PatternRequest>(
    requestFor: (iteration: string) => R,
    answer: ResultCallback<AnswerTo<NoInfer<R>>[]>,
    options: AskOptions<AnswerTo<NoInfer<R>>> = {},
  ): void {
    const attempt = (done: ResultCallback<AnswerTo<R>[]>): void => {
      const owners = this.owners();
      const request = requestFor(this.#parts.placement.table.iteration);
      const callbackFor = gather(owners.length, done);
      for (const [i, owner] of owners.entries()) {
        this.ask(owner, request, (result) => {
          if (result.ok) options.onAnswer?.(owner, result.value);
          callbackFor(i)(result);
        });
      }
    };
    this.retry(attempt, answer, options.timeoutMs ?? TIMEOUTS.readMs);
  }

  /** Makes attempts under the current table until one ends with anything but `ASK_AGAIN`, or `timeoutMs` have passed. */
  retry<T>(attempt: (done: ResultCallback<T>) => void, answer: ResultCallback<T>, timeoutMs: number): void {
    const attemptUnlessRefused = (done: ResultCallback<T>): void => {
      const error = this.refusal();
      if (error === null) attempt(done);
      else done({ ok: false, error });
    };
    const timedOut = { ok: false, error: NO_ANSWER } as const;
    this.#parts.requests.retry(attemptUnlessRefused, timeoutMs, timedOut, (result) =>
      answer(result === timedOut ? { ok: false, error: this.timeoutError() } : result),
    );
  }

  /** The error for a call that times out now. */
  timeoutError(): ErrorBody {
    return this.#parts.health.outage?.code === 'copies' ? TOO_FEW_NODES : NO_ANSWER;
  }

  send(to: NodeId, message: PatternMessage): void {
    const hop = this.relay.hopTo(to);
    if (hop !== undefined) return this.relay.send(hop, to, message);
    if (!this.#hasHadLink(to)) return;
    if (to !== this.#parts.self) return this.#parts.network.send(to, encodePattern(message));
    this.#toSelf.push(message);
    if (this.#toSelf.length === 1) this.#parts.slices.add(this.#handleOwn());
  }

  /** A request that was sent before the first link would be made twice, because a new link ends it. */
  #hasHadLink(node: NodeId): boolean {
    return node === this.#parts.self || this.#parts.network.hasHadLink(node);
  }

  replyTo(to: NodeId, req: number, kind: AnswerKind = 'patterns'): PatternReply {
    const { self, requests, membership, answerQueues, slices } = this.#parts;
    const hop = this.relay.hopFrom(to);
    const generation = membership.get(to)?.record.generation;
    const queue = hop === undefined && to !== self ? answerQueues.to(to, kind) : null;
    const send = requests.replyTo(hop ?? to, (answer: WithoutReq<AnyAnswer>) => {
      if (queue !== null && this.relay.hopTo(to) === undefined) queue.send(encodePattern({ ...answer, req }));
      else if (hop === undefined) this.send(to, { ...answer, req });
      // do not answer a requester that has restarted, which the link to the relaying node would not reveal
      else if (membership.get(to)?.record.generation === generation) this.relay.send(hop, to, { ...answer, req });
    });
    return {
      to,
      queue,
      start: (work, budget) => (queue === null ? slices.start(work, budget) : queue.start(req, work, budget)),
      send,
      refuse: ({ code, message } = ASK_AGAIN) => send({ type: 'pattern-refusal', code, message }),
    };
  }

  *#handleOwn(): Work {
    while (this.#toSelf.length > 0) {
      // the message stays queued while it is handled, so that `send` does not start a second job
      this.#onOwnMessage(this.#toSelf.peek()!);
      this.#toSelf.shift();
      if (this.#toSelf.length === 0) return;
      yield COST.send;
    }
  }
}

/** Like `Promise.all`, for `count` callbacks. The returned function creates the callback with the given index. */
export function gather<T>(count: number, done: ResultCallback<T[]>): (index: number) => ResultCallback<T> {
  const values: T[] = [];
  let left = count;
  return (index) => (result) => {
    if (left === 0) return;
    left = result.ok ? left - 1 : 0;
    if (result.ok) values[index] = result.value;
    if (left === 0) done(result.ok ? { ok: true, value: values } : result);
  };
}

export function mapResult<From, To>(answer: ResultCallback<To>, convert: (value: From) => To): ResultCallback<From> {
  return (result) => answer(result.ok ? { ok: true, value: convert(result.value) } : result);
}
