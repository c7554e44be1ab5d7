/** App servers that publish over HTTP, one message per request, on keep-alive connections to one node, without readers. */
import { WIRES } from '../peers/wires/registry.js';
import type { Workload } from './workload.js';

const CHANNELS = 1_000;
/** Node has compiled its code after about this many requests, however long a machine takes for them. */
const WARM_UP = { requests: 60_000, stepSeconds: 5, stepsMax: 6 } as const;

export const requests: Workload = {
  name: 'requests',
  title: 'HTTP publish, one message per request',
  columns: [
    { key: 'requestsPerSecond', title: 'requests/s', better: 'more' },
    { key: 'requestMicros', title: 'server CPU µs per request', better: 'less' },
    { key: 'p99Ms', title: 'p99 ms', better: 'less' },
    { key: 'refused', title: 'refused', better: 'less' },
  ],
  headlines: ['requestsPerSecond', 'requestMicros'],
  // only systems to which a message can be published over HTTP
  fits: ({ wire }) => 'request' in WIRES[wire],
  variants: [32, 128].map((connections) => ({
    name: `${connections} connections, 3 nodes`,
    nodes: 3,
    setup: ({ bytes }) => ({ kind: 'shared', readers: 0, channels: CHANNELS, payloadBytes: bytes }),
    async run(testbed, { seconds }) {
      for (let step = 0, sent = 0; step < WARM_UP.stepsMax && sent < WARM_UP.requests; step++)
        sent += (await testbed.publisher.publishOverHttp(connections, WARM_UP.stepSeconds)).count;
      const from = await testbed.mark();
      const { count, p99Ms, refused } = await testbed.publisher.publishOverHttp(connections, seconds);
      const { serverMs, seconds: took, otherCores } = await testbed.since(from);
      return { requestsPerSecond: count / took, requestMicros: (serverMs * 1e3) / count, p99Ms, refused, otherCores };
    },
  })),
};
