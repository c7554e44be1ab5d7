/**
 * Moves sessions to their new homes after the table has changed, and readers of crowds (balance.ts) to emptier nodes.
 * The destination limits the rate: other nodes report how many sessions wait to move there, and it grants each node a
 * part of its budget. A node spreads its granted moves evenly over time, and serves each session until it has moved.
 */

import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Home } from '../../cluster/directory.js';
import type { DeliveryParts } from '../../delivery/parts.js';
import type { NodeState } from '../../host/ports.js';
import { assert } from '../../runtime/errors.js';
import { COST, type Work } from '../../runtime/slices.js';
import type { ClientBalance } from './balance.js';
import type { Session } from './session.js';
import type { Sessions } from './sessions.js';
import { Shares } from './shares.js';

export const MOVE_TIMES = {
  /** How often nodes ask new homes for grants, and new homes answer. */
  roundMs: 250,
  /** How long such a request is valid. */
  requestTtlMs: 1_000,
  /** Replaces `TIMEOUTS.moveMs` if all nodes share one address, where a client may reconnect to this node by chance. */
  sharedAddressDeadlineMs: 3_000,
  /** After this many attempts a session is served where it is, until its home changes. */
  attemptsMax: 3,
  /**
   * Readers of a crowd move once their node has been far above its share for this long. The wait restarts when the
   * total of clients grows, because new or moving clients may not be counted at the other nodes yet.
   */
  overloadMs: 1_000,
} as const;

/** New sessions are admitted evenly at this share of the limit (sessions.ts), and sessions that move here must be admitted too. */
const STEADY_SHARE = 0.9;

/**
 * Connections wait in the kernel while a node is too busy to accept them, and health checks wait behind them. So if the node was
 * hardly ever idle since its last grants, it halves its pace of moves, and otherwise doubles it. The lowest pace is below the 50
 * connections a second that a new node was seen to accept while it had to wait for a processor core. Moves also leave half of the
 * rate that the node has measured to clients without a connection.
 */
const PACE = { busyAbove: 0.9, perSecondMin: 40, shareOfMeasured: 0.5 } as const;

export interface MovesParts extends DeliveryParts {
  readonly balance: ClientBalance;
  readonly sessions: Sessions;
  readonly lifecycle: { readonly state: NodeState };
}

export class SessionMoves {
  /** Number of sessions that may move to this node per second. */
  readonly perSecond: number;
  readonly #parts: MovesParts;
  #needsScan = false;
  #isScanning = false;
  /** The limit on moves per second in the last round. */
  #pace = 0;
  /** The fraction of a move left over from the last round. Without it, low rates would round down to zero. */
  #leftoverMove = 0;
  /** Set while this node is far above its share and no move is under way. `total`: the clients of all nodes at `since`. */
  #overload: { readonly since: number; readonly total: number } | null = null;
  /** Sessions to move, by their destination, which is checked again before each move. Invariant: no list is empty. */
  readonly #queued = new Map<NodeId, { readonly url: string; readonly sessions: Session[] }>();
  readonly #moving: { session: Session; home: NodeId; deadlineAt: number }[] = [];
  /** The latest time at which a client has moved or is due to move. It may be in the future. */
  #movedAt = Number.NEGATIVE_INFINITY;
  /** Requests from other nodes that want to move sessions here. */
  readonly #requests = new Map<NodeId, { waiting: number; at: number }>();

  constructor(parts: MovesParts) {
    this.#parts = parts;
    this.perSecond = parts.options.movesPerSecond ?? parts.options.sessionsPerSecond;
    const hasWork = (): boolean => !this.isIdle || this.#requests.size > 0 || parts.balance.hasCrowds;
    parts.timers.every(MOVE_TIMES.roundMs, (now) => this.#runRound(now), hasWork);
  }

  get isIdle(): boolean {
    return !this.#needsScan && !this.#isScanning && this.#queued.size + this.#moving.length === 0;
  }

  /** Whether a leaving node should stay for its clients. It does not wait for those that ignore `move`, such as frozen pages. */
  isUnderWay(now: number): boolean {
    if (this.#needsScan || this.#isScanning || this.#queued.size > 0) return true;
    const isRecent = now < this.#movedAt + TIMEOUTS.leavingMoveMs;
    return this.#moving.some(({ session }) => isRecent || (session.hasBegunMove && session.ignoredMoves === 0));
  }

  /** The load balancer has sent a client back to this leaving node, so that client has to be asked again. */
  onTurnedAway(now: number): void {
    this.#movedAt = Math.max(this.#movedAt, now + MOVE_TIMES.sharedAddressDeadlineMs);
  }

  /** Call it when homes may have changed: with the table, or when an unreachable node is back. */
  rescan(): void {
    this.#needsScan = true;
  }

  onRequest(from: NodeId, waiting: number, now: number): void {
    this.#requests.set(from, { waiting, at: now });
  }

  onGrant(from: NodeId, count: number, spreadMs: number, now: number): void {
    this.#parts.slices.start(this.#sendMoves(from, count, spreadMs, now));
  }

  *#sendMoves(to: NodeId, count: number, spreadMs: number, now: number): Work {
    const retryMs = this.#parts.options.relay ? MOVE_TIMES.sharedAddressDeadlineMs : TIMEOUTS.moveMs;
    for (let sent = 0; sent < count; yield COST.send) {
      const queue = this.#queued.get(to);
      if (queue === undefined) return;
      const { url, sessions } = queue;
      const session = sessions.pop();
      assert(session !== undefined, 'no queue of moves is empty');
      if (sessions.length === 0) this.#queued.delete(to);
      if (session.state !== 'open') continue;
      if (this.#homeOf(session).id !== to && !this.#fitsAnywhere(session)) continue;
      const afterMs = Math.floor(((sent + this.#parts.ports.random.next()) * spreadMs) / count);
      session.state = 'moving';
      // with the URL '', the client reconnects through the address that all nodes share
      const clientUrl = this.#parts.options.relay ? (session.directUrlOf?.(url) ?? '') : url;
      // the deadline may be longer than `retryMs`, because a client that is moving ignores another `move`
      session.send({ type: 'move', url: clientUrl, afterMs, deadlineMs: TIMEOUTS.moveMs });
      this.#moving.push({ session, home: to, deadlineAt: now + spreadMs + retryMs });
      this.#movedAt = Math.max(this.#movedAt, now + afterMs);
      sent++;
    }
  }

  #runRound(now: number): void {
    this.#trackOverload(now);
    const mustRebalance = this.#overload !== null && now - this.#overload.since >= MOVE_TIMES.overloadMs;
    const mayScan = this.#parts.lifecycle.state === 'draining' || !this.#parts.ports.newcomers?.isStorm();
    if (mayScan && (mustRebalance || (this.#needsScan && !this.#isScanning))) this.#beginScan();
    this.#expire(now);
    this.#requestGrants();
    this.#grant(now);
  }

  /** Clients without a channel are spread over the nodes by the time at which they connected. */
  #homeOf({ homeChannel, firstConnectedAt }: Session): Home {
    return this.#parts.directory.homeOf(homeChannel === '' ? String(firstConnectedAt) : homeChannel);
  }

  /** Whether the session may go to any node with room, because it is in a crowd or its home is full. */
  #fitsAnywhere(session: Session): boolean {
    return this.#isInCrowd(session) || !this.#parts.balance.hasRoom(this.#homeOf(session).id);
  }

  #isInCrowd({ user, homeChannel }: Session): boolean {
    return user === '' && this.#parts.balance.isCrowd(homeChannel);
  }

  #trackOverload(now: number): void {
    const { balance, options, sessions } = this.#parts;
    const shares = balance.hasCrowds && !options.relay && this.isIdle ? balance.shares() : null;
    const tolerance = Shares.toleranceAt(sessions.admitted.size);
    if (shares === null || !shares.isFarAboveShare) this.#overload = null;
    else if (this.#overload === null || shares.total - this.#overload.total > tolerance)
      this.#overload = { since: now, total: shares.total };
  }

  #beginScan(): void {
    assert(!this.#isScanning, 'one scan of the sessions runs at a time');
    const movesSurplus = this.#overload !== null;
    this.#overload = null;
    this.#needsScan = false;
    this.#queued.clear();
    // if all nodes share one address, a client stays until this node leaves, and then reconnects through that address
    if (this.#parts.options.relay && this.#parts.lifecycle.state !== 'draining') return;
    this.#isScanning = true;
    this.#parts.slices.add(this.#scan(movesSurplus));
  }

  /** Queues the sessions that should move. `movesSurplus`: readers of crowds move until this node has its share. */
  *#scan(movesSurplus: boolean): Generator<number, void> {
    const { balance, ports } = this.#parts;
    const isLeaving = this.#parts.lifecycle.state === 'draining';
    const shares = balance.shares({ withoutSelf: isLeaving });
    let surplus = movesSurplus ? shares.surplus : 0;
    for (const session of this.#parts.sessions.admitted) {
      yield COST.item;
      const mayMove = session.movable === 'when-leaving' ? isLeaving : session.movable && !session.mustRelay;
      if (session.state !== 'open' || !mayMove) continue;
      // any node serves a client that only publishes equally well, so it stays until this node leaves
      if (session.homeChannel === '' && !(session.hasPublished && isLeaving)) continue;
      if (this.#fitsAnywhere(session)) {
        // a client that has ignored a move is left alone while others can go in its place
        const isSurplus = surplus > 0 && session.ignoredMoves === 0 && this.#isInCrowd(session);
        if (isSurplus) surplus--;
        const shouldMove = isLeaving ? session.ignoredMoves < MOVE_TIMES.attemptsMax : isSurplus;
        const peer = shouldMove ? shares.draw(ports.random) : undefined;
        if (peer !== undefined) this.#enqueue(session, peer);
        continue;
      }
      const home = this.#homeOf(session);
      if (session.ignoredHomeNode !== home.id) session.ignoredMoves = 0;
      if (!home.self && session.ignoredMoves < MOVE_TIMES.attemptsMax) this.#enqueue(session, home);
    }
    this.#isScanning = false;
    // the first round need not wait
    this.#requestGrants();
  }

  #enqueue(session: Session, { id, url }: Pick<Home, 'id' | 'url'>): void {
    const queue = this.#queued.get(id);
    if (queue === undefined) this.#queued.set(id, { url, sessions: [session] });
    else queue.sessions.push(session);
  }

  /** Sessions that have not moved by their deadline stay here, and the next scan may ask them again. */
  #expire(now: number): void {
    for (const move of this.#moving.splice(0)) {
      const { session, home, deadlineAt } = move;
      if (session.state !== 'moving') this.#movedAt = Math.max(this.#movedAt, now);
      else if (now < deadlineAt) this.#moving.push(move);
      else {
        session.state = 'open';
        session.ignoredHomeNode = home;
        session.ignoredMoves++;
        this.#needsScan = true;
      }
    }
  }

  #requestGrants(): void {
    for (const [to, { sessions }] of this.#queued)
      this.#parts.network.sendRouting(to, { type: 'move-ask', waiting: sessions.length });
  }

  /** Divides this round's remaining budget among the other nodes, in proportion to their waiting sessions, at least one each. */
  #grant(now: number): void {
    let total = 0;
    for (const [from, { waiting, at }] of this.#requests) {
      if (now > at + MOVE_TIMES.requestTtlMs) this.#requests.delete(from);
      else total += waiting;
    }
    if (total === 0) return;
    const moves = this.#leftoverMove + (this.#adjustPace() * STEADY_SHARE * MOVE_TIMES.roundMs) / 1_000;
    this.#leftoverMove = moves % 1;
    // new sessions that already wait come first
    const budget = Math.max(0, Math.floor(moves) - this.#parts.sessions.admissionQueueLength);
    for (const [from, { waiting }] of this.#requests) {
      const count = Math.min(waiting, Math.max(1, Math.floor((budget * waiting) / total)));
      this.#requests.delete(from);
      if (budget > 0)
        this.#parts.network.sendRouting(from, { type: 'move-grant', count, spreadMs: MOVE_TIMES.roundMs });
    }
  }

  #adjustPace(): number {
    const busy = this.#parts.ports.busyShare?.();
    // a leaving node gets the full rate, because the clients that it has not moved by its deadline would all come at once
    const isLeaving = (id: NodeId): boolean => this.#parts.membership.get(id)?.record.state === 'draining';
    if ([...this.#requests.keys()].some(isLeaving)) return this.perSecond;
    const { newcomers } = this.#parts.ports;
    // clients without a connection come first
    if (newcomers?.isStorm()) return 0;
    const limit = Math.min(this.perSecond, PACE.shareOfMeasured * (newcomers?.perSecond() ?? Number.POSITIVE_INFINITY));
    if (busy === undefined) return limit;
    const pace = busy > PACE.busyAbove ? this.#pace / 2 : this.#pace * 2;
    this.#pace = Math.min(limit, Math.max(PACE.perSecondMin, pace));
    return this.#pace;
  }
}
