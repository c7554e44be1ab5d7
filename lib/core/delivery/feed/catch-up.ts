/** Brings readers from their own position to that of their feed, by reads from this node or from the owner. Then they go live. */

import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import { coversPosition, intersectPositions, type Position } from '../../../wire/position/position.js';
import { COST, type Work } from '../../runtime/slices.js';
import { visitInSteps } from '../../runtime/visit-in-steps.js';
import type { ReadRequest, ReadResult } from '../history/read-result.js';
import { readRemotely } from '../history/remote-reads.js';
import type { Feed } from './feed.js';
import type { FeedParts } from './parts.js';
import type { FeedReader } from './reader.js';
import { FEED_TIMES } from './times.js';

export interface FeedControl {
  /** Calls `continueAll` for the feed again in a moment. */
  revisit(feed: Feed): void;
  /** Asks for a new stream from the feed's position. */
  reopen(feed: Feed): void;
}

export class ReaderCatchUp {
  readonly #parts: FeedParts;
  readonly #feeds: FeedControl;
  /** Feeds whose live readers have entries that the owner lacks, and since when a new reader waits for these. */
  readonly #aheadOfOwner = new WeakMap<Feed, number>();
  /** Feeds whose readers continue in slices. */
  readonly #continuing = new Set<Feed>();
  /** Where readers from `now` start that were waiting when the feed got its upstream, and have their turn in a later slice. */
  readonly #starts = new WeakMap<Feed, Position | 'unknown'>();
  /** The reads from owners that are in flight, each as the function that cancels it. */
  readonly #remoteReads = new Map<FeedReader, () => void>();
  #entriesSent = 0;

  constructor(parts: FeedParts, feeds: FeedControl) {
    this.#parts = parts;
    this.#feeds = feeds;
  }

  /** The feed has got its upstream. */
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
        this.continue(feed, reader);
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
    if (start === 'unknown') reader.catchUpFrom('now');
    else if (!coversPosition(start, feed.cursor)) reader.catchUpFrom(start);
  }

  continue(feed: Feed, reader: FeedReader): void {
    if (!feed.isEstablished || reader.state === 'live' || reader.state === 'gone') return;
    if (this.#mayStartAtHead(feed, reader)) {
      reader.confirmStart(feed.cursor, true, feed.hasEnded);
      return feed.addLive(reader, feed.cursor);
    }
    reader.catchUpFrom(reader.after);
    if (feed.state.kind === 'remote') return this.#readFromOwner(feed, reader, feed.state.epoch.owner);
    const { self, localReads, slices } = this.#parts;
    for (let entries = 0; entries < LIMITS.catchUpEntriesMax; entries += LIMITS.catchUpReadMax) {
      const result = localReads.read(feed.channel, nextRead(reader, slices.now), slices.now);
      if (this.#onRead(feed, reader, result, self) === 'stop') return;
    }
    this.#feeds.revisit(feed);
  }

  /** Returns whether a read from the owner was in flight. */
  cancelRead(reader: FeedReader): boolean {
    this.#remoteReads.get(reader)?.();
    return this.#remoteReads.delete(reader);
  }

  /** A reader from `now` that had to wait asks the owner where it starts, so that it gets what was published meanwhile. */
  #mayStartAtHead(feed: Feed, reader: FeedReader): boolean {
    const isNewFromNow = reader.after === 'now' && reader.state === 'waiting';
    return isNewFromNow && reader.attachedAt > feed.interruptedAt && this.#knowsHead(feed);
  }

  #knowsHead(feed: Feed): boolean {
    return feed.state.kind === 'remote' || this.#parts.channels.isReadable(feed.channel);
  }

  #readFromOwner(feed: Feed, reader: FeedReader, owner: NodeId): void {
    this.#feeds.revisit(feed);
    if (this.#remoteReads.has(reader)) return;
    const onEnd = (result: ReadResult): void => {
      this.#remoteReads.delete(reader);
      if (this.#onRead(feed, reader, result, owner) === 'read-on') this.continue(feed, reader);
    };
    const read = nextRead(reader, this.#parts.slices.now);
    this.#remoteReads.set(reader, readRemotely(this.#parts, owner, feed.channel, read, onEnd));
  }

  /** Gives the reader the result of one read. With `read-on`, the next read may follow at once. */
  #onRead(feed: Feed, reader: FeedReader, result: ReadResult, answeredBy: NodeId): 'read-on' | 'stop' {
    const { gap, position, complete, notYet } = result;
    if (notYet === 'unreadable') {
      this.#feeds.revisit(feed);
      return 'stop';
    }
    if (typeof reader.after === 'string' && reader.after !== 'start') {
      // the owner has only said where `now` or `last-50` is. If it knows of fewer messages than there may be, `start` brings the gap
      reader.catchUpFrom(gap === null ? position : 'start');
      return 'read-on';
    }
    const waitedMs = this.#parts.slices.now - Math.max(reader.attachedAt, feed.interruptedAt);
    reader.takeRead(result, feed.hasEnded, waitedMs < FEED_TIMES.startWaitMs);
    this.#entriesSent += result.entries.length;
    // a complete read from the feed's upstream ends at the feed's cursor, because links keep the order
    const endsAtCursor = feed.isEstablished && feed.upstream?.epoch.owner === answeredBy;
    if (complete && endsAtCursor && notYet === null) this.#join(feed, reader, reader.after as Position);
    else this.#feeds.revisit(feed);
    return reader.state === 'catching' && !(complete && notYet !== null) ? 'read-on' : 'stop';
  }

  /**
   * Lets a reader go live once it has everything the feed has. The feed may be ahead of the owner: the previous owner sent
   * some entries before it died, and the new one has not committed them yet. The new owner will not stream them again, so this
   * reader reads from it until it has them. If that takes too long, the stream starts again at the last position that this
   * reader and the live ones have reached, and each skips the entries that it already has.
   */
  #join(feed: Feed, reader: FeedReader, at: Position): void {
    const hasAll = feed.state.kind !== 'remote' || coversPosition(at, feed.cursor);
    if (!hasAll) {
      const { now } = this.#parts.slices;
      const since = this.#aheadOfOwner.get(feed) ?? now;
      this.#aheadOfOwner.set(feed, since);
      if (now - since < FEED_TIMES.ownerBehindMs) return this.#feeds.revisit(feed);
      feed.rewindTo(intersectPositions(feed.cursor, at));
    }
    this.#aheadOfOwner.delete(feed);
    feed.addLive(reader, at);
    if (!hasAll) this.#feeds.reopen(feed);
  }
}

function nextRead({ after, attachedAt }: FeedReader, now: number): ReadRequest {
  const limit = LIMITS.catchUpReadMax;
  return after === 'now' ? { after, limit, waitedMs: Math.ceil(now - attachedAt) } : { after, limit };
}
