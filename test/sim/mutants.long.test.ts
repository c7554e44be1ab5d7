/** The simulator detects deliberate bugs. Slow ones are left out: `npm run sim -- FAMILY --mutants` runs all. */
import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { FAMILY as delivery } from './delivery/family.js';
import { DELIVERY_MUTANTS } from './delivery/mutants.js';
import { SCENARIOS } from './delivery/scenarios/all.js';
import { runMutants } from './driver.js';
import type { Family } from './family.js';
import { FAMILY as growth } from './growth/family.js';
import { FAMILY as judge } from './judge/family.js';
import { JUDGE_MUTANTS } from './judge/mutants.js';
import { FAMILY as membership } from './membership/family.js';
import { FAMILY as ownership } from './ownership/family.js';
import { FAMILY as presence } from './presence/family.js';
import { FAMILY as storm } from './storm/family.js';

const FAMILIES: readonly Family[] = [membership, judge, delivery, ownership, growth, presence, storm];
const SAMPLES: Readonly<Record<string, readonly string[]>> = {
  membership: [
    'a node does not notice that it has stalled',
    'no node dials dead members',
    'forgotten members leave no tombstones',
  ],
  judge: JUDGE_MUTANTS.filter(({ isRare }) => !isRare).map(({ name }) => name),
  delivery: DELIVERY_MUTANTS.filter(({ quick }) => quick).map(({ name }) => name),
  // growth/growth.long.test.ts runs these
  growth: [],
};

for (const family of FAMILIES) {
  const names = family.mutants.map(({ name }) => name);

  test(`no two mutants of ${family.name} have the same name`, (t) => {
    t.is(new Set(names).size, names.length);
  });

  for (const name of SAMPLES[family.name] ?? names) {
    test.serial(`the simulation of ${family.name} detects the mutant: ${name}`, async (t) => {
      await letAvaReport();
      t.true(await runMutants(family, t.log, name));
    });
  }
}

test('membership has at least a dozen mutants', (t) => {
  t.true(membership.mutants.length >= 12);
});

test('every scripted scenario that a mutant refers to exists', (t) => {
  const scripts = new Set(SCENARIOS.map(({ scenario }) => scenario.profile));
  for (const { name, scenarios: named } of DELIVERY_MUTANTS)
    for (const script of named ?? []) t.true(scripts.has(script), name);
});
