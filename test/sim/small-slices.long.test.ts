/** Simulated rooms have few readers. Here the limits are so low that all of them are served like a large room. */
import test from 'ava';
import { sweep } from './driver.js';
import { withEdit } from './edited.js';
import type { Family } from './family.js';
import { LOW_LIMITS } from './small-slices.js';

const SEEDS = 4;

for (const name of ['delivery', 'presence']) {
  test.serial(`the simulation of ${name} breaks no rule if readers are served in slices`, async (t) => {
    const lines: string[] = [];
    const family = await withEdit(LOW_LIMITS, `test/sim/${name}/family`, ({ FAMILY }: { FAMILY: Family }) => FAMILY);
    t.true(
      sweep(family, { from: 1, seeds: SEEDS }, (line) => lines.push(line)),
      lines.join('\n'),
    );
  });
}
