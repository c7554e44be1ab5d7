/**
 * All feeds of this node. The first reader of a channel opens its feed. When the owner changes, the feed is opened again at the
 * new owner, from the feed's position (`cursor`). Invariant: the next message of a live reader comes directly after that
 * position, or the reader gets a gap notice first.
 */
import { idToDelete } from '../../wire/entry.js';
import type { NodeId } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import { formatPosition, type Position, parsePosition } from '../../wire/position.js';
import type { RoutingMessage } from '../../wire/routing.js';
import { TIMEOUTS } from '../../wire/timeouts.js';
import type { FanOut } from '../audience.js';
import { RecentIds } from '../memory/known-ids.js';
import { renewInSteps } from '../renewals.js';
import { COST, COST_PER_SHARE } from '../slices.js';
import { type Entry, type Gap, positionAfter } from '../types.js';
import { BrokenStreams } from './broken-streams.js';
import { ReaderCatchUp } from './catch-up.js';
import { Feed, LOCAL } from './feed.js';
import { FeedQueue } from './feed-queue.js';
import { MovedFeeds } from './moved-feeds.js';
import type { FeedParts } from './parts.js';
import type { FeedReader } from './reader.js';
import { FEED_TIMES } from './times.js';

type FeedMessage = Extract<
  RoutingMessage,
  { type: 'feed-start' | 'feed-entries' | 'feed-gap' | 'feed-position' | 'feed-end' }
>;

export class Feeds {
  readonly #parts: FeedParts;
  readonly #feeds = new Map<string, Feed>();
  /** Feeds to check again later: without a source, or with readers that catch up. */
  readonly #toRevisit = new Set<Feed>();
  /** Feeds that wait for the owner's answer, in the order in which they have asked. */
  readonly #requested = new Set<Feed>();
  readonly #queue = new FeedQueue();
  /** Hashes of the ids of messages that other nodes streamed here, to recognise duplicates from a new owner. */
  readonly #delivered = new RecentIds(LIMITS.deliveredIdsMax);
  #idsForgottenAt = 0;
  #lastIdSeed = 0;
  #lastStreamId = 0;
  readonly #fanOut: FanOut;
  readonly #catchUp: ReaderCatchUp;
  readonly #moved: MovedFeeds;
  readonly #broken: BrokenStreams;
  readonly #revisitAll: (budget: number) => void;
  readonly #openDue: (budget: number) => void;

  constructor(parts: FeedParts) {
    this.#parts = parts;
    this.#fanOut = { slices: parts.slices, waitingBytes: 0 };
    this.#catchUp = new ReaderCatchUp(parts, {
      revisit: (feed) => void this.#toRevisit.add(feed),
      restartFrom: (feed, cursor) => this.#restartFrom(feed, cursor),
      reopen: (feed, now) => {
        this.#cancelUpstream(feed);
        this.#open(feed, now);
      },
    });
    this.#moved = new MovedFeeds(parts, {
      leaveSource: (feed) => this.#leaveSource(feed),
      revisit: (feed) => this.#revisit(feed, this.#now),
    });
    this.#broken = new BrokenStreams(parts.slices, this.#feeds, (feed) => this.#onStreamBroken(feed));
    this.#revisitAll = parts.slices.job(() => this.#revisitInSteps());
    this.#openDue = parts.slices.job(() => this.#openInSteps());
  }

  get size(): number {
    return this.#feeds.size;
  }

  /** Starts to serve the reader from `reader.after`. */
  attach(reader: FeedReader, now: number): void {
    let feed = this.#checked(reader.channel);
    if (feed === undefined) {
      feed = new Feed(reader.channel, this.#parts.placement.slotOf(reader.channel), this.#fanOut);
      this.#feeds.set(reader.channel, feed);
    }
    reader.state = 'waiting';
    reader.attachedAt = now;
    feed.addLagging(reader);
    if (feed.isEstablished) this.#catchUp.continue(feed, reader, now);
    else this.#open(feed, now);
  }

  detach(reader: FeedReader): void {
    const feed = this.#feeds.get(reader.channel);
    this.#parts.remoteReads.cancel(reader.pendingRead);
    reader.pendingRead = 0;
    if (feed === undefined) return;
    feed.remove(reader);
    if (feed.isEmpty) this.#close(feed);
  }

  /** Gives the reader at once what waits for it in a large room, unless that is more than `messagesMax`. */
  deliverWaiting(reader: FeedReader, messagesMax?: number): void {
    this.#feeds.get(reader.channel)?.liveReaders.deliverWaiting(reader, messagesMax);
  }

  hasReaders(channel: string): boolean {
    return this.#feeds.has(channel);
  }

  channels(): Iterable<string> {
    return this.#feeds.keys();
  }

  readersOf(channel: string): FeedReader[] {
    const feed = this.#feeds.get(channel);
    return feed === undefined ? [] : feed.liveReaders.all().concat([...feed.laggingReaders]);
  }

  readerCount(channel: string): number {
    const feed = this.#feeds.get(channel);
    return feed === undefined ? 0 : feed.liveReaders.size + feed.laggingReaders.size;
  }

  /** Renews the leases of all streams from other nodes. */
  renewLeases(): Generator<number, void> {
    return renewInSteps<Feed, { channel: string; streamId: number }>(this.#feeds.values(), {
      cost: COST.check,
      visit: ({ channel, upstream }, add) => {
        if (upstream.kind === 'remote') add(upstream.node, { channel, streamId: upstream.streamId });
      },
      send: (owner, items) => this.#parts.network.sendRouting(owner, { type: 'interest-renew', items }),
    });
  }

  // notifications from this node's own channels

  /** Committed entries of a channel that this node owns. */
  onEntries(channel: string, entries: readonly Entry[]): void {
    const feed = this.#feeds.get(channel);
    if (feed === undefined || feed.upstream.kind !== 'local') return;
    for (let i = 0; i < entries.length; i++) feed.deliver(entries[i]!);
    feed.endBatch();
    this.#catchUp.continueAll(feed);
  }

  /** A message that is not stored. `isHereOnly`: it is only for the readers on this node, which need not own the channel. */
  onEphemeral(message: Entry, isHereOnly = false): void {
    const feed = this.#feeds.get(message.channel);
    if (isHereOnly || feed?.upstream.kind === 'local') feed?.deliverEphemeral(message, isHereOnly);
  }

  onGap(channel: string, gap: Gap): void {
    const feed = this.#feeds.get(channel);
    if (feed?.upstream.kind === 'local') feed.deliverGap(gap);
  }

  /** The channel's position advanced without a message for readers, for example past a duplicate. */
  onPosition(channel: string, position: Position): void {
    const feed = this.#feeds.get(channel);
    if (feed?.upstream.kind === 'local') feed.deliverPosition(position);
  }

  /** This node has got an entry of the channel as a copy, so the feed has something to deliver. */
  onReceived(channel: string, now: number): void {
    if (this.#queue.size + this.#toRevisit.size === 0 && !this.#moved.isChecking && !this.#broken.isChecking) return;
    const feed = this.#checked(channel);
    if (feed?.upstream.kind !== 'none' || now < feed.upstream.retryAt) return;
    // a feed of this node's own channel must not read while entries are being stored
    if (this.#parts.placement.ownerOf(feed.slot) !== this.#parts.self) this.#open(feed, now);
  }

  /** Someone wants to know who reads the channel, so its feed must not wait in the queue. */
  hurry(channel: string, now: number): void {
    const feed = this.#feeds.get(channel);
    if (feed !== undefined && this.#queue.has(feed)) this.#open(feed, now);
  }

  // changes of the table and of peers

  beforeTable(): void {
    this.#moved.finish();
  }

  /** Feeds whose channel has another owner now give up their source. They find the new one from the next `tick` on. */
  onTable(): void {
    this.#moved.onTable(this.#feeds);
  }

  /** The link to the peer broke or is new, so its streams must be requested again. */
  onPeerReset(peer: NodeId): void {
    this.#broken.onPeerReset(peer);
  }

  onMessage(from: NodeId, m: FeedMessage, now: number): void {
    const feed = this.#feeds.get(m.channel);
    if (feed === undefined) return;
    this.#checkLink(feed);
    const { upstream } = feed;
    if (upstream.kind !== 'requested' && upstream.kind !== 'remote') return;
    if (upstream.node !== from || upstream.streamId !== m.streamId) return;
    if (upstream.kind === 'requested' && this.#queue.delete(feed)) this.#openQueued();
    switch (m.type) {
      case 'feed-start':
        if (feed.liveReaders.size === 0) this.#restartFrom(feed, parsePosition(m.position));
        feed.upstream = { kind: 'remote', node: from, streamId: m.streamId, received: 0 };
        feed.mayHaveDuplicates = feed.liveReaders.size > 0 && (feed.mayHaveDuplicates || feed.lastOwner !== from);
        feed.lastOwner = from;
        // live readers continue from their position, and the entries that follow it say whether the channel begins again
        if (m.hasEnded || feed.liveReaders.size === 0) feed.hasEnded = m.hasEnded === true;
        this.#catchUp.onEstablished(feed);
        return;
      case 'feed-entries':
        // only the count shows whether entries were lost: their `s` have holes anyway, as a log has entries of many channels
        if (upstream.kind !== 'remote' || upstream.received !== m.at)
          return this.#retryLater(feed, now, FEED_TIMES.retryMs);
        upstream.received += m.entries.length;
        for (let i = 0; i < m.entries.length; i++) this.#deliver(feed, m.entries[i]!);
        return feed.endBatch();
      case 'feed-gap':
        return feed.deliverGap({ reason: m.reason, position: parsePosition(m.position) });
      case 'feed-position':
        return feed.deliverPosition(parsePosition(m.position));
      case 'feed-end':
        // the owner has ended the stream, so it needs no `interest-drop`
        feed.upstream = { kind: 'none', retryAt: 0, backoffMs: 0 };
        return this.#retryLater(feed, now, upstream.kind === 'requested' ? upstream.backoffMs : 0);
      default:
        m satisfies never;
    }
  }

  nextWakeAt(now: number): number {
    const waiting = this.#toRevisit.size + this.#requested.size + this.#queue.size;
    return waiting === 0 ? Number.POSITIVE_INFINITY : now + FEED_TIMES.retryMs;
  }

  /** Also call it when this node has begun to serve slots. */
  tick(now: number): void {
    // after `idTtlMs`, a new message may have the id of one that retention has removed
    if (now - this.#idsForgottenAt >= TIMEOUTS.idTtlMs / 2) {
      // this node was suspended, so the latest ids are too old as well
      if (now - this.#idsForgottenAt >= TIMEOUTS.idTtlMs) this.#delivered.forgetEarlier();
      this.#idsForgottenAt = now;
      this.#delivered.forgetEarlier();
    }
    for (const feed of this.#requested) {
      if (feed.upstream.kind === 'requested' && !isOverdue(feed.upstream, now)) break;
      this.#requested.delete(feed);
      if (feed.upstream.kind === 'requested') this.#toRevisit.add(feed);
    }
    if (this.#toRevisit.size > 0) this.#revisitAll(COST_PER_SHARE);
    this.#openQueued();
  }

  get #now(): number {
    return this.#parts.slices.now;
  }

  *#revisitInSteps(): Generator<number, void> {
    for (const feed of [...this.#toRevisit]) yield this.#revisit(feed, this.#now);
  }

  /** Returns the cost. */
  #revisit(feed: Feed, now: number): number {
    this.#checkLink(feed);
    if (!this.#toRevisit.delete(feed) || feed.isEmpty || this.#feeds.get(feed.channel) !== feed) return 0;
    const { upstream } = feed;
    const readers = feed.laggingReaders.size;
    if (feed.isEstablished) this.#catchUp.continueAll(feed);
    else if (upstream.kind === 'none' && (now >= upstream.retryAt || this.#parts.channels.serves(feed.slot)))
      this.#openOrQueue(feed, now);
    else if (upstream.kind === 'requested' && isOverdue(upstream, now)) this.#retryLater(feed, now, upstream.backoffMs);
    else {
      if (upstream.kind === 'none') this.#toRevisit.add(feed);
      return COST.glance;
    }
    // the rest of the readers continue in slices of their own
    return COST.channel + Math.min(COST.channel * readers, COST_PER_SHARE);
  }

  #deliver(feed: Feed, entry: Entry): void {
    if (entry.kind === 'ephemeral') return feed.deliverEphemeral(entry);
    // an ephemeral message whose data was not valid
    if (entry.s === 0) return;
    let hash = feed.hashOf(entry);
    if (feed.mayHaveDuplicates && this.#delivered.has(hash))
      return feed.deliverPosition(parsePosition(positionAfter(entry)));
    if (idToDelete(entry) === null) {
      // the channel was cleared, so its ids are free again
      feed.idSeed = ++this.#lastIdSeed;
      hash = feed.hashOf(entry);
    }
    // a clearing that has already freed the id may be what erased it
    if (entry.kind !== 'erased') this.#delivered.add(hash);
    feed.deliver(entry);
  }

  // finding the source

  #checkLink(feed: Feed): void {
    if (!this.#broken.isChecking) return;
    this.#broken.check(feed);
  }

  /** The owner has ended the stream too, so it needs no `interest-drop`. */
  #onStreamBroken(feed: Feed): void {
    feed.upstream = { kind: 'none', retryAt: this.#now, backoffMs: 0 };
    this.#queue.delete(feed);
    feed.interruptedAt = this.#now;
    this.#toRevisit.add(feed);
  }

  /** The channel's feed, after it has left a source that no longer owns the channel, or whose link has broken. */
  #checked(channel: string): Feed | undefined {
    const feed = this.#feeds.get(channel);
    if (feed === undefined) return undefined;
    this.#checkLink(feed);
    if (!this.#moved.isChecking) return feed;
    this.#moved.check(feed);
    return this.#feeds.get(channel);
  }

  /** Peers that read the feed have to ask the new owner themselves. If it has no other readers, it ends with them. */
  #leaveSource(feed: Feed): void {
    const wasLocal = feed.upstream.kind === 'local';
    this.#retryLater(feed, this.#now, 0);
    if (wasLocal) for (const reader of [...feed.liveReaders.first, ...feed.laggingReaders]) reader.onChannelMoved();
  }

  #openOrQueue(feed: Feed, now: number): void {
    if (!this.#mayQueue(feed)) return this.#open(feed, now);
    this.#queue.add(feed, this.#parts.placement.ownerOf(feed.slot), !this.#parts.presence.isTracked(feed.channel), now);
    this.#openDue(0);
  }

  /** A moved feed can wait if its readers have started, and this node would notice a stored message for them. */
  #mayQueue({ channel, slot, cursor, lastOwner, hadEphemeral, liveReaders, laggingReaders }: Feed): boolean {
    const owner = this.#parts.placement.ownerOf(slot);
    if (owner === this.#parts.self || owner === lastOwner || hadEphemeral || laggingReaders.size > 0) return false;
    if (!this.#parts.placement.isHolder(slot) || this.#parts.localReads.hasNews(channel, cursor)) return false;
    return liveReaders.first.every((reader) => reader.isClient);
  }

  #openQueued(): void {
    if (this.#queue.size > 0) this.#openDue(COST_PER_SHARE);
  }

  *#openInSteps(): Generator<number, void> {
    for (let feed = this.#queue.take(this.#now); feed !== undefined; feed = this.#queue.take(this.#now)) {
      this.#open(feed, this.#now);
      if (feed.upstream.kind === 'requested') this.#queue.onAsked(feed);
      yield COST.channel;
    }
  }

  #open(feed: Feed, now: number): void {
    if (feed.upstream.kind === 'requested') return;
    this.#queue.delete(feed);
    if (this.#parts.channels.serves(feed.slot)) return this.#openLocal(feed, now);
    const owner = this.#parts.placement.ownerOf(feed.slot);
    this.#parts.channels.hurry(feed.slot, now);
    // the slot has no owner, or this node is still taking it over
    if (owner === undefined || owner === this.#parts.self) return this.#retryLater(feed, now, FEED_TIMES.retryMs);
    const backoffMs = feed.upstream.kind === 'none' ? feed.upstream.backoffMs : 0;
    const streamId = ++this.#lastStreamId;
    this.#broken.onRequested(owner, streamId);
    feed.upstream = { kind: 'requested', node: owner, streamId, requestedAt: now, backoffMs };
    const after = feed.liveReaders.size === 0 ? 'now' : formatPosition(feed.cursor);
    this.#parts.network.sendRouting(owner, { type: 'interest', channel: feed.channel, streamId, after });
    this.#requested.delete(feed);
    this.#requested.add(feed);
  }

  /** This node serves the channel now. Live readers first catch up from where they are. */
  #openLocal(feed: Feed, now: number): void {
    feed.upstream = LOCAL;
    feed.restartLive(() => void this.#toRevisit.add(feed));
    this.#restartFrom(feed, this.#parts.localReads.head(feed.channel));
    feed.hasEnded = this.#parts.localReads.hasEnded(feed.channel);
    this.#catchUp.onEstablished(feed);
    if (feed.interruptedAt >= 0) this.#parts.presence.onFeedMovedHere(feed.channel, now);
  }

  /** New readers may start before messages that the feed has delivered, so these must not count as duplicates any more. */
  #restartFrom(feed: Feed, cursor: Position): void {
    feed.cursor = cursor;
    feed.idSeed = ++this.#lastIdSeed;
    feed.mayHaveDuplicates = false;
  }

  #retryLater(feed: Feed, now: number, backoffMs: number): void {
    const nextBackoffMs = Math.min(Math.max(backoffMs * 2, FEED_TIMES.retryMs), FEED_TIMES.retryMsMax);
    this.#cancelUpstream(feed);
    feed.upstream = { kind: 'none', retryAt: now + backoffMs, backoffMs: nextBackoffMs };
    feed.interruptedAt = now;
    this.#toRevisit.add(feed);
  }

  #cancelUpstream(feed: Feed): void {
    const { upstream } = feed;
    this.#queue.delete(feed);
    if (upstream.kind === 'remote' || upstream.kind === 'requested') {
      this.#parts.network.sendRouting(upstream.node, {
        type: 'interest-drop',
        channel: feed.channel,
        streamId: upstream.streamId,
      });
    }
    feed.upstream = { kind: 'none', retryAt: 0, backoffMs: 0 };
  }

  #close(feed: Feed): void {
    this.#cancelUpstream(feed);
    this.#feeds.delete(feed.channel);
    this.#toRevisit.delete(feed);
    this.#requested.delete(feed);
  }
}

function isOverdue({ requestedAt }: { readonly requestedAt: number }, now: number): boolean {
  return now >= requestedAt + FEED_TIMES.answerMs;
}
