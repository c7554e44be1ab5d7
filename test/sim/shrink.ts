/**
 * Finds the faults that make a run fail. It leaves out half of all faults, then smaller parts and finally single ones, as long as
 * the run still breaks the same rule.
 */
import type { SimOutcome, SimScenario } from './family.js';

export interface Shrunk {
  /** The faults that are still needed, as indexes of the scenario's list. */
  readonly kept: readonly number[];
  /** The result of the run with these faults alone. */
  readonly outcome: SimOutcome;
}

/** The scenario with only the faults at these indexes. */
export function keepFaults<S extends SimScenario>(scenario: S, kept: readonly number[]): S {
  return { ...scenario, faults: kept.map((i) => scenario.faults[i]!) };
}

export function shrink<S extends SimScenario>(
  scenario: S,
  failing: SimOutcome,
  run: (scenario: S) => SimOutcome,
  runsMax = 300,
): Shrunk {
  const rule = failing.violations[0]?.rule;
  let kept = scenario.faults.map((_, i) => i);
  let outcome = failing;
  let runs = 0;
  /** The number of faults to leave out together. After 1 it becomes 0, which ends the search. */
  let size = Math.ceil(kept.length / 2);
  while (size >= 1 && runs < runsMax) {
    let hasShrunk = false;
    for (let from = 0; from < kept.length && runs < runsMax;) {
      const without = [...kept.slice(0, from), ...kept.slice(from + size)];
      const attempt = run(keepFaults(scenario, without));
      runs += 1;
      if (attempt.violations[0]?.rule === rule) {
        kept = without;
        outcome = attempt;
        hasShrunk = true;
      } else from += size;
    }
    if (!hasShrunk || size > kept.length) size >>= 1;
  }
  return { kept, outcome };
}
