/**
 * Where a reader is in a channel: for each log, the number `s` of the last entry it has. Old logs need not be named (`readUpTo`).
 * To clients it is an opaque string, safe in URLs, headers and SSE ids: `1~<log>.<s in base 36>[~<log>.<s>]…`, where the 1
 * stands for this format. Positions need no signature, because a forged one only changes which messages its own client gets.
 */
import { HalodError } from '../../base/errors.js';
import { PUBLIC_LIMITS } from '../../base/public-limits.js';
import type { LogId } from '../ids.js';
import { daysNewer } from './log-name.js';

/** The last entry that the reader has of each log. Maps are shared, so change only a copy. */
export type Position = ReadonlyMap<LogId, number>;

export const EMPTY_POSITION: Position = new Map();

/** A position that names this many logs need not name older ones: their entries count as read. */
export const NEWEST_LOGS = 16;
/** How far apart in time those logs may be, see `countsAsRead`. */
const HISTORY_DAYS_MAX = 365;
const NEWEST_LOGS_SPAN_DAYS = 90;

export const WHOLE_LOG = Number.POSITIVE_INFINITY;

/** `1!` begins the position of several channels (stream-position.ts). */
const GRAMMAR = /^1[~!][A-Za-z0-9_.~!-]*$/;
const ITEM = /^([A-Za-z0-9_-]{8}-?)\.([0-9a-z]{1,10})$/;

/**
 * If no node has a log any more, its readers get a gap. The log stays in their positions, but under this name, so that
 * nodes stop looking for it. If a node with the log comes back later, readers do not get the same messages again.
 */
export function lostName(log: LogId): LogId {
  return `${log}-` as LogId;
}

/** Names of logs have eight characters, and those of lost logs one more. */
export function isLostName(log: LogId): boolean {
  return log.length > 8;
}

/** The number of the last entry that the position names in this log, even if the log was lost; 0 if it names none. */
export function lastEntryOf(position: Position, log: LogId): number {
  const s = position.get(log) ?? 0;
  return Math.max(s, position.get(lostName(log)) ?? 0);
}

/**
 * How far a reader has read a log. A log not named in the position counts as read to its end (Infinity) if enough newer ones are named.
 * So positions stay short, although a slot gets a new log with each new owner.
 */
export function readUpTo(position: Position, log: LogId): number {
  return position.get(log) ?? (countsAsRead(position, log) ? WHOLE_LOG : 0);
}

/**
 * Whether the position names enough newer logs that this one counts as read. Half of the random log names of halod 0.1.0 look
 * newer than any given log, but their apparent times are spread over years. So the newer logs must lie close together:
 * either all within `HISTORY_DAYS_MAX`, or at least `NEWEST_LOGS` of them within `NEWEST_LOGS_SPAN_DAYS`.
 */
export function countsAsRead(position: Position, log: LogId): boolean {
  if (position.size < NEWEST_LOGS) return false;
  const newerByDays = Array.from(position.keys(), (id) => daysNewer(id, log)).filter((days) => days > 0);
  if (newerByDays.length < NEWEST_LOGS) return false;
  newerByDays.sort((a, b) => a - b);
  if (newerByDays[newerByDays.length - 1]! - newerByDays[0]! <= HISTORY_DAYS_MAX) return true;
  return newerByDays.slice(NEWEST_LOGS - 1).some((days, i) => days - newerByDays[i]! <= NEWEST_LOGS_SPAN_DAYS);
}

/** The name of a log before it was lost. */
export function originalName(log: LogId): LogId {
  return isLostName(log) ? (log.slice(0, 8) as LogId) : log;
}

export function formatPosition(position: Position): string {
  return `1~${formatVector(position)}`;
}

/** @throws HalodError `bad-position` */
export function parsePosition(text: string): Position {
  checkGrammar(text);
  if (text[1] !== '~') throw invalidPosition('belongs to several channels');
  return parseVector(text.slice(2));
}

/**
 * The log and number of the message that came with this position, which are the position's first item.
 * @throws HalodError `bad-position`
 */
export function entryOfPosition(text: string): { readonly log: LogId; readonly s: number } {
  if (!text.startsWith('1~')) throw invalidPosition();
  const end = text.indexOf('~', 2);
  return parseItem(text.slice(2, end < 0 ? undefined : end));
}

/** `s` has at most ten digits in base 36, so it is a safe integer. */
function parseItem(text: string): { readonly log: LogId; readonly s: number } {
  const match = ITEM.exec(text);
  if (match === null) throw invalidPosition();
  return { log: match[1] as LogId, s: Number.parseInt(match[2]!, 36) };
}

/** Leaves out the logs that `afterGap`, the position of a gap, names as lost. */
export function withoutLost(position: Position, afterGap: Position): Position {
  return new Map([...position].filter(([log]) => !afterGap.has(lostName(log))));
}

/** Whether a reader at `a` has everything that a reader at `b` has. */
export function coversPosition(a: Position, b: Position): boolean {
  for (const [log, s] of b) if (readUpTo(a, log) < s) return false;
  return true;
}

export function checkGrammar(text: string): void {
  if (/^m~/.test(text)) throw invalidPosition('belongs to a pattern');
  if (text.length > PUBLIC_LIMITS.positionBytesMax || !GRAMMAR.test(text)) throw invalidPosition();
}

/** A vector is the text of a position without its `1~`. */
export function formatVector(position: Position): string {
  let text = '';
  for (const [log, s] of position) text += `${text === '' ? '' : '~'}${log}.${s.toString(36)}`;
  return text;
}

export function parseVector(text: string): Position {
  if (text === '') return EMPTY_POSITION;
  const items = text.split('~');
  if (items.length > PUBLIC_LIMITS.positionLogsMax) throw invalidPosition();
  const position = new Map<LogId, number>();
  for (const item of items) {
    const { log, s } = parseItem(item);
    if (position.has(log)) throw invalidPosition();
    position.set(log, s);
  }
  return position;
}

function invalidPosition(why = 'was not written by halod'): HalodError {
  return new HalodError('bad-position', `the position ${why}`);
}
