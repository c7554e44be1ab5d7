/**
 * Streams channels of this node to the feeds on other nodes, with one reader for each peer and channel. A reader ends with its
 * lease or its link, and sends all entries of one turn of the event loop in one message.
 */
import { lengthOf } from '../../wire/entry-head.js';
import type { NodeId } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import { formatPosition, type Position, parsePosition } from '../../wire/position.js';
import type { RoutingMessage } from '../../wire/routing.js';
import type { Entry, Gap } from '../types.js';
import type { Interest } from './early-interests.js';
import { type Feeds, LEASE_COST } from './feeds.js';
import type { FeedPorts } from './ports.js';
import { FeedReader } from './reader.js';

export const LEASE = {
  /** How often a peer renews its leases. */
  renewMs: 10_000,
  /** A lease that was not renewed for this long ends. */
  endsMs: 30_000,
} as const;

class PeerReader extends FeedReader {
  readonly peer: NodeId;
  readonly streamId: number;
  renewedAt: number;
  readonly #parent: PeerReaders;
  #batch: Entry[] = [];
  #batchBytes = 0;
  #sentCount = 0;

  constructor(parent: PeerReaders, peer: NodeId, m: Interest, now: number) {
    super(m.channel, m.after === 'now' ? 'now' : parsePosition(m.after));
    this.#parent = parent;
    this.peer = peer;
    this.streamId = m.streamId;
    this.renewedAt = now;
  }

  override get isPeer(): boolean {
    return true;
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
    this.#send({
      type: 'feed-position',
      channel: this.channel,
      streamId: this.streamId,
      position: formatPosition(position),
    });
  }

  override onChannelMoved(): void {
    this.#send({ type: 'feed-end', channel: this.channel, streamId: this.streamId });
    this.#parent.onInterestDrop(this.peer, this.channel, this.streamId);
  }

  flush(): void {
    if (this.#batch.length === 0) return;
    const entries = this.#batch;
    this.#batch = [];
    this.#batchBytes = 0;
    const { channel, streamId } = this;
    this.#parent.ports.send(this.peer, { type: 'feed-entries', channel, streamId, at: this.#sentCount, entries });
    this.#sentCount += entries.length;
  }

  #send(message: RoutingMessage): void {
    this.flush();
    this.#parent.ports.send(this.peer, message);
  }
}

export class PeerReaders {
  readonly ports: FeedPorts;
  /** Readers with entries to send at the end of this turn. */
  readonly toFlush: PeerReader[] = [];
  readonly #feeds: Feeds;
  readonly #readers = new Map<NodeId, Map<string, PeerReader>>();
  #checkAt = 0;
  readonly #checkLeases: (budget: number) => void;

  constructor(ports: FeedPorts, feeds: Feeds) {
    this.ports = ports;
    this.#feeds = feeds;
    this.#checkLeases = ports.slices.job(() => this.#renewAndExpire(this.#checkAt - LEASE.renewMs));
  }

  onInterest(from: NodeId, m: Interest, now: number): void {
    this.#detach(from, m.channel);
    if (!this.ports.isReadable(m.channel)) {
      this.ports.send(from, { type: 'feed-end', channel: m.channel, streamId: m.streamId });
      return;
    }
    const reader = new PeerReader(this, from, m, now);
    const byChannel = this.#readers.get(from) ?? new Map<string, PeerReader>();
    this.#readers.set(from, byChannel);
    byChannel.set(m.channel, reader);
    this.#feeds.attach(reader, now);
  }

  /** Nodes with readers of the channel. */
  peersOf(channel: string): NodeId[] {
    return [...this.#readers].filter(([, byChannel]) => byChannel.has(channel)).map(([peer]) => peer);
  }

  onInterestDrop(from: NodeId, channel: string, streamId: number): void {
    if (this.#readers.get(from)?.get(channel)?.streamId === streamId) this.#detach(from, channel);
  }

  onInterestRenew(from: NodeId, items: readonly { channel: string; streamId: number }[], now: number): void {
    for (const { channel, streamId } of items) {
      const reader = this.#readers.get(from)?.get(channel);
      if (reader?.streamId === streamId) reader.renewedAt = now;
      else this.ports.send(from, { type: 'feed-end', channel, streamId });
    }
  }

  /** Call it before a read is answered, because the answer must not overtake entries that wait for the end of the turn. */
  flushChannel(peer: NodeId, channel: string): void {
    this.#readers.get(peer)?.get(channel)?.flush();
  }

  onPeerReset(peer: NodeId): void {
    for (const channel of [...(this.#readers.get(peer)?.keys() ?? [])]) this.#detach(peer, channel);
  }

  flush(): void {
    for (let i = 0; i < this.toFlush.length; i++) this.toFlush[i]!.flush();
    this.toFlush.length = 0;
  }

  tick(now: number): void {
    if (now < this.#checkAt) return;
    this.#checkAt = now + LEASE.renewMs;
    this.#checkLeases(100 * LEASE_COST);
  }

  *#renewAndExpire(now: number): Generator<number, void> {
    yield* this.#feeds.renewLeases();
    for (const [peer, readers] of this.#readers) {
      for (const reader of [...readers.values()]) {
        if (now > reader.renewedAt + LEASE.endsMs && this.#readers.get(peer)?.get(reader.channel) === reader)
          this.#detach(peer, reader.channel);
        yield LEASE_COST;
      }
    }
  }

  #detach(peer: NodeId, channel: string): void {
    const readers = this.#readers.get(peer);
    const reader = readers?.get(channel);
    if (readers === undefined || reader === undefined) return;
    readers.delete(channel);
    if (readers.size === 0) this.#readers.delete(peer);
    this.#feeds.detach(reader);
  }
}
