import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { runJudge } from './run.js';
import { makeJudgeScenario } from './scenario.js';

/** A release also needs fresh ones: `npm run sim -- judge --seeds 5000 --from fresh`. */
const SEEDS = 125;
const SEEDS_PER_TEST = 25;

for (let from = 1; from <= SEEDS; from += SEEDS_PER_TEST) {
  test.serial(`the seeds from ${from} to ${from + SEEDS_PER_TEST - 1} break no rule`, async (t) => {
    for (let seed = from; seed < from + SEEDS_PER_TEST; seed++) {
      await letAvaReport();
      const { violations, history } = runJudge(makeJudgeScenario(seed, 'swarm'));
      t.deepEqual(violations.slice(0, 3), [], `npm run sim -- judge --from ${seed} --seeds 1`);
      t.true(
        history.writes.some(({ outcome }) => outcome === 'stored'),
        `seed ${seed} stored nothing`,
      );
    }
  });
}

test.serial('seeds that have found rare faults break no rule', (t) => {
  for (const seed of [321, 1_832, 3_605, 900_135, 900_387, 900_832, 900_987, 901_304, 901_481, 902_477, 1_000_165])
    t.deepEqual(runJudge(makeJudgeScenario(seed, 'swarm')).violations, [], `seed ${seed}`);
});

test.serial('the same seed gives the same run', (t) => {
  const [first, second] = [1, 2].map(() => runJudge(makeJudgeScenario(7, 'swarm')));
  t.is(first!.hash, second!.hash);
  t.deepEqual(first!.history, second!.history);
});
