/** `npm run sim -- growth`: how the number of nodes follows the demand, for each seed and kind of demand. */
import { createHash } from 'node:crypto';
import type { Family, SimOutcome, SimScenario } from '../family.js';
import { DEMANDS, type DemandName } from './demand.js';
import { GROWTH_MUTANTS } from './mutants.js';
import { runGrowth } from './run.js';

interface Run extends SimOutcome {
  readonly name: string;
  readonly figures: string;
}

export const FAMILY: Family<SimScenario & { readonly profile: DemandName }, Run> = {
  name: 'growth',
  profiles: Object.keys(DEMANDS) as DemandName[],
  scenarioOf: (seed, profile) => ({ seed, profile, faults: [] }),
  run({ seed, profile }) {
    const outcome = runGrowth(seed, profile);
    const figures = [
      `${outcome.nodesMin} to ${outcome.nodesMax} nodes`,
      `${outcome.nodeHours.toFixed(0)} node hours (least possible: ${outcome.leastNodeHours.toFixed(0)})`,
      `${outcome.changes} changes`,
      `clients moved ${outcome.movesPerClient.toFixed(1)} times`,
      `longest overload ${outcome.overloadMs / 1_000} s`,
    ];
    return {
      name: `seed ${seed} ${profile}`,
      figures: figures.join(', '),
      violations: outcome.violations.map((what) => ({ rule: 'follows the demand', what })),
      // the model has no trace, so its exact results stand for one
      hash: createHash('sha256').update(JSON.stringify(outcome)).digest('hex').slice(0, 16),
    };
  },
  describe: ({ figures }) => figures,
  countsOf: () => [],
  newReport() {
    const rows: string[] = [];
    return { add: ({ name, figures }) => rows.push(`${name}: ${figures}`), rows: () => rows };
  },
  mutants: GROWTH_MUTANTS.map((mutant) => ({
    name: mutant.name,
    edit: mutant,
    detect: () => runGrowth(1, mutant.demand).violations.find((what) => what.startsWith(mutant.violation)),
  })),
};
