/**
 * Cuts the data of published messages out of the text of a frame or an HTTP body, so that it is passed on as it came. Runs in
 * browsers too.
 */
import { decodeBase64 } from './base64.js';
import type { Data } from './client.js';
import { HalodError } from './errors.js';
import { tooDeep } from './json-check.js';
import { findValue, spansInList } from './json-scan.js';
import { LIMITS } from './limits.js';

export type Fields = Readonly<Record<string, unknown>>;

/** Returns the data of `item`, the message at `index` of a publish. JSON and MessagePack each have their own. */
export type DataOf = (item: Fields, index: number) => Data;

/**
 * `start`: where the object with the list `messages` begins in the text. The returned function finds the text of each message's
 * `data`. It searches only once, on its first call.
 */
export function jsonDataOf(text: string, start: number, mayHaveLineBreaks: boolean): DataOf {
  let spans: number[] | undefined;
  return (item, index) => {
    if (isBase64(item)) return decodeBase64(item['data']);
    spans ??= spansInList(text, start, 'messages', 'data', LIMITS.jsonDepthMax);
    const from = spans[index * 2]!;
    if (from < 0) throw tooDeep();
    if (from === 0) throw new HalodError('bad-request', 'data is missing');
    return inOneLine(text.slice(from, spans[index * 2 + 1]), mayHaveLineBreaks);
  };
}

/** The data of a body that is a single message. The caller has checked that `data` exists. */
export function dataOfSingle(text: string, start: number, item: Fields): Data {
  if (isBase64(item)) return decodeBase64(item['data']);
  const span = findValue(text, start, 'data', LIMITS.jsonDepthMax)!;
  return inOneLine(text.slice(span.start, span.end), true);
}

/** @throws HalodError `bad-request` for any other encoding */
function isBase64({ encoding }: Fields): boolean {
  if (encoding === undefined) return false;
  if (encoding !== 'base64') throw new HalodError('bad-request', 'encoding must be base64 or absent');
  return true;
}

/** Call it once per frame, not for each publish, because it searches the whole text. */
export function hasLineBreaks(text: string): boolean {
  return text.includes('\n') || text.includes('\r');
}

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const SPACE = 0x20;

/**
 * Replaces line breaks with spaces, because SSE and NDJSON are streams of lines. Valid JSON has line breaks only between values.
 * Replacing half a million of them takes 14 ms as bytes, and 400 ms with a regular expression.
 */
function inOneLine(json: string, mayHaveLineBreaks: boolean): string {
  if (!mayHaveLineBreaks || !/[\r\n]/.test(json)) return json;
  const bytes = new TextEncoder().encode(json);
  let length = 0;
  for (const byte of bytes) {
    if (byte !== LINE_FEED && byte !== CARRIAGE_RETURN) bytes[length++] = byte;
    else if (bytes[length - 1] !== SPACE) bytes[length++] = SPACE;
  }
  return new TextDecoder().decode(bytes.subarray(0, length));
}
