/**
 * Where a reader starts, as text: `now`, after all existing messages; `start`, at the oldest message kept; `last-50`, at the
 * newest fifty; or a position, after which it continues. For history there is also `before-<position>`, to read backwards,
 * `recent-1500`, to read what was published in the last 1,500 ms, and `state` or `state-<version>`, to read the values of the
 * channel's keys, or those after this version.
 */
import { HalodError } from '../../base/errors.js';
import type { HistoryOptions } from '../queries.js';
import { type Position, parsePosition } from './position.js';

export type StartWord = 'now' | 'start' | `last-${number}`;

const LAST = /^last-([1-9]\d{0,6})$/;
const RECENT = /^recent-([1-9]\d{0,12})$/;
const BEFORE = 'before-';
/** A version has 19 printable characters. */
const STATE = /^state(?:-([\x21-\x7e]{19}))?$/;

/** True for `now`, `start` and `last-50`, whose meaning changes with time, and false for a position. */
export function isStartWord(after: string): after is StartWord {
  return after === 'now' || after === 'start' || LAST.test(after);
}

/** @throws HalodError `bad-position` */
export function parseAfter(after: string): StartWord | Position {
  return isStartWord(after) ? after : parsePosition(after);
}

/** The number in `last-50`; 0 if `after` has another form. */
export function countOfLast(after: string): number {
  return Number(LAST.exec(after)?.[1] ?? 0);
}

/** Converts the option `last` to an `after`: `last-50` for 50, and `now` for 0. @throws HalodError `bad-request` */
export function startWithLast(count: unknown): StartWord {
  if (count === 0) return 'now';
  const start = `last-${count as number}` as const;
  if (typeof count === 'number' && LAST.test(start)) return start;
  throw new HalodError('bad-request', 'last must be a whole number below ten million');
}

/** The `after` or `before` of a history request as one text; '' for the latest messages. @throws HalodError `bad-request` */
export function historyPlace({ after, before }: Pick<HistoryOptions, 'after' | 'before'>): string {
  if (before === undefined) return after ?? '';
  if (after === undefined) return BEFORE + before;
  throw new HalodError('bad-request', 'history is read after a position or before one, not both');
}

/** The position in a `before-<position>` from `historyPlace`; null if `text` is something else. */
export function parseBefore(text: string): string | null {
  return text.startsWith(BEFORE) ? text.slice(BEFORE.length) : null;
}

/** The milliseconds in `recent-1500`; null if `text` is something else. */
export function parseRecent(text: string): number | null {
  const match = RECENT.exec(text);
  return match && Number(match[1]);
}

/** The version in a `state-<version>`; '' for `state`, and null if `text` is something else. */
export function parseState(text: string): string | null {
  const match = STATE.exec(text);
  return match && (match[1] ?? '');
}
