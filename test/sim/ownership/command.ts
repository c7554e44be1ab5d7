/**
 * `npm run sim -- ownership`: runs a random scenario for each seed, with all profiles in turn. If a scenario fails, the command
 * leaves out as many faults as possible and prints how to replay the rest. A large sweep also fails if it never covered one of
 * the situations listed below.
 */
import { Core } from '../../../lib/core/node.js';
import type { SimOptions } from '../membership/command.js';
import { describeFault } from '../world-faults.js';
import { runOwnershipMutants } from './mutants.js';
import { OutageReport } from './outage-report.js';
import { type OwnershipOutcome, runOwnership } from './run.js';
import {
  makeOwnershipScenario,
  OWNERSHIP_PROFILES,
  type OwnershipProfile,
  type OwnershipScenario,
} from './scenario.js';

/** A sweep of at least this many seeds must include everything in `MUST_HAPPEN`. */
const SEEDS_MIN = 500;
/** Kinds of faults, changes of a member's state, and causes of outages. */
const MUST_HAPPEN = [
  'kill',
  'silence',
  'restart',
  'stall',
  'partition',
  'cut',
  'clog',
  'break',
  'command',
  'joining→alive',
  'draining→left',
  'suspect→failed',
  'suspect→alive',
  'failed→alive',
  'failed→joining',
  'left→joining',
  'failed→forgotten',
  'outage killed',
  'outage silent',
  'outage paused',
  'outage cut off',
  'outage left',
  'outage handover',
];
const SEEDS_PER_PROGRESS_LINE = 250;

export async function ownershipCommand(options: SimOptions, print: (line: string) => void): Promise<boolean> {
  if (options.mutants) return await runOwnershipMutants(print, options.mutant);
  if (options.seed !== undefined) return replay(options.seed, options, print);
  return sweep(options, print);
}

function scenarioOf(seed: number, { profile }: SimOptions): OwnershipScenario {
  if (profile !== undefined && !OWNERSHIP_PROFILES.some((known) => known === profile))
    throw new Error(`unknown profile ${profile}; known are ${OWNERSHIP_PROFILES.join(', ')}`);
  return makeOwnershipScenario(seed, profile as OwnershipProfile | undefined);
}

function replay(seed: number, options: SimOptions, print: (line: string) => void): boolean {
  const whole = scenarioOf(seed, options);
  const { keep } = options;
  const scenario = keep === undefined ? whole : keepFaults(whole, keep);
  const outcome = runOwnership(scenario, Core, options.trace ? { onTraceLine: print } : {});
  for (const [i, fault] of whole.faults.entries())
    if (keep === undefined || keep.includes(i)) print(`  ${i}: ${describeFault(fault)}`);
  print(summary(outcome));
  for (const { time, rule, what } of outcome.violations) print(`  ${(time / 1_000).toFixed(3)}s ${rule}: ${what}`);
  return outcome.violations.length === 0;
}

function sweep(options: SimOptions, print: (line: string) => void): boolean {
  const totals = new Map<string, number>();
  const add = (name: string, times: number) => totals.set(name, (totals.get(name) ?? 0) + times);
  const report = new OutageReport();
  const startedAt = performance.now();
  let slowestMs = 0;
  for (let i = 0; i < options.seeds; i++) {
    const scenario = scenarioOf(options.from + i, options);
    const outcome = runOwnership(scenario, Core);
    for (const [name, times] of outcome.counts) add(name, times);
    for (const measured of outcome.outages) {
      report.add(measured);
      add(`outage ${measured.outage.cause}`, 1);
    }
    slowestMs = Math.max(slowestMs, outcome.convergedMs ?? 0);
    if (outcome.violations.length > 0) {
      reportFailure(outcome, options, print);
      return false;
    }
    if (options.twice && runOwnership(scenario, Core).hash !== outcome.hash) {
      print(`seed ${scenario.seed} gives a different trace the second time`);
      return false;
    }
    if ((i + 1) % SEEDS_PER_PROGRESS_LINE === 0) print(progress(i + 1, options, startedAt));
  }
  print(`${options.seeds} scenarios from seed ${options.from}: no violation; ${cpuSeconds()} s of CPU`);
  print(`slowest agreement after the last fault: ${(slowestMs / 1_000).toFixed(2)} s`);
  print(formatCounts(totals));
  for (const row of report.rows()) print(row);
  if (options.seeds < SEEDS_MIN || options.profile !== undefined) return true;
  const missing = MUST_HAPPEN.filter((name) => !totals.get(name));
  if (missing.length > 0) print(`never happened: ${missing.join(', ')}`);
  return missing.length === 0;
}

function progress(done: number, { seeds, from }: SimOptions, startedAt: number): string {
  const seconds = (performance.now() - startedAt) / 1_000;
  const secondsLeft = (seconds / done) * (seeds - done);
  return `${done} of ${seeds} scenarios, ${seconds.toFixed(0)} s, ${secondsLeft.toFixed(0)} s to go; continue with --from ${from + done} --seeds ${seeds - done}`;
}

function formatCounts(totals: ReadonlyMap<string, number>): string {
  return [...totals]
    .sort()
    .map(([name, times]) => `${name} ${times}`)
    .join(', ');
}

function cpuSeconds(): string {
  const { user, system } = process.cpuUsage();
  return ((user + system) / 1e6).toFixed(0);
}

function reportFailure(outcome: OwnershipOutcome, { profile }: SimOptions, print: (line: string) => void): void {
  const { scenario, violations } = outcome;
  print(summary(outcome));
  for (const { time, rule, what } of violations.slice(0, 3)) print(`  ${(time / 1_000).toFixed(3)}s ${rule}: ${what}`);
  const [first] = violations;
  // leaves out each fault without which the run still breaks the same rule
  let kept = scenario.faults.map((_, i) => i);
  let what = first!.what;
  for (let fault = kept.length - 1; fault >= 0; fault--) {
    const fewer = kept.filter((i) => i !== fault);
    const [violation] = runOwnership(keepFaults(scenario, fewer), Core).violations;
    if (violation?.rule !== first!.rule) continue;
    kept = fewer;
    what = violation.what;
  }
  print(`${kept.length} of ${scenario.faults.length} faults are enough: ${what}`);
  for (const i of kept) print(`  ${describeFault(scenario.faults[i]!)}`);
  const option = profile === undefined ? '' : ` --profile ${profile}`;
  print(`replay: npm run sim -- ownership --seed ${scenario.seed}${option} --keep ${kept.join(',') || 'none'}`);
}

/** The scenario with only the faults at these indexes. */
function keepFaults(scenario: OwnershipScenario, kept: readonly number[]): OwnershipScenario {
  return { ...scenario, faults: scenario.faults.filter((_, i) => kept.includes(i)) };
}

function summary({ scenario, violations, hash, events, convergedMs }: OwnershipOutcome): string {
  const { seed, profile, hosts, table, faults, faultsEndAt } = scenario;
  const verdict = violations.length === 0 ? 'ok' : 'BROKEN';
  const shape = `${hosts} hosts, ${table.slots} slots, ${table.copies} copies, ${faults.length} faults in ${(faultsEndAt / 1_000).toFixed(1)} s`;
  return `seed ${seed} ${profile}: ${verdict}; ${shape}; trace ${hash}, ${events} events, agreed after ${convergedMs ?? '–'} ms`;
}
