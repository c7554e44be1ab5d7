/**
 * `import { createPubSub } from 'halod/graphql'`: payloads that one server publishes for GraphQL subscriptions reach the
 * subscribers on all servers. Each trigger is a channel, so a subscription can also begin with earlier payloads.
 */
import { once } from 'node:events';
import { PubSubEngine } from 'graphql-subscriptions';
import type { HalodError, Node } from '../../index.js';
import { checkVersions } from '../../libraries/versions.js';
import { isJoining, positionNow } from '../position-now.js';
import { privateName } from '../private-name.js';
import { warn } from '../warn.js';
import { PayloadIterator } from './payload-iterator.js';

checkVersions('graphql-subscriptions');

/**
 * Where a subscription begins: `{ last: 20 }`, or `{ after: position }`.
 * @interface
 */
export type TriggerOptions = Omit<NonNullable<Parameters<Node['subscribe']>[1]>, 'state' | 'signal'>;

type TriggerSubscription = ReturnType<Node['subscribe']>;

/** The options of `pubsub.subscribe`. */
export interface ListenerOptions extends TriggerOptions {
  /** Called if payloads were missed and are no longer kept, or if the subscription fails. Default: emits a warning. */
  readonly onError?: (error: Error) => void;
}

/**
 * Creates a `PubSubEngine` for `graphql-subscriptions`, whose payloads reach the subscribers on all servers.
 * @example
 * ```ts
 * import { createPubSub } from 'halod/graphql';
 *
 * const pubsub = createPubSub(node);
 * const resolvers = {
 *   Subscription: { said: { subscribe: () => pubsub.asyncIterableIterator('said', { last: 20 }) } },
 * };
 * await pubsub.publish('said', { said: 'Hello' });
 * ```
 */
export function createPubSub(node: Node): ChannelPubSub {
  return new ChannelPubSub(node);
}

/** A `PubSubEngine` in which each trigger is a halod channel. */
export class ChannelPubSub extends PubSubEngine {
  readonly #node: Node;
  readonly #subscriptions = new Map<number, TriggerSubscription>();
  #lastId = 0;

  /** Does the same as `createPubSub`. */
  constructor(node: Node) {
    super();
    this.#node = node;
  }

  /**
   * Publishes a payload of up to `messageSize` as JSON, and resolves once `acks` nodes have stored it. With `as`, the
   * payload counts as that user's memory.
   */
  async publish(trigger: string, payload: unknown, options?: { readonly as?: string }): Promise<void> {
    await this.#node.publish(channelOf(trigger), payload, { as: options?.as ?? '' });
  }

  /**
   * Calls `onPayload` for each payload of the trigger. It resolves with the id of the subscription once that is active.
   */
  async subscribe<T>(
    trigger: string,
    onPayload: (payload: T) => void,
    { onError = ({ message }) => warn(this.#node, message), ...start }: ListenerOptions = {},
  ): Promise<number> {
    return this.#open(trigger, start, (subscription) => {
      let hasBegun = !mayBeginWithGap(start);
      subscription.on('message', ({ data }) => {
        hasBegun = true;
        onPayload(data as T);
      });
      subscription.on('gap', () => {
        if (hasBegun) onError(missedError(trigger));
      });
      subscription.once('subscribed', () => subscription.on('error', onError));
    });
  }

  async #open(
    trigger: string,
    start: TriggerOptions,
    read: (subscription: TriggerSubscription) => void,
  ): Promise<number> {
    // a GraphQL client cannot wait until its subscription is active, so include what is published while the node joins
    if (isJoining(this.#node) && !start.last && (start.after ?? 'now') === 'now')
      start = { after: await positionNow(this.#node, channelOf(trigger)) };
    const subscription = this.#node.subscribe(channelOf(trigger), start);
    read(subscription);
    await once(subscription, 'subscribed');
    const id = ++this.#lastId;
    this.#subscriptions.set(id, subscription);
    return id;
  }

  /** Ends the subscription with this id. */
  unsubscribe(id: number): void {
    this.#subscriptions.get(id)?.close();
    this.#subscriptions.delete(id);
  }

  /**
   * Returns an iterator for a subscription resolver. While its client is slow, the payloads wait in the history. If
   * missed payloads are no longer kept, the iterator throws, so that the client can query the current state.
   */
  override asyncIterableIterator<T>(
    triggers: string | readonly string[],
    options: TriggerOptions = {},
  ): ReturnType<typeof PubSubEngine.prototype.asyncIterableIterator<T>> {
    // the package's iterator has a queue without a limit, and takes several times the CPU time
    const subscribe = (iterator: PayloadIterator<T>) =>
      [triggers].flat().map(async (trigger) => {
        const id = await this.#open(trigger, options, (opened) => void pump(trigger, opened, options, iterator));
        return () => this.unsubscribe(id);
      });
    return new PayloadIterator(subscribe) as never;
  }
}

/** Reads the next payload only when the iterator has passed on the previous one. */
async function pump<T>(
  trigger: string,
  subscription: TriggerSubscription,
  start: TriggerOptions,
  iterator: PayloadIterator<T>,
): Promise<void> {
  const ignoreGap = (): void => undefined;
  // a gap at the beginning directly follows this event, and a listener keeps it from failing the loop
  subscription.once('subscribed', ({ recovered }) => {
    if (!recovered && mayBeginWithGap(start)) subscription.once('gap', ignoreGap);
  });
  try {
    for await (const { data } of subscription) {
      subscription.off('gap', ignoreGap);
      while (iterator.isBusy) await iterator.changed();
      iterator.give(data as T);
    }
  } catch (error) {
    while (iterator.isBusy) await iterator.changed();
    iterator.fail((error as HalodError).code === 'gap' ? missedError(trigger) : error);
  }
}

/** These starts only ask for what is kept, so a gap before the first payload is not an error. */
function mayBeginWithGap({ last, after }: TriggerOptions): boolean {
  return Boolean(last) || after === 'start';
}

function missedError(trigger: string): Error {
  return new Error(`payloads of ${trigger} were missed, and are no longer kept`);
}

/** Returns the channel that a trigger is published to, for example to pass it to `node.history`. */
export function channelOf(trigger: string): string {
  return privateName(`graphql#${trigger}`);
}
