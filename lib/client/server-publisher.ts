/** The publisher in Node, Bun and Deno, which can also run workers. Pages do not load this. */

import { Consumer } from '../reader/consumer.js';
import type { ReceivedFrom } from '../wire/channel-types.js';
import { type ConsumeOptions, GROUP_PREFIX, type GroupChannels, type WorkHandler } from '../wire/client/groups.js';
import { HttpGroupLink } from './http-group-link.js';
import { NODE } from './node-platform.js';
import { checkUrls, type PublisherOptions } from './options.js';
import { Publisher } from './publisher.js';

export class ServerPublisher extends Publisher {
  readonly #urls: readonly string[];
  readonly #headers: Record<string, string>;
  readonly #consumers = new Set<Consumer>();

  constructor(urls: string | readonly string[], options: PublisherOptions = {}) {
    super(NODE, urls, options);
    this.#urls = checkUrls(urls);
    const { apiKey } = options;
    this.#headers = { 'content-type': 'application/json', ...(apiKey && { authorization: `Bearer ${apiKey}` }) };
  }

  /** Creates the group if it does not exist, and works for it until `close`. It needs the API key. */
  consume<D = unknown, const R extends GroupChannels = GroupChannels>(
    name: string,
    reads: R,
    handler: WorkHandler<ReceivedFrom<R, D>>,
    options: ConsumeOptions = {},
  ): Consumer {
    const link = new HttpGroupLink(name, this.#urls, () => this.ownerOf(GROUP_PREFIX + name), this.#headers);
    return new Consumer(name, link, reads, handler, options, this.#consumers);
  }

  /** Closes its workers first. Unanswered publishes end with an error, so await them before. */
  override async close(): Promise<void> {
    if (this.#consumers.size > 0) await Promise.all([...this.#consumers].map((consumer) => consumer.close()));
    await super.close();
  }
}
