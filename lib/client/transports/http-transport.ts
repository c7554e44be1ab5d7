/** SSE and long-poll, which present many HTTP requests as one connection. Each publish or query is its own request. */

import { CLOSED_ABNORMALLY, HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import { VERSION } from '../../base/version.js';
import type { After, ClientMessage, ClientMessageOf, ServerMessage, ServerMessageOf } from '../../wire/messages.js';
import { EMPTY_POSITION, formatPosition } from '../../wire/position/position.js';
import { targetOf } from '../../wire/queries.js';
import type { Platform } from '../platform.js';
import { HEDGE_MS, hedged } from './hedged.js';
import { type HttpRead, HttpReader, type ReaderHost, type UrlQuery } from './http-reader.js';
import { refusalOf } from './http-refusal.js';
import { decodeAllData, encodeItems } from './json.js';
import type {
  OpenTransport,
  TransportConnection,
  TransportContext,
  TransportEvents,
  TransportName,
} from './transport.js';
import { headersOf } from './transport.js';
import { WaitingQueries } from './waiting-queries.js';

/** The answer to `hello=user`, which asks a node who this client is. */
type Hello = Pick<ServerMessageOf<'connected'>, 'user' | 'next' | 'spreadMs' | 'messageSize'>;

const WATCH_MS = 1_000;
/** After a repeat has overtaken a request, the transport expects more lost requests for this long. */
const LOSSY_MS = 60_000;

/** @throws HalodError if the transport can never work on this platform */
export function loadHttp(platform: Platform, name: TransportName): OpenTransport {
  if (typeof fetch === 'undefined' || !platform.transports.includes(name)) {
    throw new HalodError('bad-request', `this platform has no fetch that works for ${name}`);
  }
  return (url, events, context) => new HttpTransport(url, events, context, name === 'sse');
}

class HttpTransport implements TransportConnection, ReaderHost {
  ownChannel: string | undefined;
  helloUrl = '';
  readonly #events: TransportEvents;
  readonly #context: TransportContext;
  readonly #reader: HttpReader;
  readonly #requests = new AbortController();
  /** The calls of `abortable` that are running. */
  readonly #running = new Set<AbortController>();
  readonly #watchTimer = setInterval(() => this.#watch(), WATCH_MS);
  readonly #waitingQueries = new WaitingQueries();
  readonly #path: string;
  /** URL of the node that serves this client; redirects change it. */
  #url: string;
  #user: string | undefined;
  #token: string | undefined;
  #relay: boolean | undefined;
  /** The node is on another origin, and wants the page's cookies. */
  #sendsCookies = false;
  /** A digest of the failed nodes, if all nodes share one address. When it changes, this client's node may have died. */
  #failedNodesDigest: string | undefined;
  #lossyUntil = 0;
  /** A proxy may drop heartbeats, so until this time a silent stream is not replaced again. */
  #keepsStreamUntil = 0;
  /** How long the latest answer to a publish took. */
  #lastPublishMs = 0;
  /** When `hello=node` was last answered; infinite while it is in flight. */
  #greetedAt = 0;
  #connected!: ServerMessageOf<'connected'>;

  constructor(url: string, events: TransportEvents, context: TransportContext, usesStreams: boolean) {
    this.#url = url.replace(/\/+$/, '');
    this.#path = usesStreams ? '/v1/subscribe' : '/v1/poll';
    this.#events = events;
    this.#context = context;
    this.#reader = new HttpReader(this, context, usesStreams);
    this.#closeOnError(this.#start());
  }

  get isClosed(): boolean {
    return this.#requests.signal.aborted;
  }

  get isLossy(): boolean {
    return !!this.#failedNodesDigest || performance.now() < this.#lossyUntil;
  }

  send(message: ClientMessage): void {
    if (this.isClosed) return;
    switch (message.type) {
      case 'connect':
        return this.#closeOnError(this.#connect(message));
      case 'subscribe':
        return this.#subscribe(message.channel, message.after);
      case 'unsubscribe':
        this.#answerPendingSubscribe(message.channel);
        this.#reader.unsubscribe(message.channel);
        return this.#deliverLater({ type: 'unsubscribed', channel: message.channel });
      case 'publish':
        return this.#deliverAnswer(this.abortable((call) => this.#publish(message, call)));
      case 'history':
      case 'presence':
        return this.#deliverAnswer(this.#query(message));
      case 'refresh':
        this.#token = message.token;
        return this.#reader.restart();
      case 'state':
        return this.#reader.restart();
      case 'ping':
        return this.#closeOnError(this.#ping());
      default:
        message satisfies never;
    }
  }

  close(): void {
    clearInterval(this.#watchTimer);
    this.#requests.abort();
    for (const call of this.#running) call.abort();
    this.#reader.close();
    this.#waitingQueries.close();
  }

  fail(code: number, reason: string): void {
    if (this.isClosed) return;
    this.close();
    this.#events.onClose(code, reason);
  }

  deliver(message: ServerMessage): void {
    if (!this.isClosed) this.#events.onMessage(message);
  }

  /** Further requests go directly to the node that has answered, which after a redirect is a different one. */
  onReading(response: Response): void {
    const previous = this.#url;
    const url = response.url.replace(/\/v1\/\w+\?.*/, '');
    this.#url = url;
    // a poll has no `connected`, so make one up: the core needs to know which node to avoid if it falls silent
    if (response.redirected && response.url.includes('/v1/poll?'))
      this.deliver({ ...this.#connected, url, next: [previous, ...this.#connected.next] });
    if (!this.isClosed) this.#events.onWorking();
  }

  async checkUser(): Promise<void> {
    const response = await this.#askUser();
    if (response.ok && (await response.json()).user !== this.#user) throw new Error('the user has changed');
  }

  #askUser(): Promise<Response> {
    return this.abortable(({ signal }) => this.read(this.urlFor(this.#path, [['hello', 'user']]), { signal }));
  }

  /** The URL of a request, with the parameters of all requests: user, token, relay, and the client's release and age. */
  urlFor(path: string, query: UrlQuery): string {
    const search = new URLSearchParams({ halod: VERSION, age: String(this.#context.clientAgeMs()) });
    for (const [name, value] of query) if (value !== undefined) search.append(name, String(value));
    if (this.#token !== undefined) search.append('token', this.#token);
    else if (this.#user) search.append('user', this.#user);
    // `fetch` drops cookies and `Authorization` when it is redirected to another node
    if (this.#relay || this.#context.headers) search.append('relay', '1');
    return `${this.#url}${path}?${search}`;
  }

  /** The reader passes its own `signal`, which it aborts when it is closed. */
  request(url: string, body?: string, signal = this.#requests.signal, accept = '*/*'): Promise<Response> {
    const headers: Record<string, string> = { ...headersOf(this.#context), accept };
    const init: RequestInit = { cache: 'no-store', headers, signal };
    if (body !== undefined) {
      headers['content-type'] = 'application/json';
      init.method = 'POST';
      init.body = body;
    }
    if (this.#sendsCookies) init.credentials = 'include';
    return fetch(url, init);
  }

  async abortable<T>(run: (call: AbortController) => Promise<T>): Promise<T> {
    const call = new AbortController();
    if (this.isClosed) call.abort();
    this.#running.add(call);
    return run(call).finally(() => this.#running.delete(call));
  }

  /** Without a sign of lost requests, a late answer more likely means a busy app, which early repeats would burden further. */
  read(url: string, read: HttpRead, delayMs: number = this.isLossy ? HEDGE_MS : TIMEOUTS.silenceMs): Promise<Response> {
    const attempt = async (signal: AbortSignal, isRepeat: boolean): Promise<Response> => {
      const response = await this.request(url, read.body, signal, read.accept);
      if (isRepeat) this.#lossyUntil = performance.now() + LOSSY_MS;
      return response;
    };
    return hedged(attempt, { ...read, delayMs });
  }

  /** Delivers a message that this transport has created itself, after `send` has returned. */
  #deliverLater(message: ServerMessage): void {
    queueMicrotask(() => this.deliver(message));
  }

  #subscribe(channel: string, after: After = 'now'): void {
    this.#answerPendingSubscribe(channel);
    this.#reader.subscribe(channel, after);
  }

  /** The core expects an answer to each `subscribe`, even if another `subscribe` or an `unsubscribe` has overtaken it. */
  #answerPendingSubscribe(channel: string): void {
    if (!this.#reader.isUnanswered(channel)) return;
    this.#deliverLater({ type: 'subscribed', channel, position: formatPosition(EMPTY_POSITION), recovered: false });
  }

  #closeOnError(call: Promise<void>): void {
    call.catch((error: Error) => this.fail(CLOSED_ABNORMALLY, error.message));
  }

  #deliverAnswer(answer: Promise<ServerMessage>): void {
    this.#closeOnError(
      answer.then((message) => {
        this.deliver(message);
        // the login has changed, and only a new connection tells the core who the user is now
        if (message.type === 'error' && message.error.subcode === 'other-user') throw new Error('the user has changed');
      }),
    );
  }

  async #start(): Promise<void> {
    this.#sendsCookies = await this.#greetNode();
    if (!this.isClosed) this.#events.onOpen();
  }

  /** Resolves with whether the node wants cookies. */
  async #greetNode(): Promise<boolean> {
    const url = `${this.#url}${this.#path}?hello=node`;
    this.#greetedAt = Number.POSITIVE_INFINITY;
    const response = await this.abortable(({ signal }) => this.read(url, { signal }, HEDGE_MS));
    this.#greetedAt = performance.now();
    this.helloUrl = response.url;
    if (response.ok) {
      const { cookies, failed } = (await response.json()) as { cookies: boolean; failed?: string };
      if (this.#connected && failed && failed !== this.#failedNodesDigest) throw new Error('a node has failed');
      this.#failedNodesDigest = failed;
      return cookies;
    }
    const { error, isFromNode } = await refusalOf(response, this.#url + this.#path);
    // a 401 is expected, because this request has no token; the client sends one with the next request
    if (isFromNode || response.status === 401) return false;
    throw new Error(error.message);
  }

  async #connect(message: ClientMessageOf<'connect'>): Promise<void> {
    this.#token = message.token;
    this.#relay = message.relay;
    this.#user = message.user;
    // if a token or a cookie of the app names the user, only the node knows who it is
    const response = await this.#askUser();
    if (!response.ok) {
      const { closeCode, error } = await refusalOf(response, this.#url + this.#path);
      return this.fail(closeCode, error.message);
    }
    const hello = (await response.json()) as Hello;
    const { user } = hello;
    this.#user = user;
    // an SSE stream later sends a `connected` with the name of the node
    const connected = { ...hello, type: 'connected', node: '', url: this.#url };
    this.#connected = connected as ServerMessageOf<'connected'>;
    this.#deliverLater(this.#connected);
    if (user === '' || this.isClosed) return;
    this.ownChannel = `@${user}`;
    this.#subscribe(this.ownChannel, message.after);
  }

  /**
   * A publish is not hedged, because the core must know of every attempt that may have been stored. If requests are being
   * lost, it times out early instead. An old publish is exempt, so that it succeeds even if the app's hook is slow.
   */
  async #publish({ ref, messages, author }: ClientMessageOf<'publish'>, call: AbortController): Promise<ServerMessage> {
    const url = this.urlFor('/v1/publish', [['author', author ?? (this.#user || undefined)]]);
    const sentAt = performance.now();
    const mayTimeOut = messages.every(({ kind, ageMs = 0 }) => kind !== 'ephemeral' && ageMs < TIMEOUTS.answerMs);
    const onOverdue = () => (this.isLossy && mayTimeOut ? call.abort() : this.#pingAfter(WATCH_MS));
    const timer = setInterval(onOverdue, Math.max(TIMEOUTS.suspectMs, 2 * this.#lastPublishMs));
    try {
      const response = await this.request(url, `{"messages":${encodeItems(messages)}}`, call.signal);
      this.#lastPublishMs = performance.now() - sentAt;
      return await this.#messageOf('published', ref, url, response);
    } catch (error) {
      if (!call.signal.aborted) throw error;
      return { type: 'error', ref, error: new HalodError('timeout', 'no answer in time').toBody() };
    } finally {
      clearInterval(timer);
    }
  }

  #query({ type, ref, channel, ...options }: ClientMessageOf<'history' | 'presence'>): Promise<ServerMessage> {
    // a page of a pattern has no channel
    const { path, query } = channel ? targetOf(type, channel) : { path: '/v1/history', query: [] };
    const waitMs = 1_000 * (('wait' in options && options.wait) || 0);
    const ask = (signal?: AbortSignal): Promise<ServerMessage> => {
      const fields = Object.entries(options).filter(([name]) => signal || name !== 'wait');
      const url = this.urlFor(path, [...query, ...fields]);
      return this.abortable(async (call) => {
        const response = await this.read(url, signal ? { signal, waitMs } : { signal: call.signal });
        return this.#messageOf(type, ref, url, response);
      });
    };
    return waitMs ? this.#waitingQueries.run(this.helloUrl, ask) : ask();
  }

  /** The core pings only if nothing arrives at all, but one request may hang while other nodes answer the rest. */
  #watch(): void {
    const isWaiting = this.#running.size > 0 || this.#reader.silentMs > TIMEOUTS.silenceMs;
    if (this.#connected && isWaiting) this.#pingAfter(TIMEOUTS.silenceMs);
  }

  /** Pings unless a ping is in flight, or was answered within `ms`. */
  #pingAfter(ms: number): void {
    if (performance.now() - this.#greetedAt > ms) this.send({ type: 'ping' });
  }

  async #ping(): Promise<void> {
    if (this.#reader.silentMs > TIMEOUTS.requestSilenceMs) throw new Error('the stream is silent');
    // a poll that is downloading shows that the node is alive
    if (this.#reader.isDownloading) return this.#deliverLater({ type: 'pong' });
    await this.#greetNode();
    if (this.#reader.silentMs > TIMEOUTS.silenceMs) this.#replaceSilentRequest();
    this.deliver({ type: 'pong' });
  }

  /** The node answers pings, but a firewall may have forgotten the connection of the stream. For a poll, silence is normal. */
  #replaceSilentRequest(): void {
    const now = performance.now();
    if (!this.isLossy && (!this.#reader.isStreaming || now < this.#keepsStreamUntil)) return;
    this.#keepsStreamUntil = now + LOSSY_MS;
    this.#reader.restart();
  }

  /** Converts the HTTP response to a protocol message, which has the same fields plus `type` and `ref`. */
  async #messageOf(type: ServerMessage['type'], ref: number, url: string, response: Response): Promise<ServerMessage> {
    if (!response.ok) {
      const { error, isFromNode } = await refusalOf(response, url);
      // a proxy may fail after it has passed a publish on
      const mayBeStored = type === 'published' && !isFromNode && response.status >= 500;
      return { type: 'error', ref, error: mayBeStored ? { ...error, code: 'timeout' } : error };
    }
    const fields = this.#context.parseJson(await response.text()) as object;
    return decodeAllData({ ...fields, type, ref } as ServerMessage);
  }
}
