/** Nodes get a group's progress and holds in any order, and must end with the same. */
import test from 'ava';
import { addRange, includes } from '../../../../../lib/core/log/storage/work/done-ranges.js';
import { deletedHold, mergeHolds, NO_DETAILS, newHold } from '../../../../../lib/core/log/storage/work/hold-merge.js';
import type { Hold } from '../../../../../lib/wire/peer/holds.js';
import { SeededRandom } from '../../../../sim/world-random.js';

const SEEDS = [...Array(300).keys()];
const NUMBERS = [...Array(70).keys()];

test('ranges hold exactly the numbers that were added, and no two of them touch', (t) => {
  for (const seed of SEEDS) {
    const [random, ranges, added] = [new SeededRandom(seed), [] as number[], new Set<number>()];
    for (let count = random.below(25); count > 0; count--) {
      const first = 1 + random.below(60);
      const last = first + random.below(5);
      addRange(ranges, first, last);
      for (let s = first; s <= last; s++) added.add(s);
    }
    const found = NUMBERS.filter((s) => includes(ranges, s));
    const beginnings = found.filter((s) => !added.has(s - 1));
    t.deepEqual([found, ranges.length], [NUMBERS.filter((s) => added.has(s)), 2 * beginnings.length], `seed ${seed}`);
  }
});

/** What nodes that cannot reach each other may make of one group. Each change has a stamp of its own. */
function randomHolds(random: SeededRandom): Hold[] {
  return Array.from({ length: 4 }, (_, i) => {
    const version = 10 * (1 + random.below(20)) + i;
    if (random.chance(0.25)) return deletedHold('work', version, /* isMigrated */ false);
    const settings = { ...NO_DETAILS.settings, attempts: random.chance(0.5) ? { value: i + 1, version } : null };
    return newHold('work', { names: ['job:*'], isLiteral: false }, { version, from: version }, { settings });
  });
}

test('holds merge to the same group in any order, which begins with its first creation after the last deletion', (t) => {
  for (const seed of SEEDS) {
    const random = new SeededRandom(seed);
    const holds = randomHolds(random);
    const deletedAt = Math.max(0, ...holds.map((hold) => hold.details!.deletedAt));
    const created = holds.filter(({ version }) => version > deletedAt);
    const expected = created.map(({ details }) => details!.settings.attempts).filter((one) => one !== null);
    // nodes exchange their holds until none changes
    const orders = Array.from({ length: 4 }, () => holds.toSorted(() => random.below(3) - 1).reduce(mergeHolds));
    const merged = orders.reduce(mergeHolds);
    t.deepEqual(orders.toReversed().reduce(mergeHolds), merged, `seed ${seed}`);
    for (const { mode, from, details } of orders) {
      t.is(mode === 'deleted', created.length === 0, `seed ${seed}`);
      if (mode === 'deleted') continue;
      t.true(from > deletedAt && from <= Math.min(...created.map((hold) => hold.from)), `seed ${seed}`);
      t.deepEqual(details!.settings.attempts, expected.sort((a, b) => b.version - a.version)[0] ?? null);
    }
  }
});
