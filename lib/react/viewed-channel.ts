/** The list of messages of one channel, shared by all components that show it. */
import type { Client, Message, PublishedResult, PublishOptions, Subscription } from '../client/index.js';

/** Maximum length of the list. Above it the oldest messages are removed; `loadOlder` can load them again. */
const MESSAGES_MAX = 10_000;

export interface ViewOptions {
  /** The number of newest messages to begin with. Without `last` and `after`, the list begins with the next message. */
  readonly last?: number | undefined;
  /** `start`, or a position after which to begin. */
  readonly after?: string | undefined;
}

export interface ChannelView<T = unknown> {
  /** In the channel's order, the newest last. Messages with `keep: false` are not in the list; use `useMessages` for them. */
  readonly messages: readonly Message<T>[];
  /** `closed`: no more messages follow, because the channel has ended or because of `error`, such as missing access. */
  readonly status: 'connecting' | 'connected' | 'closed';
  readonly error?: Error;
  /** Messages are missing from the list, because the nodes no longer had them when this client came back. */
  readonly gap?: true;
  /** Resolves once enough nodes have stored the message. */
  readonly publish: (data: T, options?: PublishOptions) => Promise<PublishedResult>;
  /** Adds older messages at the front. Resolves with false once there are no more. */
  readonly loadOlder: (limit?: number) => Promise<boolean>;
}

export class ViewedChannel {
  /** The view before anything has arrived, which is also what a server renders. */
  readonly initial: ChannelView;
  #view: ChannelView;
  readonly #channel: string;
  readonly #options: ViewOptions;
  readonly #client: () => Client;
  readonly #onShownChange: (isShown: boolean) => void;
  readonly #listeners = new Set<() => void>();
  #subscription: Subscription | undefined;
  /** Where to continue when the channel is shown again. */
  #position: string | undefined;
  /** Messages of this turn of the event loop that are not in the view yet. */
  #arrived: Message[] = [];
  #loading: Promise<boolean> | undefined;
  /** Ids of messages that `loadOlder` put into an empty list. If the subscription delivers them too, they are skipped. */
  #preloadedIds = new Set<string>();

  constructor(channel: string, options: ViewOptions, client: () => Client, onShownChange: (isShown: boolean) => void) {
    this.#channel = channel;
    this.#options = options;
    this.#client = client;
    this.#onShownChange = onShownChange;
    this.initial = {
      messages: [],
      status: 'connecting',
      publish: (data, publishOptions) => client().publish(channel, data, publishOptions),
      loadOlder: (limit = 50) => {
        this.#loading ??= this.#loadOlder(limit).finally(() => {
          this.#loading = undefined;
        });
        return this.#loading;
      },
    };
    this.#view = this.initial;
  }

  readonly snapshot = (): ChannelView => this.#view;

  readonly listen = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    this.#onShownChange(true);
    if (this.#subscription === undefined) this.#open();
    return () => {
      this.#listeners.delete(listener);
      // not immediately, because StrictMode and hot reload unmount and mount again in the same turn
      setTimeout(() => this.#listeners.size === 0 && this.#close());
    };
  };

  #open(): void {
    const client = this.#client();
    const start = this.#position === undefined ? this.#options : { after: this.#position };
    const subscription = client.subscribe(this.#channel, start);
    this.#subscription = subscription;
    const onState = (): void => {
      if (client.state.state === 'connecting') this.#set({ status: 'connecting' });
    };
    client.on('state', onState);
    subscription
      .on('message', (message) => this.#onMessage(message))
      .on('deleted', ({ id }) => this.#onDeleted(id))
      .on('subscribed', () => this.#set({ status: 'connected' }))
      .on('gap', () => this.#set({ gap: true }))
      .on('error', (error) => this.#set({ error }))
      .on('close', () => {
        client.off('state', onState);
        if (this.#subscription === subscription) this.#set({ status: 'closed' });
      });
  }

  #close(): void {
    this.#onShownChange(false);
    const subscription = this.#subscription;
    if (subscription === undefined) return;
    this.#subscription = undefined;
    this.#position = subscription.position;
    subscription.close();
  }

  #onMessage(message: Message): void {
    if (message.keep === false || this.#preloadedIds.delete(message.id)) return;
    // render all messages of one turn together
    if (this.#arrived.push(message) > 1) return;
    queueMicrotask(() => {
      const messages = [...this.#view.messages, ...this.#arrived];
      this.#arrived = [];
      this.#set({ messages: messages.slice(-MESSAGES_MAX) });
    });
  }

  /** `id` is null if all messages so far were deleted. */
  #onDeleted(id: string | null): void {
    const isKept = (message: Message): boolean => id !== null && message.id !== id;
    this.#arrived = this.#arrived.filter(isKept);
    // new messages may have the ids of earlier ones
    if (id === null) this.#preloadedIds.clear();
    this.#set({ messages: this.#view.messages.filter(isKept) });
  }

  async #loadOlder(limit: number): Promise<boolean> {
    const before = this.#view.messages[0]?.position;
    const { messages } = await this.#client().history(this.#channel, { before, limit });
    const shownIds = new Set(this.#view.messages.map(({ id }) => id));
    const older = messages.filter(({ id }) => !shownIds.has(id));
    if (before === undefined) this.#preloadedIds = new Set(older.map(({ id }) => id));
    this.#set({ messages: [...older, ...this.#view.messages] });
    if (messages.length === limit) return true;
    // with large messages a node returns fewer than `limit`
    const oldest = messages[0]?.position;
    if (oldest === undefined) return false;
    const rest = await this.#client().history(this.#channel, { before: oldest, limit: 1 });
    return rest.messages.length > 0;
  }

  #set(change: Partial<ChannelView>): void {
    this.#view = { ...this.#view, ...change };
    for (const listener of this.#listeners) listener();
  }
}
