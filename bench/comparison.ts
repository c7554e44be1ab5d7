/**
 * Runs workloads with all chosen systems, interleaved: every system once, then every system again, so that other work on the
 * machine affects all of them alike. A failed run is reported and counted, never silently repeated.
 */
import type { Progress } from './harness/progress.js';
import { median, printed } from './harness/stats.js';
import type { RunOutcome } from './harness/testbed.js';
import { Testbed } from './harness/testbed.js';
import type { ComparedSystem, Versions } from './peers/system.js';
import type { Variant, Workload, WorkloadOptions } from './workloads/workload.js';

/** The results of one system in one variant of a workload. */
export interface Cell {
  readonly workload: string;
  readonly variant: string;
  /** Name of the system. The result files in the repository call it `peer`. */
  readonly peer: string;
  /** Command, date and machine of the measurement. */
  readonly origin: string;
  readonly runs: RunOutcome[];
  readonly failures: string[];
}

export interface Comparison {
  /** By system. */
  readonly versions: Record<string, Versions>;
  cells: Cell[];
}

export interface ComparisonJob {
  readonly workload: Workload;
  readonly variant: Variant;
  readonly system: ComparedSystem;
}

/** The values of one figure, from all runs that have it. */
export function figuresOf(cell: Cell | undefined, key: string): number[] {
  const values = cell?.runs.map(({ figures }) => figures[key]) ?? [];
  return values.filter((value): value is number => Number.isFinite(value));
}

/** Median of the ratios of all rounds. In each round, all systems ran once, within minutes of each other. NaN if there is none. */
export function ratioOf(own: readonly number[], other: readonly number[]): number {
  // if a run has failed, nobody knows in which round, so compare the medians
  const ratios =
    own.length === other.length ? own.map((value, round) => value / other[round]!) : [median(own) / median(other)];
  return median(ratios.filter(Number.isFinite));
}

export function jobsOf(workloads: readonly Workload[], systems: readonly ComparedSystem[]): ComparisonJob[] {
  return workloads.flatMap((workload) =>
    workload.variants.flatMap((variant) =>
      systems.filter((system) => canRun(workload, system)).map((system) => ({ workload, variant, system })),
    ),
  );
}

function canRun(workload: Workload, system: ComparedSystem): boolean {
  return (workload.fits?.(system) ?? true) && (system.workloads?.includes(workload.name) ?? true);
}

/** Replaces the earlier results of these jobs in `comparison`, and calls `save` after each run. */
export async function runAll(
  jobs: readonly ComparisonJob[],
  { runs, origin, ...options }: WorkloadOptions & { readonly runs: number; readonly origin: string },
  comparison: Comparison,
  progress: Progress,
  save: () => void,
): Promise<void> {
  const isCellOf = (cell: Cell, { workload, variant, system }: ComparisonJob) =>
    cell.workload === workload.name && cell.variant === variant.name && cell.peer === system.name;
  comparison.cells = comparison.cells.filter((cell) => !jobs.some((job) => isCellOf(cell, job)));
  for (const variant of new Set(jobs.map((job) => job.variant))) {
    const group = jobs.filter((job) => job.variant === variant);
    const cells = group.map(({ workload, system }): Cell => {
      return { workload: workload.name, variant: variant.name, peer: system.name, origin, runs: [], failures: [] };
    });
    comparison.cells.push(...cells);
    for (let run = 1; run <= runs; run++) {
      for (const [index, job] of group.entries()) {
        const label = `${job.workload.name}, ${variant.name}, ${job.system.name}, run ${run}`;
        progress.show(label);
        try {
          const outcome = await runOnce(job, options);
          cells[index]!.runs.push(outcome);
          progress.done(`${label}: ${progressLine(job.workload, outcome)}`);
        } catch (error) {
          cells[index]!.failures.push((error as Error).message);
          progress.done(`${label}: FAILED: ${(error as Error).message}`);
        }
        save();
      }
    }
  }
}

async function runOnce({ variant, system }: ComparisonJob, options: WorkloadOptions): Promise<RunOutcome> {
  const testbed = await Testbed.open(system, variant.nodes, variant.setup(options));
  try {
    const figures = await variant.run(testbed, options);
    const outcome = await testbed.outcome();
    return { ...outcome, figures: { ...outcome.figures, ...figures } };
  } finally {
    await testbed.close();
  }
}

/** A line that shows progress: the first four figures, all faults, and the first problem. */
function progressLine({ columns }: Workload, { figures, faults, problems }: RunOutcome): string {
  const measured = columns.filter(({ key }) => figures[key] !== undefined).slice(0, 4);
  const figureTexts = measured.map(({ key, title }) => `${title} ${printed(figures[key]!)}`);
  const faultTexts = Object.entries(faults).flatMap(([name, count]) => (count > 0 ? [`${count} ${name}`] : []));
  return [figureTexts.join(', '), ...faultTexts, ...problems.slice(0, 1)].join('; ');
}
