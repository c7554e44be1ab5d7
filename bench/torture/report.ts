/** The page that `npm run torture` writes. */
import type { Chart } from '../harness/chart.js';
import { figureTable, missedGoals } from '../harness/figures.js';
import type { Report, ResultFiles } from '../harness/report.js';
import type { TortureOutcome } from './harness/outcome.js';

/** The most recent run of a scenario. */
interface SavedRun extends TortureOutcome {
  readonly name: string;
  readonly title: string;
  /** The command, the date and the machine. */
  readonly origin: string;
}

export interface Results {
  scenarios: SavedRun[];
}

/** Describes each guarantee that a run broke, and each goal that it missed. */
export function brokenGuarantees({ figures, failures }: TortureOutcome): string[] {
  return [...missedGoals(figures), ...failures];
}

export function tortureReport({ scenarios }: Results, files: ResultFiles): Report {
  const sections = scenarios.map((saved) => {
    const broken = brokenGuarantees(saved);
    return [
      `## ${saved.title}`,
      saved.origin,
      figureTable(saved.figures),
      broken.length === 0 ? 'All guarantees held.' : `**Broken**: ${broken.slice(0, 10).join('; ')}`,
      ...(saved.chart === undefined ? [] : [files.chartLink(saved.name)]),
    ].join('\n\n');
  });
  const note = 'Nodes and clients run on the same cores, so times are longer than on separate machines.';
  const page = ['# Real processes under faults', note, ...sections];
  const charts = scenarios.flatMap(({ name, chart }): [string, Chart][] =>
    chart === undefined ? [] : [[name, chart]],
  );
  return { page: page.join('\n\n'), charts: Object.fromEntries(charts) };
}
