/**
 * Moves sessions to their new homes after the table has changed. The new home limits the rate: other nodes tell it how many of
 * their sessions should move there, it divides its budget among these nodes, and each moves as many as it was granted, evenly
 * over time. Until then a session is served where it is.
 */
import type { NodeId } from '../../wire/ids.js';
import type { RoutingMessage } from '../../wire/routing.js';
import type { Random } from '../random.js';
import type { Session } from './session.js';

export const MOVE_TIMES = {
  /** How often nodes ask new homes for grants, and new homes answer. */
  roundMs: 250,
  /** How long such a request is valid. */
  requestTtlMs: 1_000,
  /** A client that has not moved within this time stays, and is asked again. */
  deadlineMs: 10_000,
  /** The same if all nodes share one address. A client may then reconnect to this node by chance, and should soon try again. */
  sharedAddressDeadlineMs: 3_000,
  /** After this many attempts a session is served where it is, until its home changes. */
  attemptsMax: 3,
} as const;

export interface SessionMovesPorts {
  readonly random: Random;
  send(to: NodeId, message: RoutingMessage): void;
  homeOf(channel: string): { readonly self: boolean; readonly id: NodeId; readonly url: string };
  sessions(): ReadonlySet<Session>;
  /** All nodes share one address. So a client stays until this node leaves, and then reconnects through that address. */
  readonly sharesAddress: boolean;
  isLeaving(): boolean;
  /** Number of new sessions that wait for admission. They use the same budget. */
  admissionQueueLength(): number;
}

export class SessionMoves {
  /** Number of sessions that may move to this node per second. */
  readonly perSecond: number;
  readonly #ports: SessionMovesPorts;
  #needsScan = false;
  #nextRoundAt = 0;
  /** Sessions to move, by their home, which is checked again before each move. */
  readonly #queued = new Map<NodeId, Session[]>();
  readonly #moving: { session: Session; home: NodeId; deadlineAt: number }[] = [];
  /** Requests from other nodes that want to move sessions here. */
  readonly #requests = new Map<NodeId, { waiting: number; at: number }>();

  constructor(ports: SessionMovesPorts, perSecond: number) {
    this.#ports = ports;
    this.perSecond = perSecond;
  }

  /** Number of sessions that can move to their home, or are moving. */
  get #misplacedCount(): number {
    let count = this.#moving.length;
    for (const sessions of this.#queued.values()) count += sessions.length;
    return count;
  }

  get isIdle(): boolean {
    return !this.#needsScan && this.#misplacedCount === 0;
  }

  onTable(): void {
    this.#needsScan = true;
  }

  onRequest(from: NodeId, waiting: number, now: number): void {
    this.#requests.set(from, { waiting, at: now });
  }

  onGrant(from: NodeId, count: number, spreadMs: number, now: number): void {
    const waiting = this.#queued.get(from);
    if (waiting === undefined) return;
    const retryMs = this.#ports.sharesAddress ? MOVE_TIMES.sharedAddressDeadlineMs : MOVE_TIMES.deadlineMs;
    let sent = 0;
    while (sent < count) {
      const session = waiting.pop();
      if (session === undefined) break;
      if (session.state !== 'open') continue;
      const home = this.#homeOf(session);
      if (home.self || home.id !== from) continue;
      const afterMs = Math.floor(((sent + this.#ports.random.next()) * spreadMs) / count);
      session.state = 'moving';
      session.send({
        type: 'move',
        url: this.#ports.sharesAddress ? (session.directUrlOf?.(home.url) ?? '') : home.url,
        afterMs,
        // not `retryMs`: the client may take longer, because it ignores another `move` meanwhile
        deadlineMs: MOVE_TIMES.deadlineMs,
      });
      this.#moving.push({ session, home: from, deadlineAt: now + spreadMs + retryMs });
      sent++;
    }
    if (waiting.length === 0) this.#queued.delete(from);
  }

  nextWakeAt(): number {
    const hasWork = this.#needsScan || this.#queued.size > 0 || this.#moving.length > 0 || this.#requests.size > 0;
    return hasWork ? this.#nextRoundAt : Number.POSITIVE_INFINITY;
  }

  tick(now: number): void {
    if (now < this.#nextRoundAt) return;
    this.#nextRoundAt = now + MOVE_TIMES.roundMs;
    if (this.#needsScan) this.#scan();
    this.#expire(now);
    this.#requestGrants();
    this.#grant(now);
  }

  /** Clients without a channel are spread over the nodes by the time at which they connected. */
  #homeOf({ homeChannel, firstConnectedAt }: Session): ReturnType<SessionMovesPorts['homeOf']> {
    return this.#ports.homeOf(homeChannel === '' ? String(firstConnectedAt) : homeChannel);
  }

  #scan(): void {
    this.#needsScan = false;
    this.#queued.clear();
    if (this.#ports.sharesAddress && !this.#ports.isLeaving()) return;
    for (const session of this.#ports.sessions()) {
      if (session.state !== 'open' || !session.movable || session.mustRelay) continue;
      // any node serves a client that only publishes equally well, so it stays until this node leaves
      if (session.homeChannel === '' && !(session.hasPublished && this.#ports.isLeaving())) continue;
      const home = this.#homeOf(session);
      if (session.ignoredHomeNode !== home.id) session.ignoredMoves = 0;
      if (home.self || session.ignoredMoves >= MOVE_TIMES.attemptsMax) continue;
      const waiting = this.#queued.get(home.id) ?? [];
      waiting.push(session);
      this.#queued.set(home.id, waiting);
    }
  }

  /** Sessions that have not moved by their deadline stay here, and the next scan may ask them again. */
  #expire(now: number): void {
    for (let i = this.#moving.length - 1; i >= 0; i--) {
      const { session, home, deadlineAt } = this.#moving[i]!;
      if (session.state === 'moving' && now < deadlineAt) continue;
      this.#moving.splice(i, 1);
      if (session.state !== 'moving') continue;
      session.state = 'open';
      session.ignoredHomeNode = home;
      session.ignoredMoves++;
      this.#needsScan = true;
    }
  }

  #requestGrants(): void {
    for (const [to, sessions] of this.#queued) {
      this.#ports.send(to, { type: 'move-ask', waiting: sessions.length });
    }
  }

  /** Divides this round's remaining budget among the other nodes, in proportion to their waiting sessions, at least one each. */
  #grant(now: number): void {
    let total = 0;
    for (const [from, { waiting, at }] of this.#requests) {
      if (now > at + MOVE_TIMES.requestTtlMs) this.#requests.delete(from);
      else total += waiting;
    }
    if (total === 0) return;
    // nine tenths, as for the admission in sessions.ts, because sessions that move here use it too; new sessions that already wait come first
    const budget = Math.max(
      0,
      Math.floor((this.perSecond * 0.9 * MOVE_TIMES.roundMs) / 1_000) - this.#ports.admissionQueueLength(),
    );
    for (const [from, { waiting }] of this.#requests) {
      const count = Math.min(waiting, Math.max(1, Math.floor((budget * waiting) / total)));
      this.#requests.delete(from);
      if (budget > 0) this.#ports.send(from, { type: 'move-grant', count, spreadMs: MOVE_TIMES.roundMs });
    }
  }
}
