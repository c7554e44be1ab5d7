/**
 * Generates the Grafana dashboard and the alert rules from the table of metrics in docs/metrics.md. Each metric gets a panel,
 * and each alert repeats the description of its metric. `npm run docs` runs this.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';

interface Metric {
  readonly name: string;
  readonly labels: readonly string[];
  readonly help: string;
  /** Completes the sentence "Investigate when …"; empty if there is nothing to investigate. */
  readonly investigateWhen: string;
}

const ALERTS: readonly (readonly [
  name: string,
  metric: string,
  expression: string,
  duration: string,
  severity: string,
])[] = [
  ['HalodNotReady', 'halod_ready', 'halod_ready == 0', '5m', 'critical'],
  ['HalodMemberFailed', 'halod_members', 'max(halod_members{state="failed"}) > 0', '2m', 'warning'],
  ['HalodUnderReplicated', 'halod_under_replicated', 'min_over_time(halod_under_replicated[2m]) > 0', '3m', 'critical'],
  ['HalodTwoOwners', 'halod_two_owners_total', 'increase(halod_two_owners_total[1m]) > 0', '5m', 'warning'],
  ['HalodGaps', 'halod_gaps_total', 'sum(increase(halod_gaps_total[10m])) > 0', '10m', 'warning'],
  [
    'HalodInternalError',
    'halod_internal_errors_total',
    'increase(halod_internal_errors_total[10m]) > 0',
    '0m',
    'warning',
  ],
  ['HalodKeysNearlyFull', 'halod_keys_memory_ratio', 'halod_keys_memory_ratio > 0.75', '5m', 'warning'],
  // half of what a channel keeps by default, because the lag counts only messages that are still kept
  ['HalodGroupBehind', 'halod_group_lag', 'max by (group) (halod_group_lag) > 500', '10m', 'warning'],
  [
    'HalodGroupWithoutWorkers',
    'halod_group_leased',
    'halod_group_leased == 0 and halod_group_lag > 0',
    '5m',
    'warning',
  ],
  [
    'HalodGroupSetAside',
    'halod_group_set_aside_total',
    'increase(halod_group_set_aside_total[10m]) > 0',
    '0m',
    'warning',
  ],
  [
    'HalodDiskMayFill',
    'halod_disk_free_bytes',
    'halod_disk_free_bytes < halod_disk_budget_bytes - halod_disk_bytes',
    '5m',
    'warning',
  ],
  // settings also differ during a rolling restart that changes them
  ['HalodSettingsDiffer', 'halod_settings_differ', 'max by (setting) (halod_settings_differ) > 0', '15m', 'warning'],
  ['HalodDiskSlow', 'halod_disk_sync_seconds', 'halod_disk_sync_seconds > 1', '2m', 'warning'],
];

/** In cells of Grafana's grid, which has 24 columns. */
const PANEL = { width: 8, height: 7, perRow: 3 };
const SOURCE = { type: 'prometheus', uid: '$source' };

export function readMetrics(operations: string): Metric[] {
  const rows = operations.split('\n').filter((line) => line.startsWith('| `halod_'));
  return rows.flatMap((row) => {
    const [, names, help, investigateWhen] = row.split('|').map((cell) => cell.trim());
    return [...names!.matchAll(/`(\w+)(?:\{(\w+)\})?`/g)].map(([, name, label]) => ({
      name: name!,
      // the table is made from a node without groups, which does not show their label
      labels: name!.startsWith('halod_group_') ? ['group'] : label === undefined ? [] : [label],
      help: help!.replaceAll('`', ''),
      investigateWhen: investigateWhen!.replaceAll('`', ''),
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

function panel({ name, labels, help, investigateWhen }: Metric, index: number): object {
  const [title, expr] = queryOf(name, ['instance', ...labels].join(', '));
  return {
    id: index + 1,
    type: 'timeseries',
    title,
    description: investigateWhen === '' ? help : `${help}\n\nInvestigate when ${investigateWhen}`,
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
  return name.endsWith('_total') ? 'cps' : 'short';
}

/** Returns YAML. JSON strings are valid YAML, so they need no other quoting. */
export function alertRules(metrics: readonly Metric[]): string {
  const rules = ALERTS.map(([alert, metric, expression, duration, severity]) => {
    const found = metrics.find(({ name }) => name === metric);
    if (found === undefined) throw new Error(`${alert} is about ${metric}, which the table does not have`);
    return [
      `      - alert: ${alert}`,
      `        expr: ${JSON.stringify(expression)}`,
      `        for: ${duration}`,
      `        labels: {severity: ${severity}}`,
      `        annotations: {summary: ${JSON.stringify(`${metric}: ${found.help}. Investigate when ${found.investigateWhen}`)}}`,
    ];
  });
  return ['groups:', '  - name: halod', '    rules:', ...rules.flat(), ''].join('\n');
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const folder = fileURLToPath(new URL('../../../../examples/deploy/monitoring/', import.meta.url));
  const metrics = readMetrics(await readFile(`${folder}../../../docs/metrics.md`, 'utf8'));
  await writeFile(`${folder}dashboard.json`, dashboard(metrics));
  await writeFile(`${folder}alerts.yaml`, alertRules(metrics));
}
