/** The pages and charts that benchmarks write. */
import test from 'ava';
import { type Cell, type Comparison, jobsOf } from '../../bench/comparison.js';
import { comparisonReport } from '../../bench/comparison-report.js';
import { summaryOf, writeSummaryToDocs } from '../../bench/comparison-summary.js';
import { drawChart } from '../../bench/harness/chart.js';
import { figureTable, missedGoals } from '../../bench/harness/figures.js';
import { ResultFiles } from '../../bench/harness/report.js';
import { SYSTEMS } from '../../bench/peers/registry.js';
import { WORKLOADS } from '../../bench/workloads/registry.js';

const NO_FAULTS = { lost: 0, repeated: 0, reordered: 0, misrouted: 0, unreadable: 0 };

/** Results of one system, with a run for each of these CPU times per delivery. Each run lost `lost` messages. */
function cell(peer: string, cpuMicros: readonly number[], lost = 0): Cell {
  return {
    workload: 'unicast',
    variant: '3 nodes',
    peer,
    origin: 'command, date and machine',
    runs: cpuMicros.map((serverMicros) => ({
      figures: { serverMicros, perSecond: 1e6 / serverMicros },
      faults: { ...NO_FAULTS, lost },
      problems: [],
    })),
    failures: [],
  };
}

function reportOf(...cells: Cell[]) {
  const comparison: Comparison = { versions: { nats: { 'nats-server': '2' } }, cells };
  return comparisonReport(comparison, new ResultFiles('comparison', {}));
}

test('a table shows the median, the smallest and the largest figure, and "none" if there were no faults', (t) => {
  const { page } = reportOf(cell('nats', [12, 10, 11]));
  t.regex(page, /\| NATS core \| 3 \| 90,909 \(83,333\.\.100,000\) \| 11 \(10\.\.12\) \|.*\| none \|/);
});

test('a table shows lost messages and failed runs', (t) => {
  const { page } = reportOf({ ...cell('nats', [12, 10], 3), failures: ['it broke'] });
  t.regex(page, /\| 2, 1 failed \|.*\| 6 lost \|/);
});

test('two systems are compared by the median of their ratios in all rounds', (t) => {
  const { page } = reportOf(cell('halod', [10, 20, 90]), cell('nats', [10, 10, 30]));
  // halod / nats in the three rounds: 1, 2 and 3
  t.regex(page, /\| unicast, 3 nodes: server CPU µs per delivery \| less \| 2 \|/);
});

test('the summary marks the rows in which halod is behind, and only goes into the manual when it is complete', (t) => {
  const comparison = { versions: {}, cells: [cell('halod', [10]), cell('nats', [5]), cell('centrifugo', [40])] };
  const { text, chart } = summaryOf(comparison)!;
  t.true(text.includes('| 100,000 | Centrifugo + Redis | 25,000 | 4 |'));
  t.true(text.includes('| 100,000 | NATS core | 200,000 | **0.50** |'));
  t.deepEqual(chart.series[0]!.data, [4, 0.5]);
  t.throws(() => writeSummaryToDocs(comparison), { message: /needs every row/ });
});

test('every compared system has workloads, and every headline figure has a column that says whether more or less is better', (t) => {
  for (const system of SYSTEMS) t.true(jobsOf(WORKLOADS, [system]).length > 0);
  for (const { headlines, columns } of WORKLOADS)
    for (const key of headlines) t.truthy(columns.find((column) => column.key === key)?.better);
});

test('a chart is drawn from plain data, with or without categories', (t) => {
  const series = [{ name: 'a', data: [1, null, 3] }];
  for (const type of ['bars', 'lines'] as const)
    t.regex(drawChart({ title: 'title', type, categories: ['x', 'y', 'z'], series }), /^<svg[\s\S]*title/);
  t.regex(drawChart({ title: 'title', type: 'lines', series: [{ name: 'b', data: [[0, 1]] }] }), /^<svg/);
});

test('a figure misses its goal if it is above the maximum, or was not measured', (t) => {
  const figures = [1, 2, Number.NaN].map((value) => ({ name: `${value}`, value, goalMax: 1 }));
  t.is(missedGoals(figures).length, 2);
  t.is(figureTable(figures).match(/missed/g)?.length, 2);
});
