import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { runPresence } from './run.js';
import { makePresenceScenario, PRESENCE_PROFILES } from './scenario.js';

/** Number of seeds for each profile. `npm run sim -- presence` runs more. */
const SEEDS = 4;
/** Few runs have a slot that changes its owner twice within moments, as when a node restarts at once. */
const SEEDS_OF_DEATHS = 100;

for (const profile of PRESENCE_PROFILES) {
  test.serial(
    `after faults of the profile "${profile}", all clients and the app see exactly the connected users`,
    async (t) => {
      await letAvaReport();
      for (let seed = 1; seed <= (profile === 'deaths' ? SEEDS_OF_DEATHS : SEEDS); seed++) {
        const { violations, reportedChanges, checkedAnswers } = runPresence(makePresenceScenario(seed, profile));
        t.deepEqual(violations.slice(0, 3), [], `npm run sim -- presence --seed ${seed} --profile ${profile}`);
        t.true(reportedChanges > 0);
        if (profile === 'moves' || profile === 'deaths') t.true(checkedAnswers > 0);
      }
    },
  );
}
