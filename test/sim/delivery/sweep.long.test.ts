import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { runDelivery } from './run.js';
import { DELIVERY_PROFILES, makeDeliveryScenario } from './scenario.js';
import { REGRESSIONS } from './seeds.js';

/** Number of seeds for each profile. `npm run sim -- delivery` runs more. */
const SEEDS = 4;

for (const profile of DELIVERY_PROFILES) {
  test.serial(`${SEEDS} ${profile} runs break no rule`, async (t) => {
    await letAvaReport();
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { violations, counts } = runDelivery(makeDeliveryScenario(seed, profile));
      t.deepEqual(violations.slice(0, 3), [], `npm run sim -- delivery --seed ${seed} --profile ${profile}`);
      t.true(counts.acknowledged > 0, `seed ${seed} acknowledged nothing`);
    }
  });
}

test.serial('seeds that used to fail now pass', async (t) => {
  await letAvaReport();
  for (const [seed, profile, why] of REGRESSIONS) {
    const { violations } = runDelivery(makeDeliveryScenario(seed, profile));
    t.deepEqual(violations.slice(0, 3), [], `seed ${seed} ${profile}: ${why}`);
  }
});

test.serial('the same seed gives the same run', async (t) => {
  await letAvaReport();
  for (const profile of DELIVERY_PROFILES.slice(0, 4)) {
    const scenario = makeDeliveryScenario(7, profile);
    const first = runDelivery(scenario);
    const second = runDelivery(scenario);
    t.is(first.hash, second.hash, profile);
    t.deepEqual(first.counts, second.counts, profile);
  }
});
