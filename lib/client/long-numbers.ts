/**
 * Keeps all digits of the numbers in messages that a command or the console shows. JSON.parse rounds long
 * numbers, so these pass through it as marked strings.
 */
import { replaceTokens } from '../wire/json.js';

/** Avoids `crypto.randomUUID`, which is not available on pages without TLS. */
const MARK = `${crypto.getRandomValues(new Uint32Array(4)).join('-')}:`;
const MARKED = new RegExp(`"${MARK}([^"]*)"`, 'g');
/** Matches every number that a double may not represent exactly. No field of the protocol itself has such a value. */
const LONG = /[\d.]{16}|[eE][+-]?\d{3}/;

export function parseWithLongNumbers(text: string): unknown {
  // this also validates the text, which `replaceTokens` requires
  const value: unknown = JSON.parse(text);
  if (!LONG.test(text)) return value;
  const isLongNumber = (token: string): boolean => token[0] !== '"' && LONG.test(token);
  return JSON.parse(replaceTokens(text, (token) => (isLongNumber(token) ? `"${MARK}${token}"` : token)));
}

/** Like JSON.stringify, with the long numbers as they were written. */
export function exactJson(value: unknown): string {
  return JSON.stringify(value).replace(MARKED, '$1');
}

/** A string as it is, and any other value as JSON. */
export function exactText(value: unknown): string {
  return typeof value === 'string' && !value.startsWith(MARK) ? value : exactJson(value);
}
