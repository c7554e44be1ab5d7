/** The pages and charts that benchmarks write. */

import test from 'ava';
import { type Cell, type Comparison, isDue, jobsOf } from '../../bench/comparison.js';
import { withSections } from '../../bench/comparison-docs.js';
import { comparisonReport } from '../../bench/comparison-report.js';
import { summaryOf } from '../../bench/comparison-summary.js';
import { drawChart } from '../../bench/harness/chart.js';
import { figureTable, missedGoals } from '../../bench/harness/figures.js';
import { ResultFiles } from '../../bench/harness/report.js';
import { jetstream } from '../../bench/peers/nats.js';
import { SYSTEMS } from '../../bench/peers/registry.js';
import { capacity } from '../../bench/workloads/capacity/capacity.js';
import { capacityReport, roomsReport } from '../../bench/workloads/capacity/report.js';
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

test('the summary marks the rows in which halod is behind, and says that rows are missing', (t) => {
  const comparison = {
    versions: {},
    cells: [cell('halod', [10]), cell('nats', [5]), cell('centrifugo-history', [40])],
  };
  const { text, isComplete } = summaryOf(comparison)[0]!;
  t.true(text.includes('| 100,000 | Centrifugo + Redis, history | 25,000 | 4 |'));
  t.true(text.includes('| 100,000 | NATS core | 200,000 | **0.50** |'));
  t.false(isComplete);
});

test('a section of the manual without new results keeps its figures', (t) => {
  const section = (name: string, text: string) => `<!-- bench: ${name} -->\n\n${text}\n\n<!-- end of ${name} -->\n`;
  t.is(
    withSections(section('a', 'old') + section('b', 'old'), { b: 'new' }),
    section('a', 'old') + section('b', 'new'),
  );
});

function splitsOfJetStream(): Comparison {
  const cells = [
    { ...cell('nats-js', [200], 7), workload: 'capacity', variant: '12 machines: 4 streams' },
    { ...cell('nats-js', [100]), workload: 'capacity', variant: '12 machines: 12 streams' },
  ];
  return { versions: {}, cells };
}

test('a resumed comparison tries the remaining splits once, and repeats only the best', (t) => {
  const jobs = jobsOf([capacity], [jetstream]).filter(({ variant }) => variant.machines === 12);
  const dueIn = (round: number) =>
    jobs.filter((job) => isDue(splitsOfJetStream(), job, round)).map(({ variant }) => variant.name);
  t.deepEqual(dueIn(1), ['12 machines: 48 streams']);
  t.deepEqual(dueIn(2), ['12 machines: 12 streams']);
});

test('the table of capacity shows the best split, lost messages, and rates that the generator limited', (t) => {
  const comparison = splitsOfJetStream();
  t.regex(capacityReport(comparison)!.sections.capacity, /\| 10,000 \| – \| – \| 12 streams \|[\s\S]*7 lost/);
  Object.assign(comparison.cells[1]!.runs[0]!.figures, { idleHostCores: 0, quotaPercent: 70 });
  t.regex(capacityReport(comparison)!.sections.capacity, /\| ≥ 10,000 \|/);
});

function capacityCell(peer: string, variant: string, cpuMicros: readonly number[]): Cell {
  return { ...cell(peer, cpuMicros), workload: 'capacity', variant };
}

test('the gain from more machines is computed within each round, and has a range', (t) => {
  const { page } = reportOf(
    capacityCell('halod', '1 machine', [10, 40, 30]),
    capacityCell('halod', '12 machines', [5, 10, 10, 1]),
  );
  t.true(page.includes('| 3 (2..4) | all alike |'));
});

test('the table of rooms compares halod with the best split of each system', (t) => {
  const cells = [capacityCell('halod', '12 machines', [50]), ...splitsOfJetStream().cells];
  const [report] = roomsReport({ versions: {}, cells: cells.map((each) => ({ ...each, workload: 'rooms' })) });
  t.true(report!.text.includes('| 12 streams | 10,000 | 2 |'));
  t.false(report!.isComplete);
});

test('the report on capacity describes its own setup instead of the usual one', (t) => {
  const { page } = reportOf(capacityCell('nats', '1 machine', [10]));
  t.regex(page, /An app at each server/);
  t.notRegex(page, /## Configuration/);
});

test('a table is not ready for the manual if one of its results is missing or has only failed runs', (t) => {
  const all = capacity.variants.map(({ system, name }) => capacityCell(system!, name, [10]));
  t.true(capacityReport({ versions: {}, cells: all })!.isComplete);
  t.false(capacityReport({ versions: {}, cells: all.slice(1) })!.isComplete);
  const cells = [cell('halod-production', [10]), cell('centrifugo-production', [])];
  t.false(summaryOf({ versions: {}, cells })[0]!.isComplete);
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
