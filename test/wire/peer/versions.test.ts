import test from 'ava';
import { versionAfter, versionOf } from '../../../lib/wire/entry/entry-head.js';

test("an owner's changes to a value lie between it and the next entry, and different ones never have the same version", (t) => {
  const [value, next] = [versionOf(7e15, 'zzzzzzzz'), versionOf(7e15 + 1, '00000000')];
  const changes = ['show', 'hide', 'remove'] as const;
  for (let time = 1.8e12; time < 1.8e12 + 500; time += 100) {
    for (const base of [value, versionAfter(value, time + 1_000, 'hide')]) {
      const versions = changes.map((change) => versionAfter(base, time, change));
      t.is(new Set(versions).size, changes.length);
      t.true(versions.every((version) => base < version && version < next));
    }
  }
});
