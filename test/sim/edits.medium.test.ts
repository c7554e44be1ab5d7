/** Planted bugs, and other edits of the compiled code, still fit the product. */
import test from 'ava';
import { FAMILY as delivery } from './delivery/family.js';
import { editedModules } from './edited.js';
import { FAMILY as growth } from './growth/family.js';
import { FAMILY as judge } from './judge/family.js';
import { SMALL_STEPS } from './judge/small-steps.js';
import { FAMILY as membership } from './membership/family.js';
import { FAMILY as ownership } from './ownership/family.js';
import { FAMILY as presence } from './presence/family.js';
import { LOW_LIMITS } from './small-slices.js';
import { FAMILY as storm } from './storm/family.js';

for (const { name, mutants } of [delivery, growth, judge, membership, ownership, presence, storm]) {
  test(`the mutants of ${name} fit the product`, async (t) => {
    for (const mutant of mutants) await t.notThrowsAsync(editedModules(mutant.edit), mutant.name);
  });
}

test('the edits for small slices fit the product', (t) => t.notThrowsAsync(editedModules(LOW_LIMITS)));

test('the edits for small steps fit the product', (t) => t.notThrowsAsync(editedModules(SMALL_STEPS)));

test('an edit fits however its lines are broken', async (t) => {
  const file = 'base/retry';
  const edited = async (find: string) =>
    (await editedModules({ file, find, replace: 'ceilingMs(changed)' })).get(file)!;
  const expected = await edited('ceilingMs(baseMs, capMs, tries)');
  t.true(expected.includes('function ceilingMs(changed) {'));
  t.is(await edited('ceilingMs(baseMs,capMs,tries)'), expected);
  t.is(await edited('ceilingMs(\n  baseMs,\n  capMs,\n  tries,\n)'), expected);
  await t.throwsAsync(edited('ceilingMs(baseMs, tries)'), { message: /0 times, not once/ });
});
