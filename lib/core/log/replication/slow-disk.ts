/**
 * Decides when a node that is blocked by its disk withdraws from its cluster, like one that keeps stalling
 * (repeated-stalls.ts). Such a node answers too often to be suspected reliably, and cannot tell whether its peers are
 * slow too. It therefore asks them to cover for it, and stays withdrawn only while they keep agreeing.
 */

import type { NodeId } from '../../../wire/ids.js';
import { WIRE_WITH_COVER } from '../../../wire/peer/handshake.js';
import type { ClusterHealth } from '../health.js';
import type { ChannelsOptions } from '../options.js';
import type { ChannelsPorts, DiskPace } from '../ports.js';
import type { Copies } from './copies.js';
import type { Peer } from './peer.js';

const ROUNDS_PER_LEASE = 6;
/**
 * A grant lasts for a number of rounds, so that it does not expire while this node is blocked. Peers close their links
 * when they declare this node failed, and reopening one may take more than one handshake's timeout.
 */
const GRANT_ROUNDS = { linked: 8, unlinked: 32 } as const;

type SlowDiskPorts = Pick<ChannelsPorts, 'journal' | 'send' | 'incarnation'> & {
  health(): Pick<ClusterHealth, 'awaitedMembers' | 'outage' | 'unreachableMembers'>;
};

export class SlowDisk {
  readonly #options: ChannelsOptions;
  readonly #copies: Copies;
  readonly #ports: SlowDiskPorts;
  /** The peers that cover for this node, and the share of each grant's lifetime that is left. */
  readonly #grants = new Map<NodeId, number>();
  #nextRoundAt = 0;
  #isWithdrawn = false;

  constructor(options: ChannelsOptions, copies: Copies, ports: SlowDiskPorts) {
    this.#options = options;
    this.#copies = copies;
    this.#ports = ports;
  }

  get isWithdrawn(): boolean {
    return this.#isWithdrawn;
  }

  get #pace(): DiskPace {
    return this.#ports.journal?.pace ?? 'quick';
  }

  get #needsCover(): boolean {
    return this.#options.mayWithdraw && (this.#isWithdrawn ? this.#pace !== 'quick' : this.#pace === 'blocking');
  }

  /** Only the lease calls this, because it must lapse at the same moment. */
  update(isWithdrawnForStalls: boolean): void {
    const needsCover = this.#needsCover;
    // Very slow writes are stalls too, which end as soon as the peers have closed their links. The node would return
    // before it could ask them, so it assumes one grant from each.
    if (needsCover && isWithdrawnForStalls && !this.#isWithdrawn)
      for (const { id } of this.#copies.livePeers()) this.onGrant(id);
    const isWithdrawn = needsCover && this.#isCovered();
    // the next request announces the withdrawal
    if (isWithdrawn && !this.#isWithdrawn) this.#nextRoundAt = 0;
    this.#isWithdrawn = isWithdrawn;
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
  ask({ id, isUp, wire }: Peer): void {
    if (!this.#needsCover || !isUp || wire < WIRE_WITH_COVER) return;
    const withdrawnIn = this.#isWithdrawn ? this.#ports.incarnation?.() : undefined;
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
  #isCovered(): boolean {
    const copies = this.#copies;
    if (!copies.isMember || copies.witnessesNeeded === 0) return false;
    const live = copies.table!.members.filter(({ live }) => live);
    const covering = live.filter(({ id }) => this.#grants.has(id)).length;
    const away = live.length - covering + this.#ports.health().awaitedMembers.length;
    return covering >= copies.requiredHolders && away < this.#options.acks;
  }
}
