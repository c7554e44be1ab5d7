/**
 * Reads a frame of publishes directly from its bytes, in a quarter of the time that `readJsonFrame` (codec-client.ts) takes. It
 * only understands the form that JSON encoders usually write. All other frames, and all errors, are left to `readJsonFrame`,
 * which gives the same result for frames accepted here.
 *
 *   {"type":"publish","ref":7,"messages":[{"channel":"room:1","data":{"any":"JSON"},"publisher":"…","seq":1}, …]}
 *
 * There must be no whitespace outside `data`, and no escapes in names and ids. The fields of a message may have any order.
 */
import type { BufferWithSlices } from './bytes.js';
import type { ClientMessageOf, PublishItem } from './client.js';
import { endOfData, hasNonAscii, skip, UNEXPECTED } from './json-bytes.js';
import { LIMITS } from './limits.js';
import { PUBLISHER_NAME } from './names.js';

const OPENING = Buffer.from('{"type":"publish","ref":');
const MESSAGES = Buffer.from(',"messages":[');
const CHANNEL = Buffer.from('"channel":');
const DATA = Buffer.from('"data":');
const PUBLISHER_KEY = Buffer.from('"publisher":');
const SEQ = Buffer.from('"seq":');
const ID = Buffer.from('"id":');
const AGE = Buffer.from('"ageMs":');
const NOT_KEPT = Buffer.from('"keep":false');

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const CLOSE_LIST = 0x5d;
const OPEN_MAP = 0x7b;
const CLOSE_MAP = 0x7d;

/** Numbers with this many digits or more are left to `readJsonFrame`, because they may be too large to be exact. */
const TOO_MANY_DIGITS = 15;

/** Returns null if the frame has another form or is invalid. Then call `readJsonFrame`. */
export function readPublishFrame(frame: Buffer): ClientMessageOf<'publish'> | null {
  const bytes = frame as BufferWithSlices;
  let at = skip(bytes, 0, OPENING);
  at = at < 0 ? at : readUint(bytes, at);
  const ref = uint;
  at = at < 0 ? at : skip(bytes, at, MESSAGES);
  if (at < 0 || bytes[at] !== OPEN_MAP) return null;
  const messages: PublishItem[] = [];
  for (;;) {
    at = readItem(bytes, at, messages);
    if (at < 0 || messages.length > LIMITS.batchMessagesMax) return null;
    const next = bytes[at++];
    if (next === CLOSE_LIST) break;
    if (next !== COMMA || bytes[at] !== OPEN_MAP) return null;
  }
  if (bytes[at] !== CLOSE_MAP || at + 1 !== bytes.length) return null;
  return { type: 'publish', ref, messages };
}

// The functions below return the index after the value that they read, or UNEXPECTED if the value has another form. They put the
// value itself into these variables, which saves an object for each.
let uint = 0;
let text = '';
let publisher = '';

function readItem(bytes: BufferWithSlices, start: number, messages: PublishItem[]): number {
  let channel = '';
  let data: string | undefined;
  let id: string | undefined;
  let seq = 0;
  let ageMs: number | undefined;
  let isNumbered = false;
  let isEphemeral = false;
  let at = start + 1;
  for (;;) {
    const letter = bytes[at + 1];
    // the first letter of its name tells which field it is
    if (letter === 0x63) {
      at = readText(bytes, skip(bytes, at, CHANNEL));
      channel = text;
    } else if (letter === 0x64) {
      const from = skip(bytes, at, DATA);
      at = from < 0 ? from : endOfData(bytes, from);
      if (at < 0 || at - from > LIMITS.dataBytesMax) return UNEXPECTED;
      data = hasNonAscii ? bytes.utf8Slice(from, at) : bytes.latin1Slice(from, at);
    } else if (letter === 0x70) {
      at = readPublisher(bytes, skip(bytes, at, PUBLISHER_KEY));
      isNumbered = true;
    } else if (letter === 0x73) {
      at = readUint(bytes, skip(bytes, at, SEQ));
      seq = uint;
    } else if (letter === 0x69) {
      at = readText(bytes, skip(bytes, at, ID));
      id = text;
    } else if (letter === 0x61) {
      at = readUint(bytes, skip(bytes, at, AGE));
      ageMs = uint;
    } else if (letter === 0x6b) {
      at = skip(bytes, at, NOT_KEPT);
      isEphemeral = true;
    } else return UNEXPECTED;
    if (at < 0) return UNEXPECTED;
    const next = bytes[at++];
    if (next === CLOSE_MAP) break;
    if (next !== COMMA) return UNEXPECTED;
  }
  if (data === undefined || channel === '' || seq > 0 !== isNumbered) return UNEXPECTED;
  if (isEphemeral && isNumbered) return UNEXPECTED;
  const item = itemOf(channel, data, id, isNumbered ? publisher : undefined, seq, ageMs);
  messages.push(isEphemeral ? { ...item, kind: 'ephemeral' } : item);
  return at;
}

function itemOf(
  channel: string,
  data: string,
  id: string | undefined,
  publisherName: string | undefined,
  seq: number,
  ageMs: number | undefined,
): PublishItem {
  // the usual fields, without the slower spreads
  if (id === undefined && ageMs === undefined && publisherName !== undefined)
    return { channel, data, publisher: publisherName, seq };
  return {
    channel,
    data,
    ...(id === undefined ? {} : { id }),
    ...(publisherName === undefined ? {} : { publisher: publisherName, seq }),
    ...(ageMs === undefined ? {} : { ageMs }),
  };
}

/** Reads a string without escapes. */
function readText(bytes: BufferWithSlices, at: number): number {
  if (at < 0 || bytes[at] !== QUOTE) return UNEXPECTED;
  /** All bytes combined with OR: at least 0x80 if there is a character beyond ASCII. */
  let bits = 0;
  for (let i = at + 1; i < bytes.length; i++) {
    const byte = bytes[i]!;
    if (byte === QUOTE) {
      text = bits < 0x80 ? bytes.latin1Slice(at + 1, i) : bytes.utf8Slice(at + 1, i);
      return i + 1;
    }
    if (byte === BACKSLASH || byte < 0x20) return UNEXPECTED;
    bits |= byte;
  }
  return UNEXPECTED;
}

/** The publisher is nearly always that of the previous message, and then needs no new string. */
function readPublisher(bytes: BufferWithSlices, at: number): number {
  const { length } = publisher;
  const end = at + length + 1;
  if (length > 0 && at >= 0 && end < bytes.length && bytes[at] === QUOTE && bytes[end] === QUOTE) {
    let i = 0;
    while (i < length && bytes[at + 1 + i] === publisher.charCodeAt(i)) i++;
    if (i === length) return end + 1;
  }
  const after = readText(bytes, at);
  if (after < 0 || !PUBLISHER_NAME.test(text)) return UNEXPECTED;
  publisher = text;
  return after;
}

function readUint(bytes: BufferWithSlices, at: number): number {
  if (at < 0) return UNEXPECTED;
  let i = at;
  let value = 0;
  for (; i < at + TOO_MANY_DIGITS; i++) {
    const digit = bytes[i]! - 0x30;
    if (!(digit >= 0 && digit <= 9)) break;
    value = value * 10 + digit;
  }
  uint = value;
  const isLeadingZero = bytes[at] === 0x30 && i > at + 1;
  return i === at || i === at + TOO_MANY_DIGITS || isLeadingZero ? UNEXPECTED : i;
}
