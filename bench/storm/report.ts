/** The tables of the storm benchmark, in Markdown. */
import { table } from '../harness/report.js';
import { median, printed, sum } from '../harness/stats.js';
import { ABSORBED, type StormCase, TENFOLD } from './cases.js';
import type { StormResult } from './run-storm.js';
import type { StormSystem } from './scene.js';

export interface StormRuns {
  readonly storm: StormCase;
  readonly system: StormSystem;
  readonly results: StormResult[];
}

type Figure = (result: StormResult) => number;

const TITLES: Readonly<Record<StormSystem, string>> = { halod: 'halod', centrifugo: 'Centrifugo' };
/** Both systems' clients give up their first attempt after this time. */
const WINDOW_MS = 5_000;

/** Infinite if this share of the users did not come back. */
function secondsUntil(share: number): Figure {
  return ({ backMs, users }) => (backMs[Math.ceil(share * users) - 1] ?? Number.POSITIVE_INFINITY) / 1e3;
}

const FIGURES: Readonly<Record<string, Figure>> = {
  'Half back, s': secondsUntil(0.5),
  'All back, s': secondsUntil(1),
  'Attempts per user': ({ attempts, users }) => attempts / users,
  'Server CPU ms per user': ({ serverCpuMs, users }) => serverCpuMs / users,
  'Others’ p50 ms': ({ othersP50Ms }) => othersP50Ms,
  'Others’ p99 ms': ({ othersP99Ms }) => othersP99Ms,
};

const medianOf = (results: readonly StormResult[], figure: Figure): number => median(results.map(figure));

function figureCells(results: readonly StormResult[]): string[] {
  return Object.entries(FIGURES).map(([title, figure]) => {
    const value = medianOf(results, figure);
    if (value !== Number.POSITIVE_INFINITY) return printed(value);
    if (title.startsWith('Others')) return 'never arrived';
    const back = Math.floor(medianOf(results, ({ backMs }) => backMs.length));
    return title.startsWith('All') ? `${printed(back)} of ${printed(results[0]!.users)} back` : '–';
  });
}

/** Counts are totals over all runs, because a median would hide a fault in one of them. */
function checkCells(results: readonly StormResult[]): Record<string, string> {
  const total = (figure: Figure) => printed(sum(results.map(figure)));
  const part = (some: Figure, all: Figure) => `${total(some)} of ${total(all)}`;
  const typical = (figure: Figure) => printed(medianOf(results, figure));
  const back: Figure = (run) => run.backMs.length;
  return {
    Back: part(back, (run) => run.users),
    'Got their message once': part((run) => run.servedOnce, back),
    'Others’ messages missing': part(
      (run) => run.othersMissing,
      (run) => run.othersSent,
    ),
    Lost: total((run) => run.lost),
    Repeated: total((run) => run.repeated),
    'Health checks unanswered': part(
      (run) => run.healthTimeouts,
      (run) => run.healthChecks,
    ),
    'Not ready': total((run) => run.healthRefusals),
    '`authenticate` per user': typical((run) => run.lookups / run.users),
    'Generator’s cores': typical((run) => run.generatorCores),
    'Its busiest second': typical((run) => run.generatorPeakCores),
  };
}

/** One run in one line. */
export function describeStorm(result: StormResult): string {
  const figures = figureCells([result]).map((cell, index) => [Object.keys(FIGURES)[index], cell]);
  return [...figures, ...Object.entries(checkCells([result]))].map((pair) => pair.join(': ')).join('; ');
}

/** The most users a second in any `WINDOW_MS`, or in the whole storm if it was shorter. */
function bestRate({ backMs, elapsedMs }: StormResult): number {
  let [first, most] = [0, 0];
  for (const [last, atMs] of backMs.entries()) {
    while (backMs[first]! < atMs - WINDOW_MS) first++;
    most = Math.max(most, last - first + 1);
  }
  return (most * 1e3) / Math.min(WINDOW_MS, elapsedMs);
}

/** Users a second, from the clients' first timeouts until the limit, or until nine in ten are back and the overload is over. */
function sustainedRate(result: StormResult): number {
  const endMs = Math.min(result.elapsedMs, secondsUntil(0.9)(result) * 1e3);
  const admitted = result.backMs.filter((atMs) => atMs > WINDOW_MS && atMs <= endMs).length;
  return endMs > WINDOW_MS ? (admitted * 1e3) / (endMs - WINDOW_MS) : Number.NaN;
}

function tenfoldTable(all: readonly StormRuns[]): string[] {
  const rows = all
    .filter(({ storm }) => storm.name === TENFOLD.name)
    .map(({ system, results }) => {
      const small = all.find((runs) => runs.storm.name === ABSORBED.name && runs.system === system)!.results;
      const best = results.map((result, run) => Math.max(bestRate(result), bestRate(small[run]!)));
      const sustained = results.map(sustainedRate);
      return [TITLES[system], median(best), median(sustained), median(sustained.map((rate, run) => rate / best[run]!))];
    });
  return rows.length > 0 ? [table(['System', 'Best rate, users/s', 'At ten times the load', 'Ratio'], rows)] : [];
}

function ratioRows(all: readonly StormRuns[], { storm, system, results }: StormRuns): string[][] {
  const own = all.find((runs) => runs.storm === storm && runs.system === 'halod');
  if (system === 'halod' || own === undefined) return [];
  const ratios = Object.values(FIGURES).map((figure) => {
    const other = medianOf(results, figure);
    return printed(Number.isFinite(other) ? medianOf(own.results, figure) / other : Number.NaN);
  });
  return [['', 'ratio', ...ratios]];
}

export function stormTables(all: readonly StormRuns[]): string {
  const isFirst = (runs: StormRuns) => runs === all.find(({ storm }) => storm === runs.storm);
  const head = (runs: StormRuns, title: string) => [isFirst(runs) ? title : '', TITLES[runs.system]];
  const figures = all.flatMap((runs) => {
    const { title, users, share } = runs.storm;
    const name = `${title}: ${printed(users)} users, ${share} of a core`;
    return [[...head(runs, name), ...figureCells(runs.results)], ...ratioRows(all, runs)];
  });
  const checks = all.map((runs) => [...head(runs, runs.storm.title), ...Object.values(checkCells(runs.results))]);
  return [
    table(['Storm', 'System', ...Object.keys(FIGURES)], figures),
    table(['Storm', 'System', ...Object.keys(checkCells(all[0]!.results))], checks),
    ...tenfoldTable(all),
  ].join('\n\n');
}
