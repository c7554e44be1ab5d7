/**
 * A reader of a channel on this node: a session, or a peer on behalf of its own sessions. Both subscribe from a position
 * and are served by the same code, so clients that reconnect, move, are relayed or lose their node all continue in the same way.
 */

import { type Entry, positionAfter } from '../../../wire/entry/entry.js';
import type { LogId, NodeId } from '../../../wire/ids.js';
import type { StartWord } from '../../../wire/position/after.js';
import {
  coversPosition,
  EMPTY_POSITION,
  formatPosition,
  lastEntryOf,
  lostName,
  originalName,
  type Position,
  parsePosition,
  readUpTo,
  withoutLost,
} from '../../../wire/position/position.js';
import { mergePositions, othersIn } from '../../../wire/position/shorten.js';
import type { Gap } from '../../log/append.js';
import type { ReadResult } from '../history/read-result.js';

/**
 * `waiting`: the feed has no upstream yet; the reader will start at `after`. `catching`: it catches up by reading history
 * from its own position. `live`: it gets every message of the feed. `gone`: it is detached and gets nothing.
 */
export type FeedReaderState = 'waiting' | 'catching' | 'live' | 'gone';

export abstract class FeedReader {
  readonly channel: string;
  readonly attachedAt: number;
  #state: FeedReaderState = 'waiting';
  /** Where the reader starts, such as `now` or a position. While it catches up, its current position. Unused while it is live. */
  #after: StartWord | Position;
  /**
   * Whether `onStart` has been called. A start is `provisional` if the owner lacked entries that the reader has. `onStart` is then
   * called a second time if the channel turns out to have ended.
   */
  #startState: 'unconfirmed' | 'provisional' | 'confirmed' = 'unconfirmed';
  /**
   * A live reader may have entries that its feed has yet to deliver, for example after a partition, and skips them. This is the
   * number of the last such entry in each log. Nearly always null, and then it costs nothing on the hot path.
   */
  #aheadUpTo: Map<LogId, number> | null = null;
  #hasReadHistory = false;

  constructor(channel: string, after: StartWord | Position, now: number) {
    this.channel = channel;
    this.attachedAt = now;
    this.#after = after;
  }

  get state(): FeedReaderState {
    return this.#state;
  }

  get after(): StartWord | Position {
    return this.#after;
  }

  get hasStarted(): boolean {
    return this.#startState !== 'unconfirmed';
  }

  /** False for a reader that has joined its feed at the head, without a read. */
  get hasReadHistory(): boolean {
    return this.#hasReadHistory;
  }

  get isAhead(): boolean {
    return this.#aheadUpTo !== null;
  }

  /** The node on whose behalf it reads; null for a reader on this node. */
  get peer(): NodeId | null {
    return null;
  }

  get isPeer(): boolean {
    return this.peer !== null;
  }

  /** True if the reader is a client, and neither another node nor the app itself. */
  get isClient(): boolean {
    return false;
  }

  /** `recovered`: the reader misses no message. `hasEnded`: it is at the end of a channel that has ended, so nothing follows. */
  abstract onStart(position: string, recovered: boolean, hasEnded: boolean): void;
  /** The hot path; the entry is the same object for every live reader of the channel. */
  abstract onEntry(entry: Entry): void;
  abstract onGap(gap: Gap): void;
  abstract onPosition(position: Position): void;

  /** This node has lost the channel to another owner. Only a peer has to know. */
  onChannelMoved(): void {}

  onDetached(): void {
    this.#state = 'gone';
  }

  catchUpFrom(after: StartWord | Position): void {
    this.#state = 'catching';
    this.#hasReadHistory = true;
    this.#after = after;
    this.#aheadUpTo = null;
  }

  confirmStart(position: Position, recovered: boolean, hasEnded: boolean): void {
    if (this.hasStarted) return;
    this.#startState = 'confirmed';
    this.onStart(formatPosition(position), recovered, hasEnded);
  }

  /** Delivers one read of the catch-up. `mayWait`: `onStart` may still be delayed while the owner searches for entries. */
  takeRead(result: ReadResult, hasEnded: boolean, mayWait: boolean): void {
    const { gap, entries, position } = result;
    const had = typeof this.#after === 'string' ? EMPTY_POSITION : this.#after;
    this.#confirmStartByRead(result, hasEnded, mayWait);
    if (gap !== null) this.onGap(gap);
    const stillHas = gap === null ? had : withoutLost(had, gap.position);
    for (let i = 0; i < entries.length; i++) this.#onEntryAfter(stillHas, entries[i]!);
    // after a gap only the read's position counts: the reader's own would report lost logs again
    this.#after = gap === null ? mergePositions(had, position) : position;
    // a peer must learn of skipped entries, or it would ask the next owner for them, and get a gap once they are removed
    if (this.isPeer && this.hasStarted && hasSkippedEntries(had, result)) this.onPosition(this.#after);
  }

  /** While the owner searches for entries, it cannot tell whether the reader is at the end of a channel that has ended. */
  #confirmStartByRead(result: ReadResult, hasEnded: boolean, mayWait: boolean): void {
    const { gap, entries, position, complete, notYet } = result;
    const from = typeof this.#after === 'string' ? position : this.#after;
    const hasAll = complete && entries.length === 0 && notYet === null;
    const isOwnerUnsure = notYet !== null && entries.length === 0;
    const hasNoGap = gap === null;
    if (this.#startState === 'provisional' && !isOwnerUnsure) {
      this.#startState = 'confirmed';
      if (hasAll && hasEnded) this.onStart(formatPosition(from), hasNoGap, hasEnded);
    }
    const isUndecided = isOwnerUnsure && hasNoGap;
    if (this.hasStarted || (isUndecided && mayWait)) return;
    this.confirmStart(from, hasNoGap && notYet === null, hasAll && hasEnded);
    // a peer gets no second `feed-start`, because that would reset its count of entries
    if (isUndecided && !this.isPeer) this.#startState = 'provisional';
  }

  /** The position of this live reader when its feed is at `position`. */
  positionAt(position: Position): Position {
    return this.#aheadUpTo === null ? position : mergePositions(position, this.#aheadUpTo);
  }

  /** Whether the entry changes a key or is a deletion, and the reader already got it before its log was lost (history/lost-logs.ts). */
  skipsLostChange({ key, kind, logId, s }: Entry): boolean {
    return (key !== undefined || kind === 'deletion') && s <= (this.#aheadUpTo?.get(lostName(logId)) ?? 0);
  }

  onEntryWhileAhead(entry: Entry): void {
    const ahead = this.#aheadUpTo!;
    const hadUpTo = lastEntryOf(ahead, entry.logId);
    if (hadUpTo <= entry.s) {
      ahead.delete(entry.logId);
      ahead.delete(lostName(entry.logId));
    }
    if (hadUpTo < entry.s) this.#onEntryAfter(ahead, entry);
    if (ahead.size === 0) this.#aheadUpTo = null;
  }

  /**
   * Delivers the entry to a reader that already has everything up to `had`, and adds `had` to the entry's position. Otherwise a
   * client that resumes from this entry's position would get those messages again.
   */
  #onEntryAfter(had: Position, entry: Entry): void {
    if (had.size === 0 || (had.size === 1 && had.has(entry.logId))) return this.onEntry(entry);
    const position = mergePositions(parsePosition(positionAfter(entry)), had);
    this.onEntry({ ...entry, others: othersIn(position, entry.logId) });
  }

  goLive(ownPosition: Position, feedPosition: Position): void {
    let ahead: Map<LogId, number> | null = null;
    for (const [name, s] of ownPosition) {
      if (s <= readUpTo(feedPosition, originalName(name))) continue;
      ahead ??= new Map();
      // a log that was reported as lost keeps its `lostName`, or the next position would cause the same gap again
      ahead.set(name, s);
    }
    this.#aheadUpTo = ahead;
    this.#after = 'now';
    this.#state = 'live';
  }
}

/** Whether the read has moved the position further than its gap and its entries show, for example past duplicates. */
function hasSkippedEntries(had: Position, { gap, entries, position }: ReadResult): boolean {
  const shown = new Map(gap?.position ?? had);
  for (const { logId, s } of entries) shown.set(logId, s);
  return !coversPosition(shown, position);
}
