/** Collects the messages of one turn for one peer, which then go into one frame, or into several if they are large. */

import type { ByteWriter } from '../../wire/bytes.js';
import type { AppendResult } from '../../wire/entry/entry.js';
import type { NodeId } from '../../wire/ids.js';
import { AnswersWriter } from '../../wire/peer/answers.js';
import { type Forward, ForwardsWriter } from '../../wire/peer/forwards.js';
import { FRAME_BYTES_TARGET } from '../../wire/peer/peer-frame.js';
import { type EncodedMessage, encodeRouting } from '../../wire/peer/routing.js';

/** Forwarded publishes, and the answers to such publishes, are batched into messages of about this size at most. */
const BATCH_BYTES_MAX = 256 * 1024;
const BATCH_BYTES_INITIAL = 4 * 1024;

export class PeerOutbox {
  readonly peer: NodeId;
  /** The messages of each frame. A frame is complete once it has `FRAME_BYTES_TARGET`. */
  #frames: EncodedMessage[][] = [];
  #lastFrameBytes = 0;
  #forwards: ForwardsWriter | null = null;
  #answers: AnswersWriter | null = null;

  constructor(peer: NodeId) {
    this.peer = peer;
  }

  get isEmpty(): boolean {
    return !this.isUrgent && (this.#answers?.length ?? 0) === 0;
  }

  /** Answers are not urgent, because no other message depends on them. */
  get isUrgent(): boolean {
    return this.#frames.length > 0 || (this.#forwards?.length ?? 0) > 0;
  }

  add(message: EncodedMessage): void {
    // earlier forwards go first, so that a read, for example, does not overtake a publish
    this.#endBatch('forwards', this.#forwards);
    this.#push(message);
  }

  forward(forward: Forward): void {
    this.#forwards ??= new ForwardsWriter(BATCH_BYTES_INITIAL);
    this.#forwards.add(forward);
    if (this.#forwards.length > BATCH_BYTES_MAX) this.#endBatch('forwards', this.#forwards);
  }

  /** `isDelegated`: the publish has succeeded once the peer has stored its entry. */
  answer(req: number, result: AppendResult, isDelegated: boolean): void {
    this.#answers ??= new AnswersWriter(BATCH_BYTES_INITIAL);
    this.#answers.add(req, result, isDelegated);
    if (this.#answers.length > BATCH_BYTES_MAX) this.#endBatch('answers', this.#answers);
  }

  /** Removes all messages, and returns those of each frame. The answers come last. */
  take(): Iterable<EncodedMessage[]> {
    this.#endBatch('forwards', this.#forwards);
    this.#endBatch('answers', this.#answers);
    const frames = this.#frames;
    this.#frames = [];
    return frames;
  }

  #endBatch(type: 'forwards' | 'answers', writer: ByteWriter | null): void {
    if (writer === null || writer.length === 0) return;
    this.#push(encodeRouting({ type, bytes: writer.slice(0, writer.length) }));
    writer.clear();
  }

  #push(message: EncodedMessage): void {
    const last = this.#lastFrameBytes < FRAME_BYTES_TARGET ? this.#frames.at(-1) : undefined;
    if (last === undefined) this.#frames.push([message]);
    else last.push(message);
    this.#lastFrameBytes = (last === undefined ? 0 : this.#lastFrameBytes) + roughSize(message);
  }
}

export function roughSize(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length;
  if (!Array.isArray(value)) return 4;
  let size = 1;
  for (let i = 0; i < value.length; i++) size += roughSize(value[i]);
  return size;
}
