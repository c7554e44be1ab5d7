import test from 'ava';
import { NumberedList } from '../../../../lib/core/runtime/memory/numbered-list.js';

test('numbers its items from 1 and finds them until they are removed', (t) => {
  const list = new NumberedList<string>();

  t.deepEqual(
    ['a', 'b', 'c'].map((item) => list.add(item)),
    [1, 2, 3],
  );
  list.delete(2);
  list.delete(2);
  list.delete(9);

  t.deepEqual(
    [0, 1, 2, 3, 4].map((number) => list.get(number)),
    [undefined, 'a', undefined, 'c', undefined],
  );
  t.is(list.size, 2);
  t.is(list.first, 'a');
});

test('agrees with a map, whichever items are removed', (t) => {
  const list = new NumberedList<number>();
  const map = new Map<number, number>();

  for (let step = 0; step < 5_000; step++) {
    const item = step * 7;
    map.set(list.add(item), item);
    // remove a recent item and another, unless its number ends in 0
    for (const number of [step - 3, (step * 31) % 4_000]) {
      if (number % 10 === 0) continue;
      list.delete(number);
      map.delete(number);
    }
  }

  t.is(list.size, map.size);
  t.deepEqual([...list], [...map]);
  t.is(list.first, map.values().next().value);
});

test('iterates while items are removed and added', (t) => {
  const list = new NumberedList<number>();
  for (let item = 1; item <= 200; item++) list.add(item);
  const seen: number[] = [];

  for (const [number, item] of list) {
    seen.push(item);
    list.delete(number);
    if (item === 150) list.add(201);
  }

  t.deepEqual(
    seen,
    Array.from({ length: 201 }, (_, index) => index + 1),
  );
  t.is(list.size, 0);
  t.is(list.first, undefined);
});
