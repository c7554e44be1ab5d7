/**
 * Repeated `kill -9` of one of three nodes while 500 messages a second go to 300 users in turn. A user counts as served again
 * when the first message published after the kill arrives. Each user is sent a message every 0.6 s, so waiting for it takes 0.3 s
 * on average and 0.6 s at most.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { SeededRandom } from '../../../test/sim/world-random.js';
import { percentile } from '../../harness/stats.js';
import type { TortureOutcome } from '../harness/outcome.js';
import { monotonicMs } from '../harness/recorder.js';
import type { TortureTestbed } from '../harness/testbed.js';
import { RecordedEvents, timeFigures } from '../recorded-events.js';
import { type ScenarioOptions, settleAndCheck, type TortureScenario } from '../scenario.js';
import { Users } from '../users.js';

const MESSAGES_PER_SECOND = 500;
const WARM_UP_MS = 2_000;
const AFTER_KILL_MS = 3_000;
/** Time between the return of the killed node and the next kill, in which every message gets its third copy again. */
const REPAIR_MS = 4_000;
const LAST_DELIVERY_TIMEOUT_MS = 30_000;
const SERVED_P99_GOAL_MS = 1_000;

export const kill: TortureScenario = {
  title: 'kill -9 of one of three nodes at 500 messages/s to 300 users',
  testbed: { nodes: 3, network: 'loopback' },
  times: 30,
  run,
};

async function run(testbed: TortureTestbed, options: ScenarioOptions): Promise<TortureOutcome> {
  const { times, users: count, seed, say } = options;
  const random = new SeededRandom(seed);
  const users = await Users.connect(testbed, count, MESSAGES_PER_SECOND);
  await users.publisher.startPublishing();
  await pause(WARM_UP_MS);
  const kills: number[] = [];
  for (let i = 1; i <= times; i++) {
    const node = random.pick(testbed.cluster.live);
    kills.push(monotonicMs());
    testbed.recordFault('kill', node.name);
    await node.kill();
    await pause(AFTER_KILL_MS);
    await testbed.cluster.start(node.name);
    await testbed.cluster.untilAgreed();
    await pause(REPAIR_MS);
    const { delivered, acked, pending, gaps } = await testbed.counts();
    const totals = `${acked} acknowledged, ${pending} waiting, ${delivered} delivered, ${gaps} gaps`;
    say(`kill ${i} of ${times}: ${node.name}; ${totals}`);
  }
  const events = new RecordedEvents();
  const { figures, failures } = await settleAndCheck(testbed, LAST_DELIVERY_TIMEOUT_MS, events);
  const servedMs = kills.flatMap((at, i) => events.firstArrivalsAfter(at, kills[i + 1] ?? Number.POSITIVE_INFINITY));
  const nearKills = kills.flatMap((at) => events.arrivals(at - 1_000, at + AFTER_KILL_MS));
  const latencies = nearKills.map(({ t, publishedAt }) => t - publishedAt);
  const distribution = (values: readonly number[]) =>
    Array.from({ length: 101 }, (_, percent) => [percentile(values, percent / 100), percent] as const);
  return {
    failures,
    figures: [
      { name: 'kills', value: times },
      ...figures,
      ...timeFigures('kill to arrival of the first message published after it', servedMs, SERVED_P99_GOAL_MS),
      ...timeFigures('publish to arrival around a kill', latencies),
      { name: 'users not served before the next kill', value: count * times - servedMs.length, goalMax: 0 },
    ],
    chart: {
      title: 'kill -9 of one of three nodes',
      subtitle: `${times} kills; each of ${count} users is sent a message every ${(count * 1_000) / MESSAGES_PER_SECOND} ms`,
      type: 'lines',
      categoryName: 'ms',
      valueName: '% of users or messages',
      series: [
        { name: 'kill to arrival of the first message published after it', data: distribution(servedMs) },
        { name: 'publish to arrival around a kill', data: distribution(latencies) },
      ],
    },
  };
}
