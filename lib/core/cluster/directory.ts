/** Looks up the owner and the copies of a channel, the home of a user, and the nodes of the cluster. */
import type { NodeId } from '../../wire/ids.js';
import type { ChannelLocation, ClusterInfo } from './cluster-info.js';
import { deploymentOf, releaseOf } from './membership/deployment-label.js';
import type { Membership } from './membership/membership.js';
import { isLive, type Member } from './membership/types.js';
import type { PeerNetwork } from './peer-network.js';
import type { Placement } from './placement.js';

export interface Home {
  readonly self: boolean;
  readonly id: NodeId;
  readonly url: string;
}

/** Settings of the cluster, and current figures of this node. */
interface OwnFigures extends Omit<ClusterInfo, 'iteration' | 'slots' | 'self' | 'nodes' | 'owners'> {
  readonly connections: number;
}

export class Directory {
  readonly #membership: Membership;
  readonly #placement: Placement;
  readonly #network: PeerNetwork;

  constructor(membership: Membership, placement: Placement, network: PeerNetwork) {
    this.#membership = membership;
    this.#placement = placement;
    this.#network = network;
  }

  /** All members that have not failed or left, including this node. */
  liveNodes(): NodeId[] {
    const live = this.#membership.members().filter(isLive);
    return live.map(({ id }) => id);
  }

  /** `liveNodes` without this node. */
  livePeers(): NodeId[] {
    return this.liveNodes().filter((id) => id !== this.#membership.self.id);
  }

  /** `liveNodes` without those that are leaving. */
  stayingNodes(): NodeId[] {
    // uses the record, because the member's `state` is `suspect` while a draining node is suspected
    return this.liveNodes().filter((id) => this.#membership.get(id)?.record.state !== 'draining');
  }

  /** Other nodes that have joined, are not leaving, and are not suspected. */
  alivePeers(): Member[] {
    const { self } = this.#membership;
    return this.#membership.members().filter((m) => m.id !== self.id && m.state === 'alive');
  }

  /** `alivePeers` without those to which the link is broken. */
  reachablePeers(): Member[] {
    return this.alivePeers().filter(({ id }) => !this.#network.isUnreachable(id));
  }

  /** The node that owns the channel once draining nodes have left, or this node if clients cannot be sent there. */
  homeOf(channel: string): Home {
    const { self } = this.#membership;
    const { homeTable } = this.#placement;
    const owner = homeTable.ownerOf(homeTable.slotOf(channel));
    const member = owner === undefined || owner === self.id ? undefined : this.#membership.get(owner);
    // do not redirect clients to a node that may be gone
    if (member === undefined || member.state !== 'alive' || this.#network.isUnreachable(member.id)) {
      return { self: true, id: self.id, url: self.url };
    }
    return { self: false, id: member.id, url: member.record.url };
  }

  /** Where a client goes if this node fails: to the holders of its home channel, or to any peers if it has none (''). */
  fallbackUrls(channel: string, copies: number): string[] {
    const urlOf = ({ record }: Member): string => record.url;
    if (channel === '') return this.alivePeers().slice(0, copies).map(urlOf);
    const { homeTable } = this.#placement;
    const others = homeTable.holdersOf(homeTable.slotOf(channel)).filter((id) => id !== this.#membership.self.id);
    const members = others.flatMap((id) => this.#membership.get(id) ?? []);
    return members.filter(({ state }) => state === 'alive').map(urlOf);
  }

  /** The channel's possible next owners: its copies, and its owner after the pending joins and leaves. */
  successorsOf(channel: string): NodeId[] {
    const { table, nextTable } = this.#placement;
    const slot = table.slotOf(channel);
    const [owner, ...copies] = table.holdersOf(slot);
    const successors = [...copies, nextTable?.ownerOf(slot)].filter((id) => id !== undefined && id !== owner);
    return [...new Set(successors as NodeId[])];
  }

  locate(channel: string): ChannelLocation {
    const { table } = this.#placement;
    const { self } = this.#membership;
    const slot = table.slotOf(channel);
    const holders = table.holdersOf(slot).map((id) => ({ id, url: this.#membership.get(id)?.record.url ?? '' }));
    const [owner = { id: self.id, url: self.url }, ...copies] = holders;
    return { channel, slot, iteration: table.iteration, owner, copies };
  }

  cluster({ connections, ...figures }: OwnFigures, isReplaced: (id: NodeId) => boolean): ClusterInfo {
    const { table } = this.#placement;
    const { self } = this.#membership;
    const members = this.#membership.members();
    const indexById = new Map(members.map((m, i) => [m.id, i]));
    // the table has its own list of members, so its indices are not those of `nodes`
    const nodeIndices = table.members.map((m) => indexById.get(m.id) ?? -1);
    const owners = new Array<number>(table.owners.length);
    for (let slot = 0; slot < owners.length; slot++) owners[slot] = nodeIndices[table.owners[slot]!] ?? -1;
    const cappedWeights = new Map(table.members.map((m) => [m.id, m.weight]));
    const slotCounts = new Array<number>(members.length).fill(0);
    for (const index of owners) if (index >= 0) slotCounts[index]!++;
    return {
      ...figures,
      iteration: table.iteration,
      slots: owners.length,
      self: self.id,
      nodes: members.map(({ id, state, record }, i) => ({
        id,
        generation: record.generation,
        boot: record.generation,
        url: record.url,
        state,
        weight: cappedWeights.get(id) ?? record.weight,
        zone: record.zone,
        slots: slotCounts[i]!,
        connections: id === self.id ? connections : this.#network.connectionsOf(id),
        version: releaseOf(record),
        ...(deploymentOf(record) !== '' && { deployment: deploymentOf(record) }),
        ...(state === 'failed' && isReplaced(id) && { replaced: true as const }),
      })),
      owners,
    };
  }
}
