import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { sweep } from '../driver.js';
import { withEdit } from '../edited.js';
import type { Family } from '../family.js';
import { type Erasure, erasuresIn, judgeErasure, PLACES } from '../model/erasures.js';
import type { UserHistory } from '../model/history.js';
import { SeededRandom } from '../world-random.js';
import { isJudgedPrecisely } from './precision-report.js';
import { runJudge, settingsOf } from './run.js';
import { makeJudgeScenario } from './scenario.js';
import { SMALL_STEPS } from './small-steps.js';

/** A release also needs fresh ones: `npm run sim -- judge --seeds 5000 --from fresh`. */
const SEEDS = 125;
const SEEDS_PER_TEST = 25;

for (let from = 1; from <= SEEDS; from += SEEDS_PER_TEST) {
  test.serial(
    `the seeds from ${from} to ${from + SEEDS_PER_TEST - 1} break no rule, and an erased write would not pass`,
    async (t) => {
      let precise = 0;
      for (let seed = from; seed < from + SEEDS_PER_TEST; seed++) {
        await letAvaReport();
        const outcome = runJudge(makeJudgeScenario(seed));
        const { violations, history, scenario } = outcome;
        if (isJudgedPrecisely(outcome)) precise++;
        t.deepEqual(violations.slice(0, 3), [], `npm run sim -- judge --from ${seed} --seeds 1`);
        t.true(
          history.writes.some(({ outcome }) => outcome === 'stored'),
          `seed ${seed} stored nothing`,
        );
        for (const erasure of sampleErasures(history, seed))
          t.notThrows(() => judgeErasure(history, settingsOf(scenario), erasure), `seed ${seed}`);
      }
      t.true(precise > SEEDS_PER_TEST / 3, `only ${precise} seeds had one fault at a time`);
    },
  );
}

test.serial('no rule is broken if copies and journals are written in many small steps', async (t) => {
  const lines: string[] = [];
  const family = await withEdit(SMALL_STEPS, 'test/sim/judge/family', ({ FAMILY }: { FAMILY: Family }) => FAMILY);
  const hasPassed = sweep(family, { from: SEEDS + 1, seeds: SEEDS_PER_TEST }, (line) => lines.push(line));
  t.true(hasPassed, lines.join('\n'));
});

/** For each place, a random write, and the last one before a gap, which is the most likely to be hidden by that gap. */
function sampleErasures(history: UserHistory, seed: number): Erasure[] {
  const random = new SeededRandom(seed, 15);
  const gaps = history.readings.flatMap(({ events }) => events.filter(({ type }) => type === 'gap'));
  const gapAt = gaps.length === 0 ? 0 : random.pick(gaps).at;
  return PLACES.flatMap((place) => {
    const all = erasuresIn(history, place);
    const beforeGap = all.filter(({ write }) => write.calledAt <= gapAt);
    return all.length === 0 ? [] : [random.pick(all), ...beforeGap.slice(-1)];
  });
}
