/**
 * Server-sent events (SSE) for reading, and POST for publishing. Channels that are subscribed in one turn of the event loop and
 * start in the same way, such as from `now`, share a stream. Once all channels have a position, one stream replaces the
 * others. They are closed only when it is active, and the client's core drops the messages that arrive twice.
 */

import { isStartWord } from '../../wire/after.js';
import type { After, ServerMessage, ServerMessageOf } from '../../wire/client.js';
import { CLOSED_ABNORMALLY } from '../../wire/errors.js';
import { PUBLIC_LIMITS } from '../../wire/public-limits.js';
import { HttpTransport, inBatches } from './http-transport.js';
import { decodeAllData, decodeFrame } from './json.js';
import { type SseEvent, SseParser } from './sse-events.js';
import type { TransportConnection, TransportContext, TransportEvents } from './transport.js';

export function openSse(url: string, events: TransportEvents, context: TransportContext): TransportConnection {
  return new SseTransport(url, events, context);
}

interface WantedChannel {
  readonly after: After;
  /** The open streams that include this channel; more than one while a new stream replaces an old one. */
  readonly streams: Set<Stream>;
  /** The core has received `subscribed` for this channel. */
  isSubscribed: boolean;
}

interface Stream {
  /** The channels for which it was opened. */
  readonly channels: readonly string[];
  readonly abort: AbortController;
  heardAt: number;
}

/** More streams than this are merged even if a channel read from `start` is empty, and so has no position yet. */
const STREAMS_MAX = 4;
/** How long to wait for further subscriptions before streams are merged. */
const MERGE_DELAY_MS = 1_000;
/** A stream that is silent for this long counts as lost. The node sends a heartbeat every 25 s. */
const SILENCE_MAX_MS = 60_000;

class SseTransport extends HttpTransport {
  readonly #wanted = new Map<string, WantedChannel>();
  readonly #streams = new Set<Stream>();
  #isOpeningPlanned = false;
  #mergeTimer: ReturnType<typeof setTimeout> | undefined;

  protected subscribe(channel: string, after: After): void {
    for (const stream of this.#wanted.get(channel)?.streams ?? []) this.#release(stream, channel);
    this.#wanted.set(channel, { after, streams: new Set(), isSubscribed: false });
    if (this.#isOpeningPlanned) return;
    this.#isOpeningPlanned = true;
    queueMicrotask(() => this.#openMissing());
  }

  protected unsubscribe(channel: string): void {
    const wanted = this.#wanted.get(channel);
    if (wanted === undefined) return;
    this.#wanted.delete(channel);
    for (const stream of wanted.streams) this.#release(stream, channel);
  }

  /** Replaces all streams. Channels with a position are read from the old ones until the new ones are active. */
  protected reopen(): void {
    const withPosition: string[] = [];
    for (const [channel, { after, isSubscribed }] of this.#wanted) {
      if (isSubscribed && this.resumeAfter(channel) !== undefined) withPosition.push(channel);
      else this.subscribe(channel, after);
    }
    this.#openAll(withPosition, 'position');
  }

  protected stopReading(): void {
    clearTimeout(this.#mergeTimer);
    for (const stream of this.#streams) stream.abort.abort();
    this.#streams.clear();
  }

  protected get isAlive(): boolean {
    for (const stream of this.#streams) if (performance.now() - stream.heardAt > SILENCE_MAX_MS) return false;
    return true;
  }

  /** Opens streams for channels without one, grouped by where to read from: a word such as `now`, or their positions. */
  #openMissing(): void {
    this.#isOpeningPlanned = false;
    if (this.isClosed) return;
    const groups = new Map<string, string[]>();
    for (const [channel, { after, streams }] of this.#wanted) {
      if (streams.size > 0) continue;
      const from = isStartWord(after) ? after : 'position';
      groups.set(from, [...(groups.get(from) ?? []), channel]);
    }
    for (const [from, channels] of groups) this.#openAll(channels, from);
  }

  #openAll(channels: readonly string[], from: string): void {
    // the user's own channel first
    const sorted = [...channels].sort((a, b) => Number(b === this.ownChannel) - Number(a === this.ownChannel));
    for (const batch of inBatches(sorted)) this.#open(batch, from);
  }

  #open(channels: readonly string[], from: string): void {
    const stream: Stream = { channels, abort: new AbortController(), heardAt: performance.now() };
    this.#streams.add(stream);
    for (const channel of channels) this.#wanted.get(channel)!.streams.add(stream);
    void this.#run(stream, from);
  }

  async #run(stream: Stream, from: string): Promise<void> {
    try {
      // `moves`: this client understands the message `move`
      const url = this.urlToRead('/v1/subscribe', stream.channels, from, ['moves', 1]);
      const response = await this.request(url, { headers: { accept: 'text/event-stream' } }, stream.abort.signal);
      if (!response.ok || response.body === null) return await this.#openSeparately(stream, from, response);
      this.rememberNode(response);
      const parser = new SseParser();
      const reader = response.body.getReader();
      for (;;) {
        const { done, value } = await reader.read();
        if (done) break;
        stream.heardAt = performance.now();
        for (const event of parser.push(value)) this.#onEvent(stream, event);
      }
      this.#onLost(stream, 'the stream has ended');
    } catch (error) {
      this.#onLost(stream, (error as Error).message);
    }
  }

  #onLost(stream: Stream, reason: string): void {
    if (!this.#streams.has(stream)) return;
    this.fail(CLOSED_ABNORMALLY, reason);
  }

  protected resumeAfter(channel: string): string | undefined {
    const after = this.#wanted.get(channel)?.after;
    return this.context.positionOf(channel) ?? (after === undefined || isStartWord(after) ? undefined : after);
  }

  /** The request was refused. If one of several channels may be the cause, opens a stream for each channel. */
  async #openSeparately(stream: Stream, from: string, response: Response): Promise<void> {
    const channels = await this.onRefusal(stream.channels, response, stream.abort.signal);
    this.#streams.delete(stream);
    for (const channel of channels) {
      if (this.#wanted.get(channel)?.streams.delete(stream)) this.#open([channel], from);
    }
  }

  #onEvent(stream: Stream, { event, data }: SseEvent): void {
    this.events.onWorking();
    if (!this.#streams.has(stream)) return;
    const frame = decodeFrame(data, this.context.parseJson) as ServerMessage & { code?: number; reason?: string };
    if (event === 'close') return this.fail(frame.code ?? CLOSED_ABNORMALLY, frame.reason ?? '');
    this.#onMessage(stream, event === '' ? ({ ...frame, type: 'message' } as ServerMessage) : frame);
  }

  #onMessage(stream: Stream, message: ServerMessage): void {
    switch (message.type) {
      case 'subscribed':
        return this.#onSubscribed(stream, message);
      case 'message':
      case 'position':
      case 'gap':
      case 'members':
      case 'members-changed':
        // every stream delivers the user's own channel, so only accept it from the one that was opened for it
        if (this.#wanted.get(message.channel)?.streams.has(stream)) this.deliver(decodeAllData(message));
        return;
      case 'error':
        // the node has ended this subscription, so the next stream must not include it
        if (message.channel !== undefined) this.unsubscribe(message.channel);
        return this.deliver(message);
      default:
        this.deliver(message);
    }
  }

  #onSubscribed(stream: Stream, message: ServerMessageOf<'subscribed'>): void {
    const wanted = this.#wanted.get(message.channel);
    if (wanted === undefined || !wanted.streams.has(stream)) return;
    if (!wanted.isSubscribed || message.ended) {
      wanted.isSubscribed = true;
      this.deliver(message);
    }
    // this stream delivers the channel now, so the others are not needed for it
    for (const other of wanted.streams) if (other !== stream) this.#release(other, message.channel);
    if (this.#streams.size <= this.#streamsNeeded || this.#mergeTimer !== undefined) return;
    this.#mergeTimer = setTimeout(() => this.#merge(), MERGE_DELAY_MS);
  }

  get #streamsNeeded(): number {
    return Math.ceil(this.#wanted.size / PUBLIC_LIMITS.channelsPerStream);
  }

  /** Replaces the streams by as few as possible, or tries again later if some channels are not ready for it. */
  #merge(): void {
    this.#mergeTimer = undefined;
    if (this.isClosed || this.#streams.size <= this.#streamsNeeded) return;
    const haveAllPositions = [...this.#wanted.keys()].every((channel) => this.resumeAfter(channel) !== undefined);
    const areAllSubscribed = [...this.#wanted.values()].every((wanted) => wanted.isSubscribed);
    if (areAllSubscribed && (haveAllPositions || this.#streams.size > STREAMS_MAX))
      this.#openAll([...this.#wanted.keys()], 'position');
    else this.#mergeTimer = setTimeout(() => this.#merge(), MERGE_DELAY_MS);
  }

  /** The stream is no longer needed for this channel. It is closed once it is needed for none. */
  #release(stream: Stream, channel: string): void {
    const wanted = this.#wanted.get(channel);
    wanted?.streams.delete(stream);
    for (const other of stream.channels) if (this.#wanted.get(other)?.streams.has(stream)) return;
    this.#streams.delete(stream);
    stream.abort.abort();
  }
}
