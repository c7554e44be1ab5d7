/**
 * The wall clock of the cluster. It orders messages and decides how old they are. A machine's wall clock may be hours off, or be
 * set while the node runs. So the cluster clock follows it only while the two differ by less than a second. Nodes also compare
 * their cluster clocks, and one that is a second or more away from the median is set to it. Slow round trips do not count.
 * See "The cluster's clock" in docs/design/node.md.
 */
import type { NodeId } from '../../wire/ids.js';
import type { RoutingMessage } from '../../wire/peer/routing.js';

type TimeMessage = Extract<RoutingMessage, { type: 'time' }>;

/** A clock that is this far off is wrong. Smaller differences come from network delay, or from a clock that is being adjusted. */
const WRONG_BY_MS = 1_000;
const ROUND_TRIP_MAX_MS = 500;
/** Up to this round trip, it hardly matters which direction took the time. */
const ROUND_TRIP_PRECISE_MS = 20;

interface PeerClock {
  /** When the peer sent its last time message, by its monotonic clock, and when that arrived, by this node's. */
  sentAt: number;
  receivedAt: number;
  /** How far the peer's cluster time is ahead of this node's; undefined until it has answered quickly enough. */
  aheadMs: number | undefined;
  /** What the peer said when `aheadMs` was measured; undefined if it runs 1.0.0. */
  isConfirmed: boolean | undefined;
}

/**
 * A round trip proves only that the peer is ahead by between `leastMs` and `leastMs + roundTripMs`. A long one may have been
 * held up in one direction, so it moves the estimate no further than into that range, unless the estimate was far off.
 */
function estimateAheadMs(leastMs: number, roundTripMs: number, previousMs = 0): number {
  const middleMs = leastMs + roundTripMs / 2;
  if (roundTripMs <= ROUND_TRIP_PRECISE_MS || Math.abs(middleMs - previousMs) >= WRONG_BY_MS) return middleMs;
  return Math.min(Math.max(previousMs, leastMs), leastMs + roundTripMs);
}

export class ClusterClock {
  readonly #wallNow: () => number;
  /** The cluster's time minus this node's monotonic clock; null before the first use. */
  #offsetMs: number | null = null;
  #beganAt = Number.POSITIVE_INFINITY;
  #wasCompared = false;
  readonly #peers = new Map<NodeId, PeerClock>();

  constructor(wallNow: () => number) {
    this.#wallNow = wallNow;
  }

  /** The cluster's time, in ms since 1970. */
  at(now: number): number {
    this.#offsetMs ??= this.#wallNow() - now;
    return this.#offsetMs + now;
  }

  /** What the peer's cluster clock shows, as far as this node has measured that. */
  atPeer(peer: NodeId, now: number): number {
    return this.at(now) + (this.#peers.get(peer)?.aheadMs ?? 0);
  }

  /** The cluster's start: the earliest start of any node heard of, directly or not. 0 if a node has restored older history. */
  get beganAt(): number {
    return this.#beganAt;
  }

  lowerBeganAt(time: number): void {
    this.#beganAt = Math.min(this.#beganAt, Math.floor(time));
  }

  /** This clock was compared with at least one peer's, which stays true after that peer has left. */
  get wasCompared(): boolean {
    return this.#wasCompared;
  }

  /** The most by which a peer's clock is ahead. It is capped, because a larger difference is about to be corrected. */
  get aheadMs(): number {
    const known = [...this.#peers.values()].map(({ aheadMs }) => aheadMs ?? 0);
    return Math.min(WRONG_BY_MS, Math.max(0, ...known));
  }

  /** Adopts the wall clock if it differs by under a second. Call it before `at` is used for a past or future time. */
  followWallClock(now: number): void {
    const wall = this.#wallNow();
    if (Math.abs(wall - this.at(now)) < WRONG_BY_MS) this.#offsetMs = wall - now;
  }

  messageFor(peer: NodeId, now: number): TimeMessage {
    const clock = this.#peers.get(peer);
    const beganAt = Math.min(this.#beganAt, Math.floor(this.at(now)));
    const isConfirmed = this.#isConfirmed(now);
    // as in NTP, the echo lets the peer compute the round trip: its own send time, and how long this node took to answer
    const echo =
      clock === undefined
        ? null
        : { sentAt: clock.sentAt, heldMs: Math.round(now - clock.receivedAt), beganAt, isConfirmed };
    return { type: 'time', sentAt: Math.round(now), time: Math.round(this.at(now)), echo };
  }

  /** Returns whether the peer needs an answer to compare clocks. */
  onMessage(peer: NodeId, { sentAt, time, echo }: TimeMessage, now: number): boolean {
    const previous = this.#peers.get(peer);
    const roundTripMs = echo === null ? Number.POSITIVE_INFINITY : now - echo.sentAt - echo.heldMs;
    // −1, because nodes round the times that they send
    const isQuick = roundTripMs >= -1 && roundTripMs <= ROUND_TRIP_MAX_MS;
    const aheadMs = isQuick ? estimateAheadMs(time - this.at(now), roundTripMs, previous?.aheadMs) : previous?.aheadMs;
    const isConfirmed = (isQuick ? echo : previous)?.isConfirmed;
    this.#peers.set(peer, { sentAt, receivedAt: now, aheadMs, isConfirmed });
    if (echo !== null) this.lowerBeganAt(echo.beganAt);
    // in this order, because the first comparison must not confirm the clock that it is about to correct
    if (isQuick) this.#adjustToMedian(now);
    this.#wasCompared ||= isQuick;
    return echo === null || previous === undefined;
  }

  forget(peer: NodeId): void {
    this.#peers.delete(peer);
  }

  /** The clock has been compared with a peer's, and this machine's wall clock agrees with the result. */
  #isConfirmed(now: number): boolean {
    return this.#wasCompared && Math.abs(this.#wallNow() - this.at(now)) < WRONG_BY_MS;
  }

  #adjustToMedian(now: number): void {
    const compared = [...this.#peers.values()].filter(({ aheadMs }) => aheadMs !== undefined);
    const own = { aheadMs: 0, isConfirmed: this.#isConfirmed(now) };
    const sorted = [own, ...compared].sort((a, b) => a.aheadMs! - b.aheadMs!);
    const half = sorted.length >> 1;
    // Of two middle values take the lower one, because a clock that is behind deletes no message too early. But clocks that
    // nothing confirms, such as that of a node which has just started, must not set a confirmed one back.
    const prefersLater =
      sorted.slice(0, half).every(({ isConfirmed }) => isConfirmed === false) &&
      sorted.slice(half).some(({ isConfirmed }) => isConfirmed);
    const median = sorted[prefersLater ? half : (sorted.length - 1) >> 1]!.aheadMs!;
    if (Math.abs(median) < WRONG_BY_MS) return;
    this.#offsetMs = this.at(now) - now + median;
    for (const peer of compared) peer.aheadMs! -= median;
  }
}
