/**
 * Writer and reader for the binary formats between nodes. Numbers are unsigned LEB128. A text is its length in bytes × 2
 * (+ 1 if it is not ASCII), then its bytes. The reader checks everything.
 */
import { MalformedFrame } from '../base/errors.js';
import type { LogId } from './ids.js';

/** Undocumented methods behind Buffer.toString: a third faster on short texts, and in Node since 2010. */
export type BufferWithSlices = Buffer & {
  latin1Slice(from: number, to: number): string;
  utf8Slice(from: number, to: number): string;
};

/** The most bytes that a number takes, and that the length before a name takes. */
export const UINT_BYTES_MAX = 8;
export const NAME_LENGTH_BYTES_MAX = 2;

export class ByteWriter {
  protected buffer: Buffer;
  protected at = 0;

  constructor(bytes: number) {
    this.buffer = Buffer.allocUnsafeSlow(bytes);
  }

  get length(): number {
    return this.at;
  }

  clear(): void {
    this.at = 0;
  }

  /** A copy of the bytes from `from` to `to`. */
  slice(from: number, to: number): Uint8Array {
    const copy = Buffer.allocUnsafe(to - from);
    this.buffer.copy(copy, 0, from, to);
    return copy;
  }

  /** Must be called before the methods below, which do not check that there is room. */
  protected reserve(bytes: number): void {
    if (this.at + bytes <= this.buffer.length) return;
    const larger = Buffer.allocUnsafeSlow(Math.max(this.buffer.length * 2, this.at + bytes));
    this.buffer.copy(larger, 0, 0, this.at);
    this.buffer = larger;
  }

  protected uint(value: number): void {
    const { buffer } = this;
    let rest = value;
    while (rest >= 0x80) {
      buffer[this.at++] = (rest & 0x7f) | 0x80;
      // a shift would cut larger numbers to 32 bits
      rest = rest > 0x7fffffff ? Math.floor(rest / 128) : rest >>> 7;
    }
    buffer[this.at++] = rest;
  }

  /** A signed number, as in Protocol Buffers: 0, −1, 1, −2 … are written as 0, 1, 2, 3 … */
  protected zigzag(value: number): void {
    this.uint(value < 0 ? -2 * value - 1 : 2 * value);
  }

  protected logId(id: LogId): void {
    const { buffer } = this;
    for (let i = 0; i < 8; i++) buffer[this.at++] = id.charCodeAt(i);
  }

  protected text(text: string): void {
    const { length } = text;
    const start = this.at;
    this.uint(length * 2);
    const { buffer } = this;
    // short names are nearly always ASCII, for which a loop is faster than a call into the runtime
    for (let i = 0; i < length; i++) {
      const code = text.charCodeAt(i);
      if (code >= 0x80) return this.#rewriteAsUtf8(text, start);
      buffer[this.at++] = code;
    }
  }

  #rewriteAsUtf8(text: string, start: number): void {
    this.at = start;
    this.uint(Buffer.byteLength(text) * 2 + 1);
    this.at += this.buffer.write(text, this.at);
  }
}

const POSITION = /^[\w.~!-]*$/;
const LOG_ID = /^[\w-]{8}$/;
const PUBLISHER = /^[^"\\\p{Cc}]*$/u;

/** Every method throws an Error if the bytes are malformed. */
export class ByteReader {
  protected readonly buffer: BufferWithSlices;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.buffer = bufferOver(bytes) as BufferWithSlices;
  }

  protected get readOffset(): number {
    return this.#at;
  }

  protected get atEnd(): boolean {
    return this.#at === this.buffer.length;
  }

  /** A copy of all remaining bytes. */
  protected remainder(): Uint8Array {
    const rest = new Uint8Array(this.buffer.subarray(this.#at));
    this.#at = this.buffer.length;
    return rest;
  }

  protected byte(): number {
    const byte = this.buffer[this.#at++];
    if (byte === undefined) malformed('end');
    return byte;
  }

  protected uint(): number {
    let byte = this.byte();
    if (byte < 0x80) return byte;
    let value = byte & 0x7f;
    let scale = 128;
    do {
      byte = this.byte();
      value += (byte & 0x7f) * scale;
      scale *= 128;
      // the eighth byte has the scale 2 ** 49, and is the last that a safe integer can need
    } while (byte >= 0x80 && scale <= 2 ** 49);
    if (byte >= 0x80 || !Number.isSafeInteger(value)) malformed('number');
    return value;
  }

  protected zigzag(): number {
    const value = this.uint();
    return value & 1 ? -(value + 1) / 2 : value / 2;
  }

  protected logId(): LogId {
    const id = this.take(8).toString('latin1');
    return isLogId(id) ? (id as LogId) : malformed('log');
  }

  protected text(bytesMax: number): string {
    const lengthAndFlag = this.uint();
    const from = this.#at;
    this.#at += Math.floor(lengthAndFlag / 2);
    if (this.#at - from > bytesMax || this.#at > this.buffer.length) malformed('text');
    if (lengthAndFlag === 0) return '';
    const isUtf8 = (lengthAndFlag & 1) !== 0;
    return isUtf8 ? this.buffer.utf8Slice(from, this.#at) : this.buffer.latin1Slice(from, this.#at);
  }

  /** A view of the next bytes. */
  protected take(length: number): Buffer {
    const from = this.skip(length);
    return this.buffer.subarray(from, this.#at);
  }

  /** Returns where the skipped bytes start. */
  protected skip(length: number): number {
    this.#at += length;
    if (this.#at > this.buffer.length) malformed('end');
    return this.#at - length;
  }
}

/** The same bytes as a Buffer, without a copy. */
export function bufferOver(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Positions, logs and publishers are written into JSON without escaping, so they must not contain quotes and the like. */
export function isPosition(text: string): boolean {
  return POSITION.test(text);
}

export function isLogId(text: string): boolean {
  return LOG_ID.test(text);
}

export function isPublisher(text: string): boolean {
  return PUBLISHER.test(text);
}

export function isUint(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
}

export function malformed(what: string): never {
  throw new MalformedFrame(`malformed bytes: ${what}`);
}
