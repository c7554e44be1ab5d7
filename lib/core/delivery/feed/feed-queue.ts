/**
 * Feeds whose channel has moved wait here for their turn to ask the new owner. If thousands asked at once, all messages to that node
 * would wait behind their requests.
 */
import type { NodeId } from '../../../wire/ids.js';
import { assert } from '../../runtime/errors.js';
import type { Feed } from './feed.js';
import { FEED_TIMES } from './times.js';

/** While this many requests are unanswered, the next feed waits for an answer, or until it is due (see `PacedFeeds`). */
const UNANSWERED_MAX = 32;
/** An owner that leaves a request unanswered for longer counts as busy. An answer may take two round trips, also between regions. */
const BUSY_AFTER_MS = 200;
/** Even a paused queue asks this often, which tells the owner that more will come (`onStreamResumed` in presence/rosters.ts). */
const SILENCE_MAX_MS = 250;

/** Feeds that become due one after the other, all within `queueMs`, not counting the time for which they are paused. */
class PacedFeeds {
  readonly waiting = new Set<Feed>();
  /** The iterator is reused, because a new one would have to skip every deleted entry. */
  readonly #iterator = this.waiting.values();
  /** When a feed was last added to the empty queue. The next two fields count from then. */
  #beganAt = 0;
  #addedCount = 0;
  #pausedMs = 0;
  #lastTakenAt = 0;

  add(feed: Feed, now: number): void {
    if (this.waiting.size === 0)
      [this.#beganAt, this.#lastTakenAt, this.#addedCount, this.#pausedMs] = [now, now, 0, 0];
    this.waiting.add(feed);
    this.#addedCount++;
  }

  /** Stops the queue's clock from `from` to `to`, but for no more than `queuePauseMs` in all. */
  pause(from: number, to: number): void {
    const ms = Math.max(0, to - Math.max(from, this.#beganAt));
    this.#pausedMs = Math.min(FEED_TIMES.queuePauseMs, this.#pausedMs + ms);
  }

  take(now: number, onlyIfDue: boolean): Feed | undefined {
    // the queue must shrink at least evenly, to be empty after `queueMs`
    const targetSize = this.#addedCount * (1 - (now - this.#beganAt - this.#pausedMs) / FEED_TIMES.queueMs);
    const isDue = this.waiting.size >= targetSize + 1 || now >= this.#lastTakenAt + SILENCE_MAX_MS;
    if (this.waiting.size === 0 || (onlyIfDue && !isDue)) return undefined;
    const feed = this.#iterator.next().value;
    assert(feed?.state.kind === 'queued', 'the iterator has a next feed, which is still queued');
    this.waiting.delete(feed);
    this.#lastTakenAt = now;
    return feed;
  }
}

export class FeedQueue {
  /** Feeds that must ask within `queueMs`, however busy their owner is. */
  readonly #unpausable = new PacedFeeds();
  /** Feeds that pause while their owner is busy. Invariant: all were queued for `#pausableOwner`, usually a new node. */
  readonly #pausable = new PacedFeeds();
  #pausableOwner: NodeId | undefined;
  /** Feeds from this queue that wait for their answer, in the order in which they have asked. */
  readonly #unanswered = new Set<Feed>();
  #checkedAt = 0;

  get size(): number {
    return this.#unpausable.waiting.size + this.#pausable.waiting.size;
  }

  /** `mayPause`: the feed may take longer than `queueMs` if the owner is busy. */
  add(feed: Feed, owner: NodeId | undefined, mayPause: boolean, now: number): void {
    if (this.#pausable.waiting.size === 0) this.#pausableOwner = owner;
    (mayPause && owner === this.#pausableOwner ? this.#pausable : this.#unpausable).add(feed, now);
  }

  /** Removes and returns the next feed, if its turn has come. */
  take(now: number): Feed | undefined {
    const [oldest] = this.#unanswered;
    const request = oldest?.state;
    if (request?.kind === 'requested' && request.epoch.owner === this.#pausableOwner) {
      const askedAt = request.answerDueAt - FEED_TIMES.answerMs;
      this.#pausable.pause(Math.max(this.#checkedAt, askedAt + BUSY_AFTER_MS), now);
    }
    this.#checkedAt = now;
    const onlyIfDue = this.#unanswered.size >= UNANSWERED_MAX;
    return this.#unpausable.take(now, onlyIfDue) ?? this.#pausable.take(now, onlyIfDue);
  }

  onAsked(feed: Feed): void {
    this.#unanswered.add(feed);
  }

  /** The feed has its answer, or needs none. Returns whether that makes room for another. */
  delete(feed: Feed): boolean {
    this.#unpausable.waiting.delete(feed);
    this.#pausable.waiting.delete(feed);
    return this.#unanswered.delete(feed);
  }
}
