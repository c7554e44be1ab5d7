/** The figures that a user feels first, each as a ratio of halod to one other system: a table and a chart for the manual. */
import { readFileSync, writeFileSync } from 'node:fs';
import { type Cell, type Comparison, type ComparisonJob, figuresOf } from './comparison.js';
import { type Chart, drawChart } from './harness/chart.js';
import { table } from './harness/report.js';
import { median, printed } from './harness/stats.js';
import { centrifugo, centrifugoHistory } from './peers/centrifugo.js';
import { halod, halodCentrifugo, halodOneCopy } from './peers/halod.js';
import { jetstream, nats } from './peers/nats.js';
import { rawCluster } from './peers/raw-cluster.js';
import { socketioSharded } from './peers/socketio.js';
import type { ComparedSystem } from './peers/system.js';
import { away } from './workloads/away.js';
import { cold } from './workloads/cold.js';
import { crash } from './workloads/crash.js';
import { idle } from './workloads/idle.js';
import { latency } from './workloads/latency.js';
import { requests } from './workloads/requests.js';
import { unicast } from './workloads/unicast.js';
import { workers } from './workloads/workers.js';
import type { Workload } from './workloads/workload.js';

const PAGE = 'docs/performance.md';
const CHART = 'charts/summary.svg';
const PLACE_IN_PAGE = /(?<=<!-- npm run bench: summary -->\n)[\s\S]*?(?=<!-- end of the summary -->)/;

interface Row {
  readonly title: string;
  readonly workload: Workload;
  /** Index of the workload's variant; the first unless given. */
  readonly variant?: number;
  readonly key: string;
  /** halod with its defaults unless given. */
  readonly own?: ComparedSystem;
  readonly other: ComparedSystem;
}

const HTTP = { title: 'HTTP publishes/s, one message each', workload: requests, key: 'requestsPerSecond' };
const AWAY = { workload: away, other: centrifugoHistory };
const UNICAST = { title: 'deliveries/s to 1,000 users', workload: unicast, key: 'perSecond' };
const QUIET = { workload: cold, other: centrifugo };
const P99_QUIET = { ...QUIET, title: 'p99 ms at 1,000/s, later', key: 'p99Ms' };
const P99_BUSY = { title: 'p99 ms at 10,000/s', workload: latency, variant: 1, key: 'p99Ms' };
const CRASH = { workload: crash, other: centrifugoHistory };

const SAME_CLIENTS = { own: halodCentrifugo, other: centrifugoHistory };

const ROWS: readonly Row[] = [
  { ...UNICAST, other: centrifugo },
  { ...UNICAST, other: nats },
  { ...UNICAST, other: rawCluster },
  { ...UNICAST, own: halodOneCopy, other: nats },
  { ...UNICAST, ...SAME_CLIENTS, title: `${UNICAST.title}, --centrifugo` },
  { ...HTTP, other: centrifugoHistory },
  { title: 'messages/s to two workers', workload: workers, key: 'perSecond', other: jetstream },
  { ...QUIET, title: 'CPU µs a delivery at 1,000/s, in the first 10 s', key: 'firstMicros' },
  { ...QUIET, title: 'CPU µs a delivery at 1,000/s, later', key: 'serverMicros' },
  { ...QUIET, title: 'p99 ms at 1,000/s, in the first 10 s', key: 'firstP99Ms' },
  P99_QUIET,
  { ...P99_QUIET, other: socketioSharded },
  { ...QUIET, title: 'p50 ms at 1,000/s, later', key: 'p50Ms' },
  { ...P99_BUSY, other: centrifugo },
  { ...P99_BUSY, other: socketioSharded },
  { ...AWAY, title: 'ms to catch up on 5 × 1,000 messages, the first time', key: 'recoveryMs' },
  { ...AWAY, title: 'ms to catch up, later', key: 'laterMs' },
  { title: 'new connections/s', workload: idle, key: 'connectsPerSecond', other: centrifugo },
  { title: 'kB an idle connection', workload: idle, key: 'kBEach', other: centrifugo },
  { ...CRASH, title: 'ms until all receive after a kill', key: 'allServedMs' },
];

function jobsOfRow({ workload, variant = 0, own = halod, other }: Row): ComparisonJob[] {
  return [own, other].map((system) => ({ workload, variant: workload.variants[variant]!, system }));
}

/** Whether a row of the summary needs this job. */
export function isInSummary({ variant, system }: ComparisonJob): boolean {
  return ROWS.flatMap(jobsOfRow).some((job) => job.variant === variant && job.system === system);
}

/** The rows for which both systems were measured. */
function measuredRows({ cells }: Comparison) {
  return ROWS.flatMap((row) => {
    const both = jobsOfRow(row).map(({ workload, variant, system }) =>
      cells.find(
        (cell) => cell.workload === workload.name && cell.variant === variant.name && cell.peer === system.name,
      ),
    );
    if (both.includes(undefined)) return [];
    const [own, other] = both.map((cell) => median(figuresOf(cell, row.key))) as [number, number];
    const ratio = own / other;
    const { better } = row.workload.columns.find(({ key }) => key === row.key)!;
    return {
      title: row.own === halodOneCopy ? `${row.title}, --copies 1` : row.title,
      peer: row.other.title,
      medians: [own, other] as const,
      ratio,
      lead: better === 'more' ? ratio : 1 / ratio,
      cells: both as Cell[],
    };
  });
}

/** Undefined if no row was measured. */
export function summaryOf(comparison: Comparison): { readonly text: string; readonly chart: Chart } | undefined {
  const rows = measuredRows(comparison);
  if (rows.length === 0) return undefined;
  const cells = rows.flatMap((row) => row.cells);
  const origins = new Set(cells.map(({ origin }) => origin));
  const versions = new Set(
    cells.flatMap(({ peer }) => Object.entries(comparison.versions[peer] ?? {}).map((entry) => entry.join(' '))),
  );
  const lines = rows.map(({ title, peer, medians: [own, other], ratio, lead }) => {
    return [title, own, peer, other, lead < 1 ? `**${printed(ratio)}**` : printed(ratio)];
  });
  const text = [
    `${[...origins].join('; ')}.\nVersions: ${[...versions].join(', ')}.`,
    'Each figure is the median of all runs. The ratio is halod ÷ the other, and is bold where halod is behind.',
    table(['', 'halod', 'beside', 'the other', 'ratio'], lines),
  ].join('\n\n');
  const chart: Chart = {
    title: 'halod beside other systems',
    subtitle: 'How many times better halod is. Below 1, it is behind.',
    type: 'bars',
    categories: rows.map(({ title, peer }) => `${title} (${peer})`),
    series: [{ name: 'halod', data: rows.map(({ lead }) => (Number.isFinite(lead) ? lead : null)) }],
  };
  return { text, chart };
}

/** Replaces the table and the chart in the manual. @throws if a row is missing, so that no row disappears from it */
export function writeSummaryToDocs(comparison: Comparison): void {
  if (measuredRows(comparison).length < ROWS.length)
    throw new Error(`${PAGE} needs every row of the summary; install the skipped systems, and run with --summary`);
  const { text, chart } = summaryOf(comparison)!;
  const section = `\n${text}\n\n![${chart.title}](${CHART})\n\n`;
  writeFileSync(`docs/${CHART}`, drawChart(chart));
  writeFileSync(
    PAGE,
    readFileSync(PAGE, 'utf8').replace(PLACE_IN_PAGE, () => section),
  );
}
