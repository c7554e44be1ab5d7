/** The comparison as a page: ratios, all figures, and how each system was configured. */
import { type Cell, type Comparison, cellOf, faultsOf, figuresOf, ratioOf } from './comparison.js';
import { summaryOf } from './comparison-summary.js';
import type { Chart } from './harness/chart.js';
import { type Report, type ResultFiles, table } from './harness/report.js';
import { median, printed, printedRuns } from './harness/stats.js';
import { SYSTEMS } from './peers/registry.js';
import { capacityReport, roomsReport } from './workloads/capacity/report.js';
import { WORKLOADS } from './workloads/registry.js';
import type { Workload } from './workloads/workload.js';

const OTHER_CORES = { key: 'otherCores', title: 'cores used by other processes' } as const;

function variantNames({ variants }: Workload): string[] {
  return [...new Set(variants.map(({ name }) => name))];
}

function titleOf(name: string): string {
  return SYSTEMS.find((system) => system.name === name)?.title ?? name;
}

/** A table that compares halod with the other systems, or the first system with the rest if halod was not measured. */
function ratios(comparison: Comparison): string {
  const measured = SYSTEMS.filter(({ name }) => comparison.cells.some(({ peer }) => peer === name));
  const base = measured.find(({ name }) => name === 'halod') ?? measured[0]!;
  const others = measured.filter((system) => system !== base);
  const rows = WORKLOADS.flatMap((workload) =>
    workload.headlines.flatMap((key) =>
      variantNames(workload).flatMap((name) => {
        const own = figuresOf(cellOf(comparison, workload, name, base.name), key);
        const ratiosToOthers = others
          .map((system) => ratioOf(own, figuresOf(cellOf(comparison, workload, name, system.name), key)))
          .map((ratio) => (Number.isNaN(ratio) ? '' : printed(ratio)));
        const { title, better } = workload.columns.find((column) => column.key === key)!;
        const isEmpty = ratiosToOthers.every((ratio) => ratio === '');
        return isEmpty ? [] : [[`${workload.name}, ${name}: ${title}`, better!, ...ratiosToOthers]];
      }),
    ),
  );
  return table([`${base.title} ÷`, 'better is', ...others.map(({ title }) => title)], rows);
}

/** Failed runs have no figures. Problems are unexpected events, such as a closed connection. */
function runsOf({ runs, failures }: Cell): string {
  const failed = failures.length > 0 ? `, ${failures.length} failed` : '';
  const withProblems = runs.filter(({ problems }) => problems.length > 0).length;
  return `${runs.length}${failed}${withProblems > 0 ? `, ${withProblems} with problems` : ''}`;
}

function section(comparison: Comparison, workload: Workload, files: ResultFiles): string {
  const columns = [...workload.columns, OTHER_CORES];
  const cells = comparison.cells.filter((cell) => cell.workload === workload.name);
  const measuredWith = new Set(cells.map(({ origin }) => origin));
  const tables = variantNames(workload).flatMap((name) => {
    const variantCells = SYSTEMS.flatMap((system) => cellOf(comparison, workload, name, system.name) ?? []);
    const rows = variantCells.map((cell) => [
      titleOf(cell.peer),
      runsOf(cell),
      ...columns.map(({ key }) => printedRuns(figuresOf(cell, key))),
      faultsOf(cell),
    ]);
    const head = ['', 'runs', ...columns.map(({ title }) => title), 'faults'];
    return rows.length === 0 ? [] : [`**${name}**`, table(head, rows)];
  });
  const notes = [[...measuredWith].join('; '), workload.configuration].filter(Boolean);
  return [`## ${workload.title}`, ...notes, ...tables, files.chartLink(workload.name)].join('\n\n');
}

/** Chart of the first headline figure: a bar per system and variant, or a line per system if there are more than 4 variants. */
function chartOf(comparison: Comparison, workload: Workload): Chart {
  const { columns, headlines, variants, name } = workload;
  const { title, key } = columns.find((column) => column.key === headlines[0])!;
  const systems = SYSTEMS.filter((system) =>
    comparison.cells.some((cell) => cell.workload === name && cell.peer === system.name),
  );
  const value = (variant: string, system: string) => {
    const middle = median(figuresOf(cellOf(comparison, workload, variant, system), key));
    return Number.isFinite(middle) ? middle : null;
  };
  const names = variants.map((variant) => variant.name);
  const common = { title: workload.title, subtitle: title };
  if (names.length > 4) {
    const series = systems.map((system) => ({
      name: system.title,
      data: names.map((variant) => value(variant, system.name)),
    }));
    return { ...common, type: 'lines', categories: names, series };
  }
  const series = names.map((variant) => ({
    name: variant,
    data: systems.map((system) => value(variant, system.name)),
  }));
  return { ...common, type: 'bars', categories: systems.map((system) => system.title), series };
}

export function comparisonReport(comparison: Comparison, files: ResultFiles): Report {
  const measured = WORKLOADS.filter(({ name }) => comparison.cells.some((cell) => cell.workload === name));
  const usual = measured.filter(({ configuration }) => configuration === undefined).map(({ name }) => name);
  const systems = SYSTEMS.filter(({ name }) => comparison.versions[name] !== undefined);
  const versions = (name: string) => Object.entries(comparison.versions[name]!).map((entry) => entry.join(' '));
  const configuration = systems.map((system) => [
    system.title,
    system.guarantee,
    system.configuration,
    versions(system.name).join(', '),
  ]);
  const capacity = capacityReport(comparison);
  const page = [
    '# halod compared with other systems',
    'Servers and generator share the cores; everything is on 127.0.0.1. Figures are the median (smallest..largest) of the runs. How they are measured: [benchmarks](../README.md).',
    '## Summary',
    ...Object.values(capacity?.sections ?? {}),
    ...[...roomsReport(comparison), ...summaryOf(comparison)].map(({ text }) => text),
    '## Ratios',
    'The ratio is computed for each round of runs; shown is the median of all rounds.',
    ratios(comparison),
    ...measured.map((workload) => section(comparison, workload, files)),
    ...(usual.length === 0
      ? []
      : [
          `## Configuration in ${usual.join(', ')}`,
          table(['', 'guarantee', 'configuration', 'versions'], configuration),
        ]),
  ].join('\n\n');
  const charts = Object.fromEntries(measured.map((workload) => [workload.name, chartOf(comparison, workload)]));
  return { page, charts: { ...charts, ...(capacity && { capacity: capacity.chart }) } };
}
