import test from 'ava';
import { StallClock } from '../../../lib/core/runtime/stall-clock.js';

test('each watcher is notified once of the pauses that reach its own threshold', (t) => {
  const clock = new StallClock();
  const seen: string[] = [];
  for (const ms of [100, 1_000]) clock.watch(ms, (now, beganAt) => seen.push(`${ms}: ${beganAt} to ${now}`));
  for (const now of [5_000, 5_099, 5_199, 7_000, 7_000]) clock.onRunning(now);
  t.deepEqual(seen, ['100: 5099 to 5199', '100: 5199 to 7000', '1000: 5199 to 7000']);
});

test('input sees a stall before any timer has run, and does not hide it from the timers', (t) => {
  const clock = new StallClock();
  t.is(clock.pauseMsAt(1_000), 0);
  clock.onRunning(1_000);
  t.is(clock.pauseMsAt(4_000), 3_000);
  t.is(clock.onRunning(4_001), 3_001);
  t.is(clock.pauseMsAt(4_001), 0);
});

test('planned sleep is not a pause, and an overdue timer counts only once', (t) => {
  const clock = new StallClock();
  const pauses = [0, 200, 350, 360].map((now) => clock.onRunning(now, 300));
  t.deepEqual(pauses, [0, 0, 50, 10]);
});

test('the time without stalls advances by a limited amount in each pause', (t) => {
  const clock = new StallClock();
  const read = clock.withoutStalls(1_000);
  const times = [0, 400, 60_000, 60_100].map((now) => {
    clock.onRunning(now);
    return read();
  });
  t.deepEqual(times, [0, 400, 1_400, 1_500]);
});
