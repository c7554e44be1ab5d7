/**
 * The publisher for halod. It numbers messages per channel, like the client library. A temporarily refused message is sent again
 * with the same number, while later ones for the channel wait, so a retry neither repeats nor reorders messages.
 */
import type { LeanWebSocket } from '../../harness/websocket.js';
import { openWebSocket } from './connections.js';
import { appHeaders, type Endpoint, type PublisherLink, type PublisherWire } from './wire.js';
import { BatchWriter } from './writer.js';

const FRAME_MESSAGES_MAX = 256;
const RETRY_DELAY_MS = 50;
/** A channel may be published at several nodes, so each connection has publisher names of its own. */
let connections = 0;

interface Message {
  readonly id: number;
  readonly channel: number;
  readonly data: Buffer;
  /** Its sequence number in the channel's publisher session; 0 before it gets one. */
  seq: number;
}

interface Answer {
  readonly type: string;
  readonly ref: number;
  readonly results: readonly { readonly error?: { readonly code: string; readonly retry: boolean } }[];
}

/** Leaves out the results if none is an error, because parsing them would take CPU time from the nodes. */
function parseAnswer(text: string): Answer {
  const ref = text.includes('"error"') ? undefined : /^\{"type":"published","ref":(\d+)/.exec(text)?.[1];
  return ref === undefined ? (JSON.parse(text) as Answer) : { type: 'published', ref: Number(ref), results: [] };
}

export class HalodPublisher implements PublisherWire {
  /** Callbacks of the load generator, and the channels. */
  readonly #link: PublisherLink;
  readonly #name = `bench${connections++}-`;
  readonly #socket: LeanWebSocket;
  readonly #batch = new BatchWriter();
  /** The messages of each `publish` frame without an answer, by the frame's `ref`. */
  readonly #unanswered = new Map<number, readonly Message[]>();
  /** By channel: the last sequence number used, the number of the publisher session, and how many messages have no answer yet. */
  readonly #sequences: Int32Array;
  readonly #sessions: Int32Array;
  readonly #underWay: Int32Array;
  /** By channel: the refused messages to send again, and the later ones that wait for them. */
  readonly #waiting = new Map<number, Message[]>();
  /**
   * Channels whose next retry starts a new session, because a number is missing for good or the node has forgotten the session.
   * If nothing waits for a retry yet, the next message will, because the node refuses its number.
   */
  readonly #needNewSession = new Set<number>();
  /** The messages in `#batch`, which becomes the frame with this `ref`. */
  #messages: Message[] = [];
  #ref = 0;
  #retryTimer: NodeJS.Timeout | undefined;

  constructor(link: PublisherLink, endpoint: Endpoint) {
    this.#link = link;
    this.#sequences = new Int32Array(link.channels.length);
    this.#sessions = new Int32Array(link.channels.length);
    this.#underWay = new Int32Array(link.channels.length);
    this.#socket = openWebSocket(
      link,
      { ...endpoint, path: '/v1/ws', protocol: 'halod.v1.json', headers: appHeaders(endpoint) },
      () => this.#socket.send('{"type":"connect","relay":true}'), // `relay`: do not redirect to another node
      (data, start, end) => this.#onAnswer(parseAnswer(data.toString('latin1', start, end))),
    );
  }

  add(id: number, channel: number, payload: Buffer): void {
    const message = { id, channel, data: Buffer.from(payload), seq: 0 };
    if (this.#waiting.has(channel)) this.#postpone(message);
    else this.#addToBatch(message);
  }

  flush(): void {
    if (this.#messages.length === 0) return;
    this.#batch.addText(']}');
    this.#unanswered.set(this.#ref++, this.#messages);
    this.#messages = [];
    this.#socket.sendInPlace(this.#batch.take());
  }

  #addToBatch(message: Message): void {
    const { channel, data } = message;
    message.seq ||= ++this.#sequences[channel]!;
    // user `u7` reads its own channel, `@u7`
    const name = `${this.#link.kind === 'own' ? '@' : ''}${this.#link.channels[channel]}`;
    const publisher = `${this.#name}${this.#sessions[channel]}`;
    this.#batch.addText(this.#messages.length === 0 ? `{"type":"publish","ref":${this.#ref},"messages":[` : ',');
    this.#batch.addMessage(`{"channel":"${name}","publisher":"${publisher}","seq":${message.seq},"data":`, data, '}');
    this.#underWay[channel]!++;
    if (this.#messages.push(message) === FRAME_MESSAGES_MAX) this.flush();
  }

  #onAnswer({ type, ref, results }: Answer): void {
    if (type === 'connected') this.#link.ready();
    if (type !== 'published') return;
    for (const [index, message] of this.#unanswered.get(ref)!.entries()) {
      const { id, channel } = message;
      const error = results[index]?.error;
      this.#underWay[channel]!--;
      if (error === undefined) this.#link.acked(id);
      else {
        if (error.code === 'publisher-unknown' || !error.retry) this.#needNewSession.add(channel);
        if (error.code === 'publisher-unknown' || error.retry) this.#postpone(message);
        else this.#link.refused(id, error.code);
      }
    }
    this.#unanswered.delete(ref);
  }

  #postpone(message: Message): void {
    const waiting = this.#waiting.get(message.channel);
    if (waiting === undefined) this.#waiting.set(message.channel, [message]);
    else waiting.push(message);
    this.#retryTimer ??= setTimeout(() => this.#retry(), RETRY_DELAY_MS);
  }

  /** Sends the waiting messages of each channel whose earlier messages all have an answer. */
  #retry(): void {
    this.#retryTimer = undefined;
    for (const [channel, messages] of this.#waiting) {
      if (this.#underWay[channel]! > 0) continue;
      this.#waiting.delete(channel);
      if (this.#needNewSession.delete(channel)) {
        this.#sessions[channel]!++;
        this.#sequences[channel] = 0;
        for (const message of messages) message.seq = 0;
      }
      for (const message of messages.sort((a, b) => a.id - b.id)) this.#addToBatch(message);
    }
    this.flush();
    if (this.#waiting.size > 0) this.#retryTimer = setTimeout(() => this.#retry(), RETRY_DELAY_MS);
  }
}
