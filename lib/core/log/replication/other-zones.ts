/**
 * The zones other than this node's own, as far as commits depend on them. While a node in one of them can be reached, an entry is
 * committed only once such a node holds it. While none can, the entry must be on this node's disk instead
 * (docs/design/channels.md). During a deploy, commits wait for each other deployment in the same way, but never for the disk.
 */
import type { NodeId } from '../../../wire/ids.js';
import type { Table } from '../../cluster/table/table.js';
import type { ChannelsOptions } from '../options.js';
import type { SlotLog } from '../storage/log.js';
import type { Peer } from './peer.js';

export class OtherZones {
  readonly #options: Pick<ChannelsOptions, 'acks' | 'leaseMs'>;
  /** The members in other zones, live or not. Empty with `acks` 1, where a commit waits for no other node. */
  #members = new Set<NodeId>();
  /** Sets of nodes that may survive without this one: `#members`, and each other deployment. None is empty. */
  #domains: readonly ReadonlySet<NodeId>[] = [];
  /** Invariant: after `update`, a subset of the nodes in `#domains`. */
  #reachable = new Set<NodeId>();
  #required: readonly ReadonlySet<NodeId>[] = [];
  #reachesZone = false;
  /** The live members without a link to this node, and since when. */
  #unlinkedSince = new Map<NodeId, number>();
  /** The next table has members in other zones. A restarted node is only in that table until it has joined. */
  #areExpected = false;

  constructor(options: Pick<ChannelsOptions, 'acks' | 'leaseMs'>) {
    this.#options = options;
  }

  /** The sets of nodes in each of which an entry needs a copy. Each has a node that can be reached. */
  get required(): readonly ReadonlySet<NodeId>[] {
    return this.#required;
  }

  /** Whether commits wait for another zone or deployment. */
  get areRequired(): boolean {
    return this.#required.length > 0;
  }

  /** There are members in other zones, but none can be reached. */
  get areLost(): boolean {
    return this.#members.size > 0 && !this.#reachesZone;
  }

  /** The cluster has other zones, but commits cannot wait for them, because they are lost or still joining. */
  get areMissing(): boolean {
    return !this.#reachesZone && (this.#members.size > 0 || this.#areExpected);
  }

  /** Whether the node is in this one of the `required` sets, and can be reached. */
  reaches(id: NodeId, domain: ReadonlySet<NodeId>): boolean {
    return this.#reachable.has(id) && domain.has(id);
  }

  /** Whether a copy on this node is enough for all `required` sets. */
  suffices(id: NodeId): boolean {
    for (const domain of this.#required) if (!this.reaches(id, domain)) return false;
    return true;
  }

  /** Call `update` next. */
  adopt(table: Table, self: NodeId): void {
    this.#members = this.#membersIn(table, self);
    const deployments = table.deployments.filter((ids) => !ids.has(self));
    this.#domains = [this.#members, ...deployments].filter(({ size }) => size > 0);
  }

  adoptNext(next: Table | null, self: NodeId): void {
    this.#areExpected = next !== null && this.#membersIn(next, self).size > 0;
  }

  #membersIn({ members }: Table, self: NodeId): Set<NodeId> {
    const own = members.find(({ id }) => id === self)?.zone;
    const others = own === undefined || this.#options.acks === 1 ? [] : members.filter(({ zone }) => zone !== own);
    return new Set(others.map(({ id }) => id));
  }

  /**
   * Finds the members that can be reached, and returns whether they have changed. A member that only other nodes reach is never
   * declared failed, so it also counts as unreachable once its link has been down for a lease.
   */
  update(peers: ReadonlyMap<NodeId, Peer>, now: number): boolean {
    const before = this.#reachable;
    if (this.#domains.length + before.size === 0) return false;
    const live = [...new Set(this.#domains.flatMap((ids) => [...ids]))].filter((id) => peers.get(id)?.isLive);
    const unlinked = live.filter((id) => !peers.get(id)!.isUp);
    this.#unlinkedSince = new Map(unlinked.map((id) => [id, this.#unlinkedSince.get(id) ?? now]));
    const reachable = live.filter((id) => now - (this.#unlinkedSince.get(id) ?? now) < this.#options.leaseMs);
    this.#reachable = new Set(reachable);
    this.#required = this.#domains.filter((ids) => reachable.some((id) => ids.has(id)));
    this.#reachesZone = this.#required.includes(this.#members);
    return reachable.length !== before.size || reachable.some((id) => !before.has(id));
  }

  /** The last entry of the log that each `required` set holds; the log's end if there is none. */
  heldUpTo(log: SlotLog): number {
    let upTo = log.end;
    for (const ids of this.#required) upTo = Math.min(upTo, log.heldByOneOf(ids));
    return upTo;
  }

  /** Like `heldUpTo`, but the log's writer counts as a holder of all its entries, even if it has failed since. */
  committableUpTo(log: SlotLog): number {
    let upTo = log.end;
    for (const ids of this.#required)
      if (log.writer === null || !ids.has(log.writer.node)) upTo = Math.min(upTo, log.heldByOneOf(ids));
    return upTo;
  }
}
