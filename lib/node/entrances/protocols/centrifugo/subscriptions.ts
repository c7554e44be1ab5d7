/** Handles the commands and the session output that concern the subscriptions of one Centrifugo client. */

import { HalodError } from '../../../../base/errors.js';
import { isPromise } from '../../../../base/is-promise.js';
import { LIMITS } from '../../../../base/limits.js';
import type { NodeOptions } from '../../../../config/options.js';
import type { Session } from '../../../../core/clients/session/session.js';
import { accountOf, type Grants } from '../../../../core/delivery/grants.js';
import { hasPresence } from '../../../../core/log/options.js';
import type { Entry } from '../../../../wire/entry/entry.js';
import type { After, ClientMessage, ServerMessage } from '../../../../wire/messages.js';
import type { Authenticator } from '../../../access/auth/authenticator.js';
import { ExpiredToken, type Principal } from '../../../access/auth/tokens.js';
import type { ClientMistakes } from '../../../access/logs/client-mistakes.js';
import type { UserLog } from '../../../access/logs/user-log.js';
import type { Boundary } from '../../../process/boundary.js';
import type { CoreAccess } from '../../../process/core-queries.js';
import type { WriteQueue } from '../../connections/write-queue.js';
import { type ChannelTokenContext, ChannelTokens } from './channel-tokens.js';
import { DISCONNECT, type EndReason, ERROR, errorOf, explainedErrorOf, UNSUBSCRIBE } from './errors.js';
import { JoinsAndLeaves } from './joins-and-leaves.js';
import { epochTime, keepsHistory } from './queries.js';
import type { CommandOf, ProtocolReply, SubscribeResult } from './schema.js';
import { start, startOf, type TakeResult } from './starting.js';
import { ChannelSubscription, type ParentOfSubscription } from './subscription.js';

interface CentrifugoSubscriptionsContext extends CoreAccess, ChannelTokenContext {
  readonly options: NodeOptions;
  readonly authenticator: Authenticator;
  readonly writes: WriteQueue;
  readonly mistakes: ClientMistakes;
  readonly userLog: UserLog;
  readonly boundary: Boundary;
}

type Request = CommandOf<'subscribe'>;

/** The client's connection. */
export interface SubscriptionsHost {
  readonly context: CentrifugoSubscriptionsContext;
  readonly clientId: string;
  readonly session: Session | null;
  request(message: ClientMessage): void;
  waitFor<T>(answer: Promise<T>, proceed: (value: T) => void, refuse: (refusal: HalodError) => void): void;
  reply(reply: ProtocolReply): void;
  pushPublication(entry: Entry, offset: number | undefined): void;
  /** Closes the connection, once its commands are answered. */
  dismiss(reason: EndReason): void;
  /** A message was buffered. `isMissed`: the client has asked for it by recovering. */
  onBuffered(bytes: number, isMissed: boolean): void;
}

/** The fields with which a reply says when the client has to bring a new token. */
export function expiryOf({ expiresAt }: Grants): { expires?: true; ttl?: number } {
  if (expiresAt === Number.POSITIVE_INFINITY) return {};
  return { expires: true, ttl: Math.max(1, Math.floor((expiresAt - Date.now()) / 1_000)) };
}

export class ClientSubscriptions implements ParentOfSubscription {
  readonly #host: SubscriptionsHost;
  readonly #byChannel = new Map<string, ChannelSubscription>();
  /** By channel. Null instead of empty, to save memory on idle connections. */
  #pendingSubscribes: Map<string, Promise<void>> | null = null;
  #tokens: ChannelTokens | null = null;
  #bufferedBytes = 0;

  constructor(host: SubscriptionsHost) {
    this.#host = host;
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  has(channel: string): boolean {
    return this.#byChannel.has(channel);
  }

  isServerSide(channel: string): boolean {
    return this.#byChannel.get(channel)?.isServerSide === true;
  }

  // commands

  subscribe(id: number, request: Request): void {
    const { channel = '', token = '' } = request;
    // halod has neither other types of subscriptions, such as maps, nor filters by tags (`tf`)
    if (request.type || request.tf) return this.#host.reply({ id, error: ERROR.notAvailable });
    const old = this.#byChannel.get(channel);
    if (old !== undefined && (old.isServerSide || old.state !== 'interrupted'))
      return this.#host.reply({ id, error: ERROR.alreadySubscribed });
    if (token === '' || !this.#host.context.authenticator.acceptsTokens)
      return this.#subscribe(id, channel, request, {});
    const onExpired = (): void => this.#host.reply({ id, error: ERROR.tokenExpired });
    this.#withToken(id, channel, token, onExpired, (grants) => this.#subscribe(id, channel, request, expiryOf(grants)));
  }

  refresh(id: number, { channel = '', token = '', type }: CommandOf<'sub_refresh'>): void {
    const host = this.#host;
    if (type || !host.context.authenticator.acceptsTokens) return host.reply({ id, error: ERROR.notAvailable });
    if (!this.#byChannel.has(channel)) return host.reply({ id, error: ERROR.permissionDenied });
    // disconnect, which makes clients fetch a new token; the error `tokenExpired` would make them give up the subscription
    const onExpired = (): void => host.dismiss(DISCONNECT.subscriptionExpired);
    this.#withToken(id, channel, token, onExpired, (grants) => {
      // the subscription may have ended meanwhile
      if (!this.#byChannel.has(channel)) this.#tokens?.delete(channel);
      host.reply({ id, sub_refresh: expiryOf(grants) });
    });
  }

  unsubscribe(id: number, channel: string): void {
    const finish = (): void => {
      this.#end(channel);
      this.#host.reply({ id, unsubscribe: {} });
    };
    // wait for a pending subscribe, or the session's answer to it could be mistaken for the answer to the next one
    const pending = this.#pendingSubscribes?.get(channel);
    if (pending === undefined) finish();
    else this.#host.waitFor(pending, finish, finish);
  }

  /** '' stands for all channels. */
  unsubscribeByServer(which: string): void {
    for (const subscription of [...this.#byChannel.values()]) {
      if (which !== '' && subscription.channel !== which) continue;
      this.#announceEnd(subscription, UNSUBSCRIBE.server);
      this.#end(subscription.channel);
    }
  }

  /** Sends nothing if the client still waits for its subscribe reply, because that reply will report the end as an error. */
  #announceEnd({ channel, state }: ChannelSubscription, reason: EndReason): void {
    if (state === 'live' || state === 'interrupted') this.#host.reply({ push: { channel, unsubscribe: reason } });
  }

  #end(channel: string): void {
    this.#byChannel.get(channel)?.end();
    const wasSubscribed = this.#byChannel.delete(channel);
    // the session keeps reading the user's own channel, because the node finds the user's connections by it
    if (wasSubscribed && channel !== `@${this.#host.session?.user}`)
      this.#host.request({ type: 'unsubscribe', channel });
    this.#tokens?.delete(channel);
  }

  #withToken(
    id: number,
    channel: string,
    token: string,
    onExpired: () => void,
    proceed: (grants: Grants) => void,
  ): void {
    const { context, session, clientId } = this.#host;
    const add = (principal: Principal): void => {
      this.#tokens ??= new ChannelTokens(session!, context, (ended) => this.#onTokenEnded(ended));
      this.#tokens.add(channel, principal);
      proceed(principal.grants);
    };
    const refuse = (refusal: HalodError): void => {
      const name = JSON.stringify(channel.slice(0, LIMITS.channelBytesMax));
      const explained = new HalodError(refusal.code, `the subscription's token for ${name}: ${refusal.message}`);
      context.userLog.onRefusal(session!.user, 'subscribe', channel, explained);
      if (refusal instanceof ExpiredToken) return onExpired();
      context.mistakes.onRefusal(accountOf(session!.user, session!.grants), channel, explained);
      this.#host.reply({ id, error: explainedErrorOf(refusal) });
    };
    this.#host.waitFor(context.authenticator.verifyChannelToken(session!, clientId, channel, token), add, refuse);
  }

  #onTokenEnded(channel: string): void {
    const subscription = this.#byChannel.get(channel);
    if (subscription !== undefined) this.#announceEnd(subscription, UNSUBSCRIBE.expired);
    this.#end(channel);
  }

  #subscribe(id: number, channel: string, request: Request, expiry: SubscribeResult): void {
    const host = this.#host;
    const { boundary, core, options } = host.context;
    const succeed = (result: SubscribeResult): void => {
      host.reply({ id, subscribe: { ...expiry, ...result } });
      this.goLive(channel);
    };
    const refuse = (refusal: HalodError): void => {
      const hasTooMany = refusal.code === 'too-many' && this.#byChannel.size > options.clientChannels;
      this.#end(channel);
      host.reply({ id, error: hasTooMany ? ERROR.limitExceeded : errorOf(refusal) });
      // the client would try again on this connection, but only another node can serve it
      const cause = refusal.retry && core.channels.health.whyCannotRead(channel);
      if (cause) host.dismiss({ ...DISCONNECT.shutdown, reason: cause.message });
    };
    const old = this.#byChannel.get(channel);
    if (request.recover && old?.continuesAt(request)) return succeed(old.recoveredResult(request.offset ?? 0));
    const open = (after: After | null): void => {
      const subscription = this.#create(channel, request, { isServerSide: false });
      const replied: Promise<void> = start(subscription, after, request, (at) => this.#askSession(subscription, at))
        .then((takeResult) => succeed(takeResult()))
        .catch((error: unknown) => refuse(boundary.handleError(error)))
        .then(() => this.#onReplied(channel, replied));
      this.#pendingSubscribes ??= new Map();
      this.#pendingSubscribes.set(channel, replied);
    };
    boundary.guard(() => {
      const after = startOf(host.context, channel, request);
      if (isPromise(after)) host.waitFor(after, open, refuse);
      else open(after);
    }, refuse)();
  }

  #onReplied(channel: string, replied: Promise<void>): void {
    if (this.#pendingSubscribes?.get(channel) === replied) this.#pendingSubscribes.delete(channel);
    if (this.#pendingSubscribes?.size === 0) this.#pendingSubscribes = null;
  }

  /**
   * Starts a server-side subscription. The first one is to the user's own channel. The session subscribes to that channel
   * when it opens, so `admit` is called instead of sending a request. `from` applies unless the client recovers.
   * @throws HalodError
   */
  async subscribeByServer(
    channel: string,
    request: Request,
    admit: (after: After) => void,
    from?: After,
  ): Promise<TakeResult> {
    const after = (!request.recover && from) || (await startOf(this.#host.context, channel, request));
    const subscription = this.#create(channel, request, { isServerSide: true });
    const subscribe = (at: After): void =>
      this.#host.session === null ? admit(at) : this.#askSession(subscription, at);
    return start(subscription, after, request, subscribe).catch((error: unknown) => {
      if (this.#byChannel.get(channel) === subscription) this.#end(channel);
      throw error;
    });
  }

  #create(channel: string, request: Request, { isServerSide }: { isServerSide: boolean }): ChannelSubscription {
    const { context, session } = this.#host;
    const usesPresence = request.join_leave && hasPresence(context.core.channels.store.options, channel);
    const joinsAndLeaves = usesPresence && session ? new JoinsAndLeaves(session.user) : null;
    const isRecoverable = keepsHistory(context, channel);
    const subscription = new ChannelSubscription(this, channel, { isServerSide, isRecoverable, joinsAndLeaves });
    this.#byChannel.get(channel)?.end();
    this.#byChannel.set(channel, subscription);
    return subscription;
  }

  #askSession({ channel, joinsAndLeaves }: ChannelSubscription, after: After): void {
    this.#host.request({ type: 'subscribe', channel, after, ...(joinsAndLeaves && { presence: {} }) });
  }

  /** Delivers the buffered events and messages. Call it after the subscribe reply is sent. */
  goLive(channel: string): void {
    const subscription = this.#byChannel.get(channel)!;
    for (const event of subscription.joinsAndLeaves?.takeBuffered() ?? []) this.#host.reply(event);
    subscription.goLive();
  }

  // tokens

  /** The client has brought a new token for its connection. */
  regrant(grants: Grants): void {
    (this.#tokens ?? this.#host.session)?.regrant(grants);
  }

  endRevoked(): void {
    this.#tokens?.endRevoked();
  }

  onClosed(): void {
    this.#tokens?.clear();
    for (const subscription of this.#byChannel.values()) subscription.end();
    this.#byChannel.clear();
  }

  // from the session, so nothing here may call the core

  onEntry(entry: Entry): void {
    this.#byChannel.get(entry.channel)?.onEntry(entry);
  }

  onMessage(channel: string, message: ServerMessage): void {
    const subscription = this.#byChannel.get(channel);
    if (subscription === undefined) return;
    if (message.type === 'subscribed') subscription.onSubscribed(message.position, message.recovered);
    else if (message.type === 'gap') subscription.onGap();
    else if (message.type === 'members' || message.type === 'members-changed')
      for (const event of subscription.joinsAndLeaves?.onChange(message) ?? []) this.#host.reply(event);
    else if (message.type === 'error') {
      const wasStarting = subscription.failStart(message.error);
      if (wasStarting) return;
      // the client may no longer read the channel
      this.#announceEnd(subscription, UNSUBSCRIBE.server);
      subscription.end();
      this.#byChannel.delete(channel);
      queueMicrotask(() => this.#tokens?.delete(channel));
    }
  }

  // from one subscription

  reserve(bytes: number, isMissed = false): boolean {
    this.#bufferedBytes += bytes;
    if (bytes > 0) this.#host.onBuffered(bytes, isMissed);
    // the messages may take half of the client's queue, so that they fit when sent together
    return this.#bufferedBytes <= this.#host.context.writes.clientBytesMax / 2;
  }

  pushPublication(entry: Entry, offset: number | undefined): void {
    this.#host.pushPublication(entry, offset);
  }

  epochTime(): number {
    return epochTime(this.#host.context);
  }

  historyLimitsOf(channel: string): ReturnType<ParentOfSubscription['historyLimitsOf']> {
    return this.#host.context.core.channels.store.limits.knownOf(channel);
  }

  askToResubscribe({ channel, isServerSide }: ChannelSubscription): void {
    if (isServerSide) this.#host.dismiss(DISCONNECT.insufficientState);
    else this.#host.reply({ push: { channel, unsubscribe: UNSUBSCRIBE.insufficientState } });
  }
}
