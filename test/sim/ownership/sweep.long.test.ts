import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import { ownerlessBoundMs } from './bounds.js';
import { runOwnership } from './run.js';
import { makeOwnershipScenario, OWNERSHIP_PROFILES, STUCK_JOINER } from './scenario.js';
import { REGRESSIONS } from './seeds.js';

/** Seeds for each profile. `npm run sim -- ownership --seeds 10000` runs more. */
const SEEDS = 25;

for (const profile of OWNERSHIP_PROFILES) {
  test.serial(
    `${SEEDS} scenarios of the profile "${profile}" end with one table, and no slot lacks an owner for too long`,
    async (t) => {
      await letAvaReport();
      let outages = 0;
      for (let seed = 1; seed <= SEEDS; seed++) {
        const outcome = runOwnership(makeOwnershipScenario(seed, profile));
        t.deepEqual(outcome.violations.slice(0, 3), [], `npm run sim -- ownership --seed ${seed} --profile ${profile}`);
        t.not(outcome.convergedMs, undefined);
        outages += outcome.outages.length;
      }
      t.true(outages > SEEDS, `slots lacked an owner only ${outages} times, too few to test the bounds`);
    },
  );
}

test.serial('scenarios that once failed now pass', async (t) => {
  await letAvaReport();
  for (const [seed, profile, why] of REGRESSIONS) {
    const { violations } = runOwnership(makeOwnershipScenario(seed, profile));
    t.deepEqual(violations.slice(0, 3), [], `seed ${seed} ${profile}: ${why}`);
  }
});

test('a node that pauses while it joins, and is declared dead, owns nothing', (t) => {
  const { violations, counts } = runOwnership(STUCK_JOINER);
  t.deepEqual(violations, []);
  t.true(
    (counts.get('joining→suspect') ?? 0) > 0 && (counts.get('suspect→failed') ?? 0) > 0,
    'the node was not declared dead',
  );
});

test('the same seed gives the same run', (t) => {
  for (const profile of OWNERSHIP_PROFILES) {
    const [first, second] = [1, 2].map(() => runOwnership(makeOwnershipScenario(11, profile)));
    t.is(first!.hash, second!.hash, profile);
    t.deepEqual(first!.counts, second!.counts, profile);
  }
});

test('a slot may lack an owner for a short time if the owner was killed, longer if it is silent, and longest on a small side of a partition', (t) => {
  const circumstances = {
    returned: false,
    nodes: 5,
    health: 0, // the best
    refutations: 0,
    afterSilence: false,
    hasCutLink: false,
  };
  const boundMs = (cause: 'killed' | 'silent' | 'cut off', sideSize: number) =>
    ownerlessBoundMs(TIMINGS.local, { ...circumstances, cause, sideSize });
  t.true(boundMs('killed', 4) < 1_000);
  t.true(boundMs('silent', 4) > boundMs('killed', 4) + TIMINGS.local.suspicionMinMs);
  t.true(boundMs('cut off', 3) > boundMs('silent', 4));
  t.true(boundMs('cut off', 1) > TIMINGS.local.suspicionMinMs * TIMINGS.local.isolatedMaxFactor);
});
