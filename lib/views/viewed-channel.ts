/** The list of messages of one channel, shared by all components that show it. */
import { withEdit } from '../client/edits.js';
import type { Client, Message, PublishedResult, PublishOptions, Subscription } from '../client/index.js';
import type { OwnPublishOptions } from '../client/options.js';
import { hasContent } from '../wire/message-kind.js';
import type { ListedDeletion } from '../wire/messages.js';
import { MessageList } from './message-list.js';
import { CONNECTED, type ViewStatus } from './status.js';
import { View, type ViewSource } from './view.js';

/** Maximum length of the list. Above it the oldest messages are removed; `loadOlder` can load them again. */
const MESSAGES_MAX = 10_000;

/** The options of `useChannel`. */
export interface ViewOptions {
  /** The number of newest messages to begin with. Without `last` and `after`, the list begins with the next message. */
  readonly last?: number | undefined;
  /** `start`, or a position after which to begin. */
  readonly after?: string | undefined;
}

/** A message in the list of `useChannel`. */
export interface ShownMessage<T = unknown> extends Message<T> {
  /**
   * Present while the nodes have not stored this user's message yet. Until then its `position` is `''`. The message
   * keeps its `id` when it is stored.
   */
  readonly pending?: true;
}

/** What `useChannel` returns. */
export interface ChannelView<T = unknown, Input = T> extends ViewStatus {
  /**
   * The stored messages with the oldest first, followed by the pending ones. An edited message keeps its place, and has
   * its new data. Messages with a key or with `keep: false` are left out.
   */
  readonly messages: readonly ShownMessage<T>[];
  /** Messages are missing from the list, because the nodes no longer had them when this client came back. */
  readonly gap?: true;
  /**
   * Publishes a message, and adds it to `messages` at once with `pending: true`. It resolves once the message is
   * stored. If it rejects, the message leaves the list.
   */
  readonly publish: (data: Input, options?: PublishOptions) => Promise<PublishedResult>;
  /** Adds older messages at the front of the list, 50 by default. It resolves with `false` once there are no more. */
  readonly loadOlder: (limit?: number) => Promise<boolean>;
}

export class ViewedChannel extends View<ChannelView> {
  readonly #actions: Pick<ChannelView, 'publish' | 'loadOlder'> = {
    publish: (data, options) => this.#publish(data, options),
    loadOlder: (limit = 50) => {
      this.#loading ??= this.#loadOlder(limit).finally(() => {
        this.#loading = undefined;
        this.#recentEdits = [];
      });
      return this.#loading;
    },
  };
  readonly #options: ViewOptions;
  /** The cached list that components render; undefined if it has to be rebuilt. */
  #messages: readonly ShownMessage[] | undefined;
  #hasGap = false;
  readonly #stored = new MessageList();
  /** By id, in the order in which they were published. */
  readonly #pending = new Map<string, ShownMessage>();
  /** The identities of own messages that were appended when their publish resolved. Each moves to its place on arrival. */
  readonly #appendedEarly = new Set<string>();
  /** Where `loadOlder` continues. It may be before the first shown message, because messages with a key are not shown. */
  #olderThan: string | undefined;
  /** Edits that have arrived during `loadOlder`, which its page may lack. */
  #recentEdits: Message[] = [];
  /** The subscription's client. Calling `source.client()` while the provider is hidden would connect again. */
  #client: Client | undefined;
  #loading: Promise<boolean> | undefined;
  /** The identities of messages that `loadOlder` put into an empty list. If the subscription delivers them too, they are skipped. */
  #preloaded = new Set<string>();

  constructor(source: ViewSource, options: ViewOptions) {
    super(source);
    this.#options = options;
  }

  protected subscribe(after: string | undefined, chosenStart?: string): Subscription {
    const client = this.source.client();
    const firstOptions = { ...this.#options, after: this.#options.after ?? chosenStart };
    const subscription = client.subscribeOrThrow(this.channel, after === undefined ? firstOptions : { after });
    this.#client = client;
    const onPending = (): void => this.#onChange();
    client.on('pending', onPending);
    if (client.pending.length > 0) onPending();
    return subscription
      .on('message', (message) => this.#onMessage(message))
      .on('edited', (edit) => this.#onEdited(edit))
      .on('deleted', (deleted) => this.#onDeleted(deleted))
      .on('subscribed', () => this.setStatus(CONNECTED))
      .on('gap', () => {
        this.#hasGap = true;
        this.batch.renderSoon();
      })
      .on('close', () => client.off('pending', onPending));
  }

  async #publish(data: unknown, options: PublishOptions = {}): Promise<PublishedResult> {
    const client = this.source.client();
    const { id = randomId(), keep, key, replaces, end, echo } = options;
    const belongsInList = keep !== false && echo !== false && !key && !replaces && !end;
    const { user } = client;
    const isAlreadyListed = options.id !== undefined && (this.#pending.has(id) || this.#stored.has({ id, user }));
    if (!belongsInList || isAlreadyListed) return client.publish(this.channel, data, options);
    const message = { id, channel: this.channel, data, position: '', time: Date.now(), ...(user && { user }) };
    this.#pending.set(id, { ...message, pending: true });
    this.#onOwnChange();
    try {
      const result = await client.publish(this.channel, data, { ...options, ownId: id } as OwnPublishOptions);
      if (this.#pending.has(id)) {
        // the client may only have learnt its user since
        const stored = { ...message, ...(client.user && { user: client.user }), position: result.position };
        this.#appendedEarly.add(identityOf(stored));
        this.#stored.push(stored);
      }
      return result;
    } finally {
      if (this.#pending.delete(id)) this.#onOwnChange();
    }
  }

  #onMessage(message: Message): void {
    const { id, user } = message;
    const identity = identityOf(message);
    if (message.keep === false || message.key !== undefined) return;
    const wasPreloaded = this.#preloaded.delete(identity);
    if (wasPreloaded) return;
    if (user === this.#client!.user) this.#pending.delete(id);
    if (this.#appendedEarly.delete(identity)) this.#stored.delete(id, (other) => other.user === user);
    this.#stored.push(message);
    if (this.#stored.trim(MESSAGES_MAX)) this.#olderThan = undefined;
    this.#onChange();
  }

  #onEdited(edit: Message): void {
    if (this.#loading) this.#recentEdits.push(edit);
    this.#stored.edit(edit);
    this.#onChange();
  }

  #onDeleted(deleted: ListedDeletion): void {
    const { id, user } = deleted;
    this.#stored.onDeleted(deleted);
    // after a clearing, new messages may have the ids of earlier ones
    if (id === null) this.#preloaded.clear();
    else if (!user || user === this.#client!.user) this.#pending.delete(id);
    this.#onChange();
  }

  #onChange(): void {
    this.#messages = undefined;
    this.batch.renderSoon();
  }

  /** The user's own changes are rendered immediately, without batching. */
  #onOwnChange(): void {
    this.#messages = undefined;
    this.batch.renderNow();
  }

  protected show(status: ViewStatus): ChannelView {
    this.#messages ??= this.#list();
    return { messages: this.#messages, ...(this.#hasGap && { gap: true }), ...status, ...this.#actions };
  }

  #list(): ShownMessage[] {
    const { pending = [], user } = this.#client ?? {};
    const shown = new Map<string, ShownMessage>();
    // the outbox comes first, because it also has what earlier pages and other tabs wrote
    for (const { key, replaces, end, ...message } of pending) {
      const belongsInList = message.channel === this.channel && !key && !replaces && !end;
      if (!belongsInList || this.#stored.has({ user, ...message })) continue;
      shown.set(message.id, { ...message, position: '', pending: true });
    }
    for (const [id, message] of this.#pending) shown.set(id, message);
    return this.#stored.messages.concat([...shown.values()]);
  }

  async #loadOlder(limit: number): Promise<boolean> {
    const before = this.#olderThan ?? this.#stored.messages[0]?.position;
    const client = this.source.client();
    const { messages } = await client.history(this.channel, { before, limit });
    const isPending = ({ user, id }: Message): boolean => user === client.user && this.#pending.has(id);
    const older = messages.filter((m) => m.key === undefined && hasContent(m) && !this.#stored.has(m) && !isPending(m));
    if (before === undefined) this.#preloaded = new Set(older.map(identityOf));
    this.#olderThan = messages[0]?.position ?? this.#olderThan;
    this.#stored.prepend(older.map((message) => this.#recentEdits.reduce(withEdit, message)));
    this.#onOwnChange();
    if (messages.length === limit) return true;
    // with large messages a node returns fewer than `limit`
    const oldest = messages[0]?.position;
    if (oldest === undefined) return false;
    const rest = await client.history(this.channel, { before: oldest, limit: 1 });
    return rest.messages.length > 0;
  }
}

/** Ids are unique only for each user. */
function identityOf({ id, user = '' }: Message): string {
  return `${id}\n${user}`;
}

/** The id has to be unique, but need not be secret, and React Native has no `crypto`. */
function randomId(): string {
  return Math.random().toString(36).slice(2) + Date.now();
}
