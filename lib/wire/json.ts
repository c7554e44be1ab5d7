/**
 * The one scanner of JSON (RFC 8259). It reads frames and bodies from their bytes, but only checks the `data` of a message and
 * passes it on as the text that came in: that saves parsing and encoding it, and numbers keep all their digits. Text that is not
 * JSON would break every reader of its channel, and very deep nesting would break encoders. Scanning takes linear time and does
 * not recurse.
 */

import { HalodError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { BufferWithSlices } from './bytes.js';

export type Fields = Readonly<Record<string, unknown>>;

/** Stands for the text of a field `data` that is nested deeper than `jsonDepthMax`. */
export const TOO_DEEP = Symbol('too deep');

export function tooDeep(): HalodError {
  return new HalodError('bad-request', `data is nested deeper than ${LIMITS.jsonDepthMax} levels`);
}

/**
 * Like JSON.parse for a message or a list of them, except that `data` stays JSON text, on one line. The same applies
 * within a field `messages`. A list is cut after `batchMessagesMax` + 1 messages, so the caller sees that it is too long.
 * @throws HalodError `bad-json`, `too-large`
 */
export function parseMessages(json: Buffer | string): unknown {
  const scanner = new Scanner(json);
  const value = scanner.messages('frame');
  scanner.expectEnd();
  return value;
}

/**
 * Reads Centrifugo's commands: JSON values that follow each other, as in NDJSON. Every field `data` in the outer `levels`
 * of lists and objects is JSON text on one line, or `TOO_DEEP`.
 * @throws HalodError `bad-json`, `too-large`
 */
export function parseCommands(json: Buffer | string, levels = 4): unknown[] {
  const scanner = new Scanner(json);
  const values: unknown[] = [];
  while (values.length < LIMITS.jsonValuesMax && scanner.hasMore()) values.push(scanner.valueWithRawData(levels));
  scanner.expectEnd();
  return values;
}

/** JSON.parse for a text from outside, whose values are counted first. @throws HalodError `bad-json`, `too-large` */
export function parseJson(text: string): unknown {
  const scanner = new Scanner(text);
  scanner.skipValue();
  scanner.expectEnd();
  return JSON.parse(text);
}

/** Returns the text on one line, as the data of a message. @throws HalodError `bad-json`, `bad-request`, `too-large` */
export function parseData(json: string): string {
  const scanner = new Scanner(json);
  const data = scanner.data();
  scanner.expectEnd();
  if (data === TOO_DEEP) throw tooDeep();
  return data;
}

/** Whether the bytes from `start` to `end` are one JSON value on one line, as SSE requires, and at most `jsonDepthMax` levels deep. */
export function isData(json: Buffer | string, start = 0, end?: number): boolean {
  const scanner = new Scanner(json, start, end);
  try {
    const depth = scanner.skipData();
    scanner.expectEnd();
    return depth <= LIMITS.jsonDepthMax && !scanner.hasLineBreaks;
  } catch {
    return false;
  }
}

/** Replaces each string and each number in valid JSON. `replace` gets the source text, with quotes and escapes. */
export function replaceTokens(text: string, replace: (token: string) => string): string {
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, replace);
}

/** Writes strings without needless escapes, which would count towards the size of the message. */
export function unescaped(json: string): string {
  return replaceTokens(json, (token) => (token.includes('\\') ? JSON.stringify(JSON.parse(token)) : token));
}

const TAB = 0x09;
const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const SPACE = 0x20;
const QUOTE = 0x22;
const PLUS = 0x2b;
const COMMA = 0x2c;
const MINUS = 0x2d;
const DOT = 0x2e;
const ZERO = 0x30;
const NINE = 0x39;
const COLON = 0x3a;
const UPPER_E = 0x45;
const OPEN_LIST = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_LIST = 0x5d;
const LOWER_E = 0x65;
const LOWER_U = 0x75;
const OPEN_MAP = 0x7b;
const CLOSE_MAP = 0x7d;
const WORDS = ['true', 'false', 'null'];
// uses `TextEncoder` instead of `Buffer`, because the console loads this file in a browser
const ESCAPED = new Set(new TextEncoder().encode('"\\/bfnrt'));
const HEX = new Set(new TextEncoder().encode('0123456789abcdefABCDEF'));
const SAFE_INTEGER_DIGITS = 15;

/** The keys in nearly every publish, by their first byte. A new string takes several times as long to create and to use as a key. */
const COMMON_KEYS = new Array<string | undefined>(256).fill(undefined);
for (const name of ['channel', 'data', 'id', 'messages', 'publisher', 'ref', 'seq', 'type'])
  COMMON_KEYS[name.charCodeAt(0)] = name;

/** For `skipValue`: the closing brackets of the open lists and objects. */
const closings = new Uint8Array(LIMITS.jsonValuesMax);
/** A count from which no text reaches the limit, and which is still a small integer for V8. */
const UNCOUNTED = -(2 ** 30);

function tooManyValues(): HalodError {
  return new HalodError('too-large', `more than ${LIMITS.jsonValuesMax} lists, objects and fields at once`);
}

/** `frame`: the whole frame or body. `item`: inside its field `messages`. */
type MessageLevel = 'frame' | 'item';

/** Every method throws a HalodError at the first byte that is not JSON, or after too many values. */
class Scanner {
  readonly #bytes: BufferWithSlices;
  #at: number;
  readonly #end: number;
  #valueCount = 0;
  #hasLineBreaks = false;
  /** The bytes of strings, combined with OR: at least 0x80 if there was a character beyond ASCII. */
  #stringBits = 0;
  /** Like `#stringBits`, it is reset before a string is read, and set by `#skipString`. */
  #hasEscapes = false;
  #lastPublisher = '';

  constructor(json: Buffer | string, start = 0, end?: number) {
    this.#bytes = (typeof json === 'string' ? Buffer.from(json) : json) as BufferWithSlices;
    this.#at = start;
    this.#end = end ?? this.#bytes.length;
  }

  get hasLineBreaks(): boolean {
    return this.#hasLineBreaks;
  }

  expectEnd(): void {
    // a value that is cut off may have been read beyond the end
    if (this.#peek() !== undefined || this.#at > this.#end) this.#fail();
  }

  hasMore(): boolean {
    return this.#peek() !== undefined;
  }

  // reading

  /** Any value. In its outer `levels`, `data` stays text. */
  valueWithRawData(levels: number): unknown {
    const first = this.#peek();
    if (levels === 0 || (first !== OPEN_MAP && first !== OPEN_LIST)) return this.#value();
    if (first === OPEN_LIST) {
      const list: unknown[] = [];
      for (let hasMore = this.#open(CLOSE_LIST); hasMore; hasMore = this.#skipCommaOr(CLOSE_LIST))
        list.push(this.valueWithRawData(levels - 1));
      return list;
    }
    const fields: Record<string, unknown> = {};
    for (let hasMore = this.#open(CLOSE_MAP); hasMore; hasMore = this.#skipCommaOr(CLOSE_MAP)) {
      const key = this.#key();
      this.#skipColon();
      if (key === '__proto__') this.skipValue();
      else fields[key] = key === 'data' ? this.data() : this.valueWithRawData(levels - 1);
    }
    return fields;
  }

  /** A message, or a list of them. */
  messages(level: MessageLevel): unknown {
    if (this.#peek() !== OPEN_LIST) return this.#message(level);
    const list: unknown[] = [];
    for (let hasMore = this.#open(CLOSE_LIST); hasMore; hasMore = this.#skipCommaOr(CLOSE_LIST)) {
      if (list.length > LIMITS.batchMessagesMax) this.skipValue();
      else list.push(this.#message(level));
    }
    return list;
  }

  #message(level: MessageLevel): unknown {
    if (this.#peek() !== OPEN_MAP) return this.#value();
    const fields: Record<string, unknown> = {};
    for (let hasMore = this.#open(CLOSE_MAP); hasMore; hasMore = this.#skipCommaOr(CLOSE_MAP)) {
      const key = this.#key();
      this.#skipColon();
      if (key === 'data') fields['data'] = this.data();
      else if (key === 'messages' && level === 'frame') fields['messages'] = this.messages('item');
      // V8 adds a field several times as fast if its name is in the code
      else if (key === 'channel') fields['channel'] = this.#value();
      else if (key === 'publisher') fields['publisher'] = this.#publisher();
      else if (key === 'seq') fields['seq'] = this.#value();
      // assigning it would set the prototype
      else if (key === '__proto__') this.skipValue();
      else fields[key] = this.#value();
    }
    return fields;
  }

  #key(): string {
    this.#peek(); // skips white space
    const common = COMMON_KEYS[this.#bytes[this.#at + 1] ?? 0];
    return common !== undefined && this.#skipIfString(common) ? common : this.#string();
  }

  /** Reuses the previous string if possible, because the messages of a frame mostly have the same publisher. */
  #publisher(): unknown {
    if (this.#skipIfString(this.#lastPublisher)) return this.#lastPublisher;
    const publisher = this.#value();
    if (typeof publisher === 'string' && !this.#hasEscapes && this.#stringBits < 0x80) this.#lastPublisher = publisher;
    return publisher;
  }

  /** Skips the next value if it is the string `ascii`, which must need no escapes. */
  #skipIfString(ascii: string): boolean {
    if (this.#peek() !== QUOTE) return false;
    const end = this.#at + 1 + ascii.length;
    if (this.#bytes[end] !== QUOTE || !this.#hasTextAt(ascii, this.#at + 1)) return false;
    this.#at = end + 1;
    return true;
  }

  data(): string | typeof TOO_DEEP {
    this.#peek(); // skips white space
    const start = this.#at;
    this.#stringBits = 0;
    this.#hasLineBreaks = false;
    const depth = this.skipData();
    if (depth > LIMITS.jsonDepthMax) return TOO_DEEP;
    if (this.#hasLineBreaks) return inOneLine(this.#bytes.subarray(start, this.#at));
    return this.#stringBits < 0x80 ? this.#bytes.latin1Slice(start, this.#at) : this.#bytes.utf8Slice(start, this.#at);
  }

  #value(): unknown {
    const first = this.#peek();
    if (first === QUOTE) return this.#string();
    const start = this.#at;
    this.skipValue();
    // a fast path for small whole numbers; any other value goes to JSON.parse
    let number = 0;
    for (let i = start; i < this.#at; i++) {
      const byte = this.#bytes[i]!;
      if (!isDigit(byte) || i - start === SAFE_INTEGER_DIGITS)
        return JSON.parse(this.#bytes.utf8Slice(start, this.#at));
      number = number * 10 + byte - ZERO;
    }
    return number;
  }

  #string(): string {
    this.#stringBits = 0;
    this.#hasEscapes = false;
    const bytes = this.#bytes;
    const from = this.#skipString();
    const to = this.#at - 1;
    if (this.#hasEscapes) return JSON.parse(bytes.utf8Slice(from - 1, to + 1)) as string;
    return this.#stringBits < 0x80 ? bytes.latin1Slice(from, to) : bytes.utf8Slice(from, to);
  }

  // checking

  /** Like `skipValue`. Data is not parsed, so only its size limits its values, and they do not count for the frame. */
  skipData(): number {
    const frameValueCount = this.#valueCount;
    this.#valueCount = UNCOUNTED;
    const depth = this.skipValue();
    this.#valueCount = frameValueCount;
    return depth;
  }

  /** Returns how deep the value is nested. */
  skipValue(): number {
    const first = this.#peek();
    if (first !== OPEN_MAP && first !== OPEN_LIST) {
      this.#skipScalar(first);
      return 0;
    }
    let depth = 0;
    let deepest = 0;
    do {
      const next = this.#peek();
      let hasEntered = false;
      if (next === OPEN_MAP || next === OPEN_LIST) {
        const closing = next === OPEN_MAP ? CLOSE_MAP : CLOSE_LIST;
        deepest = Math.max(deepest, depth + 1);
        hasEntered = this.#open(closing);
        if (depth === closings.length) throw tooManyValues();
        if (hasEntered) closings[depth++] = closing;
      } else this.#skipScalar(next);
      // after a complete value, leave each list and object that ends here, until a comma follows
      while (!hasEntered && depth > 0 && !this.#skipCommaOr(closings[depth - 1]!)) depth--;
      // in an object, a key precedes the next value
      if (depth > 0 && closings[depth - 1] === CLOSE_MAP) {
        this.#skipString();
        this.#skipColon();
      }
    } while (depth > 0);
    return deepest;
  }

  /** Skips an opening bracket. If `closing` follows, skips that too and returns false. */
  #open(closing: number): boolean {
    this.#countValue();
    this.#at++;
    if (this.#peek() !== closing) return true;
    this.#at++;
    return false;
  }

  /** Skips a comma and returns true, or skips `closing` and returns false. */
  #skipCommaOr(closing: number): boolean {
    const byte = this.#peek();
    if (byte !== COMMA && byte !== closing) this.#fail();
    this.#at++;
    return byte === COMMA;
  }

  #skipColon(): void {
    if (this.#peek() !== COLON) this.#fail();
    this.#countValue();
    this.#at++;
  }

  #skipScalar(first: number | undefined): void {
    if (first === QUOTE) this.#skipString();
    else if (first === MINUS || isDigit(first)) this.#skipNumber();
    else this.#skipWord();
  }

  #skipWord(): void {
    const word = WORDS.find((word) => this.#hasTextAt(word, this.#at)) ?? this.#fail();
    this.#at += word.length;
  }

  /** Returns the index after the opening quote. */
  #skipString(): number {
    if (this.#peek() !== QUOTE) this.#fail();
    const bytes = this.#bytes;
    const from = this.#at + 1;
    let bits = 0;
    let at = from;
    for (const end = this.#end; at < end; at++) {
      const byte = bytes[at]!;
      bits |= byte;
      // a fast path for lower-case letters
      if (byte > BACKSLASH) continue;
      if (byte === QUOTE || byte < SPACE) break;
      if (byte !== BACKSLASH) continue;
      this.#hasEscapes = true;
      at++;
      if (!ESCAPED.has(bytes[at]!) && !isUnicodeEscape(bytes, at)) break;
    }
    this.#at = at;
    if (bytes[at] !== QUOTE) this.#fail();
    this.#at++;
    this.#stringBits |= bits;
    return from;
  }

  #skipNumber(): void {
    this.#skipIf(MINUS);
    if (!this.#skipIf(ZERO)) this.#skipDigits();
    if (this.#skipIf(DOT)) this.#skipDigits();
    if (!this.#skipIf(LOWER_E) && !this.#skipIf(UPPER_E)) return;
    if (!this.#skipIf(PLUS)) this.#skipIf(MINUS);
    this.#skipDigits();
  }

  #skipDigits(): void {
    if (!isDigit(this.#bytes[this.#at])) this.#fail();
    do this.#at++;
    while (this.#at < this.#end && isDigit(this.#bytes[this.#at]));
  }

  #skipIf(byte: number): boolean {
    if (this.#bytes[this.#at] !== byte || this.#at === this.#end) return false;
    this.#at++;
    return true;
  }

  /** Skips white space, and returns the next byte; undefined at the end. */
  #peek(): number | undefined {
    const next = this.#at < this.#end ? this.#bytes[this.#at]! : SPACE;
    return next > SPACE ? next : this.#peekAfterSpace();
  }

  #peekAfterSpace(): number | undefined {
    for (; this.#at < this.#end; this.#at++) {
      const byte = this.#bytes[this.#at]!;
      if (byte > SPACE) return byte;
      if (byte === LINE_FEED || byte === CARRIAGE_RETURN) this.#hasLineBreaks = true;
      else if (byte !== SPACE && byte !== TAB) return byte;
    }
    return undefined;
  }

  #hasTextAt(ascii: string, at: number): boolean {
    for (let i = 0; i < ascii.length; i++) if (this.#bytes[at + i] !== ascii.charCodeAt(i)) return false;
    return true;
  }

  #countValue(): void {
    if (++this.#valueCount > LIMITS.jsonValuesMax) throw tooManyValues();
  }

  #fail(): never {
    const [found] = this.#bytes.toString('utf8', this.#at, this.#at + 4);
    const what = found === undefined ? 'end' : JSON.stringify(found);
    throw new HalodError('bad-json', `invalid JSON: unexpected ${what} after ${this.#at} bytes`);
  }
}

function isUnicodeEscape(bytes: Buffer, at: number): boolean {
  for (let i = at + 1; i <= at + 4; i++) if (!HEX.has(bytes[i]!)) return false;
  return bytes[at] === LOWER_U;
}

function isDigit(byte: number | undefined): boolean {
  return byte !== undefined && byte >= ZERO && byte <= NINE;
}

/** Replaces line breaks with spaces, because SSE and NDJSON are streams of lines. Valid JSON has them only between values. */
function inOneLine(json: Buffer): string {
  const line = Buffer.allocUnsafe(json.length);
  let length = 0;
  for (const byte of json) {
    if (byte !== LINE_FEED && byte !== CARRIAGE_RETURN) line[length++] = byte;
    else if (line[length - 1] !== SPACE) line[length++] = SPACE;
  }
  return line.toString('utf8', 0, length);
}
