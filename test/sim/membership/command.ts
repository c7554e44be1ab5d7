/**
 * `npm run sim -- membership`: runs one scenario for each seed, with the profiles in turn. If a run fails, the sweep ends, finds
 * the few faults that the failure needs, and prints the command that replays them. A sweep also fails if something that it must
 * cover never happened.
 */
import { Membership } from '../../../lib/core/membership/membership.js';
import { describeFault, type Fault } from '../world-faults.js';
import { runMembershipMutants } from './mutants.js';
import { type MembershipOutcome, runMembership } from './run.js';
import {
  MEMBERSHIP_PROFILES,
  type MembershipProfile,
  type MembershipScenario,
  makeMembershipScenario,
} from './scenario.js';
import { keepFaults, shrink } from './shrink.js';

/** The options of all `npm run sim` commands, explained in `main.ts`. */
export interface SimOptions {
  readonly seed?: number;
  readonly seeds: number;
  readonly from: number;
  readonly keep?: readonly number[];
  readonly profile?: string;
  readonly all?: boolean;
  readonly trace: boolean;
  readonly twice: boolean;
  readonly mutants: boolean;
  readonly scenarios?: boolean;
  readonly mutant?: string;
}

/** A sweep of at least this many seeds must include everything in `MUST_HAPPEN`. */
const SEEDS_MIN = 500;
/** Names in `MembershipOutcome.counts`: faults, what the network did to messages, changes of a member's state, and so on. */
const MUST_HAPPEN = [
  'kill',
  'silence',
  'restart',
  'stall',
  'cut',
  'partition',
  'loss',
  'clog',
  'muffle',
  'duplicate',
  'delay',
  'break',
  'skew',
  'command',
  'network lost',
  'network blocked',
  'network duplicated',
  'network clogged',
  'network overtaken',
  'alive→suspect',
  'suspect→alive',
  'suspect→failed',
  'failed→alive',
  'failed→forgotten',
  'left→forgotten',
  'new→alive',
  'draining→left',
  'running member failed',
  'sync',
  'want',
  'superseded',
  'started over',
  'rebuild',
] as const;

export async function membershipCommand(options: SimOptions, print: (line: string) => void): Promise<boolean> {
  if (options.mutants) return await runMembershipMutants(print, options.mutant);
  if (options.seed !== undefined) return replay(options.seed, options, print);
  return sweep(options, print);
}

function scenarioOf(seed: number, options: SimOptions): MembershipScenario {
  if (options.profile !== undefined && !(MEMBERSHIP_PROFILES as readonly string[]).includes(options.profile))
    throw new Error(`unknown profile ${options.profile}; choose one of ${MEMBERSHIP_PROFILES.join(', ')}`);
  return makeMembershipScenario(seed, options.profile as MembershipProfile | undefined);
}

function replay(seed: number, options: SimOptions, print: (line: string) => void): boolean {
  const whole = scenarioOf(seed, options);
  const scenario = options.keep ? keepFaults(whole, options.keep) : whole;
  print(
    `seed ${seed}: ${scenario.hosts} hosts, ${scenario.profile}, ${scenario.faults.length} faults in ${scenario.faultsEndAt} ms`,
  );
  const outcome = runMembership(scenario, Membership, options.trace ? print : undefined);
  if (!options.trace) for (const [i, fault] of whole.faults.entries()) printFault(i, fault, options, print);
  print(summary(outcome));
  for (const violation of outcome.violations)
    print(`  ${(violation.time / 1000).toFixed(3)}s ${violation.rule}: ${violation.what}`);
  return outcome.violations.length === 0;
}

/** Prints a fault, unless `--keep` leaves it out. */
function printFault(i: number, fault: Fault, options: SimOptions, print: (line: string) => void): void {
  if (!options.keep || options.keep.includes(i)) print(`  ${i}: ${describeFault(fault)}`);
}

function sweep(options: SimOptions, print: (line: string) => void): boolean {
  const totals = new Map<string, number>();
  const startedAt = Date.now();
  let events = 0;
  let slowestMs = 0;
  for (let i = 0; i < options.seeds; i++) {
    const seed = options.from + i;
    const scenario = scenarioOf(seed, options);
    const outcome = runMembership(scenario, Membership);
    events += outcome.events;
    slowestMs = Math.max(slowestMs, outcome.convergedMs ?? 0);
    for (const [name, times] of outcome.counts) totals.set(name, (totals.get(name) ?? 0) + times);
    if (outcome.violations.length > 0) {
      reportFailure(scenario, outcome, options, print);
      return false;
    }
    if (options.twice && runMembership(scenario, Membership).hash !== outcome.hash) {
      print(`seed ${seed} gives a different trace the second time`);
      return false;
    }
    if ((i + 1) % 100 === 0)
      print(`${i + 1} of ${options.seeds} seeds, ${((Date.now() - startedAt) / 1000).toFixed(0)} s`);
  }
  const slowest = `${(slowestMs / 1000).toFixed(1)} s`;
  print(`${options.seeds} seeds from ${options.from}: no violation; ${events} events, slowest convergence ${slowest}`);
  print(
    [...totals]
      .sort()
      .map(([name, times]) => `${name} ${times}`)
      .join(', '),
  );
  if (options.seeds < SEEDS_MIN || options.profile !== undefined) return true;
  const missing = MUST_HAPPEN.filter((name) => !totals.get(name));
  if (missing.length > 0) print(`never happened: ${missing.join(', ')}`);
  return missing.length === 0;
}

function reportFailure(
  scenario: MembershipScenario,
  outcome: MembershipOutcome,
  options: SimOptions,
  print: (line: string) => void,
): void {
  print(summary(outcome));
  for (const violation of outcome.violations.slice(0, 3))
    print(`  ${(violation.time / 1000).toFixed(3)}s ${violation.rule}: ${violation.what}`);
  const { kept, runs, outcome: reduced } = shrink(scenario, outcome, (s) => runMembership(s, Membership));
  print(`${kept.length} of ${scenario.faults.length} faults are enough (found in ${runs} runs):`);
  for (const i of kept) print(`  ${describeFault(scenario.faults[i] as Fault)}`);
  for (const violation of reduced.violations.slice(0, 1)) print(`  → ${violation.rule}: ${violation.what}`);
  const profile = options.profile === undefined ? '' : ` --profile ${options.profile}`;
  print(
    `replay: npm run sim -- membership --seed ${scenario.seed}${profile} --keep ${kept.join(',') || 'none'} --trace`,
  );
}

function summary(outcome: MembershipOutcome): string {
  const { scenario, hash, events, convergedMs } = outcome;
  const verdict = outcome.violations.length === 0 ? 'ok' : 'BROKEN';
  const run = `seed ${scenario.seed}: ${verdict}; ${scenario.hosts} hosts, ${scenario.profile}`;
  return `${run}; trace ${hash}, ${events} events, converged after ${convergedMs ?? '–'} ms`;
}
