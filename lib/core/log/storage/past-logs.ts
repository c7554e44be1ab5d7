/**
 * Each deploy ends a slot's log, and nodes forget that log a day after it has become empty. Positions name it for as
 * long as their readers stay subscribed. So a channel keeps the number of its last entry in each such *past log*, which
 * shows whether a reader has finished it. Without that proof, the reader gets a gap.
 */

import type { LogId } from '../../../wire/ids.js';
import { lastEntryOf, NEWEST_LOGS, type Position, parseVector, readUpTo } from '../../../wire/position/position.js';

/** The text of a position, which takes far less memory than a map. Its logs are in the order in which the channel got them. */
export type PastLogs = string & { readonly isPastLogs: true };

export const NO_PAST_LOGS = '' as PastLogs;

/** More than the position of an up-to-date reader usually names. */
const PAST_LOGS_MAX = 2 * NEWEST_LOGS;
/** No position can name a higher number. */
const S_MAX = 36 ** 10 - 1;

type LastEntry = readonly [log: LogId, last: number];

export function lastEntriesOf(past: PastLogs): LastEntry[] {
  return [...parseVector(past)];
}

/** 0 if the log is not listed. */
export function lastPastEntry(past: PastLogs, log: LogId): number {
  return past.includes(log) ? (parseVector(past).get(log) ?? 0) : 0;
}

/** A log that is listed already keeps its place. To preserve the order, add a forgotten log together with all before it. */
export function withPastLogs(past: PastLogs, added: readonly LastEntry[]): PastLogs {
  const logs = new Map(parseVector(past));
  for (const [log, last] of added) if (last > (logs.get(log) ?? 0)) logs.set(log, Math.min(last, S_MAX));
  const items = [...logs].slice(-PAST_LOGS_MAX).map(([log, last]) => `${log}.${last.toString(36)}`);
  // unlike `formatVector`, `join` gives a flat string, which keeps none of its pieces alive
  return items.join('~') as PastLogs;
}

/**
 * The past logs that cause no gap for a reader at `position`, because it has finished them and all later ones. Earlier
 * ones may have been forgotten before it subscribed. A log that `isHeld` reports its own gaps.
 */
export function finishedLogs(past: PastLogs, position: Position, isHeld: (log: LogId) => boolean): LogId[] {
  const logs = lastEntriesOf(past).filter(([log]) => !isHeld(log));
  const isUnread = ([log, last]: LastEntry): boolean =>
    lastEntryOf(position, log) < last && readUpTo(position, log) < last;
  return logs.slice(logs.findLastIndex(isUnread) + 1).map(([log]) => log);
}
