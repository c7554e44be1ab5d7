/** Whether slow jobs hold up others while handlers are free. The publisher and both workers run in this process, and so share a clock. */
import { setTimeout as pause } from 'node:timers/promises';
import { publisher } from '../../lib/client/index.js';
import { percentiles } from '../harness/stats.js';
import type { Figures, Testbed } from '../harness/testbed.js';
import type { Workload, WorkloadOptions } from './workload.js';

const PER_SECOND = 500;
const SLOW = { every: 100, ms: 5_000 } as const;
/** Quick jobs share these channels, so each soon follows one that was in a batch with a slow job. */
const CHANNELS = 50;
const TIMEOUT_MS = 30_000;

async function run({ cluster }: Testbed, { seconds }: WorkloadOptions): Promise<Figures> {
  const apps = cluster.endpoints.map(({ host, port }) => publisher(`http://${host}:${port}`));
  // the measurement begins once as many slow jobs end as begin
  const warmUp = (PER_SECOND * SLOW.ms) / 1_000;
  const total = warmUp + PER_SECOND * seconds;
  const [sentAt, waits, publishes] = [[] as number[], [] as number[], [] as Promise<unknown>[]];
  let begun = 0;
  const handle = async ({ data: n }: { data: number }): Promise<void> => {
    begun++;
    if (n % SLOW.every === 0) await pause(SLOW.ms);
    else if (n >= warmUp) waits.push(performance.now() - sentAt[n]!);
  };
  try {
    for (const app of apps.slice(1)) await app.consume<number>('work', { match: 'job:*' }, handle).ready();
    const beganAt = performance.now();
    while (begun < total) {
      const due = ((performance.now() - beganAt) * PER_SECOND) / 1_000;
      if (due > total + (PER_SECOND * TIMEOUT_MS) / 1_000) throw new Error(`${begun} of ${total} jobs have begun`);
      for (let n = sentAt.length; n < Math.min(due, total); n++) {
        sentAt.push(performance.now());
        // a slow job has a channel of its own, because the later jobs of its channel must wait for it
        publishes.push(apps[0]!.publish(n % SLOW.every === 0 ? `job:slow${n}` : `job:${n % CHANNELS}`, n));
      }
      await pause(1);
    }
    await Promise.all(publishes);
  } finally {
    await Promise.all(apps.map((app) => app.close()));
  }
  const [p50, p99] = percentiles(waits, 0.5, 0.99);
  return { p50: p50!, p99: p99!, repeated: begun - total };
}

export const slowJobs: Workload = {
  name: 'slow-jobs',
  title: 'Two workers get 500 jobs a second, of which 1 % take 5 s',
  columns: [
    { key: 'p50', title: 'p50 ms from publish to start, of the others', better: 'less' },
    { key: 'p99', title: 'p99 ms', better: 'less' },
    { key: 'repeated', title: 'handled twice', better: 'less' },
  ],
  headlines: ['p99'],
  fits: ({ name }) => name === 'halod',
  variants: [
    {
      name: '3 nodes',
      nodes: 3,
      setup: ({ bytes }) => ({ kind: 'own', readers: 0, channels: 1, payloadBytes: bytes }),
      run,
    },
  ],
};
