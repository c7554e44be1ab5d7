/**
 * The common part of SSE and long-poll, which present many HTTP requests as one connection. Each publish, history and presence
 * request is an HTTP call of its own. Subclasses receive the messages of the channels.
 */

import { isStartWord } from '../../wire/after.js';
import type { After, ClientMessage, ClientMessageOf, ServerMessage } from '../../wire/client.js';
import { CLOSED_ABNORMALLY, ERRORS, type ErrorBody, HalodError } from '../../wire/errors.js';
import { targetOf } from '../../wire/names.js';
import {
  EMPTY_POSITION,
  formatPosition,
  formatStreamPosition,
  type Position,
  parsePosition,
} from '../../wire/position.js';
import { PUBLIC_LIMITS } from '../../wire/public-limits.js';
import { decodeAllData, encodeItems } from './json.js';
import { closeCodeOf, type TransportConnection, type TransportContext, type TransportEvents } from './transport.js';

export abstract class HttpTransport implements TransportConnection {
  protected readonly events: TransportEvents;
  protected readonly context: TransportContext;
  /** URL of the node that serves this client; redirects change it. */
  protected url: string;
  protected user = '';
  /** The user's own channel `@user`, which every session reads. */
  protected ownChannel: string | undefined;
  protected relay = false;
  #token: string | undefined;
  #isClosed = false;
  /** Channels whose `subscribe` has not been answered. */
  readonly #unanswered = new Set<string>();
  readonly #requests = new AbortController();

  constructor(url: string, events: TransportEvents, context: TransportContext) {
    this.url = url.replace(/\/+$/, '');
    this.events = events;
    this.context = context;
    void this.#closeOnError(this.#start());
  }

  /** Sends further requests directly to the node that has answered, which after a redirect is a different one. */
  protected rememberNode(response: Response): void {
    this.url = response.url.replace(/\/v1\/[a-z]+(?:\?.*)?$/s, '');
  }

  protected abstract subscribe(channel: string, after: After): void;
  protected abstract unsubscribe(channel: string): void;
  /** Sends the open requests again, because their URLs contain the token and the presence state, one of which has changed. */
  protected abstract reopen(): void;
  /** Aborts all requests that read channels. */
  protected abstract stopReading(): void;
  /** The client's position in a channel. Before the first one is known: undefined, or a word such as `now`. */
  protected abstract resumeAfter(channel: string): After | undefined;
  /** False if nothing has arrived for too long. */
  protected abstract get isAlive(): boolean;

  get isClosed(): boolean {
    return this.#isClosed;
  }

  send(message: ClientMessage): void {
    if (this.#isClosed) return;
    switch (message.type) {
      case 'connect':
        return void this.#closeOnError(this.#connect(message));
      case 'subscribe':
        return this.#subscribe(message.channel, message.after);
      case 'unsubscribe':
        this.#answerReplaced(message.channel);
        this.unsubscribe(message.channel);
        return this.deliverLater({ type: 'unsubscribed', channel: message.channel });
      case 'publish':
        return void this.#closeOnError(this.#publish(message));
      case 'history':
      case 'presence':
        return void this.#closeOnError(this.#query(message));
      case 'refresh':
        this.#token = message.token;
        return this.reopen();
      case 'state':
        return this.reopen();
      case 'ping':
        return void this.#closeOnError(this.#ping());
      default:
        message satisfies never;
    }
  }

  close(_code: number, _reason: string): void {
    this.#stop();
  }

  protected fail(code: number, reason: string): void {
    if (this.#isClosed) return;
    this.#stop();
    this.events.onClose(code, reason);
  }

  /** Delivers a message that this transport has created itself, after `send` has returned. */
  protected deliverLater(message: ServerMessage): void {
    queueMicrotask(() => this.#isClosed || this.events.onMessage(message));
  }

  protected deliver(message: ServerMessage): void {
    if (message.type === 'subscribed' || message.type === 'error') this.#unanswered.delete(message.channel ?? '');
    if (!this.#isClosed) this.events.onMessage(message);
  }

  #subscribe(channel: string, after: After = 'now'): void {
    this.#answerReplaced(channel);
    this.#unanswered.add(channel);
    this.subscribe(channel, after);
  }

  /** The core counts on an answer to each `subscribe`, even if the subscription never started. */
  #answerReplaced(channel: string): void {
    if (!this.#unanswered.delete(channel)) return;
    this.deliverLater({ type: 'subscribed', channel, position: formatPosition(EMPTY_POSITION), recovered: false });
  }

  /** The URL of a request, with the parameters of all requests: user, token, relay and the client's age. */
  protected urlFor(path: string, query: Iterable<readonly [string, unknown]> = []): string {
    const search = new URLSearchParams({ age: String(this.context.clientAgeMs()) });
    for (const [name, value] of query) if (value !== undefined) search.append(name, String(value));
    if (this.#token !== undefined) search.append('token', this.#token);
    else if (this.user !== '') search.append('user', this.user);
    if (this.relay) search.append('relay', '1');
    return `${this.url}${path}?${search}`;
  }

  /** The URL to read channels. `from` is a word such as `now`, or `position` to continue each channel from its position. */
  protected urlToRead(path: string, channels: readonly string[], from: string, ...more: [string, unknown][]): string {
    const presence = channels
      .map((channel) => [channel, this.context.presenceOf(channel)])
      .filter(([, request]) => request);
    const after =
      from !== 'position'
        ? from
        : formatStreamPosition(this.withOwnChannel(channels), (channel) => this.positionOf(channel));
    return this.urlFor(path, [
      ...channels.filter((channel) => channel !== this.ownChannel).map((channel) => ['channel', channel] as const),
      ['presence', presence.length === 0 ? undefined : JSON.stringify(Object.fromEntries(presence))],
      ['after', after],
      ...more,
    ]);
  }

  /** Every stream and poll of a user includes the user's own channel. */
  protected withOwnChannel(channels: readonly string[]): readonly string[] {
    return this.ownChannel === undefined ? channels : [...new Set([...channels, this.ownChannel])];
  }

  protected positionOf(channel: string): Position {
    const after = this.resumeAfter(channel);
    return after === undefined || isStartWord(after) ? EMPTY_POSITION : parsePosition(after);
  }

  /** Handles an error response. Returns channels to request one by one, to find out which one is refused. */
  protected async onRefusal(
    channels: readonly string[],
    response: Response,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const error = await errorOf(response);
    if (signal.aborted) return [];
    const concernsChannel = response.status === 403 || response.status === 400;
    if (concernsChannel && channels.length > 1) return channels;
    const [channel] = channels;
    if (!concernsChannel || channel === this.ownChannel) this.fail(closeCodeOf(response.status), error.message);
    else {
      this.unsubscribe(channel!);
      this.deliver({ type: 'error', channel: channel!, error });
    }
    return [];
  }

  /** A subclass that passes a signal of its own aborts it in `stopReading`. */
  protected request(url: string, init: RequestInit, signal = this.#requests.signal): Promise<Response> {
    const { apiKey } = this.context;
    const headers = { ...init.headers, ...(apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` }) };
    return fetch(url, { cache: 'no-store', ...init, headers, signal });
  }

  #stop(): void {
    this.#isClosed = true;
    this.stopReading();
    this.#requests.abort();
  }

  async #closeOnError(call: Promise<void>): Promise<void> {
    try {
      await call;
    } catch (error) {
      this.fail(CLOSED_ABNORMALLY, (error as Error).message);
    }
  }

  /** Reports the connection as open once the node has answered. */
  async #start(): Promise<void> {
    await this.#checkAlive();
    if (!this.#isClosed) this.events.onOpen();
  }

  async #checkAlive(): Promise<void> {
    await (await this.request(`${this.url}/livez`, {})).text();
  }

  async #connect(message: ClientMessageOf<'connect'>): Promise<void> {
    this.#token = message.token;
    this.relay = message.relay === true;
    this.user = message.user ?? '';
    // if a token or a cookie of the app names the user, only the node knows who it is
    const response = await this.request(this.urlFor('/v1/user'), {});
    if (!response.ok) return this.fail(closeCodeOf(response.status), (await errorOf(response)).message);
    this.user = ((await response.json()) as { user: string }).user;
    // an SSE stream later sends a `connected` with the name of the node
    const { url, user } = this;
    const pingMs = PUBLIC_LIMITS.clientPingMs;
    this.deliverLater({ type: 'connected', node: '', url, user, iteration: '', pingMs, next: [], spreadMs: 0 });
    if (user === '') return;
    this.ownChannel = `@${user}`;
    this.#subscribe(this.ownChannel, message.after);
  }

  #publish({ ref, messages }: ClientMessageOf<'publish'>): Promise<void> {
    const body = `{"messages":${encodeItems(messages)}}`;
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
    return this.#call('published', ref, this.urlFor('/v1/publish'), init);
  }

  #query({ type, ref, channel, ...options }: ClientMessageOf<'history' | 'presence'>): Promise<void> {
    const { path, query } = targetOf(type, channel);
    return this.#call(type, ref, this.urlFor(path, [...query, ...Object.entries(options)]), {});
  }

  async #ping(): Promise<void> {
    if (!this.isAlive) throw new Error('the stream is silent');
    await this.#checkAlive();
    this.deliver({ type: 'pong' });
  }

  /** Delivers the response as a message: it has the same fields, except `type` and `ref`. */
  async #call(type: ServerMessage['type'], ref: number, url: string, init: RequestInit): Promise<void> {
    const response = await this.request(url, init);
    if (!response.ok) return this.deliver({ type: 'error', ref, error: await errorOf(response) });
    this.deliver(
      decodeAllData({ ...(this.context.parseJson(await response.text()) as object), type, ref } as ServerMessage),
    );
  }
}

/** The error in the response of a node, or of a proxy in front of it. */
async function errorOf(response: Response): Promise<ErrorBody> {
  try {
    const { error } = (await response.json()) as { error: ErrorBody };
    if (error.code in ERRORS) return error;
  } catch {
    // not an error of halod
  }
  const code = response.status === 401 ? 'unauthorized' : response.status >= 500 ? 'overloaded' : 'bad-request';
  return new HalodError(code, `HTTP status ${response.status}`).toBody();
}

/** Splits channels into lists that are short enough for one request. */
export function inBatches(channels: readonly string[]): string[][] {
  const batches: string[][] = [];
  for (let i = 0; i < channels.length; i += PUBLIC_LIMITS.channelsPerStream) {
    batches.push(channels.slice(i, i + PUBLIC_LIMITS.channelsPerStream));
  }
  return batches;
}
