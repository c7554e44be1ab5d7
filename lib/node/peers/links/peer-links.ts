/**
 * All links to peers. A link is opened when there is something to send. Shortly after a failed dial, frames are dropped instead.
 * Two nodes keep only one link. A dialer drops a new one if the old one still works. A listener takes the new one, because the
 * dialer must have lost the old one. If both dialled at the same time, the link that the node with the smaller id dialled stays.
 */

import type { IncomingMessage } from 'node:http';
import type { LookupFunction } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { WebSocket } from 'ws';
import { LIMITS } from '../../../base/limits.js';
import { ceilingMs } from '../../../base/retry.js';
import type { DialFailure, LinkDownReason } from '../../../core/cluster/membership/types.js';
import { STUCK_AFTER_MS } from '../../../core/delivery/routing/publish-windows.js';
import type { Generation, NodeId } from '../../../wire/ids.js';
import type { Announcement } from '../../../wire/peer/announcement.js';
import { PEER_SUBPROTOCOL, type Refusal } from '../../../wire/peer/handshake.js';
import type { Log } from '../../process/log.js';
import { NEW_LINK_PAYLOAD_MAX, rememberSocket } from '../../process/net/ws-internals.js';
import { type Address, peerUrlOf } from './addresses.js';
import type { LinkPeer, LocalNode } from './handshake.js';
import { isGone, type LinkEnd, type LinkOwner, localEnd, PeerLink } from './link.js';
import { SHARED_IDENTITY_ADVICE } from './link-warnings.js';
import { SeedDials } from './seed-dials.js';
import { addressOf, UnprovenLinks } from './unproven-links.js';
import { ProtocolViolations } from './violations.js';

export interface PeerLinksPorts {
  /** For connections to nodes at https URLs. */
  tls(): ConnectionOptions;
  onUp(peer: LinkPeer, dialledSeed: string | undefined): void;
  /** `refused`: the peer is gone from its URL. `idle`: the link was closed on purpose or replaced, so the peer may be fine. */
  onDown(peer: NodeId, why: LinkDownReason): void;
  onDialFailed(seed: string, why: DialFailure, end: LinkEnd): void;
  onHandshakeFailed(link: Pick<PeerLink, 'role' | 'remote' | 'peer'>, end: LinkEnd, dialledSeed?: string): void;
  /** Whether `peer`, which has answered at `url` in place of the wanted node, belongs to this cluster. */
  belongs(peer: NodeId, url: string): boolean;
  /** The number of live members that have the peer's URL, including the peer; 0 if the peer is not live. */
  countAtUrlOf(peer: NodeId): number;
  onFrame(peer: NodeId, bytes: Uint8Array): void;
  /** This node's settings, with which each new link begins. Absent if there are none to announce. */
  announcement?(): Announcement;
  onAnnouncement?(peer: LinkPeer, announcement: Announcement): void;
  /** This node sent the peer something a while ago, and has received nothing since. */
  onQuiet(peer: NodeId): void;
  /**
   * An earlier process with this node's key is running, and no node has accepted this one. `isProven` is false if that is
   * only the word of whatever answered at an address.
   */
  onOriginalFound(isProven: boolean): void;
  /** A frame that proves to this `generation` of `peer` that a later one has replaced it; null if this node knows of none. */
  proofOfSuccessor(peer: NodeId, generation: Generation): Uint8Array | null;
}

/** Frames that wait until a link to a peer is up. */
interface WaitingFrames {
  readonly url: string;
  frames: Uint8Array[];
  bytes: number;
  /** The link that is being opened for them. */
  link: PeerLink | null;
  /** Dials that were answered by another node. */
  misses: number;
}

interface Dialled {
  readonly address: Address;
  /** An index into `LocalNode.secrets`. */
  readonly secretIndex: number;
  /** The node that is wanted; undefined for a seed. */
  readonly wanted: NodeId | undefined;
}

const WAITING_BYTES_MAX = 8 * 1024 * 1024;
const BACKOFF_MIN_MS = 50;
const BACKOFF_MAX_MS = 1_000;
const KEEP_ALIVE_INTERVAL_MS = 10_000;
const MISSED_KEEP_ALIVES_MAX = 3;
/** A peer that has not answered for this long is reported to the core, which probes it. */
const PROBE_AFTER_SILENCE_MS = 400;
const CLOSE_AFTER_SILENCE_MS = 600;
/** After an outage, TCP may wait as long again before it retransmits, whereas a new connection works at once. */
const REDIAL_AFTER_SILENCE_MS = LIMITS.handshakeMs;
/** Long enough for a trial and a handshake to time out, and for the next dial. */
const DOUBT_MS = 3 * LIMITS.handshakeMs;
/** How long a failed dial is remembered after its backoff is over. */
const BACKOFF_MEMORY_MS = 60_000;
/**
 * If several members share a URL, as workers of `node:cluster` do, a dial reaches any of them. A dial that reaches the
 * wrong one is a miss, and is repeated at once. With random routing, all tries miss once in 3,000 times.
 */
const MISSES_PER_MEMBER = 8;
const MISSES_MAX = 256;
/** A linked process that is silent for this long is replaced by a later one with its identity. The handshake waits meanwhile. */
const ORIGINAL_ANSWER_MS = LIMITS.handshakeMs / 2;

const COPY_REFUSAL: Refusal = { code: 'copy', text: 'an earlier process with this identity is still running' };
const STRANGER_REFUSAL: Refusal = { code: 'stranger', text: 'another node was expected at this address' };
const STOPPING_REFUSAL: Refusal = { code: 'stopping', text: 'this node is stopping' };
const DUPLICATE_REFUSAL: Refusal = { code: 'duplicate', text: 'there is a link already' };
const SELF_REFUSAL: Refusal = { code: 'self', text: 'this is the node itself' };

export class PeerLinks implements LinkOwner {
  readonly #self: LocalNode;
  readonly #ports: PeerLinksPorts;
  readonly #log: Log;
  readonly #up = new Map<NodeId, PeerLink>();
  /** Links that this node dialled, until their handshake is complete. */
  readonly #dialled = new Map<PeerLink, Dialled>();
  /** Incoming links whose dialer has proved that it knows a secret, until their handshake is complete. */
  readonly #proven = new Set<PeerLink>();
  readonly #unproven = new UnprovenLinks<PeerLink>();
  readonly #waitingFrames = new Map<NodeId, WaitingFrames>();
  /** Links that the core has closed. `onDown` must wait until the core has returned, but precede the next `onUp`. */
  readonly #unreportedCloses = new Map<NodeId, 'closed' | 'idle'>();
  readonly #backoff = new Map<NodeId, { failures: number; retryAt: number }>();
  /** Until when a new link with each peer must pass a trial. A handshake proves little, because its messages are small. */
  readonly #doubtedUntil = new Map<NodeId, number>();
  readonly #congestedSince = new Map<PeerLink, number>();
  readonly #violations = new ProtocolViolations();
  readonly #seeds: SeedDials;
  readonly #keepAliveTimer: NodeJS.Timeout;
  #silenceTimer: NodeJS.Timeout | undefined;
  /** Once a peer has accepted this process, gossip stops any earlier one with its identity, so this one must stay. */
  #wasAccepted = false;
  #stopped = false;
  #keepsProcessAlive = true;

  constructor(self: LocalNode, ports: PeerLinksPorts, log: Log) {
    this.#self = self;
    this.#ports = ports;
    this.#log = log;
    this.#seeds = new SeedDials({
      ownUrl: self.url,
      open: (address) => (this.#stopped ? null : this.#open({ address, secretIndex: 0, wanted: undefined })),
      isLinked: (id) => id === self.identity.id || this.#up.has(id),
      onFailed: (seed, why, end) => {
        if (!this.#stopped) ports.onDialFailed(seed, why, end);
      },
    });
    this.#keepAliveTimer = setInterval(() => this.#checkKeepAlives(), KEEP_ALIVE_INTERVAL_MS).unref();
  }

  get count(): number {
    return this.#up.size;
  }

  /**
   * False while a link is congested, for at most `STUCK_AFTER_MS`. This gives backpressure even for ephemeral messages,
   * which no owner acknowledges.
   */
  hasRoom(): boolean {
    if (this.#congestedSince.size === 0) return true;
    for (const [link, since] of this.#congestedSince)
      if (!link.isCongested || performance.now() - since >= STUCK_AFTER_MS) this.#congestedSince.delete(link);
    return this.#congestedSince.size === 0;
  }

  onCongested(link: PeerLink): void {
    this.#congestedSince.set(link, performance.now());
  }

  sendFrame(peer: NodeId, url: string, bytes: Uint8Array): void {
    const link = this.#up.get(peer);
    if (link !== undefined) return link.send(bytes);
    if (this.#stopped) return;
    let waiting = this.#waitingFrames.get(peer);
    if (waiting === undefined) {
      if ((this.#backoff.get(peer)?.retryAt ?? 0) > performance.now()) return;
      waiting = { url, frames: [], bytes: 0, link: null, misses: 0 };
      this.#waitingFrames.set(peer, waiting);
      this.#connect(peer, waiting);
    }
    waiting.frames.push(bytes);
    waiting.bytes += bytes.length;
    // the peer must not miss a frame and then get later ones, so if there are too many, drop all of them with the link
    if (waiting.bytes > WAITING_BYTES_MAX) waiting.link?.terminate();
  }

  announce(announcement: Announcement): void {
    for (const link of this.#up.values()) link.announce(announcement);
  }

  dial(seed: string): void {
    if (!this.#stopped) this.#seeds.dial(seed);
  }

  /** Call it for each WebSocket that another node opens. */
  accept(socket: WebSocket, request: IncomingMessage): void {
    rememberSocket(socket, request.socket);
    const address = addressOf(request);
    const link = new PeerLink(socket, 'listener', address, this.#self, this);
    const excess = this.#unproven.add(link, address);
    if (excess !== undefined) {
      this.#unproven.delete(excess);
      excess.terminate();
    }
    if (this.#stopped) link.reject(STOPPING_REFUSAL);
  }

  close(peer: NodeId, why: 'unneeded' | 'misbehaved', reason: string): void {
    if (why === 'misbehaved') this.#recordViolation(peer, reason);
    const link = this.#up.get(peer);
    if (link === undefined) return;
    this.#up.delete(peer);
    this.#unreportedCloses.set(peer, why === 'misbehaved' ? 'closed' : 'idle');
    setImmediate(() => this.#reportClose(peer));
    link.reject({ code: why === 'misbehaved' ? 'protocol' : 'unneeded', text: reason });
  }

  /** Closes the link if it is silent or hardly moves, so that a new one is opened. Called when only other nodes reach the peer. */
  closeIfStuck(peer: NodeId): void {
    const link = this.#up.get(peer);
    if (link === undefined) return;
    // even if the link stays, because the peer may be the first to close it
    this.onDoubt(peer);
    if (link.silentMs(performance.now()) >= CLOSE_AFTER_SILENCE_MS || link.meter.checkIsTooSlow()) link.terminate();
  }

  onDoubt(peer: NodeId): void {
    this.#doubtedUntil.set(peer, performance.now() + DOUBT_MS);
  }

  needsTrial(peer: NodeId): boolean {
    const now = performance.now();
    if ((this.#doubtedUntil.get(peer) ?? 0) <= now) return false;
    // without a way round it, a poor link is better than none
    return [...this.#up].some(([id, link]) => id !== peer && link.silentMs(now) < REDIAL_AFTER_SILENCE_MS);
  }

  /** Starts a timer that checks for missing answers. It is started again while a link still waits for one. */
  onAwaitingAnswer(): void {
    this.#silenceTimer ??= setTimeout(() => this.#reportSilentPeers(), PROBE_AFTER_SILENCE_MS).unref();
  }

  stop(): void {
    this.#stopped = true;
    clearInterval(this.#keepAliveTimer);
    clearTimeout(this.#silenceTimer);
    for (const link of this.#all) link.reject(STOPPING_REFUSAL);
  }

  /** Present and future links no longer keep the process alive. */
  unref(): void {
    this.#keepsProcessAlive = false;
    for (const link of this.#up.values()) link.unref();
  }

  /** Closes all links and ignores what has arrived on them. After a stall of this process, that is too old to handle. */
  terminateAll(): void {
    for (const link of this.#all) link.terminate();
  }

  onIdentified(link: PeerLink, peer: LinkPeer): Refusal | null | Promise<Refusal | null> {
    if (link.role === 'listener') this.#onProven(link);
    if (peer.id === this.#self.identity.id) return this.#onOwnIdentity(link, peer);
    if (this.#violations.isQuarantined(peer.id, performance.now())) {
      return { code: 'quarantined', text: 'this node broke the protocol repeatedly' };
    }
    const wanted = this.#dialled.get(link)?.wanted;
    const isMiss = wanted !== undefined && wanted !== peer.id;
    if (isMiss && !this.#ports.belongs(peer.id, link.remote)) return STRANGER_REFUSAL;
    const existing = this.#up.get(peer.id);
    // an earlier process keeps its identity for as long as it runs
    if (existing !== undefined && existing.peer!.generation < peer.generation)
      return existing.answersWithin(ORIGINAL_ANSWER_MS).then((isRunning) => (isRunning ? COPY_REFUSAL : null));
    // a listener reports a conflict only in `onReady`, because the dialer cannot trust it before it has proved its identity
    const refusal = link.role === 'dialer' ? this.#conflictWithExisting(link, peer) : null;
    // an older process of the peer is accepted for one frame: the proof that it was replaced
    return refusal?.code === 'superseded' ? null : refusal;
  }

  onReady(link: PeerLink, peer: LinkPeer): Refusal | null {
    if (peer.id === this.#self.identity.id) return SELF_REFUSAL;
    const refusal = this.#conflictWithExisting(link, peer);
    if (refusal?.code === 'superseded') {
      const proof = this.#ports.proofOfSuccessor(peer.id, peer.generation);
      if (proof !== null) link.send(proof);
    }
    if (refusal !== null) return refusal;
    this.#reportClose(peer.id);
    const existing = this.#up.get(peer.id);
    if (existing !== undefined) {
      // the peer's handshake may have begun before `existing` was up
      const bothDialled = existing.role === 'dialer' && performance.now() - existing.upAt! < LIMITS.handshakeMs;
      const isSameProcess = existing.peer!.generation === peer.generation;
      if (isSameProcess && bothDialled && this.#self.identity.id < peer.id) return DUPLICATE_REFUSAL;
      this.#up.delete(peer.id);
      this.#ports.onDown(peer.id, 'idle');
      existing.reject({ code: 'duplicate', text: 'a newer link replaced it' });
    }
    this.#removeFromHandshakes(link);
    this.#up.set(peer.id, link);
    if (!this.#keepsProcessAlive) link.unref();
    this.#wasAccepted = true;
    this.#backoff.delete(peer.id);
    this.#doubtedUntil.delete(peer.id);
    this.#log('links', `up: ${peer.id} at ${peer.url}, ${link.role === 'dialer' ? 'dialled' : 'accepted'}`);
    const seed = this.#seeds.seedOf(link);
    this.#seeds.settle(link, 'up');
    const frames = this.#waitingFrames.get(peer.id)?.frames ?? [];
    this.#waitingFrames.delete(peer.id);
    if (this.#ports.announcement !== undefined) link.announce(this.#ports.announcement());
    for (const frame of frames) link.send(frame);
    this.#ports.onUp(peer, seed);
    // frames that still wait for this link are for another node than the one that has answered
    for (const [wanted, waiting] of this.#waitingFrames) if (waiting.link === link) this.#onMiss(wanted, waiting);
    return null;
  }

  onFrame(link: PeerLink, bytes: Uint8Array): void {
    // ignore frames of a link that was replaced
    const { id } = link.peer!;
    if (this.#up.get(id) === link) this.#ports.onFrame(id, bytes);
  }

  onAnnouncement(link: PeerLink, announcement: Announcement): void {
    if (this.#up.get(link.peer!.id) === link) this.#ports.onAnnouncement?.(link.peer!, announcement);
  }

  onEnd(link: PeerLink, end: LinkEnd): void {
    this.#congestedSince.delete(link);
    if (end.code === 'secret' && this.#tryNextSecret(link)) return;
    this.#removeFromHandshakes(link);
    const id = link.peer?.id;
    if (end.code !== 'duplicate') {
      this.#log('links', `${end.kind}: ${id ?? link.remote}: ${end.code ? `${end.code}: ` : ''}${end.text}`);
    }
    if (id !== undefined && this.#up.get(id) === link) {
      this.#up.delete(id);
      if (end.endedByUs && end.code === 'protocol') this.#recordViolation(id, end.text);
      const isExpected = end.code === 'unneeded' || end.code === 'duplicate';
      this.#ports.onDown(id, isExpected ? 'idle' : 'closed');
    }
    // anyone can connect and give this reason, so it counts only from an address that this node has chosen
    const isRefusedAsCopy = end.code === 'copy' && !end.endedByUs && link.role === 'dialer';
    if (isRefusedAsCopy && !this.#wasAccepted) this.#ports.onOriginalFound(false);
    if (link.upAt === null && !this.#stopped) this.#ports.onHandshakeFailed(link, end, this.#seeds.seedOf(link));
    this.#seeds.settle(link, end);
    for (const [wanted, waiting] of this.#waitingFrames) {
      if (waiting.link !== link) continue;
      if (id !== undefined && id !== wanted) this.#onMiss(wanted, waiting);
      else this.#giveUp(wanted, waiting, end);
    }
  }

  get #all(): PeerLink[] {
    return [...this.#up.values(), ...this.#dialled.keys(), ...this.#proven, ...this.#unproven];
  }

  #onProven(link: PeerLink): void {
    this.#unproven.delete(link);
    this.#proven.add(link);
    if (this.#proven.size <= LIMITS.halfOpenLinksMax) return;
    const oldest = this.#proven.values().next().value!;
    this.#proven.delete(oldest);
    oldest.terminate();
  }

  /** Called when the other side has proved that it has this node's key: this process itself, or another one. */
  #onOwnIdentity(link: PeerLink, peer: LinkPeer): Refusal | null {
    if (peer.generation !== this.#self.identity.generation) {
      this.#log(
        'alarm',
        `another process runs as ${peer.id}, generation ${peer.generation}, at ${peer.url}; ${SHARED_IDENTITY_ADVICE}`,
      );
      if (!this.#wasAccepted && peer.generation < this.#self.identity.generation) this.#ports.onOriginalFound(true);
    }
    // as in `onIdentified`, a listener only refuses in `onReady`
    return link.role === 'dialer' ? SELF_REFUSAL : null;
  }

  /** Why the existing link to the same peer must stay, and the new one be refused; null if the new one may be used. */
  #conflictWithExisting(link: PeerLink, peer: LinkPeer): Refusal | null {
    const existing = this.#up.get(peer.id)?.peer;
    if (!existing || existing.generation < peer.generation) return null;
    if (existing.generation > peer.generation) {
      const text = `a later process of this node (generation ${existing.generation}) is connected`;
      return { code: 'superseded', text };
    }
    if (link.role === 'listener') return null;
    // if either node was only stalled, the old link has delivered something during the handshake
    return this.#up.get(peer.id)!.silentMs(performance.now()) >= REDIAL_AFTER_SILENCE_MS ? null : DUPLICATE_REFUSAL;
  }

  #connect(peer: NodeId, waiting: WaitingFrames): void {
    waiting.link = this.#openTo(peer, waiting.url);
    if (waiting.link === null) {
      // later, because `#giveUp` calls the core, which may still be in `sendFrame`
      setImmediate(() => this.#giveUp(peer, waiting, localEnd('timeout', 'no URL to dial')));
    }
  }

  /** Another node has answered at the URL of `peer`. Either they share it, or `peer` is no longer there. */
  #onMiss(peer: NodeId, waiting: WaitingFrames): void {
    const missesMax = Math.min(MISSES_MAX, MISSES_PER_MEMBER * this.#ports.countAtUrlOf(peer));
    waiting.misses++;
    if (!this.#stopped && waiting.misses < missesMax) return this.#connect(peer, waiting);
    this.#giveUp(peer, waiting, localEnd('refused', 'another node answers there'));
  }

  #giveUp(peer: NodeId, waiting: WaitingFrames, end: LinkEnd): void {
    if (this.#waitingFrames.get(peer) !== waiting) return;
    this.#waitingFrames.delete(peer);
    if (this.#stopped || this.#up.has(peer)) return;
    const backoff = this.#backoff.get(peer) ?? { failures: 0, retryAt: 0 };
    const delayMsMax = ceilingMs(BACKOFF_MIN_MS, BACKOFF_MAX_MS, backoff.failures);
    backoff.failures++;
    backoff.retryAt = performance.now() + delayMsMax * (0.5 + Math.random() / 2);
    this.#backoff.set(peer, backoff);
    // the peer is not gone, but uses the link that it dialled itself
    if (end.code === 'duplicate') return;
    this.#ports.onDown(peer, isGone(end) ? 'refused' : 'timeout');
  }

  /** Dials again with the next secret, if there is one. While secrets are being replaced, the peer may not know all of them. */
  #tryNextSecret(link: PeerLink): boolean {
    const dialled = this.#dialled.get(link);
    if (dialled === undefined || this.#stopped || dialled.secretIndex + 1 >= this.#self.secrets.length) return false;
    const newLink = this.#open({ ...dialled, secretIndex: dialled.secretIndex + 1 });
    if (newLink === null) return false;
    this.#removeFromHandshakes(link);
    this.#seeds.replace(link, newLink);
    for (const waiting of this.#waitingFrames.values()) if (waiting.link === link) waiting.link = newLink;
    return true;
  }

  #openTo(wanted: NodeId, url: string): PeerLink | null {
    return this.#open({ address: { url: peerUrlOf(url), ip: undefined, label: url }, secretIndex: 0, wanted });
  }

  #open(dialled: Dialled): PeerLink | null {
    const { address, secretIndex } = dialled;
    const socket = this.#openSocket(address);
    if (socket === null) return null;
    const link = new PeerLink(socket, 'dialer', address.label, this.#self, this, secretIndex);
    this.#dialled.set(link, dialled);
    return link;
  }

  #openSocket(address: Address): WebSocket | null {
    try {
      return new WebSocket(address.url, PEER_SUBPROTOCOL, {
        perMessageDeflate: false,
        maxPayload: NEW_LINK_PAYLOAD_MAX,
        handshakeTimeout: LIMITS.handshakeMs,
        followRedirects: false,
        generateMask: noMask,
        ...this.#ports.tls(),
        ...(address.ip === undefined ? {} : { lookup: pinnedLookup(address.ip) }),
      });
    } catch (error) {
      this.#log('links', `${address.url}: ${(error as Error).message}`);
      return null;
    }
  }

  #reportClose(peer: NodeId): void {
    const why = this.#unreportedCloses.get(peer);
    if (why === undefined) return;
    this.#unreportedCloses.delete(peer);
    if (!this.#stopped) this.#ports.onDown(peer, why);
  }

  #removeFromHandshakes(link: PeerLink): void {
    this.#dialled.delete(link);
    this.#proven.delete(link);
    this.#unproven.delete(link);
  }

  #recordViolation(peer: NodeId, reason: string): void {
    const quarantinedMs = this.#violations.record(peer, performance.now());
    const text = `${peer} broke the protocol: ${reason}`;
    if (quarantinedMs > 0) this.#log('alarm', `quarantined for ${Math.ceil(quarantinedMs / 60_000)} min: ${text}`);
    else this.#log('links', text);
  }

  #reportSilentPeers(): void {
    this.#silenceTimer = undefined;
    const now = performance.now();
    for (const [peer, link] of this.#up) {
      if (link.awaitsAnswer) this.onAwaitingAnswer();
      const silentMs = link.silentMs(now);
      if (silentMs >= REDIAL_AFTER_SILENCE_MS) this.#redial(link.peer!);
      if (silentMs >= PROBE_AFTER_SILENCE_MS) this.#ports.onQuiet(peer);
    }
  }

  /** Opens a second link beside a silent one. The core does not learn of a failure, because the old link may still recover. */
  #redial({ id, url }: LinkPeer): void {
    if (this.#stopped || [...this.#dialled.values()].some(({ wanted }) => wanted === id)) return;
    this.#openTo(id, url);
  }

  #checkKeepAlives(): void {
    for (const link of this.#up.values()) {
      link.missedKeepAlives++;
      if (link.missedKeepAlives > MISSED_KEEP_ALIVES_MAX) link.terminate();
      else link.meter.ping();
    }
    const now = performance.now();
    for (const [peer, until] of this.#doubtedUntil) if (until <= now) this.#doubtedUntil.delete(peer);
    for (const [peer, backoff] of this.#backoff) {
      if (backoff.retryAt + BACKOFF_MEMORY_MS < now) this.#backoff.delete(peer);
    }
  }
}

/**
 * Masks prevent a web page from choosing the bytes that a proxy sees, which does not matter between nodes. A mask of zeros,
 * which ws skips on both sides, saves 3.8 of 6.3 µs of CPU time per kB, because ws masks byte by byte in JavaScript.
 */
function noMask(mask: Buffer): void {
  mask.fill(0);
}

function pinnedLookup(ip: string): LookupFunction {
  const family = ip.includes(':') ? 6 : 4;
  return (_host, options, done) => {
    if (options.all) done(null, [{ address: ip, family }]);
    else done(null, ip, family);
  };
}
