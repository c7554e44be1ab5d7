/**
 * Asks all nodes who reads a channel now, because its owner keeps a list only while someone watches it. There is only a result
 * if each node has answered, failed or left: a node that is silent may well have readers.
 */
import { plainError } from '../../wire/error-meanings.js';
import { HalodError } from '../../wire/errors.js';
import type { NodeId } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import type { PresenceMessage, PresentUser } from '../../wire/presence.js';
import type { ResultCallback } from '../api.js';
import type { PresencePorts } from './ports.js';
import { toPresentMember } from './roster-view.js';
import { PRESENCE_TIMES } from './times.js';
import type { NodeReaders, PresenceResult } from './types.js';

type ReadersAnswer = Extract<PresenceMessage, { type: 'readers-answer' }>;

interface Query {
  readonly channel: string;
  readonly waitingFor: Set<NodeId>;
  /** By name; null if a node sent only the name. */
  readonly users: Map<string, PresentUser | null>;
  /** Number of further users, whose names the nodes did not send. */
  unnamed: number;
  anonymous: number;
  readonly answer: ResultCallback<PresenceResult>;
  readonly deadlineAt: number;
}

export class PresenceQueries {
  readonly #ports: PresencePorts;
  readonly #readersOf: (channel: string) => NodeReaders;
  readonly #queries = new Map<number, Query>();
  #lastReq = 0;
  /** When to ask the nodes again that have not answered, because links lose frames. */
  #retryAt = 0;

  constructor(ports: PresencePorts, readersOf: (channel: string) => NodeReaders) {
    this.#ports = ports;
    this.#readersOf = readersOf;
  }

  ask(channel: string, answer: ResultCallback<PresenceResult>, now: number): void {
    if (!this.#ports.hasJoined()) return answer({ ok: false, error: plainError('starting').toBody() });
    // the limit for publishes in flight serves for queries too
    if (this.#queries.size >= LIMITS.publishesInFlightMax) {
      return answer({ ok: false, error: plainError('overloaded').toBody() });
    }
    const peers = this.#ports.peers();
    const { users, anonymous } = this.#readersOf(channel);
    const query: Query = {
      channel,
      waitingFor: new Set(peers),
      users: new Map(users.map((member) => [member.user, member])),
      unnamed: 0,
      anonymous,
      answer,
      deadlineAt: now + PRESENCE_TIMES.queryMs,
    };
    const req = ++this.#lastReq;
    if (this.#queries.size === 0) this.#retryAt = now + PRESENCE_TIMES.retryMs;
    this.#queries.set(req, query);
    if (peers.length === 0) return this.#finish(req, query);
    for (const peer of peers) this.#ports.send(peer, { type: 'readers-ask', req, channel });
  }

  onAsk(from: NodeId, req: number, channel: string): void {
    const { users, anonymous } = this.#readersOf(channel);
    const { presenceListedMax, presenceNamedMax } = LIMITS;
    const others = users.slice(presenceListedMax, presenceNamedMax).map(({ user }) => user);
    const unnamed = Math.max(0, users.length - presenceNamedMax);
    const listed = users.slice(0, presenceListedMax);
    this.#ports.send(from, { type: 'readers-answer', req, users: listed, others, unnamed, anonymous });
  }

  onAnswer(from: NodeId, { req, users, others, unnamed, anonymous }: ReadersAnswer): void {
    const query = this.#queries.get(req);
    if (query === undefined || !query.waitingFor.delete(from)) return;
    for (const member of users) {
      const known = query.users.get(member.user);
      if (known === undefined || known === null || known.stateAt < member.stateAt) query.users.set(member.user, member);
    }
    for (const user of others) if (!query.users.has(user)) query.users.set(user, null);
    query.unnamed += unnamed;
    query.anonymous += anonymous;
    if (query.waitingFor.size === 0) this.#finish(req, query);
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
    if (now < this.nextWakeAt()) return;
    this.#retryAt = now + PRESENCE_TIMES.retryMs;
    const live = new Set(this.#ports.peers());
    for (const [req, query] of [...this.#queries]) {
      const { channel, waitingFor } = query;
      for (const peer of waitingFor) if (!live.has(peer)) waitingFor.delete(peer);
      if (waitingFor.size === 0) this.#finish(req, query);
      else if (now >= query.deadlineAt) this.#fail(req, query);
      else for (const peer of waitingFor) this.#ports.send(peer, { type: 'readers-ask', req, channel });
    }
  }

  expireAll(): void {
    for (const [req, query] of [...this.#queries]) this.#fail(req, query);
  }

  #fail(req: number, { waitingFor, answer }: Query): void {
    this.#queries.delete(req);
    const [silent] = waitingFor;
    const error = new HalodError('unavailable', `node ${silent} has not said who reads the channel there; try again`);
    answer({ ok: false, error: error.toBody() });
  }

  #finish(req: number, { users, unnamed, anonymous, answer }: Query): void {
    this.#queries.delete(req);
    const names = [...users.keys()].sort().slice(0, LIMITS.presenceListedMax);
    const members = names.map((user) => {
      const member = users.get(user);
      return member ? toPresentMember(member) : { user };
    });
    answer({ ok: true, value: { members, count: users.size + unnamed, anonymous } });
  }
}
