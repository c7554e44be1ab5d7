/** The publisher in Node, Bun and Deno, which can also run workers. Pages do not load this. */
import type { RequestOptions } from 'node:http';
import { type ErrorBody, HalodError } from '../base/errors.js';
import { TIMEOUTS } from '../base/timeouts.js';
import { Consumer, type GroupLink } from '../reader/consumer.js';
import {
  type ConsumeOptions,
  GROUP_PREFIX,
  type GroupBatch,
  type GroupChannels,
  type WorkHandler,
} from '../wire/client/groups.js';
import type { WireMessage } from '../wire/messages.js';
import { NODE } from './node-platform.js';
import { checkUrls, type PublisherOptions } from './options.js';
import { Publisher } from './publisher.js';
import { decodeData } from './transports/json.js';

/** The path of a group's settings, relative to the group's URL. */
const GROUP_ITSELF = '';

export class ServerPublisher extends Publisher {
  readonly #urls: readonly string[];
  readonly #headers: Record<string, string>;
  readonly #consumers = new Set<Consumer>();
  /** Each failed call moves on to the next address. */
  #failures = 0;

  constructor(urls: string | readonly string[], options: PublisherOptions = {}) {
    super(NODE, urls, options);
    this.#urls = checkUrls(urls);
    const { apiKey } = options;
    this.#headers = { 'content-type': 'application/json', ...(apiKey && { authorization: `Bearer ${apiKey}` }) };
  }

  /** Creates the group if it does not exist, and works for it until `close`. It needs the API key. `D` is the type of the data. */
  consume<D = unknown>(
    name: string,
    reads: GroupChannels,
    handler: WorkHandler<D>,
    options: ConsumeOptions = {},
  ): Consumer {
    const link: GroupLink = {
      put: (settings) => this.#call(name, GROUP_ITSELF, settings),
      ack: (request) => this.#call(name, '/ack', request),
      next: async (request, signal) => {
        const batch = (await this.#call(name, '/next', request, 1_000 * request.wait, signal)) as GroupBatch;
        return { ...batch, messages: batch.messages.map(decodeData<WireMessage>) };
      },
    };
    return new Consumer(name, link, reads, handler, options, this.#consumers);
  }

  /** Closes its workers first. Unanswered publishes end with an error, so await them before. */
  override async close(): Promise<void> {
    if (this.#consumers.size > 0) await Promise.all([...this.#consumers].map((consumer) => consumer.close()));
    await super.close();
  }

  /** Makes an HTTP call about a group. The group's owner is tried first, which saves a hop. */
  async #call(name: string, path: string, fields: object, waitMs = 0, signal?: AbortSignal): Promise<unknown> {
    const failures = this.#failures;
    const owner = this.ownerOf(GROUP_PREFIX + name);
    const urls = owner === undefined ? this.#urls : [owner, ...this.#urls];
    const url = urls[failures % urls.length]!;
    const method = path === GROUP_ITSELF ? 'PUT' : 'POST';
    const options = { method, headers: this.#headers, timeout: waitMs + TIMEOUTS.silenceMs, signal };
    try {
      const target = `${url}/v1/groups/${encodeURIComponent(name)}${path}`;
      const { status, text } = await send(target, options, JSON.stringify(fields));
      const answer = JSON.parse(text) as { error?: ErrorBody };
      if (status === 200) return answer;
      const { code, message } = answer.error ?? {};
      throw code && message ? new HalodError(code, message) : new Error(`status ${status}`);
    } catch (error) {
      // calls that fail together move on by only one address
      if (!signal?.aborted) this.#failures = failures + 1;
      if (error instanceof HalodError) throw error;
      const { message, code } = error as NodeJS.ErrnoException;
      throw new HalodError('unavailable', `no node answers at ${url}: ${message || code}`);
    }
  }
}

/** Uses `node:http`, because `fetch` would take a third of a worker's time. */
async function send(url: string, options: RequestOptions, body: string): Promise<{ status: number; text: string }> {
  const { request } = url.startsWith('https:') ? await import('node:https') : await import('node:http');
  return new Promise((resolve, reject) => {
    const call = request(url, options, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk) => chunks.push(chunk)).on('error', reject);
      response.on('end', () => resolve({ status: response.statusCode!, text: Buffer.concat(chunks).toString() }));
    });
    call.on('timeout', () => call.destroy(new Error('timeout'))).on('error', reject);
    call.end(body);
  });
}
