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
const SEEDS_IN_SMALL_STEPS = 25;
/** A test must end well within AVA's timeout, even at a low priority on a busy machine. */
const SEEDS_PER_TEST = 5;

const precision: boolean[] = [];

for (let seed = 1; seed <= SEEDS; seed++) {
  test.serial(`seed ${seed} breaks no rule, and the model would notice a lost write`, async (t) => {
    await letAvaReport();
    const outcome = runJudge(makeJudgeScenario(seed));
    const { violations, history, scenario } = outcome;
    precision.push(isJudgedPrecisely(outcome));
    t.deepEqual(violations.slice(0, 3), [], `npm run sim -- judge --from ${seed} --seeds 1`);
    t.true(
      history.writes.some(({ outcome }) => outcome === 'stored'),
      'nothing was stored',
    );
    for (const erasure of sampleErasures(history, seed))
      t.notThrows(() => judgeErasure(history, settingsOf(scenario), erasure));
  });
}

test.serial('more than a third of these seeds had one fault at a time', (t) => {
  const precise = precision.filter(Boolean).length;
  t.true(precise > precision.length / 3, `only ${precise} of ${precision.length}`);
});

for (let from = SEEDS + 1; from <= SEEDS + SEEDS_IN_SMALL_STEPS; from += SEEDS_PER_TEST) {
  test.serial(`the seeds from ${from} break no rule if copies and journals are written in small steps`, async (t) => {
    const lines: string[] = [];
    const family = await withEdit(SMALL_STEPS, 'test/sim/judge/family', ({ FAMILY }: { FAMILY: Family }) => FAMILY);
    const hasPassed = sweep(family, { from, seeds: SEEDS_PER_TEST }, (line) => lines.push(line));
    t.true(hasPassed, lines.join('\n'));
  });
}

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
