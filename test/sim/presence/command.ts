/** `npm run sim -- presence`: checks which users clients see as present, for each seed and profile. */
import type { SimOptions } from '../membership/command.js';
import { describeFault } from '../world-faults.js';
import { runPresenceMutants } from './mutants.js';
import { runPresence } from './run.js';
import { makePresenceScenario, PRESENCE_PROFILES } from './scenario.js';

export async function presenceCommand(options: SimOptions, print: (line: string) => void): Promise<boolean> {
  if (options.mutants) return await runPresenceMutants(print, options.mutant);
  const first = options.seed ?? options.from;
  const last = options.seed ?? options.from + options.seeds - 1;
  const profiles = PRESENCE_PROFILES.filter((profile) => options.profile === undefined || profile === options.profile);
  if (profiles.length === 0)
    throw new Error(`unknown profile ${options.profile}; known are ${PRESENCE_PROFILES.join(', ')}`);
  let [reportedChanges, checkedAnswers] = [0, 0];
  for (let seed = first; seed <= last; seed++) {
    for (const profile of profiles) {
      const scenario = makePresenceScenario(seed, profile);
      const outcome = runPresence(scenario, options.trace ? print : undefined);
      reportedChanges += outcome.reportedChanges;
      checkedAnswers += outcome.checkedAnswers;
      if (outcome.violations.length === 0) continue;
      for (const fault of scenario.faults) print(`  ${describeFault(fault)}`);
      for (const { rule, what } of outcome.violations.slice(0, 5)) print(`${rule}: ${what}`);
      print(`replay: npm run sim -- presence --seed ${seed} --profile ${profile}`);
      return false;
    }
  }
  const runs = `${last - first + 1} seeds of ${profiles.join(', ')}`;
  print(
    `${runs}: all clients and the app see the right users; ${reportedChanges} changes were reported, ${checkedAnswers} newcomers answered`,
  );
  return true;
}
