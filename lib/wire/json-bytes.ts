/** Finds the end of a JSON value in bytes, and checks it on the way, several times as fast as JSON.parse would. */
import { LIMITS } from './limits.js';

const TRUE = Buffer.from('true');
const FALSE = Buffer.from('false');
const NULL = Buffer.from('null');

const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const OPEN_LIST = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_LIST = 0x5d;
const OPEN_MAP = 0x7b;
const CLOSE_MAP = 0x7d;

/** Returned in place of an index. */
export const UNEXPECTED = -1;

/** Whether the data that `endOfData` read last has characters beyond ASCII. */
export let hasNonAscii = false;

/** The index after the data that begins at `at`. UNEXPECTED if it is invalid, too deep, or has other whitespace than spaces. */
export function endOfData(bytes: Buffer, at: number): number {
  hasNonAscii = false;
  return endOfValue(bytes, at, 0);
}

/** Returns the index after the `expected` bytes, or UNEXPECTED if there are others at `at`. */
export function skip(bytes: Buffer, at: number, expected: Uint8Array): number {
  for (let i = 0; i < expected.length; i++) if (bytes[at + i] !== expected[i]) return UNEXPECTED;
  return at + expected.length;
}

/** Accepts the grammar of JSON (RFC 8259), with spaces but no line breaks between values. */
function endOfValue(bytes: Buffer, at: number, depth: number): number {
  const first = bytes[at];
  if (first === QUOTE) return endOfString(bytes, at);
  if (first === OPEN_MAP) return endOfMap(bytes, at, depth + 1);
  if (first === OPEN_LIST) return endOfList(bytes, at, depth + 1);
  if (first === TRUE[0]) return skip(bytes, at, TRUE);
  if (first === FALSE[0]) return skip(bytes, at, FALSE);
  if (first === NULL[0]) return skip(bytes, at, NULL);
  return endOfNumber(bytes, at);
}

function endOfMap(bytes: Buffer, start: number, depth: number): number {
  if (depth > LIMITS.jsonDepthMax) return UNEXPECTED;
  let at = skipSpaces(bytes, start + 1);
  if (bytes[at] === CLOSE_MAP) return at + 1;
  for (;;) {
    if (bytes[at] !== QUOTE) return UNEXPECTED;
    at = endOfString(bytes, at);
    if (at < 0) return UNEXPECTED;
    at = skipSpaces(bytes, at);
    if (bytes[at] !== COLON) return UNEXPECTED;
    at = endOfValue(bytes, skipSpaces(bytes, at + 1), depth);
    if (at < 0) return UNEXPECTED;
    at = skipSpaces(bytes, at);
    const next = bytes[at++];
    if (next === CLOSE_MAP) return at;
    if (next !== COMMA) return UNEXPECTED;
    at = skipSpaces(bytes, at);
  }
}

function endOfList(bytes: Buffer, start: number, depth: number): number {
  if (depth > LIMITS.jsonDepthMax) return UNEXPECTED;
  let at = skipSpaces(bytes, start + 1);
  if (bytes[at] === CLOSE_LIST) return at + 1;
  for (;;) {
    at = endOfValue(bytes, at, depth);
    if (at < 0) return UNEXPECTED;
    at = skipSpaces(bytes, at);
    const next = bytes[at++];
    if (next === CLOSE_LIST) return at;
    if (next !== COMMA) return UNEXPECTED;
    at = skipSpaces(bytes, at);
  }
}

function skipSpaces(bytes: Buffer, start: number): number {
  let at = start;
  while (bytes[at] === 0x20) at++;
  return at;
}

function endOfString(bytes: Buffer, start: number): number {
  const { length } = bytes;
  /** All bytes combined with OR: at least 0x80 if there is a character beyond ASCII. */
  let bits = 0;
  for (let i = start + 1; i < length; i++) {
    const byte = bytes[i]!;
    if (byte === QUOTE) {
      if (bits >= 0x80) hasNonAscii = true;
      return i + 1;
    }
    if (byte < 0x20) return UNEXPECTED;
    bits |= byte;
    if (byte !== BACKSLASH) continue;
    i = endOfEscape(bytes, i + 1);
    if (i < 0) return UNEXPECTED;
  }
  return UNEXPECTED;
}

/** Returns the index of the last character of the escape sequence. */
function endOfEscape(bytes: Buffer, at: number): number {
  switch (bytes[at]) {
    case QUOTE:
    case BACKSLASH:
    case 0x2f: // /
    case 0x62: // b
    case 0x66: // f
    case 0x6e: // n
    case 0x72: // r
    case 0x74: // t
      return at;
    case 0x75: // u
      for (let i = at + 1; i <= at + 4; i++) if (!isHex(bytes[i])) return UNEXPECTED;
      return at + 4;
    default:
      return UNEXPECTED;
  }
}

function isHex(byte: number | undefined): boolean {
  if (byte === undefined) return false;
  const letter = byte | 0x20;
  return (byte >= 0x30 && byte <= 0x39) || (letter >= 0x61 && letter <= 0x66);
}

function endOfNumber(bytes: Buffer, start: number): number {
  let at = bytes[start] === 0x2d ? start + 1 : start;
  if (bytes[at] === 0x30) at++;
  else at = endOfDigits(bytes, at);
  if (at > 0 && bytes[at] === 0x2e) at = endOfDigits(bytes, at + 1);
  if (at > 0 && (bytes[at]! | 0x20) === 0x65) {
    const sign = bytes[at + 1];
    at = endOfDigits(bytes, sign === 0x2b || sign === 0x2d ? at + 2 : at + 1);
  }
  return at;
}

function endOfDigits(bytes: Buffer, start: number): number {
  let at = start;
  while (bytes[at]! >= 0x30 && bytes[at]! <= 0x39) at++;
  return at === start ? UNEXPECTED : at;
}
