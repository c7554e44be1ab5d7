/** The HTTP calls with which a publisher's `writable` sends heartbeats and reports that it has finished. */
import { type ErrorBody, HalodError } from '../base/errors.js';
import { remember } from '../base/remember.js';
import { HEARTBEAT_MS } from '../writer/channel-writer.js';
import { hedged } from './transports/hedged.js';

const TRIES_MAX = 3;
const FAILED_URLS_MAX = 100;

export class WriterCalls {
  readonly #headers: Record<string, string>;
  /** The URL that failed longest ago, or never, is tried first. */
  readonly #failedAt = new Map<string, number>();

  constructor(headers: Record<string, string>) {
    this.#headers = headers;
  }

  /** @throws HalodError */
  async call(method: 'PUT' | 'DELETE', channel: string, urls: readonly string[]): Promise<void> {
    const failedAt = (url: string): number => this.#failedAt.get(url) ?? 0;
    for (const url of [...new Set(urls)].sort((a, b) => failedAt(a) - failedAt(b)).slice(0, TRIES_MAX)) {
      const answer = await this.#request(method, `${url}/v1/writer?channel=${encodeURIComponent(channel)}`);
      if (answer === 'ok') return;
      // `not-found` means that the node is too old to have this route, so try the next node
      if (answer?.retry === false && answer.code !== 'not-found') throw new HalodError(answer.code, answer.message);
      remember(this.#failedAt, url, Date.now(), FAILED_URLS_MAX);
    }
    throw new HalodError('unavailable', 'no node takes the heartbeat of a stream');
  }

  /** Resolves with undefined if there is no answer from a node. */
  async #request(method: string, url: string): Promise<'ok' | ErrorBody | undefined> {
    try {
      const attempt = (signal: AbortSignal) => fetch(url, { method, headers: this.#headers, signal });
      const response = await hedged(attempt, { delayMs: HEARTBEAT_MS / 4, signal: AbortSignal.timeout(HEARTBEAT_MS) });
      const { error } = (await response.json()) as { error?: ErrorBody };
      return response.ok ? 'ok' : error;
    } catch {
      return undefined;
    }
  }
}
