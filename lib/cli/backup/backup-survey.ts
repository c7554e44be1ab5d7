/**
 * Decides which nodes a backup reads, and whether they have every acknowledged message. Each such message is on `acks`
 * nodes. So a backup is complete if fewer than `acks` nodes are missing, and if all nodes have the same slot table
 * before and after they are read.
 */
import type { ClusterInfo, NodeInfo } from '../../core/cluster/cluster-info.js';
import { isLive } from '../../core/cluster/membership/types.js';
import type { BackupSource, LackingNode } from '../../node/disk/backup-file.js';
import { encodeSlots, SLOTS_HEADER } from '../../node/disk/backup-slots.js';
import { CommandError } from '../failure.js';
import { getCluster, type NodeTarget, nodeUrl } from '../request.js';
import { getClusterOf, type MemberTarget, openBackupOf } from './member-requests.js';

export interface ReachedNode {
  readonly id: string;
  /** The address at which the node answered, and the credentials for it. */
  readonly target: MemberTarget;
  /** The cluster as this node sees it. */
  readonly view: ClusterInfo;
  /** What the node says about itself at the start of its backup. */
  readonly source: BackupSource;
}

export interface Survey {
  /** The answer of the node that the command line names. */
  readonly cluster: ClusterInfo;
  readonly reached: readonly ReachedNode[];
  readonly lacks: readonly LackingNode[];
  /** Why acknowledged messages may be missing from the reached nodes; null if none are. */
  readonly whyIncomplete: string | null;
  /** No node is joining, leaving or suspected, so the table is not about to change. */
  readonly isSettled: boolean;
}

/** With `partial`, failed nodes are asked too, because they may be alive on the other side of a partition. */
export async function survey(target: NodeTarget & { readonly partial?: true }): Promise<Survey> {
  const cluster = await getCluster(target);
  const members = cluster.nodes.filter(({ state }) => state !== 'left');
  const results = await Promise.all(
    members.map((node) => {
      if (!isLive(node) && !target.partial) return { id: node.id, url: node.url, reason: 'has failed' };
      const countAtUrl = members.filter((other) => isLive(other) && other.url === node.url).length;
      // the advertised address of the node that has answered may not be reachable from here
      return reach(node, node.id === cluster.self ? [nodeUrl(target.node), node.url] : [node.url], {
        ...target,
        countAtUrl,
      });
    }),
  );
  const reached = results.filter((result) => 'view' in result);
  const missing = results.filter((result) => 'reason' in result);
  const lost = new Map(reached.flatMap(({ source }) => source.lost).map((node) => [node.id, node]));
  const whyIncomplete =
    lost.size > 0 ? 'some may be only on nodes that are gone' : findIncompleteness(cluster, reached, missing);
  const isSettled = members.every(({ state }) => state === 'alive' || state === 'failed');
  const lacks = [...missing.filter(({ id }) => !lost.has(id)), ...lost.values()];
  return { cluster, reached, lacks, whyIncomplete, isSettled };
}

/** Tries each URL, and checks the id in the answer, because a load balancer may lead to another node. */
async function reach(
  { id, url }: NodeInfo,
  urls: readonly string[],
  base: Omit<MemberTarget, 'id'>,
): Promise<ReachedNode | LackingNode> {
  let reason = '';
  for (const node of new Set(urls)) {
    const target = { ...base, id, node };
    try {
      const view = await getClusterOf(target);
      const { backup, source } = await openBackupOf(target, { [SLOTS_HEADER]: encodeSlots([]) });
      backup.close();
      return { id, target, view, source };
    } catch (error) {
      reason = whyUnreadable(error);
    }
  }
  return { id, url, reason };
}

/** Rethrows errors that concern all nodes, such as a refused key or a newer format. */
export function whyUnreadable(error: unknown): string {
  if (!(error instanceof CommandError) || error.code === 'unauthorized' || error.code === 'forbidden') throw error;
  return `cannot be read (${error.message})`;
}

function findIncompleteness(
  cluster: ClusterInfo,
  reached: readonly ReachedNode[],
  missing: readonly LackingNode[],
): string | null {
  const live = new Set<string>(cluster.nodes.filter(isLive).map(({ id }) => id));
  if (missing.length >= holdersMin(cluster, reached)) return 'some may be only on nodes that it lacks';
  // the other nodes omit the entries that they have handed over to a live node
  if (missing.some(({ id }) => live.has(id))) return 'a node that is in service cannot be read';
  const hasSlotWithoutOwner = cluster.owners.includes(-1);
  if (hasSlotWithoutOwner) return 'the node that was asked has not found its cluster';
  return reached.every(({ view }) => haveSameOwners(view, cluster)) ? null : 'the nodes disagree about the members';
}

/** The fewest nodes that may hold an acknowledged message. */
function holdersMin({ nodes, acks }: ClusterInfo, reached: readonly ReachedNode[]): number {
  const machines = new Set(nodes.filter(({ state }) => state !== 'left' && state !== 'joining').map(({ url }) => url));
  const policies = reached.map(({ source }) => source.whenShort);
  // with `--when-short accept`, or `auto` in a cluster of one or two, a node acknowledges while fewer than `acks` nodes are up
  const mayAckAlone = policies.includes('accept') || (policies.includes('auto') && machines.size <= 2);
  return mayAckAlone ? 1 : acks;
}

function haveSameOwners(a: ClusterInfo, b: ClusterInfo): boolean {
  const processesOf = ({ nodes }: ClusterInfo): string =>
    nodes.flatMap(({ id, generation, slots }) => (slots > 0 ? [`${id} ${generation}`] : [])).join();
  return a.iteration === b.iteration && processesOf(a) === processesOf(b);
}

/** Whether the table has changed since the survey. A slot could then have moved to a node that was already read. */
export async function hasChanged({ reached }: Survey): Promise<boolean> {
  const isUnchanged = async ({ target, view }: ReachedNode): Promise<boolean> =>
    haveSameOwners(view, await getClusterOf(target));
  return (await Promise.all(reached.map((node) => isUnchanged(node).catch(() => false)))).includes(false);
}
