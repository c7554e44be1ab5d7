/** Formats counts, node names and node states for the views and the health notes. Unlike text.ts, it needs no DOM. */
import type { ClusterInfo, NodeInfo } from '../core/cluster/cluster-info.js';

export function isLive({ state }: NodeInfo): boolean {
  return ['alive', 'suspect', 'draining', 'joining'].includes(state);
}

/** On how many nodes each slot is now, and on how many it should be if that is more. */
export function describeCopies({ nodes, copies }: ClusterInfo): string {
  const live = nodes.filter(isLive).length;
  return live < copies ? `${countOf(live, 'node')} instead of ${copies}` : countOf(copies, 'node');
}

/** The start of a node's id, by which people can tell nodes apart. The demo uses the same names. */
export function nodeName(id: string): string {
  return id.slice(0, 4);
}

export function countOf(count: number, word: string): string {
  return `${count.toLocaleString('en')} ${word}${count === 1 ? '' : 's'}`;
}
