/**
 * Finds values in JSON text that JSON.parse has already accepted, so that data can be passed on as the text that came in. This
 * saves encoding it again, and numbers keep all their digits. The search takes linear time and does not recurse.
 */
import { tooDeep } from './json-check.js';

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_LIST = 0x5b;
const CLOSE_LIST = 0x5d;
const OPEN_MAP = 0x7b;
const CLOSE_MAP = 0x7d;
const COMMA = 0x2c;
const COLON = 0x3a;

/** The span of a value; `end` is the index after it. */
export interface Span {
  readonly start: number;
  readonly end: number;
}

/** Whether a text has more than `max` lists, objects and fields. Called before JSON.parse, so the text may be invalid. */
export function hasMoreValues(text: string, max: number): boolean {
  // each value takes at least one character
  if (text.length <= max) return false;
  let count = 0;
  for (let i = 0; i < text.length; i++) {
    const c = text.charCodeAt(i);
    if (c === QUOTE) {
      i = endOfString(text, i) - 1;
      // the string does not end, which JSON.parse will report
      if (i < 0) return false;
    } else if ((c === OPEN_LIST || c === OPEN_MAP || c === COLON) && ++count > max) return true;
  }
  return false;
}

/**
 * The span of the value of `key` in the object that starts at `at`; null if it has no such key. If the key is repeated, the last
 * value counts, as in JSON.parse. @throws HalodError `bad-request` if the value is nested deeper than `depthMax`
 */
export function findValue(text: string, at: number, key: string, depthMax: number): Span | null {
  let found: Span | null = null;
  let i = skipSpace(text, at + 1);
  while (text.charCodeAt(i) !== CLOSE_MAP) {
    const keyEnd = endOfString(text, i);
    const matches = isKey(text, i, keyEnd, key);
    const start = skipSpace(text, skipSpace(text, keyEnd) + 1);
    const end = endOfValue(text, start);
    if (matches && depthOfLastValue > depthMax) throw tooDeep();
    if (matches) found = { start, end };
    i = skipSpace(text, end);
    if (text.charCodeAt(i) === COMMA) i = skipSpace(text, i + 1);
  }
  return found;
}

/**
 * Finds the value of `key` in each element of the list `listKey`, in the object that starts at `at`. Returns two numbers for
 * each element, the start and the end of the value. The start is negative if the value is nested deeper than `depthMax`, and
 * both are 0 if the element has no such key. One pass for all saves a fifth of the time to read a publish.
 */
export function spansInList(text: string, at: number, listKey: string, key: string, depthMax: number): number[] {
  let spans: number[] = [];
  let i = skipSpace(text, at + 1);
  while (text.charCodeAt(i) !== CLOSE_MAP) {
    const keyEnd = endOfString(text, i);
    const matches = isKey(text, i, keyEnd, listKey);
    const start = skipSpace(text, skipSpace(text, keyEnd) + 1);
    // if the key is repeated, the last list counts
    if (matches) spans = [];
    const isList = matches && text.charCodeAt(start) === OPEN_LIST;
    i = skipSpace(text, isList ? addSpans(spans, text, start, key, depthMax) : endOfValue(text, start));
    if (text.charCodeAt(i) === COMMA) i = skipSpace(text, i + 1);
  }
  return spans;
}

/** Adds the spans for the list that starts at `at`. Returns the index after the list. */
function addSpans(spans: number[], text: string, at: number, key: string, depthMax: number): number {
  let i = skipSpace(text, at + 1);
  while (text.charCodeAt(i) !== CLOSE_LIST) {
    let from = 0;
    let to = 0;
    if (text.charCodeAt(i) !== OPEN_MAP) i = endOfValue(text, i);
    else {
      i = skipSpace(text, i + 1);
      while (text.charCodeAt(i) !== CLOSE_MAP) {
        const keyEnd = endOfString(text, i);
        const matches = isKey(text, i, keyEnd, key);
        const start = skipSpace(text, skipSpace(text, keyEnd) + 1);
        const end = endOfValue(text, start);
        if (matches) {
          from = depthOfLastValue > depthMax ? -start : start;
          to = end;
        }
        i = skipSpace(text, end);
        if (text.charCodeAt(i) === COMMA) i = skipSpace(text, i + 1);
      }
      i++;
    }
    spans.push(from, to);
    i = skipSpace(text, i);
    if (text.charCodeAt(i) === COMMA) i = skipSpace(text, i + 1);
  }
  return i + 1;
}

/** The start of each element in the list that starts at `at`. */
export function elementStarts(text: string, at: number): number[] {
  const starts: number[] = [];
  let i = skipSpace(text, at + 1);
  while (text.charCodeAt(i) !== CLOSE_LIST) {
    starts.push(i);
    i = skipSpace(text, endOfValue(text, i));
    if (text.charCodeAt(i) === COMMA) i = skipSpace(text, i + 1);
  }
  return starts;
}

/** Replaces each string and each number in the text, as it is written there. */
export function replaceTokens(text: string, replace: (token: string) => string): string {
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, replace);
}

export function skipSpace(text: string, at: number): number {
  let i = at;
  for (;;) {
    const c = text.charCodeAt(i);
    if (c !== 0x20 && c !== 0x0a && c !== 0x0d && c !== 0x09) return i;
    i++;
  }
}

/** Set by `endOfValue`: the nesting depth of the value that it read. */
let depthOfLastValue = 0;

function endOfValue(text: string, at: number): number {
  const first = text.charCodeAt(at);
  depthOfLastValue = 0;
  if (first === QUOTE) return endOfString(text, at);
  let i = at;
  if (first !== OPEN_MAP && first !== OPEN_LIST) {
    // a number, true, false or null ends at the next delimiter
    for (;;) {
      const c = text.charCodeAt(i);
      if (c === COMMA || c === CLOSE_MAP || c === CLOSE_LIST || c <= 0x20 || Number.isNaN(c)) return i;
      i++;
    }
  }
  let depth = 0;
  for (;;) {
    const c = text.charCodeAt(i);
    if (c === QUOTE) {
      i = endOfString(text, i);
      continue;
    }
    if (c === OPEN_MAP || c === OPEN_LIST) {
      if (++depth > depthOfLastValue) depthOfLastValue = depth;
    } else if (c === CLOSE_MAP || c === CLOSE_LIST) {
      if (--depth === 0) return i + 1;
    }
    i++;
  }
}

/** The index after the string that starts at `at`; 0 if the string does not end. */
function endOfString(text: string, at: number): number {
  let i = text.indexOf('"', at + 1);
  for (;;) {
    // a quote after an even number of backslashes ends the string; if there is none, `i` is −1 and the result 0
    let before = i - 1;
    while (text.charCodeAt(before) === BACKSLASH) before--;
    if ((i - before) % 2 === 1) return i + 1;
    i = text.indexOf('"', i + 1);
  }
}

function isKey(text: string, start: number, end: number, key: string): boolean {
  if (end - start === key.length + 2) return text.startsWith(key, start + 1);
  // escapes only make a key longer
  if (end - start < key.length + 2) return false;
  const written = text.slice(start, end);
  return written.includes('\\') && JSON.parse(written) === key;
}
