/** Messages to 1,000 users, each with its own channel, as fast as possible with at most 8,192 undelivered messages. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Testbed } from '../harness/testbed.js';
import { COST_COLUMNS, oneUserPerChannel, type Workload } from './workload.js';

/** Node has compiled its code after about this many deliveries, however long a machine takes for them. */
const WARM_UP = { deliveries: 200_000, msMin: 4_000, msMax: 30_000 } as const;

export async function floodUntilWarm(testbed: Testbed): Promise<void> {
  await testbed.publisher.flood();
  await pause(WARM_UP.msMin);
  const end = performance.now() + WARM_UP.msMax - WARM_UP.msMin;
  while ((await testbed.mark()).delivered < WARM_UP.deliveries && performance.now() < end) await pause(250);
}

export const unicast: Workload = {
  name: 'unicast',
  title: 'Unicast to 1,000 users, published through one node',
  columns: COST_COLUMNS,
  headlines: ['perSecond', 'serverMicros'],
  variants: [3, 1].map((nodes) => ({
    name: nodes === 1 ? '1 node' : `${nodes} nodes`,
    nodes,
    setup: oneUserPerChannel,
    async run(testbed, { seconds }) {
      await testbed.connectAll();
      await floodUntilWarm(testbed);
      return testbed.measure(seconds);
    },
  })),
};
