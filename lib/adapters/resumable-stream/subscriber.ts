/** Subscribes to channels, and passes each message to a callback. */
import type { Node } from '../../index.js';
import { ValueChannel } from '../value-channel.js';

/** The Redis commands that `resumable-stream` calls on its subscriber. */
export interface StreamSubscriber {
  /** Exists because the package calls it. The node needs no connection. */
  connect(): Promise<unknown>;
  /** Calls `callback` for each message of the channel. */
  subscribe(channel: string, callback: (message: string) => void): Promise<void>;
  /** Ends the subscription to the channel. */
  unsubscribe(channel: string): Promise<void>;
}

const GAP = 'chunks of the stream were missed, and are no longer kept';

export class NodeSubscriber implements StreamSubscriber {
  readonly #node: Node;
  readonly #open = new Map<string, ValueChannel<unknown>[]>();

  constructor(node: Node) {
    this.#node = node;
  }

  async connect(): Promise<void> {}

  /** Resolves once the subscription is active. */
  subscribe(name: string, callback: (message: string) => void): Promise<void> {
    const channel = new ValueChannel<unknown>(this.#node, name);
    this.#open.set(name, [...(this.#open.get(name) ?? []), channel]);
    // the package passes asynchronous functions, which reject if they cannot parse a message
    const callAsync = async (message: string): Promise<void> => callback(message);
    const deliver = (message: string): void => void callAsync(message).catch((error) => channel.warn(String(error)));
    let exactText: string | undefined;
    const onValue = (value: unknown): void => {
      // if UTF-8 would change a text, the publisher sends its JSON just before it
      const { json } = Object(value) as { json?: unknown };
      if (typeof value === 'string') deliver(exactText ?? value);
      exactText = typeof json === 'string' ? String(JSON.parse(json)) : undefined;
    };
    const onGap = (): void => {
      channel.warn(GAP);
      deliver(failingChunk());
    };
    return channel.listen(onValue, { onGap });
  }

  async unsubscribe(name: string): Promise<void> {
    for (const channel of this.#open.get(name) ?? []) channel.close();
    this.#open.delete(name);
  }
}

/**
 * The package has no way to fail a resumed stream, but passes on any chunk. This one throws when it is used as text, so the
 * response fails instead of continuing after a hole.
 */
function failingChunk(): string {
  const fail = (): never => {
    throw new Error(GAP);
  };
  return { toString: fail, toJSON: fail } as unknown as string;
}
