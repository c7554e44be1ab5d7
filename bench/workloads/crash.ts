/**
 * `kill -9` of one of three nodes while 500 messages a second go to 300 users in turn. With every system, readers of the dead
 * node connect to another after a random time of up to 500 ms. A user counts as served again when the first message sent after
 * the kill arrives. Each user is sent a message every 0.6 s, so waiting for it takes 0.3 s on average.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { percentiles } from '../harness/stats.js';
import type { Workload } from './workload.js';

const USERS = 300;
const MESSAGES_PER_SECOND = 500;
const BEFORE_KILL_MS = 3_000;
const AFTER_KILL_MS = 6_000;
const LAST_DELIVERY_TIMEOUT_MS = 6_000;
/** Messages are published through node 0. */
const VICTIM = 1;

export const crash: Workload = {
  name: 'crash',
  title: 'kill -9 of one of three nodes at 500 messages/s to 300 users',
  columns: [
    // those that `run` does not return are counted afterwards
    { key: 'ackedLost', title: 'acknowledged, never delivered', better: 'less' },
    { key: 'allServedMs', title: 'all users receive again, ms', better: 'less' },
    { key: 'servedP99Ms', title: '99 % of users, ms', better: 'less' },
    { key: 'servedP50Ms', title: '50 %, ms' },
    { key: 'attachedMs', title: 'all connected again, ms' },
    { key: 'neverServed', title: 'users never served', better: 'less' },
    { key: 'sent', title: 'sent' },
    { key: 'acked', title: 'acknowledged' },
    { key: 'lost', title: 'lost of all sent' },
  ],
  headlines: ['allServedMs'],
  fits: ({ isClustered }) => isClustered,
  variants: [
    {
      name: '3 nodes',
      nodes: 3,
      setup: ({ bytes }) => ({ kind: 'own', readers: USERS, payloadBytes: bytes, wantsAcks: true }),
      async run(testbed) {
        await testbed.connectAll();
        await testbed.publisher.pace(MESSAGES_PER_SECOND, 'round-robin');
        await pause(BEFORE_KILL_MS);
        await testbed.readers.startRecoveryTimer();
        await testbed.killNode(VICTIM);
        await pause(AFTER_KILL_MS);
        await testbed.outcome(LAST_DELIVERY_TIMEOUT_MS); // stops publishing, and waits for messages in flight
        const { servedMs, attachedMs } = await testbed.readers.recoveryTimes();
        const neverServed = USERS - servedMs.length;
        const [p50, p99, max] = percentiles(servedMs, 0.5, 0.99, 1);
        const allServedMs = neverServed > 0 ? Number.NaN : max!;
        return { neverServed, servedP50Ms: p50!, servedP99Ms: p99!, allServedMs, attachedMs };
      },
    },
  ],
};
