/**
 * Writes and reads the frames (peer-frame.ts) that carry nearly all publishes: those with a few flat messages, whose fields are
 * unsigned 32-bit numbers, bytes and empty lists. For these, msgpackr would take a twelfth of the time that nodes spend on a
 * single message. Both functions return null for any other frame, and otherwise give the same result as msgpackr.
 */
import { bufferOver } from '../bytes.js';
import type { EncodedMessage } from './routing.js';

/** First bytes of values in MessagePack. `BYTES_8` and `UINT_8` plus 0, 1 or 2 stand for widths of 1, 2 or 4 bytes. */
const SHORT_LIST = 0x90;
const BYTES_8 = 0xc4;
const UINT_8 = 0xcc;
/** A smaller number is its own first byte. */
const UINT_8_MIN = 0x80;
const SHORT_LIST_MAX = 15;
const HEAD_FIELDS = 2;
/** The length of a message that is not flat. As NaN, it carries over to every sum. */
const NOT_FLAT = Number.NaN;

/** The fields that precede a frame's messages. They rarely change. */
export interface FrameHead {
  readonly viewDigest: string;
  readonly iteration: string;
  /** `viewDigest` and `iteration` as MessagePack. */
  readonly bytes: Uint8Array;
}

export function writeFlatFrame(head: FrameHead, messages: readonly EncodedMessage[]): Buffer | null {
  const length = messages.reduce((sum, message) => sum + lengthOf(message), 1 + head.bytes.length);
  if (Number.isNaN(length) || HEAD_FIELDS + messages.length > SHORT_LIST_MAX) return null;
  const frame = Buffer.allocUnsafe(length);
  frame[0] = SHORT_LIST + HEAD_FIELDS + messages.length;
  frame.set(head.bytes, 1);
  let at = 1 + head.bytes.length;
  for (const message of messages) {
    frame[at++] = SHORT_LIST + message.length;
    for (let i = 0; i < message.length; i++) at = writeField(frame, at, message[i] as number | Uint8Array | []);
  }
  return frame;
}

function lengthOf(message: EncodedMessage): number {
  // the list and each of its fields have a first byte
  let length = message.length <= SHORT_LIST_MAX ? 1 + message.length : NOT_FLAT;
  for (let i = 0; i < message.length; i++) {
    const field = message[i];
    if (typeof field === 'number' && field >>> 0 === field) length += field < UINT_8_MIN ? 0 : widthOf(field);
    else if (field instanceof Uint8Array) length += widthOf(field.length) + field.length;
    else if (!Array.isArray(field) || field.length > 0) return NOT_FLAT;
  }
  return length;
}

function widthOf(value: number): 1 | 2 | 4 {
  return value <= 0xff ? 1 : value <= 0xffff ? 2 : 4;
}

/** Returns where the field ends. */
function writeField(frame: Buffer, start: number, field: number | Uint8Array | []): number {
  if (typeof field === 'number' && field >= UINT_8_MIN) return writeNumber(frame, start, UINT_8, field);
  if (typeof field === 'number' || Array.isArray(field)) {
    frame[start] = typeof field === 'number' ? field : SHORT_LIST;
    return start + 1;
  }
  const at = writeNumber(frame, start, BYTES_8, field.length);
  frame.set(field, at);
  return at + field.length;
}

/** `format8`: `UINT_8` for a number, or `BYTES_8` for the length of bytes. */
function writeNumber(frame: Buffer, start: number, format8: number, value: number): number {
  const width = widthOf(value);
  frame[start] = format8 + (width >> 1);
  for (let i = 0; i < width; i++) frame[start + width - i] = value >>> (8 * i);
  return start + 1 + width;
}

/** Returns null if the frame is not flat, or has a different head. */
export function readFlatFrame(head: FrameHead, bytes: Uint8Array): unknown[] | null {
  const frame = bufferOver(bytes);
  const count = listLengthAt(frame, 0);
  if (count < HEAD_FIELDS) return null;
  let at = 1;
  for (let i = 0; i < head.bytes.length; i++) if (frame[at++] !== head.bytes[i]) return null;
  const values: unknown[] = [head.viewDigest, head.iteration];
  while (values.length < count) {
    const length = listLengthAt(frame, at++);
    if (length < 0) return null;
    const message: unknown[] = [];
    while (message.length < length && at < frame.length) at = readField(frame, at, message);
    if (message.length < length) return null;
    values.push(message);
  }
  return at === frame.length ? values : null;
}

/** −1 if no short list starts there. */
function listLengthAt(frame: Buffer, at: number): number {
  const first = frame[at] ?? 0;
  return first >= SHORT_LIST && first <= SHORT_LIST + SHORT_LIST_MAX ? first - SHORT_LIST : -1;
}

/** Adds the field to the message. Returns where it ends, which is past the frame if it is cut off or not flat. */
function readField(frame: Buffer, start: number, message: unknown[]): number {
  const first = frame[start]!;
  if (first < UINT_8_MIN || first === SHORT_LIST) {
    message.push(first === SHORT_LIST ? [] : first);
    return start + 1;
  }
  const isBytes = first < UINT_8;
  const widthLog2 = first - (isBytes ? BYTES_8 : UINT_8);
  if (widthLog2 < 0 || widthLog2 > 2) return frame.length + 1;
  const end = start + 1 + (1 << widthLog2);
  let value = 0;
  for (let at = start + 1; at < end; at++) value = value * 256 + (frame[at] ?? 0);
  message.push(isBytes ? frame.subarray(end, end + value) : value);
  return isBytes ? end + value : end;
}
