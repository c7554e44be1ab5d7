import test from 'ava';
import { ENDED_READERS_MAX, EndedReaders } from '../../../../lib/core/features/presence/ended-readers.js';

test('ended readers are capped, and taking or expiring them frees capacity', (t) => {
  const ended = new EndedReaders();
  // one user may take three quarters, and each channel counts too
  const ofOneUser = (ENDED_READERS_MAX * 3) / 4 / 2;
  const leaveAll = (now: number) => {
    for (let i = 0; i < ENDED_READERS_MAX; i++)
      ended.add(`room${i}`, { user: 'ann', info: '', state: '', stateAt: 0, tabs: [] }, now);
    t.is(ended.size, ofOneUser);
  };
  leaveAll(0);
  t.is(ended.take('room0', 0).length, 1);
  Array.from(ended.expire(10_000));
  t.is(ended.size, 0);
  leaveAll(10_000);
  ended.delete('room0', 'ann');
  t.is(ended.size, ofOneUser - 1);
});
