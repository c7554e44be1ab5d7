/**
 * Translates between halod's positions and the offsets and epochs of Centrifugo's clients (docs/design/protocols.md).
 *
 *   epoch  = the text of a position
 *   offset = the sum of the position's entry numbers (`s`, one for each log) × 2^21 + a checksum
 *
 * A client keeps the epoch from the start of its subscription, and the offset of its last message. Together they give its
 * position if that differs from the epoch in one log only. The checksum says which log that is, and that the others are the same.
 */
import type { LogId } from '../../../../wire/ids.js';
import { EMPTY_POSITION, formatPosition, type Position, parsePosition } from '../../../../wire/position/position.js';
import { hash32 } from '../../../../wire/slot.js';

export interface StreamPosition {
  readonly offset: number;
  readonly epoch: string;
}

/** Entries are numbered with 32 bits, and JavaScript's integers have 53. */
const CHECKSUM_BITS = 21;
/** How much the offset rises from one entry of a log to the next. */
export const OFFSET_STEP = 2 ** CHECKSUM_BITS;

/** The sum and the checksum of the logs in which a reader stays put, while it advances in one other log. */
class OtherLogs {
  #sum = 0;
  #checksum = 0;

  constructor(position: Position) {
    for (const [log, s] of position) this.add(log, s);
  }

  add(log: LogId, s: number): void {
    this.#sum += s;
    this.#checksum ^= checksumOf(log, s);
  }

  /** The offset of entry 0 of `log`. If `log` itself was added, pass its number as `s`, so that it is taken out again. */
  firstOffsetOf(log: LogId, s = 0): number {
    const checksum = this.#checksum ^ checksumOf(log, s) ^ hash32(log);
    return (this.#sum - s) * OFFSET_STEP + (checksum >>> (32 - CHECKSUM_BITS));
  }
}

function checksumOf(log: LogId, s: number): number {
  return s === 0 ? 0 : hash32(`${log}.${s}`);
}

/** The offset that entry 0 of `log` has for a reader who is at `position` in the other logs. */
export function firstOffsetOf(log: LogId, position: Position): number {
  return new OtherLogs(position).firstOffsetOf(log, position.get(log));
}

/** `log`: the log of the reader's last message. The default is the position's last log, which is usually the newest. */
export function offsetOf(position: Position, log = [...position.keys()].at(-1)): number {
  return log === undefined ? 0 : firstOffsetOf(log, position) + position.get(log)! * OFFSET_STEP;
}

/** Converts a message's position, whose first log is the message's own. The epoch changes only with the channel's owner. */
export function streamPositionOf(text: string): StreamPosition {
  const position = parsePosition(text);
  const [log] = position.keys();
  if (log === undefined) return { offset: 0, epoch: text };
  return { offset: offsetOf(position, log), epoch: formatPosition(new Map(position).set(log, 0)) };
}

/** The epoch for a position. Its logs are ordered like `logs`, oldest first, so that it also decodes earlier offsets. */
export function epochOf(newest: Position, logs: Iterable<LogId>): Position {
  const ordered = [...logs].filter((log) => newest.has(log)).map((log) => [log, newest.get(log)!] as const);
  return new Map([...ordered, ...newest]);
}

/**
 * A loss of history is normally detected by the logs in a position, but an empty position has none. Its epoch therefore
 * contains the cluster's time instead. The time is encoded as the id of a lost log at entry 0, so that it is still
 * a position.
 */
const EMPTY_EPOCH = /^1~([0-9a-z]{8})-\.0$/;

export function formatEpoch(position: Position, time: number): string {
  return position.size > 0 ? formatPosition(position) : `1~${Math.ceil(time).toString(36).padStart(8, '0')}-.0`;
}

/** Null if the epoch does not come from halod, or is from before `clusterBeganAt`. Clients that have no epoch yet send ''. */
export function parseEpoch(epoch: string, clusterBeganAt = 0): Position | null {
  const time = EMPTY_EPOCH.exec(epoch)?.[1];
  if (time !== undefined) return Number.parseInt(time, 36) < clusterBeganAt ? null : EMPTY_POSITION;
  try {
    return epoch === '' ? EMPTY_POSITION : parsePosition(epoch);
  } catch {
    return null;
  }
}

/**
 * Decodes an offset into a position, whose first log is that of the offset's message. Returns null unless exactly one
 * position fits. `logs`: further logs to try, besides those of the epoch.
 */
export function positionAt(offset: number, epoch: Position, logs: Iterable<LogId> = []): Position | null {
  if (offset === 0) return EMPTY_POSITION;
  if (!Number.isSafeInteger(offset)) return null;
  const fitting: Position[] = [];
  const tryLog = (log: LogId, firstOffset: number, others: Iterable<[LogId, number]>): void => {
    const s = (offset - firstOffset) / OFFSET_STEP;
    // the first pair puts `log` first, and `set` restores its number in case `others` has overwritten it
    if (Number.isInteger(s) && s > 0) fitting.push(new Map([[log, s], ...others]).set(log, s));
  };
  const all = new OtherLogs(epoch);
  for (const log of new Set([...epoch.keys(), ...logs])) tryLog(log, all.firstOffsetOf(log, epoch.get(log)), epoch);
  // the message may be older than the epoch's later logs, so also try each log with only those before it
  const earlier = new OtherLogs(EMPTY_POSITION);
  const nonEmptyLogs = [...epoch].filter(([, s]) => s > 0);
  for (const [i, [log, s]] of nonEmptyLogs.slice(0, -1).entries()) {
    tryLog(log, earlier.firstOffsetOf(log), nonEmptyLogs.slice(0, i));
    earlier.add(log, s);
  }
  return fitting.length === 1 ? fitting[0]! : null;
}
