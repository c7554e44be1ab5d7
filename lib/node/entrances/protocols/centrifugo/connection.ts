/** The connection of a Centrifugo client. It translates commands into session requests, and session output into replies. */

import type { IncomingMessage } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { HalodError } from '../../../../base/errors.js';
import { LIMITS } from '../../../../base/limits.js';
import { VERSION } from '../../../../base/version.js';
import { rateError } from '../../../../core/clients/session/request-costs.js';
import type { Entry } from '../../../../wire/entry/entry.js';
import type { After, ServerMessage } from '../../../../wire/messages.js';
import { checkChannel } from '../../../../wire/names.js';
import type { Access, Credentials } from '../../../access/auth/authenticator.js';
import { ExpiredToken } from '../../../access/auth/tokens.js';
import { choiceOf, LONG_AGO } from '../../../access/chosen/choice.js';
import { allowReading, checkMayRead } from '../../../access/reading.js';
import { type OpenedSocket, WebSocketConnection } from '../../transports/websocket.js';
import { applyNotice } from './api/connection-requests.js';
import { ChosenSubscriptions } from './chosen-subscriptions.js';
import { dataOf, type ProtocolCodec } from './codecs.js';
import { DISCONNECT, disconnectOf, type EndReason, ERROR, errorOf } from './errors.js';
import { keepsHistory, presenceOf, presenceStatsOf, queryHistory } from './queries.js';
import type { CommandOf, ProtocolCommand, ProtocolReply } from './schema.js';
import type { TakeResult } from './starting.js';
import { ClientSubscriptions, expiryOf, type SubscriptionsHost } from './subscriptions.js';

export interface UpgradeCredentials {
  readonly credentials: Credentials;
  /** Null if a token alone identifies the client. */
  readonly request: IncomingMessage | null;
}

const CLIENT_ID_BYTES = 12;
/** Clients leave a silent node after this time plus their `maxServerPingDelay`. */
const PING_S = 3;
/** The JavaScript client sends all its subscriptions, each with its token and epoch, in one frame with `connect`. */
const FIRST_FRAME_BYTES_PER_CHANNEL = 2_048;

export class CentrifugoConnection extends WebSocketConnection<ProtocolCommand> implements SubscriptionsHost {
  readonly clientId: string;
  readonly #codec: ProtocolCodec;
  readonly #subscriptions = new ClientSubscriptions(this);
  /** Null once the client has sent `connect`. */
  #upgrade: UpgradeCredentials | null;
  /** Set while an anonymous client's session waits to be admitted. */
  #onAdmitted: (() => void) | null = null;
  #hasSentConnectReply = false;
  /** Null unless the app chooses the user's channels. */
  #chosen: ChosenSubscriptions | null = null;
  #ticks = 0;
  /** The unanswered requests for presence; null if there are none. */
  #presenceQueries: { readonly refs: Set<number>; onAnswer?: () => void } | null = null;

  constructor(opened: OpenedSocket, codec: ProtocolCodec, upgrade: UpgradeCredentials) {
    super(opened, opened.context.options.clientChannels * FIRST_FRAME_BYTES_PER_CHANNEL);
    this.clientId = opened.context.random.name(CLIENT_ID_BYTES);
    this.#codec = codec;
    this.#upgrade = upgrade;
    this.expectIdentity(() => this.dismiss(DISCONNECT.stale));
  }

  get transport(): string {
    return 'centrifugo';
  }

  // commands

  protected readFrame(data: Buffer): void {
    const commands = this.#codec.read(data);
    if (commands.length === 0) throw new HalodError('bad-request', 'the frame is empty');
    for (const command of commands) {
      if (this.#upgrade === null || command.connect === undefined) this.accept(command);
      else this.#connect(command.id ?? 0, command.connect, this.#upgrade, commands);
    }
  }

  protected handle(command: ProtocolCommand): void {
    const { id = 0 } = command;
    const isBeforeConnect = this.#upgrade !== null;
    if (isBeforeConnect) return this.#closeForBadCommand();
    // a client whose token has expired may have sent more commands with its `connect`
    if (!this.#hasSentConnectReply) return;
    if (command.send) return this.dismiss(DISCONNECT.notAvailable);
    const isPong = id === 0 && Object.keys(command).every((name) => name === 'id');
    if (isPong) return;
    if (id === 0) return this.#closeForBadCommand();
    if (command.publish) return this.#publish(id, command.publish);
    if (command.subscribe) return this.#subscriptions.subscribe(id, command.subscribe);
    if (command.unsubscribe) return this.#subscriptions.unsubscribe(id, command.unsubscribe.channel ?? '');
    if (command.history) return this.#queryHistory(id, command.history);
    // the session echoes `ref` in its answer; a negative one marks `presence_stats`
    if (command.presence) return this.#queryPresence(id, command.presence);
    if (command.presence_stats) return this.#queryPresence(-id, command.presence_stats);
    if (command.refresh) return this.#refresh(id, command.refresh.token ?? '');
    if (command.sub_refresh) return this.#subscriptions.refresh(id, command.sub_refresh);
    if (command.rpc || command.ping) return this.reply({ id, error: ERROR.notAvailable });
    this.#closeForBadCommand();
  }

  #closeForBadCommand(): void {
    this.context.stats.badFrames++;
    this.disconnect(DISCONNECT.badRequest.code, DISCONNECT.badRequest.reason);
  }

  /** `frame`: all commands in the same frame as `connect`. */
  #connect(
    id: number,
    connect: CommandOf<'connect'>,
    upgrade: UpgradeCredentials,
    frame: readonly ProtocolCommand[],
  ): void {
    this.#upgrade = null;
    if (id === 0) return this.#closeForBadCommand();
    const credentials = { ...upgrade.credentials, token: connect.token || upgrade.credentials.token };
    const refuse = (refusal: HalodError): void => {
      if (!(refusal instanceof ExpiredToken)) return this.#closeForToken(refusal);
      // the client closes the connection itself, and comes back with a new token
      this.reply({ id, error: ERROR.tokenExpired });
      this.expectIdentity(() => this.dismiss(DISCONNECT.stale));
    };
    const open = (access: Access): void => {
      // a client can subscribe to a channel only once, so its own subscription replaces a server-side one
      const clientSide = new Set(frame.map(({ subscribe }) => subscribe?.channel));
      const own = `@${access.user}`;
      const [choice, ofToken] = [choiceOf(access), access.subscriptions ?? []];
      if (choice !== undefined) this.#chosen = new ChosenSubscriptions(choice, ofToken, this.#subscriptions, this);
      const serverSide = new Set([...ofToken, ...(this.#chosen?.stays.keys() ?? [])]);
      const channels = [...serverSide].filter((name) => !clientSide.has(name) && name !== own);
      const opened = this.#openSession(access, channels, connect.subs ?? {});
      // each `TakeResult` is a function that builds a subscription's result at the moment when the reply is sent
      const welcome = (results: ReadonlyMap<string, TakeResult>): void => {
        if (clientSide.has(own)) this.#subscriptions.unsubscribeByServer(own);
        this.#chosen?.endRemoved();
        this.#sendConnectReply(id, access, results);
        this.#chosen?.update();
      };
      // `true` marks the wait as long, because many clients may be queued for admission
      this.waitFor(opened, welcome, (refusal) => this.closeWith(refusal), true);
    };
    const check = () => this.context.authenticator.authenticate(credentials, upgrade.request);
    this.identify(check, open, refuse, Object.keys(connect.subs ?? {}).length > 0 ? LONG_AGO : undefined);
  }

  protected isPublish({ publish }: ProtocolCommand): boolean {
    return publish !== undefined;
  }

  protected override subscribeToChosen(): void {
    if (this.#hasSentConnectReply) this.#chosen?.update();
  }

  /** Opens the session and its server-side subscriptions, skipping those that are refused permanently. @throws HalodError */
  async #openSession(access: Access, channels: readonly string[], resumeAt: NonNullable<CommandOf<'connect'>['subs']>) {
    const results = new Map<string, TakeResult>();
    const isReturning = Object.keys(resumeAt).length > 0;
    // Opens the session. Every subscription gets this function, but calls it only if there is no session yet. The
    // protocol has no redirect, so this node serves the client itself (`relay`), and asks it to reconnect only when the
    // node leaves (`movable`).
    const admit = (after: After): void => {
      if (!this.isClosed) this.admit(access, { relay: true, movable: 'when-leaving', after });
    };
    const subscribe = async (channel: string): Promise<void> => {
      const { recover, epoch, offset } = (Object.hasOwn(resumeAt, channel) && resumeAt[channel]) || {};
      // a returning client names all its channels that keep a history, so any other was added while it was away
      const from =
        isReturning && keepsHistory(this.context, channel) ? this.#chosen?.stays.get(channel)?.after : undefined;
      results.set(
        channel,
        await this.#subscriptions.subscribeByServer(channel, { recover, epoch, offset }, admit, from),
      );
    };
    if (access.user !== '') await subscribe(`@${access.user}`);
    else
      await new Promise<void>((resolve) => {
        this.#onAdmitted = resolve;
        admit('now');
      });
    const skipIfFinal = (error: unknown) =>
      error instanceof HalodError && !error.retry ? undefined : Promise.reject(error);
    await Promise.all(
      channels.slice(0, this.context.options.clientChannels).map((channel) => subscribe(channel).catch(skipIfFinal)),
    );
    return results;
  }

  #sendConnectReply(id: number, { grants }: Access, results: ReadonlyMap<string, TakeResult>): void {
    const current = [...results].filter(([channel]) => this.#subscriptions.has(channel));
    const subs = Object.fromEntries(current.map(([channel, take]) => [channel, take()]));
    const pings = { ping: PING_S, pong: true };
    const connect = { client: this.clientId, version: VERSION, ...expiryOf(grants), ...pings };
    this.reply({ id, connect: current.length === 0 ? connect : { ...connect, subs } });
    this.#hasSentConnectReply = true;
    for (const [channel] of current) this.#subscriptions.goLive(channel);
  }

  #refresh(id: number, token: string): void {
    if (!this.context.authenticator.acceptsTokens) return this.reply({ id, error: ERROR.notAvailable });
    const proceed = ({ grants }: Access): void => {
      this.#subscriptions.regrant(grants);
      this.reply({ id, refresh: { client: this.clientId, version: VERSION, ...expiryOf(grants) } });
    };
    this.renew(token, proceed, (refusal) => {
      if (refusal.retry) this.reply({ id, error: errorOf(refusal) });
      else if (refusal instanceof ExpiredToken) this.closeWith(refusal);
      else this.#closeForToken(refusal);
    });
  }

  #closeForToken(refusal: HalodError): void {
    if (refusal.retry || refusal.code === 'forbidden') this.closeWith(refusal);
    else this.disconnect(DISCONNECT.invalidToken.code, DISCONNECT.invalidToken.reason);
  }

  #publish(id: number, { channel = '', data, type }: CommandOf<'publish'>): void {
    // a `type` is set for maps, which halod does not have
    if (type) return this.reply({ id, error: ERROR.notAvailable });
    let stored: ReturnType<typeof dataOf>;
    try {
      stored = dataOf(data, this.context.options.messageSize);
    } catch (error) {
      const refusal = this.context.boundary.handleError(error).toBody();
      return this.send({ type: 'published', ref: id, results: [{ error: refusal }] });
    }
    this.request({ type: 'publish', ref: id, messages: [{ channel, data: stored }] });
  }

  /**
   * At the session's limit of open queries, later commands wait until a query is answered, because Centrifugo's clients
   * do not retry a refused request.
   */
  #queryPresence(ref: number, { channel = '' }: CommandOf<'presence'>): void {
    this.#presenceQueries ??= { refs: new Set() };
    const queries = this.#presenceQueries;
    queries.refs.add(ref);
    this.request({ type: 'presence', ref, channel });
    if (queries.refs.size < LIMITS.queriesPerSession) return;
    const answered = new Promise<void>((resolve) => {
      queries.onAnswer = resolve;
    });
    this.waitFor(
      answered,
      () => undefined,
      (refusal) => this.closeWith(refusal),
    );
  }

  #onAnswer(ref: number): void {
    const queries = this.#presenceQueries;
    if (!queries?.refs.delete(ref)) return;
    queries.onAnswer?.();
    if (queries.refs.size === 0) this.#presenceQueries = null;
  }

  /** Later commands wait for the answer, because a page takes several reads. */
  #queryHistory(id: number, request: CommandOf<'history'>): void {
    const { context, session } = this;
    const { channel = '' } = request;
    // `full`: the client's queue has overflowed, so no answer could be sent
    if (session === null || this.full) return;
    const query = async () => {
      checkChannel(channel);
      // one frame may ask for a thousand pages, and other clients must have their turns in between
      await nextTurn();
      // each answer is charged to the quotas of the user and the address, which are in debt once they are overdrawn
      if (this.isInDebt) throw rateError();
      await allowReading(session, [channel], context, () => this.isClosed);
      const page = await queryHistory(context, channel, request);
      // check again, because the client may have been kicked meanwhile
      checkMayRead(session, channel, context);
      return page;
    };
    const answer = (reply: ProtocolReply): void => {
      const queuedBefore = this.queuedBytes;
      this.reply(reply);
      this.chargeAnswer(this.queuedBytes - queuedBefore);
    };
    this.waitFor(
      query(),
      (history) => answer({ id, history }),
      (refusal) => answer({ id, error: errorOf(refusal) }),
    );
  }

  // output of the session

  protected writeEntry(entry: Entry): void {
    this.#subscriptions.onEntry(entry);
  }

  protected writeMessage(message: ServerMessage): void {
    if (message.type === 'published') {
      const [id, outcome] = [message.ref, message.results[0]!];
      this.reply('error' in outcome ? { id, error: errorOf(outcome.error) } : { id, publish: {} });
    } else if (message.type === 'presence') {
      this.#onAnswer(message.ref);
      const id = Math.abs(message.ref);
      const wantsStats = message.ref < 0;
      if (wantsStats) this.reply({ id, presence_stats: presenceStatsOf(message) });
      else this.reply({ id, presence: { presence: presenceOf(message) } });
    } else if (message.type === 'error' && message.ref !== undefined) {
      this.#onAnswer(message.ref);
      this.reply({ id: Math.abs(message.ref), error: errorOf(message.error) });
    } else if (message.type === 'connected') {
      this.#onAdmitted?.();
      this.#onAdmitted = null;
    } else if (message.type === 'move') {
      // the protocol has no redirect, so the client reconnects to its configured address to reach another node
      setTimeout(() => this.dismiss(DISCONNECT.shutdown), message.afterMs).unref();
    } else if ('channel' in message && message.channel !== undefined) {
      this.#subscriptions.onMessage(message.channel, message);
    }
  }

  reply(reply: ProtocolReply): void {
    if (!this.isClosed) this.push(this.#codec.frameOf(reply));
  }

  pushPublication(entry: Entry, offset: number | undefined): void {
    this.push(this.#codec.publicationFrameOf(entry, offset));
  }

  /**
   * `isMissed`: the client missed the message and asked to recover it, so it counts towards the quotas like a page of
   * history.
   */
  onBuffered(bytes: number, isMissed: boolean): void {
    if (isMissed) this.chargeAnswer(bytes);
    this.context.backlog.update(this);
  }

  override get waitingBytes(): number {
    return super.waitingBytes + this.#subscriptions.bufferedBytes;
  }

  // lifecycle

  /** Most clients cannot see WebSocket pings, and expect an empty message instead, even between other messages. */
  override onTick(): void {
    // an unfinished first frame may be large, and must count towards `--client-memory`
    if (!this.#hasSentConnectReply) this.context.backlog.update(this);
    else if (++this.#ticks % PING_S === 0) this.sendHeartbeat();
  }

  override ping(): void {
    super.ping();
    // the core does not know the tokens of single subscriptions, so the ping serves as the timer to check them for
    // revocation
    this.#subscriptions.endRevoked();
  }

  protected sendHeartbeat(): void {
    this.reply({});
  }

  onAppRequest(text: string): void {
    applyNotice(this, text);
  }

  unsubscribeByServer(channel: string): void {
    this.#subscriptions.unsubscribeByServer(channel);
  }

  /**
   * Closes the connection once its commands are answered, whereas `disconnect` closes it at once. Both take
   * Centrifugo's codes.
   */
  dismiss({ code, reason }: EndReason): void {
    // deferred to avoid re-entering the core
    setImmediate(() => {
      if (this.session === null) return this.disconnect(code, reason);
      this.session.closeAfterAnswers(code, reason, this.context.now());
    });
  }

  /** Unlike `close`, this sends the code unchanged. It is a code of Centrifugo's protocol, or one that the app chose. */
  disconnect(code: number, reason: string): void {
    if (this.isClosed) return;
    this.logEnd('dismissed', `${reason} (${code})`);
    super.close(code, reason);
    setImmediate(() => this.endSession());
  }

  /** Translates the codes of halod, which begin at 4000. */
  override close(code: number, reason: string): void {
    this.logEnd(code, reason);
    const why = code < 4_000 ? { code, reason } : disconnectOf(code);
    // during a fault, "shutdown" would hide why this node sends its clients away
    const { health } = this.context.core.channels;
    const isUnserved = why === DISCONNECT.shutdown && (health.isCutOff || health.unreachableMembers.size > 0);
    super.close(why.code, (isUnserved && reason) || why.reason);
  }

  protected override socketClosed(): void {
    this.#subscriptions.onClosed();
    super.socketClosed();
  }
}
