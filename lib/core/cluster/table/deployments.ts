/**
 * While several deployments run, each keeps a copy of every slot, so that the others may all die at once. If none of a slot's
 * holders is in a deployment, that deployment's first node in the slot's order is its *standby*. This node becomes the
 * owner if only its deployment survives. Owners and holders do not depend on deployments, so zones keep their copies.
 */
import type { NodeId } from '../../../wire/ids.js';
import type { NodeRanking } from './node-ranking.js';
import type { TableMember } from './types.js';

/**
 * A deployment needs one in this many nodes. With three copies, its nodes then hold at most twice their usual share. Otherwise
 * the first new node of a large cluster would receive all messages.
 */
const NODES_PER_MEMBER_MAX = 6;

/** The ids in each deployment that is large enough to keep a copy of every slot. */
export function largeDeployments(members: readonly TableMember[]): ReadonlySet<NodeId>[] {
  const byLabel = new Map<string, Set<NodeId>>();
  for (const { id, deployment = '' } of members)
    byLabel.set(deployment, (byLabel.get(deployment) ?? new Set<NodeId>()).add(id));
  return [...byLabel.values()].filter(({ size }) => size * NODES_PER_MEMBER_MAX >= members.length);
}

/** The first node in the slot's order that `matches`, as an index of the members. There must be one. */
export function firstInOrder(ranking: NodeRanking, slot: number, matches: (node: number) => boolean): number {
  return ranking.candidatePrefix(slot).find(matches) ?? ranking.wholeOrder(slot).find(matches)!;
}
