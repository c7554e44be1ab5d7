/**
 * A reader's current position: for each log, the number `s` of the highest entry that it has. Each message brings a position as
 * text, with its own entry first (`1~<log>.<s>…`). The rest rarely changes, so it is nearly always enough to parse that entry.
 */

import { PUBLIC_LIMITS } from '../../base/public-limits.js';
import type { LogId } from '../../wire/ids.js';
import { formatPosition, isLostName, lostName, NEWEST_LOGS, parsePosition } from '../../wire/position/position.js';

export class PositionVector {
  readonly #entries = new Map<LogId, number>();
  /** The part of the last message's position that names other logs; undefined if the next position must be parsed as a whole. */
  #otherLogs: string | undefined;
  /** Whether `#otherLogs` is exactly what `#entries` has of the other logs. If so, a message's position is the reader's too. */
  #otherLogsMatch = false;
  #hasLostLogs = false;

  constructor(position?: string) {
    if (position !== undefined) this.merge(position);
  }

  get hasEntries(): boolean {
    return this.#entries.size > 0;
  }

  /** The last entry that the reader has of this log. A log that no node has is listed under its `lostName`, but may come back. */
  lastEntryOf(log: LogId): number {
    const s = this.#entries.get(log) ?? 0;
    return this.#hasLostLogs ? Math.max(s, this.#entries.get(lostName(log)) ?? 0) : s;
  }

  /** With `exceptLost`, entries of a log that was reported as lost do not count. */
  covers(position: string, { exceptLost = false } = {}): boolean {
    for (const [log, s] of parsePosition(position))
      if (s > (exceptLost ? (this.#entries.get(log) ?? 0) : this.lastEntryOf(log))) return false;
    return true;
  }

  /**
   * Adds the position of a message, which is entry `s` of `log`. Returns the position after everything that the reader
   * has, nearly always `position` itself.
   */
  advance(position: string, log: LogId, s: number): string {
    this.#raise(log, s);
    const ownEnd = position.indexOf('~', '1~'.length);
    const others = ownEnd < 0 ? '' : position.slice(ownEnd);
    if (others !== this.#otherLogs) {
      this.merge(position);
      this.#otherLogs = others;
      this.#otherLogsMatch = this.#equals(position);
    }
    // the message came again, and the reader already has later ones of this log
    if (this.lastEntryOf(log) !== s) return this.format();
    if (this.#otherLogsMatch) return position;
    // this log comes first, as in the position of a message
    return formatPosition(new Map([[log, s], ...this.#entries]));
  }

  /** Adds a position from a node. With `unnamedAreLost`, logs that it does not name are removed. */
  merge(position: string, unnamedAreLost = false): void {
    const named = parsePosition(position);
    // a node omits the oldest logs from a long position, so remove them here too: those before the first log that it names
    const omitsOldest = named.size >= NEWEST_LOGS;
    if (unnamedAreLost || omitsOldest) {
      for (const log of [...this.#entries.keys()]) {
        // if the cluster has lost the log's last entries, go back to the node's position, or the same gap would come again
        const isCutShort = unnamedAreLost && (named.get(lostName(log)) ?? 0) >= this.#entries.get(log)!;
        if (!named.has(log) || isCutShort) this.#entries.delete(log);
        else if (!unnamedAreLost) break;
      }
    }
    for (const [log, s] of named) this.#raise(log, s);
    this.#otherLogs = undefined;
  }

  format(): string {
    return formatPosition(this.#entries);
  }

  #equals(position: string): boolean {
    const named = parsePosition(position);
    if (named.size !== this.#entries.size) return false;
    for (const [log, s] of named) if (this.#entries.get(log) !== s) return false;
    return true;
  }

  #raise(log: LogId, s: number): void {
    const current = this.#entries.get(log);
    if (current !== undefined && current >= s) return;
    // move it to the end, so that the log raised least recently is removed first
    if (this.#entries.size > 1) this.#entries.delete(log);
    this.#entries.set(log, s);
    this.#hasLostLogs ||= isLostName(log);
    if (this.#entries.size > PUBLIC_LIMITS.positionLogsMax) {
      this.#entries.delete(this.#entries.keys().next().value!);
      this.#otherLogs = undefined;
    }
  }
}
