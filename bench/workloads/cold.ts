/**
 * Nodes that have just started get 1,000 messages a second, without any warm-up. Their first ten seconds are compared with later
 * ones, and those with the seconds after an operator has first used each of halod's other routes.
 */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import type { Testbed } from '../harness/testbed.js';
import { oneUserPerChannel, type Workload } from './workload.js';

const MESSAGES_PER_SECOND = 1_000;
const FIRST_S = 10;
/** By then Node has compiled its code. */
const SETTLING_MS = 30_000;
const FIRST_USE_S = 3;
const ROUTES = ['/metrics', '/v1/cluster', '/v1/channels', '/v1/users', '/console'];

/** Not with `fetch`, whose first call compiles its parser on the cores that the nodes need. */
async function useRoutes({ cluster }: Testbed): Promise<void> {
  for (const route of ROUTES) {
    for (const { host, port } of cluster.endpoints) {
      const [response] = (await once(get(`http://${host}:${port}${route}`), 'response')) as [IncomingMessage];
      if (response.statusCode !== 200) throw new Error(`${route} answers ${response.statusCode}`);
      await once(response.resume(), 'end');
    }
  }
}

export const cold: Workload = {
  name: 'cold',
  title: 'The first seconds of three nodes, at 1,000 messages/s',
  columns: [
    { key: 'firstMicros', title: 'server CPU µs per delivery in the first 10 s', better: 'less' },
    { key: 'serverMicros', title: 'later', better: 'less' },
    { key: 'firstP99Ms', title: 'p99 ms in the first 10 s', better: 'less' },
    { key: 'p99Ms', title: 'p99 ms later', better: 'less' },
    { key: 'p50Ms', title: 'p50 ms later', better: 'less' },
    { key: 'usedMicros', title: 'CPU µs in the 3 s after the first scrape and look inside', better: 'less' },
    { key: 'usedP99Ms', title: 'p99 ms then', better: 'less' },
  ],
  headlines: ['firstP99Ms', 'firstMicros'],
  variants: [
    {
      name: '3 nodes',
      nodes: 3,
      setup: oneUserPerChannel,
      async run(testbed, { seconds }) {
        await testbed.connectAll();
        await testbed.publisher.pace(MESSAGES_PER_SECOND);
        const first = await testbed.measure(FIRST_S, 'each-reader');
        await pause(SETTLING_MS);
        const later = await testbed.measure(seconds, 'each-reader');
        const figures = { ...later, firstMicros: first['serverMicros']!, firstP99Ms: first['p99Ms']! };
        if (!testbed.system.name.startsWith('halod')) return figures;
        const [used] = await Promise.all([testbed.measure(FIRST_USE_S, 'each-reader'), useRoutes(testbed)]);
        return { ...figures, usedMicros: used['serverMicros']!, usedP99Ms: used['p99Ms']! };
      },
    },
  ],
};
