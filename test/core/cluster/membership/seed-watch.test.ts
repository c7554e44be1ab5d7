import test from 'ava';
import { SeedWatch } from '../../../../lib/core/cluster/membership/seed-watch.js';
import type { DialFailure } from '../../../../lib/core/cluster/membership/types.js';
import type { MembershipView } from '../../../../lib/core/cluster/membership/view.js';
import { idOfNumber } from '../../../sim/membership/member-program.js';

/** The times at which the nodes of a cluster dial a seed whose node has left at time 0. */
function dialTimes(liveCount: number, outcome: DialFailure | 'answered', returnsAt = Number.POSITIVE_INFINITY) {
  const entries = Array.from({ length: liveCount }, (_, i) => ({ id: idOfNumber(i), live: true }));
  const view = { entries, liveCount, get: () => ({ live: true }) } as unknown as MembershipView;
  const times: number[] = [];
  for (const { id } of entries) {
    let now = 0;
    const watch: SeedWatch = new SeedWatch(id, view, {
      absentSeeds: () => (now < returnsAt ? ['seed'] : []),
      dial: (url) => {
        times.push(now);
        if (outcome !== 'answered') watch.onDialFailed(url, outcome);
      },
    });
    watch.add(['seed'], now);
    for (now = watch.dueAt; now < 3_600_000; now = watch.dueAt) watch.tick(now);
  }
  return times.sort((a, b) => a - b);
}

for (const count of [1, 2, 100])
  test(`a cluster of ${count} dials a seed that is down four times a second for 15 minutes`, (t) => {
    const times = dialTimes(count, 'refused');
    t.true(times.every((time, i) => time === 250 * (i + 1)));
    t.is(times.at(-1), 15 * 60_000 - 250);
  });

test('a seed is soon left alone if other nodes answer there', (t) => {
  for (const outcome of ['answered', 'rejected'] as const) t.is(dialTimes(2, outcome).at(-1), 14_750);
});

test('a seed is left alone once it leads to a member again', (t) => {
  t.deepEqual(dialTimes(2, 'refused', 600), [250, 500]);
});
