/**
 * Sends a publish to the owner of its channel, which takes one array look-up and one hop. If the answer is `moved`, or
 * the link breaks, the publish is retried until its deadline, always with the same id, so it is never stored twice. If
 * there is no link to the owner, another node relays the publish. Only the node that received it from the publisher
 * retries it.
 *
 * The publishes to a channel keep their order when its slot moves: the new owner gets only the first, and the others
 * wait for its answer. Otherwise the new owner might refuse the first, then learn that it is the owner, and accept the
 * second.
 */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { isRefusal } from '../../../base/refusals.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { AppendResult, Entry } from '../../../wire/entry/entry.js';
import { newEntry, withTime } from '../../../wire/entry/entry-bytes.js';
import { type EntryBytes, lengthOf } from '../../../wire/entry/entry-head.js';
import { readAgain, readForwarded } from '../../../wire/entry/entry-reader.js';
import type { NodeId, Slot } from '../../../wire/ids.js';
import { AnswersReader } from '../../../wire/peer/answers.js';
import { type Forward, ForwardsReader } from '../../../wire/peer/forwards.js';
import { entryOfPosition } from '../../../wire/position/position.js';
import type { ClusterClock } from '../../cluster/clock.js';
import type { PeerNetwork } from '../../cluster/peer-network.js';
import type { Placement } from '../../cluster/placement.js';
import type { BaseParts } from '../../host/base-parts.js';
import {
  type AckDelegate,
  type AppendRequest,
  type EntryRequest,
  isMovedInDoubt,
  MOVED_IN_DOUBT,
  OVERLOADED,
  refusal,
  SLOT_MOVED,
  TIMED_OUT,
} from '../../log/append.js';
import type { Channels } from '../../log/channels.js';
import type { ClusterHealth } from '../../log/health.js';
import type { Lease } from '../../log/replication/lease.js';
import { assert } from '../../runtime/errors.js';
import { FairShares, QueueShares } from '../../runtime/memory/fair-shares.js';
import { NumberedList } from '../../runtime/memory/numbered-list.js';
import type { Timer } from '../../runtime/timer-queue.js';
import { NEVER } from '../../runtime/timers.js';
import type { EarlyInterests } from '../feed/early-interests.js';
import type { Feeds } from '../feed/feeds.js';
import { type OwnerLoad, PublishWindows } from './publish-windows.js';

export const ROUTING_LIMITS = {
  /**
   * The delay before a retry. A new table triggers a retry at once. Other nodes may adopt that table a moment later, so
   * just after a change the delay is shorter: the time since the change, plus 1 ms.
   */
  retryMs: 40,
  /** At most this many nodes forward a publish: the one that received it, and one that has a link to the owner. */
  hopsMax: 2,
} as const;

/** The request number of a forwarded publish that gets no answer. Other numbers begin at 1. */
const NO_REQUEST = 0;
const LEASE_LOST = refusal(
  'copies',
  'this node was stalled, or reaches fewer than `acks` nodes; the message was rejected',
);
const INVALID_DATA = refusal(
  'bad-request',
  `data is not valid JSON, or is nested deeper than ${LIMITS.jsonDepthMax} levels`,
);

export interface RouterParts extends Pick<BaseParts, 'self' | 'slices' | 'timers'> {
  readonly ports: Pick<BaseParts['ports'], 'onPublishAnswered'>;
  readonly clock: Pick<ClusterClock, 'at'>;
  readonly network: Pick<PeerNetwork, 'forward' | 'answer' | 'nextHopTo' | 'linked'>;
  readonly placement: Pick<Placement, 'slotOf' | 'ownerOf'>;
  readonly channels: Pick<Channels, 'owns' | 'append' | 'isStored'>;
  readonly health: Pick<ClusterHealth, 'mayBeOutdatedFrom'> & {
    readonly lease: Pick<Lease, 'isLost' | 'followsStall'>;
  };
  readonly feeds: Pick<Feeds, 'onEphemeral'>;
  readonly patterns: {
    readonly scans: { onEntries(channel: { readonly name: string }, entries: readonly Entry[]): void };
  };
  readonly earlyInterests: Pick<EarlyInterests, 'onPublish'>;
}

/** Where the answer goes: the callback of a client or app of this node, or the peer that forwarded the publish. */
type Origin = AppendRequest['done'] | PeerOrigin;

interface PeerOrigin {
  readonly from: NodeId;
  readonly req: number;
  readonly hops: number;
  /** `req` is only valid on this link. A restarted peer counts from 1 again, and would match an old answer to a new publish. */
  readonly linkNumber: number;
}

/** What an unanswered publish from this node counts against the limits. */
interface PublishCharge {
  readonly user: string;
  readonly bytes: number;
  readonly load: OwnerLoad;
  readonly addedAt: number;
}

/** A publish from a client of this node, or from a peer, until it is answered. */
class RoutedPublish implements EntryRequest, AckDelegate, EntryBytes {
  readonly id: string;
  readonly channel: string;
  readonly buffer: Buffer;
  readonly start: number;
  readonly firstTriedAt: number;
  readonly slot: Slot;
  /** Number of nodes that have forwarded it before this one. */
  readonly hops: number;
  readonly deadlineAt: number;
  /** The node to which it was last sent. */
  sentTo: NodeId | null = null;
  /** The owner of its slot when it was last sent. Differs from `sentTo` if another node relays it. */
  owner: NodeId | null = null;
  attempts = 0;
  followsStall = false;
  onAccepted: AppendRequest['onAccepted'];
  charge: PublishCharge | null = null;
  /** Whether the link to `sentTo` was open when this publish was last sent. */
  wasLinked = false;
  /** It was sent to a node that may not own the slot. Later publishes to its channel wait for its answer. */
  isOwnerUncertain = false;
  readonly #router: PublishRouter;
  readonly #origin: Origin;
  /** Null once forwarded, so that the garbage collector need not copy the entries of thousands of publishes in flight. */
  #entry: Entry | null;
  #isAnswered = false;
  /** An owner has appended an attempt without committing it, or the answer to an attempt was lost. */
  #mayBeStored = false;
  /** The acknowledgement is delegated: the forwarding node answers the publisher once it has stored its own copy of the entry. */
  #isDelegated = false;
  /** A successful result that is sent only if the delegation is revoked. */
  #delayedResult: AppendResult | null = null;

  constructor(router: PublishRouter, entry: Entry, origin: Origin, slot: Slot, firstTriedAt: number, now: number) {
    this.#entry = entry;
    this.id = entry.id;
    this.channel = entry.channel;
    this.buffer = entry.buffer;
    this.start = entry.start;
    this.firstTriedAt = firstTriedAt;
    this.slot = slot;
    this.hops = typeof origin === 'function' ? 0 : origin.hops;
    this.deadlineAt = now + TIMEOUTS.routeMs;
    this.#router = router;
    this.#origin = origin;
  }

  get entry(): Entry {
    this.#entry ??= readAgain(this, this.channel);
    return this.#entry;
  }

  onForwarded(to: NodeId, owner: NodeId): void {
    this.sentTo = to;
    this.owner = owner;
    this.#entry = null;
  }

  /** Whether a client or app of this node sent it. */
  get isFromHere(): boolean {
    return typeof this.#origin === 'function';
  }

  get ackDelegate(): AckDelegate | undefined {
    return this.isFromHere ? undefined : this;
  }

  /** As `AckDelegate`: the node that forwarded the publish. */
  get node(): NodeId {
    return (this.#origin as PeerOrigin).from;
  }

  delegate(result: AppendResult): void {
    const origin = this.#origin;
    if (this.#isAnswered || typeof origin === 'function') return;
    this.#isDelegated = true;
    this.#router.answer(origin, result, this.#isDelegated);
  }

  revoke(): void {
    this.#isDelegated = false;
    if (this.#delayedResult !== null) this.finish(this.#delayedResult);
  }

  /** Ends one attempt, after which the publish is retried or finished. */
  done(result: AppendResult): void {
    if (this.#isAnswered) return;
    this.#mayBeStored ||= isMovedInDoubt(result);
    // an owner's refusal is never retried here, because it may last, and the channel's later publishes would wait too
    const isByOwner = result.ok || !isFromNonOwner(result.code);
    this.#router.onAttemptEnded(this, isByOwner);
    if (!isByOwner && this.isFromHere) return this.#router.retryLater(this);
    this.finish(this.#resultOfAllAttempts(result));
  }

  /** A temporary refusal becomes `timeout` if an earlier attempt may have stored the message. The owner corrects the final ones. */
  #resultOfAllAttempts(last: AppendResult): AppendResult {
    if (last.ok) return last;
    if (last.code === 'overloaded' && this.attempts > 1)
      return refusal('timeout', `an earlier attempt may be stored, so retry with the same id; ${last.message}`);
    if (!this.#mayBeStored) return last;
    const error = new HalodError(last.code, last.message);
    return error.retry && isRefusal(error) ? TIMED_OUT : last;
  }

  /** Gives the final result to the publisher, or to the node that forwarded the publish. */
  finish(result: AppendResult): void {
    if (this.#isAnswered) return;
    if (this.#isDelegated && result.ok) {
      this.#delayedResult = result;
      return;
    }
    this.#isAnswered = true;
    if (this.charge !== null) this.#router.release(this.charge);
    const origin = this.#origin;
    if (typeof origin === 'function') origin(result);
    else this.#router.answer(origin, result);
  }
}

function isFromNonOwner(code: string): boolean {
  return code === 'moved' || code === 'draining' || code === 'starting';
}

export class PublishRouter {
  readonly #parts: RouterParts;
  /** Publishes in flight to other nodes, by request number. They are in the order of their deadlines, except for retried ones. */
  readonly #forwarded = new NumberedList<RoutedPublish>();
  /** When to scan `#forwarded` for retried publishes whose deadline has passed. */
  #retriedDueAt = NEVER;
  /** Publishes that wait for a retry, or for the answer to an earlier publish to the same channel. */
  #waiting: RoutedPublish[] = [];
  /** Invariant: it is set while any publish waits. */
  readonly #retryTimer: Timer;
  #tableChangedAt = Number.NEGATIVE_INFINITY;
  /** By channel, how many publishes later ones must wait for. Invariant: those in `#waiting`, plus those with an uncertain owner. */
  readonly #blockerCounts = new Map<string, number>();
  /** By slot, the node that last answered a publish as its owner, until the owner or the link to it changes. */
  readonly #confirmedOwners = new Map<Slot, NodeId>();
  /** For each recent peer, a number that identifies its current link. It changes when the link breaks or a new one opens. */
  readonly #linkNumbers = new Map<NodeId, number>();
  #lastLinkNumber = 0;
  readonly #userShares = new QueueShares(LIMITS.publishesInFlightMax);
  readonly #byteShares = new FairShares(LIMITS.publishBytesInFlightMax);
  readonly #windows = new PublishWindows();

  constructor(parts: RouterParts) {
    this.#parts = parts;
    this.#retryTimer = parts.timers.create((now) => this.#retryWaiting(now));
    parts.timers.whenDue(
      () => this.#nextDeadlineAt(),
      (now) => this.#expireForwarded(now),
    );
  }

  get inFlight(): number {
    return this.#forwarded.size + this.#waiting.length;
  }

  /**
   * Whether the owners keep up. If not, publishers should wait. This is advisory: `publish` refuses messages only at
   * far higher limits.
   */
  hasRoom(now: number): boolean {
    return this.#windows.hasRoom(now);
  }

  /** A publish from a client or app of this node. */
  publish(request: AppendRequest, now: number): void {
    if (request.kind === 'ephemeral') return this.#publishEphemeral(request, now);
    if (this.#parts.health.lease.isLost(now)) return request.done(LEASE_LOST);
    if (!this.#userShares.tryAdd(request, this.inFlight)) return request.done(OVERLOADED);
    const slot = this.#parts.placement.slotOf(request.channel);
    const publish = new RoutedPublish(this, newEntry(request), request.done, slot, request.firstTriedAt, now);
    publish.followsStall = this.#parts.health.lease.followsStall(now);
    publish.onAccepted = request.onAccepted;
    const { user } = request;
    const bytes = lengthOf(publish);
    if (!this.#byteShares.admits(user, bytes)) return request.done(OVERLOADED);
    this.#byteShares.add(user, bytes);
    const addedAt = this.#parts.slices.now;
    const load = this.#windows.add(this.#parts.placement.ownerOf(slot), bytes, addedAt);
    publish.charge = { user, bytes, load, addedAt };
    if (this.#blockerCounts.size > 0 && this.#blockerCounts.has(request.channel)) this.retryLater(publish);
    else this.#route(publish, now);
  }

  release({ user, bytes, load, addedAt }: PublishCharge): void {
    this.#byteShares.add(user, -bytes);
    this.#windows.onAnswered(load, bytes, addedAt, this.#parts.slices.now);
    this.#parts.ports.onPublishAnswered?.(this.#parts.slices.now - addedAt);
  }

  /** An ephemeral publish is answered at once and never retried, so it is lost if a link breaks or the slot moves. */
  #publishEphemeral(request: AppendRequest, now: number): void {
    const entry = newEntry(request);
    this.#routeEphemeral(entry, request.toNode ?? null, 0, now);
    request.done({ ok: true, id: entry.id, position: '', copies: 0 });
  }

  /** `toNode`: only the readers on that node get the message. With null all readers get it, through the channel's owner. */
  #routeEphemeral(entry: Entry, toNode: NodeId | null, hops: number, now: number): void {
    const slot = this.#parts.placement.slotOf(entry.channel);
    const isDeliveredHere = toNode === null ? this.#parts.channels.owns(slot) : toNode === this.#parts.self;
    if (isDeliveredHere) {
      const message = withTime(entry, Math.floor(this.#parts.clock.at(now)));
      if (toNode === null) this.#parts.patterns.scans.onEntries({ name: entry.channel }, [message]);
      return this.#parts.feeds.onEphemeral(message, toNode !== null);
    }
    const to = toNode ?? this.#parts.placement.ownerOf(slot);
    if (to === undefined || to === this.#parts.self || hops >= ROUTING_LIMITS.hopsMax) return;
    const nextHop = hops === 0 ? this.#parts.network.nextHopTo(to) : to;
    this.#parts.network.forward(nextHop, { req: NO_REQUEST, hops: hops + 1, ageMs: 0, toNode, entry });
  }

  /** @throws Error if the bytes are malformed: the link is then closed */
  onForwards(from: NodeId, bytes: Uint8Array, now: number): void {
    const forwards = new ForwardsReader(bytes);
    const isStale = this.#parts.health.mayBeOutdatedFrom(from, now);
    for (let next = forwards.next(); next !== null; next = forwards.next()) this.#onForward(from, next, isStale, now);
  }

  #onForward(from: NodeId, forward: Forward, isStale: boolean, now: number): void {
    const { req, hops, ageMs, toNode } = forward;
    const entry = readForwarded(forward.entry);
    // a message for one node is never retried and overwrites nothing, so it is delivered even if it is late
    if (entry?.kind === 'ephemeral' && toNode !== null) return this.#routeEphemeral(entry, toNode, hops, now);
    // a stale publish may have been stored elsewhere meanwhile; if its sender is still waiting, `moved` makes it retry
    if (entry === null || isStale) {
      const result = entry === null ? INVALID_DATA : SLOT_MOVED;
      if (req > NO_REQUEST) this.#parts.network.answer(from, req, result, false);
      return;
    }
    if (entry.kind === 'ephemeral') return this.#routeEphemeral(entry, toNode, hops, now);
    const origin = { from, req, hops, linkNumber: this.#linkNumberOf(from) };
    const slot = this.#parts.placement.slotOf(entry.channel);
    const publish = new RoutedPublish(this, entry, origin, slot, now - ageMs, now);
    publish.followsStall = forward.followsStall || this.#parts.health.lease.followsStall(now);
    this.#route(publish, now);
  }

  /** @throws Error if the bytes are malformed: the link is then closed */
  onAnswers(from: NodeId, bytes: Uint8Array): void {
    const answers = new AnswersReader(bytes);
    while (answers.next()) {
      const publish = this.#forwarded.get(answers.req);
      if (publish?.sentTo !== from) continue;
      // a delegated answer only counts if this node has stored its copy of the entry. If not, the owner will answer again
      if (answers.isDelegated && !this.#isStored(publish.slot, answers.position)) continue;
      this.#forwarded.delete(answers.req);
      publish.done(answers.resultFor(publish.id));
    }
  }

  /** The table changed, so waiting publishes are sent now. */
  onTable(now: number): void {
    this.#tableChangedAt = now;
    this.#windows.deleteIdle();
    if (this.#waiting.length > 0) this.#retryTimer.setAtLatest(now);
    for (const [slot, owner] of this.#confirmedOwners)
      if (this.#parts.placement.ownerOf(slot) !== owner) this.#confirmedOwners.delete(slot);
    for (const [, publish] of this.#forwarded)
      if (this.#parts.placement.ownerOf(publish.slot) !== publish.owner) this.#markUncertain(publish);
  }

  #markUncertain(publish: RoutedPublish): void {
    if (!publish.isFromHere || publish.isOwnerUncertain) return;
    publish.isOwnerUncertain = true;
    this.#addBlockers(publish.channel, 1);
  }

  /** An attempt has ended, with or without an answer. `isByOwner`: the answer came from the slot's owner. */
  onAttemptEnded(publish: RoutedPublish, isByOwner: boolean): void {
    if (!isByOwner) this.#confirmedOwners.delete(publish.slot);
    if (!publish.isOwnerUncertain) return;
    publish.isOwnerUncertain = false;
    const owner = this.#parts.placement.ownerOf(publish.slot);
    if (isByOwner && owner !== undefined && owner === publish.owner) this.#confirmedOwners.set(publish.slot, owner);
    this.#addBlockers(publish.channel, -1);
    const shouldRetryNow = isByOwner ? this.#waiting.length > 0 : owner !== publish.owner;
    if (shouldRetryNow) this.#retryTimer.setAtLatest(this.#parts.slices.now);
  }

  #addBlockers(channel: string, change: number): void {
    const count = (this.#blockerCounts.get(channel) ?? 0) + change;
    assert(count >= 0, 'a publish only unblocks a channel that it has blocked');
    if (count > 0) this.#blockerCounts.set(channel, count);
    else this.#blockerCounts.delete(channel);
  }

  /** The link broke, or a new one opened. The peer has given up the publishes that it sent over the old one. */
  onPeerReset(peer: NodeId, hasOpened = false): void {
    // the peer moves to the end of the map, so that the one with the oldest link is evicted
    this.#linkNumbers.delete(peer);
    this.#linkNumbers.set(peer, ++this.#lastLinkNumber);
    if (this.#linkNumbers.size > LIMITS.membersMax) this.#linkNumbers.delete(this.#linkNumbers.keys().next().value!);
    this.onPeerGone(peer, hasOpened);
  }

  /** The peer will not answer. Publishes in flight to it may or may not be stored, and are retried with the same id. */
  onPeerGone(peer: NodeId, hasLinkOpened = false): void {
    for (const [slot, owner] of this.#confirmedOwners) if (owner === peer) this.#confirmedOwners.delete(slot);
    for (const [req, publish] of this.#forwarded) {
      if (publish.sentTo === peer) {
        this.#forwarded.delete(req);
        // the publish may have arrived if the link was open, or has just opened and so sends its queued frames
        publish.done(publish.wasLinked || hasLinkOpened ? MOVED_IN_DOUBT : SLOT_MOVED);
      } else if (publish.owner === peer) {
        // this one is being relayed, and later ones could overtake it by going straight to the owner
        this.#markUncertain(publish);
      }
    }
  }

  /** Sends nothing if the link has changed, because the peer has given up the request. */
  answer(to: PeerOrigin, result: AppendResult, isDelegated = false): void {
    if (to.linkNumber === this.#linkNumberOf(to.from)) this.#parts.network.answer(to.from, to.req, result, isDelegated);
  }

  /** Times out all publishes that are waiting or in flight, by using a time after all deadlines. */
  expireAll(): void {
    this.#expireForwarded(NEVER);
    this.#retryWaiting(NEVER);
  }

  /** For a node that has never known an owner, and so has sent none of these publishes anywhere. */
  refuseWaiting(result: AppendResult): void {
    for (const { channel } of this.#waiting) this.#addBlockers(channel, -1);
    for (const publish of this.#waiting.splice(0)) publish.finish(result);
  }

  retryLater(publish: RoutedPublish): void {
    this.#waiting.push(publish);
    this.#addBlockers(publish.channel, 1);
    const { now } = this.#parts.slices;
    this.#retryTimer.setAtLatest(now + Math.min(ROUTING_LIMITS.retryMs, 1 + now - this.#tableChangedAt));
  }

  #nextDeadlineAt(): number {
    const { first } = this.#forwarded;
    return first === undefined ? NEVER : Math.min(first.deadlineAt, this.#retriedDueAt);
  }

  #retryWaiting(now: number): void {
    // oldest first; at equal deadlines, a refused publish goes before those that have waited for its answer
    const waiting = this.#waiting.sort((a, b) => a.deadlineAt - b.deadlineAt || b.attempts - a.attempts);
    this.#waiting = [];
    const uncertainChannels = new Set<string>();
    for (const [, { isOwnerUncertain, channel }] of this.#forwarded)
      if (isOwnerUncertain) uncertainChannels.add(channel);
    for (const publish of waiting) {
      this.#addBlockers(publish.channel, -1);
      if (publish.deadlineAt <= now) publish.finish(TIMED_OUT);
      else if (uncertainChannels.has(publish.channel)) this.retryLater(publish);
      else {
        this.#route(publish, now);
        if (publish.isOwnerUncertain) uncertainChannels.add(publish.channel);
        this.#retriedDueAt = Math.min(this.#retriedDueAt, publish.deadlineAt);
      }
    }
  }

  #expireForwarded(now: number): void {
    // retried publishes are not in the order of their deadlines, so finding them takes a scan of all, at most once per `retryMs`
    const scansAll = now >= this.#retriedDueAt;
    let dueAt = NEVER;
    for (const [req, publish] of this.#forwarded) {
      if (publish.deadlineAt <= now) {
        this.#forwarded.delete(req);
        this.onAttemptEnded(publish, false);
        publish.finish(TIMED_OUT);
      } else if (scansAll) dueAt = Math.min(dueAt, publish.deadlineAt);
      else break;
    }
    if (scansAll) this.#retriedDueAt = Math.max(dueAt, now + ROUTING_LIMITS.retryMs);
  }

  #isStored(slot: Slot, position: string): boolean {
    const { log, s } = entryOfPosition(position);
    return this.#parts.channels.isStored(slot, log, s);
  }

  #linkNumberOf(peer: NodeId): number {
    return this.#linkNumbers.get(peer) ?? 0;
  }

  #route(publish: RoutedPublish, now: number): void {
    publish.attempts++;
    if (this.#parts.channels.owns(publish.slot)) {
      this.#parts.earlyInterests.onPublish(publish.slot);
      return this.#parts.channels.append(publish, now);
    }
    const owner = this.#parts.placement.ownerOf(publish.slot);
    if (owner === undefined || owner === this.#parts.self || publish.hops >= ROUTING_LIMITS.hopsMax)
      return publish.done(SLOT_MOVED);
    const to = publish.isFromHere ? this.#parts.network.nextHopTo(owner) : owner;
    // a direct send counts as both hops, so that a former owner answers `moved` instead of forwarding the publish
    const hops = publish.isFromHere && to === owner ? ROUTING_LIMITS.hopsMax : publish.hops + 1;
    publish.onForwarded(to, owner);
    publish.wasLinked = this.#parts.network.linked.has(to);
    if (this.#confirmedOwners.get(publish.slot) !== owner) this.#markUncertain(publish);
    const req = this.#forwarded.add(publish);
    // the age comes from the publisher and may be any number, but the peer closes the link unless it is a safe integer
    const ageMs = Math.min(Math.max(0, Math.round(now - publish.firstTriedAt)), Number.MAX_SAFE_INTEGER);
    const { followsStall } = publish;
    this.#parts.network.forward(to, { req, hops, ageMs, followsStall, toNode: null, entry: publish });
  }
}
