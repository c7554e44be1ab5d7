/**
 * The answers to forwarded publishes. Those of one turn for one peer are packed together, as bytes (bytes.ts):
 *
 *   (req−previous(zigzag)  copies×4 + isDelegated×2  position)*
 *
 * `req` is the request number of the forwarded publish. A refusal has 0 in place of the second number, followed by the
 * error's code and message.
 */

import { ERRORS, type ErrorCode } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ByteReader, ByteWriter, isPosition, malformed } from '../bytes.js';
import type { AppendResult } from '../entry/entry.js';

/** The maximum size of a refusal's message. */
const REFUSAL_BYTES_MAX = 4_096;

/** All releases send this code in place of `deleted`. Owners never use `bad-id` otherwise. */
const DELETED_BETWEEN_NODES = 'bad-id';

export class AnswersWriter extends ByteWriter {
  #req = 0;

  override clear(): void {
    super.clear();
    this.#req = 0;
  }

  /**
   * `isDelegated`: the publish has succeeded if the receiver has stored the entry at this position, because its own copy
   * completes the `acks`. Such an answer must follow the message with that entry.
   */
  add(req: number, result: AppendResult, isDelegated: boolean): void {
    this.reserve(LIMITS.positionBytesMax + REFUSAL_BYTES_MAX);
    this.zigzag(req - this.#req);
    this.#req = req;
    if (!result.ok) {
      this.uint(0);
      this.text(result.code === 'deleted' ? DELETED_BETWEEN_NODES : result.code);
      // a character takes up to three bytes
      this.text(result.message.slice(0, REFUSAL_BYTES_MAX / 3));
      return;
    }
    this.uint(result.copies * 4 + (isDelegated ? 2 : 0));
    this.text(result.position);
  }
}

/** Call `next` until it returns false. After each call, `req` and `resultFor` are those of one answer. */
export class AnswersReader extends ByteReader {
  req = 0;
  #flags = 0;
  #positionOrCode = '';
  #message = '';

  /** @throws Error if the bytes are malformed */
  next(): boolean {
    if (this.atEnd) return false;
    this.req += this.zigzag();
    this.#flags = this.uint();
    // a refusal is 0, and a success at least 4, because it has at least one copy
    if (this.#flags > 0 && this.#flags < 4) malformed('answer');
    this.#positionOrCode = this.text(LIMITS.positionBytesMax);
    this.#message = this.#flags === 0 ? this.text(REFUSAL_BYTES_MAX) : '';
    if (this.#flags > 0 && !isPosition(this.#positionOrCode)) malformed('position');
    if (this.#flags === 0 && !Object.hasOwn(ERRORS, this.#positionOrCode)) malformed('code');
    return true;
  }

  get isDelegated(): boolean {
    return (this.#flags & 2) !== 0;
  }

  /** Only valid if the publish succeeded. */
  get position(): string {
    return this.#positionOrCode;
  }

  resultFor(id: string): AppendResult {
    if (this.#flags === 0) {
      const code = this.#positionOrCode === DELETED_BETWEEN_NODES ? 'deleted' : (this.#positionOrCode as ErrorCode);
      return { ok: false, code, message: this.#message };
    }
    return { ok: true, id, position: this.#positionOrCode, copies: Math.floor(this.#flags / 4) };
  }
}
