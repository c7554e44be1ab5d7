import test from 'ava';
import { DEPARTURES_MAX, Departures } from '../../lib/core/presence/departures.js';

test('only so many ended connections are remembered, and those that expire or are taken make room', (t) => {
  const departures = new Departures();
  const leaveAll = (now: number) => {
    for (let i = 0; i < DEPARTURES_MAX; i++)
      departures.add(`room${i}`, { user: 'ann', info: '', state: '', stateAt: 0 }, now);
    t.is(departures.size, DEPARTURES_MAX / 2);
  };
  leaveAll(0);
  t.is(departures.take('room0', 0).length, 1);
  Array.from(departures.expire(10_000));
  t.is(departures.size, 0);
  leaveAll(10_000);
});
