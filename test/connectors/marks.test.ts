/** The rule by which sources find where a queue has forked. */
import test from 'ava';
import * as fc from 'fast-check';
import { fingerprintOf, MARKS_BYTES_MAX, type Mark, type MarkFinding, Marks } from '../../lib/connectors/marks.js';

/** The marks of the entries 1 to `count`, stored and read again after every `interval` entries. */
function marksOf(count: number, interval: number): Marks {
  let marks = Marks.empty();
  for (let n = 1; n <= count; n++) {
    marks = marks.with(String(n), fingerprintOf([String(n)]));
    if (n % interval === 0 || n === count) marks = Marks.from(marks.toJSON());
  }
  return marks;
}

const looking = (finding: (n: number) => MarkFinding) => async (marks: readonly Mark[]) =>
  marks.map(({ place }) => finding(Number(place)));

test('a fork is found exactly among the newest entries, and else to within a quarter of those that were lost', async (t) => {
  const sizes = [fc.nat(20_000), fc.integer({ min: 1, max: 3_000 }), fc.integer({ min: 50, max: 5_000 })] as const;
  const holds = fc.asyncProperty(...sizes, async (kept, lost, interval) => {
    const fork = (await marksOf(kept + lost, interval).findFork(looking((n) => (n <= kept ? 'same' : 'other'))))!;
    const after = Number(fork.after?.place ?? 0);
    t.true(after <= kept && kept <= after + fork.unsure);
    t.true(fork.unsure <= (lost <= 100 ? 0 : lost / 4));
  });
  await fc.assert(holds, { seed: 1, numRuns: 40, examples: [[5_000, 100, 50]] });
});

test('a clean-up and an edited entry are no fork, and a lost entry that is equal by chance hides none', async (t) => {
  const marks = marksOf(100, 100);
  t.is(await marks.findFork(looking(() => 'gone')), null);
  t.is(await marks.findFork(looking((n) => (n === 97 ? 'other' : 'same'))), null);
  t.is((await marks.findFork(looking((n) => (n <= 50 || n % 4 === 0 ? 'same' : 'other'))))?.after?.place, '50');
});

test('the marks fit into the bytes that they are given, and keep the newest', (t) => {
  let marks = Marks.empty();
  for (let n = 0; n < 100_000; n++) marks = marks.with(`${1_700_000_000_000 + n * 977}-0`, fingerprintOf([String(n)]));
  for (const bytesMax of [45, 100, MARKS_BYTES_MAX]) {
    t.true(marks.toText(bytesMax).length <= bytesMax);
    t.deepEqual(Marks.from(marks.toText(bytesMax)).newest, marks.newest);
  }
});
