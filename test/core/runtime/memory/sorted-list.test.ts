import test from 'ava';
import { SortedList } from '../../../../lib/core/runtime/memory/sorted-list.js';
import { SeededRandom } from '../../../sim/world-random.js';

const rising = (a: number, b: number) => a - b;

test('agrees with a sorted array, in whatever order items come and go', (t) => {
  for (let seed = 1; seed <= 6; seed++) {
    const random = new SeededRandom(seed);
    const list = new SortedList<number>(rising, []);
    const items: number[] = [];
    for (let step = 0; step < 12_000; step++) {
      // it grows for the first half, and shrinks to nothing in the second
      if (items.length === 0 || random.next() < (step < 6_000 ? 0.75 : 0.2)) {
        items.push(random.next() < seed / 6 ? step + 0.5 : random.next() * step);
        list.add(items.at(-1)!);
      } else list.delete(items.splice(Math.floor(random.next() * items.length), 1)[0]!);
      if (step % 1_000 !== 999) continue;
      const start = random.next() * step - 100;
      t.deepEqual([...list.from((item) => item > start)], items.filter((item) => item > start).sort(rising));
    }
  }
});

test('a reader that deletes or replaces each item gets every one once', (t) => {
  const items = Array.from({ length: 1_000 }, (_, i) => i);
  const list = new SortedList(rising, items.toReversed());
  const read: number[] = [];
  for (const item of list.from(() => true)) {
    read.push(item);
    list.delete(item);
    if (item % 10 === 0) list.add(item);
  }
  t.deepEqual(read, items);
  t.is([...list.from(() => true)].length, 100);
});

test('finding a place among 100,000 items takes a few comparisons', (t) => {
  const list = new SortedList(
    rising,
    Array.from({ length: 100_000 }, (_, i) => -i),
  );
  let comparisons = 0;
  const [first] = list.from((item) => ++comparisons > 0 && item > -500);
  t.is(first, -499);
  t.true(comparisons < 25, `${comparisons}`);
});
