/**
 * The zones other than this node's own, as far as commits depend on them. While a node in one of them can be reached, an entry is
 * committed only once such a node holds it. While none can, the entry must be on this node's disk instead
 * (docs/design/channels.md).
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
  /** Invariant: after `update`, a subset of `#members`. */
  #reachable = new Set<NodeId>();
  /** The live members without a link to this node, and since when. */
  #unlinkedSince = new Map<NodeId, number>();
  /** The next table has members in other zones. A restarted node is only in that table until it has joined. */
  #areExpected = false;

  constructor(options: Pick<ChannelsOptions, 'acks' | 'leaseMs'>) {
    this.#options = options;
  }

  /** Whether commits wait for another zone. */
  get areRequired(): boolean {
    return this.#reachable.size > 0;
  }

  /** There are members in other zones, but none can be reached. */
  get areLost(): boolean {
    return this.#members.size > 0 && this.#reachable.size === 0;
  }

  /** The cluster has other zones, but commits cannot wait for them, because they are lost or still joining. */
  get areMissing(): boolean {
    return !this.areRequired && (this.#members.size > 0 || this.#areExpected);
  }

  /** Whether the node is in another zone, and can be reached. */
  reaches(id: NodeId): boolean {
    return this.#reachable.has(id);
  }

  /** Call `update` next. */
  adopt(table: Table, self: NodeId): void {
    this.#members = this.#membersIn(table, self);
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
    if (this.#members.size + before.size === 0) return false;
    const live = [...this.#members].filter((id) => peers.get(id)?.isLive);
    const unlinked = live.filter((id) => !peers.get(id)!.isUp);
    this.#unlinkedSince = new Map(unlinked.map((id) => [id, this.#unlinkedSince.get(id) ?? now]));
    const reachable = live.filter((id) => now - (this.#unlinkedSince.get(id) ?? now) < this.#options.leaseMs);
    this.#reachable = new Set(reachable);
    return reachable.length !== before.size || reachable.some((id) => !before.has(id));
  }

  /** The last entry of the log that another zone holds; the log's end if commits wait for none. */
  heldUpTo(log: SlotLog): number {
    return this.areRequired ? log.heldByOneOf(this.#members) : log.end;
  }

  /** Like `heldUpTo`, but the log's writer counts as a holder of all its entries, even if it has failed since. */
  committableUpTo(log: SlotLog): number {
    if (!this.areRequired) return log.end;
    return log.writer !== null && this.#members.has(log.writer.node) ? log.end : this.heldUpTo(log);
  }
}
