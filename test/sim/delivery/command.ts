/**
 * `npm run sim -- delivery`: a sweep runs each seed once with each profile, which is a kind of random faults. When a run fails,
 * the sweep finds out which faults are enough for that, prints the command that replays them, and ends. With `--all` it
 * continues, and lists the broken rules at the end. A sweep also fails if something that it must cover never happened.
 */

import { createHash } from 'node:crypto';
import type { SimOptions } from '../membership/command.js';
import { describeFault } from '../world-faults.js';
import { runDeliveryMutants } from './mutants.js';
import { type DeliveryOutcome, runDelivery } from './run.js';
import { DELIVERY_PROFILES, type DeliveryProfile, makeDeliveryScenario } from './scenario.js';
import { runScenarios } from './scenarios/all.js';
import type { DeliveryScenario, DeliveryViolation } from './types.js';

/** A sweep over all profiles with at least this many runs must include everything in `MUST_HAPPEN`. */
const MUST_HAPPEN_RUNS_MIN = 100;
/** Faults, events that nodes log, and counts of what the checkers saw. */
const MUST_HAPPEN = [
  'kill',
  'restart',
  'stall',
  'partition',
  'cut',
  'clog',
  'break',
  'command',
  'acknowledged',
  'gaps',
  'restored',
];

export async function deliveryCommand(options: SimOptions, print: (line: string) => void): Promise<boolean> {
  if (options.scenarios) return runScenarios(print);
  if (options.mutants) return runDeliveryMutants(print, options.mutant);
  const profiles = options.profile === undefined ? DELIVERY_PROFILES : [profileOf(options.profile)];
  if (options.seed !== undefined)
    return profiles.every((profile) => replay(makeDeliveryScenario(options.seed!, profile), options, print));
  return sweep(profiles, options, print);
}

function profileOf(name: string): DeliveryProfile {
  const profile = DELIVERY_PROFILES.find((known) => known === name);
  if (profile === undefined) throw new Error(`unknown profile ${name}; choose one of ${DELIVERY_PROFILES.join(', ')}`);
  return profile;
}

function replay(whole: DeliveryScenario, options: SimOptions, print: (line: string) => void): boolean {
  const { keep } = options;
  const scenario = keep === undefined ? whole : { ...whole, faults: whole.faults.filter((_, i) => keep.includes(i)) };
  const observer = options.trace ? { onTraceLine: print, onEvent: (e: object) => print(JSON.stringify(e)) } : {};
  const outcome = runDelivery(scenario, observer);
  for (const [i, fault] of whole.faults.entries())
    if (keep === undefined || keep.includes(i)) print(`  ${i}: ${describeFault(fault)}`);
  for (const trigger of scenario.triggers) print(`  ${trigger.do} after ${trigger.on} number ${trigger.nth}`);
  print(summary(outcome));
  for (const { rule, what } of firstThreeOfEachRule(outcome)) print(`  ${rule}: ${what}`);
  return outcome.violations.length === 0;
}

function sweep(profiles: readonly DeliveryProfile[], options: SimOptions, print: (line: string) => void): boolean {
  const totals = new Map<string, number>();
  const add = (name: string, times: number) => totals.set(name, (totals.get(name) ?? 0) + times);
  const broken = new BrokenRules();
  const startedAt = performance.now();
  const traces = createHash('sha256');
  let runs = 0;
  const speed = () => {
    const seconds = (performance.now() - startedAt) / 1_000;
    const { user, system } = process.cpuUsage();
    const cpuMs = (user + system) / 1_000 / runs;
    return `${seconds.toFixed(0)} s, ${(runs / seconds).toFixed(1)} runs/s, ${cpuMs.toFixed(0)} ms of CPU each`;
  };
  for (let seed = options.from; seed < options.from + options.seeds; seed++) {
    for (const profile of profiles) {
      const scenario = makeDeliveryScenario(seed, profile);
      const outcome = runDelivery(scenario);
      runs++;
      traces.update(outcome.hash);
      for (const [name, times] of outcome.eventCounts) add(name, times);
      // `copiesMin` is not a count, so do not add it up
      for (const [name, times] of Object.entries(outcome.counts)) if (name !== 'copiesMin') add(name, times);
      broken.add(outcome);
      if (outcome.violations.length > 0 && !options.all) {
        reportFailure(outcome, print);
        return false;
      }
      if (options.twice && runDelivery(scenario).hash !== outcome.hash) {
        print(`seed ${seed} (${profile}) gives a different trace the second time`);
        return false;
      }
      if (runs % 100 === 0) print(`${runs} of ${options.seeds * profiles.length} runs, ${speed()}`);
    }
  }
  print(`${runs} runs (${profiles.join(', ')}) from seed ${options.from}: ${broken.runs} broke a rule; ${speed()}`);
  for (const line of broken.lines()) print(line);
  const counted = [...totals].sort().map(([name, times]) => `${name} ${times}`);
  print(counted.join(', '));
  print(`traces ${traces.digest('hex').slice(0, 16)}`);
  if (runs < MUST_HAPPEN_RUNS_MIN || profiles.length < DELIVERY_PROFILES.length) return broken.runs === 0;
  const missing = MUST_HAPPEN.filter((name) => !totals.get(name));
  if (missing.length > 0) print(`never happened: ${missing.join(', ')}`);
  return missing.length === 0 && broken.runs === 0;
}

/** The rules that the runs of a sweep broke, with the profile and the first seed of each. */
class BrokenRules {
  runs = 0;
  readonly #rules = new Map<string, { runs: number; first: string }>();

  add({ scenario, violations }: DeliveryOutcome): void {
    if (violations.length > 0) this.runs++;
    // each rule counts once per run
    for (const { rule, what } of new Map(violations.map((violation) => [violation.rule, violation])).values()) {
      const name = `${scenario.profile}: ${rule}`;
      const seedAndWhat = `seed ${scenario.seed}: ${what.slice(0, 160)}`;
      const { runs, first } = this.#rules.get(name) ?? { runs: 0, first: seedAndWhat };
      this.#rules.set(name, { runs: runs + 1, first });
    }
  }

  lines(): string[] {
    return [...this.#rules].sort().map(([name, { runs, first }]) => `  ${name} in ${runs} runs; ${first}`);
  }
}

function reportFailure(outcome: DeliveryOutcome, print: (line: string) => void): void {
  const { scenario } = outcome;
  print(summary(outcome));
  for (const { rule, what } of firstThreeOfEachRule(outcome)) print(`  ${rule}: ${what}`);
  const rule = outcome.violations[0]!.rule;
  // leave out each fault without which the run still breaks the same rule
  let kept = scenario.faults.map((_, i) => i);
  for (let i = kept.length - 1; i >= 0; i--) {
    const without = kept.filter((_, index) => index !== i);
    const attempt = runDelivery({ ...scenario, faults: without.map((index) => scenario.faults[index]!) });
    if (attempt.violations[0]?.rule === rule) kept = without;
  }
  print(`${kept.length} of ${scenario.faults.length} faults are enough:`);
  for (const i of kept) print(`  ${describeFault(scenario.faults[i]!)}`);
  print(
    `replay: npm run sim -- delivery --seed ${scenario.seed} --profile ${scenario.profile} --keep ${kept.join(',') || 'none'} --trace`,
  );
}

function firstThreeOfEachRule({ violations }: DeliveryOutcome): readonly DeliveryViolation[] {
  return violations.filter(({ rule }, i) => violations.slice(0, i).filter((other) => other.rule === rule).length < 3);
}

function summary({ scenario, violations, hash, counts }: DeliveryOutcome): string {
  const verdict = violations.length === 0 ? 'ok' : 'FAILED';
  const { nodes, channels, profile, seed } = scenario;
  const shape = `${nodes} nodes, copies ${channels.copies}, acks ${channels.acks}`;
  return `seed ${seed} ${profile}: ${verdict}; ${shape}; trace ${hash}; ${counts.acknowledged} acknowledged of ${counts.published}, ${counts.delivered} delivered, ${counts.gaps} gaps`;
}
