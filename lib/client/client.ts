/** The client for applications: promises, events and iterators on top of the core. */
/// <reference lib="esnext.disposable" preserve="true" />

import { type ErrorBody, HalodError, withSubcode } from '../base/errors.js';
import { PUBLIC_LIMITS } from '../base/public-limits.js';
import { remember } from '../base/remember.js';
import { gapError, warnUnheard } from '../reader/backlog.js';
import { isRemoval, withEdit } from '../reader/edits.js';
import type {
  DataArgument,
  EndOption,
  KeyOption,
  OptionsArgument,
  ReceivedData,
  ReceivedFrom,
  SentData,
} from '../wire/channel-types.js';
import { hintAtPatterns } from '../wire/client/pattern-pages.js';
import type { After, PublishedResult, WireMessage } from '../wire/messages.js';
import { checkChannel, checkUser } from '../wire/names.js';
import { checkState } from '../wire/payload.js';
import { startWithLast } from '../wire/position/after.js';
import type { ChannelPattern, ForPattern, History, HistoryOptions, PatternOptions, Presence } from '../wire/queries.js';
import { type ChannelMembers, withStates } from './core/channel-members.js';
import { ClientCore } from './core/core.js';
import { CLIENT_LIMITS } from './core/limits.js';
import type { QueryDone, QueryRequest } from './core/pending-queries.js';
import type { ClientGap, ClientState, ExportedState, PublishDone } from './core/ports.js';
import { saveMessage } from './core/saved-message.js';
import { Emitter, type Listener } from './emitter.js';
import { load } from './load.js';
import {
  type ClientOptions,
  CONNECT_OPTIONS,
  checkHeaders,
  checkOptions,
  checkTransports,
  connectionOptionsOf,
  itemOf,
  type OwnPublishOptions,
  type PendingMessage,
  type PresenceState,
  PUBLISH_OPTIONS,
  type PublishOptions,
  type SubscribeOptions,
  type Unsent,
} from './options.js';
import type { AddToOutbox } from './outbox-driver.js';
import { PatternSubscription } from './pattern-subscription.js';
import type { Platform } from './platform.js';
import { Runtime, startAgeClock } from './runtime.js';
import { SharedChannel } from './shared-channel.js';
import { type ByteSocket, openSocket } from './socket.js';
import type { SocketHost } from './socket-session.js';
import { type ClientCalls, type Subscribed, Subscription } from './subscription.js';
import { warnOfTokenError } from './token-source.js';
import { loaderOf, TransportSelector } from './transports/transport-selector.js';

/**
 * The events of a client, each with the value that its listeners receive. `T` is the type of the data in the user's own
 * channel, and in those that the server has chosen.
 */
export interface ClientEvents<T = unknown> {
  /** A message has arrived in the user's own channel, `@<user>`, or in one that the server has chosen. */
  message: WireMessage<T>;
  /** A message in one of those channels was edited. */
  edited: WireMessage<T>;
  /** The client's `chosenChannels` have changed, or are known for the first time. */
  chosenChannels: readonly string[];
  /** The state of the connection has changed. If an error has closed the client, the state has it in `error`. */
  state: ClientState;
  /** Messages are missing in one of the client's channels. */
  gap: ClientGap;
  /** One of the client's subscriptions has become active, for the first time or after a reconnect. */
  subscribed: Subscribed;
  /**
   * The client's `pending` list has changed. The event also fires once when the outbox has loaded, even if it is empty.
   */
  pending: readonly PendingMessage[];
  /** A message has left the outbox with an error. An earlier page may have published it. */
  unsent: Unsent;
  /** An error has occurred that does not close the client. Without a listener, it is logged with `console.warn`. */
  error: Error;
}

/** The events that a client emits only for the hooks. @internal */
export interface HookEvents {
  /** The server has added a channel, which the user reads from `after`. */
  chosen: { readonly channel: string; readonly after: After };
  /** The server may now allow channels that it has refused: it has refreshed the user, or the client was offline. */
  refreshed: undefined;
}

const OWN_ID_BYTES = 12;

/**
 * One user's connection to the cluster, as `connect` returns it. The client reconnects by itself, and resumes each
 * subscription where it stopped. `ClientEvents` lists its events.
 */
export class Client<T = unknown> extends Emitter<ClientEvents<T>> {
  /**
   * This user's messages that wait in the `outbox`, from all tabs, with the oldest first. The list is empty until the
   * first `pending` event. A new message appears shortly after the call of `publish`.
   */
  pending: readonly PendingMessage[] = [];
  readonly #options: ClientOptions;
  readonly #outbox: Promise<AddToOutbox> | undefined;
  readonly #core: ClientCore;
  readonly #runtime: Runtime;
  readonly #socketHost: SocketHost;
  readonly #channels = new Map<string, SharedChannel>();
  /**
   * Channels that ended recently, or when the client closed. `exportState` needs them, because the application may not have
   * received all their messages. It keeps as many as a client may read at once by default.
   */
  readonly #ended = new Map<string, SharedChannel>();
  /** A bounded set, with `<id>\n<channel>` of each recent message with `echo: false`. */
  readonly #noEchoIds = new Map<string, true>();
  /** The number of subscriptions to patterns that are not active yet. */
  #startingPatterns = 0;
  #readyWaiters: { resolve(): void; reject(error: Error): void }[] = [];
  readonly #stopWatching: () => void;
  /** If the application resumes its own channel: the messages that wait for its first `message` listener. Otherwise undefined. */
  #ownChannelBuffer: WireMessage<T>[] | undefined;
  /** The `message` listeners have a position in the user's own channel, which a subscription to that channel must not move. */
  #hasOwnPosition: boolean;
  #wasOffline = false;
  #hasWarnedOfUser = false;

  constructor(platform: Platform, urls: string | readonly string[], options: ClientOptions = {}) {
    super();
    checkOptions(options, CONNECT_OPTIONS);
    this.#options = options;
    const { user = '', token, getToken, apiKey, headers, state } = options;
    if (headers) checkHeaders(headers);
    // a page that starts offline cannot ask a node whose saved messages are its own
    if (options.outbox && typeof options.user !== 'string')
      throw new HalodError('bad-request', "an outbox needs the option user: the user's id, or '' without a login");
    this.#hasOwnPosition = state !== undefined || (options.after ?? 'now') !== 'now';
    if (this.#hasOwnPosition) this.#ownChannelBuffer = [];
    const names = checkTransports(options.transports ?? platform.transports);
    const loaders = names.map((name) => loaderOf(name, platform, options));
    const clientAgeMs = startAgeClock();
    const connectionOptions = connectionOptionsOf(urls, options);
    this.#socketHost = { client: this, platform, urls: connectionOptions.urls, options, clientAgeMs };
    const transports = new TransportSelector(loaders, {
      apiKey,
      headers,
      user,
      parseJson: platform.parseJson,
      clientAgeMs,
      hasHadList: () => this.#core.readers.hasHadList,
      readerOf: (channel) => this.#core.readers.get(channel),
    });
    this.#runtime = new Runtime(transports, getToken, (error) => this.#report(error, warnOfTokenError));
    this.#core = new ClientCore(
      {
        ...connectionOptions,
        // a token already names the user
        user: getToken || token !== undefined ? '' : checkUser(user),
        hasApiKey: apiKey !== undefined,
      },
      {
        ...this.#runtime.ports,
        onState: (value) => this.#onState(value),
        onMessage: (channel, message) => this.#deliver(channel, message),
        onGap: (gap, before) => this.#onGap(gap, before),
        onSubscribed: (channel, position, recovered) => {
          this.#channels.get(channel)?.onSubscribed({ channel, position, recovered });
          this.emit('subscribed', { channel, position, recovered });
          // the client may have missed a refresh; by now it has the channels that the server has chosen
          if (this.#wasOffline && channel === `@${this.user}`) this.#onRefreshed();
          this.#settleReadyWaiters();
        },
        onChosen: (channel, after, formerStart) => {
          if (formerStart) this.#channels.get(channel)?.keepStart(formerStart);
          this.emit('chosen' as never, { channel, after } satisfies HookEvents['chosen'] as never);
        },
        onRefreshed: () => this.#onRefreshed(),
        onChosenList: (channels) => this.emit('chosenChannels', channels),
        onMembers: (channel, change) => {
          this.#channels.get(channel)?.onMembers(change, this.#core.readers.membersOf(channel)!.presence);
        },
        onSubscriptionEnd: (channel, error, isRemoved) => this.#onSubscriptionEnd(channel, error, isRemoved),
        onProblem: (error) => this.#report(asError(error)),
      },
      state,
    );
    this.#stopWatching = platform.watch((hasNetworkChanged) => this.#checkConnection({ hasNetworkChanged }));
    this.#runtime.start(this.#core);
    // `localStorage` is null in an Android WebView that has not enabled it
    if (options.outbox === null) console.warn('halod: %s', 'the option outbox is null, so no message is saved');
    this.#outbox = options.outbox && this.#startOutbox();
    // prevents an unhandled rejection; each `publish` reports a failure to load the outbox
    this.#outbox?.catch(() => {});
  }

  async #startOutbox(): Promise<AddToOutbox> {
    const { runOutbox } = await this.#load(() => import('./outbox-driver.js'));
    return runOutbox(this, this.#core, this.#runtime, this.#options, (event, value) => this.emit(event, value));
  }

  override on<K extends keyof ClientEvents<T>>(event: K, listener: Listener<ClientEvents<T>[K]>): this {
    if (event === 'message') {
      for (const message of this.#ownChannelBuffer ?? []) queueMicrotask(() => this.emit('message', message));
      this.#ownChannelBuffer = undefined;
    }
    return super.on(event, listener);
  }

  /** Whether the client is connected, and the reason for that state. */
  get state(): ClientState {
    return this.#core.state;
  }

  /**
   * The user as whom the node serves this client. It is `undefined` if the client is anonymous, or if the user is not
   * known yet.
   */
  get user(): string | undefined {
    return this.#core.readers.own?.channel.slice(1);
  }

  /**
   * The channels that the server's `subscriptions` hook has chosen for this user, sorted by name. It is `undefined`
   * until the first node has answered, and keeps its value while the client reconnects.
   */
  get chosenChannels(): readonly string[] | undefined {
    return this.#core.readers.chosenList;
  }

  /**
   * Resolves once the client is connected, and each subscription is either active or refused. An active subscription
   * has its `state`, and receives every later message.
   *
   * By default, the promise waits for as long as the client is offline. With `timeoutMs`, it rejects after that time
   * and says what it was waiting for, but the client keeps trying.
   */
  ready(options: { readonly timeoutMs?: number | undefined } = {}): Promise<void> {
    checkOptions(options, ['timeoutMs']);
    const { timeoutMs } = options;
    let timer: ReturnType<typeof setTimeout> | undefined;
    return new Promise<void>((resolve, reject) => {
      const waiter = { resolve, reject };
      const giveUp = (): void => {
        this.#readyWaiters = this.#readyWaiters.filter((other) => other !== waiter);
        reject(new HalodError('timeout', `not ready in time: ${this.state.reason}`));
      };
      // a longer delay, such as Infinity, would make the timer fire at once
      if (timeoutMs !== undefined && timeoutMs < 2 ** 31) timer = setTimeout(giveUp, timeoutMs);
      this.#readyWaiters.push(waiter);
      this.#settleReadyWaiters();
    }).finally(() => clearTimeout(timer));
  }

  /**
   * Replaces the connection without losing a message. Call it in React Native when the network changes. In browsers,
   * the client notices the change by itself.
   */
  networkChanged(): void {
    this.#checkConnection({ hasNetworkChanged: true });
  }

  /**
   * Subscribes to all channels whose names match a pattern, including channels that do not exist yet. A client can read
   * up to 32 patterns. If the pattern or the position is not valid, the subscription emits `error`.
   * @example
   * ```ts
   * const orders = client.subscribe({ match: 'order:*' });
   * orders.on('message', (message) => console.log(message.channel, message.data));
   * ```
   */
  subscribe<D = unknown, const P extends ChannelPattern = ChannelPattern>(
    pattern: P,
    options?: PatternOptions,
  ): ForPattern<P, PatternSubscription<ReceivedFrom<P, D>, ReceivedFrom<P>>>;
  /**
   * Subscribes to one channel. You can subscribe to a channel several times: each subscription receives every message,
   * but the client reads the channel only once. The type of the data comes from `Register`, or from `D`.
   * If the client already reads `clientChannels` channels, the subscription emits the error `too-many`.
   * @throws HalodError if the channel or `after` is not valid
   * @example
   * ```ts
   * const room = client.subscribe<{ text: string }>('room:1', { last: 50 });
   * for await (const message of room) console.log(message.data.text);
   * ```
   */
  subscribe<D = unknown, C extends string = string>(
    channel: C,
    options?: SubscribeOptions,
  ): Subscription<ReceivedData<C, D>, ReceivedData<C>, SentData<C, 'input', D>>;
  /** The same. The compiler needs an overload without `D` to call the method on a `Client | Node`. @internal */
  subscribe(channel: string, options?: SubscribeOptions): Subscription;
  subscribe(channel: string | ChannelPattern, options: SubscribeOptions = {}): Subscription | PatternSubscription {
    if (typeof channel === 'object' && channel) return this.#subscribeToPattern(channel, options);
    try {
      return this.subscribeOrThrow(channel, options);
    } catch (error) {
      if ((error as HalodError).code !== 'too-many') throw error;
      return Subscription.refused(channel, this.#callsFor(channel), error as HalodError);
    }
  }

  /** For the hooks, which wait for room. @throws HalodError `too-many`, and what `subscribe` throws @internal */
  subscribeOrThrow(channel: string, options: SubscribeOptions): Subscription {
    checkChannel(channel);
    hintAtPatterns(channel);
    checkOptions(options, ['after', 'last', 'presence', 'state']);
    const after = options.last === undefined ? options.after : startWithLast(options.last);
    let shared = this.#channels.get(channel);
    // the channel may already be read for the `message` listeners, whose position must not move
    const isIndependent = (this.#hasOwnPosition && channel[0] === '@') || this.#core.readers.chosen.has(channel);
    if (!shared) {
      const start = isIndependent ? undefined : after;
      this.#runtime.run((now) => this.#core.subscribe(channel, start, this.#membersFor(options.presence, now)));
      shared = new SharedChannel(channel, this.#callsFor(channel));
      this.#channels.set(channel, shared);
    } else if (options.presence) this.#setPresence(channel, options.presence === true ? {} : options.presence);
    return shared.subscribe(after, { isIndependent, wantsState: options.state, usesPresence: !!options.presence });
  }

  #callsFor(channel: string): ClientCalls {
    return {
      client: this,
      core: this.#core,
      stopReading: () => this.#stopReading(channel),
      setPresence: (state) => this.#setPresence(channel, state),
      stopPresence: () => this.#runtime.run(() => this.#core.readers.stopPresence(channel)),
      listensToGaps: () => this.hasListener('gap'),
      isForApplication: (message) => this.#isForApplication(message),
      emitGap: (gap) => this.emit('gap', gap),
      load: (importPart, isWanted) => this.#load(importPart, isWanted),
      onActive: () => this.#settleReadyWaiters(),
    };
  }

  #subscribeToPattern(pattern: ChannelPattern, options: PatternOptions): PatternSubscription {
    this.#startingPatterns++;
    return new PatternSubscription(pattern.match, async (subscription, listeners) => {
      // loading only fails for good once the client is closed
      const patterns = await this.#load(() => import('./patterns.js')).catch(() => undefined);
      return patterns?.runPattern(subscription, pattern, options, {
        listeners,
        client: this,
        core: this.#core,
        query: (request) => this.#query({ type: 'history', ...request }),
        isForApplication: (message) => this.#isForApplication(message),
        onActive: () => {
          this.#startingPatterns--;
          this.#settleReadyWaiters();
        },
      });
    });
  }

  /**
   * Publishes a JSON value or bytes, and resolves once enough nodes have stored the message (their option `acks`).
   * While the client is offline, the message waits in memory until `publishDeadlineMs`, or in the `outbox`.
   *
   * The promise rejects with a `HalodError`. The code `unknown` means that the message may or may not be stored. Any
   * other code means that it is not stored.
   * @example
   * ```ts
   * const { id } = await client.publish('room:1', { text: 'Helo' });
   * await client.publish('room:1', { text: 'Hello' }, { replaces: id });
   * ```
   */
  publish<C extends string, End extends EndOption = undefined, Key extends KeyOption = undefined>(
    channel: C,
    data: DataArgument<C, 'input', End, Key>,
    options: OptionsArgument<PublishOptions, End, Key> = {},
  ): Promise<PublishedResult> {
    return new Promise((resolve, reject) => {
      checkOptions(options, PUBLISH_OPTIONS);
      const item = itemOf(channel, data, options, this.#core.sender.messageSize);
      let { ownId } = options as OwnPublishOptions;
      if (options.echo === false) {
        ownId ??= this.#runtime.ports.random.name(OWN_ID_BYTES);
        remember(this.#noEchoIds, `${item.id ?? ownId}\n${channel}`, true, CLIENT_LIMITS.unechoedMax);
      }
      const done: PublishDone = (outcome) => ('error' in outcome ? reject(asError(outcome.error)) : resolve(outcome));
      if (this.#outbox && options.keep !== false && !this.#core.isClosed) {
        ownId ??= this.#runtime.ports.random.name(OWN_ID_BYTES);
        const key = saveMessage(this.#options, this.#core, item, ownId, Date.now());
        this.#outbox.then((add) => add(key, done), reject);
      } else this.#runtime.run((now) => this.#core.publish(item, done, now, ownId));
    });
  }

  /**
   * Reads a page of a channel's history, by default the newest 100 messages. The call fails after 10 s without a
   * connection, or after 90 s without an answer.
   */
  async history<D = unknown, C extends string = string>(
    channel: C,
    options: HistoryOptions = {},
  ): Promise<History<ReceivedData<C, D>>> {
    checkOptions(options, ['after', 'before', 'limit', 'writer']);
    checkChannel(channel);
    return this.#query({ type: 'history', channel, ...options });
  }

  /** Asks who is subscribed to the channel with `presence` at this moment. */
  async presence(channel: string): Promise<Presence> {
    checkChannel(channel);
    const presence: Presence = await this.#query({ type: 'presence', channel });
    return { ...presence, members: presence.members.map(withStates) };
  }

  /**
   * Opens a byte stream to the service that the nodes know by this name (`--socket`). The stream survives reconnects,
   * delivers each byte once and in order, and is closed with the client.
   */
  openSocket(name: string): ByteSocket {
    return openSocket(name, this.#socketHost);
  }

  /**
   * Returns the client's position in each channel, as a JSON value. Pass it to `connect` as the option `state` after a
   * reload or a login. The new client continues after the last messages that your code has received. Patterns are not
   * included.
   */
  exportState(): ExportedState {
    const { version, channels } = this.#core.readers.export();
    const subscribed = [...this.#ended, ...this.#channels].map(([channel, shared]) => [channel, shared.export()]);
    return { version, channels: { ...channels, ...Object.fromEntries(subscribed) } };
  }

  /**
   * Closes the connection and all subscriptions. Unanswered publishes are rejected, so await them first. Messages in
   * the `outbox` stay saved.
   */
  async close(): Promise<void> {
    this.#core.close();
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #query<A>(request: QueryRequest): Promise<A> {
    return new Promise((resolve, reject) => {
      const done: QueryDone = (answer) => {
        if ('error' in answer) return reject(asError(answer.error));
        const { type: _, ref: _ref, ...rest } = answer;
        resolve(rest as A);
      };
      this.#runtime.run((now) => this.#core.query(request, done, now));
    });
  }

  #deliver(channel: string, message: WireMessage): void {
    const shared = this.#channels.get(channel);
    const isOwn = this.#core.readers.get(channel)?.isOwn || this.#core.readers.chosen.has(channel);
    if (isOwn && !message.delete && this.#isForApplication(message)) this.#emitOwn(message as WireMessage<T>, shared);
    shared?.deliver(message);
  }

  /** Passes a message of the user's own or a chosen channel to the client's listeners, or buffers it for the first one. */
  #emitOwn(message: WireMessage<T>, shared: SharedChannel | undefined): void {
    if (message.replaces) {
      const edit = { ...message, id: message.replaces };
      this.#ownChannelBuffer = this.#ownChannelBuffer?.map((buffered) => withEdit(buffered, edit));
      return void this.emit('edited', edit);
    }
    this.#hasOwnPosition = true;
    this.emit('message', message);
    // stop buffering if no listener is likely to come: a subscription reads the channel, or the buffer is full
    if (shared) this.#ownChannelBuffer = undefined;
    this.#ownChannelBuffer?.push(message);
    if (this.#ownChannelBuffer?.length !== CLIENT_LIMITS.deferredMax) return;
    this.#ownChannelBuffer = undefined;
    warnUnheard(gapError({ channel: message.channel, reason: 'overflow', position: message.position }));
  }

  #isForApplication(message: WireMessage): boolean {
    if (isRemoval(message) || message.repeats) return false;
    const hasNoEchoId = this.#noEchoIds.size > 0 && this.#noEchoIds.has(`${message.id}\n${message.channel}`);
    // ids are unique only for each user
    return !(hasNoEchoId && message.user === this.user);
  }

  #onGap(gap: ClientGap, before: After): void {
    const shared = this.#channels.get(gap.channel);
    shared?.onGap(gap, before);
    const hasGapListener = this.emit('gap', gap);
    // a channel without subscriptions is the user's own, or a chosen one
    if (!hasGapListener && !shared && this.hasListener('message')) warnUnheard(gapError(gap));
  }

  #checkConnection({ hasNetworkChanged }: { hasNetworkChanged: boolean }): void {
    this.#runtime.run((now) => this.#core.manager.check(hasNetworkChanged, now));
  }

  #onState(state: ClientState): void {
    if (state.state === 'connected') this.#warnOfIgnoredUser();
    if (state.state === 'closed') {
      this.#stopWatching();
      this.#runtime.stop();
    }
    const isReported = this.emit('state', state) || this.#readyWaiters.length > 0;
    if (state.state === 'closed' && state.error && !isReported) warnUnheard(asError(state.error));
    if (state.state === 'connecting' && this.user !== undefined) this.#wasOffline = true;
    this.#settleReadyWaiters();
  }

  #onRefreshed(): void {
    this.#wasOffline = false;
    this.emit('refreshed' as never, undefined as never);
  }

  /** Without this warning, an app's test that "Bob cannot read this channel" could pass only because the client is anonymous. */
  #warnOfIgnoredUser(): void {
    const { user } = this.#options;
    if (!user || user === this.user || this.#hasWarnedOfUser) return;
    this.#hasWarnedOfUser = true;
    const actual = JSON.stringify(this.user) ?? 'anonymous';
    console.warn(
      'halod: %s',
      `the node ignores the option user (${JSON.stringify(user)}), and this client is ${actual}; log in with a token or a cookie, in Node with the option headers`,
    );
  }

  /** Loads code on demand, and reports only the first failure. */
  #load<P>(importPart: () => Promise<P>, isWanted = () => true): Promise<P> {
    return load(importPart, (failures, error) => {
      if (failures === 0) this.#report(error);
      return isWanted() && !this.#core.isClosed;
    });
  }

  #report(error: Error, warn = warnUnheard): void {
    if (!this.emit('error', error)) warn(error);
  }

  #membersFor(presence: SubscribeOptions['presence'], now: number): ChannelMembers | null {
    if (!presence) return null;
    if (presence !== true) checkState(presence);
    return this.#core.readers.newMembers(presence === true ? undefined : presence, now);
  }

  #setPresence(channel: string, changes: object): void {
    const state = { ...(this.#core.readers.membersOf(channel)?.state as PresenceState | undefined), ...changes };
    checkState(state);
    this.#runtime.run((now) => this.#core.readers.setState(channel, state, now));
  }

  #stopReading(channel: string): void {
    this.#runtime.run(() => this.#core.readers.unsubscribe(channel));
    this.#channels.delete(channel);
    this.#settleReadyWaiters();
  }

  /** `isRemoved`: the server has taken the user out of a chosen channel, which is an error only for its subscriptions. */
  #onSubscriptionEnd(channel: string, error: ErrorBody | undefined, isRemoved?: boolean): void {
    const shared = this.#channels.get(channel);
    const failure = error && asError(error);
    const isOpen = this.state.state !== 'closed';
    if (shared) {
      this.#channels.delete(channel);
      remember(this.#ended, channel, shared, PUBLIC_LIMITS.channelsPerSession);
      // `aborted` means that the publisher ended the channel with an error
      const hasChannelEnded = isOpen && (!error || error.code === 'aborted');
      shared.end(failure, { hasChannelEnded, isReported: isRemoved || !isOpen || this.hasListener('error') });
    }
    if (isOpen && failure && !isRemoved) this.emit('error', failure);
    this.#settleReadyWaiters();
  }

  #settleReadyWaiters(): void {
    const { state } = this;
    if (state.state === 'closed') {
      const error = state.error ? asError(state.error) : new HalodError('bad-request', state.reason);
      for (const { reject } of this.#readyWaiters.splice(0)) reject(error);
      return;
    }
    if (this.#startingPatterns > 0 || !this.#core.isFullySubscribed) return;
    if ([...this.#channels.values()].some(({ isActive }) => !isActive)) return;
    for (const { resolve } of this.#readyWaiters.splice(0)) resolve();
  }
}

function asError({ code, message, subcode }: ErrorBody): HalodError {
  return withSubcode(subcode, new HalodError(code, message));
}
