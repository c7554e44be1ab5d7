/** Brings readers from their own position to that of their feed, by reads from this node or from the owner. Then they go live. */
import type { NodeId } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import {
  coversPosition,
  EMPTY_POSITION,
  formatPosition,
  intersectPositions,
  mergePositions,
  type Position,
  withoutLost,
} from '../../wire/position.js';
import type { ReadRequest, ReadResult } from '../history/local-reads.js';
import { COST, type Work } from '../slices.js';
import { visitInSteps } from '../visit-in-steps.js';
import type { Feed } from './feed.js';
import type { FeedParts } from './parts.js';
import type { FeedReader } from './reader.js';
import { FEED_TIMES } from './times.js';

export interface FeedControl {
  /** Calls `continueAll` for the feed again in a moment. */
  revisit(feed: Feed): void;
  restartFrom(feed: Feed, cursor: Position): void;
  /** Asks for a new stream from the feed's position. */
  reopen(feed: Feed, now: number): void;
}

export class ReaderCatchUp {
  readonly #parts: FeedParts;
  readonly #feeds: FeedControl;
  /** Feeds whose live readers have entries that the owner lacks, and since when a new reader waits for these. */
  readonly #aheadOfOwner = new WeakMap<Feed, number>();
  /** Feeds whose readers continue in slices. */
  readonly #continuing = new Set<Feed>();
  /** Where readers from `now` start that were waiting when the feed got its source, and have their turn in a later slice. */
  readonly #starts = new WeakMap<Feed, Position | 'unknown'>();
  #entriesSent = 0;

  constructor(parts: FeedParts, feeds: FeedControl) {
    this.#parts = parts;
    this.#feeds = feeds;
  }

  /** The feed has got its source. */
  onEstablished(feed: Feed): void {
    this.#starts.delete(feed);
    this.continueAll(feed);
    if (this.#continuing.has(feed)) this.#starts.set(feed, this.#knowsHead(feed) ? new Map(feed.cursor) : 'unknown');
  }

  continueAll(feed: Feed): void {
    if (feed.laggingReaders.size === 0) return;
    // the pass that is under way has left some readers behind already, so another must follow
    if (this.#continuing.has(feed)) return this.#feeds.revisit(feed);
    this.#continuing.add(feed);
    this.#parts.slices.start(this.#continueInSteps(feed));
  }

  *#continueInSteps(feed: Feed): Work {
    try {
      yield* visitInSteps(feed.laggingReaders, (reader) => {
        const before = this.#entriesSent;
        this.#keepStart(feed, reader);
        this.continue(feed, reader, this.#parts.slices.now);
        return COST.channel + COST.item * (this.#entriesSent - before);
      });
    } finally {
      this.#continuing.delete(feed);
    }
  }

  /** A reader must not start at the head if the feed has delivered messages while it waited for its turn. */
  #keepStart(feed: Feed, reader: FeedReader): void {
    const start = this.#starts.get(feed);
    if (start === undefined || !feed.isEstablished || !this.#mayStartAtHead(feed, reader)) return;
    if (start === 'unknown') reader.state = 'catching';
    else if (!coversPosition(start, feed.cursor)) reader.after = start;
  }

  continue(feed: Feed, reader: FeedReader, now: number): void {
    if (!feed.isEstablished || reader.state === 'live' || reader.state === 'gone') return;
    if (this.#mayStartAtHead(feed, reader)) return this.#startAtHead(feed, reader);
    reader.state = 'catching';
    if (feed.upstream.kind === 'remote') return this.#readFromOwner(feed, reader, feed.upstream.node, now);
    for (let entries = 0; entries < LIMITS.catchUpEntriesMax; entries += LIMITS.catchUpReadMax) {
      const result = this.#parts.localReads.read(feed.channel, nextRead(reader, now), now);
      if (result === null) break;
      this.#onRead(feed, reader, result, true, now);
      if ((reader.state as FeedReader['state']) !== 'catching' || (result.complete && result.isSearching)) return;
    }
    this.#feeds.revisit(feed);
  }

  /** A reader from `now` that had to wait asks the owner where it starts, so that it gets what was published meanwhile. */
  #mayStartAtHead(feed: Feed, reader: FeedReader): boolean {
    if (reader.after !== 'now' || reader.state !== 'waiting' || reader.attachedAt <= feed.interruptedAt) return false;
    return this.#knowsHead(feed);
  }

  #knowsHead(feed: Feed): boolean {
    return feed.upstream.kind === 'remote' || this.#parts.channels.isReadable(feed.channel);
  }

  #startAtHead(feed: Feed, reader: FeedReader): void {
    this.#confirmStart(reader, feed.cursor, true, feed.hasEnded);
    reader.goLive(feed.cursor, feed.cursor);
    feed.addLive(reader);
  }

  #readFromOwner(feed: Feed, reader: FeedReader, node: NodeId, now: number): void {
    this.#feeds.revisit(feed);
    if (reader.pendingRead > 0) return;
    const onEnd = (result: ReadResult | null, endedAt: number): void =>
      this.#onRemoteRead(feed, reader, node, result, endedAt);
    const { remoteReads } = this.#parts;
    reader.pendingRead = remoteReads.read(node, feed.channel, nextRead(reader, now), onEnd, now);
  }

  #onRemoteRead(feed: Feed, reader: FeedReader, node: NodeId, result: ReadResult | null, now: number): void {
    reader.pendingRead = 0;
    if (result === null) return this.#feeds.revisit(feed);
    // if the node that answered also streams the feed, the read ends at the feed's cursor, because links keep the order
    const endsAtCursor = feed.upstream.kind === 'remote' && feed.upstream.node === node;
    this.#onRead(feed, reader, result, endsAtCursor, now);
    if (reader.state !== 'live' && !result.isSearching) this.continue(feed, reader, now);
  }

  /**
   * Handles one read by a reader that catches up. `endsAtCursor`: if complete, it ends at the feed's cursor. While
   * `result.isSearching`, the owner may still lack entries.
   */
  #onRead(feed: Feed, reader: FeedReader, result: ReadResult, endsAtCursor: boolean, now: number): void {
    if (typeof reader.after === 'string' && reader.after !== 'start') {
      // the owner has only said where `now` or `last-50` is. If it knows of fewer messages than there may be, `start` brings the gap
      reader.after = result.gap === null ? result.position : 'start';
      return;
    }
    this.#confirmStartByRead(feed, reader, result, now);
    if (result.gap !== null) reader.onGap(result.gap);
    const had: Position = typeof reader.after === 'string' ? EMPTY_POSITION : reader.after;
    const stillHas = result.gap === null ? had : withoutLost(had, result.gap.position);
    for (let i = 0; i < result.entries.length; i++) reader.onEntryAfter(stillHas, result.entries[i]!);
    this.#entriesSent += result.entries.length;
    // after a gap only the read's position counts: the reader's own would report lost logs again
    reader.after = result.gap === null ? mergePositions(had, result.position) : result.position;
    // or the peer would ask the next owner for the skipped entries, and get a gap once they are removed
    if (reader.isPeer && reader.hasStarted && hasSkippedEntries(had, result)) reader.onPosition(reader.after);
    if (!result.complete || !endsAtCursor || result.isSearching) return this.#feeds.revisit(feed);
    this.#join(feed, reader, reader.after, now);
  }

  /**
   * Lets a reader go live once it has everything the feed has. The feed may be ahead of the owner: the previous owner sent
   * some entries before it died, and the new one has not committed them yet. The new owner will not stream them again, so this
   * reader reads from it until it has them. If that takes too long, the stream starts again at the last position that this
   * reader and the live ones have reached, and each skips the entries that it already has.
   */
  #join(feed: Feed, reader: FeedReader, at: Position, now: number): void {
    const hasAll = feed.upstream.kind !== 'remote' || coversPosition(at, feed.cursor);
    if (!hasAll) {
      const since = this.#aheadOfOwner.get(feed) ?? now;
      this.#aheadOfOwner.set(feed, since);
      if (now - since < FEED_TIMES.ownerBehindMs) return this.#feeds.revisit(feed);
      const common = intersectPositions(feed.cursor, at);
      const cursor = new Map(feed.cursor);
      feed.liveReaders.send((other) => other.goLive(other.withOwn(cursor), common));
      this.#feeds.restartFrom(feed, common);
    }
    this.#aheadOfOwner.delete(feed);
    reader.goLive(at, feed.cursor);
    feed.addLive(reader);
    if (!hasAll) this.#feeds.reopen(feed, now);
  }

  /** While the owner searches for entries, it cannot tell whether the reader is at the end of a channel that has ended. */
  #confirmStartByRead(feed: Feed, reader: FeedReader, result: ReadResult, now: number): void {
    const { gap, entries, complete, isSearching } = result;
    const from = typeof reader.after === 'string' ? result.position : reader.after;
    const isAtEnd = complete && entries.length === 0 && !isSearching && feed.hasEnded;
    if (reader.hasStarted) {
      if (reader.mayBeAtEnd && isAtEnd) reader.onStart(formatPosition(from), gap === null, true);
      reader.mayBeAtEnd &&= isSearching && entries.length === 0;
      return;
    }
    const isUndecided = isSearching && entries.length === 0 && gap === null;
    if (isUndecided && now - Math.max(reader.attachedAt, feed.interruptedAt) < FEED_TIMES.startWaitMs) return;
    // a second `feed-start` would reset the peer's count of entries
    reader.mayBeAtEnd = isUndecided && !reader.isPeer;
    this.#confirmStart(reader, from, gap === null && !isSearching, isAtEnd);
  }

  #confirmStart(reader: FeedReader, position: Position, recovered: boolean, hasEnded: boolean): void {
    if (reader.hasStarted) return;
    reader.hasStarted = true;
    reader.onStart(formatPosition(position), recovered, hasEnded);
  }
}

/** Whether the read has moved the position further than its gap and its entries show, as past duplicates. */
function hasSkippedEntries(had: Position, { gap, entries, position }: ReadResult): boolean {
  const shown = new Map(gap?.position ?? had);
  for (const { logId, s } of entries) shown.set(logId, s);
  return !coversPosition(shown, position);
}

function nextRead({ after, attachedAt }: FeedReader, now: number): ReadRequest {
  const limit = LIMITS.catchUpReadMax;
  return after === 'now' ? { after, limit, waitedMs: Math.ceil(now - attachedAt) } : { after, limit };
}
