import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { DELIVERY_MUTANTS, detect } from './mutants.js';
import { SCENARIOS } from './scenarios/all.js';

for (const mutant of DELIVERY_MUTANTS.filter(({ quick }) => quick === true)) {
  test.serial(`the simulator detects the mutant: ${mutant.name}`, async (t) => {
    await letAvaReport();
    const { violation } = await detect(mutant);
    t.truthy(violation, `not detected by its scenarios or ${mutant.seedsMax} seeds of ${mutant.profiles.join(', ')}`);
  });
}

test('no two mutants have the same name', (t) => {
  const names = DELIVERY_MUTANTS.map(({ name }) => name);
  t.is(new Set(names).size, names.length);
});

test('every scripted scenario that a mutant refers to exists', (t) => {
  const scripts = new Set(SCENARIOS.map(({ scenario }) => scenario.profile));
  for (const { name, scenarios: named } of DELIVERY_MUTANTS)
    for (const script of named ?? []) t.true(scripts.has(script), name);
});
