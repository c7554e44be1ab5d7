/** The client for applications: promises, events and iterators on top of the core. */
/// <reference lib="esnext.disposable" preserve="true" />

import { type ErrorBody, HalodError } from '../base/errors.js';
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
import { ChannelMembers } from './core/channel-members.js';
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
import type { Subscribed, Subscription } from './subscription.js';
import { loaderOf, TransportSelector } from './transports/transport-selector.js';

/** `T` is the type of the data in the user's own channel. */
export interface ClientEvents<T = unknown> {
  /** A message in the user's own channel, `@<user>`. */
  message: WireMessage<T>;
  /** A message in the user's own channel was edited, as for a subscription. */
  edited: WireMessage<T>;
  state: ClientState;
  /** A gap in any channel. */
  gap: ClientGap;
  /** A subscription to any channel has become active, for the first time or again. */
  subscribed: Subscribed;
  /** The outbox has read its storage for the first time, even if that is empty, or the client's `pending` has changed. */
  pending: readonly PendingMessage[];
  /** A message has left the outbox with an error. An earlier page may have published it. */
  unsent: Unsent;
  /**
   * An error that does not end the client; logged as a warning if there is no listener. A fatal error comes with the
   * state `closed`.
   */
  error: Error;
}

const OWN_ID_BYTES = 12;

export class Client<T = unknown> extends Emitter<ClientEvents<T>> {
  /**
   * With the option `outbox`: this user's messages that are not stored yet, from all tabs, the oldest first. It is empty until
   * the first `pending` event, and has a new message only after `publish` has returned.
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
  #hasWarnedOfUser = false;

  constructor(platform: Platform, urls: string | readonly string[], options: ClientOptions = {}) {
    super();
    checkOptions(options, CONNECT_OPTIONS);
    this.#options = options;
    const { user = '', token, getToken, apiKey, headers, state } = options;
    if (headers) checkHeaders(headers);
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
      readerOf: (channel) => this.#core.readers.get(channel),
    });
    this.#runtime = new Runtime(transports, getToken, (error) => this.#report(error));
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
          this.#settleReadyWaiters();
        },
        onMembers: (channel, change) => {
          this.#channels.get(channel)?.onMembers(change, this.#core.readers.membersOf(channel)!.presence);
        },
        onSubscriptionEnd: (channel, error) => this.#onSubscriptionEnd(channel, error),
        onProblem: (error) => this.#report(asError(error)),
      },
      state,
    );
    this.#stopWatching = platform.watch((hasNetworkChanged) => this.#checkConnection({ hasNetworkChanged }));
    this.#runtime.start(this.#core);
    // that is `localStorage` in an Android WebView that has not enabled it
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

  get state(): ClientState {
    return this.#core.state;
  }

  /** The user of this client; undefined if it is anonymous, or if the node has not yet said which user the token names. */
  get user(): string | undefined {
    return this.#core.readers.own?.channel.slice(1);
  }

  /**
   * Resolves once all subscriptions are active, so that they have their `state` and get every later message. With
   * `timeoutMs`, it rejects after that time and says what it was waiting for, but the client keeps trying.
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

  /** Replaces the connection without losing a message. Browsers report a change of network by themselves, but React Native does not. */
  networkChanged(): void {
    this.#checkConnection({ hasNetworkChanged: true });
  }

  /** Reads all channels that match. An invalid pattern or position fails the subscription. */
  subscribe<D = unknown, const P extends ChannelPattern = ChannelPattern>(
    pattern: P,
    options?: PatternOptions,
  ): ForPattern<P, PatternSubscription<ReceivedFrom<P, D>, ReceivedFrom<P>>>;
  /**
   * You can subscribe to a channel several times. Each subscription gets every message, but the client reads the
   * channel once. The type of its data comes from `Register`, or from `D`.
   * @throws HalodError if the channel or `after` is not valid
   */
  subscribe<D = unknown, C extends string = string>(
    channel: C,
    options?: SubscribeOptions,
  ): Subscription<ReceivedData<C, D>, ReceivedData<C>, SentData<C, 'input', D>>;
  /** The same. The compiler needs an overload without `D` to call the method on a `Client | Node`. */
  subscribe(channel: string, options?: SubscribeOptions): Subscription;
  subscribe(channel: string | ChannelPattern, options: SubscribeOptions = {}): Subscription | PatternSubscription {
    if (typeof channel === 'object' && channel) return this.#subscribeToPattern(channel, options);
    checkChannel(channel);
    hintAtPatterns(channel);
    checkOptions(options, ['after', 'last', 'presence', 'state']);
    const after = options.last === undefined ? options.after : startWithLast(options.last);
    let shared = this.#channels.get(channel);
    // the user's own channel may already be read for the `message` listeners, whose position must not move
    const isIndependent = this.#hasOwnPosition && channel[0] === '@';
    if (!shared) {
      const start = isIndependent ? undefined : after;
      this.#runtime.run((now) => this.#core.subscribe(channel, start, membersFor(options.presence, now)));
      shared = new SharedChannel(channel, {
        client: this,
        core: this.#core,
        stopReading: () => this.#stopReading(channel),
        setPresence: (state) => this.#setPresence(channel, state),
        listensToGaps: () => this.hasListener('gap'),
        isForApplication: (message) => this.#isForApplication(message),
        emitGap: (gap) => this.emit('gap', gap),
        load: (importPart, isWanted) => this.#load(importPart, isWanted),
        onActive: () => this.#settleReadyWaiters(),
      });
      this.#channels.set(channel, shared);
    } else if (options.presence) this.#setPresence(channel, options.presence === true ? {} : options.presence);
    return shared.subscribe(after, { isIndependent, wantsState: options.state });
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
   * Resolves once enough nodes have stored the message (their option `acks`). Rejects with a HalodError: `unknown` if the message
   * may or may not be stored, any other code if it is not stored.
   */
  publish<C extends string, End extends EndOption = undefined, Key extends KeyOption = undefined>(
    channel: C,
    data: DataArgument<C, 'input', End, Key>,
    options: OptionsArgument<PublishOptions, End, Key> = {},
  ): Promise<PublishedResult> {
    return new Promise((resolve, reject) => {
      checkOptions(options, PUBLISH_OPTIONS);
      const item = itemOf(channel, data, options);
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

  async history<D = unknown, C extends string = string>(
    channel: C,
    options: HistoryOptions = {},
  ): Promise<History<ReceivedData<C, D>>> {
    checkOptions(options, ['after', 'before', 'limit']);
    checkChannel(channel);
    return this.#query({ type: 'history', channel, ...options });
  }

  async presence(channel: string): Promise<Presence> {
    checkChannel(channel);
    return this.#query({ type: 'presence', channel });
  }

  /**
   * Opens a byte stream to the service that the nodes know by this name (`--socket`). The stream survives reconnects,
   * delivers each byte once and in order, and is closed with the client.
   */
  openSocket(name: string): ByteSocket {
    return openSocket(name, this.#socketHost);
  }

  /**
   * Returns the state for `connect(urls, { state })` in the next process. That client continues after the last messages that the
   * application has received, and repeats none.
   */
  exportState(): ExportedState {
    const { version, channels } = this.#core.readers.export();
    const subscribed = [...this.#ended, ...this.#channels].map(([channel, shared]) => [channel, shared.export()]);
    return { version, channels: { ...channels, ...Object.fromEntries(subscribed) } };
  }

  /** Unanswered publishes are rejected, so await them first. */
  async close(): Promise<void> {
    this.#core.close();
  }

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
    const isOwn = this.#core.readers.get(channel)?.isOwn;
    if (isOwn && !message.delete && this.#isForApplication(message)) this.#emitOwn(message as WireMessage<T>, shared);
    shared?.deliver(message);
  }

  /** Passes a message of the user's own channel to the client's listeners, or buffers it for the first one. */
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
    // a channel without subscriptions is the user's own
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
    this.#settleReadyWaiters();
  }

  /** Without this warning, a test that a user may not read a channel would pass only because the client is anonymous. */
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

  #report(error: Error): void {
    if (!this.emit('error', error)) warnUnheard(error);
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

  #onSubscriptionEnd(channel: string, error: ErrorBody | undefined): void {
    const shared = this.#channels.get(channel);
    const failure = error && asError(error);
    const isOpen = this.state.state !== 'closed';
    if (shared) {
      this.#channels.delete(channel);
      remember(this.#ended, channel, shared, PUBLIC_LIMITS.channelsPerSession);
      // `aborted` means that the publisher ended the channel with an error
      const hasChannelEnded = isOpen && (!error || error.code === 'aborted');
      shared.end(failure, { hasChannelEnded, isReported: !isOpen || this.hasListener('error') });
    }
    if (isOpen && failure) this.emit('error', failure);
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

function membersFor(presence: SubscribeOptions['presence'], now: number): ChannelMembers | null {
  if (!presence) return null;
  if (presence !== true) checkState(presence);
  return new ChannelMembers(presence === true ? undefined : presence, now);
}

function asError({ code, message }: ErrorBody): HalodError {
  return new HalodError(code, message);
}
