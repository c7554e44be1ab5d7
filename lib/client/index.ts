/** `halod/client` for Node, Bun and Deno. */
import type { ReceivedData } from '../wire/channel-types.js';
import { Client } from './client.js';
import { NODE } from './node-platform.js';
import type { ClientOptions, PublisherOptions } from './options.js';
import { ServerPublisher } from './server-publisher.js';

/**
 * Connects to a cluster through any of its nodes. It returns the client at once, and you can subscribe and publish
 * before the connection is open.
 *
 * `urls` is the URL of a node, a list of such URLs or, in a page, a path such as `/halod`. `T` is the type of the data
 * in the user's own channel, `@<user>`.
 * @example
 * ```ts
 * import { connect } from 'halod/client';
 *
 * const client = connect('/halod');
 * const room = client.subscribe<{ text: string }>('room:1', { last: 50 });
 * room.on('message', (message) => console.log(message.user, message.data.text));
 * await room.publish({ text: 'Hello' });
 * ```
 */
export function connect<T = ReceivedData<`@${string}`>>(
  urls: string | readonly string[],
  options?: ClientOptions,
): Client<T> {
  return new Client<T>(NODE, urls, options);
}

/**
 * Creates a publisher, which is the client for app servers that do not embed a node. It publishes messages in batches,
 * and runs workers.
 * @example
 * ```ts
 * import { publisher } from 'halod/client';
 *
 * const halod = publisher('http://localhost:7400', { apiKey: process.env.HALOD_API_KEY });
 * await halod.publish('room:1', { text: 'Hello' });
 * await halod.close();
 * ```
 */
export function publisher(urls: string | readonly string[], options?: PublisherOptions): ServerPublisher {
  return new ServerPublisher(urls, options);
}

export type { Consumer } from '../reader/consumer.js';
export type { ConsumeOptions, GroupChannels, GroupGap, WorkContext } from '../wire/client/groups.js';
export * from './browser.js';
export type { ServerPublisher as Publisher };
