import test from 'ava';
import * as fc from 'fast-check';
import { hashOfEntryId, hashOfId, KnownIds, RecentIds } from '../../../../lib/core/runtime/memory/known-ids.js';
import { newEntry } from '../../../../lib/wire/entry/entry-bytes.js';
import { EntryReader } from '../../../../lib/wire/entry/entry-reader.js';

test('ids are known while their messages are stored, and for one to two periods after that', (t) => {
  const ids = new KnownIds();
  ids.add(1, 0);
  ids.forgetEarlier();
  t.true(ids.has(1, 0));
  ids.markRemoved(1, { user: '', slot: 0 });
  t.true(ids.has(1, 0), 'removed a moment ago');
  ids.forgetEarlier();
  t.true(ids.has(1, 0), 'for at least a whole period');
  ids.forgetEarlier();
  t.false(ids.has(1, 0));
});

test('an id that several entries share is known until the last of them has gone', (t) => {
  const ids = new KnownIds();
  for (let i = 0; i < 3; i++) ids.add(1, 0);
  const known = [1, 2, 3].map(() => {
    ids.delete(1, 0);
    return ids.has(1, 0);
  });
  t.deepEqual(known, [true, true, false]);
});

test('knows exactly the ids that were added, even removed ones and ones that collide', async (t) => {
  // multiples of 64 collide in a small hash table
  const hash = fc.integer({ min: 1, max: 400 }).map((n) => n * 64);
  await fc.assert(
    fc.property(fc.array(fc.tuple(hash, fc.boolean()), { maxLength: 2_000 }), (steps) => {
      const ids = new KnownIds();
      const held = new Set<number>();
      const removed = new Set<number>();
      for (const [id, isAdded] of steps) {
        if (isAdded) {
          ids.add(id, 0);
          held.add(id);
        } else if (held.delete(id)) {
          ids.markRemoved(id, { user: '', slot: 0 });
          removed.add(id);
        }
      }
      for (let id = 64; id <= 400 * 64; id += 64)
        if (ids.has(id, 0) !== (held.has(id) || removed.has(id))) return false;
      return true;
    }),
    { numRuns: 100, seed: 1 },
  );
  t.pass();
});

test.serial('adding an id takes few steps, however many ids there are', (t) => {
  let steps = 0;
  const { Float64Array: RealFloat64Array } = globalThis;
  // counts each access to the hash table's arrays
  globalThis.Float64Array = new Proxy(RealFloat64Array, {
    construct: (_, [length]: [number]) =>
      new Proxy(new RealFloat64Array(length), {
        get(array, key) {
          steps++;
          const value: unknown = Reflect.get(array, key, array);
          return typeof value === 'function' ? value.bind(array) : value;
        },
      }),
  });
  t.teardown(() => {
    globalThis.Float64Array = RealFloat64Array;
  });
  const ids = new KnownIds();
  let stepsMax = 0;
  for (let id = 1; id <= 100_000; id++) {
    steps = 0;
    ids.add(id, 0);
    stepsMax = Math.max(stepsMax, steps);
  }
  t.true(stepsMax > 0 && stepsMax < 100, `${stepsMax} steps`);
});

test('`RecentIds` knows the newest ids, and forgets old ones', (t) => {
  const ids = new RecentIds(100);
  for (let id = 1; id <= 1_000; id++) ids.add(id);
  for (let id = 901; id <= 1_000; id++) t.true(ids.has(id));
  t.false(ids.has(700));
});

test('the same id from two users, or in two channels, counts as two ids', (t) => {
  const hashes = [hashOfId('room', 'alice', 'x'), hashOfId('room', 'bob', 'x'), hashOfId('hall', 'alice', 'x')];
  t.is(new Set(hashes).size, 3);
  t.is(hashOfId('room', 'alice', 'x'), hashes[0]!);
  t.true(hashes.every((hash) => Number.isSafeInteger(hash) && hash > 0));
});

test('the hash of the id of an entry is the same from its bytes as from its names', (t) => {
  const names = ['a', 'ab', 'abc', 'abcd', 'abcde', 'grüße', '部屋 🙂', 'x'.repeat(64)];
  for (const [i, channel] of names.entries()) {
    for (const user of ['', ...names]) {
      const explicitId = names[(i + user.length) % names.length]!;
      const { buffer, start } = newEntry({ channel, user, explicitId, publisher: '', seq: 0, data: '1' });
      t.is(hashOfEntryId(new EntryReader().read(buffer, start), i), hashOfId(channel, user, explicitId, i));
    }
  }
});
