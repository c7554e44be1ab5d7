/** The workload `scale`: runs each case at its usual size and at ten times that, and compares the two. It is for halod alone. */
import type { Chart } from '../../harness/chart.js';
import { type Figure, figureTable, missedGoals } from '../../harness/figures.js';
import { Progress } from '../../harness/progress.js';
import { ResultFiles, table } from '../../harness/report.js';
import { printed } from '../../harness/stats.js';
import { ScaleBed } from './bed.js';
import type { Outcome, ScaleCase } from './case.js';

const FACTORS = [1, 10] as const;
const COST_RATIO_MAX = 1.5;
const DELAY_MAX_MS = 50;

interface Result extends Pick<ScaleCase, 'name' | 'title' | 'unit' | 'sizeName'> {
  /** One for each of `FACTORS`. */
  readonly runs: readonly (Outcome & { readonly size: number })[];
}

/** Resolves with false if a goal was missed. */
export async function runScale(
  cases: readonly ScaleCase[],
  origin: string,
  options: { readonly extend?: boolean },
): Promise<boolean> {
  const files = new ResultFiles('scale', options);
  const progress = new Progress(cases.length * FACTORS.length);
  const results: Result[] = [];
  for (const scaleCase of cases) {
    const { name, title, unit, sizeName, usualSize } = scaleCase;
    const runs: Result['runs'][number][] = [];
    for (const size of FACTORS.map((factor) => factor * usualSize)) {
      const step = `${name}, ${printed(size)} ${sizeName}`;
      progress.show(step);
      const outcome = await runOnce(scaleCase, size);
      runs.push({ size, ...outcome });
      const pauses = `longest turn ${printed(outcome.longestTurnMs)} ms, worst delay ${printed(outcome.worstDelayMs)} ms`;
      progress.done(`${step}: ${printed(outcome.microsPerUnit)} µs per ${unit}, ${pauses}`);
    }
    results.push({ name, title, unit, sizeName, runs });
    const charts = chartsOf(results);
    const links = Object.keys(charts).map((chart) => files.chartLink(chart));
    files.save({ origin, results }, { page: pageOf(results, links, origin), charts });
  }
  const missed = results.flatMap((result) => missedGoals(goalsOf(result)).map((goal) => `${result.name}: ${goal}`));
  console.log([...missed, `written to ${files.pageFile}`].join('\n'));
  return missed.length === 0;
}

async function runOnce(scaleCase: ScaleCase, size: number): Promise<Outcome> {
  const bed = new ScaleBed((await scaleCase.options?.(size)) ?? [], scaleCase.onDisk);
  try {
    await bed.cluster.startAll(scaleCase.nodes);
    return await scaleCase.run(bed, size);
  } finally {
    await bed.close();
  }
}

function goalsOf({ runs, sizeName }: Result): Figure[] {
  const ratio = runs.at(-1)!.microsPerUnit / runs[0]!.microsPerUnit;
  const ofRuns = runs.flatMap(({ size, worstDelayMs, figures = [] }) =>
    [{ name: 'worst delay', value: worstDelayMs, unit: 'ms', goalMax: DELAY_MAX_MS }, ...figures].map((figure) => ({
      ...figure,
      name: `${printed(size)} ${sizeName}: ${figure.name}`,
    })),
  );
  return [{ name: 'cost at ten times the size', value: ratio, unit: '×', goalMax: COST_RATIO_MAX }, ...ofRuns];
}

function chartsOf(results: readonly Result[]): Record<string, Chart> {
  const chart = (title: string, valueName: string, pick: (run: Outcome, usual: Outcome) => number): Chart => ({
    title,
    valueName,
    type: 'bars',
    categories: results.map(({ name }) => name),
    series: FACTORS.map((factor, i) => ({
      name: factor === 1 ? 'usual size' : `${factor} times the size`,
      data: results.map(({ runs }) => pick(runs[i]!, runs[0]!)),
    })),
  });
  return {
    cost: chart('Cost of a unit of work', 'usual size = 1', (run, usual) => run.microsPerUnit / usual.microsPerUnit),
    delay: chart('Worst delay of the steady load', 'ms', (run) => run.worstDelayMs),
    turn: chart('Longest turn of a node', 'ms of CPU', (run) => run.longestTurnMs),
  };
}

function pageOf(results: readonly Result[], chartLinks: readonly string[], origin: string): string {
  const sections = results.map((result) => {
    const { title, sizeName, unit, runs } = result;
    const head = [sizeName, `CPU µs per ${unit}`, 'longest turn, ms', 'worst delay, ms', 'p99, ms', 'p99 before, ms'];
    const rows = runs.map((r) => [r.size, r.microsPerUnit, r.longestTurnMs, r.worstDelayMs, r.p99Ms, r.quietP99Ms]);
    return `## ${title}\n\n${table(head, rows)}\n\n${figureTable(goalsOf(result))}`;
  });
  const intro = `# Ten times the size

Beside each case, 50 users get 50 messages a second on channels of their own. The delays are theirs, from publish to delivery, and
are only meaningful on a quiet machine. The cost is the CPU time of all nodes, less what they use for these users alone. The longest
turn is the most CPU time that a node used without running its timers.`;
  return [intro, ...chartLinks, ...sections, origin].join('\n\n');
}
