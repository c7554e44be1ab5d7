/**
 * The owner lease, like a leader lease in Raft. Peers declare a node failed only after a period of silence. So once
 * enough peers (witnesses) have answered a request, this node remains the owner of its slots for almost that period.
 * The lease is renewed in the background, so no publish or read waits for a round trip. It counts from the sending of
 * the request, because the answer may have waited in a socket during a stall or a partition.
 */

import { TIMEOUTS } from '../../../base/timeouts.js';
import { WAITING_REQUESTS_MS } from '../../cluster/peer-network.js';
import type { Timer } from '../../runtime/timer-queue.js';
import { NOT_URGENT, type Timers } from '../../runtime/timers.js';
import type { Copies } from './copies.js';
import type { Peer } from './peer.js';
import type { Withdrawal } from './withdrawal.js';

/** The lease is renewed this many times while it lasts, so that a short stall does not end it. */
const RENEWALS_PER_LEASE = 6;
/** Requests per lease period while the lease has lapsed and peers answer with a different table. */
const RETRIES_PER_LEASE = 30;
/** If a renewal is overdue, this many more peers are asked. */
const SPARE_PEERS = 8;
/** After a silence of this many leases, callers may have given up and sent their requests to another node. */
export const LOST_FACTOR = 1.5;
/** Old requests may wait in sockets until the process has been idle. They are expected for no longer than this. */
const WAITING_REQUESTS_MS_MAX = 10_000;
/** For this long after a stall, a publish may be one that has waited through it. */
const AFTER_STALL_MS = 1_000;

interface LeasePorts {
  /** Another node may own this one's slots soon. */
  onLapsed(): void;
  /** The requests that wait on this node are too old to be applied. */
  onLost(now: number): void;
  onRegained(now: number): void;
  /** This node has withdrawn, or has returned. */
  onWithdrawalChange(isWithdrawn: boolean, now: number): void;
  readonly timers: Timers;
  readonly withdrawal: Pick<Withdrawal, 'reason' | 'steadyAt' | 'update' | 'askIfDue'>;
  readonly idleMs: (() => number) | undefined;
}

export class Lease {
  readonly #copies: Copies;
  readonly #leaseMs: number;
  readonly #ports: LeasePorts;
  /** `lapsed`: unconfirmed for one lease period, so requests wait. `lost`: for `LOST_FACTOR` periods, or given up, so they fail. */
  #state: 'held' | 'lapsed' | 'lost' = 'held';
  /** When the last request was sent that enough peers have answered. Null until `begin`; then it only rises. */
  #confirmedAt: number | null = null;
  #lapsedAt = Number.NEGATIVE_INFINITY;
  readonly #runningTime: () => number;
  /** The `#runningTime` of the first `update` without the lease; null while it is held. */
  #unconfirmedSince: number | null = null;
  /** After `onMerge`, a peer must confirm the table even if commits need no peer. */
  #isMerging = false;
  #refusesUntil = 0;
  /** The end of the last stall or busy period that was long enough for callers to try another node. */
  #wokeAt = Number.NEGATIVE_INFINITY;
  /** The process's total idle time, and when that was read. */
  #idle = { totalMs: 0, readAt: Number.POSITIVE_INFINITY };
  /** The process was last idle at this time or later. Infinite if the runtime reports no idle time. */
  #busySince = Number.POSITIVE_INFINITY;
  /**
   * Set when the lease is lost, because old requests may still wait in sockets. `until` is the latest time up to which
   * they are refused. `idleMs` is the process's total idle time at the loss: once that has grown, the sockets have been
   * drained.
   */
  #socketBacklog = { until: 0, idleMs: 0 };
  readonly #renewal: Timer;
  /** When each recent request was sent, by its number. */
  readonly #askedAt = new Map<number, number>();
  /** For each peer, the send time of the last request that it has answered. */
  readonly #answered = new WeakMap<Peer, number>();

  constructor(copies: Copies, leaseMs: number, ports: LeasePorts) {
    this.#copies = copies;
    this.#leaseMs = leaseMs;
    this.#ports = ports;
    // the node wakes for each renewal, so any longer pause was a stall
    this.#runningTime = ports.timers.stalls.withoutStalls(leaseMs / RENEWALS_PER_LEASE);
    ports.timers.stalls.watch(TIMEOUTS.suspectMs, (now) => {
      this.#wokeAt = now;
    });
    this.#renewal = ports.timers.after(0, (now) => this.#renew(now));
    // runs whenever a timer wakes the node, because after a stall the lease must lapse before any other timer of the channels acts
    ports.timers.every(0, (now) => this.update(now), NOT_URGENT);
  }

  /** The last time at which the lease was not held. */
  get lapsedAt(): number {
    return this.#lapsedAt;
  }

  /** For how long this node has been trying to regain the lease, not counting its own stalls; 0 while it is held. */
  get unconfirmedMs(): number {
    return this.#unconfirmedSince === null ? 0 : this.#runningTime() - this.#unconfirmedSince;
  }

  /** Whether the lease was held at the last `update`. */
  get isHeld(): boolean {
    return this.#state === 'held';
  }

  /** Whether this node keeps stalling or has a slow disk, and leaves its slots to the others. Invariant: it has no lease meanwhile. */
  get isWithdrawn(): boolean {
    return this.#ports.withdrawal.reason !== null;
  }

  get isWithdrawnForDisk(): boolean {
    return this.#ports.withdrawal.reason === 'disk';
  }

  /** Brings `isWithdrawn` up to date. After a stall, frames may be read before any timer has called `update`. */
  checkStalls(now: number): void {
    this.#ports.timers.stalls.onRunning(now);
    const wasWithdrawn = this.isWithdrawn;
    this.#ports.withdrawal.update(now, this.isValid(now));
    if (this.isWithdrawn === wasWithdrawn) return;
    if (this.isWithdrawnForDisk && this.isHeld) this.#lapse(now);
    this.#renewal.setAtLatest(now);
    this.#ports.onWithdrawalChange(this.isWithdrawn, now);
  }

  /** Whether a request may have waited until its caller tried another node, which takes less time than losing the lease. */
  followsStall(now: number): boolean {
    const isStalled = this.#ports.timers.stalls.pauseMsAt(now) >= TIMEOUTS.suspectMs;
    return isStalled || this.#isLongBusy(now) || now - this.#wokeAt < AFTER_STALL_MS;
  }

  /** Requests wait in a process that is never idle as they do in a stall. That is usual after a restart. */
  #isLongBusy(now: number): boolean {
    const busyMs = now - this.#busySince;
    return busyMs >= TIMEOUTS.suspectMs && busyMs < WAITING_REQUESTS_MS_MAX;
  }

  #readIdleTime(now: number): void {
    const totalMs = this.#ports.idleMs?.() ?? 0;
    const grownMs = totalMs - this.#idle.totalMs;
    if (grownMs > 0) this.#busySince = Math.min(now, this.#idle.readAt + grownMs);
    this.#idle = { totalMs, readAt: now };
    if (this.#isLongBusy(now)) this.#wokeAt = now;
  }

  /** How long such a request may have waited. A longer stall loses the lease, and the request is refused anyway. */
  get unnoticedWaitMsMax(): number {
    return this.#leaseMs * LOST_FACTOR + AFTER_STALL_MS;
  }

  isValid(now: number): boolean {
    return this.isHeld && !this.#isSilentFor(this.#leaseMs, now);
  }

  /** Whether waiting requests are so old that their callers may have retried elsewhere, and written newer data. */
  isLost(now: number): boolean {
    return now < this.#refusalsEndAt(now) || this.#isGivenUp(now);
  }

  /** Whether a request read at `readAt` has waited, here or in its socket, through the loss of the lease. */
  isStale(readAt: number, now: number): boolean {
    return readAt < this.#refusalsEndAt(now) || this.#isNewlyLost(now);
  }

  /**
   * Returns until when requests are refused after a stall. Node.js accepts one connection per turn, so old requests may keep
   * arriving until the process has been idle. While its total idle time has not grown, each call postpones the end.
   */
  #refusalsEndAt(now: number): number {
    if (now < this.#socketBacklog.until && this.#ports.idleMs!() === this.#socketBacklog.idleMs)
      this.#refusesUntil = now + WAITING_REQUESTS_MS;
    return this.#refusesUntil;
  }

  /** Whether `update` has yet to handle a loss. A lost lease is lost again if a new stall kept `update` from running for a period. */
  #isNewlyLost(now: number): boolean {
    const isLossKnown = this.#state === 'lost' && now - this.#lapsedAt < this.#leaseMs;
    return !isLossKnown && this.#isGivenUp(now);
  }

  /** A disk takes longer to recover than requests may wait, so a withdrawal for it refuses them at once. */
  #isGivenUp(now: number): boolean {
    return this.isWithdrawnForDisk || this.#isSilentFor(this.#leaseMs * LOST_FACTOR, now);
  }

  #isSilentFor(ms: number, now: number): boolean {
    if (this.#confirmedAt === null) return false;
    return now - this.#confirmedAt >= ms && !this.#copies.isAlone;
  }

  update(now: number): void {
    this.checkStalls(now);
    this.#readIdleTime(now);
    if (this.isHeld && !this.isValid(now)) this.#lapse(now);
    if (this.isHeld) return;
    const isNewlyLost = this.#isNewlyLost(now);
    this.#unconfirmedSince ??= this.#runningTime();
    this.#lapsedAt = now;
    if (!isNewlyLost) return;
    this.#state = 'lost';
    this.#refusesUntil = now + WAITING_REQUESTS_MS;
    // runtimes that do not measure idle time report 0
    const idleMs = this.#ports.idleMs?.();
    if (idleMs) this.#socketBacklog = { until: now + WAITING_REQUESTS_MS_MAX, idleMs };
    this.#ports.onLost(now);
  }

  /** This node has met a running cluster, in which other nodes have owned its slots all along. */
  onMerge(now: number): void {
    this.#isMerging = true;
    this.#lapse(now);
  }

  #lapse(now: number): void {
    this.#state = 'lapsed';
    this.#lapsedAt = now;
    this.#renewal.setAtLatest(now);
    this.#ports.onLapsed();
  }

  /** Starts the first lease period. From now on, a long pause such as reading the journal counts as a stall. */
  begin(now: number): void {
    this.#confirmedAt ??= now;
    this.#readIdleTime(now);
  }

  #renew(now: number): void {
    this.begin(now);
    this.checkStalls(now);
    this.#ports.withdrawal.askIfDue(now);
    const intervalMs = this.#leaseMs / RENEWALS_PER_LEASE;
    if (this.isWithdrawn) {
      this.#askedAt.clear();
      return void this.#renewal.setAt(this.#ports.withdrawal.steadyAt ?? now + intervalMs);
    }
    this.#renewal.setAt(now + intervalMs);
    const needsPeer = this.#isMerging && [...this.#copies.peers].some(({ isUp }) => isUp);
    const needed = Math.max(this.#copies.witnessesNeeded, needsPeer ? 1 : 0);
    if (needed === 0) return this.#confirm(now, now);
    const request = this.#copies.nextRequest();
    this.#askedAt.set(request, now);
    for (const [earlier, askedAt] of this.#askedAt) if (now - askedAt >= this.#leaseMs) this.#askedAt.delete(earlier);
    const isOverdue = now - this.#confirmedAt! > 1.5 * intervalMs;
    const linked = this.#linkedByLatestAnswer();
    // the spare peers rotate, because the first ones may all be unreachable
    const from = needed + ((request * SPARE_PEERS) % Math.max(1, linked.length - needed));
    const spare = isOverdue ? [...linked.slice(from), ...linked.slice(needed, from)].slice(0, SPARE_PEERS) : [];
    // a request about no slots, which a node answers at once
    for (const peer of [...linked.slice(0, needed), ...spare])
      peer.queueMessage({ type: 'ask', request, slots: [], held: [] });
  }

  /** The peer has answered an `ask`. Answers to the requests of a takeover or a join are ignored. */
  onAnswer(peer: Peer, request: number, hasSameTable: boolean, now: number): void {
    const askedAt = this.#askedAt.get(request);
    if (askedAt === undefined) return;
    this.update(now);
    // while this node had no lease, nodes that it does not know yet may have got its slots
    if (!this.isHeld && !hasSameTable) return this.#renewal.setAtLatest(now + this.#leaseMs / RETRIES_PER_LEASE);
    this.#answered.set(peer, askedAt);
    const oldestWitness = this.#linkedByLatestAnswer()[Math.max(1, this.#copies.witnessesNeeded) - 1];
    this.#confirm(oldestWitness === undefined ? Number.NEGATIVE_INFINITY : this.#answeredAt(oldestWitness), now);
  }

  /** A node that is cut off asks as soon as it has a link again. */
  onPeerUp(now: number): void {
    if (!this.isHeld) this.#renewal.setAtLatest(now);
  }

  #confirm(askedAt: number, now: number): void {
    if (this.isWithdrawn) return;
    this.#confirmedAt = Math.max(this.#confirmedAt!, askedAt);
    if (this.isHeld || now - this.#confirmedAt >= this.#leaseMs) return;
    this.#state = 'held';
    this.#isMerging = false;
    this.#unconfirmedSince = null;
    this.#ports.onRegained(now);
  }

  #linkedByLatestAnswer(): Peer[] {
    const linked = this.#copies.livePeers().filter(({ isUp }) => isUp);
    // the difference is NaN if neither peer has ever answered
    return linked.sort((a, b) => this.#answeredAt(b) - this.#answeredAt(a) || 0);
  }

  #answeredAt(peer: Peer): number {
    return this.#answered.get(peer) ?? Number.NEGATIVE_INFINITY;
  }
}
