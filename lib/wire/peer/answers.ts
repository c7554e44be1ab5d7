/**
 * The answers to forwarded publishes. Those of one turn for one peer are packed together, as bytes (bytes.ts):
 *
 *   (req−previous(zigzag)  status  position)*
 *
 * `req` is the request number of the forwarded publish. A refusal has an error's code and message in place of `position`.
 */

import { ERRORS, type ErrorCode } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ByteReader, ByteWriter, isPosition, malformed } from '../bytes.js';
import type { AppendResult } from '../entry/entry.js';

/** `status` is either `REFUSED`, or `PER_COPY` times the number of copies, with the bit `DELEGATED` if that applies. */
const REFUSED = 0;
const DELEGATED = 2;
const PER_COPY = 4;

const REFUSAL_MESSAGE_BYTES_MAX = 4_096;

/** Nodes send this code in place of `deleted`. Owners never use `bad-id` otherwise. */
const DELETED_BETWEEN_NODES = 'bad-id';

export class AnswersWriter extends ByteWriter {
  #lastReq = 0;

  override clear(): void {
    super.clear();
    this.#lastReq = 0;
  }

  /**
   * `isDelegated`: only the receiver's own copy is missing for `acks`. So the publish has succeeded if the receiver has
   * stored the entry at this position. Such an answer must be sent after the push that has the entry.
   */
  add(req: number, result: AppendResult, isDelegated: boolean): void {
    this.reserve(LIMITS.positionBytesMax + REFUSAL_MESSAGE_BYTES_MAX);
    this.zigzag(req - this.#lastReq);
    this.#lastReq = req;
    if (!result.ok) {
      this.uint(REFUSED);
      this.text(result.code === 'deleted' ? DELETED_BETWEEN_NODES : result.code);
      // a character takes up to three bytes
      this.text(result.message.slice(0, REFUSAL_MESSAGE_BYTES_MAX / 3));
      return;
    }
    this.uint(result.copies * PER_COPY + (isDelegated ? DELEGATED : 0));
    this.text(result.position);
  }
}

/** Call `next` until it returns false. After each call, `req` and `resultFor` are those of one answer. */
export class AnswersReader extends ByteReader {
  req = 0;
  #status = 0;
  #positionOrCode = '';
  #message = '';

  /** @throws Error if the bytes are malformed */
  next(): boolean {
    if (this.atEnd) return false;
    this.req += this.zigzag();
    this.#status = this.uint();
    // a success has at least one copy
    if (this.#status !== REFUSED && this.#status < PER_COPY) malformed('answer');
    this.#positionOrCode = this.text(LIMITS.positionBytesMax);
    this.#message = this.#status === REFUSED ? this.text(REFUSAL_MESSAGE_BYTES_MAX) : '';
    if (this.#status !== REFUSED && !isPosition(this.#positionOrCode)) malformed('position');
    if (this.#status === REFUSED && !Object.hasOwn(ERRORS, this.#positionOrCode)) malformed('code');
    return true;
  }

  get isDelegated(): boolean {
    return (this.#status & DELEGATED) !== 0;
  }

  /** Only valid if the publish succeeded. */
  get position(): string {
    return this.#positionOrCode;
  }

  resultFor(id: string): AppendResult {
    if (this.#status === REFUSED) {
      const code = this.#positionOrCode === DELETED_BETWEEN_NODES ? 'deleted' : (this.#positionOrCode as ErrorCode);
      return { ok: false, code, message: this.#message };
    }
    return { ok: true, id, position: this.#positionOrCode, copies: Math.floor(this.#status / PER_COPY) };
  }
}
