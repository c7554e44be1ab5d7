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
  /** Name of the system. */
  readonly peer: string;
  /** Command, date and machine of the measurement. */
  origin: string;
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

/** Lost, repeated, reordered and wrong messages of all runs together; 'none' if there were none. */
export function faultsOf({ runs }: Cell): string {
  const counts = new Map<string, number>();
  for (const { faults } of runs)
    for (const [name, count] of Object.entries(faults)) counts.set(name, (counts.get(name) ?? 0) + count);
  const found = [...counts].filter(([, count]) => count > 0);
  return found.length === 0 ? 'none' : found.map(([name, count]) => `${count} ${name}`).join(', ');
}

export function cellOf({ cells }: Comparison, workload: Workload, variant: string, system: string): Cell | undefined {
  return cells.find((cell) => cell.workload === workload.name && cell.variant === variant && cell.peer === system);
}

/** Of a system's ways to use this many machines, the one with the highest first headline figure. */
export function bestCell(
  comparison: Comparison,
  workload: Workload,
  system: string,
  machines: number,
): Cell | undefined {
  const score = (cell: Cell) => median(figuresOf(cell, workload.headlines[0]!));
  return workload.variants
    .filter((variant) => variant.machines === machines)
    .flatMap(({ name }) => cellOf(comparison, workload, name, system) ?? [])
    .filter(({ runs }) => runs.length > 0)
    .sort((a, b) => score(b) - score(a))[0];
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
      systems
        .filter((system) => canRun(workload, system) && (variant.system ?? system.name) === system.name)
        .map((system) => ({ workload, variant, system })),
    ),
  );
}

function canRun(workload: Workload, system: ComparedSystem): boolean {
  return (workload.fits?.(system) ?? true) && (system.workloads?.includes(workload.name) ?? true);
}

/** Whether a job has to run in this round: its results lack that run, and no alternative has proved better. */
export function isDue(comparison: Comparison, { workload, variant, system }: ComparisonJob, round: number): boolean {
  const cell = cellOf(comparison, workload, variant.name, system.name);
  if ((cell?.runs.length ?? 0) >= round) return false;
  if (round === 1 || variant.machines === undefined) return true;
  return cell === (bestCell(comparison, workload, system.name, variant.machines) ?? cell);
}

/** Adds to `comparison` the runs of these jobs that it lacks, and calls `save` after each. */
export async function runAll(
  jobs: readonly ComparisonJob[],
  { runs, origin, ...options }: WorkloadOptions & { readonly runs: number; readonly origin: string },
  comparison: Comparison,
  progress: Progress,
  save: () => void,
): Promise<void> {
  for (let round = 1; round <= runs; round++) {
    for (const job of jobs) {
      if (!isDue(comparison, job, round)) continue;
      const { workload, variant, system } = job;
      let cell = cellOf(comparison, workload, variant.name, system.name);
      if (cell === undefined) {
        cell = { workload: workload.name, variant: variant.name, peer: system.name, origin, runs: [], failures: [] };
        comparison.cells.push(cell);
      }
      cell.origin = origin;
      const label = `${workload.name}, ${variant.name}, ${system.name}, run ${round}`;
      progress.show(label);
      try {
        const outcome = await runOnce(job, options);
        cell.runs.push(outcome);
        progress.done(`${label}: ${progressLine(workload, outcome)}`);
      } catch (error) {
        cell.failures.push((error as Error).message);
        progress.done(`${label}: FAILED: ${(error as Error).message}`);
      }
      save();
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
