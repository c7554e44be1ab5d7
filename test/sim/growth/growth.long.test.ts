import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { runMutants } from '../driver.js';
import { DEMANDS, type DemandName } from './demand.js';
import { FAMILY } from './family.js';
import { runGrowth } from './run.js';

// without `day`, because `stormy day` is the same with faults
for (const name of (Object.keys(DEMANDS) as DemandName[]).filter((name) => name !== 'day'))
  test(`the number of nodes follows the demand "${name}" without oscillating or falling short`, (t) => {
    t.deepEqual(runGrowth(1, name).violations, []);
  });

for (const { name } of FAMILY.mutants)
  test.serial(`the simulation of growth detects the mutant: ${name}`, async (t) => {
    await letAvaReport();
    t.true(await runMutants(FAMILY, t.log, name));
  });
