import test from 'ava';
import { OWNERSHIP_MUTANTS, runOwnershipMutants } from './mutants.js';

for (const { name } of OWNERSHIP_MUTANTS)
  test.serial(`the expected rule detects the mutant: ${name}`, async (t) => {
    const lines: string[] = [];
    t.true(await runOwnershipMutants((line) => lines.push(line), name), lines.join('\n'));
  });

test('no two mutants have the same name', (t) => {
  const names = OWNERSHIP_MUTANTS.map(({ name }) => name);
  t.is(new Set(names).size, names.length);
});
