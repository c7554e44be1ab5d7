/**
 * `import { createPubSub } from 'halod/graphql'`: payloads that one server publishes for GraphQL subscriptions reach the
 * subscribers on all servers. Each trigger is a channel, so a subscription can also begin with earlier payloads.
 */
import { once } from 'node:events';
import { PubSubEngine } from 'graphql-subscriptions';
import type { Node } from '../../index.js';
import { isJoining, positionNow } from '../position-now.js';
import { privateName } from '../private-name.js';
import { warn } from '../warn.js';

/** Where a subscription begins: `{ last: 20 }`, or `{ after: position }`. */
export type TriggerOptions = Omit<NonNullable<Parameters<Node['subscribe']>[1]>, 'state'>;

export interface ListenerOptions extends TriggerOptions {
  /** Called if payloads were missed and are no longer kept, or if the subscription fails. Default: emits a warning. */
  readonly onError?: (error: Error) => void;
}

export function createPubSub(node: Node): ChannelPubSub {
  return new ChannelPubSub(node);
}

export class ChannelPubSub extends PubSubEngine {
  readonly #node: Node;
  readonly #subscriptions = new Map<number, ReturnType<Node['subscribe']>>();
  #lastId = 0;

  constructor(node: Node) {
    super();
    this.#node = node;
  }

  /** Resolves once `acks` nodes have stored the payload. */
  async publish(trigger: string, payload: unknown): Promise<void> {
    await this.#node.publish(channelOf(trigger), payload);
  }

  /** Resolves once the subscription is active. */
  async subscribe<T>(
    trigger: string,
    onPayload: (payload: T) => void,
    { onError = ({ message }) => warn(this.#node, message), ...start }: ListenerOptions = {},
  ): Promise<number> {
    // a GraphQL client cannot wait until its subscription is active, so include what is published while the node joins
    if (isJoining(this.#node) && !start.last && (start.after ?? 'now') === 'now')
      start = { after: await positionNow(this.#node, channelOf(trigger)) };
    const subscription = this.#node.subscribe(channelOf(trigger), start);
    // with `last` or `after: 'start'`, a gap before the first payload is expected, and is not an error
    let hasBegun = !start.last && start.after !== 'start';
    subscription.on('message', ({ data }) => {
      hasBegun = true;
      onPayload(data as T);
    });
    subscription.on('gap', () => {
      if (hasBegun) onError(new Error(`payloads of ${trigger} were missed, and are no longer kept`));
    });
    subscription.once('subscribed', () => subscription.on('error', onError));
    await once(subscription, 'subscribed');
    const id = ++this.#lastId;
    this.#subscriptions.set(id, subscription);
    return id;
  }

  unsubscribe(id: number): void {
    this.#subscriptions.get(id)?.close();
    this.#subscriptions.delete(id);
  }

  /** If payloads were missed, the iterator throws, so the client gets an error and can query the current state. */
  override asyncIterableIterator<T>(
    triggers: string | readonly string[],
    options: TriggerOptions = {},
  ): ReturnType<typeof PubSubEngine.prototype.asyncIterableIterator<T>> {
    // the package's iterator calls `subscribe` without the options, so add them here
    const engine = {
      // an error waits in the same queue as the payloads, which are JSON or bytes and so never errors themselves
      subscribe: (trigger: string, enqueue: (value: unknown) => void) =>
        this.subscribe(trigger, enqueue, { ...options, onError: enqueue }),
      unsubscribe: (id: number) => this.unsubscribe(id),
    };
    const iterator = PubSubEngine.prototype.asyncIterableIterator.call(engine as unknown as PubSubEngine, triggers);
    const next = iterator.next.bind(iterator);
    iterator.next = async () => {
      const result = await next();
      return result.value instanceof Error ? iterator.throw(result.value) : result;
    };
    return iterator as never;
  }
}

/** The channel that a trigger is published to. */
export function channelOf(trigger: string): string {
  return privateName(`graphql#${trigger}`);
}
