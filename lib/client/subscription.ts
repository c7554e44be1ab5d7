/**
 * A subscription of the application to one channel, with events, async iterators, or both. Messages that arrive while
 * there is neither a listener nor an iterator are kept for the first one.
 */
import { remember } from '../base/remember.js';
import { Dispatcher } from '../reader/dispatcher.js';
import { deletionOf } from '../reader/edits.js';
import type { After, ListedDeletion, PresentMember, PublishedResult, WireMessage } from '../wire/messages.js';
import type { History, HistoryOptions, Presence } from '../wire/queries.js';
import type { MembersChange } from './core/channel-members.js';
import type { ClientCore } from './core/core.js';
import { CLIENT_LIMITS } from './core/limits.js';
import type { ClientGap, ExportedChannel } from './core/ports.js';
import { ChannelReader, positionBefore } from './core/reader.js';
import { Emitter, type Listener } from './emitter.js';
import type { KeyOptions, PresenceState, PublishOptions } from './options.js';

/** The value of the event `subscribed`. */
export interface Subscribed {
  /** The channel of the subscription. */
  readonly channel: string;
  /** The position from which the subscription continues. */
  readonly position: string;
  /** Whether it is certain that no message is missing between the requested position and this one. */
  readonly recovered: boolean;
}

/**
 * The events of a `Subscription`, each with the value that its listeners receive. A gap or an error that reaches no
 * listener and no loop is logged with `console.warn`.
 */
export interface SubscriptionEvents<T = unknown, Value = unknown> {
  /**
   * A message has arrived. The event fires once for each message, in order. Messages wait until you add the first
   * listener.
   */
  message: WireMessage<T>;
  /** A message was edited. `id` and `user` identify that message, while `data` and `time` come from the edit. */
  edited: WireMessage<T>;
  /** The subscription's `state` has loaded or changed. This event needs the option `state`. */
  state: ReadonlyMap<string, Value>;
  /** Messages are missing. If neither this subscription nor the client has a listener, loops throw the error `gap` instead. */
  gap: ClientGap;
  /** A user has joined the channel. This event and the next three need the option `presence`. */
  join: PresentMember;
  /** A user has left the channel. */
  leave: PresentMember;
  /** A user's presence state has changed, or one of the user's tabs has opened or closed. */
  update: PresentMember;
  /** The members have changed. The listener receives all of them. */
  presence: Presence;
  /** One message, or the whole history of the channel, was deleted. */
  deleted: Deleted;
  /** The subscription is active. The event fires again after each reconnect. */
  subscribed: Subscribed;
  /**
   * The subscription was refused or has lost its access, a node has closed the client, or a publisher has ended the
   * channel with an error (`aborted`). Except in the last case, the newest messages may be missing.
   */
  error: Error;
  /** The subscription has ended, for any reason. */
  close: undefined;
}

/** The value of the event `deleted`. */
export interface Deleted {
  /** The channel of the subscription. */
  readonly channel: string;
  /** The id of the deleted message, or `null` if all messages so far were deleted. */
  readonly id: string | null;
  /** If present, only this user's message with that id was deleted. */
  readonly user?: string;
  /** The subscription's position after the deletion, not that of the deleted message. */
  readonly position: string;
}

/** What a subscription needs from its `SharedChannel`. */
export interface SubscriptionParent {
  /** Too many messages wait for an iterator of this subscription. */
  onFull(subscription: object): void;
  endSubscription(subscription: object, error?: Error): void;
  setPresence(subscription: object, state: object): void;
  /** Who reads the channel; undefined before it is known. */
  readonly presence: Presence | undefined;
}

/** What the subscriptions to one channel need from their client. */
export interface ClientCalls {
  readonly client: {
    publish(channel: string, data: unknown, options?: PublishOptions): Promise<PublishedResult>;
    history(channel: string, options?: HistoryOptions): Promise<History>;
    presence(channel: string): Promise<Presence>;
  };
  readonly core: Pick<ClientCore, 'isFullySubscribed' | 'readers'>;
  setPresence(state: object): void;
  /** Called when no remaining subscription uses presence. */
  stopPresence(): void;
  /** False for the removal of a key, for a duplicate, and for this client's own message with `echo: false`. */
  isForApplication(message: WireMessage): boolean;
  /** Whether the client has a listener for the gaps of all channels. */
  readonly listensToGaps: () => boolean;
  /** Lets the client emit a gap that only one subscription has. */
  emitGap(gap: ClientGap): void;
  /** Called when a subscription that `ready()` may be waiting for has become active or was closed. */
  onActive(): void;
  /** Loads a part of the client, and retries as long as the part is wanted and the client is open. */
  load<T>(importPart: () => Promise<T>, isWanted: () => boolean): Promise<T>;
  /** Called when the last subscription has ended. */
  stopReading(): void;
}

/**
 * A client's subscription to one channel. Listen to its `SubscriptionEvents`, or read it with `for await`.
 *
 * `T` is the type of the messages' data, `Value` is the type of the keys' values, and `Input` is what may be published.
 * The client does not check these types at run time.
 */
export class Subscription<T = unknown, Value = unknown, Input = T>
  extends Emitter<SubscriptionEvents<T, Value>>
  implements AsyncIterable<WireMessage<T>>
{
  /** The name of the channel. */
  readonly channel: string;
  /**
   * The newest value of each key, if you subscribed with `state: true`. It is always the same map, and is empty until
   * the values have loaded.
   */
  readonly state: ReadonlyMap<string, Value>;
  readonly #parent: SubscriptionParent;
  readonly #calls: ClientCalls;
  /**
   * Tracks which messages this subscription has. All subscriptions to a channel share one, except those that had to
   * catch up. @internal
   */
  reader: ChannelReader;
  /**
   * For the React hooks, during the event `state`: the one key that has changed, or undefined if any may have.
   * @internal
   */
  changedKey: string | undefined;
  /** For the hooks: the error that has ended the subscription. @internal */
  failure: Error | undefined;
  readonly #dispatcher: Dispatcher<T>;
  /** The position of the oldest message that `history({ before: oldest })` has returned. */
  #scrolledTo: string | undefined;
  /** By id and user: the newest version of each recently edited message. */
  readonly #versions = new Map<string, string>();
  #resolveWaitForRoom: (() => void) | undefined;
  #positionAtEnd: string | undefined;

  constructor(
    channel: string,
    parent: SubscriptionParent,
    calls: ClientCalls,
    reader: ChannelReader,
    state?: ReadonlyMap<string, Value>,
  ) {
    super();
    this.channel = channel;
    this.#parent = parent;
    this.#calls = calls;
    this.reader = reader;
    this.state = state ?? new Map();
    this.#dispatcher = new Dispatcher({
      name: channel,
      emitsFirst: true,
      emit: (event, value) => this.emit(event, value as never) || (event === 'gap' && calls.listensToGaps()),
      hasListener: (event) => this.hasListener(event),
      onFull: () => parent.onFull(this),
      onRoom: () => this.#resolveWaitForRoom?.(),
    });
    // the application gets the state before the first message
    if (state) this.#dispatcher.suspend();
  }

  /** A subscription that fails as soon as the application has added its listeners. @internal */
  static refused(channel: string, calls: ClientCalls, error: Error): Subscription {
    const parent = {
      onFull() {},
      setPresence() {},
      endSubscription: () => subscription.end(undefined),
      presence: undefined,
    };
    const subscription: Subscription = new Subscription(channel, parent, calls, new ChannelReader(channel, 'now'));
    queueMicrotask(() => subscription.end(error));
    return subscription;
  }

  /**
   * The position after the last message that your code has received, or `undefined` until one is known. Pass it as
   * `after` to continue there, in any process.
   */
  get position(): string | undefined {
    const next = this.#dispatcher.unread.find(({ message }) => message?.keep !== false);
    if (!next) return this.closed ? this.#positionAtEnd : this.reader.knownPosition;
    return next.before ?? positionBefore([next.message!]);
  }

  /**
   * The position of the oldest message that this subscription has delivered. `history({ before: oldest })` returns
   * earlier messages.
   */
  get oldest(): string | undefined {
    return this.#scrolledTo ?? this.#dispatcher.oldest;
  }

  /** Whether the subscription has ended. */
  get closed(): boolean {
    return this.#dispatcher.hasEnded;
  }

  override on<K extends keyof SubscriptionEvents<T, Value>>(
    event: K,
    listener: Listener<SubscriptionEvents<T, Value>[K]>,
  ): this {
    super.on(event, listener);
    // after this turn, so that the application can add its other listeners first
    if (event === 'message') queueMicrotask(() => this.#dispatcher.emitUnclaimed());
    return this;
  }

  /** Publishes a message to this channel, like `client.publish`. */
  publish(data: Input, options?: PublishOptions): Promise<PublishedResult> {
    return this.#calls.client.publish(this.channel, data, options);
  }

  /**
   * Sets a key of the channel's state. `state` changes when the message arrives, which may be after the promise
   * resolves.
   * @example
   * ```ts
   * const board = client.subscribe('board:1', { state: true });
   * board.on('state', (state) => console.log(state.get('topic')));
   * await board.set('topic', 'Dinner');
   * ```
   */
  set(key: string, value: Input | Value | null, options?: KeyOptions): Promise<PublishedResult> {
    // a missing key would make this an ordinary message, so use an empty one, which is refused
    return this.publish(value as Input, { ...options, key: key ?? '' });
  }

  /** Removes a key from the channel's state. */
  remove(key: string, options?: Pick<KeyOptions, 'id'>): Promise<PublishedResult> {
    return this.set(key, null, options);
  }

  /**
   * Reads a page of this channel's history. With `before: oldest`, it also moves `oldest` back, so that the next such
   * call returns the page before this one.
   */
  async history(options?: HistoryOptions): Promise<History<T>> {
    const history = (await this.#calls.client.history(this.channel, options)) as History<T>;
    const [first] = history.messages;
    if (first && options?.before === this.oldest) this.#scrolledTo = first.position;
    return history;
  }

  /** Asks who is subscribed to this channel with `presence` at this moment. */
  presence(): Promise<Presence> {
    return this.#calls.client.presence(this.channel);
  }

  /**
   * Changes the state that others see of this tab in the channel. Fields that are not mentioned stay as they are, and undefined
   * removes a field. If the subscription was made without the option `presence`, it reports the members from now on.
   */
  setPresence(state: PresenceState | object): void {
    if (!this.closed) this.#parent.setPresence(this, state);
  }

  /**
   * The channel's members, if you subscribed with `presence`. The list is empty until it has loaded. It is
   * also empty once the channel has more than 1,000 users, until they are down to 900.
   */
  get members(): readonly PresentMember[] {
    return this.#parent.presence?.members ?? [];
  }

  /** Does the same as `close`. */
  unsubscribe(): void {
    if (!this.closed) this.#parent.endSubscription(this);
  }

  /** Ends this subscription. Other subscriptions to the same channel continue. */
  close(): void {
    this.unsubscribe();
  }

  /**
   * Lets you read the messages with `for await`. Each loop receives every message from its start on, and the first loop
   * or listener also receives those that arrived earlier.
   *
   * A slow loop catches up from the history. If messages are gone by then and nothing listens to `gap`, the loop throws
   * the error `gap`. After that error or a `break`, the next loop continues with the next message.
   */
  [Symbol.asyncIterator](): AsyncIterableIterator<WireMessage<T>> {
    return this.#dispatcher.startLoop({ takesUnclaimed: !this.hasListener('message') });
  }

  // calls from the `SharedChannel`

  /** @internal */
  deliver(message: WireMessage<T>): void {
    if (message.delete) return this.onDeleted(deletionOf(message));
    if (!this.#calls.isForApplication(message)) return;
    if (message.replaces !== undefined && !this.#recordIfNewer(message.replaces, message)) return;
    // the history shows a message with its newest data, so earlier edits are outdated
    if (message.edited) this.#recordIfNewer(message.id, message);
    this.#dispatcher.push({ message });
  }

  /** @internal */
  onDeleted(deletion: ListedDeletion): void {
    this.#dispatcher.delete(deletion);
    this.emit('deleted', { channel: this.channel, ...deletion });
  }

  /** `before` is the position before the missing messages. @internal */
  onGap(gap: ClientGap, before: After): void {
    this.#dispatcher.push({ gap, before });
  }

  /** The state has changed, or is known for the first time. @internal */
  onState(changedKey?: string): void {
    this.changedKey = changedKey;
    if (!this.closed) this.emit('state', this.state);
    this.#dispatcher.resume();
  }

  /** Records the version of an edited message, and returns false if it is outdated, as may happen after a partition. */
  #recordIfNewer(id: string, { user, version = '' }: WireMessage): boolean {
    const name = `${id}\n${user ?? ''}`;
    if (version <= (this.#versions.get(name) ?? '')) return false;
    remember(this.#versions, name, version, CLIENT_LIMITS.versionsMax);
    return true;
  }

  /** @internal */
  onMembers({ joined, updated, left }: MembersChange, present: Presence): void {
    for (const member of joined) this.emit('join', member);
    for (const member of updated) this.emit('update', member);
    for (const member of left) this.emit('leave', member);
    this.emit('presence', present);
  }

  /** @internal */
  onSubscribed(event: Subscribed): void {
    this.emit('subscribed', event);
  }

  /** Ends the subscription because the history or the state cannot be read. @internal */
  fail(error: Error): void {
    if (!this.closed) this.#parent.endSubscription(this, error);
  }

  /** `isReported`: the client reports the error to the application, so no warning is needed. @internal */
  end(error: Error | undefined, isReported = false): void {
    if (this.closed) return;
    this.failure = error;
    this.#positionAtEnd = this.reader.knownPosition;
    this.#resolveWaitForRoom?.();
    this.#dispatcher.end(error, isReported);
  }

  /** Resolves once the backlogs of unread messages are no longer full, or the subscription has ended. @internal */
  waitForRoom(): Promise<void> {
    if (!this.#dispatcher.isFull || this.closed) return Promise.resolve();
    return new Promise((resolve) => {
      this.#resolveWaitForRoom = resolve;
    });
  }

  /** @internal */
  export(): ExportedChannel {
    const exported = this.reader.export(this.#dispatcher.unread.flatMap(({ message }) => message ?? []));
    return { ...exported, position: this.position ?? exported.position };
  }

  /**
   * The number of unread messages + 1, or 0 if they wait for the first listener or iterator. For each channel,
   * `exportState` uses the subscription with the greatest lag. @internal
   */
  get lag(): number {
    return this.#dispatcher.unclaimed ? 0 : this.#dispatcher.unread.length + 1;
  }
}
