/**
 * All sessions of this node. Admits new ones or redirects them to their homes, and sends clients the URLs to use if this node
 * dies. The rate of admissions is limited: if too many clients come at once, they wait in a queue, without an error.
 */

import { CLOSE } from '../../../base/errors.js';
import { ARRIVALS_PER_SERVED, TIMEOUTS } from '../../../base/timeouts.js';
import type { ClientMessage, ServerMessage } from '../../../wire/messages.js';
import { hash32 } from '../../../wire/slot.js';
import { COST, type Work } from '../../runtime/slices.js';
import type { Timer } from '../../runtime/timer-queue.js';
import { TokenBucket } from '../../runtime/token-bucket.js';
import { closeIfRevoked } from '../access/enforcement.js';
import { FairQueue } from './fair-queue.js';
import { Session, type SessionHost, type SessionParts, SessionReader } from './session.js';
import type { SessionRequest, SessionSink } from './types.js';

const ADMIT_INTERVAL_MS = 20;
/** Centrifugo's clients give up after 5 s. */
const LATE_AFTER_MS = 3_000;
/** Clients get new fallback URLs in steps, each of which checks and notifies a limited number of sessions. */
const NOTIFY = { checkedMax: 500, sentMax: 100, pauseMs: 25 } as const;
/** Number of messages that a client may send before its session is admitted. */
const WAITING_MESSAGES_MAX = 256;
/** Smaller changes of `Sessions.spreadMs` are not worth a message. */
const SPREAD_SLACK_MS = 10;

export class Sessions implements SessionHost {
  /** Invariant: sessions that are `open` or `moving` are here, `waiting` ones in `#waiting`, and `closed` ones in neither. */
  readonly admitted = new Set<Session>();
  readonly parts: SessionParts;
  readonly #admission: TokenBucket;
  readonly #waiting = new FairQueue<Session, ClientMessage>(LATE_AFTER_MS);
  /** Sessions that may need a `next` message: the new URLs to use if this node dies. */
  #toNotify: Session[] = [];
  readonly #notifyTimer: Timer;
  /** The `spreadMs` in the last `next` messages. */
  #announcedSpreadMs = 0;

  constructor(parts: SessionParts) {
    this.parts = parts;
    const { sessionsPerSecond } = parts.options;
    // a tenth may come in a burst and the rest is spread evenly, so no window of one second exceeds the limit
    this.#admission = new TokenBucket(sessionsPerSecond * 0.9, Math.max(1, sessionsPerSecond / 10));
    this.#notifyTimer = parts.timers.create((now) => this.#notifySome(now));
    const hasWaiting = (): boolean => this.#waiting.size > 0;
    parts.timers.every(ADMIT_INTERVAL_MS, (now) => this.#admitWaiting(now), hasWaiting);
  }

  get admissionQueueLength(): number {
    return this.#waiting.size;
  }

  open(sink: SessionSink, request: SessionRequest, now: number): Session {
    const session = new Session(this, sink, request);
    if (closeIfRevoked(session, this.parts.permissions, now) || this.#closeIfCutOff(session)) return session;
    // this session missed a `refresh` that came after the app's decisions
    if (session.grants.decisions?.isOutdated) sink.refresh?.();
    // an anonymous client gets its node when it subscribes, or at once if this one is full. An app is exempt: it may never read
    const isPlacedNow = request.user !== '' || (this.parts.balance.isFull && request.grants.isApp !== true);
    if (isPlacedNow && !this.place(session)) return session;
    const mayEnter = session.isOnlyForPresence || (this.#waiting.size === 0 && this.#admission.take(now));
    if (mayEnter) this.#admit(session, now);
    else this.#waiting.add(session, request.user, request.address ?? '', now);
    return session;
  }

  /** Refuses the client before `connected`, so that it does not give up another connection for this one. */
  #closeIfCutOff(session: Session): boolean {
    const error = this.parts.health.whyCannotReach(this.parts.self);
    if (error === null || session.isHidden || session.isOnlyForPresence) return false;
    session.send({ type: 'error', error: error.toBody() });
    session.close(CLOSE.draining, error.message);
    return true;
  }

  keepForLater(session: Session, message: ClientMessage): void {
    const messages = this.#waiting.messagesOf(session);
    if (messages === null) return;
    if (messages.length < WAITING_MESSAGES_MAX) messages.push(message);
    else session.close(CLOSE.tooMany, 'too many messages before the connection was accepted');
  }

  /** Closes the sessions that this node has now, because it leaves. */
  *closeAll(): Work {
    for (const session of [...this.admitted]) {
      session.closeAfterAnswers(CLOSE.draining, 'this node is leaving', this.parts.slices.now);
      yield COST.send;
    }
  }

  remove(session: Session): void {
    this.admitted.delete(session);
    this.#waiting.delete(session);
  }

  /** Returns whether this node serves the client. If not, redirects or refuses it. `channel`: the first that it reads, if known. */
  place(session: Session, channel = ''): boolean {
    // the app on an embedded node needs no file descriptor, and a poll that does not wait, or has its answer, ends at once
    if (session.isHidden || session.isOnlyForPresence) return true;
    const whenToRedirect = session.mayRedirect && !this.parts.options.relay ? 'freely' : 'never';
    const hasSession = this.admitted.has(session);
    const place = this.parts.balance.place({ user: session.user, channel, hasSession, leaves: whenToRedirect });
    if (place === 'here') return true;
    if (place === 'nowhere') {
      session.close(CLOSE.tooMany, this.parts.balance.refusal().message);
    } else {
      const served = session.user === '' ? channel || 'this client' : `@${session.user}`;
      session.send({ type: 'redirect', url: place.url, reason: `${place.id} serves ${served}` });
      session.close(CLOSE.redirect, 'served by another node');
    }
    return false;
  }

  welcome(session: Session): ServerMessage {
    const [next, spreadMs] = [this.#fallbacksOf(session), this.spreadMs()];
    session.fallbacksHash = hashOfFallbacks(next, spreadMs);
    return {
      type: 'connected',
      node: this.parts.self,
      url: this.parts.options.relay ? '' : this.parts.options.membership.url,
      user: session.user,
      iteration: this.parts.placement.table.iteration,
      pingMs: TIMEOUTS.clientPingMs,
      next,
      spreadMs,
      keys: true,
      ...(session.grants.isApp && { follows: true }),
      ...(this.parts.options.messageSize !== undefined && { messageSize: this.parts.options.messageSize }),
    };
  }

  /**
   * If this node dies, its clients should spread their reconnects over this time, so that they come no faster than the other nodes
   * can queue them. Those are assumed to be as fast as this one. A longer time would also delay each client that reconnects alone.
   */
  spreadMs(): number {
    const { directory, options, ports } = this.parts;
    const successors = Math.max(1, directory.alivePeers().length);
    const measured = ARRIVALS_PER_SERVED * (ports.newcomers?.perSecond() ?? Number.POSITIVE_INFINITY);
    return Math.ceil((this.admitted.size / successors / Math.min(options.sessionsPerSecond, measured)) * 1_000);
  }

  all(): Session[] {
    return [...this.admitted].concat([...this.#waiting]);
  }

  ofUser(user: string): Session[] {
    return this.ofUsers(new Set([user]));
  }

  /** All sessions of these users, found through the readers of each user's own channel. */
  ofUsers(users: ReadonlySet<string>): Session[] {
    const sessions = [...this.#waiting].filter((session) => users.has(session.user));
    for (const user of users) {
      for (const reader of this.parts.feeds.readersOf(`@${user}`)) {
        if (reader instanceof SessionReader && reader.session.user === user) sessions.push(reader.session);
      }
    }
    return sessions;
  }

  #admitWaiting(now: number): void {
    while (this.#waiting.size > 0 && this.#admission.take(now)) {
      const { session, messages } = this.#waiting.take(now)!;
      try {
        this.#admit(session, now);
        for (const message of messages) session.onMessage(message, now);
      } catch (error) {
        if (session.sink.onUnexpectedError === undefined) throw error;
        session.sink.onUnexpectedError(error);
      }
    }
  }

  #notifySome(now: number): void {
    const spreadMs = this.#announcedSpreadMs;
    for (let checked = 0, sent = 0; checked < NOTIFY.checkedMax && sent < NOTIFY.sentMax; checked++) {
      const session = this.#toNotify.pop();
      if (session === undefined) break;
      if (session.state !== 'open' || session.movable !== true) continue;
      const next = this.#fallbacksOf(session);
      const hash = hashOfFallbacks(next, spreadMs);
      if (hash === session.fallbacksHash) continue;
      session.fallbacksHash = hash;
      session.send({ type: 'next', next, spreadMs });
      sent++;
    }
    if (this.#toNotify.length > 0) this.#notifyTimer.setAt(now + NOTIFY.pauseMs);
  }

  #admit(session: Session, now: number): void {
    this.admitted.add(session);
    session.open(now);
    // earlier clients got a shorter `spreadMs`; notify them once it has doubled
    if (this.spreadMs() > 2 * this.#announcedSpreadMs + SPREAD_SLACK_MS) this.updateFallbacks(now);
  }

  /** Sends clients the URLs to connect to if this node dies, unless they have them already. */
  updateFallbacks(now: number): void {
    this.#announcedSpreadMs = this.spreadMs();
    // in an outage, clients may still reach the nodes that this one has lost
    this.#toNotify = this.parts.health.outage === null ? [...this.admitted] : [];
    this.#notifyTimer.setAtLatest(now + NOTIFY.pauseMs);
  }

  #fallbacksOf({ homeChannel, directUrlOf }: Session): readonly string[] {
    const { directory, options } = this.parts;
    if (options.relay && directUrlOf === undefined) return [];
    const urls = directory.fallbackUrls(homeChannel, options.channels.copies);
    return options.relay ? urls.map(directUrlOf!).filter(Boolean) : urls;
  }
}

/** The hash changes with the URLs, and when `spreadMs` doubles (`clz32`). It has 31 bits, so that V8 stores it without an allocation. */
function hashOfFallbacks(next: readonly string[], spreadMs: number): number {
  let hash = Math.clz32(spreadMs + SPREAD_SLACK_MS);
  for (const url of next) hash = hash32(url, hash);
  return hash >> 1;
}
