/**
 * Two workers share 100,000 waiting messages of 1,000 channels: a halod group, or a durable JetStream pull consumer with three
 * replicas. Measures the time from their start until the cluster has all acknowledgements. The first round warms up. JetStream has
 * less to do, because it does not keep a channel with one worker.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { GroupWorker } from '../harness/group-worker.js';
import { type Remote, type RemoteProcess, startRemote } from '../harness/remote.js';
import { sum } from '../harness/stats.js';
import type { Figures, Testbed } from '../harness/testbed.js';
import type { Workload } from './workload.js';

const CHANNELS = 1_000;
const PER_CHANNEL = 100;
const MESSAGES = CHANNELS * PER_CHANNEL;
const TIMEOUT_MS = 60_000;

async function round(testbed: Testbed, workers: readonly Remote<GroupWorker>[]): Promise<Figures> {
  if (!(await testbed.publisher.burst(PER_CHANNEL, TIMEOUT_MS))) throw new Error('publishes were not acknowledged');
  const handled = async () => sum(await Promise.all(workers.map((worker) => worker.handled())));
  const from = await testbed.mark();
  const end = performance.now() + TIMEOUT_MS;
  await Promise.all(workers.map((worker) => worker.start()));
  while ((await handled()) < MESSAGES || (await workers[0]!.lag()) > 0) {
    if (performance.now() > end) throw new Error(`the workers handled ${await handled()} of ${MESSAGES} messages`);
    await pause(10);
  }
  const { seconds, serverMs } = await testbed.since(from);
  await Promise.all(workers.map((worker) => worker.stop()));
  return {
    perSecond: MESSAGES / seconds,
    serverMicros: (1e3 * serverMs) / MESSAGES,
    repeated: (await handled()) - MESSAGES,
  };
}

export const workers: Workload = {
  name: 'workers',
  title: 'Two workers share 100,000 waiting messages of 1,000 channels',
  columns: [
    { key: 'perSecond', title: 'acknowledged/s', better: 'more' },
    { key: 'serverMicros', title: 'server CPU µs per message', better: 'less' },
    { key: 'repeated', title: 'handled twice', better: 'less' },
  ],
  headlines: ['perSecond'],
  fits: ({ name }) => name === 'halod' || name === 'nats-js',
  variants: [
    {
      name: '3 nodes',
      nodes: 3,
      setup: ({ bytes }) => ({ kind: 'own', readers: 0, channels: CHANNELS, payloadBytes: bytes, wantsAcks: true }),
      async run(testbed) {
        const processes: RemoteProcess<GroupWorker>[] = [];
        try {
          for (const endpoint of testbed.cluster.endpoints.slice(0, 2))
            processes.push(await startRemote(new URL('../harness/group-worker.js', import.meta.url), endpoint));
          const both = processes.map(({ object }) => object);
          await round(testbed, both);
          return await round(testbed, both);
        } finally {
          for (const remote of processes) remote.end();
        }
      },
    },
  ],
};
