import test from 'ava';
import { MEMBERSHIP_MUTANTS, runMembershipMutants } from './mutants.js';

test('there are at least a dozen mutants, and no two have the same name', (t) => {
  t.true(MEMBERSHIP_MUTANTS.length >= 12);
  t.is(new Set(MEMBERSHIP_MUTANTS.map((mutant) => mutant.name)).size, MEMBERSHIP_MUTANTS.length);
});

// only a sample: `npm run sim -- membership --mutants` runs all
for (const name of [
  'a node does not notice that it has stalled',
  'no node dials dead members',
  'forgotten members leave no tombstones',
])
  test(`the simulator detects the mutant: ${name}`, async (t) => {
    const lines: string[] = [];
    t.true(await runMembershipMutants((line) => lines.push(line), name), lines.join('\n'));
  });
