/**
 * The one view of the cluster's health. A part that has to know whether this node can serve, whether entries may be
 * missing, whether another node may be writing, or whether a request may be outdated asks here. The class has no state
 * of its own: it combines the table, the links and the lease. test/core/log/health.medium.test.ts has a table of situations
 * with the answer to each question.
 *
 * The lease (replication/lease.ts) is the time for which this node may act as an owner. No leader grants it: answers
 * from peers renew it. Without answers it first *lapses*, and requests wait. Later it is *lost*, and they fail. A
 * request that has waited through such a loss is *stale*, even once the lease is back.
 */
import { HalodError } from '../../base/errors.js';
import type { NodeId, Slot } from '../../wire/ids.js';
import type { ClaimDoubt } from '../cluster/absent-members.js';
import type { ChannelsOptions } from './options.js';
import type { PeerFacts } from './ports.js';
import type { Copies } from './replication/copies.js';
import type { Lease } from './replication/lease.js';
import type { SlotLog } from './storage/log.js';

/** As long as a failed node stays a member unless it is forgotten. */
const FORGOTTEN_SIDE_MS = 15 * 60_000;

/**
 * A node counts as cut off once it has tried for this long to regain its lease. A node that has merely stalled regains
 * it within a few round trips.
 */
const CUT_OFF_AFTER_MS = 2_000;
/** See `shouldLeaveBalancer`. */
const OUT_OF_BALANCER_MS_MAX = 60_000;

const CUT_OFF = new HalodError('unavailable', 'this node is cut off from the other nodes of its cluster');
const STALLING = new HalodError('unavailable', 'this node keeps stalling');
const SLOW_DISK = new HalodError('unavailable', 'the disk of this node is too slow');
const TOO_FEW_NODES = new HalodError('copies', 'too few nodes are up to store messages');

export const TOO_FEW_NODES_ADVICE =
  'start another node, remove nodes that will never return with halod forget, or restart this one with --when-short accept (in createNode: whenShort)';

export class ClusterHealth {
  /** Says whether this node itself is in touch with the cluster. */
  readonly lease: Pick<
    Lease,
    | 'isValid'
    | 'isHeld'
    | 'isLost'
    | 'isStale'
    | 'followsStall'
    | 'unnoticedWaitMsMax'
    | 'lapsedAt'
    | 'unconfirmedMs'
    | 'isWithdrawn'
    | 'isWithdrawnForDisk'
  >;
  readonly #options: ChannelsOptions;
  /** Knows the tables and the peers. The configured number of copies is `#options.copies`. */
  readonly #copies: Copies;
  readonly #peers: PeerFacts;

  constructor(options: ChannelsOptions, copies: Copies, lease: ClusterHealth['lease'], peers: PeerFacts) {
    this.#options = options;
    this.#copies = copies;
    this.lease = lease;
    this.#peers = peers;
  }

  // can this node serve? The errors say why not, and are meant for clients

  /** This node reaches too few others to store or to read anything, or has withdrawn from them. */
  get isCutOff(): boolean {
    return this.lease.unconfirmedMs >= CUT_OFF_AFTER_MS || this.lease.isWithdrawn;
  }

  /**
   * The reason why no channel gets new messages on this node; null if there is no outage. Unless it `isCutOff`, the
   * node still answers reads.
   */
  get outage(): HalodError | null {
    if (this.lease.isWithdrawnForDisk) return SLOW_DISK;
    if (this.isCutOff) return this.lease.isWithdrawn ? STALLING : CUT_OFF;
    return this.#copies.refusesPublishes ? TOO_FEW_NODES : null;
  }

  /** Members that keep their slots although this node cannot reach them. A third node relays publishes to them, but not feeds. */
  get unreachableMembers(): ReadonlySet<NodeId> {
    return this.#peers.unreachableMembers();
  }

  /**
   * Returns an error if there is no point in waiting for `owner`, which may be this node. During the first seconds of a
   * fault it still returns null.
   */
  whyCannotReach(owner: NodeId): HalodError | null {
    if (this.isCutOff) return this.outage;
    // without a lease, it is not clear yet whether the owner or this node is cut off
    if (!this.lease.isHeld || !this.unreachableMembers.has(owner)) return null;
    return new HalodError('unavailable', `this node cannot reach the node that owns a subscribed channel: ${owner}`);
  }

  whyCannotRead(channel: string): HalodError | null {
    const { table, self } = this.#copies;
    return this.whyCannotReach(table?.ownerOf(table.slotOf(channel)) ?? self.id);
  }

  /**
   * Whether this node is cut off from nodes that may be serving without it. A fault that isolates every node looks the
   * same from here. The result is therefore true only for a limited time, so that the load balancer is not left without
   * nodes forever.
   */
  get shouldLeaveBalancer(): boolean {
    // a node only withdraws if others can serve, so this needs no time limit
    if (this.lease.isWithdrawn) return true;
    if (!this.isCutOff || this.lease.unconfirmedMs >= OUT_OF_BALANCER_MS_MAX) return false;
    const mayRun = this.#silentMembers().filter((id) => !this.#peers.isRefusing(id) && !this.#peers.isReplaced(id));
    return mayRun.length >= this.#copies.requiredHolders;
  }

  // may entries be missing?

  /**
   * The failed members that are not retired. A member is retired once it has been replaced and its entries have enough
   * copies again.
   */
  get awaitedMembers(): NodeId[] {
    return this.#withoutRetired(this.#copies.failedMembers);
  }

  /** A new node has the failed member's address, or had it when the member was retired. */
  isReplaced(id: NodeId): boolean {
    return this.#peers.isReplaced(id) || this.#peers.repairs().isRetired(id);
  }

  #withoutRetired(ids: readonly NodeId[]): NodeId[] {
    return ids.filter((id) => !this.#peers.repairs().isRetired(id));
  }

  /**
   * Whether each owner has all acknowledged entries of its slots by now. That needs fewer than `acks` nodes down, so
   * that each entry is still on a live node. The table and the links must also have been stable for `lostLogSearchMs`,
   * which gives the entries time to reach their owners.
   *
   * With `acks` 1, messages may be lost with their node anyway, so failed members do not matter, and a tenth of the
   * wait is enough.
   */
  hasAllEntries(now: number): boolean {
    const { acks, lostLogSearchMs } = this.#options;
    const stableMs = acks === 1 ? lostLogSearchMs / 10 : lostLogSearchMs;
    if (this.#copies.table === null || !this.#isStableFor(stableMs, now)) return false;
    return acks === 1 || (this.awaitedMembers.length < acks && !this.mayBeSplit);
  }

  /**
   * Whether so many nodes are down that an acknowledged entry may exist only on them, for example while the whole
   * cluster restarts. A single failure never counts, even with `acks` 1, which accepts that a node's last messages may
   * be lost with it.
   */
  get mayLackEntries(): boolean {
    const down = this.#presentAndNextMembers();
    for (const { id, live } of this.#copies.table?.members ?? []) if (live) down.delete(id);
    return this.#withoutRetired([...down]).length >= Math.max(2, this.#options.acks);
  }

  /** Whether this node has its lease, awaits no failed member, and has a link to each live one. */
  isLinkedToAll(now: number): boolean {
    if (this.#copies.table === null || !this.lease.isValid(now)) return false;
    if (this.awaitedMembers.length > 0 || this.mayLackEntries) return false;
    return this.#copies.livePeers().every(({ isUp }) => isUp);
  }

  /** Whether each committed entry should be on one of these nodes, because the others are too few to commit. */
  includesHolder(nodes: readonly NodeId[]): boolean {
    const { acks, whenShort } = this.#options;
    const known = this.#withoutRetired([...this.#presentAndNextMembers(), ...this.#copies.expectedBack]);
    // The fewest nodes that may have committed an entry. `whenShort` can let one node commit alone: always with
    // `accept`, and by default in a cluster of one or two. `requiredHolders` would only say what a commit needs now.
    const holdersMin = whenShort === 'accept' || known.length <= 2 ? 1 : acks;
    return nodes.length >= acks && known.filter((id) => !nodes.includes(id)).length < holdersMin;
  }

  /** Every member that is down has been replaced by a new node, so entries that only those members held will not come back. */
  get expectsNoReturn(): boolean {
    const isAnswering = (id: NodeId): boolean =>
      id === this.#copies.self.id || (this.#copies.isLive(id) && !this.#peers.isSuspected(id));
    return [...this.#presentAndNextMembers()].every((id) => isAnswering(id) || this.isReplaced(id));
  }

  /**
   * Whether all nodes that held the slot have failed, so that its history may be lost. `logs` are logs of the slot that
   * this node holds. If a failed node wrote one of them, some of the history is here, so the result is false.
   */
  hasLostHolders(slot: Slot, logs: readonly SlotLog[] = []): boolean {
    const { copies } = this.#options;
    const failed = new Set(this.#copies.failedMembers);
    if (failed.size < copies || logs.some(({ writer }) => writer !== null && failed.has(writer.node))) return false;
    // while a whole cluster restarts, only the next table has all its members, and so names the former holders
    const orders = [this.#copies.table?.orderOf(slot), this.#copies.nextTable?.orderOf(slot)];
    // an outlived member failed earlier and its entries were copied again, so the next node in the order became a
    // holder instead
    const wasHolder = (id: NodeId): boolean => !this.#peers.repairs().isOutlived(id);
    return orders.some((order) =>
      order
        ?.filter(wasHolder)
        .slice(0, copies)
        .every((id) => failed.has(id)),
    );
  }

  /** With `copies` 1: whether the slot's only holder has failed, so that waiting for its entries is useless. */
  hasLostOnlyHolder(slot: Slot): boolean {
    return this.#options.copies === 1 && this.hasLostHolders(slot);
  }

  /** The next table (the one after pending joins and drains) also lists the members that are coming back, as long as they answer. */
  #presentAndNextMembers(): Set<NodeId> {
    const { table, nextTable, absentJoiners } = this.#copies;
    const listed = [...(table?.members ?? []), ...(nextTable?.members ?? [])].map(({ id }) => id);
    return new Set([...listed, ...absentJoiners]);
  }

  // may the other side of a partition be committing?

  /** The failed members are enough to commit entries, and they may still be running. */
  get mayBeSplit(): boolean {
    return this.#mayCommitAlone(this.awaitedMembers, this.#copies.requiredHolders);
  }

  /**
   * The part of a slot's copies that this side of a possible partition can store; 1 if it can store all. Its nodes have to
   * leave the rest of a group's share to the other side, whose jobs they get afterwards.
   */
  get shareOfSide(): number {
    if (!this.mayBeSplit) return 1;
    const members = this.#copies.table?.members ?? [];
    const live = members.filter((member) => member.live).length;
    return Math.min(1, live / Math.min(this.#options.copies, members.length));
  }

  /** Like `mayBeSplit`, but suspected members and absent joiners count too, because the other side may already have declared this side failed. */
  get mayBeSplitting(): boolean {
    return this.#mayCommitAlone(this.#silentMembers(), Math.max(2, this.#options.acks));
  }

  /** Enough nodes to commit entries were forgotten lately, and do not refuse connections. They may have been killed. */
  mayHaveForgottenSide(now: number): boolean {
    const recent = [...this.#copies.missingSince].flatMap(([id, since]) => (now - since < FORGOTTEN_SIDE_MS ? id : []));
    return this.#mayCommitAlone(recent, Math.max(2, this.#options.acks));
  }

  /** Like `mayHaveForgottenSide`, but a deploy has forgotten the nodes without any sign that they have ended. */
  mayBeSplitByDeploy(now: number): boolean {
    const silent = this.#peers.forgottenSilentSince?.(now - FORGOTTEN_SIDE_MS) ?? [];
    return this.#mayCommitAlone(silent, Math.max(2, this.#options.acks));
  }

  /** Whether absent nodes may have given a key away that is free here. */
  claimDoubt(now: number): ClaimDoubt {
    return this.#peers.claimDoubt?.(now) ?? 'none';
  }

  #silentMembers(): NodeId[] {
    const silent = (this.#copies.table?.members ?? []).filter(({ id, live }) => !live || this.#peers.isSuspected(id));
    return this.#withoutRetired([...silent.map(({ id }) => id), ...this.#copies.absentJoiners]);
  }

  #mayCommitAlone(nodes: readonly NodeId[], needed: number): boolean {
    // a node that refuses connections is not running
    return nodes.length >= needed && !nodes.every((id) => this.#peers.isRefusing(id));
  }

  // has the cluster been free of faults?

  /** No member is down, no failed former member is still expected back, and neither the table nor a link has changed for `ms`. */
  isWholeFor(ms: number, now: number): boolean {
    if (this.#copies.failedMembers.length > 0 || !this.#isStableFor(ms, now)) return false;
    // A failed node may return with old values even after it was dropped from the members. Removed keys are remembered
    // for `removedKeyTtlMs` to outrank such values, so the node is expected back for just as long.
    return [...this.#copies.missingSince.values()].every((since) => now - since >= this.#options.removedKeyTtlMs);
  }

  /**
   * Like `isWholeFor`, but a failed former member counts only for `awaitedMs`, and not at all if a deploy or
   * `halod forget` has removed it. It may still be running.
   */
  awaitsNoNodeFor(ms: number, awaitedMs: number, now: number): boolean {
    const { failedMembers, expectedBack, missingSince } = this.#copies;
    if (failedMembers.length > 0 || !this.#isStableFor(ms, now)) return false;
    return expectedBack.every((id) => now - missingSince.get(id)! >= awaitedMs);
  }

  /** Within this time a node has stalled, failed, been unreachable or come back, which may have kept its users from connecting. */
  hadFaultWithin(ms: number, now: number): boolean {
    return this.lease.lapsedAt > now - ms || this.#peers.hadFaultSince(now - ms);
  }

  #isStableFor(ms: number, now: number): boolean {
    return now - this.#copies.changedAt >= ms && this.#copies.livePeers().every(({ isUp }) => isUp);
  }

  // may a request be outdated? After a stall or a partition, its caller may have given up, and written newer data at another node

  /** For a request that this node read from a client or an app at `readAt`. */
  mayBeOutdated(readAt: number, now: number): boolean {
    return this.lease.isStale(readAt, now) || this.lease.isLost(now);
  }

  /** For a request that arrives from this peer now. */
  mayBeOutdatedFrom(peer: NodeId, now: number): boolean {
    return this.lease.isLost(now) || this.#peers.mayHaveOldFrames(peer, now);
  }
}
