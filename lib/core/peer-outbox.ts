/** Collects the messages of one turn for one peer, which then go into one frame, or into several if they are large. */
import { AnswersWriter } from '../wire/answers.js';
import type { AppendResult } from '../wire/entry.js';
import { FRAME_BYTES_TARGET } from '../wire/peer-frame.js';
import { type EncodedMessage, encodeRouting } from '../wire/routing.js';

/** What each message needs besides its content, roughly. */
const HEADER_BYTES = 16;

/** Once the collected answers exceed this, they become one message, and the next answer begins another. */
const BATCH_BYTES_MAX = 256 * 1024;
const BATCH_BYTES_INITIAL = 4 * 1024;

export class PeerOutbox {
  #messages: EncodedMessage[] = [];
  #bytes = 0;
  #answers: AnswersWriter | null = null;

  /** Answers are not urgent, because no other message depends on them. */
  get isUrgent(): boolean {
    return this.#messages.length > 0;
  }

  add(message: EncodedMessage, roughBytes: number): void {
    this.#messages.push(message);
    this.#bytes += roughBytes + HEADER_BYTES;
  }

  /** `isDelegated`: the publish has succeeded once the peer has stored its entry. */
  answer(req: number, result: AppendResult, isDelegated: boolean): void {
    this.#answers ??= new AnswersWriter(BATCH_BYTES_INITIAL);
    this.#answers.add(req, result, isDelegated);
    if (this.#answers.length > BATCH_BYTES_MAX) this.#flushAnswers(this.#answers);
  }

  /** Removes all messages, and returns those of each frame. The answers come last. */
  take(): Iterable<EncodedMessage[]> {
    if (this.#answers !== null) this.#flushAnswers(this.#answers);
    const messages = this.#messages;
    if (messages.length === 0) return [];
    const frames = this.#bytes <= FRAME_BYTES_TARGET ? [messages] : splitByBytes(messages);
    this.#messages = [];
    this.#bytes = 0;
    return frames;
  }

  #flushAnswers(writer: AnswersWriter): void {
    const { length } = writer;
    if (length > 0) this.add(encodeRouting({ type: 'answers', bytes: writer.slice(0, length) }), length);
    writer.clear();
  }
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
