/**
 * Decides when a node withdraws from its cluster. A node that keeps stalling, or is blocked by its disk, answers often
 * enough to refute suspicions, but cannot serve, so it would keep its slots forever. While it is withdrawn, it neither
 * renews its lease nor answers probes and claims, so its peers take over.
 *
 * The peers may have the same trouble, so the node needs evidence that they work. For stalls, the evidence is that they
 * have suspected it. A node with a slow disk is not suspected reliably, so it asks them to cover for it.
 */

import type { NodeId } from '../../../wire/ids.js';
import { WAITING_REQUESTS_MS } from '../../cluster/peer-network.js';
import type { ChannelsOptions } from '../options.js';
import type { ChannelsPorts, DiskPace } from '../ports.js';
import type { Copies } from './copies.js';
import type { Peer } from './peer.js';

/** A node that runs for this long after a stall gets to serve the retries of the requests that it has refused. */
const STEADY_MS = WAITING_REQUESTS_MS + 100;
/** In a large cluster, only a few nodes report a suspicion, so this many stand for all. */
const REPORTERS_MAX = 3;
const ROUNDS_PER_LEASE = 6;
/**
 * A grant lasts for a number of rounds, so that it does not expire while this node is blocked. Peers close their links
 * when they declare this node failed, and reopening one may take more than one handshake's timeout.
 */
const GRANT_ROUNDS = { linked: 8, unlinked: 32 } as const;

type WithdrawalPorts = Pick<ChannelsPorts, 'journal' | 'send' | 'incarnation' | 'timers'> & {
  health(): {
    readonly awaitedMembers: readonly NodeId[];
    readonly unreachableMembers: Iterable<NodeId>;
    readonly outage: Error | null;
  };
};

export class Withdrawal {
  readonly #options: ChannelsOptions;
  readonly #copies: Copies;
  readonly #ports: WithdrawalPorts;
  /** The peers that have suspected this node since it last ran steadily. Peers that stall along with it suspect nothing. */
  readonly #reporters = new Set<NodeId>();
  /** A stall that `update` has yet to handle. It is `repeated` if the node had not run steadily before it. */
  #newStall: 'single' | 'repeated' | null = null;
  #steadyAt = Number.NEGATIVE_INFINITY;
  #isForStalls = false;
  /** The peers that cover for this node, and the share of each grant's lifetime that is left. */
  readonly #grants = new Map<NodeId, number>();
  #nextRoundAt = 0;
  #isForDisk = false;

  constructor(options: ChannelsOptions, copies: Copies, ports: WithdrawalPorts) {
    this.#options = options;
    this.#copies = copies;
    this.#ports = ports;
    ports.timers.stalls.watch(options.leaseMs / 2, (now, beganAt) => {
      this.#newStall = beganAt < this.#steadyAt ? 'repeated' : 'single';
      this.#steadyAt = now + STEADY_MS;
    });
  }

  /** Why this node is withdrawn, or null if it is not. */
  get reason(): 'disk' | 'stalls' | null {
    if (this.#isForDisk) return 'disk';
    return this.#isForStalls ? 'stalls' : null;
  }

  /** When a withdrawal for stalls ends, unless the node stalls again. */
  get steadyAt(): number | null {
    return this.#isForStalls ? this.#steadyAt : null;
  }

  get #pace(): DiskPace {
    return this.#ports.journal?.pace ?? 'quick';
  }

  get #needsCover(): boolean {
    return this.#options.mayWithdraw && (this.#isForDisk ? this.#pace !== 'quick' : this.#pace === 'blocking');
  }

  /** Only the lease calls this, because it must lapse at the same moment. */
  update(now: number, hasLease: boolean): void {
    this.#checkStalls(now, hasLease);
    this.#checkDisk();
  }

  onSuspectedBy(reporters: readonly NodeId[]): void {
    for (const id of reporters) if (this.#copies.isLive(id)) this.#reporters.add(id);
  }

  /** Stalls never withdraw a node that has a lease, because it must not be declared failed in that time. */
  #checkStalls(now: number, hasLease: boolean): void {
    if (this.#newStall !== null) {
      const reporters = [...this.#reporters].filter((id) => this.#copies.isLive(id));
      const isWorking = (peer: NodeId): boolean => reporters.length >= REPORTERS_MAX || reporters.includes(peer);
      this.#isForStalls = !hasLease && this.#newStall === 'repeated' && this.#canOthersTakeOver(isWorking);
      this.#newStall = null;
    } else if (now >= this.#steadyAt && this.#reporters.size > 0) {
      this.#isForStalls = false;
      this.#reporters.clear();
    }
  }

  #checkDisk(): void {
    const needsCover = this.#needsCover;
    // Very slow writes are stalls too, which end as soon as the peers have closed their links. The node would return
    // before it could ask them, so it assumes one grant from each.
    if (needsCover && this.#isForStalls && !this.#isForDisk)
      for (const { id } of this.#copies.livePeers()) this.onGrant(id);
    const isWithdrawn = needsCover && this.#canOthersTakeOver((peer) => this.#grants.has(peer));
    // the next request announces the withdrawal
    if (isWithdrawn && !this.#isForDisk) this.#nextRoundAt = 0;
    this.#isForDisk = isWithdrawn;
    if (!needsCover && this.#grants.size > 0) this.#grants.clear();
  }

  askIfDue(now: number): void {
    if (!this.#needsCover || now < this.#nextRoundAt) return;
    this.#nextRoundAt = now + this.#options.leaseMs / ROUNDS_PER_LEASE;
    for (const peer of this.#copies.livePeers()) {
      const left = (this.#grants.get(peer.id) ?? 0) - 1 / GRANT_ROUNDS[peer.isUp ? 'linked' : 'unlinked'];
      if (left < 0) this.#grants.delete(peer.id);
      else this.#grants.set(peer.id, left);
      this.ask(peer);
    }
  }

  /** Also call it for a new link, whose greeting may revive this node with a refutation from before its withdrawal. */
  ask({ id, isUp }: Peer): void {
    if (!this.#needsCover || !isUp) return;
    const withdrawnIn = this.#isForDisk ? this.#ports.incarnation?.() : undefined;
    // not through the peer's queue, where it would wait for an fsync
    this.#ports.send(id, { type: 'cover-ask', ...(withdrawnIn !== undefined && { withdrawnIn }) });
  }

  onAsk(from: NodeId): void {
    const { outage, unreachableMembers } = this.#ports.health();
    const canServe = outage === null && [...unreachableMembers].every((id) => id === from);
    if (canServe && this.#pace === 'quick') this.#ports.send(from, { type: 'cover-grant' });
  }

  onGrant(from: NodeId): void {
    this.#grants.set(from, 1);
  }

  /** The others must be able to commit, and must have all acknowledged entries, so fewer than `acks` nodes may be away. */
  #canOthersTakeOver(isWorking: (peer: NodeId) => boolean): boolean {
    const copies = this.#copies;
    if (!this.#options.mayWithdraw || !copies.isMember || copies.witnessesNeeded === 0) return false;
    const live = copies.table!.members.filter(({ live }) => live);
    const working = live.filter(({ id }) => id !== copies.self.id && isWorking(id)).length;
    const away = live.length - working + this.#ports.health().awaitedMembers.length;
    return working >= copies.requiredHolders && away < this.#options.acks;
  }
}
