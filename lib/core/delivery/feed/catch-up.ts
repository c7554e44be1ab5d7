/** Brings lagging readers up to their feed's cursor, by reading history here or at the owner, and then makes them live. */

import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import {
  coversPosition,
  isLostName,
  lastEntryOf,
  originalName,
  type Position,
} from '../../../wire/position/position.js';
import { intersectPositions } from '../../../wire/position/shorten.js';
import type { AnswerQueue } from '../../cluster/answer-queues.js';
import { assert } from '../../runtime/errors.js';
import { COST, type Work } from '../../runtime/slices.js';
import { visitInSteps } from '../../runtime/visit-in-steps.js';
import { DAMAGED_LOG } from '../history/local-reads.js';
import { bytesOfEntries, type ReadRequest, type ReadResult } from '../history/read-result.js';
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
  // few feeds ever have an entry in these collections, so fields of `Feed` would waste memory
  /** Since when a reader has waited for the owner to get entries that the feed has already delivered. */
  readonly #ownerBehindSince = new WeakMap<Feed, number>();
  /** Feeds with a pass over their lagging readers under way. Invariant: a feed has at most one pass at a time. */
  readonly #inPass = new Set<Feed>();
  /**
   * The head (the position after the newest message) when the feed got its upstream, if not all readers could start at once.
   * If the feed began at entry 7 and delivers 8 before a reader from `now` has its turn, that reader must still start after 7.
   */
  readonly #initialHeads = new WeakMap<Feed, Position | 'unknown'>();
  /** The reads from owners that are in flight, each as the function that cancels it. */
  readonly #remoteReads = new Map<FeedReader, () => void>();
  /** A running total, from which a pass computes the cost of each reader. */
  #entriesSent = 0;

  constructor(parts: FeedParts, feeds: FeedControl) {
    this.#parts = parts;
    this.#feeds = feeds;
  }

  /** The feed has got its upstream: this node, or the owner that streams to it. */
  onEstablished(feed: Feed): void {
    this.#initialHeads.delete(feed);
    this.continueAll(feed);
    if (this.#inPass.has(feed)) this.#initialHeads.set(feed, this.#knowsHead(feed) ? new Map(feed.cursor) : 'unknown');
  }

  continueAll(feed: Feed): void {
    if (feed.laggingReaders.size === 0) return;
    // the current pass does not return to the readers that it has visited, so another pass must follow
    if (this.#inPass.has(feed)) return this.#feeds.revisit(feed);
    this.#inPass.add(feed);
    this.#parts.slices.start(this.#runPass(feed));
  }

  *#runPass(feed: Feed): Work {
    try {
      yield* visitInSteps(feed.laggingReaders, (reader) => {
        const before = this.#entriesSent;
        this.#startAtInitialHead(feed, reader);
        this.continue(feed, reader);
        return COST.channel + COST.item * (this.#entriesSent - before);
      });
    } finally {
      this.#inPass.delete(feed);
    }
  }

  /** A reader must not start at the head if the feed has delivered messages while it waited for its turn. */
  #startAtInitialHead(feed: Feed, reader: FeedReader): void {
    const start = this.#initialHeads.get(feed);
    if (start === undefined || !feed.isEstablished || !this.#mayStartAtHead(feed, reader)) return;
    if (start === 'unknown') reader.catchUpFrom('now');
    else if (!coversPosition(start, feed.cursor)) reader.catchUpFrom(start);
  }

  continue(feed: Feed, reader: FeedReader): void {
    if (!feed.isEstablished || reader.state === 'live' || reader.state === 'gone') return;
    if (this.#mayStartAtHead(feed, reader)) {
      const recovered = true;
      reader.confirmStart(feed.cursor, recovered, feed.hasEnded);
      return feed.addLive(reader, feed.cursor);
    }
    reader.catchUpFrom(reader.after);
    if (feed.state.kind === 'remote') return this.#readFromOwner(feed, reader, feed.state.epoch.owner);
    // this node is the owner now, and a late answer from the former owner would move the reader back
    this.cancelRead(reader);
    const { answerQueues, localReads } = this.#parts;
    const queue = reader.peer === null ? answerQueues.own : answerQueues.to(reader.peer, 'feeds');
    const priority = localReads.priorityOf(feed.channel, reader.after, LIMITS.catchUpReadMax);
    queue.run(reader, () => this.#readHere(feed, reader, queue), priority);
  }

  #readHere(feed: Feed, reader: FeedReader, queue: AnswerQueue): void {
    // the channel may have moved, or the reader may have left, while it waited for its turn
    if (feed.state.kind !== 'local' || reader.state !== 'catching') return;
    const { self, localReads, slices } = this.#parts;
    for (let entries = 0; entries < LIMITS.catchUpEntriesMax; entries += LIMITS.catchUpReadMax) {
      const result = localReads.read(feed.channel, nextRead(reader, slices.now), slices.now);
      const next = this.#onRead(feed, reader, result, self);
      queue.charge(bytesOfEntries(result.entries));
      if (next === 'stop') return;
      if (!queue.hasRoom) return this.continue(feed, reader);
    }
    this.#feeds.revisit(feed);
  }

  /** Returns whether a read from the owner was in flight. */
  cancelRead(reader: FeedReader): boolean {
    const cancel = this.#remoteReads.get(reader);
    cancel?.();
    return this.#remoteReads.delete(reader);
  }

  /** False if the feed was interrupted while the reader waited, because the head may be past messages that the reader needs. */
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
    const onEnd = (result: ReadResult, hasWaited: boolean): void => {
      assert(reader.state === 'catching', 'only a reader that catches up has a read in flight');
      this.#remoteReads.delete(reader);
      if (this.#onRead(feed, reader, result, hasWaited ? null : owner) === 'read-on') this.continue(feed, reader);
    };
    const read = nextRead(reader, this.#parts.slices.now);
    this.#remoteReads.set(reader, this.#parts.remoteReads.read(owner, feed.channel, read, onEnd));
  }

  /**
   * Gives the reader the result of one read. With `read-on`, the next read may follow at once. `answeredBy` is null if the result has
   * waited here, while the feed went on.
   */
  #onRead(feed: Feed, reader: FeedReader, result: ReadResult, answeredBy: NodeId | null): 'read-on' | 'stop' {
    const { gap, position, complete, notYet } = result;
    if (notYet === 'unreadable') {
      this.#feeds.revisit(feed);
      return 'stop';
    }
    if (typeof reader.after === 'string' && reader.after !== 'start') {
      // this read only resolved `now` or `last-50` to a position. If messages are missing, reading from `start` reports the gap
      reader.catchUpFrom(gap === null ? position : 'start');
      return 'read-on';
    }
    const waitedMs = this.#parts.slices.now - Math.max(reader.attachedAt, feed.interruptedAt);
    reader.takeRead(result, feed.hasEnded, waitedMs < FEED_TIMES.startWaitMs);
    this.#entriesSent += result.entries.length;
    // a complete read from the feed's upstream ends at the feed's cursor, because links keep the order
    const endsAtCursor = feed.isEstablished && feed.upstream?.epoch.owner === answeredBy;
    if (complete && endsAtCursor && notYet === null) this.#goLiveIfCaughtUp(feed, reader, reader.after as Position);
    else this.#feeds.revisit(feed);
    const mustAwaitSearch = complete && notYet === 'searching';
    return reader.state === 'catching' && !mustAwaitSearch ? 'read-on' : 'stop';
  }

  /**
   * Lets a reader go live once it has everything the feed has. The feed may be ahead of the owner: the previous owner sent
   * some entries before it died, and the new one has not committed them yet. The new owner will not stream them again, so this
   * reader reads from it until it has them. If that takes too long, the stream starts again at the last position that this
   * reader and the live ones have reached, and each skips the entries that it already has.
   */
  #goLiveIfCaughtUp(feed: Feed, reader: FeedReader, at: Position): void {
    const hasAll = feed.state.kind !== 'remote' || coversPosition(withNamesOf(feed.cursor, at), unmarked(feed.cursor));
    if (!hasAll) {
      const { now } = this.#parts.slices;
      const since = this.#ownerBehindSince.get(feed) ?? now;
      this.#ownerBehindSince.set(feed, since);
      if (now - since < FEED_TIMES.ownerBehindMs) return this.#feeds.revisit(feed);
      feed.rewindTo(intersectPositions(withNamesOf(at, feed.cursor), withNamesOf(feed.cursor, at)));
    }
    this.#ownerBehindSince.delete(feed);
    feed.addLive(reader, at);
    if (!hasAll) this.#feeds.reopen(feed);
  }
}

/**
 * `position` may list a log under its `lostName` while `other` still uses the original name. This adds the original
 * name to `position`. Otherwise the two positions would seem to share no entries of that log, so it would be read from
 * its beginning, and its trimmed entries would be reported as a gap.
 */
function withNamesOf(other: Position, position: Position): Position {
  const logs = [...position.keys()]
    .filter(isLostName)
    .map(originalName)
    .filter((log) => other.has(log));
  if (logs.length === 0) return position;
  return new Map([...position, ...logs.map((log) => [log, lastEntryOf(position, log)] as const)]);
}

/** The mark of a damaged journal stands for no entry, so a reader that lacks it is not behind. */
function unmarked(position: Position): Position {
  return position.has(DAMAGED_LOG) ? new Map([...position].filter(([log]) => log !== DAMAGED_LOG)) : position;
}

function nextRead({ after, attachedAt }: FeedReader, now: number): ReadRequest {
  const limit = LIMITS.catchUpReadMax;
  return after === 'now' ? { after, limit, waitedMs: Math.ceil(now - attachedAt) } : { after, limit };
}
