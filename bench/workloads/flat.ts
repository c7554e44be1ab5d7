/**
 * Does a delivery cost the same in a larger cluster? Each node has the same number of users and of messages under way, at full load.
 * The app publishes at every node, at the owner of each channel as `publisher()` does, and then at one node only.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { ChannelLocation } from '../../lib/core/cluster/cluster-info.js';
import type { Figures, Testbed } from '../harness/testbed.js';
import { floodUntilWarm } from './unicast.js';
import type { Workload } from './workload.js';

const PER_NODE = { users: 100, window: 200, batch: 20, warmUpDeliveries: 100_000 } as const;
const WARM_UP_MS_MAX = 60_000;
/** Each way of publishing takes other paths through the code, which Node has to compile. */
const SETTLING_MS = 6_000;

/** The index of the node that owns each user's channel. */
async function ownersOf({ cluster: { endpoints } }: Testbed, users: readonly number[]): Promise<number[]> {
  const { host, port } = endpoints[0]!;
  const owners: number[] = [];
  for (const user of users) {
    const { owner } = (await (await fetch(`http://${host}:${port}/v1/locate/@u${user}`)).json()) as ChannelLocation;
    owners.push(endpoints.findIndex((endpoint) => owner.url.endsWith(`:${endpoint.port}`)));
  }
  return owners;
}

async function measure(testbed: Testbed, name: string, nodes: readonly number[], seconds: number): Promise<Figures> {
  await testbed.publisher.route(nodes);
  await testbed.publisher.flood();
  await pause(SETTLING_MS);
  const { serverMicros, serverWrites } = await testbed.measure(seconds);
  return { [`${name}Micros`]: serverMicros!, [`${name}Writes`]: serverWrites! };
}

export const flat: Workload = {
  name: 'flat',
  title: 'The same load for each node, on 3 and on 12 nodes',
  columns: [
    { key: 'eachMicros', title: 'server CPU µs per delivery, an app at each node', better: 'less' },
    { key: 'ownerMicros', title: 'at the owners', better: 'less' },
    { key: 'oneMicros', title: 'at one node', better: 'less' },
    { key: 'eachWrites', title: 'socket writes per delivery, an app at each node', better: 'less' },
    { key: 'ownerWrites', title: 'writes, at the owners', better: 'less' },
    { key: 'oneWrites', title: 'writes, at one node', better: 'less' },
  ],
  headlines: ['eachMicros', 'oneMicros'],
  // only systems whose nodes are linked directly: with a broker between them, this would measure the broker
  fits: ({ name }) => ['halod', 'halod-earlier', 'nats', 'raw-cluster'].includes(name),
  variants: [3, 12].map((nodes) => ({
    name: `${nodes} nodes`,
    nodes,
    setup: ({ bytes }) => ({
      kind: 'own',
      readers: PER_NODE.users * nodes,
      payloadBytes: bytes,
      apps: { window: PER_NODE.window * nodes, batch: PER_NODE.batch * nodes },
    }),
    async run(testbed, { seconds }) {
      const users = Array.from({ length: PER_NODE.users * nodes }, (_, user) => user);
      // the other systems serve a reader at the node `user % nodes`
      const anyNode = users.map((user) => Math.floor(user / nodes) % nodes);
      const isHalod = testbed.system.name.startsWith('halod');
      const owners = isHalod ? await ownersOf(testbed, users) : users.map((user) => user % nodes);
      await testbed.connectAll();
      await testbed.publisher.route(anyNode);
      await floodUntilWarm(testbed, PER_NODE.warmUpDeliveries * nodes, WARM_UP_MS_MAX);
      return {
        ...(await measure(testbed, 'each', anyNode, seconds)),
        ...(await measure(testbed, 'owner', owners, seconds)),
        ...(await measure(testbed, 'one', [], seconds)),
      };
    },
  })),
};
