/** Makes a worker's calls over HTTP, and chooses the node for each. */

import type { ClientRequest, IncomingMessage, RequestOptions } from 'node:http';
import { type ErrorBody, HalodError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { remember } from '../base/remember.js';
import { ceilingMs } from '../base/retry.js';
import { TIMEOUTS } from '../base/timeouts.js';
import type { GroupLink, NextFields } from '../reader/group-link.js';
import { FIRST_TRY_HEADER, GROUP_PREFIX, type GroupBatch, type GroupDefinition } from '../wire/client/groups.js';
import type { WireMessage } from '../wire/messages.js';
import { HEDGE_MS, hedged } from './transports/hedged.js';
import { decodeData } from './transports/json.js';

const SILENT = 'timeout';
/** A renewal without outcomes is hedged sooner than other calls, because it is cheap and its lease is running out. */
const RENEWAL_HEDGE_MS = 400;

/** Loaded by the first call, because pages that import this entry without a bundler cannot load Node's modules. */
let runtime: typeof import('./worker-runtime.js');

interface CallOptions {
  readonly waitMs?: number;
  readonly signal?: AbortSignal;
  readonly isFirst?: boolean;
  /** The call goes to the owner of this channel if possible. */
  readonly channel?: string | undefined;
}

export class HttpGroupLink implements GroupLink {
  readonly #path: string;
  readonly #urls: readonly string[];
  readonly #ownerOf: (channel: string) => string | undefined;
  /** The group's workers ask the owner of this channel for batches, which spreads different groups over the nodes. */
  readonly #home: string;
  readonly #headers: Record<string, string>;
  /** The nodes at which a call has failed, and when. */
  readonly #failedAt = new Map<string, number>();
  /** The number of consecutive timeouts for each action. Each one doubles the next timeout, because the network may just be slow. */
  readonly #silences = new Map<string, number>();

  constructor(
    group: string,
    urls: readonly string[],
    ownerOf: (channel: string) => string | undefined,
    headers: Record<string, string>,
  ) {
    this.#path = `/v1/groups/${encodeURIComponent(group)}`;
    this.#urls = urls;
    this.#ownerOf = ownerOf;
    this.#home = GROUP_PREFIX + group;
    this.#headers = headers;
  }

  get handlerScope(): GroupLink['handlerScope'] {
    return runtime.handlerScope;
  }

  put(settings: object): Promise<GroupDefinition> {
    return this.#call('', settings);
  }

  async next(fields: NextFields, signal: AbortSignal, isFirst = false): Promise<GroupBatch> {
    const batch = await this.#call<GroupBatch>('/next', fields, { waitMs: 1_000 * fields.wait, signal, isFirst });
    return { ...batch, messages: batch.messages.map(decodeData<WireMessage>) };
  }

  renew(request: object): Promise<unknown> {
    return this.#call('/renew', request);
  }

  ack(request: object, channel?: string): Promise<unknown> {
    return this.#call('/ack', request, { channel });
  }

  standBy(receipt: string, everyMs: number, forMs: number): void {
    const urls = this.#nodes().map((url) => `${url}${this.#path}/renew`);
    runtime.standBy({ receipt, urls, headers: this.#headers, everyMs, forMs });
  }

  /** The node that has failed most recently comes last. */
  #nodes(channel = this.#home): string[] {
    const failedAt = this.#failedAt;
    const home = this.#ownerOf(this.#home);
    // if that node has failed, the addresses in the table may all be out of this worker's reach
    const owners = home === undefined ? [] : failedAt.has(home) ? [home] : [this.#ownerOf(channel) ?? home, home];
    return [...new Set([...owners, ...this.#urls])].sort((a, b) => (failedAt.get(a) ?? 0) - (failedAt.get(b) ?? 0));
  }

  async #call<T>(
    action: string,
    fields: object,
    { waitMs = 0, signal, isFirst, channel }: CallOptions = {},
  ): Promise<T> {
    runtime ??= await import('./worker-runtime.js');
    const url = this.#nodes(channel)[0]!;
    const silences = this.#silences.get(action) ?? 0;
    const timeout = waitMs + ceilingMs(TIMEOUTS.suspectMs, TIMEOUTS.queryMs, silences);
    const headers = action === '' ? { ...this.#headers, prefer: 'return=minimal' } : this.#headers;
    const options = { method: action === '' ? 'PUT' : 'POST', headers, timeout, signal };
    const firstOptions = isFirst ? { ...options, headers: { ...headers, [FIRST_TRY_HEADER]: '1' } } : options;
    const attempt = (lost: AbortSignal, isRepeat: boolean) =>
      send(
        url + this.#path + action,
        isRepeat ? options : firstOptions,
        isRepeat && waitMs > 0 ? { ...fields, wait: 0 } : fields,
        lost,
      );
    const delayMs = action === '/renew' && !('done' in fields) ? RENEWAL_HEDGE_MS : HEDGE_MS;
    try {
      const { status, body } = await hedged(attempt, { delayMs, waitMs });
      const text = await body;
      this.#silences.delete(action);
      if (!text.startsWith('{'))
        throw new Error(
          `HTTP status ${status}, not from a node; in an app's server, the URL needs its path, such as /halod`,
        );
      const answer = JSON.parse(text) as T & { error?: ErrorBody };
      if (status === 200) return answer;
      const { code, message, retry } = answer.error ?? {};
      // a gateway's error may have a code and a message too, but only a node's refusal is final
      const isFromNode = code && message && retry !== undefined;
      throw isFromNode ? new HalodError(code, message) : new Error(`HTTP status ${status}, not from a node`);
    } catch (thrown) {
      const { message, code } = thrown as NodeJS.ErrnoException;
      if (message === SILENT) this.#silences.set(action, silences + 1);
      // a healthy node is silent too while it waits for another one, because the first timeouts are below `groupCallMs`
      const reason =
        message === SILENT
          ? `timeout at ${url}: that node, or another that the group needs, is slow or unreachable`
          : `no node answers at ${url}: ${message || code}`;
      const error = thrown instanceof HalodError ? thrown : new HalodError('unavailable', reason);
      if (error.retry) remember(this.#failedAt, url, performance.now(), LIMITS.membersMax);
      throw error;
    }
  }
}

/** Resolves when the answer begins. Uses `node:http`, because `fetch` would take a third of a worker's time. */
function send(
  url: string,
  options: RequestOptions,
  fields: object,
  lost: AbortSignal,
): Promise<{ status: number; body: Promise<string> }> {
  return new Promise((resolve, reject) => {
    const call = runtime.requestFor(url)(url, options, (response) => {
      const body = textOf(call, response);
      // the body of an attempt that has lost is never awaited
      body.catch(() => {});
      resolve({ status: response.statusCode!, body });
    });
    call.on('timeout', () => call.destroy(new Error(SILENT))).on('error', reject);
    lost.addEventListener('abort', () => call.destroy());
    call.end(JSON.stringify(fields));
  });
}

function textOf(call: ClientRequest, response: IncomingMessage): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    call.on('error', reject);
    response.on('data', (chunk) => chunks.push(chunk)).on('error', reject);
    response.on('end', () => resolve(Buffer.concat(chunks).toString()));
  });
}
