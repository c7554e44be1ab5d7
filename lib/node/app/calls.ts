/** The methods that a node offers to the app in whose process it runs. */

import { EventEmitter } from 'node:events';
import type { WritableStream } from 'node:stream/web';
import { plainError } from '../../base/error-meanings.js';
import { HalodError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { warnOfMisspellings } from '../../base/misspelling.js';
import type { NodeOptions } from '../../config/options.js';
import type { RevocationResult } from '../../core/clients/access/spread.js';
import type { Core } from '../../core/core.js';
import { historyAnswer } from '../../core/delivery/history/history-answer.js';
import type { NodeState } from '../../core/host/ports.js';
import type { Consumer } from '../../reader/consumer.js';
import type {
  DataArgument,
  EndOption,
  KeyOption,
  OptionsArgument,
  ReceivedData,
  ReceivedFrom,
  SentData,
} from '../../wire/channel-types.js';
import { checkMessageCount, wireMessageOf } from '../../wire/client/codec-json.js';
import type { ConsumeOptions, GroupChannels, MessageOnlyHandler, WorkHandler } from '../../wire/client/groups.js';
import type {
  ChannelInfo,
  ChannelList,
  ChannelListOptions,
  Explanation,
  UserInfo,
  UserList,
  UserListOptions,
} from '../../wire/client/inspection.js';
import { checkPattern, hintAtPatterns, warnOfIgnoredOptions } from '../../wire/client/pattern-pages.js';
import type { After, PublishedResult, PublishOutcome, WireMessage } from '../../wire/messages.js';
import { checkChannel, checkId, checkUser } from '../../wire/names.js';
import { historyPlace, parseAfter, startWithLast } from '../../wire/position/after.js';
import { parsePlace } from '../../wire/position/pattern-position.js';
import type {
  ChannelPattern,
  ForPattern,
  History,
  HistoryOptions,
  PatternOptions,
  Presence,
  StartOptions,
} from '../../wire/queries.js';
import { ChannelWriter, type WritableOptions } from '../../writer/channel-writer.js';
import type { KickOptions, RevokeOptions, RevokeResult, Revoker } from '../access/auth/revoker.js';
import { CALL_BYTES, CallMemory } from '../access/limits/call-memory.js';
import { readHistory, readPresence, readState } from '../process/core-queries.js';
import { type NodeEvents, PRESENCE_EVENTS } from '../process/events.js';
import { type GroupContext, GroupService } from '../services/groups/group-service.js';
import { Inspector, type InspectorContext } from '../services/inspection/inspector.js';
import type { PatternContext } from '../services/patterns/pages.js';
import {
  ALL_MESSAGES,
  type AppPublishOptions,
  deleteMessages,
  draftOf,
  type PublishContext,
  publish,
} from '../services/publish.js';
import { AppWriterLink, type WriterContext } from './app-link.js';
import { EventStream } from './event-stream.js';
import { OpenStreams } from './open-streams.js';
import { AppPatternSubscription } from './pattern-subscription.js';
import { AppSubscription, type SubscriptionContext } from './subscription.js';

/** How long a call waits for the node to serve. */
const START_WAIT_MS = 10_000;

export interface AppContext
  extends PublishContext,
    WriterContext,
    SubscriptionContext,
    PatternContext,
    GroupContext,
    InspectorContext {
  readonly revoker: Revoker;
}

export abstract class AppCalls extends EventEmitter<NodeEvents> {
  protected readonly groupService = new GroupService(() => this.context);
  /** @internal */
  readonly openStreams: OpenStreams = new OpenStreams(new Promise((resolve) => this.once('closed', resolve)));
  readonly #subscriptions = new Set<AppSubscription>();
  readonly #patternSubscriptions = new Set<Pick<AppPatternSubscription, 'close'>>();
  readonly #eventStreams = new Set<EventStream>();
  /** The calls that wait for the node to serve, the oldest first. */
  readonly #earlyCalls = new Set<(error?: HalodError) => void>();
  readonly #earlyMemory = new CallMemory();
  #closedError: HalodError | null = null;
  #hasServed = false;
  #haveSubscriptionsEnded = false;
  #wantsPresence = false;
  #presenceObservedCore: Core | null = null;

  constructor() {
    super();
    this.on('state', (state) => {
      if (state !== 'serving') return this.#closeEventStreams();
      this.#hasServed = true;
      for (const settle of this.#earlyCalls) settle();
      for (const subscription of this.#subscriptions) subscription.attach();
    });
    this.once('closed', () => this.endCalls());
    // a route that streams a subscription would keep the app's server from closing
    void this.openStreams.handedOver.then(() => this.#endSubscriptions());
    // presence costs memory, so it is only tracked if the app listens for its events
    (this as EventEmitter).on('newListener', (event) => {
      if (!PRESENCE_EVENTS.includes(event)) return;
      this.#wantsPresence = true;
      if (this.#hasServed) this.#observePresence();
    });
    this.on('state', () => this.#observePresence());
  }

  /** Rejects waiting and later calls, and closes the subscriptions. @internal */
  protected endCalls(): void {
    this.#closedError = new HalodError('draining', this.stopReason);
    for (const settle of this.#earlyCalls) settle(this.#closedError);
    this.#endSubscriptions();
  }

  #endSubscriptions(): void {
    this.#haveSubscriptionsEnded = true;
    for (const subscription of [...this.#subscriptions, ...this.#patternSubscriptions]) subscription.close();
    this.#closeEventStreams();
  }

  #closeEventStreams(): void {
    for (const stream of this.#eventStreams) stream.close();
  }

  /** Calls wait for this, because an app may call the node before its server listens. `bytes`: the size of the call's data. */
  #ready(bytes = 0): Promise<void> {
    if (this.#closedError !== null) return Promise.reject(this.#closedError);
    if (this.#hasServed) return Promise.resolve();
    const starting = (): HalodError => new HalodError('starting', `this node waits for ${this.awaited}`);
    if (!this.#earlyMemory.tryBegin(bytes)) return Promise.reject(starting());
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => settle(starting()), START_WAIT_MS);
      const settle = (error?: HalodError): void => {
        clearTimeout(timer);
        this.#earlyCalls.delete(settle);
        this.#earlyMemory.end(bytes);
        if (error === undefined) resolve();
        else reject(error);
      };
      this.#earlyCalls.add(settle);
    });
  }

  #hasRoomFor(bytes: number): boolean {
    return !this.#hasServed || this.context.ownPublishes.memory.admits(bytes);
  }

  #observePresence(): void {
    const { core, now } = this.context;
    // a node that had to start again has a new core
    if (!this.#wantsPresence || core === this.#presenceObservedCore) return;
    this.#presenceObservedCore = core;
    // listeners may call the core, but not from within its callbacks
    core.observePresence(
      (event, slot) => void setImmediate(() => (this as EventEmitter).emit(event.type, event, slot)),
      now(),
      (snapshot) => void setImmediate(() => this.emit('snapshot', snapshot)),
    );
  }

  protected abstract get context(): AppContext;
  abstract readonly options: NodeOptions;
  abstract get state(): NodeState;
  /** What a node that does not serve yet is waiting for. @internal */
  protected abstract get awaited(): string;
  /** @internal */
  protected abstract get stopReason(): string;
  /** @internal */
  protected abstract addWorker(group: string, create: () => Consumer): Consumer;

  /**
   * Publishes a JSON value or bytes, and resolves once enough nodes have stored the message (the option `acks`). The
   * node retries for up to 30 s.
   * @example
   * ```ts
   * await node.publish('orders', { state: 'paid' }, { id: 'order-17:paid' });
   * ```
   */
  async publish<C extends string, End extends EndOption = undefined, Key extends KeyOption = undefined>(
    channel: C,
    data: DataArgument<C, 'output', End, Key>,
    options: OptionsArgument<AppPublishOptions, End, Key> = {},
  ): Promise<PublishedResult> {
    const draft = draftOf(channel, data, options, this.options.messageSize);
    if (!this.#hasRoomFor(draft.data.length)) throw this.context.intake.refusal();
    await this.#ready(draft.data.length);
    return publish(this.context, draft);
  }

  /**
   * Publishes the same message to up to 1,000 channels. It resolves with a result or an `{ error }` for each channel.
   * @throws HalodError if the message is not valid
   */
  async publishToMany<C extends string, End extends EndOption = undefined, Key extends KeyOption = undefined>(
    channels: readonly C[],
    data: DataArgument<C, 'output', End, Key>,
    options: OptionsArgument<AppPublishOptions, End, Key> = {},
  ): Promise<PublishOutcome[]> {
    if (!Array.isArray(channels)) throw new HalodError('bad-request', 'channels must be a list of names');
    checkMessageCount(channels.length);
    if (channels.length === 0) return [];
    // `any` stands in for the channels, each of which is checked later, so that a bad name fails alone
    const draft = draftOf('any', data, options, this.options.messageSize);
    const bytes = channels.length * (draft.data.length + CALL_BYTES);
    if (!this.#hasRoomFor(bytes)) return Array(channels.length).fill({ error: this.context.intake.refusal().toBody() });
    const names = [...channels];
    await this.#ready(bytes);
    const publishTo = async (channel: string): Promise<PublishedResult> => {
      checkChannel(channel);
      return publish(this.context, { ...draft, channel });
    };
    return Promise.all(names.map((name) => publishTo(name).catch((error: HalodError) => ({ error: error.toBody() }))));
  }

  /**
   * Returns a stream that publishes its chunks. Text or bytes that arrive together share a message. Closing the stream
   * ends the channel and its subscriptions. If the stream is aborted or this process dies, subscribers receive an error.
   * If a user stops the stream, it fails with `ended`.
   * @throws HalodError `bad-channel`, `bad-request`
   * @example
   * ```ts
   * const writer = node.writable('answer:1').getWriter();
   * for (const word of ['Hello', ' world']) await writer.write(word);
   * await writer.close();
   * ```
   */
  writable<C extends string>(channel: C, options: WritableOptions = {}): WritableStream<SentData<C, 'output'>> {
    checkChannel(channel);
    const as = checkUser(options.as ?? '');
    return this.openStreams.create(
      new ChannelWriter(channel, new AppWriterLink(() => this.#ready().then(() => this.context), channel, as)),
    );
  }

  /** Reads a page of a channel's history, by default the newest 100 messages. */
  async history<D = unknown, C extends string = string>(
    channel: C,
    { limit = LIMITS.historyMessagesDefault, ...afterOrBefore }: HistoryOptions = {},
  ): Promise<History<ReceivedData<C, D>>> {
    warnOfMisspellings(Object.keys(afterOrBefore), ['after', 'before', 'limit']);
    checkChannel(channel);
    if (!Number.isInteger(limit) || limit < 1)
      throw new HalodError('bad-request', 'limit must be a whole number from 1');
    checkPositionTypes(afterOrBefore.after, afterOrBefore.before);
    const count = Math.min(limit, LIMITS.historyMessagesMax);
    await this.#ready();
    const result = await readHistory(this.context, channel, historyPlace(afterOrBefore), count);
    return historyAnswer(result, (entry) => wireMessageOf(entry) as WireMessage<D>);
  }

  /** Reads the value of each key of the channel. */
  async channelState<D = unknown, C extends string = string>(channel: C): Promise<Map<string, ReceivedData<C, D>>> {
    checkChannel(channel);
    await this.#ready();
    const { entries } = await readState(this.context, channel);
    return new Map(entries.map((entry) => [entry.key!, wireMessageOf(entry).data as D]));
  }

  /**
   * Deletes a message on all nodes and on disk. Subscribers receive the event `deleted`. With `as`, it deletes the
   * message only if it is that user's. Without `as`, it fails if several senders have a message with this id.
   */
  deleteMessage(channel: string, id: string, options?: { readonly as?: string }): Promise<void>;
  async deleteMessage(channel: string, id: string, ...extra: unknown[]): Promise<void> {
    const [options] = extra;
    const hasSender = extra.length === 1 && Object.keys(options ?? {}).join() === 'as';
    if (!hasSender) refuseExtra(extra, 'deleteMessage takes only a channel, an id and { as: user }');
    // an `as` that is undefined must not widen the deletion
    const as = hasSender ? ((options as { as?: string }).as ?? '') : undefined;
    // a caller without types may pass null, which means `ALL_MESSAGES`
    checkId(id);
    await this.#ready();
    await deleteMessages(this.context, channel, id, { as });
  }

  /** Deletes all messages and keys of the channel. It refuses a second argument, such as the id of a message. */
  deleteHistory(channel: string): Promise<void>;
  async deleteHistory(channel: string, ...extra: unknown[]): Promise<void> {
    refuseExtra(extra, 'deleteHistory takes only a channel, and deletes all its messages; for one, call deleteMessage');
    await this.#ready();
    await deleteMessages(this.context, channel, ALL_MESSAGES);
  }

  /** Asks who is subscribed to the channel at this moment, on all nodes. */
  async presence(channel: string): Promise<Presence> {
    checkChannel(channel);
    await this.#ready();
    return readPresence(this.context, channel, 'app');
  }

  /**
   * Subscribes to all channels whose names match a pattern. Each message arrives once and in its channel's order.
   * @throws HalodError `bad-channel`, `bad-position`
   */
  subscribe<D = unknown, const P extends ChannelPattern = ChannelPattern>(
    pattern: P,
    options?: PatternOptions & Pick<StartOptions, 'signal'>,
  ): ForPattern<P, AppPatternSubscription<ReceivedFrom<P, D>, ReceivedFrom<P>>>;
  /**
   * Subscribes to one channel. Each message arrives once and in order, whichever node it was published at. Every
   * process that subscribes receives every message; use `consume` to share them. The type of the data comes from
   * `Register`, or from `D`.
   * @throws HalodError `bad-channel`, `bad-position`
   * @example
   * ```ts
   * const orders = node.subscribe<{ total: number }>('orders', { after: 'start' });
   * for await (const { data } of orders) console.log(data.total);
   * ```
   */
  subscribe<D = unknown, C extends string = string>(
    channel: C,
    options?: StartOptions,
  ): AppSubscription<ReceivedData<C, D>, ReceivedData<C>>;
  /** The same. The compiler needs an overload without `D` to call the method on a `Client | Node`. @internal */
  subscribe(channel: string, options?: Omit<StartOptions, 'signal'>): AppSubscription;
  subscribe<D>(channel: string | ChannelPattern, options: StartOptions = {}) {
    if (typeof channel === 'object' && channel !== null) return this.#subscribeToPattern<D>(channel, options);
    warnOfMisspellings(Object.keys(options), ['after', 'last', 'state', 'signal']);
    const subscription = new AppSubscription<D>(
      channel,
      checkedStart(channel, options),
      () => this.context,
      (closed) => this.#subscriptions.delete(closed),
      options,
    );
    this.#subscriptions.add(subscription);
    if (this.#closeWith(options.signal, subscription) && this.#hasServed) subscription.attach();
    return subscription;
  }

  /** Closes the subscription when the signal aborts. Returns false if that has happened, or the node has closed. */
  #closeWith(signal: AbortSignal | undefined, subscription: EventEmitter & { close(): void }): boolean {
    const close = (): void => subscription.close();
    if (this.#haveSubscriptionsEnded || signal?.aborted) {
      // the caller must have time to listen for the end
      setImmediate(close);
      return false;
    }
    signal?.addEventListener('abort', close);
    subscription.once('close', () => signal?.removeEventListener('abort', close));
    return true;
  }

  /** The body of `toEventStream`. @throws HalodError `bad-channel`, `bad-position` @internal */
  eventStream(channel: string, options: StartOptions, signals: readonly AbortSignal[]): EventStream['body'] {
    const whenServing = async (): Promise<AppContext> => {
      await this.#ready();
      if (this.state !== 'serving') throw plainError(this.state === 'joining' ? 'starting' : 'draining');
      return this.context;
    };
    const host = { whenServing, open: this.#eventStreams };
    return new EventStream(channel, checkedStart(channel, options), signals, host).body;
  }

  /**
   * Starts a worker that shares the messages of some channels with the other workers of the group `name`. It creates
   * the group if necessary. Each message is delivered at least once, so make the handler idempotent.
   * @example
   * ```ts
   * const worker = node.consume('billing', { match: 'order:*' }, async (message) => {
   *   console.log(message.channel, message.data);
   * });
   * await worker.ready();
   * ```
   */
  consume<D = unknown, const R extends GroupChannels = GroupChannels>(
    name: string,
    reads: R,
    handler: WorkHandler<ReceivedFrom<R, D>> | MessageOnlyHandler<ReceivedFrom<R, D>>,
    options: ConsumeOptions = {},
  ): Consumer {
    return this.addWorker(name, () => this.groupService.consume(name, reads, handler, options, () => this.#ready()));
  }

  #subscribeToPattern<D>(pattern: ChannelPattern, { signal, ...options }: StartOptions): AppPatternSubscription<D> {
    const { match } = pattern;
    warnOfIgnoredOptions(pattern, options);
    checkPattern(match);
    const { after = 'now' } = options;
    if (after !== 'now' && after !== 'start') parsePlace(after); // throws if it is invalid
    const subscription = new AppPatternSubscription<D>(match, options, () => this.#ready().then(() => this.context));
    this.#patternSubscriptions.add(subscription);
    this.#closeWith(signal, subscription);
    return subscription.once('close', () => this.#patternSubscriptions.delete(subscription));
  }

  /** Lists the channels of the whole cluster. */
  async channels(options: ChannelListOptions = {}): Promise<ChannelList> {
    return (await this.#inspector()).channels(options);
  }

  /** Returns a channel's statistics, its readers, its retention and the nodes that store it. */
  async channelInfo(channel: string): Promise<ChannelInfo> {
    return (await this.#inspector()).channel(channel);
  }

  /** Lists the users who are connected to any node, and their latest problems. */
  async users(options: UserListOptions = {}): Promise<UserList> {
    return (await this.#inspector()).users(options);
  }

  /** Returns a user's connections, and the latest refusals, gaps and disconnects. */
  async userInfo(user: string): Promise<UserInfo> {
    return (await this.#inspector()).user(user);
  }

  /** Explains why the user does or does not receive the messages of the channel. */
  async why(user: string, channel: string): Promise<Explanation> {
    return (await this.#inspector()).why(user, channel);
  }

  async #inspector(): Promise<Inspector> {
    await this.#ready();
    return new Inspector(this.context);
  }

  /**
   * Ends all connections of a user, on all nodes. The user's clients become `closed`, but a new client may connect at
   * once.
   */
  disconnect(user: string): Promise<RevocationResult>;
  async disconnect(user: string, ...extra: unknown[]): Promise<RevocationResult> {
    refuseExtra(extra, 'disconnect takes only a user, and ends all their connections; for one channel, call kick');
    await this.#ready();
    return this.context.revoker.disconnect(user);
  }

  /**
   * Asks `subscriptions` and `authorize` again about a user, on all nodes. Adds the newly chosen channels, and ends the
   * subscriptions that are no longer chosen or allowed. Once it resolves with `missing: 0`, the answers are in effect.
   * While your app fails, the user keeps its access, and the nodes keep asking.
   */
  async refresh(user: string): Promise<RevocationResult> {
    await this.#ready();
    return this.context.revoker.refresh(user);
  }

  /**
   * Call it after a logout. Every node runs `authenticate`, or asks the auth URL, again for each of the user's connections.
   * Those whose session has ended are closed, and the others go on undisturbed. It does not affect clients with a token.
   */
  async reauthenticate(user: string): Promise<RevocationResult> {
    await this.#ready();
    return this.context.revoker.reauthenticate(user);
  }

  /** Ends a user's access to a channel, on all nodes, until a later token or `authorize` allows it again. */
  async kick(user: string, channel: string, options?: KickOptions): Promise<RevocationResult> {
    await this.#ready();
    return this.context.revoker.kick(user, channel, options);
  }

  /** Makes tokens invalid on all nodes, and ends the connections that use them. */
  revoke(tokens: RevokeOptions): Promise<RevokeResult>;
  async revoke(tokens: RevokeOptions, ...extra: unknown[]): Promise<RevokeResult> {
    refuseExtra(extra, 'revoke takes only one object, with id, user or before');
    await this.#ready();
    return this.context.revoker.revoke(tokens);
  }
}

/**
 * For the calls that destroy something. Their caller expects a further argument to narrow the call, even if its variable
 * happens to be undefined. Only the index and the collection that `forEach` and `map` pass mean nothing.
 */
function refuseExtra(extra: readonly unknown[], message: string): void {
  const [, collection] = extra;
  if (extra.length === 0 || (extra.length === 2 && (Array.isArray(collection) || collection instanceof Set))) return;
  throw new HalodError('bad-request', message);
}

/** Checks the channel and the start of a subscription, and returns the start. */
function checkedStart(channel: string, { last, after = 'now' }: StartOptions): After {
  checkChannel(channel);
  hintAtPatterns(channel);
  const start = last === undefined ? after : startWithLast(last);
  checkPositionTypes(start);
  parseAfter(start); // throws if it is invalid
  return start;
}

/** The core validates the content of a position, but assumes that it is a string. */
function checkPositionTypes(...positions: unknown[]): void {
  if (positions.every((position) => position === undefined || position === null || typeof position === 'string'))
    return;
  throw new HalodError('bad-position', 'a position must be a string');
}
