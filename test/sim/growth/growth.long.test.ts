import test from 'ava';
import { DEMANDS, type DemandName } from './demand.js';
import { runGrowth } from './run.js';

// without `day`, because `stormy day` is the same with faults
for (const name of (Object.keys(DEMANDS) as DemandName[]).filter((name) => name !== 'day'))
  test(`the number of nodes follows the demand "${name}" without oscillating or falling short`, (t) => {
    t.deepEqual(runGrowth(1, name).violations, []);
  });
