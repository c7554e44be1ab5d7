import test from 'ava';
import { NEVER, Timers } from '../../../lib/core/runtime/timers.js';
import { SeededRandom } from '../../sim/world-random.js';

function setUp() {
  const clock = { now: 0 };
  const timers = new Timers(clock);
  const runAt = (now: number) => {
    clock.now = now;
    timers.run();
  };
  return { timers, runAt, ran: [] as unknown[] };
}

test('timers that are set, moved and cancelled at random fire by time, and then in the order in which they were set', (t) => {
  const random = new SeededRandom(1);
  const below = (limit: number) => Math.floor(random.next() * limit);
  const { timers, runAt, ran } = setUp();
  const all = Array.from({ length: 200 }, (_, i) => timers.create(() => ran.push(i)));
  const model = new Map<number, number>();
  for (let now = 0; now < 2_000; now += 5) {
    for (let step = 0; step < 30; step++) {
      const i = below(all.length);
      model.delete(i);
      if (below(4) === 0) all[i]!.cancel();
      else all[i]!.setAt(model.set(i, now + below(50)).get(i)!);
    }
    t.is(timers.nextAt, Math.min(...model.values()));
    runAt(now);
    const due = [...model.keys()].filter((i) => model.get(i)! <= now).sort((a, b) => model.get(a)! - model.get(b)!);
    t.deepEqual(ran.splice(0), due);
    for (const i of due) model.delete(i);
  }
});

test('a timer that keeps setting itself to the past runs once in a turn, and holds up no other', (t) => {
  const { timers, runAt, ran } = setUp();
  const eager = timers.after(0, () => {
    ran.push('eager');
    eager.setAt(0);
  });
  timers.after(5, () => ran.push('other'));
  runAt(10);
  t.deepEqual(ran, ['eager', 'other']);
});

test('a recurring task wakes the node only while it is urgent, and runs once after a stall', (t) => {
  const { timers, runAt, ran } = setUp();
  let isUrgent = false;
  timers.every(
    100,
    (now) => ran.push(now),
    () => isUrgent,
  );
  for (const now of [0, 99, 5_000]) runAt(now);
  t.deepEqual(ran, [0, 5_000]);
  t.is(timers.nextAt, NEVER);
  isUrgent = true;
  t.is(timers.nextAt, 5_100);
});

test('a stop fires the deadlines that are still set, and no other timer', (t) => {
  const { timers, ran } = setUp();
  timers.after(1, () => ran.push('retry'));
  const cancelled = timers.deadline(20, () => ran.push('cancelled'));
  timers.deadline(10, () => cancelled.cancel());
  timers.deadline(30, () => ran.push('deadline'));
  timers.expireDeadlines();
  t.deepEqual(ran, ['deadline']);
});
