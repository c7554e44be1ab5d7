/**
 * Asks all nodes who reads a channel now, because its owner keeps a user list only while a node watches it. There is a result
 * only if each node has answered, failed or left, since a silent node may well have readers. The work grows with the room, so a
 * channel has one query at a time, and the result for a large room is given to all who ask for a while.
 */

import { plainError } from '../../../base/error-meanings.js';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId } from '../../../wire/ids.js';
import { encodePresence, type PresenceMessage } from '../../../wire/peer/presence.js';
import { assert } from '../../runtime/errors.js';
import { findSilent, type PeerRequest } from '../../runtime/peer-requests.js';
import { failure, type ResultCallback } from '../../runtime/result.js';
import { COST, COST_PER_TURN, type Work } from '../../runtime/slices.js';
import { combineReaders, describeReaders, type ReadersNow } from './count-readers.js';
import type { EndedReaders } from './ended-readers.js';
import type { PresenceParts } from './parts.js';
import { PRESENCE_TIMES } from './times.js';
import type { NodeReaders, PresenceResult, Viewer } from './types.js';

const QUERIES_IN_FLIGHT_MAX = LIMITS.publishesInFlightMax;

type ReadersAnswer = Extract<PresenceMessage, { type: 'readers-answer' }>;
type Asker = ResultCallback<PresenceResult>;

interface Query {
  readonly channel: string;
  readonly ownReaders: ReadersNow;
  readonly askers: readonly Asker[];
  /** Callers that asked after the query had begun. Its result may lack a change that they know of, so they get that of the next query. */
  readonly lateAskers: Asker[];
}

/** The queries of one kind of viewer. The app and clients never share a query or its result. */
export class PresenceQueries {
  readonly #parts: PresenceParts;
  readonly #betweenPolls: EndedReaders;
  readonly #viewer: Viewer;
  /** Queries that wait for peers, or whose result is being computed. Invariant: a channel has at most one. */
  readonly #byChannel = new Map<string, Query>();
  readonly #largeRoomResults = new Map<string, PresenceResult>();

  constructor(parts: PresenceParts, betweenPolls: EndedReaders, viewer: Viewer) {
    this.#viewer = viewer;
    this.#parts = parts;
    this.#betweenPolls = betweenPolls;
  }

  ask(channel: string, answer: Asker, now: number): void {
    if (!this.#parts.lifecycle.hasJoined) return answer(failure(plainError('starting')));
    const shared = this.#largeRoomResults.get(channel);
    if (shared !== undefined) return answer({ ok: true, value: shared });
    const running = this.#byChannel.get(channel);
    if (running !== undefined) return void running.lateAskers.push(answer);
    if (this.#byChannel.size >= QUERIES_IN_FLIGHT_MAX) return answer(failure(plainError('overloaded')));
    this.#begin(channel, [answer], now);
  }

  #begin(channel: string, askers: readonly Asker[], now: number): void {
    assert(!this.#byChannel.has(channel), 'a channel has one presence query at a time');
    const { directory, requests, slices } = this.#parts;
    const query: Query = { channel, ownReaders: this.#readersNow(channel, now), askers, lateAskers: [] };
    this.#byChannel.set(channel, query);
    const request: PeerRequest<ReadersAnswer> = {
      send: (to, req) =>
        this.#parts.send(to, {
          type: 'readers-ask',
          req,
          channel,
          ...(this.#viewer === 'clients' && { isForClients: true }),
        }),
      answerTypes: ['readers-answer'],
      timeoutMs: TIMEOUTS.readMs,
      resendMs: PRESENCE_TIMES.retryMs,
    };
    requests.askAll(directory.livePeers(), request, (answers, missing) => {
      const silent = findSilent(missing);
      if (silent === undefined) slices.start(this.#answerAskers(query, answers.values()), COST_PER_TURN);
      else this.#fail(query, silent);
    });
  }

  #readersNow(channel: string, now: number): ReadersNow {
    return { connected: this.#parts.feeds.readersOf(channel), betweenPolls: this.#betweenPolls.of(channel, now) };
  }

  onAsk(from: NodeId, req: number, channel: string): void {
    const { requests, answerQueues } = this.#parts;
    const queue = answerQueues.to(from, 'presence');
    const reply = requests.replyTo(from, (readers: NodeReaders) =>
      queue.send(encodePresence({ type: 'readers-answer', req, ...readers })),
    );
    queue.start(req, this.#answerPeer(channel, reply), COST_PER_TURN);
  }

  *#answerPeer(channel: string, reply: (readers: NodeReaders) => void): Work {
    const readers = this.#readersNow(channel, this.#parts.slices.now);
    const limits = { listed: LIMITS.presenceListedMax, named: LIMITS.presenceNamedMax };
    reply(yield* describeReaders(readers, this.#parts.states, this.#viewer, limits));
  }

  #fail({ channel, askers, lateAskers }: Query, silent: NodeId): void {
    this.#byChannel.delete(channel);
    const error = new HalodError('unavailable', `node ${silent} has not said who reads the channel there; try again`);
    for (const answer of [...askers, ...lateAskers]) answer(failure(error));
  }

  *#answerAskers({ channel, ownReaders, askers, lateAskers }: Query, fromPeers: Iterable<NodeReaders>): Work {
    const own = yield* describeReaders(ownReaders, this.#parts.states, this.#viewer);
    const value = yield* combineReaders([own, ...fromPeers]);
    const { now } = this.#parts.slices;
    const readers = value.count + value.anonymous;
    const isShared = readers > LIMITS.presenceListedMax;
    const { sharedPerReaderMs, sharedMaxMs } = PRESENCE_TIMES;
    this.#byChannel.delete(channel);
    if (isShared) {
      this.#largeRoomResults.set(channel, value);
      const sharedMs = Math.min(sharedMaxMs, readers * sharedPerReaderMs);
      this.#parts.timers.after(sharedMs, () => this.#largeRoomResults.delete(channel));
    } else if (lateAskers.length > 0) this.#begin(channel, lateAskers, now);
    for (const answer of isShared ? [...askers, ...lateAskers] : askers) {
      answer({ ok: true, value });
      yield value.members.length * COST.check;
    }
  }
}
