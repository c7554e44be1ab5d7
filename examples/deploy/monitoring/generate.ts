/** Generates the Grafana dashboard from the table in docs/metrics.md, with a panel for each metric. `npm run docs` runs this. */
import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';

interface Metric {
  readonly name: string;
  readonly labels: readonly string[];
  readonly help: string;
  /** The values that need attention; empty if there are none. */
  readonly warningSign: string;
}

/** In cells of Grafana's grid, which has 24 columns. */
const PANEL = { width: 8, height: 7, perRow: 3 };
const SOURCE = { type: 'prometheus', uid: '$source' };

export function readMetrics(page: string): Metric[] {
  const rows = page.split('\n').filter((line) => line.startsWith('| `halod_'));
  return rows.flatMap((row) => {
    const [, names, help, warningSign] = row.split('|').map((cell) => cell.trim());
    return [...names!.matchAll(/`(\w+)(?:\{(\w+)\})?`/g)].map(([, name, label]) => ({
      name: name!,
      // the table is made from a node without groups, which does not show their label
      labels: name!.startsWith('halod_group_') ? ['group'] : label === undefined ? [] : [label],
      help: help!.replaceAll('`', ''),
      warningSign: warningSign!.replaceAll('`', '').replace(/\[(.*?)\]\(.*?\)/g, '$1'),
    }));
  });
}

export function dashboard(metrics: readonly Metric[]): string {
  const variables = [
    { name: 'source', label: 'Prometheus', type: 'datasource', query: 'prometheus' },
    {
      name: 'node',
      type: 'query',
      datasource: SOURCE,
      query: 'label_values(halod_ready, instance)',
      refresh: 2, // whenever the time range changes
      multi: true,
      includeAll: true,
    },
  ];
  const board = {
    title: 'halod',
    uid: 'halod',
    schemaVersion: 39,
    refresh: '10s',
    time: { from: 'now-1h', to: 'now' },
    templating: { list: variables },
    panels: metrics.map(panel),
  };
  return `${JSON.stringify(board, null, 2)}\n`;
}

function panel({ name, labels, help, warningSign }: Metric, index: number): object {
  const [title, expr] = queryOf(name, ['instance', ...labels].join(', '));
  return {
    id: index + 1,
    type: 'timeseries',
    title,
    description: warningSign === '' ? help : `${help}\n\nWarning sign: ${warningSign}`,
    datasource: SOURCE,
    gridPos: {
      x: (index % PANEL.perRow) * PANEL.width,
      y: Math.floor(index / PANEL.perRow) * PANEL.height,
      w: PANEL.width,
      h: PANEL.height,
    },
    fieldConfig: { defaults: { unit: unitOf(name), min: 0 }, overrides: [] },
    targets: [
      {
        refId: 'A',
        expr,
        legendFormat: ['instance', ...labels].map((label) => `{{${label}}}`).join(' '),
      },
    ],
  };
}

function queryOf(name: string, by: string): readonly [title: string, expression: string] {
  const nodes = '{instance=~"$node"}';
  const rateOf = (counter: string): string => `rate(${counter}${nodes}[$__rate_interval])`;
  if (name.endsWith('_total')) return [`${name} per second`, `sum by (${by}) (${rateOf(name)})`];
  if (name.endsWith('_duration_seconds'))
    return [`${name}, 99th percentile`, `histogram_quantile(0.99, sum by (${by}, le) (${rateOf(`${name}_bucket`)}))`];
  return [name, `sum by (${by}) (${name}${nodes})`];
}

function unitOf(name: string): string {
  if (/_bytes_(?:\w+_)?total$/.test(name)) return 'Bps';
  if (name.endsWith('_bytes')) return 'bytes';
  if (name.endsWith('_seconds')) return 's';
  if (name.endsWith('_seconds_total')) return 'percentunit';
  return name.endsWith('_total') ? 'cps' : 'short';
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const folder = fileURLToPath(new URL('../../../../examples/deploy/monitoring/', import.meta.url));
  const metrics = readMetrics(await readFile(`${folder}../../../docs/metrics.md`, 'utf8'));
  await writeFile(`${folder}dashboard.json`, dashboard(metrics));
}
