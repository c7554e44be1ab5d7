/** Requests about patterns and groups, to another node or to this one. A request to this node is handled later in the turn. */
import { plainError } from '../../../base/error-meanings.js';
import { type ErrorBody, HalodError } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId } from '../../../wire/ids.js';
import {
  encodePattern,
  type PatternMessage,
  type PatternMessageOf,
  WIRE_WITH_PATTERNS,
} from '../../../wire/peer/patterns.js';
import type { PeerNetwork } from '../../cluster/peer-network.js';
import type { Placement } from '../../cluster/placement.js';
import type { BaseParts } from '../../host/base-parts.js';
import { Deque } from '../../runtime/memory/deque.js';
import type { ResultCallback } from '../../runtime/result.js';
import { COST, type Work } from '../../runtime/slices.js';

const ANSWER_TYPES = {
  'pattern-pull': 'pattern-page',
  'pattern-count': 'pattern-number',
  'pattern-list': 'pattern-names',
  'group-put': 'group-answer',
  'group-delete': 'group-answer',
  'group-next': 'group-answer',
  'group-ack': 'group-answer',
  'group-status': 'group-answer',
} as const;

type RequestType = keyof typeof ANSWER_TYPES;
export type PatternRequest<T extends RequestType = RequestType> = T extends unknown
  ? Omit<PatternMessageOf<T>, 'req'>
  : never;
export type AnswerTo<R extends PatternRequest> = PatternMessageOf<(typeof ANSWER_TYPES)[R['type']]>;

/** The caller should ask again after `RETRY_MS`, because a table or a link has changed. */
export const ASK_AGAIN = plainError('moved').toBody();
export const RETRY_MS = 25;
export const NO_ANSWER = new HalodError(
  'timeout',
  'a node does not answer, or cannot confirm yet what it holds',
).toBody();

export interface RequestParts extends BaseParts {
  readonly network: PeerNetwork;
  readonly placement: Placement;
}

interface OpenRequest {
  readonly to: NodeId;
  readonly answerType: PatternMessage['type'];
  readonly done: ResultCallback<never>;
}

export class PatternRequests {
  readonly #parts: RequestParts;
  readonly #open = new Map<number, OpenRequest>();
  readonly #toSelf = new Deque<PatternMessage>();
  readonly #onOwnMessage: (message: PatternMessage) => void;
  #timers: { readonly at: number; readonly run: () => void }[] = [];
  /** The calls of `retry` that have no answer yet, and a time at or before their first deadline. */
  readonly #calls = new Set<{ readonly deadlineAt: number; readonly answer: ResultCallback<never> }>();
  #deadlineAt = Number.POSITIVE_INFINITY;
  #lastReq = 0;

  constructor(parts: RequestParts, onOwnMessage: (message: PatternMessage) => void) {
    this.#parts = parts;
    this.#onOwnMessage = onOwnMessage;
  }

  /** The nodes that own slots. */
  owners(): NodeId[] {
    return this.#parts.placement.table.members.filter(({ live }) => live).map(({ id }) => id);
  }

  /** Why no pattern can be read now; null if one can. */
  refusal(): ErrorBody | null {
    const owners = this.owners();
    if (owners.length === 0) return plainError('starting').toBody();
    const old = owners.find((id) => (this.#parts.network.wireOf(id) ?? WIRE_WITH_PATTERNS) < WIRE_WITH_PATTERNS);
    if (old === undefined) return null;
    return new HalodError(
      'not-upgraded',
      `node ${old} runs a release without patterns and groups; upgrade it`,
    ).toBody();
  }

  /** `done` is called once, and not before this returns. It gets `ASK_AGAIN` if the link breaks or the node fails. */
  ask<R extends PatternRequest>(to: NodeId, request: R, done: ResultCallback<AnswerTo<R>>): void {
    if (!this.#understands(to)) return this.later(() => done({ ok: false, error: ASK_AGAIN }));
    const req = ++this.#lastReq;
    this.#open.set(req, { to, answerType: ANSWER_TYPES[request.type], done });
    this.send(to, { ...request, req } as PatternMessage);
  }

  /** Asks all `nodes`. `done` gets their answers in the same order, or the first error. */
  askAll<R extends PatternRequest>(
    nodes: readonly NodeId[],
    requestFor: (node: NodeId) => R,
    done: ResultCallback<AnswerTo<R>[]>,
  ): void {
    const answers: AnswerTo<R>[] = [];
    let left = nodes.length;
    for (const [i, node] of nodes.entries()) {
      this.ask(node, requestFor(node), (result) => {
        if (left === 0) return;
        left = result.ok ? left - 1 : 0;
        if (result.ok) answers[i] = result.value;
        if (left === 0) done(result.ok ? { ok: true, value: answers } : result);
      });
    }
  }

  /** Makes attempts under the current table until one ends with anything but `ASK_AGAIN`, or `timeoutMs` have passed. */
  retry<T>(
    attempt: (iteration: string, done: ResultCallback<T>) => void,
    answer: ResultCallback<T>,
    timeoutMs: number = TIMEOUTS.readMs,
  ): void {
    const call = { deadlineAt: this.#parts.slices.now + timeoutMs, answer };
    const end: ResultCallback<T> = (result) => void (this.#calls.delete(call) && answer(result));
    const next = (): void => {
      const error = this.refusal();
      if (error !== null) return end({ ok: false, error });
      if (!this.#calls.has(call)) return;
      attempt(this.#parts.placement.table.iteration, (result) =>
        result.ok || result.error.code !== ASK_AGAIN.code ? end(result) : this.later(next),
      );
    };
    this.#calls.add(call);
    this.#deadlineAt = Math.min(this.#deadlineAt, call.deadlineAt);
    next();
  }

  send(to: NodeId, message: PatternMessage): void {
    if (!this.#understands(to)) return;
    if (to !== this.#parts.self) return this.#parts.network.send(to, encodePattern(message));
    this.#toSelf.push(message);
    if (this.#toSelf.length === 1) this.#parts.slices.add(this.#handleOwn());
  }

  /** An earlier release closes its link at a message that it does not know, and a node without a link so far may run one. */
  #understands(node: NodeId): boolean {
    return node === this.#parts.self || (this.#parts.network.wireOf(node) ?? 0) >= WIRE_WITH_PATTERNS;
  }

  refuse(to: NodeId, req: number, { code, message }: Pick<ErrorBody, 'code' | 'message'> = ASK_AGAIN): void {
    this.send(to, { type: 'pattern-refusal', req, code, message });
  }

  *#handleOwn(): Work {
    while (this.#toSelf.length > 0) {
      // it stays in the queue meanwhile, so that a message which it causes starts no second job
      this.#onOwnMessage(this.#toSelf.peek()!);
      this.#toSelf.shift();
      if (this.#toSelf.length === 0) return;
      yield COST.send;
    }
  }

  onAnswer(from: NodeId, answer: Extract<PatternMessage, { req: number }>): void {
    const open = this.#open.get(answer.req);
    if (open?.to !== from) return;
    this.#open.delete(answer.req);
    if (answer.type === open.answerType) return open.done({ ok: true, value: answer as never });
    const isRefusal = answer.type === 'pattern-refusal';
    open.done({ ok: false, error: isRefusal ? new HalodError(answer.code, answer.message).toBody() : ASK_AGAIN });
  }

  /** Requests to the peer, or their answers, may be lost. */
  onPeerReset(peer: NodeId): void {
    for (const [req, { to, done }] of [...this.#open]) {
      if (to === peer && this.#open.delete(req)) done({ ok: false, error: ASK_AGAIN });
    }
  }

  /** Calls `run` after `RETRY_MS`. */
  later(run: () => void): void {
    this.#timers.push({ at: this.#parts.slices.now + RETRY_MS, run });
    this.#parts.core.requestFlush();
  }

  nextWakeAt(): number {
    return Math.min(this.#deadlineAt, this.#timers[0]?.at ?? Number.POSITIVE_INFINITY);
  }

  tick(now: number): void {
    if (now < this.nextWakeAt()) return;
    this.#deadlineAt = Number.POSITIVE_INFINITY;
    for (const call of this.#calls) {
      if (now < call.deadlineAt) this.#deadlineAt = Math.min(this.#deadlineAt, call.deadlineAt);
      else if (this.#calls.delete(call)) call.answer({ ok: false, error: NO_ANSWER });
    }
    const due = this.#timers.filter(({ at }) => at <= now);
    this.#timers = this.#timers.slice(due.length);
    for (const { run } of due) run();
  }
}
