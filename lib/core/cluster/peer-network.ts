/**
 * The connections of this node to its peers: frames that wait to be sent, which peers can be reached, and the load and time that
 * nodes send each other every two seconds.
 */

import { TIMEOUTS } from '../../base/timeouts.js';
import type { AppendResult } from '../../wire/entry/entry.js';
import type { NodeId } from '../../wire/ids.js';
import type { Forward } from '../../wire/peer/forwards.js';
import { encodeFrame } from '../../wire/peer/peer-frame.js';
import { type EncodedMessage, encodeRouting, type RoutingMessage } from '../../wire/peer/routing.js';
import type { Slices } from '../runtime/slices.js';
import type { Timers } from '../runtime/timers.js';
import type { ClusterClock } from './clock.js';
import type { Membership } from './membership/membership.js';
import { isLive, type LinkDownReason, type Member, type MemberState } from './membership/types.js';
import { PeerOutbox } from './peer-outbox.js';
import type { Placement } from './placement.js';

/** After a stall or a partition, it takes at least this long to read the requests that waited in sockets. */
export const WAITING_REQUESTS_MS = 250;
export const REPORT_INTERVAL_MS = 2_000;

type LoadMessage = Extract<RoutingMessage, { type: 'load' }>;

export interface NetworkParts {
  readonly ports: { sendFrame(peer: NodeId, url: string, bytes: Uint8Array): void };
  readonly core: { loadMessage(now: number): LoadMessage; requestFlush(): void };
  readonly slices: Slices;
  readonly timers: Timers;
  readonly clock: ClusterClock;
  readonly membership: Pick<Membership, 'get' | 'members' | 'digest'>;
  readonly placement: Pick<Placement, 'table'>;
  /** Sessions may move to a peer once it can be reached again. */
  readonly sessionMoves: { rescan(): void };
}

export class PeerNetwork {
  readonly #parts: NetworkParts;
  readonly #outboxes = new Map<NodeId, PeerOutbox>();
  /** Invariant: it contains every outbox that is not empty. */
  #toFlush: PeerOutbox[] = [];
  readonly #linked = new Set<NodeId>();
  /** Peers whose link broke, and that have sent nothing since, each with the reason why the last connection ended. */
  readonly #unreachable = new Map<NodeId, LinkDownReason>();
  readonly #clientCounts = new Map<NodeId, number>();
  readonly #everLinked = new Set<NodeId>();
  /** For each linked peer: when its last frame arrived, and when frames last resumed after a long silence. */
  readonly #heard = new Map<NodeId, { at: number; resumedAt: number }>();
  readonly #longSilenceMs: number;
  #lastLoad: LoadMessage | null = null;
  #lastFaultAt = Number.NEGATIVE_INFINITY;
  #sentClientAwayAt = Number.NEGATIVE_INFINITY;
  #owesFaultReport = false;

  constructor(parts: NetworkParts, leaseMs: number) {
    // an idle link carries only the reports, so the pause between two of them is not a silence
    this.#longSilenceMs = Math.max(leaseMs, 1.25 * REPORT_INTERVAL_MS);
    this.#parts = parts;
    parts.timers.every(REPORT_INTERVAL_MS, (now) => this.#report(now));
  }

  get linked(): ReadonlySet<NodeId> {
    return this.#linked;
  }

  /**
   * Whether a member is silent or unreachable now, or has been suspected, declared failed or found to be back since `time`. A member that
   * refuses connections does not count as silent, because its clients go elsewhere at once. A fault that this node or a peer
   * has reported since `time` counts too.
   */
  hadFaultSince(time: number): boolean {
    const isSilent = ({ id, state }: Member): boolean => {
      if (state === 'left' || this.isRefusing(id)) return false;
      return state === 'suspect' || state === 'failed' || this.isUnreachable(id);
    };
    return this.#lastFaultAt > time || this.#parts.membership.members().some(isSilent);
  }

  #urlIfMember(peer: NodeId): string | undefined {
    return this.#parts.membership.get(peer)?.record.url;
  }

  /** If this node was recently cut off, the first frames may carry requests that have timed out. */
  onLinkUp(peer: NodeId, now: number, wasRecentlyCutOff = false): void {
    this.#everLinked.add(peer);
    this.#linked.add(peer);
    this.#heard.set(peer, { at: now, resumedAt: wasRecentlyCutOff ? now : Number.NEGATIVE_INFINITY });
    this.markReachable(peer);
    this.#sendLoadAndTime(peer, now);
  }

  onLinkDown(peer: NodeId, why: LinkDownReason): void {
    this.#linked.delete(peer);
    this.#heard.delete(peer);
    // empties the outbox, because `#toFlush` may still list it
    this.#outboxes.get(peer)?.take();
    this.#outboxes.delete(peer);
    if (this.#urlIfMember(peer) === undefined) {
      this.#clientCounts.delete(peer);
      this.#everLinked.delete(peer);
    } else if (why !== 'idle') this.#unreachable.set(peer, why);
  }

  /** A member has a new state; `from` is undefined if it is a new member. */
  onTransition(peer: NodeId, from: MemberState | undefined, to: MemberState): void {
    // What this node sent before the peer was a member was dropped. Clocks must be compared at once, or a node with a wrong date
    // would store messages with that date.
    if (from === undefined) this.#parts.timers.after(0, (now) => this.#sendLoadAndTime(peer, now));
    if (from === 'suspect' && to === 'alive') this.#parts.sessionMoves.rescan();
    if (to === 'forgotten') this.#forget(peer);
    else if ([from, to].some((state) => state === 'suspect' || state === 'failed'))
      this.#lastFaultAt = this.#parts.slices.now;
  }

  /** Call it before handling a frame. `lapsedAt`: when this node last had no lease, which also counts as a silence. */
  onHeard(peer: NodeId, now: number, lapsedAt: number): void {
    const heard = this.#heard.get(peer);
    if (heard === undefined) return;
    if (now - heard.at >= this.#longSilenceMs || heard.at <= lapsedAt) heard.resumedAt = now;
    heard.at = now;
  }

  /** Whether the peer's frames may have been delayed by a partition: it is declared failed, or was silent until now. */
  mayHaveOldFrames(peer: NodeId, now: number): boolean {
    if (this.#parts.membership.get(peer)?.state === 'failed') return true;
    return now < (this.#heard.get(peer)?.resumedAt ?? Number.NEGATIVE_INFINITY) + WAITING_REQUESTS_MS;
  }

  markReachable(peer: NodeId): void {
    if (this.#unreachable.delete(peer)) this.#parts.sessionMoves.rescan();
  }

  onLoad(peer: NodeId, connections: number): void {
    this.#clientCounts.set(peer, connections);
  }

  onFault(now: number): void {
    this.#lastFaultAt = now;
  }

  /**
   * This node has told a client that it cannot serve it. The owners of the client's channels must not conclude that the
   * user has left. The next report reaches them in time, because a user stays listed for as long (`TIMEOUTS.goneMs`).
   */
  onClientSentAway(now: number): void {
    this.onFault(now);
    this.#sentClientAwayAt = now;
    this.#owesFaultReport = true;
  }

  onTime(peer: NodeId, message: Extract<RoutingMessage, { type: 'time' }>, now: number): void {
    const needsAnswer = this.#parts.clock.onMessage(peer, message, now);
    if (needsAnswer) this.#sendTime(peer, now);
  }

  #forget(peer: NodeId): void {
    this.#clientCounts.delete(peer);
    // a new process of the peer may have linked already
    if (!this.#linked.has(peer)) this.#everLinked.delete(peer);
    this.#parts.clock.forget(peer);
    this.#unreachable.delete(peer);
  }

  /** Client connections that the peer last reported; -1 if it has not reported yet. */
  connectionsOf(peer: NodeId): number {
    return this.#clientCounts.get(peer) ?? -1;
  }

  /** Whether this node has a link with the member, or has had one. */
  hasHadLink(peer: NodeId): boolean {
    return this.#everLinked.has(peer);
  }

  isUnreachable(peer: NodeId): boolean {
    return this.#unreachable.has(peer);
  }

  isRefusing(peer: NodeId): boolean {
    return this.#unreachable.get(peer) === 'refused';
  }

  /** The owner itself, or another peer if the link with the owner is broken. */
  nextHopTo(owner: NodeId): NodeId {
    if (!this.#unreachable.has(owner)) return owner;
    for (const id of this.#linked) if (!this.#unreachable.has(id)) return id;
    return owner;
  }

  #report(now: number): void {
    this.sendLoad(this.#parts.core.loadMessage(now));
    for (const peer of this.#linked) this.#sendTime(peer, now);
    this.#reportFault(now);
  }

  /**
   * A single broken link raises no suspicion, so only its two ends know of it. They send clients away after two seconds, and the
   * owners of these clients' other channels must not conclude that the users have left.
   */
  #reportFault(now: number): void {
    const isBroken = (peer: NodeId): boolean => {
      const member = this.#parts.membership.get(peer);
      return member !== undefined && isLive(member) && !this.isRefusing(peer);
    };
    if (!this.#owesFaultReport && ![...this.#unreachable.keys()].some(isBroken)) return;
    this.#owesFaultReport = false;
    this.onFault(now);
    for (const peer of this.#linked) this.sendFault(peer);
  }

  sendFault(peer: NodeId): void {
    this.sendRouting(peer, { type: 'fault' });
  }

  /** Sends the load to all linked peers, and to those that link before the next report. */
  sendLoad(load: LoadMessage): void {
    this.#lastLoad = load;
    for (const peer of this.#linked) this.sendRouting(peer, load);
  }

  /** Sends with the next flush. */
  send(to: NodeId, message: EncodedMessage): void {
    this.#scheduleOutbox(to).add(message);
    this.#parts.core.requestFlush();
  }

  sendRouting(to: NodeId, message: RoutingMessage): void {
    this.send(to, encodeRouting(message));
  }

  forward(to: NodeId, forward: Forward): void {
    this.#scheduleOutbox(to).forward(forward);
    this.#parts.core.requestFlush();
  }

  /** `isDelegated`: the publish has succeeded once `to` has stored the entry. */
  answer(to: NodeId, req: number, result: AppendResult, isDelegated: boolean): void {
    this.#scheduleOutbox(to).answer(req, result, isDelegated);
    this.#parts.core.requestFlush();
  }

  /** Sends to a member with the next flush; to any other node immediately, over its link or a new one to `url`. */
  sendToAnyNode(to: NodeId, url: string, message: EncodedMessage): void {
    if (this.#urlIfMember(to) === undefined) this.#parts.ports.sendFrame(to, url, this.frameOf(message));
    else this.send(to, message);
  }

  /** `urgent` leaves out peers for which only answers to publishes wait. */
  flush(what: 'urgent' | 'all'): void {
    if (this.#toFlush.length === 0) return;
    const outboxes = this.#toFlush;
    this.#toFlush = [];
    for (const outbox of outboxes) {
      if (what === 'all' || outbox.isUrgent) this.#sendFrames(outbox);
      else this.#toFlush.push(outbox);
    }
  }

  #sendFrames(outbox: PeerOutbox): void {
    const { membership, placement, ports } = this.#parts;
    const to = outbox.peer;
    for (const messages of outbox.take()) {
      // a linked peer gets its frames even without a URL, because a joiner may send requests before this node has its record
      const url = this.#urlIfMember(to);
      if (url === undefined && !this.#linked.has(to)) this.#outboxes.delete(to);
      else ports.sendFrame(to, url ?? '', encodeFrame(membership.digest(), placement.table.iteration, messages));
    }
  }

  frameOf(message: EncodedMessage): Uint8Array {
    return encodeFrame(this.#parts.membership.digest(), this.#parts.placement.table.iteration, [message]);
  }

  /** Returns the peer's outbox, and lists it for the next flush. The caller must add a message to it. */
  #scheduleOutbox(peer: NodeId): PeerOutbox {
    const outbox = this.#outboxes.get(peer) ?? this.#outboxes.set(peer, new PeerOutbox(peer)).get(peer)!;
    if (outbox.isEmpty) this.#toFlush.push(outbox);
    return outbox;
  }

  /** Does not wait for the next report, because a peer sends no readers to a node whose load it does not know. */
  #sendLoadAndTime(peer: NodeId, now: number): void {
    if (!this.#linked.has(peer)) return;
    if (this.#lastLoad !== null) this.sendRouting(peer, this.#lastLoad);
    this.#sendTime(peer, now);
    // the peer may have missed the report, and take over a channel while the user is still listed
    if (now - this.#sentClientAwayAt <= TIMEOUTS.goneMs) this.sendFault(peer);
  }

  #sendTime(peer: NodeId, now: number): void {
    this.sendRouting(peer, this.#parts.clock.messageFor(peer, now));
  }
}
