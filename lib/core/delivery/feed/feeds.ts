/**
 * All feeds of this node. The first reader of a channel opens its feed. When the owner changes, the feed is opened again at the
 * new owner, from the feed's position (`cursor`). Invariant: the next message of a live reader comes directly after that
 * position, or the reader gets a gap notice first.
 */

import type { Entry } from '../../../wire/entry/entry.js';
import type { NodeId } from '../../../wire/ids.js';
import type { RoutingMessage } from '../../../wire/peer/routing.js';
import { formatPosition, type Position, parsePosition } from '../../../wire/position/position.js';
import { OwnershipEpochs } from '../../cluster/ownership-epochs.js';
import type { Gap } from '../../log/append.js';
import { EphemeralRates } from '../../log/storage/rate.js';
import { assert } from '../../runtime/errors.js';
import { renewInSteps } from '../../runtime/renewals.js';
import { COST, COST_PER_SHARE } from '../../runtime/slices.js';
import { visitInSteps } from '../../runtime/visit-in-steps.js';
import type { FanOut } from '../audience.js';
import { ReaderCatchUp } from './catch-up.js';
import { DeliveredIds } from './delivered-ids.js';
import { Feed, type FeedState } from './feed.js';
import { FeedQueue } from './feed-queue.js';
import type { FeedParts } from './parts.js';
import type { FeedReader } from './reader.js';
import { FEED_TIMES } from './times.js';

type FeedMessage = Extract<RoutingMessage, { type: `feed-${string}` }>;

export class Feeds {
  readonly ephemeralRates = new EphemeralRates();
  readonly #parts: FeedParts;
  /** By channel. Invariant: a feed is here exactly while it has readers. */
  readonly #feeds = new Map<string, Feed>();
  readonly #epochs = new OwnershipEpochs();
  /** Feeds to check again later: those that wait for a retry, and those with readers that catch up. */
  readonly #toRevisit = new Set<Feed>();
  /** Feeds that wait for the owner's answer. Invariant: they are in the order of `answerDueAt`. */
  readonly #requested = new Set<Feed>();
  readonly #queue = new FeedQueue();
  readonly #deliveredIds: DeliveredIds;
  /** The newest loss that `checkForLoss` has handled. */
  #lostUpTo = 0;
  /** Owners have changed, or links have broken, since `#findOwners` last began. */
  #mustFindOwners = false;
  #lastStreamId = 0;
  readonly #fanOut: FanOut;
  readonly #catchUp: ReaderCatchUp;
  readonly #findOwners: (budget: number) => void;
  readonly #revisitAll: (budget: number) => void;
  readonly #openQueued: (budget?: number) => void;

  constructor(parts: FeedParts) {
    this.#parts = parts;
    this.#fanOut = { slices: parts.slices, waitingBytes: 0 };
    this.#catchUp = new ReaderCatchUp(parts, {
      revisit: (feed) => void this.#toRevisit.add(feed),
      reopen: (feed) => {
        this.#interrupt(feed);
        this.#open(feed);
      },
    });
    this.#findOwners = parts.slices.job(() => this.#findOwnersInSteps());
    this.#revisitAll = parts.slices.job(() => this.#revisitInSteps());
    this.#openQueued = parts.slices.job(() => this.#openInSteps());
    this.#deliveredIds = new DeliveredIds(parts.timers);
    const hasWork = (): boolean =>
      this.#mustFindOwners || this.#toRevisit.size + this.#requested.size + this.#queue.size > 0;
    parts.timers.every(FEED_TIMES.retryMs, (now) => this.recheck(now), hasWork);
  }

  get size(): number {
    return this.#feeds.size;
  }

  attach(reader: FeedReader): void {
    assert(reader.state === 'waiting', 'only a new reader is attached');
    let feed = this.#feeds.get(reader.channel);
    if (feed === undefined) {
      feed = new Feed(reader.channel, this.#parts.placement.slotOf(reader.channel), this.#fanOut, this.#deliveredIds);
      this.#feeds.set(reader.channel, feed);
    }
    feed.addLagging(reader);
    if (feed.isEstablished) this.#catchUp.continue(feed, reader);
    else this.#open(feed);
  }

  /** Returns whether the reader was waiting for a read from the owner. */
  detach(reader: FeedReader): boolean {
    const feed = this.#feeds.get(reader.channel);
    feed?.remove(reader);
    if (feed?.isEmpty) {
      this.#dropStream(feed);
      this.#enter(feed, { kind: 'idle' });
      this.#feeds.delete(feed.channel);
      this.#toRevisit.delete(feed);
    }
    return this.#catchUp.cancelRead(reader);
  }

  /** Delivers the reader's backlog in a large room ahead of its turn, unless it is longer than `messagesMax`. */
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

  /** Tells the owners that this node still wants their streams, which would otherwise expire. */
  renewInterests(): Generator<number, void> {
    return renewInSteps<Feed, { channel: string; streamId: number }>(this.#feeds.values(), {
      cost: COST.check,
      visit: ({ channel, state }, add) => {
        if (state.kind === 'remote') add(state.epoch.owner, { channel, streamId: state.streamId });
      },
      send: (owner, items) => this.#parts.network.sendRouting(owner, { type: 'interest-renew', items }),
    });
  }

  // notifications from this node's own channels

  /** Committed entries of a channel that this node owns. */
  onEntries(channel: string, entries: readonly Entry[]): void {
    const feed = this.#localFeed(channel);
    if (feed === undefined) return;
    for (let i = 0; i < entries.length; i++) feed.deliver(entries[i]!);
    feed.endBatch();
    this.#catchUp.continueAll(feed);
  }

  /** A message that is not stored. `isHereOnly`: it is only for the readers on this node, which need not own the channel. */
  onEphemeral(message: Entry, isHereOnly = false): void {
    if (!isHereOnly) {
      this.ephemeralRates.count(message.channel, message.time);
      return this.#localFeed(message.channel)?.deliverEphemeral(message);
    }
    const wasHeavyUserReport = this.#parts.heavyKeyUsers.intercept(message);
    if (!wasHeavyUserReport) this.#feeds.get(message.channel)?.deliverEphemeral(message, isHereOnly);
  }

  onGap(channel: string, gap: Gap): void {
    this.#localFeed(channel)?.deliverGap(gap);
  }

  /** The channel's position advanced without a message for readers, for example past a duplicate. */
  onPosition(channel: string, position: Position): void {
    this.#localFeed(channel)?.deliverPosition(position);
  }

  #localFeed(channel: string): Feed | undefined {
    const feed = this.#feeds.get(channel);
    return feed?.state.kind === 'local' ? feed : undefined;
  }

  /** An entry of the channel was replicated to this node. The feed has something to deliver, so it skips the queue. */
  onReceived(channel: string): void {
    const feed = this.#feeds.get(channel);
    if (feed === undefined || feed.isEstablished || this.#isBackingOff(feed)) return;
    // a feed of this node's own channel must not read while entries are being stored
    if (this.#parts.placement.ownerOf(feed.slot) !== this.#parts.self) this.#open(feed);
  }

  /** A node wants to know who reads the channel, so its feed must not wait in the queue. */
  prioritize(channel: string): void {
    const feed = this.#feeds.get(channel);
    if (feed?.state.kind === 'queued') this.#open(feed);
  }

  // changes of the table and of peers

  /** Feeds whose channel has moved lose their upstream at once. They look for the new owner from the next `recheck` on. */
  onTable(): void {
    const { self, channels, placement } = this.#parts;
    this.#epochs.end('moved', (slot, owner) =>
      owner === self ? !channels.serves(slot) : placement.ownerOf(slot) !== owner,
    );
    this.#mustFindOwners = true;
  }

  /**
   * Reopens the local feeds when a damaged journal turns out to have lost entries up to this stamp. Their readers get the
   * gap now. Otherwise it would come with the next change of owner, and also reach readers that have joined since.
   */
  checkForLoss(lostUpTo: number, now: number): void {
    if (lostUpTo <= this.#lostUpTo) return;
    this.#lostUpTo = lostUpTo;
    if (!this.#epochs.end('moved', (_, owner) => owner === this.#parts.self)) return;
    this.#mustFindOwners = true;
    this.recheck(now);
  }

  /** The link to the peer broke or is new, so its streams must be requested again. */
  onPeerReset(peer: NodeId): void {
    const hadStreams = this.#epochs.end('broken', (_, owner) => owner === peer);
    if (hadStreams) this.#mustFindOwners = true;
  }

  onMessage(from: NodeId, m: FeedMessage): void {
    const feed = this.#feeds.get(m.channel);
    if (feed === undefined) return;
    const { state } = feed;
    if (state.kind !== 'requested' && state.kind !== 'remote') return;
    if (state.epoch.owner !== from || state.streamId !== m.streamId) return;
    const makesRoomInQueue = state.kind === 'requested' && this.#queue.delete(feed);
    if (makesRoomInQueue) this.#openQueued(COST_PER_SHARE);
    switch (m.type) {
      case 'feed-start':
        this.#enter(feed, { kind: 'remote', epoch: state.epoch, streamId: m.streamId });
        feed.beginStream(from, parsePosition(m.position), m.hasEnded === true);
        return this.#catchUp.onEstablished(feed);
      case 'feed-entries':
        if (state.kind !== 'remote') return this.#interrupt(feed, FEED_TIMES.retryMs);
        return this.#deliverStreamed(from, feed, m.at, m.entries);
      case 'feed-gap':
        return feed.deliverGap({ reason: m.reason, position: parsePosition(m.position) });
      case 'feed-position':
        return feed.deliverPosition(parsePosition(m.position));
      case 'feed-end':
        return this.#retryLater(feed, state.kind === 'requested' ? state.backoffMs : 0);
      default:
        m satisfies never;
    }
  }

  /** An entry that was delayed in the link may have been deleted before a reader subscribed, so that reader asks the owner. */
  #deliverStreamed(from: NodeId, feed: Feed, sentBefore: number, entries: readonly Entry[]): void {
    const { clock, slices } = this.#parts;
    const oldest = entries.find(({ kind }) => kind !== 'ephemeral');
    const ageMs = oldest === undefined ? 0 : clock.atPeer(from, slices.now) - oldest.time;
    const storedAt = slices.now - ageMs;
    if (feed.demoteAttachedAfter(storedAt + FEED_TIMES.lateMs)) this.#toRevisit.add(feed);
    const isStreamIntact = feed.deliverStreamed(sentBefore, entries);
    if (!isStreamIntact) this.#interrupt(feed, FEED_TIMES.retryMs);
  }

  /** Continues the feeds that wait. A timer calls it, and so does the core when this node has gained or lost slots. */
  recheck(now: number): void {
    for (const feed of this.#requested) {
      assert(feed.upstream?.kind === 'requested', 'a feed that waits for an answer has sent a request');
      if (feed.state.kind === 'requested' && now < feed.state.answerDueAt) break;
      this.#requested.delete(feed);
      this.#toRevisit.add(feed);
    }
    if (this.#mustFindOwners) this.#findOwners(COST_PER_SHARE);
    if (this.#toRevisit.size > 0) this.#revisitAll(COST_PER_SHARE);
    if (this.#queue.size > 0) this.#openQueued(COST_PER_SHARE);
  }

  // finding the upstream

  #findOwnersInSteps(): Iterable<number, void> {
    this.#mustFindOwners = false;
    return visitInSteps(this.#feeds, (feed) => {
      if (feed.isEstablished || feed.state.kind === 'requested') return COST.glance;
      const cost = COST.update + costOfVisit(feed);
      this.#openOrQueue(feed);
      return cost;
    });
  }

  *#revisitInSteps(): Generator<number, void> {
    for (const feed of [...this.#toRevisit]) {
      const isStillListed = this.#toRevisit.delete(feed);
      if (isStillListed) yield this.#revisit(feed);
    }
  }

  /** Returns the cost. */
  #revisit(feed: Feed): number {
    const { state } = feed;
    const cost = costOfVisit(feed);
    if (feed.isEstablished) this.#catchUp.continueAll(feed);
    else if (state.kind === 'requested') {
      if (this.#parts.slices.now < state.answerDueAt) return COST.glance;
      // a new request would start at the end of the owner's queue
      const answerDueAt = this.#parts.slices.now + FEED_TIMES.answerMs;
      if (this.#parts.answerQueues.isBusy(state.epoch.owner)) this.#enter(feed, { ...state, answerDueAt });
      else this.#interrupt(feed, state.backoffMs);
    } else if (this.#isBackingOff(feed)) {
      this.#toRevisit.add(feed);
      return COST.glance;
    } else this.#openOrQueue(feed);
    return cost;
  }

  /** The pause after a failure only protects other nodes, so it ends when this node serves the channel. */
  #isBackingOff({ state, slot }: Feed): boolean {
    return state.kind === 'retrying' && this.#parts.slices.now < state.retryAt && !this.#parts.channels.serves(slot);
  }

  #openOrQueue(feed: Feed): void {
    const { placement, presence, slices } = this.#parts;
    if (feed.state.kind === 'orphaned') this.#interrupt(feed);
    if (!this.#mayQueue(feed)) this.#open(feed);
    else if (feed.state.kind !== 'queued') {
      this.#enter(feed, { kind: 'queued' });
      const mayPause = !presence.isTracked(feed.channel);
      this.#queue.add(feed, placement.ownerOf(feed.slot), mayPause, slices.now);
      this.#openQueued();
    }
  }

  /** A feed may only queue if it has nothing to deliver, and if this node holds a copy, so that `onReceived` notices the next message. */
  #mayQueue(feed: Feed): boolean {
    const { self, placement, localReads } = this.#parts;
    const owner = placement.ownerOf(feed.slot);
    if (owner === self || !feed.mayWaitFor(owner)) return false;
    return placement.isHolder(feed.slot) && !localReads.hasEntriesAfter(feed.channel, feed.cursor);
  }

  *#openInSteps(): Generator<number, void> {
    const { slices } = this.#parts;
    for (let feed = this.#queue.take(slices.now); feed !== undefined; feed = this.#queue.take(slices.now)) {
      this.#open(feed);
      if (feed.state.kind === 'requested') this.#queue.onAsked(feed);
      yield COST.channel;
    }
  }

  /** Connects the feed to this node's own channel, or asks the owner for a stream. */
  #open(feed: Feed): void {
    const { self, channels, placement, network, slices } = this.#parts;
    if (feed.state.kind === 'orphaned') this.#interrupt(feed);
    const { channel, slot, state } = feed;
    if (state.kind === 'requested' || feed.isEmpty) return;
    if (channels.serves(slot)) return this.#openLocal(feed);
    const owner = placement.ownerOf(slot);
    channels.prioritize(slot, slices.now);
    // the slot has no owner, or this node is still taking it over
    if (owner === undefined || owner === self) return this.#retryLater(feed, FEED_TIMES.retryMs);
    const streamId = ++this.#lastStreamId;
    const backoffMs = state.kind === 'retrying' ? state.backoffMs : 0;
    const answerDueAt = slices.now + FEED_TIMES.answerMs;
    this.#enter(feed, { kind: 'requested', epoch: this.#epochs.of(slot, owner), streamId, answerDueAt, backoffMs });
    const after = feed.liveReaders.size === 0 ? 'now' : formatPosition(feed.cursor);
    network.sendRouting(owner, { type: 'interest', channel, streamId, after });
  }

  #openLocal(feed: Feed): void {
    const { self, localReads, presence } = this.#parts;
    const { channel, slot } = feed;
    this.#enter(feed, { kind: 'local', epoch: this.#epochs.of(slot, self) });
    feed.beginLocal(localReads.head(channel), localReads.hasEnded(channel), () => void this.#toRevisit.add(feed));
    this.#catchUp.onEstablished(feed);
    const wasInterrupted = Number.isFinite(feed.interruptedAt);
    if (wasInterrupted) presence.onFeedMovedHere(channel);
  }

  /** Gives up the feed's upstream. The feed is opened again after `waitMs`. */
  #interrupt(feed: Feed, waitMs = 0): void {
    const wasLocal = feed.upstream?.epoch.owner === this.#parts.self;
    this.#dropStream(feed);
    this.#retryLater(feed, waitMs);
    if (!wasLocal || this.#parts.channels.serves(feed.slot)) return;
    // peers have to ask the new owner themselves, and live ones are all immediate readers. A feed with no other readers ends with them
    for (const reader of [...feed.liveReaders.immediateReaders, ...feed.laggingReaders]) reader.onChannelMoved();
  }

  /** Tells the owner to stop streaming to the feed. If the link has broken, the stream has stopped already. */
  #dropStream({ channel, upstream }: Feed): void {
    if (upstream === undefined || upstream.kind === 'local' || upstream.epoch.state === 'broken') return;
    const { epoch, streamId } = upstream;
    this.#parts.network.sendRouting(epoch.owner, { type: 'interest-drop', channel, streamId });
  }

  #retryLater(feed: Feed, waitMs: number): void {
    const { now } = this.#parts.slices;
    const backoffMs = Math.min(Math.max(waitMs * 2, FEED_TIMES.retryMs), FEED_TIMES.retryMsMax);
    this.#enter(feed, { kind: 'retrying', since: now, retryAt: now + waitMs, backoffMs });
  }

  /** The only place that changes a feed's state, so that the collections of feeds always agree with it. */
  #enter(feed: Feed, state: FeedState): void {
    feed.enter(state);
    this.#queue.delete(feed);
    this.#requested.delete(feed);
    if (state.kind === 'requested') this.#requested.add(feed);
    if (state.kind === 'retrying') this.#toRevisit.add(feed);
    else if (state.kind === 'queued') this.#toRevisit.delete(feed);
  }
}

/** Lagging readers that cost more than `COST_PER_SHARE` continue in slices of their own. */
function costOfVisit({ laggingReaders }: Feed): number {
  return COST.channel + Math.min(COST.channel * laggingReaders.size, COST_PER_SHARE);
}
