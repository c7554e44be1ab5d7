/**
 * All sessions of this node. Admits new ones or redirects them to their homes, and sends clients the URLs to use if this node
 * dies. The rate of admissions is limited: if too many clients come at once, they wait in a queue, without an error.
 */

import { historyPlace } from '../../wire/after.js';
import type { ClientMessage, ServerMessage } from '../../wire/client.js';
import { HistoryMessage } from '../../wire/codec-client.js';
import { plainError } from '../../wire/error-meanings.js';
import { CLOSE, HalodError } from '../../wire/errors.js';
import { LIMITS } from '../../wire/limits.js';
import type { Revocation } from '../../wire/revocations.js';
import type { Permissions } from '../access/permissions.js';
import type { HistoryResult, ResultCallback } from '../api.js';
import type { Feeds } from '../feed/feeds.js';
import { historyAnswer } from '../history/history-answer.js';
import type { HistoryQueries } from '../history/history-queries.js';
import type { ChannelPresence } from '../presence/presence.js';
import type { PresenceResult } from '../presence/types.js';
import type { Slices, Work } from '../slices.js';
import { TokenBucket } from '../token-bucket.js';
import type { AppendRequest } from '../types.js';
import type { ClientBalance } from './balance.js';
import { FairQueue } from './fair-queue.js';
import { Session, SessionReader } from './session.js';
import type { SessionRequest, SessionSink } from './types.js';

export interface SessionsPorts {
  readonly feeds: Feeds;
  readonly permissions: Permissions;
  readonly balance: ClientBalance;
  /** Where readers of the channel should connect if this node dies, best first; for '' any live nodes. */
  fallbackUrls(channel: string): readonly string[];
  /** Number of nodes that would take over sessions if this node died. */
  successorCount(): number;
  publish(request: AppendRequest, now: number): void;
  history: HistoryQueries['history'];
  readonly presence: ChannelPresence;
  newId(): string;
  /** Asks for a `flush` at the end of this turn. */
  requestFlush(): void;
  readonly self: string;
  readonly url: string;
  iteration(): string;
  /** All nodes share one public address, so clients cannot choose a node, and each node serves those that reach it. */
  readonly sharesAddress: boolean;
}

export const SESSION_TIMES = {
  /** How often waiting sessions are admitted. */
  admitMs: 20,
  /** A message to all clients is sent to this many at a time. */
  notifySessions: 500,
  /** The pause between two such groups. */
  notifyMs: 50,
} as const;

/** Number of messages that a client may send before its session is admitted. */
const WAITING_MESSAGES_MAX = 256;
/** Of closing one session, in the unit of `Slices`. */
const CLOSE_COST = 30;

export class Sessions {
  readonly feeds: Feeds;
  readonly permissions: Permissions;
  readonly presence: ChannelPresence;
  readonly balance: ClientBalance;
  readonly admitted = new Set<Session>();
  readonly #ports: SessionsPorts;
  readonly #admission: TokenBucket;
  readonly #sessionsPerSecond: number;
  readonly #waiting = new FairQueue<Session, ClientMessage>();
  /** Number of queries of each session that wait for another node's answer. */
  readonly #openQueries = new Map<Session, number>();
  /** Sessions that have yet to get a `next` message: the new URLs to use if this node dies. */
  #toNotify: Session[] = [];
  #notifyAt = Number.POSITIVE_INFINITY;
  /** The `spreadMs` in the last `next` messages. */
  #announcedSpreadMs = 0;

  constructor(ports: SessionsPorts, sessionsPerSecond: number) {
    this.#ports = ports;
    this.feeds = ports.feeds;
    this.permissions = ports.permissions;
    this.presence = ports.presence;
    this.balance = ports.balance;
    this.#sessionsPerSecond = sessionsPerSecond;
    // a tenth may come in a burst and the rest is spread evenly, so no window of one second exceeds the limit
    this.#admission = new TokenBucket(sessionsPerSecond * 0.9, Math.max(1, sessionsPerSecond / 10));
  }

  get admissionQueueLength(): number {
    return this.#waiting.size;
  }

  open(sink: SessionSink, request: SessionRequest, now: number): Session {
    const session = new Session(this, sink, request);
    if (this.#closeIfRevoked(session, now)) return session;
    // this session missed a `refresh` that came after the app's decisions
    if (this.permissions.hasOutdatedDecisions(session)) sink.refresh?.();
    // an anonymous client is placed when it subscribes; only an app, which may just want to publish, waits for that at a full node
    const isPlacedNow = request.user !== '' || (this.balance.isFull && request.grants.isApp !== true);
    if (isPlacedNow && !this.place(session, '', false)) return session;
    if (this.#waiting.size === 0 && this.#admission.take(now)) {
      this.#admit(session, now);
    } else {
      this.#waiting.add(session, request.user, request.address ?? '');
    }
    return session;
  }

  /** Keeps a message of a waiting session until it is admitted. */
  keepForLater(session: Session, message: ClientMessage): void {
    const messages = this.#waiting.messagesOf(session);
    if (messages === null) return;
    if (messages.length < WAITING_MESSAGES_MAX) messages.push(message);
    else session.close(CLOSE.tooMany, 'too many messages before the connection was accepted', 0);
  }

  /** Closes the sessions that this node has now, because it leaves. */
  *closeAll(slices: Pick<Slices, 'now'>): Work {
    for (const session of [...this.admitted]) {
      session.closeAfterAnswers(CLOSE.draining, 'this node is leaving', slices.now);
      yield CLOSE_COST;
    }
  }

  remove(session: Session): void {
    this.admitted.delete(session);
    this.#waiting.delete(session);
    this.#openQueries.delete(session);
  }

  /**
   * Returns whether this node serves the client. If not, redirects or refuses it, and closes the session. `channel`: the first
   * that it reads; '' if that is not known yet. `isAdmitted`: the session is already counted.
   */
  place(session: Session, channel: string, isAdmitted: boolean): boolean {
    // the app on an embedded node needs no descriptor, and a poll that does not wait ends at once
    if (session.isHidden) return true;
    const leaves = session.mayRedirect && !this.#ports.sharesAddress ? 'freely' : 'never';
    const place = this.balance.place({ user: session.user, channel, hasSession: isAdmitted, leaves });
    if (place === 'here') return true;
    if (place === 'nowhere') {
      session.close(CLOSE.tooMany, this.balance.refusal().message, 0);
    } else {
      const reason = `${place.id} serves ${session.user === '' ? channel || 'this client' : `@${session.user}`}`;
      session.send({ type: 'redirect', url: place.url, reason });
      session.close(CLOSE.redirect, 'served by another node', 0);
    }
    return false;
  }

  welcome(session: Session): ServerMessage {
    return {
      type: 'connected',
      node: this.#ports.self,
      url: this.#ports.sharesAddress ? '' : this.#ports.url,
      user: session.user,
      iteration: this.#ports.iteration(),
      pingMs: LIMITS.clientPingMs,
      next: this.#fallbacksOf(session),
      spreadMs: this.spreadMs(),
      keys: true,
    };
  }

  /** If this node dies, its clients should spread their reconnects over this time, to fit the budget of the other nodes. */
  spreadMs(): number {
    const successors = Math.max(1, this.#ports.successorCount());
    return Math.ceil((this.admitted.size / successors / this.#sessionsPerSecond) * 1_000);
  }

  publish(request: AppendRequest, now: number): void {
    this.#ports.publish(request, now);
  }

  queryHistory(session: Session, m: Extract<ClientMessage, { type: 'history' }>, now: number): void {
    const { ref, channel } = m;
    const isGone = (): boolean => session.state === 'closed' || session.sink.full === true;
    const mayContinue = (): boolean => !isGone() && session.sink.isInDebt !== true;
    const answer: ResultCallback<HistoryResult> = (result) => {
      if (isGone()) return;
      if (session.sink.isInDebt === true) return session.refuse(m, plainError('too-many'));
      if (!this.permissions.maySubscribe(session, channel)) return session.refuse(m, plainError('forbidden'));
      if (!result.ok) return session.send({ type: 'error', ref, channel, error: result.error });
      session.send({ type: 'history', ref, ...historyAnswer(result.value, (entry) => new HistoryMessage(entry)) });
    };
    const limit = Math.min(m.limit ?? LIMITS.historyMessagesDefault, LIMITS.historyMessagesMax);
    this.#query(session, answer, (done) =>
      this.#ports.history(channel, historyPlace(m), limit, done, now, { mayContinue }),
    );
  }

  queryPresence(session: Session, m: Extract<ClientMessage, { type: 'presence' }>, now: number): void {
    const { ref, channel } = m;
    const answer: ResultCallback<PresenceResult> = (result) => {
      if (session.state === 'closed') return;
      if (!result.ok) return session.send({ type: 'error', ref, channel, error: result.error });
      const { members, count, anonymous } = result.value;
      session.send({ type: 'presence', ref, users: members.map(({ user }) => user), count, members, anonymous });
    };
    this.#query(session, answer, (done) => this.presence.ask(channel, done, now));
  }

  /** @throws HalodError `too-many`, because otherwise one small frame could make nodes send each other gigabytes */
  #query<T>(session: Session, answer: ResultCallback<T>, send: (done: ResultCallback<T>) => void): void {
    const open = this.#openQueries.get(session) ?? 0;
    if (open >= LIMITS.queriesPerSession) {
      throw new HalodError(
        'too-many',
        `a connection may have at most ${LIMITS.queriesPerSession} unanswered requests for history or presence`,
      );
    }
    this.#openQueries.set(session, open + 1);
    session.onAsked();
    try {
      send((result) => {
        answer(result);
        this.#queryDone(session);
      });
    } catch (error) {
      this.#queryDone(session);
      throw error;
    }
  }

  #queryDone(session: Session): void {
    const open = this.#openQueries.get(session) ?? 0;
    if (open > 1) this.#openQueries.set(session, open - 1);
    else this.#openQueries.delete(session);
    session.onAnswered();
  }

  requestFlush(): void {
    this.#ports.requestFlush();
  }

  newId(): string {
    return this.#ports.newId();
  }

  /** Ends connections and subscriptions that a new revocation forbids. For a `refresh`, asks the app again. */
  enforce({ kind, subject }: Revocation, now: number): void {
    const isAboutUser = kind !== 'token' && subject !== '';
    for (const session of isAboutUser ? this.#sessionsOf(subject) : [...this.admitted, ...this.#waiting]) {
      if (kind === 'refresh') session.sink.refresh?.();
      else if (!this.#closeIfRevoked(session, now)) session.endForbidden();
    }
  }

  /** All sessions of a user, found through the readers of the user's own channel. */
  #sessionsOf(user: string): Session[] {
    const sessions = [...this.#waiting].filter((session) => session.user === user);
    for (const reader of this.feeds.readersOf(`@${user}`)) {
      if (reader instanceof SessionReader && reader.session.user === user) sessions.push(reader.session);
    }
    return sessions;
  }

  /** Closes the session if its token was revoked or the app disconnected its user. Returns whether it did. */
  #closeIfRevoked(session: Session, now: number): boolean {
    try {
      this.permissions.checkNotRevoked(session);
      return false;
    } catch (error) {
      if (!(error instanceof HalodError)) throw error;
      session.close(error.code === 'unauthorized' ? CLOSE.unauthorized : CLOSE.forbidden, error.message, now);
      return true;
    }
  }

  /** The table changed, so all clients get new URLs to connect to if this node dies. */
  onTable(now: number): void {
    this.#notifyAll(now);
  }

  nextWakeAt(now: number): number {
    const admitAt = this.#waiting.size === 0 ? Number.POSITIVE_INFINITY : now + SESSION_TIMES.admitMs;
    return Math.min(admitAt, this.#notifyAt);
  }

  tick(now: number): void {
    while (this.#waiting.size > 0 && this.#admission.take(now)) {
      const { session, messages } = this.#waiting.take()!;
      try {
        this.#admit(session, now);
        for (const message of messages) session.onMessage(message, now);
      } catch (error) {
        if (session.sink.onUnexpectedError === undefined) throw error;
        session.sink.onUnexpectedError(error);
      }
    }
    if (now < this.#notifyAt) return;
    for (const session of this.#toNotify.splice(-SESSION_TIMES.notifySessions)) {
      if (session.state !== 'open' || !session.movable) continue;
      session.send({ type: 'next', next: this.#fallbacksOf(session), spreadMs: this.#announcedSpreadMs });
    }
    this.#notifyAt = this.#toNotify.length === 0 ? Number.POSITIVE_INFINITY : now + SESSION_TIMES.notifyMs;
  }

  #admit(session: Session, now: number): void {
    this.admitted.add(session);
    session.open(now);
    // earlier clients got a shorter `spreadMs`; notify them once it has doubled, plus 50 ms so that tiny changes do not count
    if (this.spreadMs() > 2 * this.#announcedSpreadMs + 50) this.#notifyAll(now);
  }

  #notifyAll(now: number): void {
    this.#announcedSpreadMs = this.spreadMs();
    this.#toNotify = [...this.admitted];
    this.#notifyAt = Math.min(this.#notifyAt, now + SESSION_TIMES.notifyMs);
  }

  #fallbacksOf({ homeChannel, directUrlOf }: Session): readonly string[] {
    if (!this.#ports.sharesAddress) return this.#ports.fallbackUrls(homeChannel);
    return directUrlOf === undefined ? [] : this.#ports.fallbackUrls(homeChannel).map(directUrlOf).filter(Boolean);
  }
}
