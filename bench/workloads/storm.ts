/**
 * A reconnect storm with TLS and tokens: one of three nodes is killed, and its users connect to the other two, as behind a load
 * balancer. Each is sent one message after the kill. The users of the other nodes get a steady load, whose latency is recorded.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { percentiles } from '../harness/stats.js';
import type { Figures, Testbed } from '../harness/testbed.js';
import { whyTooFewFiles } from './idle.js';
import type { Workload, WorkloadOptions } from './workload.js';

const BYSTANDERS = { users: 1_000, messagesPerSecond: 100 } as const;
/** Messages are published through node 0. */
const SURVIVORS = [0, 1];
const VICTIM = 2;
const CONNECT_AT_ONCE = 100;
/** Messages a second while each user of the killed node is sent one. */
const SWEEP_RATE = 5_000;
const CALM_MS = 3_000;
const RECOVERY_TIMEOUT_MS = 240_000;
/** halod keeps this many file descriptors from its clients. */
const RESERVED_FILES = 2_112;

async function prepare({ readers, bystanders, publisher }: Testbed, users: number): Promise<void> {
  const end = BYSTANDERS.users + users;
  await bystanders.useNodes(SURVIVORS);
  await bystanders.connect(0, BYSTANDERS.users, CONNECT_AT_ONCE);
  await readers.useNodes([VICTIM]);
  await readers.connect(BYSTANDERS.users, end, CONNECT_AT_ONCE);
  await readers.useNodes(SURVIVORS);
  await publisher.pace(BYSTANDERS.messagesPerSecond, 'random', BYSTANDERS.users);
  await publisher.sweep(BYSTANDERS.users, end, SWEEP_RATE);
  await readers.awaitDelivered(users, CALM_MS);
  await pause(1_000);
}

async function run(testbed: Testbed, { stormUsers: users }: WorkloadOptions): Promise<Figures> {
  const { readers, bystanders, publisher } = testbed;
  await prepare(testbed, users);
  await bystanders.sample('each-reader');
  await pause(CALM_MS);
  const calm = await bystanders.latencies();

  await bystanders.sample('each-reader');
  await readers.startRecoveryTimer();
  await testbed.killNode(VICTIM);
  const from = await testbed.mark();
  await publisher.sweep(BYSTANDERS.users, BYSTANDERS.users + users, SWEEP_RATE);
  const deadline = performance.now() + RECOVERY_TIMEOUT_MS;
  while ((await readers.mark()).delivered < 2 * users && performance.now() < deadline) await pause(100);
  const { serverMs, generatorCoresMax, otherCores } = await testbed.since(from);
  await testbed.outcome(); // waits for the messages in flight, which may be the slowest

  const { servedMs } = await readers.recoveryTimes();
  if (servedMs.length < users) throw new Error(`only ${servedMs.length} of ${users} users received again`);
  const [halfMs, allMs] = percentiles(servedMs, 0.5, 1);
  return {
    ...(await bystanders.latencies()),
    allServedS: allMs! / 1e3,
    halfServedS: halfMs! / 1e3,
    calmP99Ms: calm.p99Ms,
    serverMsEach: serverMs / users,
    generatorCoresMax,
    otherCores,
  };
}

export const storm: Workload = {
  name: 'storm',
  title: 'A reconnect storm after kill -9 of one of three nodes, with TLS and tokens',
  columns: [
    { key: 'allServedS', title: 'all users receive again, s', better: 'less' },
    { key: 'serverMsEach', title: 'server CPU ms per user', better: 'less' },
    { key: 'p99Ms', title: 'p99 ms of the other users', better: 'less' },
    { key: 'p50Ms', title: 'their p50 ms', better: 'less' },
    { key: 'calmP99Ms', title: 'their p99 ms before the kill', better: 'less' },
    { key: 'halfServedS', title: 'half of the users receive again, s', better: 'less' },
    { key: 'generatorCoresMax', title: 'cores of the busiest generator process' },
  ],
  headlines: ['allServedS', 'p99Ms'],
  fits: ({ workloads }) => workloads?.includes('storm') === true,
  obstacle({ stormUsers }) {
    const why = whyTooFewFiles(stormUsers + RESERVED_FILES);
    return why && `${why}, or lower --storm-users`;
  },
  variants: [
    {
      name: '3 nodes',
      nodes: 3,
      setup: ({ bytes, stormUsers }) => ({
        kind: 'own',
        readers: BYSTANDERS.users + stormUsers,
        bystanders: BYSTANDERS.users,
        isBehindBalancer: true,
        payloadBytes: bytes,
      }),
      run,
    },
  ],
};
