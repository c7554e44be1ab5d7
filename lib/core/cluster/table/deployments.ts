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

/** The nodes that stay if a deploy without labels succeeds, and those that stay if it fails. An empty side keeps no copies. */
export interface Sides {
  readonly newer: ReadonlySet<NodeId>;
  readonly older: ReadonlySet<NodeId>;
}

/**
 * Without labels, no node can tell which newcomers came together. But every deployment that is large enough includes the newest
 * sixth of the nodes. If deploys follow each other so closely that nearly all nodes are newcomers, the older half counts as old.
 */
export function sidesOf(members: readonly TableMember[]): Sides {
  const oldestFirst = [...members].sort((a, b) => (a.newSince ?? 0) - (b.newSince ?? 0)).map(({ id }) => id);
  const settled = members.filter(({ newSince }) => newSince === undefined).length;
  const newcomers = members.length - settled;
  if (newcomers === 0) return { newer: new Set(), older: new Set() };
  const sixth = Math.ceil(members.length / NODES_PER_MEMBER_MAX);
  return {
    newer: new Set(newcomers >= sixth ? oldestFirst.slice(-sixth) : []),
    older: new Set(oldestFirst.slice(0, settled >= sixth ? settled : Math.ceil(members.length / 2))),
  };
}

/** The sets of nodes that each keep a copy of every slot, because all other nodes may die at once. */
export function survivingSets(live: readonly TableMember[]): ReadonlySet<NodeId>[] {
  const { newer, older } = sidesOf(live);
  return [...largeDeployments(live), newer, older].filter(({ size }) => size > 0 && size < live.length);
}

/** The first node in the slot's order that `matches`, as an index of the members. There must be one. */
export function firstInOrder(ranking: NodeRanking, slot: number, matches: (node: number) => boolean): number {
  return ranking.candidatePrefix(slot).find(matches) ?? ranking.wholeOrder(slot).find(matches)!;
}
