/** Explains to operators why the load needs this number of nodes. */
import type { NodeUse } from '../../../wire/peer/load-report.js';
import { FILL_AFTER_SHRINKING, neededNodes, RESOURCES, type Resource } from './needed-nodes.js';

export interface Finding {
  /** Nodes that the load needs. */
  readonly nodes: number;
  /** Live nodes that are not leaving. */
  readonly live: number;
  readonly copies: number;
  readonly uses: readonly NodeUse[];
}

const NAMES: Readonly<Record<Resource, string>> = {
  clients: 'clients',
  cpu: 'processor time',
  traffic: 'bytes sent',
  history: 'memory for history',
};

/** `nodesMin`: the text never suggests fewer nodes than this. */
export function explain(finding: Finding, nodesMin = 1): string {
  if (finding.live === 0) return 'all nodes have failed or are leaving';
  return `${summary(finding, nodesMin)}: ${fullestText(finding.uses)}`;
}

function summary({ nodes, live, copies, uses }: Finding, nodesMin: number): string {
  const isTooMuch = neededNodes(uses, copies) > live;
  if (nodes > live)
    return isTooMuch ? `too much for ${nodesText(live)}` : `the load needed ${nodes} nodes a short while ago`;
  if (nodes < live) return `${nodesText(nodes)} would have been enough for a while`;
  if (isTooMuch) return `too much for ${nodesText(live)}, if it lasts`;
  const enough = Math.max(nodesMin, neededNodes(uses, copies, FILL_AFTER_SHRINKING));
  return enough < live ? `the load fits, and ${nodesText(enough)} will do if it stays this low` : 'the load fits';
}

/** The resource with the highest use relative to its target, on average over the nodes. */
function fullestText(uses: readonly NodeUse[]): string {
  let fullest: Resource = 'clients';
  const sumOf = (resource: Resource) => uses.reduce((sum, use) => sum + use[resource], 0);
  for (const resource of RESOURCES) if (sumOf(resource) > sumOf(fullest)) fullest = resource;
  return `${NAMES[fullest]} at ${Math.round((100 * sumOf(fullest)) / Math.max(1, uses.length))} % of the target`;
}

function nodesText(nodes: number): string {
  return nodes === 1 ? '1 node' : `${nodes} nodes`;
}
