import test from 'ava';
import { PresenceBacklog } from '../../lib/core/presence/presence-backlog.js';
import { COST_PER_TURN, Slices, STRETCH_MAX } from '../../lib/core/slices.js';

test('the longer the oldest work has waited, the more of it a turn does, up to a limit', (t) => {
  const slices = new Slices(() => undefined);
  const backlog = new PresenceBacklog(slices, () => undefined);
  for (let i = 0; i < 1_000; i++) backlog.add([100], 0, 0);
  const turnsWorth = [0, 500, 60_000].map((now) => {
    slices.run(now);
    const before = backlog.done;
    slices.run(now);
    return (100 * (backlog.done - before)) / COST_PER_TURN;
  });
  t.deepEqual(turnsWorth, [1, 3, STRETCH_MAX]);
});
