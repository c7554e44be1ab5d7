/** The table of the benchmark, as the terminal and the manual show it. */
import { table } from '../harness/report.js';
import { printed } from '../harness/stats.js';
import type { Versions } from '../peers/system.js';
import type { ContenderResult, UnitCost } from './measure.js';
import type { FeatureRow } from './row.js';

const GROWTH_GOAL = 1.3;

export interface RowResult {
  readonly name: string;
  readonly sizes: readonly number[];
  readonly halod: ContenderResult;
  readonly peer: ContenderResult | undefined;
  readonly versions: Versions;
  /** The command, the date and the machine. */
  readonly origin: string;
}

export function errorsOf({ halod, peer }: RowResult): string[] {
  return [halod, peer].flatMap((result) => (result && 'error' in result ? [result.error] : []));
}

export function isMissingProgram(error: string): boolean {
  return error.includes('is not installed');
}

function costsOf(result: ContenderResult | undefined): readonly UnitCost[] {
  return result && 'costs' in result ? result.costs : [];
}

function cpuCell(result: ContenderResult | undefined): string {
  if (result && 'error' in result) return isMissingProgram(result.error) ? 'not installed' : '**failed**';
  return costsOf(result)
    .map(({ cpuMicros }) => printed(cpuMicros))
    .join('; ');
}

function boldAbove(limit: number, value: number): string {
  return value > limit ? `**${printed(value)}**` : printed(value);
}

function cellsOf(row: FeatureRow, result: RowResult): string[] {
  const [ours, theirs] = [costsOf(result.halod), costsOf(result.peer)];
  const ratios = ours.flatMap(({ cpuMicros }, i) => (theirs[i] ? [cpuMicros / theirs[i].cpuMicros] : []));
  const delays = [ours, theirs].map((costs) => costs.map(({ p50Ms }) => printed(p50Ms)).join('; '));
  return [
    `\`${row.name}\`: ${row.unit}`,
    `${result.sizes.map(printed).join('; ')} ${row.input}`,
    cpuCell(result.halod),
    ours[1] ? boldAbove(GROWTH_GOAL, ours[1].cpuMicros / ours[0]!.cpuMicros) : '',
    delays[0]!,
    row.peer?.[0] ?? '',
    cpuCell(result.peer),
    delays[1]!,
    ratios.map((ratio) => boldAbove(1, ratio)).join('; '),
  ];
}

export function progressLine(row: FeatureRow, result: RowResult): string {
  const [, , cpu, growth, , , , , ratio] = cellsOf(row, result).map((cell) => cell.replaceAll('*', '') || '–');
  return [`${row.name}: CPU µs ${cpu}, growth ${growth}, ratio ${ratio}`, ...errorsOf(result)].join('\n  ');
}

/** Shows the rows that have a result, in the order of `rows`. */
export function featureReport(rows: readonly FeatureRow[], results: ReadonlyMap<string, RowResult>): string {
  const shown = rows.flatMap((row) => results.get(row.name) ?? []);
  const head = ['Feature', 'Inputs', 'CPU µs', 'Growth', 'Delay ms', 'Compared with', 'Its CPU µs', 'Its delay ms'];
  const cells = rows.flatMap((row) => (results.has(row.name) ? [cellsOf(row, results.get(row.name)!)] : []));
  const errors = shown.flatMap((each) => errorsOf(each).map((error) => `- \`${each.name}\`: ${error.split('\n')[0]}`));
  const origins = [...new Set(shown.map(({ origin }) => origin))].join('; ');
  const versions = Object.entries(Object.assign({}, ...shown.map((each) => each.versions)));
  const note = [`Measured with ${origins}`, ...versions.map((pair) => pair.join(' '))].join(', ');
  return [table([...head, 'Ratio'], cells), errors.join('\n'), `${note}.`].filter(Boolean).join('\n\n');
}
