/**
 * Finds the feeds whose stream came over a link that has broken: among a few feeds at once, and among many in slices. A feed that has
 * not had its turn must be checked before it is used, because it may have missed messages.
 */
import type { NodeId } from '../../wire/ids.js';
import { COST, COST_PER_SHARE } from '../slices.js';
import { visitInSteps } from '../visit-in-steps.js';
import type { Feed } from './feed.js';
import type { FeedParts } from './parts.js';

export class BrokenStreams {
  readonly #feeds: ReadonlyMap<string, Feed>;
  readonly #onBroken: (feed: Feed) => void;
  /** The id of the last stream that was requested over each peer's present link. Ids rise. */
  readonly #lastRequested = new Map<NodeId, number>();
  /** The same for earlier links, until all feeds have been checked. */
  readonly #lastBroken = new Map<NodeId, number>();
  #needsPass = false;
  readonly #checkAll: (budget: number) => void;

  constructor(slices: FeedParts['slices'], feeds: ReadonlyMap<string, Feed>, onBroken: (feed: Feed) => void) {
    this.#feeds = feeds;
    this.#onBroken = onBroken;
    this.#checkAll = slices.job(() => this.#checkInSteps());
  }

  get isChecking(): boolean {
    return this.#lastBroken.size > 0;
  }

  onRequested(peer: NodeId, streamId: number): void {
    this.#lastRequested.set(peer, streamId);
  }

  onPeerReset(peer: NodeId): void {
    const streamId = this.#lastRequested.get(peer);
    if (streamId === undefined) return;
    this.#lastRequested.delete(peer);
    this.#lastBroken.set(peer, streamId);
    this.#needsPass = true;
    this.#checkAll(COST_PER_SHARE);
  }

  check(feed: Feed): void {
    const { upstream } = feed;
    if (upstream.kind !== 'remote' && upstream.kind !== 'requested') return;
    if (upstream.streamId <= (this.#lastBroken.get(upstream.node) ?? 0)) this.#onBroken(feed);
  }

  *#checkInSteps(): Generator<number, void> {
    while (this.#needsPass) {
      this.#needsPass = false;
      yield* visitInSteps(this.#feeds, (feed) => {
        this.check(feed);
        return COST.check;
      });
    }
    this.#lastBroken.clear();
  }
}
