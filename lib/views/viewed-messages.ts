/** The store behind a hook that passes messages on to the app's own store, and shows only its status. */
import type { ChannelPattern, Client, Message, Subscription } from '../client/index.js';
import { onMissed } from './recent.js';
import { RenderBatch } from './render-batch.js';
import { CONNECTED, NO_CHANNEL, STARTING, subscribeWhenPossible, type ViewStatus, watchStatus } from './status.js';
import { ignore } from './view.js';

/** The options of `useMessages`. */
export interface MessagesOptions {
  /**
   * Load your data in this function. It is called once the hook has subscribed, and again whenever the hook has missed
   * messages, or one was deleted. An ordinary reconnect misses none.
   */
  readonly onReset?: (() => void) | undefined;
}

/** Gets the messages for as long as the component is shown. */
export interface MessageTarget {
  /** Called for the first subscription, and for each one that replaces a refused one. */
  attach(subscription: Subscription, client: Client): void;
  stop?(): void;
}

export function receiverOf(onMessage: (message: Message) => void, { onReset }: MessagesOptions): MessageTarget {
  return {
    attach(subscription, client) {
      subscription.on('message', onMessage);
      // without a listener, the subscription warns of a gap
      if (!onReset) return;
      subscription.once('subscribed', () => onReset());
      onMissed(subscription, client, () => onReset());
    },
  };
}

export class ViewedMessages {
  readonly #connect: () => Client;
  readonly #channel: string | ChannelPattern | null;
  readonly #startReceiver: () => MessageTarget;
  #shown: ViewStatus;

  constructor(connect: () => Client, channel: string | ChannelPattern | null, startReceiver: () => MessageTarget) {
    this.#connect = connect;
    this.#channel = channel;
    this.#startReceiver = startReceiver;
    this.#shown = this.initial();
  }

  readonly initial = (): ViewStatus => (this.#channel === null ? NO_CHANNEL : STARTING);

  readonly snapshot = (): ViewStatus => this.#shown;

  readonly listen = (listener: () => void): (() => void) => {
    const channel = this.#channel;
    if (channel === null) return ignore;
    let subscription: Subscription | undefined;
    let isMounted = true;
    let newest = STARTING;
    const batch = new RenderBatch(() => {
      if (!isMounted || (newest.status === this.#shown.status && newest.reason === this.#shown.reason)) return;
      this.#shown = newest;
      listener();
    });
    const report = (status: ViewStatus): void => {
      newest = status;
      batch.renderSoon();
    };
    const receiver = this.#startReceiver();
    const stopTrying = subscribeWhenPossible((after) => {
      const client = this.#connect();
      // the cast is safe because a pattern's subscription has the same events
      subscription =
        typeof channel === 'string'
          ? client.subscribeOrThrow(channel, { after })
          : (client.subscribe(channel) as unknown as Subscription);
      report(STARTING);
      subscription.on('subscribed', () => report(CONNECTED));
      watchStatus(client, subscription, report);
      receiver.attach(subscription, client);
      return [client, subscription];
    }, report);
    return () => {
      isMounted = false;
      this.#shown = STARTING;
      stopTrying();
      receiver.stop?.();
      subscription?.close();
    };
  };
}
