/** How nodes combine and shorten positions. No result names more than `positionLogsMax` logs, because it would not parse. */
import { PUBLIC_LIMITS } from '../../base/public-limits.js';
import type { LogId } from '../ids.js';
import { countsAsRead, isLostName, NEWEST_LOGS, type Position, readUpTo, WHOLE_LOG } from './position.js';

/** Leaves out logs that need not be named. The first one stays, because in a message's position it is the message's log. */
export function shortened(position: Position): Position {
  if (position.size <= NEWEST_LOGS) return position;
  const named = [...position].filter(([log], i) => i === 0 || !countsAsRead(position, log));
  // logs begun within the same ten minutes are not newer than each other, so more than `NEWEST_LOGS` may remain
  return new Map(fitted(named, PUBLIC_LIMITS.positionLogsMax));
}

/** Shortens the position only if it would not parse otherwise. */
export function withinLimit(position: Position): Position {
  return position.size > PUBLIC_LIMITS.positionLogsMax ? shortened(position) : position;
}

/**
 * Drops items beyond `max`, which a position gets only from many lost or made-up logs. Lost logs go first, then the items
 * that were added earliest, but never the first item. The reader may get the messages of a dropped log again.
 */
function fitted(items: [LogId, number][], max: number): [LogId, number][] {
  if (items.length <= max) return items;
  const lostFirst = items.slice(1).sort(([a], [b]) => Number(isLostName(b)) - Number(isLostName(a)));
  const dropped = new Set(lostFirst.slice(0, items.length - max));
  return items.filter((item) => !dropped.has(item));
}

/** The text of a position without this log: `~<log>.<s>…`, or '' if it names no others. It leaves room for this log. */
export function othersIn(position: Position, log: LogId): string {
  const others = [...shortened(position)].filter(([id, s]) => id !== log && s > 0);
  let text = '';
  for (const [id, s] of fitted(others, PUBLIC_LIMITS.positionLogsMax - 1)) text += `~${id}.${s.toString(36)}`;
  return text;
}

/** The lowest position that covers both. */
export function mergePositions(a: Position, b: Position): Position {
  if (a.size === 0) return b;
  const merged = new Map(a);
  for (const [log, s] of b) if ((merged.get(log) ?? 0) < s) merged.set(log, s);
  if (merged.size < NEWEST_LOGS) return merged;
  // leave out old logs that one position names, and the other counts as read
  const isRead = (log: LogId): boolean => readUpTo(a, log) === WHOLE_LOG || readUpTo(b, log) === WHOLE_LOG;
  for (const log of [...merged.keys()]) if (isRead(log)) merged.delete(log);
  return shortened(merged);
}

/** The highest position that both cover. */
export function intersectPositions(a: Position, b: Position): Position {
  const common = new Map<LogId, number>();
  for (const log of [...a.keys(), ...b.keys()]) {
    const s = Math.min(readUpTo(a, log), readUpTo(b, log));
    if (s > 0) common.set(log, s);
  }
  return withinLimit(common);
}
