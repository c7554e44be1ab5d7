/** The publisher in Node, Bun and Deno, which can also run workers. Pages do not load this. */

import { Consumer } from '../reader/consumer.js';
import type { ReceivedFrom } from '../wire/channel-types.js';
import type { ConsumeOptions, GroupChannels, MessageOnlyHandler, WorkHandler } from '../wire/client/groups.js';
import { HttpGroupLink } from './http-group-link.js';
import { NODE } from './node-platform.js';
import { checkUrls, type PublisherOptions } from './options.js';
import { Publisher } from './publisher.js';
import { headersOf } from './transports/transport.js';

/**
 * The client for app servers, as `publisher` returns it. It knows which node owns each channel, and sends messages
 * there in batches.
 */
export class ServerPublisher extends Publisher {
  readonly #urls: readonly string[];
  readonly #headers: Record<string, string>;
  readonly #consumers = new Set<Consumer>();

  constructor(urls: string | readonly string[], options: PublisherOptions = {}) {
    super(NODE, urls, options);
    this.#urls = checkUrls(urls);
    const { apiKey } = options;
    this.#headers = { 'content-type': 'application/json', ...headersOf({ apiKey }) };
  }

  /**
   * Starts a worker that shares the messages of some channels with the other workers of the group `name`. It creates
   * the group if necessary. Each message is delivered at least once, so make the handler idempotent.
   *
   * This method exists in Node, Bun and Deno. It needs the API key, or a limited key for the group.
   * @example
   * ```ts
   * import { publisher } from 'halod/client';
   *
   * const halod = publisher('http://localhost:7400', { apiKey: process.env.HALOD_API_KEY });
   * const worker = halod.consume('billing', { match: 'order:*' }, async (message, { attempt }) => {
   *   console.log(message.channel, message.data, attempt);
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
    const link = new HttpGroupLink(name, this.#urls, (channel) => this.ownerOf(channel), this.#headers);
    return new Consumer(name, link, reads, handler, options, this.#consumers);
  }

  /** Closes the publisher's workers, and then its connections. Unanswered publishes fail, so await them first. */
  override async close(): Promise<void> {
    if (this.#consumers.size > 0) await Promise.all([...this.#consumers].map((consumer) => consumer.close()));
    await super.close();
  }
}
