/** Runs any family of simulations: a sweep over many seeds, one seed again, or its mutants. Each returns whether all passed. */
import { createHash } from 'node:crypto';
import { withEdit } from './edited.js';
import type { Family, Print, SimOutcome, SimScenario } from './family.js';
import { keepFaults, shrink } from './shrink.js';
import { describeFault } from './world-faults.js';

/** Explained in main.ts. */
export interface SimOptions {
  readonly seeds: number;
  readonly from: number;
  readonly keep?: readonly number[] | undefined;
  readonly profile?: string | undefined;
  readonly all?: boolean | undefined;
  readonly trace?: boolean | undefined;
  readonly twice?: boolean | undefined;
}

const PROGRESS_INTERVAL_MS = 10_000;

export function replay(family: Family, seed: number, options: SimOptions, print: Print): boolean {
  let hasPassed = true;
  for (const whole of scenariosOf(family, seed, options)) {
    const kept = [...whole.faults.keys()].filter((i) => options.keep?.includes(i) ?? true);
    const scenario = keepFaults(whole, kept);
    const outcome = family.run(scenario, options.trace ? print : undefined);
    printRun(family, scenario, outcome, print);
    printFaults(whole, kept, print);
    const isRepeatable = !options.twice || repeats(family, scenario, outcome, print);
    hasPassed &&= outcome.violations.length === 0 && isRepeatable;
  }
  return hasPassed;
}

/** Unless `all` is set, the first run that fails ends the sweep, and is reduced to the faults that it needs. */
export function sweep(family: Family, options: SimOptions, print: Print): boolean {
  const tally = new Tally();
  const report = family.newReport?.();
  const end = options.from + options.seeds;
  let printedAt = performance.now();
  for (let seed = options.from; seed < end; seed++) {
    for (const scenario of scenariosOf(family, seed, options)) {
      const outcome = family.run(scenario);
      tally.add(scenario, outcome, family.countsOf(outcome));
      report?.add(outcome);
      if (outcome.violations.length > 0 && !options.all) {
        printFailure(family, scenario, outcome, print);
        return false;
      }
      if (outcome.violations.length > 0) printRun(family, scenario, outcome, print);
      if (options.twice && !repeats(family, scenario, outcome, print)) return false;
    }
    if (performance.now() - printedAt < PROGRESS_INTERVAL_MS) continue;
    printedAt = performance.now();
    print(`${tally.runs} runs; continue with --from ${seed + 1} --seeds ${end - seed - 1}`);
  }
  for (const row of [...(report?.rows() ?? []), ...tally.rows()]) print(row);
  const { runsMin = 0, names = [] } = family.mustHappen ?? {};
  const isLarge = tally.runs >= runsMin && options.profile === undefined;
  const missing = isLarge ? names.filter((name) => !tally.hasCounted(name)) : [];
  if (missing.length > 0) print(`never happened: ${missing.join(', ')}`);
  return missing.length === 0 && tally.failedRuns === 0;
}

export async function runMutants(family: Family, print: Print, only?: string): Promise<boolean> {
  const chosen = family.mutants.filter(({ name }) => only === undefined || name === only);
  if (chosen.length === 0)
    throw new Error(`no such mutant: ${only}; there are: ${family.mutants.map(({ name }) => name).join(', ')}`);
  let unexpected = 0;
  for (const mutant of chosen) {
    const detection = await withEdit(mutant.edit, `test/sim/${family.name}/family`, (copy: { FAMILY: Family }) =>
      copy.FAMILY.mutants[family.mutants.indexOf(mutant)]!.detect(),
    );
    const isExpected = (detection === undefined) === (mutant.harmless !== undefined);
    if (!isExpected) unexpected++;
    const note = mutant.harmless === undefined ? '' : ` (harmless: ${mutant.harmless})`;
    print(`${isExpected ? '✔' : '✘'} ${mutant.name}: ${detection ?? 'not detected'}${note}`);
  }
  print(`${chosen.length - unexpected} of ${chosen.length} mutants as expected`);
  return unexpected === 0;
}

function scenariosOf(family: Family, seed: number, { profile }: SimOptions): SimScenario[] {
  if (profile !== undefined && !family.profiles.includes(profile))
    throw new Error(`unknown profile ${profile}; choose one of ${family.profiles.join(', ')}`);
  const only = profile ?? family.profileOf?.(seed);
  return (only === undefined ? family.profiles : [only]).map((each) => family.scenarioOf(seed, each));
}

function repeats(family: Family, scenario: SimScenario, outcome: SimOutcome, print: Print): boolean {
  if (family.run(scenario).hash === outcome.hash) return true;
  print(`seed ${scenario.seed} ${scenario.profile} gives a different trace the second time`);
  return false;
}

function printFailure(family: Family, scenario: SimScenario, outcome: SimOutcome, print: Print): void {
  printRun(family, scenario, outcome, print);
  const { kept, outcome: reduced } = shrink(scenario, outcome, (fewer) => family.run(fewer));
  print(`${kept.length} of ${scenario.faults.length} faults are enough: ${reduced.violations[0]?.what}`);
  printFaults(scenario, kept, print);
  const flags = `--seed ${scenario.seed} --profile '${scenario.profile}' --keep ${kept.join(',') || 'none'}`;
  print(`replay: npm run sim -- ${family.name} ${flags} --trace`);
}

/** Prints at most three violations of each rule. */
function printRun(family: Family, { seed, profile }: SimScenario, outcome: SimOutcome, print: Print): void {
  const verdict = outcome.violations.length === 0 ? 'ok' : 'FAILED';
  print(`seed ${seed} ${profile}: ${verdict}; trace ${outcome.hash}; ${family.describe(outcome)}`);
  const seen = new Map<string, number>();
  for (const { rule, what, time } of outcome.violations) {
    seen.set(rule, (seen.get(rule) ?? 0) + 1);
    if (seen.get(rule)! <= 3) print(`  ${time === undefined ? '' : `${(time / 1_000).toFixed(3)}s `}${rule}: ${what}`);
  }
}

function printFaults({ faults }: SimScenario, kept: readonly number[], print: Print): void {
  for (const i of kept) print(`  ${i}: ${describeFault(faults[i]!)}`);
}

/** The sums over the runs of a sweep. */
class Tally {
  runs = 0;
  failedRuns = 0;
  readonly #counts = new Map<string, number>();
  /** By profile and rule. */
  readonly #broken = new Map<string, { runs: number; first: string }>();
  readonly #traces = createHash('sha256');

  add(
    { seed, profile }: SimScenario,
    { hash, violations }: SimOutcome,
    counts: Iterable<readonly [string, number]>,
  ): void {
    this.runs++;
    this.#traces.update(hash);
    for (const [name, times] of counts) this.#counts.set(name, (this.#counts.get(name) ?? 0) + times);
    if (violations.length > 0) this.failedRuns++;
    // each rule counts once per run
    for (const { rule, what } of new Map(violations.map((violation) => [violation.rule, violation])).values()) {
      const name = `${profile}: ${rule}`;
      const { runs, first } = this.#broken.get(name) ?? { runs: 0, first: `seed ${seed}: ${what.slice(0, 160)}` };
      this.#broken.set(name, { runs: runs + 1, first });
    }
  }

  hasCounted(name: string): boolean {
    return (this.#counts.get(name) ?? 0) > 0;
  }

  rows(): string[] {
    const { user, system } = process.cpuUsage();
    const counts = [...this.#counts].sort().map(([name, times]) => `${name} ${times}`);
    return [
      `${this.runs} runs in ${((user + system) / 1e6).toFixed(0)} s of CPU: ${this.failedRuns} broke a rule`,
      ...[...this.#broken].sort().map(([name, { runs, first }]) => `  ${name} in ${runs} runs; ${first}`),
      counts.join(', '),
      `traces ${this.#traces.digest('hex').slice(0, 16)}`,
    ];
  }
}
