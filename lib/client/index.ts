/** `halod/client` for Node, Bun and Deno. */
import type { ReceivedData } from '../wire/channel-types.js';
import { Client } from './client.js';
import { NODE } from './node-platform.js';
import type { ClientOptions, PublisherOptions } from './options.js';
import { ServerPublisher } from './server-publisher.js';

/**
 * Connects to a cluster through any of its nodes. Returns the client at once, whose `state` events report the progress. `T` is
 * the type of data in the user's own channel, `@<user>`.
 */
export function connect<T = ReceivedData<`@${string}`>>(
  urls: string | readonly string[],
  options?: ClientOptions,
): Client<T> {
  return new Client<T>(NODE, urls, options);
}

/** A client for app servers. It is optimised for publishing many messages, and its `consume` runs workers. */
export function publisher(urls: string | readonly string[], options?: PublisherOptions): ServerPublisher {
  return new ServerPublisher(urls, options);
}

export type { Consumer } from '../reader/consumer.js';
export type { ConsumeOptions, GroupChannels, GroupGap, WorkContext } from '../wire/client/groups.js';
export * from './browser.js';
export type { ServerPublisher as Publisher };
