/**
 * How many nodes a load needs. Each node reports its use of each resource as a fraction of its own target, so the uses of nodes
 * of different sizes can be added: a sum of 3.2 needs four nodes. cluster-load.ts smooths this over time.
 */
import { LIMITS } from '../../../base/limits.js';
import type { NodeUse } from '../../../wire/peer/load-report.js';

export type Resource = keyof NodeUse;

/** Fewer nodes are enough only if they use at most this share of their targets. Otherwise the cluster would soon grow again. */
export const FILL_AFTER_SHRINKING = 0.8;

export const RESOURCES: readonly Resource[] = ['clients', 'cpu', 'traffic', 'history'];

/** The fewest nodes that would use at most `fill` of their targets. `uses` has one entry for each live node. */
export function neededNodes(uses: readonly NodeUse[], copies: number, fill = 1): number {
  let needed = 1;
  for (const resource of RESOURCES) {
    const sum = uses.reduce((total, use) => total + use[resource], 0) / fill;
    const nodes = Math.ceil(resource === 'history' ? nodesForHistory(sum, uses.length, copies) : sum);
    if (nodes > needed) needed = nodes;
  }
  return Math.min(needed, LIMITS.membersMax);
}

/** Each message is on `copies` nodes, or on all `liveNodes` if these are fewer, and `sum` counts every copy. */
function nodesForHistory(sum: number, liveNodes: number, copies: number): number {
  const oneCopy = sum / Math.min(copies, liveNodes);
  // if one node can hold a copy of everything, any number of nodes is enough; otherwise they have to share all `copies` copies
  return oneCopy <= 1 ? oneCopy : oneCopy * copies;
}
