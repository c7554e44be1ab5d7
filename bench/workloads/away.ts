/**
 * Five users lose their connection for two seconds, in which 1,000 messages are published to each. Measures the time from the
 * first reconnect until all users have all messages. This is repeated, because Node has to compile the code for it at first.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { median } from '../harness/stats.js';
import type { Testbed } from '../harness/testbed.js';
import type { Workload } from './workload.js';

const USERS = 5;
/** To each user, before the connection is lost. */
const MESSAGES_BEFORE = 60;
const MESSAGES_MISSED = 1_000;
const AWAY_MS = 2_000;
const STEP_TIMEOUT_MS = 5_000;
/** The later figure is the median of the second half of these. */
const ROUNDS = 8;

/** Resolves with the time to catch up. */
async function goAway(testbed: Testbed): Promise<number> {
  await testbed.readers.disconnectAll();
  const awayTime = pause(AWAY_MS);
  await pause(200); // lets the servers notice
  await testbed.publisher.burst(MESSAGES_MISSED, STEP_TIMEOUT_MS);
  await awayTime;
  const { sentPerChannel } = await testbed.publisher.state(0); // 0 ms: `burst` has already waited
  return testbed.readers.reconnectAll(sentPerChannel, STEP_TIMEOUT_MS);
}

export const away: Workload = {
  name: 'away',
  title: '2 s away and back: 5 users miss 1,000 messages each',
  columns: [
    // `lost` and `acked` are counted after every run
    { key: 'lost', title: 'missing', better: 'less' },
    { key: 'recoveryMs', title: 'ms to catch up, the first time', better: 'less' },
    { key: 'laterMs', title: 'later', better: 'less' },
    { key: 'acked', title: 'acknowledged' },
  ],
  headlines: ['recoveryMs', 'laterMs'],
  variants: [
    {
      name: '3 nodes',
      nodes: 3,
      setup: ({ bytes }) => ({ kind: 'own', readers: USERS, payloadBytes: bytes, wantsAcks: true }),
      async run(testbed) {
        await testbed.connectAll();
        await testbed.publisher.burst(MESSAGES_BEFORE, STEP_TIMEOUT_MS);
        await testbed.readers.awaitDelivered(USERS * MESSAGES_BEFORE, STEP_TIMEOUT_MS);
        const timesMs: number[] = [];
        for (let round = 0; round < ROUNDS; round++) timesMs.push(await goAway(testbed));
        return { recoveryMs: timesMs[0]!, laterMs: median(timesMs.slice(ROUNDS / 2)) };
      },
    },
  ],
};
