/** `halod status`: shows the nodes, sources and groups of a cluster, as one node sees them. */

import type { ClusterInfo, NodeInfo } from '../core/cluster/cluster-info.js';
import { isLive } from '../core/cluster/membership/types.js';
import type { WantedNodes } from '../core/cluster/scaling/cluster-load.js';
import type { SourceStatus } from '../node/services/sources/status.js';
import { formatGroups, getGroups } from './groups.js';
import { colour, countOf, escaped, formatCount, formatTable, printJson, printLine, rightAligned } from './output.js';
import type { Rates } from './rates.js';
import { type CommonOptions, call, clientsOf, getCluster } from './request.js';

/** Fits into a terminal of 80 columns. */
const BAR_COLUMNS = 72;
const NODE_COLOURS = ['cyan', 'magenta', 'yellow', 'green', 'blue', 'red'] as const;
const SOURCE_COLOURS: Record<string, 'green' | 'yellow'> = { running: 'green', starting: 'yellow' };

export async function runStatus(options: CommonOptions): Promise<void> {
  const cluster = await getCluster(options);
  // errors are ignored, because these two routes need the API key
  const { sources } = await call<{ sources: SourceStatus[] }>(options, '/v1/sources').catch(() => ({ sources: [] }));
  const groups = await getGroups(options).catch(() => []);
  if (options.json)
    return printJson({ ...cluster, ...(sources.length > 0 && { sources }), ...(groups.length > 0 && { groups }) });
  for (const line of formatStatus(cluster)) printLine(line);
  if (sources.length > 0) for (const line of ['', ...formatSources(sources)]) printLine(line);
  if (groups.length > 0) for (const line of ['', ...formatGroups(groups)]) printLine(line);
}

function formatSources(sources: readonly SourceStatus[]): string[] {
  return formatTable(
    ['source', 'node', 'state', ...rightAligned('lag', 'skipped'), 'last error'],
    sources.map(({ name, node, state, lag, skipped, error }) => [
      escaped(name),
      escaped(node),
      colour(SOURCE_COLOURS[state] ?? 'red', escaped(state)),
      lag === null ? '?' : formatCount(lag),
      formatCount(skipped),
      escaped(error ?? ''),
    ]),
  );
}

/** `rates`: by URL of the node; without them the table has no columns for rates. */
export function formatStatus(cluster: ClusterInfo, rates?: ReadonlyMap<string, Rates>): string[] {
  const { slots, copies, iteration } = cluster;
  // choose colours before nodes are left out, so that they are the same as in `shareBar`
  const nodes = cluster.nodes
    .map((node, i) => ({ ...node, colour: nodeColour(i) }))
    .filter((node) => node.state !== 'left' && !node.replaced);
  const figureTitles = ['slots', 'share', 'clients', ...(rates ? ['in/s', 'out/s'] : []), 'weight'];
  const hasDeployments = nodes.some(({ deployment }) => deployment !== undefined);
  const live = nodes.filter(isLive);
  const clients = live.reduce((sum, node) => sum + clientsOf(node), 0);
  return [
    `${colour('bold', escaped(cluster.cluster))}  ${live.length} of ${countOf(nodes.length, 'node')} live, ${countOf(clients, 'client')}, ${formatCount(slots)} slots, ${copies} ${copies === 1 ? 'copy' : 'copies'}, iteration ${iteration}`,
    formatWanted(cluster.wanted),
    '',
    shareBar(cluster),
    '',
    ...formatTable(
      [
        'node',
        'url',
        'state',
        ...rightAligned(...figureTitles),
        'zone',
        'version',
        ...(hasDeployments ? ['deployment'] : []),
      ],
      nodes.map((node) => [
        colour(node.colour, escaped(node.id)) + (node.id === cluster.self ? colour('dim', ' *') : ''),
        escaped(node.url),
        colour(stateColour(node), escaped(node.state)),
        formatCount(node.slots),
        `${((100 * node.slots) / slots).toFixed(1)} %`,
        clientsCell(node),
        ...(rates ? rateCells(rates.get(node.url)) : []),
        String(node.weight),
        escaped(node.zone),
        escaped(node.version),
        ...(hasDeployments ? [escaped(node.deployment ?? '')] : []),
      ]),
    ),
    '',
    colour('dim', '* answered this call'),
  ];
}

function formatWanted({ nodes, why, moves }: WantedNodes): string {
  const wanted = `${countOf(nodes, 'node')} wanted: ${escaped(why)}`;
  if (moves === 0) return wanted;
  const moved = `about ${Math.round(100 * moves)} % of the slots and clients`;
  return `${wanted}; the change moves ${moved} (details: halod plan --add or --remove)`;
}

/** The nodes' shares of the slots as one line, each in the colour of its node. Slots without an owner are dots. */
function shareBar({ nodes, slots }: ClusterInfo): string {
  let bar = '';
  let drawn = 0;
  let owned = 0;
  for (const [i, node] of nodes.entries()) {
    owned += node.slots;
    const end = Math.round((owned * BAR_COLUMNS) / slots);
    bar += colour(nodeColour(i), '▪'.repeat(end - drawn));
    drawn = end;
  }
  return bar + colour('red', '·'.repeat(BAR_COLUMNS - drawn));
}

/** Empty for a dead node, and `?` for a new one that has not reported its clients yet. */
function clientsCell(node: NodeInfo): string {
  if (!isLive(node)) return '';
  return node.connections < 0 ? '?' : formatCount(node.connections);
}

function rateCells(rates: Rates | undefined): string[] {
  return rates ? [formatCount(Math.round(rates.published)), formatCount(Math.round(rates.delivered))] : ['', ''];
}

export function nodeColour(index: number) {
  return NODE_COLOURS[index % NODE_COLOURS.length]!;
}

function stateColour(node: NodeInfo) {
  if (node.state === 'alive') return 'green';
  return node.state === 'failed' || node.state === 'left' ? 'red' : 'yellow';
}
