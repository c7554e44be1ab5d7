/**
 * Finds the feeds whose channel has another owner after a change of the table: among a few feeds at once, and among many in slices.
 * A feed that has not had its turn is like one on a node that has yet to get the table. It misses no stored message.
 */

import { COST } from '../slices.js';
import type { Feed } from './feed.js';
import type { FeedParts } from './parts.js';

const FEEDS_AT_ONCE = 200;
const FEEDS_PER_STEP = 32;

export interface MovedFeedsControl {
  /** Ends the feed's stream. The feed looks for its new source with `revisit`, or in the next tick. */
  leaveSource(feed: Feed): void;
  /** Returns the cost. */
  revisit(feed: Feed): number;
}

export class MovedFeeds {
  readonly #parts: FeedParts;
  readonly #feeds: MovedFeedsControl;
  #unchecked: Iterator<Feed> = [].values();
  /** Feeds that are added meanwhile need no check, so the count ends it. */
  #left = 0;
  readonly #checkRest: () => void;

  constructor(parts: FeedParts, feeds: MovedFeedsControl) {
    this.#parts = parts;
    this.#feeds = feeds;
    this.#checkRest = parts.slices.job(() => this.#checkInSteps());
  }

  get isChecking(): boolean {
    return this.#left > 0;
  }

  onTable(feeds: ReadonlyMap<string, Feed>): void {
    this.#unchecked = feeds.values();
    this.#left = feeds.size;
    this.#checkNext(FEEDS_AT_ONCE);
    if (this.isChecking) this.#checkRest();
  }

  /** Call it before the table changes again. If a slot came back unnoticed, its feeds would deliver its history a second time. */
  finish(): void {
    this.#checkNext(this.#left);
  }

  /** Checks a feed ahead of its turn, because it is about to be used. */
  check(feed: Feed): void {
    if (feed.upstream.kind !== 'none' && this.#hasMoved(feed)) this.#feeds.leaveSource(feed);
  }

  *#checkInSteps(): Generator<number, void> {
    while (this.isChecking) {
      for (const feed of this.#checkNext(FEEDS_PER_STEP)) yield COST.update + this.#feeds.revisit(feed);
      yield COST.channel;
    }
  }

  /** Returns those that have moved. */
  #checkNext(count: number): Feed[] {
    const moved: Feed[] = [];
    for (let i = 0; i < count && this.isChecking; i++) {
      const { value: feed, done } = this.#unchecked.next();
      this.#left = done ? 0 : this.#left - 1;
      if (!done && this.#hasMoved(feed)) moved.push(feed);
    }
    for (const feed of moved) this.#feeds.leaveSource(feed);
    return moved;
  }

  #hasMoved({ upstream, slot }: Feed): boolean {
    if (upstream.kind === 'local') return !this.#parts.channels.serves(slot);
    return upstream.kind === 'none' || upstream.node !== this.#parts.placement.ownerOf(slot);
  }
}
