/**
 * Keeps all digits of the numbers in messages that a command prints. The client reads frames with JSON.parse, which rounds long
 * numbers, so these pass through it as marked strings.
 */
import { randomUUID } from 'node:crypto';
import { replaceTokens } from '../wire/json-scan.js';

const MARK = randomUUID();
const MARKED = new RegExp(`"${MARK}([^"]*)"`, 'g');
/** Matches every number that a double may not hold. No field of the protocol itself has such a value. */
const LONG = /[\d.]{16}|[eE][+-]?\d{3}/;

/** Changes JSON.parse for the whole process, because an option for it would add to the size of the client in every page. */
export function keepLongNumbers(): void {
  const { parse } = JSON;
  const mark = (token: string): string => (token[0] !== '"' && LONG.test(token) ? `"${MARK}${token}"` : token);
  JSON.parse = (text, reviver) => {
    const value: unknown = parse(text, reviver);
    return LONG.test(text) ? parse(replaceTokens(String(text), mark), reviver) : value;
  };
}

/** Like JSON.stringify, with the long numbers as they were written. */
export function exactJson(value: unknown): string {
  return JSON.stringify(value).replace(MARKED, '$1');
}

/** A string as it is, and any other value as JSON. */
export function exactText(value: unknown): string {
  return typeof value === 'string' && !value.startsWith(MARK) ? value : exactJson(value);
}
