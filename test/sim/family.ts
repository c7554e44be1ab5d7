/** What a family of simulations gives the driver (driver.ts). Each family exports it as `FAMILY` from its own family.ts. */
import type { Edit } from './edited.js';

export type Print = (line: string) => void;

/** A run as data, made from its seed and its profile, which is a kind of random faults. */
export interface SimScenario {
  readonly seed: number;
  readonly profile: string;
  /** What a failing run is reduced to. A family may list the operations of its users here too. */
  readonly faults: readonly { readonly at: number; readonly kind: string }[];
}

export interface SimViolation {
  readonly rule: string;
  readonly what: string;
  readonly time?: number;
}

export interface SimOutcome {
  readonly violations: readonly SimViolation[];
  /** The hash of the trace. */
  readonly hash: string;
}

/** A deliberate bug. It tests the simulator itself, which must detect it. */
export interface Mutant {
  readonly name: string;
  readonly edit: Edit;
  /** The reason why no run can detect it. Then none may. */
  readonly harmless?: string | undefined;
  /** Called in the edited copy, so all that it runs has the bug. Says which run broke which rule, if any did. */
  detect(): string | undefined;
}

export interface Family<Scenario extends SimScenario = SimScenario, Outcome extends SimOutcome = SimOutcome> {
  /** Also the name of its folder. */
  readonly name: string;
  readonly profiles: readonly Scenario['profile'][];
  /** Set if a sweep runs each seed with this one profile, instead of with all. */
  profileOf?(seed: number): Scenario['profile'];
  scenarioOf(seed: number, profile: Scenario['profile']): Scenario;
  run(scenario: Scenario, onTraceLine?: Print): Outcome;
  /** The figures of a run, in one line. */
  describe(outcome: Outcome): string;
  /** What happened in a run, and how often. A sweep adds these up. */
  countsOf(outcome: Outcome): Iterable<readonly [string, number]>;
  /** A sweep over all profiles with at least `runsMin` runs fails unless it has counted each of these names. */
  readonly mustHappen?: { readonly runsMin: number; readonly names: readonly string[] };
  /** Gathers further figures from the runs of a sweep, which prints the rows at its end. */
  newReport?(): { add(outcome: Outcome): void; rows(): string[] };
  /** Runs scripted scenarios, and returns whether all passed. */
  runScripted?(print: Print): boolean;
  readonly mutants: readonly Mutant[];
}

/** Runs `likelySeed` and then the seeds from 1 to `seedsMax` until `violationOf` one is found, and describes that. */
export function firstViolation(
  { seedsMax, likelySeed = 1 }: { seedsMax: number; likelySeed?: number | undefined },
  violationOf: (seed: number) => SimViolation | undefined,
): string | undefined {
  const seeds = Array.from({ length: seedsMax }, (_, i) => i + 1);
  for (const seed of seeds.sort((a, b) => Number(b === likelySeed) - Number(a === likelySeed))) {
    const violation = violationOf(seed);
    if (violation !== undefined)
      return `seed ${seed} of ${seedsMax}, ${violation.rule}: ${violation.what.slice(0, 140)}`;
  }
  return undefined;
}
