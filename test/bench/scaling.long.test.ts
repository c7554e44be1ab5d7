/** The calculation of how many workers a number of users needs. */
import test from 'ava';
import { type Costs, LOADS, planFor } from '../../bench/scaling.js';

/** `connectCpuS` is the CPU time of 10,000 connects. */
const costs: Costs = { kBPerConnection: 8, connectCpuS: 3, microsPerDelivery: 50, idleCores: 0.01 };
const load = { name: 'a message per second', perUser: 1, sessionS: 600 };

test('a plan has room for all users within the limits of each worker', (t) => {
  for (const typicalLoad of LOADS) {
    for (const users of [1_000, 1e6, 1e7]) {
      const plan = planFor(users, typicalLoad, costs);
      t.true(plan.coresEach <= 0.5 + 1e-9);
      t.true(plan.memoryEachGB <= 2);
      t.true(plan.usersEach <= 50_000);
      t.true(Math.abs(plan.usersEach * plan.workers - users) < 1);
    }
  }
});

test('a plan names what limits it', (t) => {
  t.is(planFor(1e6, load, costs).limit, 'CPU');
  t.is(planFor(1e6, { ...load, perUser: 0 }, costs).limit, 'connections');
  t.is(planFor(1e6, { ...load, perUser: 0 }, { ...costs, kBPerConnection: 80 }).limit, 'memory');
});

test('more expensive deliveries need more workers, which together keep more history', (t) => {
  const expensive = planFor(1e6, load, { ...costs, microsPerDelivery: 4 * costs.microsPerDelivery });
  t.true(expensive.historyS > 3 * planFor(1e6, load, costs).historyS);
});
