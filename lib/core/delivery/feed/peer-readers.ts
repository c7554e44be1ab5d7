/**
 * Streams channels of this node to the feeds on other nodes, with one reader for each peer and channel. A reader ends with its
 * TTL or its link, and sends all entries of one turn of the event loop in one message.
 */

import { LIMITS } from '../../../base/limits.js';
import type { Entry } from '../../../wire/entry/entry.js';
import { lengthOf } from '../../../wire/entry/entry-head.js';
import type { NodeId } from '../../../wire/ids.js';
import type { RoutingMessage } from '../../../wire/peer/routing.js';
import { formatPosition, type Position, parsePosition } from '../../../wire/position/position.js';
import type { Gap } from '../../log/append.js';
import { COST } from '../../runtime/slices.js';
import type { Feeds } from './feeds.js';
import type { FeedParts } from './parts.js';
import { FeedReader } from './reader.js';

/** A peer's request for the stream of a channel. It expires unless the peer renews it. */
export type Interest = Extract<RoutingMessage, { type: 'interest' }>;

export const INTEREST_TIMES = { renewMs: 10_000, ttlMs: 30_000 } as const;

export interface PeerReadersParts extends FeedParts {
  readonly feeds: Feeds;
}

/** The streams on one link, by channel. */
interface LinkStreams {
  readonly peer: NodeId;
  readonly readers: Map<string, PeerReader>;
  /** Once set, the readers send nothing while they wait to be detached, because a restarted peer reuses stream ids. */
  isBroken: boolean;
}

class PeerReader extends FeedReader {
  readonly link: LinkStreams;
  readonly streamId: number;
  renewedAt: number;
  readonly #parent: PeerReaders;
  #batch: Entry[] = [];
  #batchBytes = 0;
  #sentCount = 0;

  constructor(parent: PeerReaders, link: LinkStreams, m: Interest, now: number) {
    super(m.channel, m.after === 'now' ? 'now' : parsePosition(m.after), now);
    this.#parent = parent;
    this.link = link;
    this.streamId = m.streamId;
    this.renewedAt = now;
  }

  override get peer(): NodeId {
    return this.link.peer;
  }

  onStart(position: string, recovered: boolean, hasEnded: boolean): void {
    this.#send({ type: 'feed-start', channel: this.channel, streamId: this.streamId, position, recovered, hasEnded });
  }

  onEntry(entry: Entry): void {
    if (this.#batch.length === 0) this.#parent.toFlush.push(this);
    this.#batch.push(entry);
    this.#batchBytes += lengthOf(entry);
    // a turn may have more entries than fit into one frame, for example when a stalled copy confirms many at once
    if (this.#batchBytes >= LIMITS.catchUpReadBytes) this.flush();
  }

  onGap(gap: Gap): void {
    const position = formatPosition(gap.position);
    this.#send({ type: 'feed-gap', channel: this.channel, streamId: this.streamId, reason: gap.reason, position });
  }

  onPosition(position: Position): void {
    const { channel, streamId } = this;
    this.#send({ type: 'feed-position', channel, streamId, position: formatPosition(position) });
  }

  override onChannelMoved(): void {
    this.#send({ type: 'feed-end', channel: this.channel, streamId: this.streamId });
    this.#parent.detach(this);
  }

  flush(): void {
    if (this.#batch.length === 0) return;
    const entries = this.#batch;
    this.#batch = [];
    this.#batchBytes = 0;
    const { channel, streamId } = this;
    this.#sendOnLink({ type: 'feed-entries', channel, streamId, at: this.#sentCount, entries });
    this.#sentCount += entries.length;
  }

  #send(message: RoutingMessage): void {
    this.flush();
    this.#sendOnLink(message);
  }

  #sendOnLink(message: RoutingMessage): void {
    if (!this.link.isBroken) this.#parent.parts.network.sendRouting(this.link.peer, message);
  }
}

export class PeerReaders {
  readonly parts: PeerReadersParts;
  /** Flushed at the end of this turn. Invariant: every reader with unsent entries is here. */
  readonly toFlush: PeerReader[] = [];
  readonly #links = new Map<NodeId, LinkStreams>();

  constructor(parts: PeerReadersParts) {
    this.parts = parts;
    const check = parts.slices.job(() => this.#renewAndExpire(parts.slices.now));
    parts.timers.every(INTEREST_TIMES.renewMs, () => check(100 * COST.check));
  }

  onInterest(from: NodeId, m: Interest, now: number): void {
    const earlier = this.#readerOf(from, m.channel);
    if (earlier !== undefined) this.detach(earlier);
    if (!this.parts.channels.isReadable(m.channel))
      return this.parts.network.sendRouting(from, { type: 'feed-end', channel: m.channel, streamId: m.streamId });
    const link = this.#links.get(from) ?? { peer: from, readers: new Map<string, PeerReader>(), isBroken: false };
    this.#links.set(from, link);
    const reader = new PeerReader(this, link, m, now);
    link.readers.set(m.channel, reader);
    this.parts.feeds.attach(reader);
  }

  peersOf(channel: string): NodeId[] {
    return [...this.#links.values()].filter(({ readers }) => readers.has(channel)).map(({ peer }) => peer);
  }

  onInterestDrop(from: NodeId, channel: string, streamId: number): void {
    const reader = this.#readerOf(from, channel);
    if (reader?.streamId === streamId) this.detach(reader);
  }

  onInterestRenew(from: NodeId, items: readonly { channel: string; streamId: number }[], now: number): void {
    for (const { channel, streamId } of items) {
      const reader = this.#readerOf(from, channel);
      if (reader?.streamId === streamId) reader.renewedAt = now;
      else this.parts.network.sendRouting(from, { type: 'feed-end', channel, streamId });
    }
  }

  /** Call it before a read is answered, because the answer must not overtake entries that wait for the end of the turn. */
  flushChannel(peer: NodeId, channel: string): void {
    this.#readerOf(peer, channel)?.flush();
  }

  onPeerReset(peer: NodeId): void {
    const link = this.#links.get(peer);
    if (link === undefined) return;
    this.#links.delete(peer);
    link.isBroken = true;
    this.parts.slices.start(this.#detachAll(link));
  }

  detach(reader: PeerReader): void {
    const { readers } = reader.link;
    if (readers.get(reader.channel) !== reader) return;
    readers.delete(reader.channel);
    this.parts.feeds.detach(reader);
  }

  flush(): void {
    for (let i = 0; i < this.toFlush.length; i++) this.toFlush[i]!.flush();
    this.toFlush.length = 0;
  }

  *#renewAndExpire(now: number): Generator<number, void> {
    yield* this.parts.feeds.renewInterests();
    for (const { readers } of this.#links.values()) {
      for (const reader of [...readers.values()]) {
        if (now > reader.renewedAt + INTEREST_TIMES.ttlMs) this.detach(reader);
        yield COST.check;
      }
    }
  }

  *#detachAll({ readers }: LinkStreams): Generator<number, void> {
    for (const reader of readers.values()) {
      this.detach(reader);
      yield COST.update;
    }
  }

  #readerOf(peer: NodeId, channel: string): PeerReader | undefined {
    return this.#links.get(peer)?.readers.get(channel);
  }
}
