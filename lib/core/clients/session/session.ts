/**
 * One client's state on this node: its user and its subscriptions. Any node can serve any client, so a session misses no messages
 * while it waits to be moved, or if it never moves.
 */

import { plainError } from '../../../base/error-meanings.js';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { HistoryMessage } from '../../../wire/client/codec-json.js';
import type { Entry } from '../../../wire/entry/entry.js';
import type { After, ClientMessage, PublishItem, ServerMessage } from '../../../wire/messages.js';
import { checkChannel } from '../../../wire/names.js';
import { checkState } from '../../../wire/payload.js';
import { historyPlace, parseAfter, type StartWord } from '../../../wire/position/after.js';
import { EMPTY_POSITION, formatPosition, type Position } from '../../../wire/position/position.js';
import { FeedReader } from '../../delivery/feed/reader.js';
import type { Grants } from '../../delivery/grants.js';
import { type HistoryResult, historyAnswer } from '../../delivery/history/history-answer.js';
import type { HistoryQueries } from '../../delivery/history/history-queries.js';
import type { DeliveryParts } from '../../delivery/parts.js';
import type { PublishRouter } from '../../delivery/routing/publish-router.js';
import type { ChannelPresence } from '../../features/presence/presence.js';
import { type PresenceResult, viewerOf } from '../../features/presence/types.js';
import type { Gap } from '../../log/append.js';
import type { ResultCallback } from '../../runtime/result.js';
import { type Permissions, UNSUBSCRIBED_BY_APP } from '../access/permissions.js';
import type { ClientBalance } from './balance.js';
import { type BatchPorts, publishBatch } from './publish-batch.js';
import { ABANDONED_READ_COST, presenceCost, rateError } from './request-costs.js';
import type { SessionRequest, SessionSink } from './types.js';

/** A publisher gets at most this many messages ahead of its turn in a large room, because encoding them for each publisher alone is slow. */
const EARLY_MESSAGES_MAX = 8;

/** `waiting`: not admitted yet, because the rate of new sessions is limited. `moving`: still served, but asked to move. */
export type SessionState = 'waiting' | 'open' | 'moving' | 'closed';

export interface SessionParts extends DeliveryParts {
  readonly permissions: Permissions;
  readonly presence: ChannelPresence;
  readonly balance: ClientBalance;
  readonly publishRouter: PublishRouter;
  readonly queries: HistoryQueries;
}

/** What a session calls in `Sessions`, which creates it. */
export interface SessionHost {
  readonly parts: SessionParts;
  welcome(session: Session): ServerMessage;
  /** Returns false if it has redirected or refused the client. */
  place(session: Session, channel: string): boolean;
  keepForLater(session: Session, message: ClientMessage): void;
  remove(session: Session): void;
}

/** One subscription of a session. */
export class SessionReader extends FeedReader {
  readonly session: Session;
  readonly usesPresence: boolean;
  #hasGotEntry = false;
  #chosenAt: number | undefined;

  constructor(session: Session, channel: string, after: StartWord | Position, now: number, usesPresence: boolean) {
    super(channel, after, now);
    this.session = session;
    this.usesPresence = usesPresence;
    this.noteChoice();
  }

  /** When the app chose the channel, as of the last `noteChoice`; undefined if it had not. */
  get chosenAt(): number | undefined {
    return this.#chosenAt;
  }

  noteChoice(): void {
    this.#chosenAt = this.session.grants.chosen?.allowedAt(this.channel);
  }

  override get isClient(): boolean {
    return !this.session.isHidden;
  }

  get hasGotEntry(): boolean {
    return this.#hasGotEntry;
  }

  onStart(position: string, recovered: boolean, hasEnded: boolean): void {
    const ended = hasEnded ? { ended: true } : {};
    this.session.send({ type: 'subscribed', channel: this.channel, position, recovered, ...ended });
  }

  onEntry(entry: Entry): void {
    this.#hasGotEntry = true;
    this.session.sink.entry(entry, this.state !== 'live');
  }

  onGap(gap: Gap): void {
    const position = formatPosition(gap.position);
    this.session.send({ type: 'gap', channel: this.channel, reason: gap.reason, position });
  }

  onPosition(position: Position): void {
    this.session.send({ type: 'position', channel: this.channel, position: formatPosition(position) });
  }
}

/** `SessionRequest` describes the fields that are copied from it. */
export class Session {
  readonly user: string;
  readonly sink: SessionSink;
  /** This node must serve the client, whatever the table says. */
  mustRelay: boolean;
  readonly #isPlaced: boolean;
  readonly movable: SessionRequest['movable'];
  readonly directUrlOf: SessionRequest['directUrlOf'];
  readonly firstConnectedAt: number;
  readonly info: string;
  readonly isHidden: boolean;
  readonly isOnlyForPresence: boolean;
  grants: Grants;
  /** Invariant: `closed` is final, and only a session that is `open` or `moving` has readers. */
  state: SessionState = 'waiting';
  /** How often the client did not follow a `move` to `ignoredHomeNode`. After a few times it is served here. */
  ignoredMoves = 0;
  ignoredHomeNode = '';
  /** A hash of the fallback URLs that the client last received, for use if this node dies. */
  fallbacksHash = 0;
  hasPublished = false;
  /** The client has answered a `move` with a ping, so it is not frozen. */
  hasBegunMove = false;
  /** Number of the client's publishes and queries without an answer. */
  #unansweredCount = 0;
  /** Invariant: at most `LIMITS.queriesPerSession`. */
  #openQueries = 0;
  #closeWhenAnswered: (() => void) | null = null;
  readonly #sessions: SessionHost;
  /** Where to start in the user's own channel. */
  readonly #ownAfter: After;
  /** Readers of all channels except the user's own. null until there is one, because most sessions only read that channel. */
  #readers: Map<string, SessionReader> | null = null;
  #ownReader: SessionReader | null = null;

  /** @throws HalodError `bad-position`, so that a client with an invalid position does not wait for admission first */
  constructor(sessions: SessionHost, sink: SessionSink, request: SessionRequest) {
    this.#sessions = sessions;
    this.sink = sink;
    this.user = request.user;
    this.grants = request.grants;
    this.mustRelay = request.relay;
    this.#isPlaced = request.isPlaced ?? false;
    this.movable = request.movable;
    this.directUrlOf = request.directUrlOf;
    this.firstConnectedAt = request.firstConnectedAt;
    this.info = request.info ?? '';
    this.isHidden = request.hidden ?? false;
    this.isOnlyForPresence = request.isOnlyForPresence ?? false;
    this.#ownAfter = request.after ?? 'now';
    parseAfter(this.#ownAfter); // throws if it is not valid
  }

  get #parts(): SessionParts {
    return this.#sessions.parts;
  }

  get mayRedirect(): boolean {
    return !this.mustRelay && !this.#isPlaced;
  }

  /** The channel whose owner should serve this session; '' while it reads nothing. */
  get homeChannel(): string {
    if (this.user !== '') return `@${this.user}`;
    return this.#readers?.keys().next().value ?? '';
  }

  send(message: ServerMessage): void {
    this.sink.send(message);
  }

  open(now: number): void {
    this.state = 'open';
    this.send(this.#sessions.welcome(this));
    // the client may have been between two requests, or two nodes
    this.announceRefresh();
    if (this.user !== '') this.#subscribe(`@${this.user}`, this.#ownAfter, now);
  }

  /** Tells the client that channels which it was refused may be allowed now. */
  announceRefresh(): void {
    const version = this.#parts.permissions.refreshVersionFor(this);
    if (version !== undefined && this.state !== 'waiting') this.send({ type: 'refreshed', version });
  }

  close(code: number, reason: string, now = this.#parts.slices.now): void {
    if (this.state === 'closed') return;
    for (const reader of this.readers()) this.#parts.feeds.deliverWaiting(reader);
    this.sink.close(code, reason);
    this.onClosed(now);
  }

  /** Answers the publishes and queries that have arrived, and then closes the session. Refuses further messages meanwhile. */
  closeAfterAnswers(code: number, reason: string, now: number): void {
    if (this.#unansweredCount === 0) this.close(code, reason, now);
    else this.#closeWhenAnswered = () => this.close(code, reason, now);
  }

  #onAnswered(): void {
    if (--this.#unansweredCount === 0) this.#closeWhenAnswered?.();
  }

  /** `pollsAgain`: the session belongs to a long-poll that was answered, so its client will be back. */
  onClosed(now: number, pollsAgain = false): void {
    if (this.state === 'closed') return;
    this.#parts.slices.setTime(now);
    const ifNotPolling = this.state === 'moving' ? 'moved' : 'closed';
    const ending = pollsAgain ? 'answered' : ifNotPolling;
    this.state = 'closed';
    for (const reader of this.readers()) {
      this.#parts.presence.onDisconnect(reader, now, ending);
      this.#parts.feeds.detach(reader);
    }
    this.#readers = null;
    this.#ownReader = null;
    this.#sessions.remove(this);
    this.#parts.core.requestFlush();
  }

  readers(): SessionReader[] {
    const others = this.#readers === null ? [] : [...this.#readers.values()];
    return this.#ownReader === null ? others : [this.#ownReader, ...others];
  }

  /** Sets new permissions, from a new token or new decisions of the app. Ends subscriptions that they do not allow. */
  regrant(grants: Grants): void {
    this.grants = grants;
    this.endForbidden();
    this.#parts.core.requestFlush();
  }

  endForbidden(): void {
    for (const { channel, chosenAt } of this.readers()) {
      if (this.#parts.permissions.maySubscribe(this, channel)) continue;
      if (chosenAt !== undefined && this.#endIfRemoved(channel, chosenAt)) continue;
      this.#endSubscription(channel);
      this.send({ type: 'error', channel, error: this.#parts.permissions.refuseReading(this, channel).toBody() });
    }
  }

  /** Ends the subscriptions that only the app's former choice allowed. Call it once the app has decided about each. */
  followChoice(): void {
    for (const reader of this.readers()) {
      if (reader.chosenAt !== undefined) this.#endIfRemoved(reader.channel, reader.chosenAt);
      reader.noteChoice();
    }
  }

  #endIfRemoved(channel: string, chosenAt?: number): boolean {
    const removal = this.#parts.permissions.removalOf(this, channel, chosenAt);
    if (removal === undefined) return false;
    this.#endSubscription(channel);
    this.send(removal);
    return true;
  }

  /** Ends the subscription to `which` with an error. '' stands for all channels except the user's own channel. */
  unsubscribeByApp(which: string): void {
    for (const channel of [...(this.#readers?.keys() ?? [])]) {
      if (which !== '' && channel !== which) continue;
      this.#endSubscription(channel);
      const error = new HalodError('forbidden', UNSUBSCRIBED_BY_APP);
      this.send({ type: 'error', channel, error: error.toBody() });
    }
  }

  onMessage(message: ClientMessage, now: number): void {
    // if the client's queue is full, it is about to be disconnected, but its last frame may ask for a thousand more histories
    if (this.state === 'closed' || this.sink.full === true) return;
    if (this.state === 'waiting') return this.#sessions.keepForLater(this, message);
    this.#parts.slices.setTime(now);
    try {
      if (this.#closeWhenAnswered !== null) throw plainError('draining');
      this.#handle(message, now);
    } catch (error) {
      if (!(error instanceof HalodError)) throw error;
      this.refuse(message, error);
    }
    this.#parts.core.requestFlush();
  }

  #handle(message: ClientMessage, now: number): void {
    switch (message.type) {
      case 'connect':
        // the upgrade request has already said who the client is, and opened the session; only `relay` and the position are new
        this.mustRelay ||= message.relay === true;
        if (message.after !== undefined && this.user !== '') this.#subscribe(`@${this.user}`, message.after, now);
        return;
      case 'subscribe':
        if (message.wasChosen && this.#endIfRemoved(message.channel)) return;
        this.#checkMayRead(message.channel);
        return this.#onSubscribe(message, now);
      case 'unsubscribe':
        return this.#unsubscribe(message.channel);
      case 'state': {
        const reader = this.#readerOf(message.channel);
        // if there is no subscription, the client already knows, because it got an error or the end of the channel
        if (reader !== undefined) this.#parts.presence.setState(reader, stateText(message.state));
        return;
      }
      case 'publish':
        return this.#publish(message.ref, message.messages, now);
      case 'history':
        this.#checkMayRead(message.channel);
        return this.#queryHistory(message, now);
      case 'presence':
        this.#checkMayRead(message.channel);
        return this.#queryPresence(message, now);
      case 'refresh':
        // the transport verifies tokens and calls `regrant`
        return;
      case 'ping':
        this.hasBegunMove = this.state === 'moving';
        return this.send({ type: 'pong' });
      default:
        message satisfies never;
    }
  }

  /** @throws HalodError `bad-channel`, `forbidden` */
  #checkMayRead(channel: string): void {
    checkChannel(channel);
    const { permissions } = this.#parts;
    if (!permissions.maySubscribe(this, channel)) throw permissions.refuseReading(this, channel);
  }

  refuse(message: ClientMessage, error: HalodError): void {
    const ref = 'ref' in message ? { ref: message.ref } : {};
    const channel = 'channel' in message && typeof message.channel === 'string' ? { channel: message.channel } : {};
    this.send({ type: 'error', ...ref, ...channel, error: error.toBody() });
  }

  #subscribe(channel: string, after: After, now: number, { usesPresence = false } = {}): void {
    const start = parseAfter(after);
    // an anonymous client has no home until its first subscription, which may therefore redirect it
    const decidesHome = this.homeChannel === '';
    if (decidesHome && !this.#sessions.place(this, channel)) return;
    this.#endSubscription(channel);
    const reader = new SessionReader(this, channel, start, now, usesPresence);
    if (this.user !== '' && channel === `@${this.user}`) {
      this.#ownReader = reader;
    } else {
      this.#readers ??= new Map();
      const channelsMax = this.#parts.options.channelsPerSession ?? LIMITS.channelsPerSession;
      if (this.#readers.size >= channelsMax) {
        const why = `a connection may read at most ${channelsMax} channels (--client-channels), so not ${JSON.stringify(channel)} (in createNode: clientChannels)`;
        throw this.#parts.permissions.refuseReading(this, channel, new HalodError('too-many', why));
      }
      this.#readers.set(channel, reader);
    }
    this.#parts.feeds.attach(reader);
    this.#parts.presence.attach(reader);
    if (decidesHome) this.#parts.balance.onAnonymousReader(channel, now);
  }

  #onSubscribe({ channel, after, presence }: Extract<ClientMessage, { type: 'subscribe' }>, now: number): void {
    const state = stateText(presence?.state);
    this.#subscribe(channel, after ?? 'now', now, { usesPresence: presence !== undefined });
    const reader = this.#readerOf(channel);
    // a redirected client has no reader
    if (presence === undefined || reader === undefined) return;
    this.#parts.presence.setTab(reader, presence);
    if (state !== '') this.#parts.presence.setState(reader, state, presence.ageMs);
    this.#parts.presence.watch(reader, presence.known ?? '', viewerOf(this));
  }

  #unsubscribe(channel: string): void {
    // this subscription must stay, because the node finds all connections of a user through it
    if (channel === `@${this.user}`)
      throw new HalodError('bad-request', 'you cannot unsubscribe from your own channel');
    this.#endSubscription(channel);
    this.send({ type: 'unsubscribed', channel });
  }

  #readerOf(channel: string): SessionReader | undefined {
    return this.#ownReader?.channel === channel ? this.#ownReader : this.#readers?.get(channel);
  }

  /** A client that has published to a large room need not wait for its turn to see its own message. */
  #deliverOwn(channel: string): void {
    const reader = this.#readerOf(channel);
    if (reader !== undefined) this.#parts.feeds.deliverWaiting(reader, EARLY_MESSAGES_MAX);
  }

  #endSubscription(channel: string): void {
    const reader = this.#readerOf(channel);
    if (reader === undefined) return;
    this.#parts.feeds.deliverWaiting(reader);
    // the client counts on an answer to each `subscribe`, even if its subscription never started
    const [recovered, hasEnded] = [false, false];
    reader.confirmStart(EMPTY_POSITION, recovered, hasEnded);
    this.#parts.presence.detach(reader);
    const hadReadInFlight = this.#parts.feeds.detach(reader);
    if (hadReadInFlight) this.sink.charge?.(ABANDONED_READ_COST);
    if (reader === this.#ownReader) this.#ownReader = null;
    else this.#readers?.delete(channel);
  }

  /** The node adds `hasWriter` to a request with `writer`, because the core does not know about writers. */
  #queryHistory(m: Extract<ClientMessage, { type: 'history' }> & { hasWriter?: boolean }, now: number): void {
    const { ref, channel, hasWriter } = m;
    const isGone = (): boolean => this.state === 'closed' || this.sink.full === true;
    const mayContinue = (): boolean => !isGone() && this.sink.isInDebt !== true;
    const answer: ResultCallback<HistoryResult> = (result) => {
      if (isGone()) return;
      if (this.sink.isInDebt === true) return this.refuse(m, rateError());
      const { permissions } = this.#parts;
      if (!permissions.maySubscribe(this, channel)) return this.refuse(m, permissions.refuseReading(this, channel));
      if (!result.ok) return this.send({ type: 'error', ref, channel, error: result.error });
      const page = historyAnswer(result.value, (entry) => new HistoryMessage(entry));
      this.send({ type: 'history', ref, ...page, ...(hasWriter !== undefined && { hasWriter }) });
    };
    const limit = Math.min(m.limit ?? LIMITS.historyMessagesDefault, LIMITS.historyMessagesMax);
    this.#query(answer, (done) =>
      this.#parts.queries.history(channel, historyPlace(m), limit, done, now, { mayContinue }),
    );
  }

  #queryPresence(m: Extract<ClientMessage, { type: 'presence' }>, now: number): void {
    const { ref, channel } = m;
    // the rate limit is checked for each request, because one frame may hold a thousand
    if (this.sink.isInDebt === true) throw rateError();
    const answer: ResultCallback<PresenceResult> = (result) => {
      if (this.state === 'closed') return;
      if (!result.ok) return this.send({ type: 'error', ref, channel, error: result.error });
      this.sink.charge?.(presenceCost(result.value));
      const { members, count, anonymous } = result.value;
      this.send({ type: 'presence', ref, users: members.map(({ user }) => user), count, members, anonymous });
    };
    this.#query(answer, (done) => this.#parts.presence.ask(channel, viewerOf(this), done, now));
  }

  /** @throws HalodError `too-many`, because otherwise one small frame could make nodes send each other gigabytes */
  #query<T>(answer: ResultCallback<T>, send: (done: ResultCallback<T>) => void): void {
    if (this.#openQueries >= LIMITS.queriesPerSession) {
      const limit = `at most ${LIMITS.queriesPerSession} unanswered requests for history or presence`;
      throw new HalodError('too-many', `a connection may have ${limit}`);
    }
    this.#openQueries++;
    this.#unansweredCount++;
    const onDone = (): void => {
      this.#openQueries--;
      this.#onAnswered();
    };
    try {
      send((result) => {
        answer(result);
        onDone();
      });
    } catch (error) {
      onDone();
      throw error;
    }
  }

  #publish(ref: number, items: readonly PublishItem[], now: number): void {
    const channels = items.map(({ channel }) => channel);
    const ports: BatchPorts = {
      user: this.user,
      grants: this.grants,
      mayPublish: (channel) => this.#parts.permissions.mayPublish(this, channel),
      publish: (request, at) => this.#parts.publishRouter.publish(request, at),
      newId: this.#parts.core.newId,
      refusalOf: (error) => {
        if (error instanceof HalodError) return error;
        throw error;
      },
      onAnswered: (results) => {
        for (const channel of channels) this.#deliverOwn(channel);
        if (this.state !== 'closed') this.send({ type: 'published', ref, results });
        this.#onAnswered();
      },
    };
    this.hasPublished = true;
    this.#unansweredCount++;
    publishBatch(items, ports, now);
  }
}

/** '' for no state. @throws HalodError `too-large`, `bad-request` */
function stateText(state: unknown): string {
  return state === undefined ? '' : checkState(state);
}
