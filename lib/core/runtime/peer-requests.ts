/**
 * Requests to other nodes, and replies to theirs. Every request ends exactly once: with its answer, or with the reason why none will
 * come. Forwarded publishes and replication do not come through here, because they are the hot path and must keep their order.
 */
import type { NodeId } from '../../wire/ids.js';
import type { FailedResult, ResultCallback } from './result.js';
import type { Timer } from './timer-queue.js';
import type { Timers } from './timers.js';

/** The pause before a call is tried again after a table or a link has changed. */
export const RETRY_MS = 25;

/** After either event, frames that were in flight may be lost, in both directions. */
export type LinkEvent = 'link-up' | 'link-down';
export const ANY_LINK_EVENT: readonly LinkEvent[] = ['link-up', 'link-down'];

/** `gone`: the peer has failed or left. */
export type NoAnswer = 'timeout' | 'gone' | LinkEvent;

interface Answer {
  readonly type: string;
  readonly req: number;
}

export interface PeerRequest<A extends Answer> {
  /** Sends the request with the number `req`. If `to` is this node, it may call `onAnswer` at once. */
  send(to: NodeId, req: number): void;
  readonly answerTypes: readonly A['type'][];
  /** Absent if the caller has a deadline of its own. */
  readonly timeoutMs?: number;
  /** The events that end the request. By default it outlasts its link. */
  readonly endsOn?: readonly LinkEvent[];
  /** For an idempotent request: it is sent again at this interval, and soon after each link event. */
  readonly resendMs?: number;
}

interface OpenRequest {
  readonly to: NodeId;
  readonly request: PeerRequest<Answer>;
  /** Takes `never` because each request has its own type of answer, which `onAnswer` checks. */
  readonly done: (outcome: never) => void;
  readonly deadline: Timer | null;
  readonly resend: Timer | null;
}

export class PeerRequests {
  readonly #timers: Timers;
  readonly #isLive: (peer: NodeId) => boolean;
  readonly #onAbandoned: ((peer: NodeId, req: number) => void) | undefined;
  /** By number. Invariant: a request is here, and has timers that are set, exactly until it ends or is cancelled. */
  readonly #open = new Map<number, OpenRequest>();
  #lastReq = 0;
  /** For each peer that has sent a request, a token that stands for its current link. */
  readonly #links = new Map<NodeId, symbol>();

  /** `onAbandoned`: a request was cancelled or has timed out, and the peer may still be going to answer it. */
  constructor(timers: Timers, isLive: (peer: NodeId) => boolean, onAbandoned?: (peer: NodeId, req: number) => void) {
    this.#timers = timers;
    this.#isLive = isLive;
    this.#onAbandoned = onAbandoned;
  }

  /** Returns a function that cancels the request, after which `done` is not called. */
  ask<A extends Answer>(to: NodeId, request: PeerRequest<A>, done: (outcome: A | NoAnswer) => void): () => void {
    const req = ++this.#lastReq;
    const { timeoutMs, resendMs } = request;
    const deadline = timeoutMs === undefined ? null : this.#timers.deadline(timeoutMs, () => this.#end(req, 'timeout'));
    const resend = resendMs === undefined ? null : this.#timers.after(resendMs, (now) => this.#resend(req, now));
    this.#open.set(req, { to, request, done, deadline, resend });
    request.send(to, req);
    return () => {
      if (this.#remove(req) !== undefined) this.#onAbandoned?.(to, req);
    };
  }

  /** Asks each of `nodes`, which must be distinct, and calls `done` when all requests have ended. */
  askAll<A extends Answer>(
    nodes: readonly NodeId[],
    request: PeerRequest<A>,
    done: (answers: ReadonlyMap<NodeId, A>, missing: ReadonlyMap<NodeId, NoAnswer>) => void,
  ): void {
    const answers = new Map<NodeId, A>();
    const missing = new Map<NodeId, NoAnswer>();
    if (nodes.length === 0) done(answers, missing);
    for (const node of nodes) {
      this.ask(node, request, (outcome) => {
        if (typeof outcome === 'string') missing.set(node, outcome);
        else answers.set(node, outcome);
        if (answers.size + missing.size === nodes.length) done(answers, missing);
      });
    }
  }

  /** Repeats `attempt` while it fails with the code `moved`. After `timeoutMs` the answer is `timedOut`. */
  retry<T>(
    attempt: (done: ResultCallback<T>) => void,
    timeoutMs: number,
    timedOut: FailedResult,
    answer: ResultCallback<T>,
  ): void {
    const deadline = this.#timers.deadline(timeoutMs, () => answer(timedOut));
    const tryAgain = (): void => {
      if (deadline.isSet) attempt(onResult);
    };
    const onResult: ResultCallback<T> = (result) => {
      if (!deadline.isSet) return;
      if (!result.ok && result.error.code === 'moved') return void this.#timers.after(RETRY_MS, tryAgain);
      deadline.cancel();
      answer(result);
    };
    attempt(onResult);
  }

  /**
   * Call it when a request arrives. The returned function passes a reply to `send`, but only while the request's link lasts. A peer that
   * has restarted numbers its requests from 1 again, and would take an old reply for the answer to a new request.
   */
  replyTo<M>(peer: NodeId, send: (reply: M) => void): (reply: M) => void {
    const link = this.#links.get(peer) ?? Symbol();
    this.#links.set(peer, link);
    return (reply) => {
      if (this.#links.get(peer) === link) send(reply);
    };
  }

  onAnswer<A extends Answer>(from: NodeId, answer: A): void {
    const open = this.#open.get(answer.req);
    if (open?.to === from && open.request.answerTypes.includes(answer.type)) this.#end(answer.req, answer);
  }

  /** A peer that is `gone` still gets its replies, because a node that leaves waits for them. */
  onPeerEvent(peer: NodeId, event: LinkEvent | 'gone', now: number): void {
    if (event !== 'gone') this.#links.delete(peer);
    for (const [req, { to, request, resend }] of [...this.#open]) {
      if (to !== peer || !this.#open.has(req)) continue;
      if (event === 'gone' || request.endsOn?.includes(event)) this.#end(req, event);
      else resend?.setAtLatest(now + 2 * RETRY_MS);
    }
  }

  #resend(req: number, now: number): void {
    const { to, request, resend } = this.#open.get(req)!;
    if (!this.#isLive(to)) return this.#end(req, 'gone');
    resend!.setAt(now + request.resendMs!);
    request.send(to, req);
  }

  #end(req: number, outcome: Answer | NoAnswer): void {
    const open = this.#remove(req);
    if (open !== undefined && outcome === 'timeout') this.#onAbandoned?.(open.to, req);
    open?.done(outcome as never);
  }

  #remove(req: number): OpenRequest | undefined {
    const open = this.#open.get(req);
    this.#open.delete(req);
    open?.deadline?.cancel();
    open?.resend?.cancel();
    return open;
  }
}

/** The first of the `missing` nodes that may still be running, so that a result without its answer would be incomplete. */
export function findSilent(missing: ReadonlyMap<NodeId, NoAnswer>): NodeId | undefined {
  return [...missing.keys()].find((node) => missing.get(node) !== 'gone');
}
