/**
 * Decides which node serves a reader. Usually that is its home, where messages need no further hop. But the anonymous readers of a
 * crowded channel would all have the same home, so they are spread by load, and so are readers whose home is full.
 *
 * Nodes tell each other their number of clients, their room for more, and their crowds. While decisions depend on these figures, a node
 * sends them as soon as they change, so that a reader is not sent back and forth between nodes that each consider the other emptier.
 */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import { type ClientsReport, CROWDS_MAX } from '../../../wire/peer/load-report.js';
import type { Home } from '../../cluster/directory.js';
import type { DeliveryParts } from '../../delivery/parts.js';
import type { NodeState } from '../../host/ports.js';
import { NEVER } from '../../runtime/timers.js';
import { type NodeLoad, Shares } from './shares.js';

/** A channel is a crowd once it has this many readers on one node, and they are this share of the node's clients. */
const CROWD_MIN = { readers: 100, share: 0.05 } as const;
/** A crowd remains one down to this fraction of `CROWD_MIN`, because spreading it lowers its readers on each node. */
const CROWD_KEPT_FRACTION = 1 / 4;
/** Below that, it remains a crowd for this long, because all long-polls end together when a message comes. */
const CROWD_LINGER_MS = 30_000;
/** Other nodes stop sending readers to a home with room for fewer clients than this, because their figure may be a moment old. */
const HOME_ROOM_MIN = 8;
/** The pause between two reports grows with the number of peers, so that reports take only a few percent of a core. */
const REPORT_PAUSE_MS_PER_PEER = 1;

export interface BalanceParts extends DeliveryParts {
  readonly sessions: { readonly admitted: { readonly size: number }; readonly admissionQueueLength: number };
  readonly sessionMoves: { rescan(): void };
  readonly lifecycle: { readonly state: NodeState };
}

export interface NewReader {
  /** '' for an anonymous reader. */
  readonly user: string;
  /** The first channel that it reads; '' if that is not known yet. */
  readonly channel: string;
  /** The reader already counts among this node's clients. */
  readonly hasSession?: boolean;
  /** When the reader may be redirected. `freely`: also just to reach its home. `if-busy` is for an EventSource, which keeps the new URL forever. */
  readonly leaves: 'never' | 'if-busy' | 'freely';
}

interface PeerClients {
  readonly report: ClientsReport;
  redirectsSinceReport: number;
}

export class ClientBalance {
  readonly #parts: BalanceParts;
  /** The most sessions that this node has file descriptors for. */
  readonly #clientsMax: number;
  /** A peer that has not reported yet is missing here, and only gets readers whose home it is. */
  readonly #peers = new Map<NodeId, PeerClients>();
  /** The crowds that this node has found, and until when each counts as one. */
  readonly #crowds = new Map<string, number>();
  #peersCrowds: ReadonlySet<string> = new Set();
  #clientsWithoutSession = 0;
  #refusals = 0;
  #reportedClients = 0;
  #hasNewCrowd = false;
  #nextReportAt = 0;

  constructor(parts: BalanceParts) {
    this.#parts = parts;
    this.#clientsMax = parts.options.clientsMax ?? LIMITS.connectionsMax;
    parts.timers.whenDue(
      () => (this.#isReportDue() ? this.#nextReportAt : NEVER),
      (now) => this.#sendReport(now),
    );
  }

  /** Counts a client that takes a file descriptor but has no session, until the returned function is called. */
  addClientWithoutSession(): () => void {
    this.#clientsWithoutSession++;
    return () => void this.#clientsWithoutSession--;
  }

  get #clientCount(): number {
    const { sessions } = this.#parts;
    return sessions.admitted.size + sessions.admissionQueueLength + this.#clientsWithoutSession;
  }

  /** The share of the limit of clients that is in use. */
  get usedShare(): number {
    return this.#clientCount / this.#clientsMax;
  }

  get refusals(): number {
    return this.#refusals;
  }

  get isFull(): boolean {
    return this.#clientCount >= this.#clientsMax;
  }

  /** A peer that has not reported yet is assumed to have room. */
  get hasRoomElsewhere(): boolean {
    return this.#parts.directory.reachablePeers().some(({ id }) => this.#peers.get(id)?.report.room !== 0);
  }

  get hasCrowds(): boolean {
    return this.#crowds.size + this.#peersCrowds.size > 0;
  }

  isCrowd(channel: string): boolean {
    return this.#crowds.has(channel) || this.#peersCrowds.has(channel);
  }

  hasRoom(home: NodeId): boolean {
    return (this.#peers.get(home)?.report.room ?? HOME_ROOM_MIN) >= HOME_ROOM_MIN;
  }

  /** Counts and logs that a client is refused for lack of room, and returns the error for it. */
  refusal(): HalodError {
    const limit = `its limit of connections (${this.#clientsMax} clients)`;
    const why = `this node has reached ${limit}; add nodes, or raise ulimit -n`;
    this.#refusals++;
    this.#parts.ports.warn?.(`clients are refused because ${why}`);
    return new HalodError('too-many', why);
  }

  /** Where a new reader is served. `nowhere`: this node is full, and no other can take the reader. */
  place({ user, channel, hasSession = false, leaves }: NewReader): Home | 'here' | 'nowhere' {
    const { directory, options, ports, lifecycle } = this.#parts;
    const otherClients = this.#clientCount - (hasSession ? 1 : 0);
    const isFull = otherClients >= this.#clientsMax;
    const ifNotRedirected = isFull ? 'nowhere' : 'here';
    const isBusy = isFull || otherClients >= options.scaling.targets.clients;
    if (leaves === 'never' || (leaves === 'if-busy' && !isBusy)) return ifNotRedirected;
    const isCrowd = user === '' && this.isCrowd(channel);
    const home = directory.homeOf(user === '' ? channel : `@${user}`);
    const hasOtherHome = !home.self && this.hasRoom(home.id);
    const mustLeave = isFull || lifecycle.state === 'draining';
    // in a storm, a redirect would double the cost of a client, so it stays here and is moved afterwards
    if (!mustLeave && ports.newcomers?.isStorm()) {
      if (hasOtherHome) this.#parts.sessionMoves.rescan();
      return 'here';
    }
    if (!isCrowd && hasOtherHome && leaves === 'freely') return home;
    if (!isCrowd && !mustLeave) return 'here';
    const shares = this.shares({ withoutSelf: mustLeave });
    const peer = mustLeave || shares.isAboveShare ? shares.draw(ports.random) : undefined;
    if (peer === undefined) return mustLeave && hasOtherHome ? home : ifNotRedirected;
    this.#peers.get(peer.id)!.redirectsSinceReport++;
    return { self: false, id: peer.id, url: peer.url };
  }

  /** How the clients are divided among the nodes with room. `withoutSelf`: this node takes none. */
  shares({ withoutSelf = false } = {}): Shares {
    const peers: NodeLoad[] = [];
    for (const { id, record } of this.#parts.directory.reachablePeers()) {
      const peer = this.#peers.get(id);
      if (peer === undefined || peer.report.room === 0) continue;
      const clients = peer.report.clients + peer.redirectsSinceReport;
      peers.push({ id, url: record.url, weight: record.weight, clients });
    }
    const weight = withoutSelf ? 0 : this.#parts.options.membership.weight;
    return new Shares({ clients: this.#clientCount, weight }, peers);
  }

  /** An anonymous reader has subscribed to its first channel here. */
  onAnonymousReader(channel: string, now: number): void {
    if (this.#crowds.has(channel) || this.#crowds.size >= CROWDS_MAX || this.#crowdedness(channel) < 1) return;
    this.#crowds.set(channel, now + CROWD_LINGER_MS);
    this.#hasNewCrowd = true;
  }

  /** 1 at the size from which a channel is a crowd. */
  #crowdedness(channel: string): number {
    const min = Math.max(CROWD_MIN.readers, CROWD_MIN.share * this.#clientCount);
    return this.#parts.feeds.readerCount(channel) / min;
  }

  // reports

  /** `report`: undefined if the peer is gone. */
  onReport(from: NodeId, report: ClientsReport | undefined): void {
    const previous = this.#peers.get(from)?.report;
    if (report === undefined) this.#peers.delete(from);
    else this.#peers.set(from, { report, redirectsSinceReport: 0 });
    const hasSameCrowds = String(previous?.crowds ?? []) === String(report?.crowds ?? []);
    if (hasSameCrowds) return;
    this.#peersCrowds = new Set([...this.#peers.values()].flatMap((peer) => peer.report.crowds));
  }

  /** Ends crowds that have dispersed, and returns the figures of this node. The caller must send them to all peers. */
  report(now: number): ClientsReport {
    for (const [channel, until] of this.#crowds) {
      if (this.#crowdedness(channel) >= CROWD_KEPT_FRACTION) this.#crowds.set(channel, now + CROWD_LINGER_MS);
      else if (now >= until) this.#crowds.delete(channel);
    }
    const clients = this.#clientCount;
    this.#reportedClients = clients;
    this.#hasNewCrowd = false;
    return { clients, room: Math.max(0, this.#clientsMax - clients), crowds: [...this.#crowds.keys()] };
  }

  #sendReport(now: number): void {
    const { network, load, sessions } = this.#parts;
    const clients = this.report(now);
    if (load.ownReport === undefined) return;
    network.sendLoad({ type: 'load', connections: sessions.admitted.size, report: { ...load.ownReport, clients } });
    this.#nextReportAt = now + REPORT_PAUSE_MS_PER_PEER * network.linked.size;
  }

  #isReportDue(): boolean {
    const clients = this.#clientCount;
    const change = Math.abs(clients - this.#reportedClients);
    // the less room there is, the smaller the change that matters
    const room = this.#clientsMax - Math.max(clients, this.#reportedClients);
    const mattersForRoom = change > Math.max(0, (room - HOME_ROOM_MIN) / 2);
    return this.#hasNewCrowd || mattersForRoom || (this.hasCrowds && change >= Shares.toleranceAt(clients) / 2);
  }
}
