/** The first view, with the charts, the nodes and the latest problems of users; and the view of the sources. */
import type { ClusterInfo, NodeInfo } from '../core/cluster/cluster-info.js';
import type { Trends, UserList } from '../wire/client/inspection.js';
import { get } from './api.js';
import { openCharts, samplesWantedAfter } from './charts.js';
import { countOf, describeCopies, isLive } from './cluster.js';
import { type Content, element, formatNumber, link, nodeElement, numeric, show, table } from './text.js';
import { incidentTable, type OpenView, showMissingNodes } from './view.js';

const COLOURS = 8;
const PROBLEMS_SHOWN = 5;

export const openOverview: OpenView = (_, signal) => {
  const draw = openCharts(signal);
  return async ({ cluster }) => {
    // show the nodes first, because a node that has just failed delays the calls below
    if (!signal.aborted) showNodes(cluster);
    const [trends, { problems }] = await Promise.all([
      get<Trends>('trends', { since: String(samplesWantedAfter()) }),
      get<UserList>('users', { limit: '1' }),
    ]);
    return () => {
      draw(trends);
      const latest = problems.slice(0, PROBLEMS_SHOWN);
      show('problems', incidentTable(latest, 'No refusal, gap or unusual disconnect in the last hour.'));
      showMissingNodes(trends);
    };
  };
};

function showNodes(cluster: ClusterInfo): void {
  const { nodes, slots, iteration, self, wanted } = cluster;
  // nodes get their colours in the order of their start, as in the demo
  const members = nodes
    .toSorted((a, b) => a.generation - b.generation)
    .map((node, index) => ({ node, colour: `var(--node-${index % COLOURS})` }))
    .filter(({ node }) => node.state !== 'left' && !node.replaced);
  const rows = members.map(({ node, colour }) => rowOf(node, colour, slots, node.id === self));
  show('table', `${countOf(slots, 'slot')}, each on ${describeCopies(cluster)} · table ${iteration}`);
  show('wanted', `${countOf(wanted.nodes, 'node')} wanted: ${wanted.why}`);
  show('bar', ...members.map(({ node, colour }) => swatch(colour, percentOf(node.slots, slots))));
  show('nodes', table(['node', 'state', 'address', ...numeric('slots', 'clients', 'weight', 'zone', 'version')], rows));
}

function rowOf(node: NodeInfo, colour: string, slots: number, isSelf: boolean): Content[] {
  const level = node.state === 'alive' ? 'good' : 'warn';
  const hasReported = node.connections >= 0;
  const clients = hasReported ? formatNumber(node.connections) : '?';
  return [
    element('span.node', swatch(colour), nodeElement(node.id), element('small.quiet', isSelf ? ' this node' : '')),
    element(`span.${isLive(node) ? level : 'bad'}`, node.state),
    // a node chooses its own URL, which might be `javascript:…`
    /^https?:\/\//.test(node.url) ? link(`${node.url}/console`, node.url) : node.url,
    `${formatNumber(node.slots)} (${percentOf(node.slots, slots)})`,
    isLive(node) ? clients : '',
    String(node.weight),
    node.zone,
    node.version,
  ];
}

function swatch(colour: string, width = ''): HTMLElement {
  const created = element('i');
  Object.assign(created.style, { background: colour, width });
  return created;
}

function percentOf(part: number, whole: number): string {
  return `${((100 * part) / whole).toFixed(1)}%`;
}

export const openSources: OpenView = () => async (clusterState) => () => {
  const rows = clusterState.sources.map(({ name, node, state, lag, skipped, error }) => [
    name,
    element(`span.${state === 'running' ? 'good' : state === 'starting' ? 'warn' : 'bad'}`, state),
    nodeElement(node),
    error ?? '',
    lag === null ? '?' : formatNumber(lag),
    formatNumber(skipped),
  ]);
  const titles = ['source', 'state', 'node', 'last error', ...numeric('lag', 'skipped')];
  show('sources', table(titles, rows, 'This node has no sources.'));
};
