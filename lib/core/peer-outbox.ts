/**
 * Collects the messages of one turn for each peer, and sends them as one frame: [digest of the known members, iteration,
 * …messages]. Every message is a positional array that begins with the number of its type.
 */
import { Packr, Unpackr } from 'msgpackr';
import { AnswersWriter } from '../wire/answers.js';
import type { AppendResult } from '../wire/entry.js';
import { MalformedFrame } from '../wire/errors.js';
import type { NodeId } from '../wire/ids.js';
import { LIMITS } from '../wire/limits.js';
import { scanMsgpack } from '../wire/msgpack-scan.js';
import { type EncodedMessage, encodeRouting } from '../wire/routing.js';

/** More than this is sent as several frames, so that a large transfer does not delay the messages after it. */
const FRAME_BYTES_TARGET = 1024 * 1024;

/** msgpackr writes frames one after the other into a buffer of this size. */
const PACK_BUFFER_BYTES = 64 * 1024;

const DIGEST_CHARS_MAX = 16;

/** What each message needs besides its content, roughly. */
const HEADER_BYTES = 16;

export interface PeerFrame {
  readonly viewDigest: string;
  readonly iteration: string;
  readonly messages: readonly EncodedMessage[];
}

const packr = new Packr({ useRecords: false, largeBigIntToFloat: true });
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true });

/** Once the collected answers exceed this, they become one message, and the next answer begins another. */
const BATCH_BYTES_MAX = 256 * 1024;
const BATCH_BYTES_INITIAL = 4 * 1024;

class PeerQueue {
  messages: EncodedMessage[] = [];
  bytes = 0;
  #answers: AnswersWriter | null = null;

  add(message: EncodedMessage, roughBytes: number): void {
    this.messages.push(message);
    this.bytes += roughBytes + HEADER_BYTES;
  }

  /** `isDelegated`: the publish has succeeded once the peer has stored its entry. */
  answer(req: number, result: AppendResult, isDelegated: boolean): void {
    this.#answers ??= new AnswersWriter(BATCH_BYTES_INITIAL);
    this.#answers.add(req, result, isDelegated);
    if (this.#answers.length > BATCH_BYTES_MAX) this.#flushAnswers(this.#answers);
  }

  /** Removes and returns all messages, with the answers last. */
  take(): EncodedMessage[] {
    if (this.#answers !== null) this.#flushAnswers(this.#answers);
    const { messages } = this;
    this.messages = [];
    return messages;
  }

  #flushAnswers(writer: AnswersWriter): void {
    const { length } = writer;
    if (length > 0) this.add(encodeRouting({ type: 'answers', bytes: writer.slice(0, length) }), length);
    writer.clear();
  }
}

export class PeerOutbox {
  readonly #queues = new Map<NodeId, PeerQueue>();

  add(to: NodeId, message: EncodedMessage, roughBytes: number): void {
    this.#queueOf(to).add(message, roughBytes);
  }

  answer(to: NodeId, req: number, result: AppendResult, isDelegated: boolean): void {
    this.#queueOf(to).answer(req, result, isDelegated);
  }

  delete(to: NodeId): void {
    this.#queues.delete(to);
  }

  flush(
    what: 'urgent' | 'all',
    viewDigest: string,
    iteration: string,
    send: (to: NodeId, frame: Uint8Array) => void,
  ): void {
    for (const [to, queue] of this.#queues) {
      // answers are less urgent, because no other message depends on them
      if (what === 'urgent' && queue.messages.length === 0) continue;
      const messages = queue.take();
      if (messages.length === 0) continue;
      const parts = queue.bytes <= FRAME_BYTES_TARGET ? [messages] : splitByBytes(messages);
      for (const part of parts) send(to, encodeFrame(viewDigest, iteration, part));
      queue.bytes = 0;
    }
  }

  #queueOf(to: NodeId): PeerQueue {
    let queue = this.#queues.get(to);
    if (queue === undefined) {
      queue = new PeerQueue();
      this.#queues.set(to, queue);
    }
    return queue;
  }
}

export function encodeFrame(viewDigest: string, iteration: string, messages: readonly EncodedMessage[]): Uint8Array {
  const bytes = packr.pack([viewDigest, iteration, ...messages]);
  // after a large frame msgpackr would keep a buffer of four times its size, so give it a small one again
  if (bytes.length > FRAME_BYTES_TARGET) packr.useBuffer(Buffer.allocUnsafe(PACK_BUFFER_BYTES));
  return bytes;
}

/** @throws Error if the bytes are not a valid frame */
export function decodeFrame(bytes: Uint8Array): PeerFrame {
  if (bytes.length > LIMITS.peerFrameBytesMax) throw new MalformedFrame('frame over its limit');
  // reject record types first, because msgpackr would compile a function for each: 68 kB of them block for half a second
  scanMsgpack(bytes, LIMITS.peerFrameValuesMax);
  const array: unknown = unpackr.unpack(bytes);
  if (!Array.isArray(array) || array.length < 2) throw new MalformedFrame('a frame must be an array');
  const [viewDigest, iteration, ...messages] = array as unknown[];
  if (!isDigest(viewDigest) || !isDigest(iteration)) throw new MalformedFrame('a frame must begin with two digests');
  for (const message of messages) if (!Array.isArray(message)) throw new MalformedFrame('a message must be an array');
  return { viewDigest, iteration, messages: messages as EncodedMessage[] };
}

function isDigest(value: unknown): value is string {
  return typeof value === 'string' && value.length <= DIGEST_CHARS_MAX;
}

function* splitByBytes(messages: readonly EncodedMessage[]): Generator<EncodedMessage[]> {
  let part: EncodedMessage[] = [];
  let bytes = 0;
  for (const message of messages) {
    part.push(message);
    bytes += roughSize(message);
    if (bytes < FRAME_BYTES_TARGET) continue;
    yield part;
    part = [];
    bytes = 0;
  }
  if (part.length > 0) yield part;
}

function roughSize(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length;
  if (Array.isArray(value)) return value.reduce((sum: number, item) => sum + roughSize(item), 1);
  return 4;
}
