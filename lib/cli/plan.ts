/**
 * `halod plan`: shows what a change of the cluster would move. The table is a pure function of the members, so this command
 * asks a node for the members and computes the new table itself.
 */

import { LIMITS } from '../base/limits.js';
import type { ClusterInfo, NodeInfo } from '../core/cluster/cluster-info.js';
import { isLive } from '../core/cluster/membership/types.js';
import { type ChangePlan, type PlannedChange, planChange } from '../core/cluster/table/plan.js';
import type { TableMember } from '../core/cluster/table/types.js';
import { UsageError } from './failure.js';
import { colour, countOf, escaped, formatCount, formatTable, printJson, printLine, rightAligned } from './output.js';
import { type CommonOptions, clientsOf, getCluster, nodeUrl } from './request.js';

interface PlanOptions extends CommonOptions {
  readonly add?: number;
  readonly remove: readonly string[];
  readonly weight: readonly string[];
}

/** What each node reports about itself: how many clients per second may move to it, and the size of its history. */
interface NodeFigures {
  readonly moveRate: number;
  readonly historyBytes: number;
}

/** How many clients move, how long that takes at the rates of the receiving nodes, and how much history is copied. */
interface MoveForecast {
  readonly clients: number;
  readonly seconds: number;
  readonly bytes: number;
  /** The `--move-rate` of the node that takes longest to receive its clients, and so determines `seconds`. */
  readonly moveRate: number;
}

export async function runPlan(options: PlanOptions): Promise<void> {
  if (options.add === undefined && options.remove.length === 0 && options.weight.length === 0)
    throw new UsageError('plan needs at least one change: --add N, --remove ID or --weight ID=N');
  const cluster = await getCluster(options);
  const changes = readChanges(options, cluster);
  // nodes also compute their tables without a tolerance: each owns its exact share of the slots, rounded
  const parameters = { slots: cluster.slots, copies: cluster.copies, loadTolerance: 0 };
  const plan = planChange(parameters, membersOf(cluster), changes);
  const moves = forecastOf(plan, cluster, await fetchFigures(cluster, options));
  if (options.json) printJson(asJson(plan, moves, changes));
  else for (const line of formatPlan(plan, moves, changes, cluster)) printLine(line);
}

/** Asks each live node for its figures. A node that does not answer is assumed to be like the one named by `--node`. */
async function fetchFigures(cluster: ClusterInfo, options: PlanOptions): Promise<ReadonlyMap<string, NodeFigures>> {
  const figures = new Map<string, NodeFigures>();
  const defaults = { moveRate: cluster.moveRate, historyBytes: cluster.historyBytes };
  const live = cluster.nodes.filter(isLive);
  await Promise.all(
    live.map(async ({ id, url }) => {
      const answer = id === cluster.self ? cluster : await getCluster({ ...options, node: url }).catch(() => undefined);
      // behind a shared address another node may have answered
      const stated = answer?.self === id ? answer : defaults;
      const { moveRate = defaults.moveRate, historyBytes = defaults.historyBytes } = stated;
      figures.set(id, { moveRate, historyBytes });
    }),
  );
  return figures;
}

/** The members of the slot table, which lacks nodes that are joining or have left. */
function membersOf(cluster: ClusterInfo): TableMember[] {
  return cluster.nodes
    .filter(({ state }) => state === 'alive' || state === 'suspect' || state === 'draining' || state === 'failed')
    .map(({ id, weight, zone, state }) => ({ id, weight, zone, live: state !== 'failed' }));
}

function readChanges({ add, remove, weight }: PlanOptions, cluster: ClusterInfo): PlannedChange[] {
  const removed = remove.map((text) => findNode(text, cluster, '--remove'));
  const changes: PlannedChange[] = removed.map(({ id }) => ({ kind: 'remove', id }));
  const changedIds = new Set(removed.map(({ id }) => id));
  if (changedIds.size < removed.length) throw new UsageError('--remove: a node can leave only once');
  if (add === undefined && cluster.nodes.every((node) => !isLive(node) || changedIds.has(node.id)))
    throw new UsageError('--remove: no live node would be left');
  for (const text of weight) {
    const match = /^(.+)=(\d{1,4})$/.exec(text);
    const newWeight = Number(match?.[2]);
    if (!match || newWeight < 1 || newWeight > LIMITS.weightMax)
      throw new UsageError('--weight must be ID=N with N from 1 to 1000');
    const { id } = findNode(match[1]!, cluster, '--weight');
    if (changedIds.has(id)) throw new UsageError(`--weight: ${id} is named by another change`);
    changedIds.add(id);
    changes.push({ kind: 'weight', id, weight: newWeight });
  }
  const nodeCount = cluster.nodes.length;
  if (add !== undefined && nodeCount + add > LIMITS.membersMax)
    throw new UsageError(`--add: a cluster has at most ${LIMITS.membersMax} nodes, and this one has ${nodeCount}`);
  if (add !== undefined) changes.push({ kind: 'add', count: add, weight: 1 });
  return changes;
}

/** Finds a node by its id, by the beginning of its id if that is unique, or by its address. */
function findNode(text: string, cluster: ClusterInfo, flag: string): NodeInfo {
  const byId = cluster.nodes.filter((node) => node.id.startsWith(text));
  if (byId.length === 1) return byId[0]!;
  if (byId.length > 1) throw new UsageError(`${flag}: ${byId.length} nodes have an id that begins with ${text}`);
  const url = nodeUrl(text, flag);
  const byUrl = cluster.nodes.find((node) => node.url === url);
  if (byUrl) return byUrl;
  throw new UsageError(`${flag}: no node of ${cluster.cluster} has the id or address ${text}; halod status lists them`);
}

/** Assumes that the clients and the history of a node are spread evenly over its slots. */
function forecastOf(plan: ChangePlan, cluster: ClusterInfo, figures: ReadonlyMap<string, NodeFigures>): MoveForecast {
  const connections = new Map(cluster.nodes.map((node) => [node.id, clientsOf(node)]));
  let clients = 0;
  for (const { id, ownedBefore, ownedLost } of plan.nodes) {
    if (ownedBefore > 0) clients += ((connections.get(id) ?? 0) * ownedLost) / ownedBefore;
  }
  let seconds = 0;
  const newNodeRate = cluster.moveRate;
  let moveRate = newNodeRate;
  for (const { id, ownedGained } of plan.nodes) {
    if (ownedGained === 0) continue;
    const rate = figures.get(id)?.moveRate ?? newNodeRate;
    const clientsGained = (clients * ownedGained) / plan.slotsMoved;
    const nodeSeconds = clientsGained / rate;
    if (nodeSeconds <= seconds) continue;
    seconds = nodeSeconds;
    moveRate = rate;
  }
  let bytes = 0;
  for (const { historyBytes } of figures.values()) bytes += historyBytes;
  const storedCopies = Math.min(cluster.copies, plan.before.liveNodes) * cluster.slots;
  return {
    clients: Math.round(clients),
    seconds: Math.ceil(seconds),
    bytes: storedCopies === 0 ? 0 : Math.round((bytes * plan.copiesSent) / storedCopies),
    moveRate,
  };
}

function asJson(plan: ChangePlan, moves: MoveForecast, changes: readonly PlannedChange[]): unknown {
  const { diff: _, ...rest } = plan;
  const { clients, seconds, bytes, moveRate } = moves;
  return { changes, ...rest, clientsMoved: clients, moveRate, secondsAtPace: seconds, bytesSent: bytes };
}

function formatPlan(
  plan: ChangePlan,
  moves: MoveForecast,
  changes: readonly PlannedChange[],
  cluster: ClusterInfo,
): string[] {
  const urls = new Map(cluster.nodes.map((node) => [node.id, node.url]));
  const share = (100 * plan.usersMovedShare).toFixed(1);
  const optimum = plan.slotsMovedOptimum;
  return [
    `${colour('bold', changes.map(describe).join(', '))}, in a cluster of ${cluster.nodes.length}: this command changes nothing`,
    '',
    `  slots that change their owner  ${formatCount(plan.slotsMoved)} of ${formatCount(cluster.slots)} (${share} %); the minimum is ${formatCount(Math.ceil(optimum))}`,
    `  copies of slots to be sent     ${formatCount(plan.copiesSent)}, about ${formatCount(Math.ceil(moves.bytes / 1024))} KiB of history`,
    `  clients that change their node about ${formatCount(moves.clients)}, within ${moves.seconds} s at ${formatCount(moves.moveRate)} a second`,
    `  slots of a node                ${range(plan.before.slotsMin, plan.before.slotsMax)} now, ${range(plan.after.slotsMin, plan.after.slotsMax)} then`,
    '',
    ...formatTable(
      ['node', 'url', ...rightAligned('now', 'then', 'gains', 'gives')],
      plan.nodes.map((node) => [
        escaped(node.id),
        escaped(urls.get(node.id) ?? '(new)'),
        formatCount(node.ownedBefore),
        formatCount(node.ownedAfter),
        node.ownedGained > 0 ? colour('green', `+${formatCount(node.ownedGained)}`) : '',
        node.ownedLost > 0 ? colour('yellow', `-${formatCount(node.ownedLost)}`) : '',
      ]),
    ),
    ...(changes.some(({ kind }) => kind === 'add')
      ? ['', colour('dim', 'New nodes have no id yet, so other slots may move, but about as many.')]
      : []),
  ];
}

function describe(change: PlannedChange): string {
  switch (change.kind) {
    case 'add':
      return `add ${countOf(change.count, 'node')}`;
    case 'remove':
      return `remove node ${change.id}`;
    case 'weight':
      return `give node ${change.id} the weight ${change.weight}`;
  }
}

function range(min: number, max: number): string {
  return min === max ? formatCount(min) : `${formatCount(min)} to ${formatCount(max)}`;
}
