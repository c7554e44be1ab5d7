import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { sweep } from '../driver.js';
import { withEdit } from '../edited.js';
import type { Family } from '../family.js';
import { isJudgedPrecisely } from './precision-report.js';
import { runJudge } from './run.js';
import { makeJudgeScenario } from './scenario.js';
import { SMALL_STEPS } from './small-steps.js';

/** A release also needs fresh ones: `npm run sim -- judge --seeds 5000 --from fresh`. */
const SEEDS = 125;
const SEEDS_PER_TEST = 25;

for (let from = 1; from <= SEEDS; from += SEEDS_PER_TEST) {
  test.serial(`the seeds from ${from} to ${from + SEEDS_PER_TEST - 1} break no rule`, async (t) => {
    let precise = 0;
    for (let seed = from; seed < from + SEEDS_PER_TEST; seed++) {
      await letAvaReport();
      const outcome = runJudge(makeJudgeScenario(seed));
      const { violations, history } = outcome;
      if (isJudgedPrecisely(outcome)) precise++;
      t.deepEqual(violations.slice(0, 3), [], `npm run sim -- judge --from ${seed} --seeds 1`);
      t.true(
        history.writes.some(({ outcome }) => outcome === 'stored'),
        `seed ${seed} stored nothing`,
      );
    }
    t.true(precise > SEEDS_PER_TEST / 3, `only ${precise} seeds had one fault at a time`);
  });
}

test.serial('no rule is broken if copies and journals are written in many small steps', async (t) => {
  const lines: string[] = [];
  const family = await withEdit(SMALL_STEPS, 'test/sim/judge/family', ({ FAMILY }: { FAMILY: Family }) => FAMILY);
  const hasPassed = sweep(family, { from: SEEDS + 1, seeds: SEEDS_PER_TEST }, (line) => lines.push(line));
  t.true(hasPassed, lines.join('\n'));
});
