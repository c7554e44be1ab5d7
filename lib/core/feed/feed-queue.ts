/**
 * Feeds whose channel has moved wait here for their turn to ask the new owner. If thousands asked at once, all messages to that node
 * would wait behind their requests.
 */
import type { Feed } from './feed.js';

/** While this many requests are unanswered, feeds only ask when they are due. */
const UNANSWERED_MAX = 32;
/**
 * All feeds ask within this time after the first was queued. Until then they miss messages that are not stored, and the new owner
 * would soon take their readers for gone (`settleMs` in ../presence/times.ts).
 */
const QUEUE_MS = 1_500;

export class FeedQueue {
  readonly #waiting = new Set<Feed>();
  /** The iterator is reused, because a new one would have to skip every deleted entry. */
  readonly #next = this.#waiting.values();
  readonly #unanswered = new Set<Feed>();
  #beganAt = 0;
  /** Feeds that were added since then. */
  #added = 0;

  get size(): number {
    return this.#waiting.size;
  }

  add(feed: Feed, now: number): void {
    if (this.#waiting.size === 0) [this.#beganAt, this.#added] = [now, 0];
    this.#waiting.add(feed);
    this.#added++;
  }

  /** Removes and returns the next feed, if its turn has come. */
  take(now: number): Feed | undefined {
    if (this.#waiting.size === 0) return undefined;
    const mayStay = this.#added * (1 - (now - this.#beganAt) / QUEUE_MS);
    if (this.#unanswered.size >= UNANSWERED_MAX && this.#waiting.size < mayStay + 1) return undefined;
    const feed = this.#next.next().value!;
    this.#waiting.delete(feed);
    return feed;
  }

  onAsked(feed: Feed): void {
    this.#unanswered.add(feed);
  }

  /** The feed has its answer, or needs none. Returns whether that makes room for another. */
  delete(feed: Feed): boolean {
    this.#waiting.delete(feed);
    return this.#unanswered.delete(feed);
  }
}
