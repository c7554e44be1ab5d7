/** The figures that a user feels first, each as a ratio of halod to one other system. Each section is a table of the manual. */
import { type Cell, type Comparison, type ComparisonJob, cellOf, figuresOf } from './comparison.js';
import { provenanceOf } from './comparison-provenance.js';
import { table } from './harness/report.js';
import { median, printed } from './harness/stats.js';
import { centrifugo, centrifugoHistory, centrifugoProduction } from './peers/centrifugo.js';
import { halod, halodCentrifugo, halodEmbedded, halodProduction } from './peers/halod.js';
import { nats } from './peers/nats.js';
import type { ComparedSystem } from './peers/system.js';
import { cold } from './workloads/cold.js';
import { fanout } from './workloads/fanout.js';
import { idle } from './workloads/idle.js';
import { requests } from './workloads/requests.js';
import { unicast } from './workloads/unicast.js';
import type { Workload } from './workloads/workload.js';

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

const UNICAST = { title: 'Deliveries/s', workload: unicast, key: 'perSecond' };
const PRODUCTION = { own: halodProduction, other: centrifugoProduction };
const EMBEDDED = { ...UNICAST, own: halodEmbedded, other: halod };
const QUIET = { workload: cold, other: centrifugoHistory };
const FIRST = { workload: fanout, variant: 2, other: centrifugoHistory };

const SECTIONS: Readonly<Record<string, readonly Row[]>> = {
  production: [
    { ...UNICAST, ...PRODUCTION },
    { ...UNICAST, ...PRODUCTION, title: 'Server CPU µs per delivery', key: 'serverMicros' },
  ],
  connections: [
    { title: 'New connections/s', workload: idle, key: 'connectsPerSecond', other: centrifugo },
    { title: 'kB per idle connection', workload: idle, key: 'kBEach', other: centrifugo },
  ],
  throughput: [
    { ...UNICAST, other: centrifugoHistory },
    { ...UNICAST, other: nats },
    { ...EMBEDDED, title: 'Deliveries/s of nodes inside apps' },
    { ...UNICAST, title: "Deliveries/s to Centrifugo's clients", own: halodCentrifugo, other: centrifugoHistory },
    {
      title: 'HTTP publishes/s, one message each',
      workload: requests,
      key: 'requestsPerSecond',
      other: centrifugoHistory,
    },
  ],
  latency: [
    { ...QUIET, title: 'p50 ms at 1,000/s', key: 'p50Ms' },
    { ...QUIET, title: 'p99 ms at 1,000/s', key: 'p99Ms' },
    { ...QUIET, title: 'p99 ms at 1,000/s, in the first 10 s', key: 'firstP99Ms' },
    { ...QUIET, title: 'CPU µs per delivery at 1,000/s', key: 'serverMicros' },
    { ...FIRST, title: 'First 40 messages to a room of 2,000: median ms', key: 'p50Ms' },
    { ...FIRST, title: 'The slowest of those, ms', key: 'p99Ms' },
  ],
};

function jobsOfRow({ workload, variant = 0, own = halod, other }: Row): ComparisonJob[] {
  return [own, other].map((system) => ({ workload, variant: workload.variants[variant]!, system }));
}

/** Whether a row of the summary needs this job. */
export function isInSummary({ variant, system }: ComparisonJob): boolean {
  return Object.values(SECTIONS)
    .flat()
    .flatMap(jobsOfRow)
    .some((job) => job.variant === variant && job.system === system);
}

/** The ratio is bold where halod is behind. */
function lineOf({ title, workload, key, other: system }: Row, cells: readonly Cell[]): (string | number)[] {
  const [own, other] = cells.map((cell) => median(figuresOf(cell, key))) as [number, number];
  const isBehind = workload.columns.find((column) => column.key === key)!.better === 'more' ? own < other : own > other;
  const ratio = printed(own / other);
  return [title, own, system === halod ? '`halod start`' : system.title, other, isBehind ? `**${ratio}**` : ratio];
}

/** The sections that have a row for which both systems were measured. */
export function summaryOf(comparison: Comparison): { name: string; text: string; isComplete: boolean }[] {
  const cellsOf = (row: Row) =>
    jobsOfRow(row).flatMap(
      ({ workload, variant, system }) => cellOf(comparison, workload, variant.name, system.name) ?? [],
    );
  return Object.entries(SECTIONS).flatMap(([name, rows]) => {
    const measured = rows.filter((row) => cellsOf(row).length === 2);
    if (measured.length === 0) return [];
    const lines = measured.map((row) => lineOf(row, cellsOf(row)));
    const figures = table(['Figure', 'halod', 'Compared with', 'Its figure', 'Ratio'], lines);
    const text = `${figures}\n\n${provenanceOf(comparison, measured.flatMap(cellsOf))}`;
    const hasRuns = measured.flatMap(cellsOf).every(({ runs }) => runs.length > 0);
    return { name, text, isComplete: hasRuns && measured.length === rows.length };
  });
}
