/**
 * Reads all channels of a client with one request at a time: a stream of server-sent events, or one long-poll after another.
 * After a change, a new request continues from the channels' positions, and the client's core drops what arrives twice.
 */

import { CLOSE, CLOSED_ABNORMALLY } from '../../base/errors.js';
import { PUBLIC_LIMITS } from '../../base/public-limits.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { After, PresenceRequest, ServerMessage } from '../../wire/messages.js';
import { isStartWord } from '../../wire/position/after.js';
import { formatStreamPosition } from '../../wire/position/stream-position.js';
import { isUnservedError } from '../core/connection.js';
import { refusalOf } from './http-refusal.js';
import { decodeAllData, decodeFrame } from './json.js';
import { messagesOf, type PollAnswer, positionAt } from './poll-answer.js';
import { SseParser } from './sse-events.js';
import { Tabs } from './tabs.js';
import type { TransportContext } from './transport.js';

export type UrlQuery = readonly (readonly [string, unknown])[];

/** A request that may be repeated, because it changes nothing. */
export interface HttpRead {
  readonly signal: AbortSignal;
  readonly body?: string | undefined;
  readonly accept?: string | undefined;
  /** For how long the node may hold the request. */
  readonly waitMs?: number;
}

export interface ReaderHost {
  /** The user's own channel `@user`, which every stream and poll includes. */
  readonly ownChannel: string | undefined;
  /** The URL of the request `hello=node`, with which the transport checks that a node answers. */
  readonly helloUrl: string;
  readonly isClosed: boolean;
  /** A load balancer may be sending some requests to a node that does not answer. */
  readonly isLossy: boolean;
  urlFor(path: string, query: UrlQuery): string;
  /** With a body, it is a POST. */
  request(url: string, body?: string, signal?: AbortSignal, accept?: string): Promise<Response>;
  /** Like `request`, but hedged. */
  read(url: string, read: HttpRead): Promise<Response>;
  /** Aborts `call` if the transport closes before `run` has finished. */
  abortable<T>(run: (call: AbortController) => Promise<T>): Promise<T>;
  /** A stream or poll was answered. */
  onReading(response: Response): void;
  /** Rejects if the node now sees the client as a different user, because its cookie has changed. */
  checkUser(): Promise<void>;
  deliver(message: ServerMessage): void;
  fail(code: number, reason: string): void;
}

/** A subscription. Each `subscribe` creates a new object, so that responses to earlier requests are not delivered to it. */
interface HttpSubscription {
  /** Where the subscription starts, or the position after the last poll. */
  after: After;
  /** The core has received `subscribed`. */
  isActive: boolean;
  /** Its last delivery came from a stream, so only the core knows its position. */
  isStreamed?: boolean;
}

/** Those of the events `close` and `ping`, which only streams have. */
type StreamEventFields = { readonly code: number; readonly reason: string; readonly id: string };

/** The channels of one request. */
type Batch = readonly (readonly [string, HttpSubscription])[];

/** How long a poll waits if the channels need several polls at once. It is short because they may occupy all connections of a browser. */
const SHARED_WAIT_MS = 1_000;
/** How long a poll waits while requests are being lost. A lost poll is noticed only when it is overdue. */
const LOSSY_WAIT_MS = 3_000;
/** A client that may not keep a request open (tabs.ts) polls for only this long, and then pauses. */
const BRIEF_WAIT_MS = 150;
/** If the first bytes of a stream take longer, the client checks whether a proxy is buffering them, and then polls. */
const FIRST_BYTES_MS = 5_000;
/** Half of the URL length that nginx accepts. */
const URL_CHARS_MAX = 4_000;
/** A proxy may refuse reads with POST. POST is then tried again after this time. */
const POST_RETRY_MS = 60_000;

export class HttpReader {
  /** True while the answer to a poll is downloading. On a slow network that may delay the answer to a ping. */
  isDownloading = false;
  readonly #host: ReaderHost;
  readonly #context: TransportContext;
  readonly #subscriptions = new Map<string, HttpSubscription>();
  #usesStreams: boolean;
  #tabs: Tabs | undefined;
  /** Aborted by `restart` whenever the request must change, such as after a new subscription. */
  #restartRequested = new AbortController();
  /** The open streams: normally one, and two while one replaces the other. */
  readonly #streams = new Set<AbortController>();
  #avoidPostUntil = 0;
  #heardAt = 0;
  /** Identifies the channels that the server has chosen. A node with other ones sends those instead, with the status 202. */
  #chosenDigest = '';
  /** `refreshed` of the last poll's answer. */
  #refreshed: number | undefined;
  /** The id of the newest ping, until it is answered. */
  #pingId = '';

  constructor(host: ReaderHost, context: TransportContext, usesStreams: boolean) {
    this.#host = host;
    this.#context = context;
    this.#usesStreams = usesStreams;
  }

  get silentMs(): number {
    return this.#subscriptions.size > 0 ? performance.now() - this.#heardAt : 0;
  }

  get isStreaming(): boolean {
    return this.#streams.size > 0;
  }

  isUnanswered(channel: string): boolean {
    return this.#subscriptions.get(channel)?.isActive === false;
  }

  subscribe(channel: string, after: After): void {
    if (this.#subscriptions.size === 0) this.#heardAt = performance.now();
    this.#subscriptions.set(channel, { after, isActive: false });
    this.restart();
    // only the first subscription starts the loop of requests
    if (this.#tabs !== undefined) return;
    this.#tabs = new Tabs(this.#host.helloUrl, () => this.restart());
    // later, so that the subscriptions of this turn share the first request
    queueMicrotask(() => this.#run().catch((error: Error) => this.#host.fail(CLOSED_ABNORMALLY, error.message)));
  }

  unsubscribe(channel: string): void {
    if (this.#subscriptions.delete(channel)) this.restart();
  }

  /** Sends a new request, for example because the token or a presence state has changed. */
  restart(): void {
    this.#restartRequested.abort();
  }

  close(): void {
    this.#tabs?.close();
    this.#closeStreams();
    this.restart();
  }

  async #run(): Promise<void> {
    for (let wasInterrupted = false; !this.#host.isClosed;) {
      this.#restartRequested = new AbortController();
      const { signal } = this.#restartRequested;
      // during a move, the core does not unsubscribe from a channel that the other connection has ended
      const all = [...this.#subscriptions].filter(([channel]) => this.#context.readerOf!(channel));
      const batches = this.#splitIntoRequests(all);
      const { mayKeepOpen } = this.#tabs!;
      if (all.length === 0) {
        this.#closeStreams();
        await pause(signal);
      } else if (this.#usesStreams && mayKeepOpen && batches.length === 1) {
        await this.#stream(all, signal);
      } else if (all.some(([, subscription]) => !subscription.isActive)) {
        // only an answer makes a subscription active, so these polls do not wait
        await Promise.all(batches.map((batch) => this.#poll(batch, 0)));
      } else {
        this.#closeStreams();
        // changes do not interrupt a brief poll, so that messages arrive even if changes are frequent
        const isBrief: boolean = wasInterrupted || !mayKeepOpen;
        const singleWaitMs = this.#host.isLossy ? LOSSY_WAIT_MS : TIMEOUTS.pollWaitMs;
        const longWaitMs = batches.length > 1 ? SHARED_WAIT_MS : singleWaitMs;
        const polls = batches.map((batch) =>
          isBrief ? this.#poll(batch, BRIEF_WAIT_MS) : this.#poll(batch, longWaitMs, signal),
        );
        const ignoreAbort = (error: unknown) => (signal.aborted && !isBrief ? [] : Promise.reject(error));
        const messageCounts = await Promise.all(polls).catch(ignoreAbort);
        wasInterrupted = signal.aborted;
        if (!mayKeepOpen && !messageCounts.some((count) => count > 0)) await pause(signal, TIMEOUTS.pollPauseMs);
      }
    }
  }

  #closeStreams(except?: AbortController): void {
    for (const stream of this.#streams) {
      if (stream === except) continue;
      this.#streams.delete(stream);
      stream.abort();
    }
  }

  /** Replaces the current stream as soon as the node has accepted the new one. Resolves when another request is needed. */
  async #stream(batch: Batch, changed: AbortSignal): Promise<void> {
    const stream = new AbortController();
    this.#streams.add(stream);
    let isWaiting = true;
    const timer = setTimeout(async () => {
      // if the app is just slow, this later request is answered after the stream; polls would burden the app further
      await this.#host.checkUser().catch(() => {});
      if (!isWaiting) return;
      this.#usesStreams = false;
      this.#closeStreams();
      this.restart();
    }, FIRST_BYTES_MS);
    const stopTimer = (): void => {
      isWaiting = false;
      clearTimeout(timer);
    };
    const onError = (error: Error): undefined => {
      stopTimer();
      if (!stream.signal.aborted) this.#host.fail(CLOSED_ABNORMALLY, error.message);
    };
    const response = await this.#request(batch, undefined, stream.signal).catch(onError);
    if (response === undefined) return;
    if (response.status !== 200) {
      stopTimer();
      this.#streams.delete(stream);
      return this.#onRefusal(batch, response);
    }
    this.#closeStreams(stream);
    this.#readStream(response, new Map(batch), stopTimer).catch(onError);
    await pause(changed);
  }

  async #readStream(response: Response, asked: Map<string, HttpSubscription>, onBytes: () => void): Promise<never> {
    const parser = new SseParser();
    const reader = response.body!.getReader();
    for (;;) {
      const { done, value } = await reader.read();
      if (done) throw new Error('the stream has ended');
      onBytes();
      this.#heardAt = performance.now();
      // any bytes count as a pong, because heartbeats are SSE comments, which produce no events
      this.#host.deliver({ type: 'pong' });
      for (const { event, data } of parser.push(value)) {
        const frame = decodeFrame(data, this.#context.parseJson) as ServerMessage & StreamEventFields;
        if (event === 'connected') this.#host.onReading(response);
        if (event === 'close') this.#host.fail(frame.code, frame.reason);
        else if (event === 'ping') void this.#answerPing(frame.id);
        // a channel's messages are the events without a name
        else if (event === '') this.#deliver({ ...frame, type: 'message' } as ServerMessage, asked, 'stream');
        else this.#deliver(frame, asked, 'stream');
      }
    }
  }

  /** Tells the node how far the stream has been read. One request runs at a time, because an answer covers all earlier pings. */
  async #answerPing(id: string): Promise<void> {
    const isAnswering = this.#pingId !== '';
    this.#pingId = id;
    if (isAnswering) return;
    for (let answered = ''; answered !== this.#pingId;) {
      answered = this.#pingId;
      const url = this.#host.urlFor('/v1/subscribe', [
        ['hello', 'pong'],
        ['id', answered],
      ]);
      // the node pings again if the answer is lost
      await this.#host
        .request(url, undefined, AbortSignal.timeout(TIMEOUTS.openMs))
        .then((response) => response.text())
        .catch(() => {});
    }
    this.#pingId = '';
  }

  /** Resolves with the number of messages. */
  async #poll(batch: Batch, waitMs: number, signal?: AbortSignal): Promise<number> {
    if (!signal) return this.#host.abortable((call) => this.#poll(batch, waitMs, call.signal));
    const starts = new Map(batch.map(([channel]) => [channel, this.#afterOf(channel)]));
    const response = await this.#request(batch, waitMs, signal);
    if (response.status !== 200) return this.#onRefusal(batch, response).then(() => 0);
    this.isDownloading = true;
    const text = await this.#download(response).finally(() => (this.isDownloading = false));
    const answer = this.#context.parseJson(text) as PollAnswer;
    this.#heardAt = performance.now();
    this.#host.onReading(response);
    const asked = new Map(batch);
    // the hooks need newly chosen channels before they hear of a refresh, so another poll asks for those first
    if (answer.refreshed !== this.#refreshed && this.#chosenDigest) this.restart();
    else if (answer.refreshed) this.#host.deliver({ type: 'refreshed', version: answer.refreshed });
    this.#refreshed = answer.refreshed;
    for (const message of messagesOf(answer, starts, this.#withOwnChannel(batch)))
      this.#deliver(message, asked, 'poll');
    return answer.messages.length;
  }

  /** Reads the body chunk by chunk where the platform can, so that a slow download does not count as silence. */
  async #download(response: Response): Promise<string> {
    this.#heardAt = performance.now();
    if (!response.body?.getReader || typeof TextDecoder === 'undefined') return response.text();
    const reader = response.body.getReader();
    const decoder = new TextDecoder();
    for (let text = ''; ;) {
      const { done, value } = await reader.read();
      if (done) return text;
      this.#heardAt = performance.now();
      text += decoder.decode(value, { stream: true });
    }
  }

  #deliver(message: ServerMessage, asked: ReadonlyMap<string, HttpSubscription>, source: 'stream' | 'poll'): void {
    const { channel } = message as { channel?: string };
    if (message.type === 'subscriptions') this.#chosenDigest = message.digest;
    if (channel !== undefined) {
      const subscription = this.#subscriptions.get(channel);
      if (subscription === undefined || subscription !== asked.get(channel)) return;
      if (message.type === 'subscribed') {
        // a later request may be the first to report the end of the channel
        if (subscription.isActive && !message.ended) return;
        subscription.isActive = true;
      }
      subscription.isStreamed = source === 'stream' && subscription.isActive;
      if (message.type === 'position') subscription.after = message.position;
      // the node has ended this subscription, so the next request must not include it
      if (message.type === 'error') this.unsubscribe(channel);
    }
    this.#host.deliver(decodeAllData(message));
  }

  /** Requests a stream or, with `waitMs`, a poll. Uses POST only if the request cannot be expressed as a URL. */
  async #request(batch: Batch, waitMs: number | undefined, signal: AbortSignal): Promise<Response> {
    // `moves`: this is halod's client, which can follow a redirect and come back. `pongs`: it answers pings
    const [path, parameters, accept] =
      waitMs === undefined
        ? ([
            '/v1/subscribe',
            [
              ['moves', 1],
              ['pongs', 1],
            ],
            'text/event-stream',
          ] as const)
        : (['/v1/poll', [['wait', Math.floor(waitMs / 1_000)]]] as const);
    const channels = batch.map(([channel]) => ({
      channel,
      after: this.#afterOf(channel),
      presence: this.#presenceOf(channel),
      wasChosen: this.#context.readerOf!(channel)?.isRemoved || undefined,
    }));
    const removed = channels.flatMap(({ channel, wasChosen }) => (wasChosen ? this.#context.readerOf!(channel)! : []));
    // a URL has no `wasChosen`, and states the wait in whole seconds, which is too coarse for a brief poll
    const isPost = this.#mayPost && (removed.length > 0 || waitMs === BRIEF_WAIT_MS || !this.#fitsUrl(batch));
    const url = this.#host.urlFor(path, [
      ...parameters,
      ['subscriptions', this.#chosenDigest || (this.#context.hasHadList?.() ? '-' : '')],
      ...(isPost ? [] : this.#queryOf(batch)),
    ]);
    const body = isPost ? JSON.stringify({ channels, waitMs }) : undefined;
    // parallel polls leave no connections for repeats
    const response = await (waitMs === SHARED_WAIT_MS
      ? this.#host.request(url, body, signal)
      : this.#host.read(url, { body, signal, accept, waitMs: waitMs ?? 0 }));
    if (response.status === 200) for (const reader of removed) reader.isRemoved = false;
    return response;
  }

  async #onRefusal(batch: Batch, response: Response): Promise<void> {
    if (response.status === 202) {
      // a new choice of the server, or a list of errors for the channels that it has removed
      for (const message of [await response.json()].flat()) this.#deliver(message, new Map(batch), 'poll');
      return;
    }
    const { error, closeCode, isFromNode } = await refusalOf(response, this.#host.urlFor('', []));
    const [channel] = batch[0]!;
    // a proxy may only refuse POST, so try GET
    if (this.#mayPost && closeCode === CLOSED_ABNORMALLY) {
      this.#avoidPostUntil = performance.now() + POST_RETRY_MS;
      return;
    }
    if (isFromNode && isUnservedError(error)) {
      // after a redirect, the core first has to learn which node has answered
      this.#host.onReading(response);
      this.#host.deliver({ type: 'error', error });
    }
    // a 400 or a 403 may be caused by a single channel
    const concernsChannel = closeCode === CLOSE.badFrame || closeCode === CLOSE.forbidden;
    if (concernsChannel && this.#host.ownChannel) await this.#host.checkUser();
    if (concernsChannel && batch.length > 1) {
      // bisect to find the refused channels; the pause prevents a busy loop if no single channel is refused
      for (const part of this.#splitHalves(batch)) await this.#poll(part, 0);
      await pause(this.#restartRequested.signal, TIMEOUTS.pollPauseMs);
    } else if (concernsChannel && channel !== this.#host.ownChannel) {
      this.#deliver({ type: 'error', channel, error }, new Map(batch), 'poll');
    } else this.#host.fail(closeCode, error.message);
  }

  get #mayPost(): boolean {
    return performance.now() >= this.#avoidPostUntil;
  }

  #afterOf(channel: string): After {
    const { after = 'now', isStreamed } = this.#subscriptions.get(channel) ?? {};
    return (isStreamed && this.#context.readerOf!(channel)?.knownPosition) || after;
  }

  #presenceOf(channel: string): PresenceRequest | undefined {
    return this.#context.readerOf!(channel)?.members?.requestAt(performance.now());
  }

  /** The channel's start if that is a word such as `now`; '' if it is a position. */
  #startWordOf(channel: string): string {
    const after = this.#afterOf(channel);
    return isStartWord(after) ? after : '';
  }

  /** A URL has a limited length and only one `after`, so it cannot mix `now` with `start`, or either with positions. */
  #fitsUrl(batch: Batch): boolean {
    return (
      batch.length <= PUBLIC_LIMITS.channelsPerStream &&
      new Set(batch.map(([channel]) => this.#startWordOf(channel))).size === 1 &&
      this.#host.urlFor('', this.#queryOf(batch)).length <= URL_CHARS_MAX
    );
  }

  #splitIntoRequests(batch: Batch): Batch[] {
    const fitsOneRequest = this.#mayPost || batch.length < 2 || this.#fitsUrl(batch);
    return fitsOneRequest ? [batch] : this.#splitHalves(batch);
  }

  #splitHalves(batch: Batch): Batch[] {
    const middle = Math.floor(batch.length / 2);
    return [...this.#splitIntoRequests(batch.slice(0, middle)), ...this.#splitIntoRequests(batch.slice(middle))];
  }

  #queryOf(batch: Batch): UrlQuery {
    const presence = batch.map(([channel]) => [channel, this.#presenceOf(channel)]).filter(([, each]) => each);
    const after =
      this.#startWordOf(batch[0]![0]) ||
      formatStreamPosition(this.#withOwnChannel(batch), (channel) => positionAt(this.#afterOf(channel)));
    return [
      ...batch.map(([channel]) => ['channel', channel === this.#host.ownChannel ? undefined : channel] as const),
      ['presence', presence.length === 0 ? undefined : JSON.stringify(Object.fromEntries(presence))],
      ['after', after],
    ];
  }

  #withOwnChannel(batch: Batch): string[] {
    const channels = new Set(batch.map(([channel]) => channel));
    if (this.#host.ownChannel) channels.add(this.#host.ownChannel);
    return [...channels];
  }
}

/** Resolves when the signal is aborted, or after `ms`. Only the latest pause of a signal ends early. */
function pause(signal: AbortSignal, ms?: number): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const timer = ms === undefined ? undefined : setTimeout(resolve, ms);
    signal.onabort = () => {
      clearTimeout(timer);
      resolve();
    };
  });
}
