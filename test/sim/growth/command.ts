/** `npm run sim -- growth`: prints how the number of nodes follows the demand, the node hours used, and the fewest possible. */
import type { SimOptions } from '../membership/command.js';
import { DEMANDS, type DemandName } from './demand.js';
import { runGrowthMutants } from './mutants.js';
import { type GrowthOutcome, runGrowth } from './run.js';

export async function growthCommand(options: SimOptions, print: (line: string) => void): Promise<boolean> {
  if (options.mutants) return await runGrowthMutants(print, options.mutant);
  const firstSeed = options.seed ?? options.from;
  const lastSeed = options.seed ?? options.from + options.seeds - 1;
  let hasPassed = true;
  print('seed  demand       nodes    node hours  least possible  changes  clients moved  longest overload');
  for (let seed = firstSeed; seed <= lastSeed; seed++) {
    for (const name of Object.keys(DEMANDS) as DemandName[]) {
      const outcome = runGrowth(seed, name);
      print(`${String(seed).padEnd(6)}${name.padEnd(11)}  ${rowOf(outcome)}`);
      for (const violation of outcome.violations) print(`      BROKEN: ${violation}`);
      hasPassed &&= outcome.violations.length === 0;
    }
  }
  return hasPassed;
}

function rowOf(outcome: GrowthOutcome): string {
  const { nodesMin, nodesMax, nodeHours, leastNodeHours, changes, movesPerClient, overloadMs } = outcome;
  const cells = [
    `${nodesMin} to ${nodesMax}`.padEnd(7),
    nodeHours.toFixed(0).padStart(10),
    leastNodeHours.toFixed(0).padStart(14),
    String(changes).padStart(7),
    `${movesPerClient.toFixed(1)} times`.padStart(13),
    `${overloadMs / 1_000} s`.padStart(16),
  ];
  return cells.join('  ');
}
