/**
 * Asks all nodes who reads a channel now, because its owner keeps a roster only while a node watches it. There is a result
 * only if each node has answered, failed or left, since a silent node may well have readers. The work grows with the room, so a
 * channel has one query at a time, and the result for a large room is given to all who ask for a while.
 */

import { plainError } from '../../../base/error-meanings.js';
import { type ErrorBody, HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId } from '../../../wire/ids.js';
import type { PresenceMessage } from '../../../wire/peer/presence.js';
import type { ResultCallback } from '../../runtime/result.js';
import { COST, COST_PER_TURN, type Work } from '../../runtime/slices.js';
import { combineReaders, describeReaders, type ReadersNow } from './count-readers.js';
import type { EndedReaders } from './ended-readers.js';
import type { PresenceParts } from './parts.js';
import { PRESENCE_TIMES } from './times.js';
import type { NodeReaders, PresenceResult } from './types.js';

type ReadersAnswer = Extract<PresenceMessage, { type: 'readers-answer' }>;
type Asker = ResultCallback<PresenceResult>;

interface Query {
  readonly channel: string;
  readonly waitingFor: Set<NodeId>;
  readonly ownReaders: ReadersNow;
  readonly fromPeers: NodeReaders[];
  readonly askers: readonly Asker[];
  /** Callers that asked after the query had begun. Its result may lack a change that they know of, so they get that of the next query. */
  readonly lateAskers: Asker[];
  readonly deadlineAt: number;
}

export class PresenceQueries {
  readonly #parts: PresenceParts;
  readonly #betweenPolls: EndedReaders;
  /** Queries that wait for peers, by the number of their request. */
  readonly #queries = new Map<number, Query>();
  /** The same queries, and those whose result is being computed. */
  readonly #byChannel = new Map<string, Query>();
  /** Results for large rooms, which all callers get for a while. */
  readonly #shared = new Map<string, { readonly value: PresenceResult; readonly until: number }>();
  #lastReq = 0;
  /** When to ask the nodes again that have not answered, because links lose frames. */
  #retryAt = 0;

  constructor(parts: PresenceParts, betweenPolls: EndedReaders) {
    this.#parts = parts;
    this.#betweenPolls = betweenPolls;
  }

  ask(channel: string, answer: Asker, now: number): void {
    if (!this.#parts.lifecycle.hasJoined) return answer({ ok: false, error: plainError('starting').toBody() });
    const shared = this.#shared.get(channel);
    if (shared !== undefined && now < shared.until) return answer({ ok: true, value: shared.value });
    const running = this.#byChannel.get(channel);
    if (running !== undefined) return void running.lateAskers.push(answer);
    // the limit for publishes in flight serves for queries too
    if (this.#byChannel.size >= LIMITS.publishesInFlightMax) {
      return answer({ ok: false, error: plainError('overloaded').toBody() });
    }
    this.#begin(channel, [answer], now);
  }

  #begin(channel: string, askers: readonly Asker[], now: number): void {
    const peers = this.#parts.directory.livePeers();
    const query: Query = {
      channel,
      waitingFor: new Set(peers),
      ownReaders: this.#readersNow(channel, now),
      fromPeers: [],
      askers,
      lateAskers: [],
      deadlineAt: now + TIMEOUTS.readMs,
    };
    const req = ++this.#lastReq;
    if (this.#queries.size === 0) this.#retryAt = now + PRESENCE_TIMES.retryMs;
    this.#queries.set(req, query);
    this.#byChannel.set(channel, query);
    if (peers.length === 0) return this.#finish(req, query);
    for (const peer of peers) this.#parts.send(peer, { type: 'readers-ask', req, channel });
  }

  #readersNow(channel: string, now: number): ReadersNow {
    return { connected: this.#parts.feeds.readersOf(channel), betweenPolls: this.#betweenPolls.of(channel, now) };
  }

  onAsk(from: NodeId, req: number, channel: string, now: number): void {
    this.#parts.slices.start(this.#answerPeer(from, req, this.#readersNow(channel, now)), COST_PER_TURN);
  }

  *#answerPeer(to: NodeId, req: number, readers: ReadersNow): Work {
    const limits = { listed: LIMITS.presenceListedMax, named: LIMITS.presenceNamedMax };
    this.#parts.send(to, {
      type: 'readers-answer',
      req,
      ...(yield* describeReaders(readers, this.#parts.states, limits)),
    });
  }

  onAnswer(from: NodeId, answer: ReadersAnswer): void {
    const query = this.#queries.get(answer.req);
    if (query === undefined || !query.waitingFor.delete(from)) return;
    query.fromPeers.push(answer);
    if (query.waitingFor.size === 0) this.#finish(answer.req, query);
  }

  /** The peer's answers may be lost, or the peer is gone. */
  onPeerReset(peer: NodeId, now: number): void {
    for (const { waitingFor } of this.#queries.values())
      if (waitingFor.has(peer)) this.#retryAt = Math.min(this.#retryAt, now + PRESENCE_TIMES.batchMs);
  }

  nextWakeAt(): number {
    return this.#queries.size === 0 ? Number.POSITIVE_INFINITY : this.#retryAt;
  }

  tick(now: number): void {
    for (const [channel, { until }] of this.#shared) if (now >= until) this.#shared.delete(channel);
    if (now < this.nextWakeAt()) return;
    this.#retryAt = now + PRESENCE_TIMES.retryMs;
    const live = new Set(this.#parts.directory.livePeers());
    for (const [req, query] of [...this.#queries]) {
      const { channel, waitingFor } = query;
      for (const peer of waitingFor) if (!live.has(peer)) waitingFor.delete(peer);
      if (waitingFor.size === 0) this.#finish(req, query);
      else if (now >= query.deadlineAt) this.#fail(req, query);
      else for (const peer of waitingFor) this.#parts.send(peer, { type: 'readers-ask', req, channel });
    }
  }

  expireAll(): void {
    for (const [req, query] of [...this.#queries]) this.#fail(req, query);
    for (const { lateAskers } of this.#byChannel.values())
      refuse(lateAskers.splice(0), plainError('draining').toBody());
  }

  #fail(req: number, { channel, waitingFor, askers, lateAskers }: Query): void {
    this.#queries.delete(req);
    this.#byChannel.delete(channel);
    const [silent] = waitingFor;
    const error = new HalodError('unavailable', `node ${silent} has not said who reads the channel there; try again`);
    refuse([...askers, ...lateAskers], error.toBody());
  }

  #finish(req: number, query: Query): void {
    this.#queries.delete(req);
    this.#parts.slices.start(this.#answerAskers(query), COST_PER_TURN);
  }

  *#answerAskers({ channel, ownReaders, fromPeers, askers, lateAskers }: Query): Work {
    const own = yield* describeReaders(ownReaders, this.#parts.states);
    const value = yield* combineReaders([own, ...fromPeers]);
    const { now } = this.#parts.slices;
    const readers = value.count + value.anonymous;
    const isShared = readers > LIMITS.presenceListedMax;
    const { sharedPerReaderMs, sharedMaxMs } = PRESENCE_TIMES;
    if (isShared) this.#shared.set(channel, { value, until: now + Math.min(sharedMaxMs, readers * sharedPerReaderMs) });
    this.#byChannel.delete(channel);
    if (!isShared && lateAskers.length > 0) this.#begin(channel, lateAskers, now);
    for (const answer of isShared ? [...askers, ...lateAskers] : askers) {
      answer({ ok: true, value });
      yield value.members.length * COST.check;
    }
  }
}

function refuse(askers: readonly Asker[], error: ErrorBody): void {
  for (const answer of askers) answer({ ok: false, error });
}
