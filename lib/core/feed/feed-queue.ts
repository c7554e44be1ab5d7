/**
 * Feeds whose channel has moved wait here for their turn to ask the new owner. If thousands asked at once, all messages to that node
 * would wait behind their requests.
 */
import type { Feed } from './feed.js';
import { FEED_TIMES } from './times.js';

/** While this many requests are unanswered, feeds only ask when they are due. */
const UNANSWERED_MAX = 32;
/** An owner that leaves a request unanswered for longer counts as busy. An answer may take two round trips, also between regions. */
const BUSY_AFTER_MS = 200;

/** Feeds that become due one after the other, all within `queueMs`, not counting the time for which they are paused. */
class PacedFeeds {
  readonly waiting = new Set<Feed>();
  /** The iterator is reused, because a new one would have to skip every deleted entry. */
  readonly #next = this.waiting.values();
  #beganAt = 0;
  /** Feeds that were added since then. */
  #added = 0;
  #pausedMs = 0;

  add(feed: Feed, now: number): void {
    if (this.waiting.size === 0) [this.#beganAt, this.#added, this.#pausedMs] = [now, 0, 0];
    this.waiting.add(feed);
    this.#added++;
  }

  /** The time between these two does not count, up to `queuePauseMs` in all. */
  pause(from: number, to: number): void {
    const ms = Math.max(0, to - Math.max(from, this.#beganAt));
    this.#pausedMs = Math.min(FEED_TIMES.queuePauseMs, this.#pausedMs + ms);
  }

  take(now: number, onlyIfDue: boolean): Feed | undefined {
    const mayStay = this.#added * (1 - (now - this.#beganAt - this.#pausedMs) / FEED_TIMES.queueMs);
    if (this.waiting.size === 0 || (onlyIfDue && this.waiting.size < mayStay + 1)) return undefined;
    const feed = this.#next.next().value!;
    this.waiting.delete(feed);
    return feed;
  }
}

export class FeedQueue {
  readonly #punctual = new PacedFeeds();
  /** These pause while an owner is busy. */
  readonly #patient = new PacedFeeds();
  /** When each has asked, earliest first. */
  readonly #unanswered = new Map<Feed, number>();
  #takenAt = 0;

  get size(): number {
    return this.#punctual.waiting.size + this.#patient.waiting.size;
  }

  has(feed: Feed): boolean {
    return this.#punctual.waiting.has(feed) || this.#patient.waiting.has(feed);
  }

  add(feed: Feed, now: number, isPatient: boolean): void {
    if (!this.has(feed)) (isPatient ? this.#patient : this.#punctual).add(feed, now);
  }

  /** Removes and returns the next feed, if its turn has come. */
  take(now: number): Feed | undefined {
    const [oldestAt = now] = this.#unanswered.values();
    this.#patient.pause(Math.max(this.#takenAt, oldestAt + BUSY_AFTER_MS), now);
    this.#takenAt = now;
    const onlyIfDue = this.#unanswered.size >= UNANSWERED_MAX;
    return this.#punctual.take(now, onlyIfDue) ?? this.#patient.take(now, onlyIfDue);
  }

  onAsked(feed: Feed, now: number): void {
    this.#unanswered.set(feed, now);
  }

  /** The feed has its answer, or needs none. Returns whether that makes room for another. */
  delete(feed: Feed): boolean {
    this.#punctual.waiting.delete(feed);
    this.#patient.waiting.delete(feed);
    return this.#unanswered.delete(feed);
  }
}
