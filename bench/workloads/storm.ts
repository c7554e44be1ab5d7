/**
 * A reconnect storm with TLS and tokens: one of three nodes is killed, and its users connect to the other two, as behind a load
 * balancer. Each is sent one message after the kill. The users of the other nodes get a steady load, whose latency is recorded.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { whyNoQuotas, withQuotas } from '../harness/cpu-quota.js';
import { temporaryDirectory } from '../harness/servers.js';
import { percentiles } from '../harness/stats.js';
import type { Figures, Testbed } from '../harness/testbed.js';
import {
  DELAYS,
  delaysSince,
  type ProbeSetup,
  readRecords,
  SAVE_INTERVAL_MS,
  TRACE_VARIABLE,
} from '../harness/trace.js';
import { whyTooFewFiles } from './idle.js';
import type { Variant, Workload } from './workload.js';

const BYSTANDERS = { users: 1_000, messagesPerSecond: 100 } as const;
/** Messages are published through node 0. */
const SURVIVORS = [0, 1];
const VICTIM = 2;
const CONNECT_AT_ONCE = 100;
/** Messages a second while each user of the killed node is sent one. */
const SWEEP_RATE = 5_000;
/** A handshake costs the generator about as much as the server, so two nodes with this share cannot keep its core busy. */
const CORE_SHARE = 0.25;
/** Without it, compiling the path of a message would use up much of a node's share. */
const WARM_UP = { messagesPerSecond: 1_000, ms: 5_000 } as const;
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
  await publisher.sweep(BYSTANDERS.users, end, SWEEP_RATE);
  await readers.awaitDelivered(users, CALM_MS);
}

/** `share`: how much of a core each server has, which also scales the rates of messages. */
async function measure(testbed: Testbed, users: number, share: number): Promise<Figures> {
  const { readers, bystanders, publisher } = testbed;
  await publisher.pace(BYSTANDERS.messagesPerSecond * share, 'random', BYSTANDERS.users);
  await pause(1_000);
  await bystanders.sample('each-reader');
  await pause(CALM_MS);
  const calm = await bystanders.latencies();

  await bystanders.sample('each-reader');
  await readers.startRecoveryTimer();
  await testbed.killNode(VICTIM);
  const from = await testbed.mark();
  await publisher.sweep(BYSTANDERS.users, BYSTANDERS.users + users, SWEEP_RATE * share);
  const deadline = performance.now() + RECOVERY_TIMEOUT_MS / share;
  while ((await readers.mark()).delivered < 2 * users && performance.now() < deadline) await pause(100);
  const { serverMs, serverCoresMax, generatorCoresMax, otherCores } = await testbed.since(from);
  await testbed.outcome(); // waits for the messages in flight, which may be the slowest

  const { servedMs } = await readers.recoveryTimes();
  if (servedMs.length < users) throw new Error(`only ${servedMs.length} of ${users} users received again`);
  const [halfMs, allMs] = percentiles(servedMs, 0.5, 1);
  return {
    ...(await bystanders.latencies()),
    killedAtMicros: from.atMicros,
    allServedS: allMs! / 1e3,
    halfServedS: halfMs! / 1e3,
    calmP50Ms: calm.p50Ms,
    calmP99Ms: calm.p99Ms,
    serverMsEach: serverMs / users,
    serverCoresMax,
    generatorCoresMax,
    otherCores,
  };
}

const sharedCores: Variant = {
  name: 'shared cores',
  nodes: 3,
  setup: ({ bytes, stormUsers }) => ({
    kind: 'own',
    readers: BYSTANDERS.users + stormUsers,
    bystanders: BYSTANDERS.users,
    isBehindBalancer: true,
    payloadBytes: bytes,
  }),
  async run(testbed, { stormUsers }) {
    await prepare(testbed, stormUsers);
    return measure(testbed, stormUsers, 1);
  },
};

const equalShares: Variant = {
  ...sharedCores,
  name: 'equal shares',
  async run(testbed, { stormUsers }) {
    await prepare(testbed, stormUsers);
    await testbed.publisher.pace(WARM_UP.messagesPerSecond, 'random', BYSTANDERS.users);
    await pause(WARM_UP.ms);
    await testbed.outcome();
    await pause(100); // lets the publisher's timer end
    // a quota would make the killed node slow to close its connections
    const pids = testbed.serverPids.filter((pid) => pid !== testbed.cluster.nodes[VICTIM]!.pid);
    return withQuotas(pids, CORE_SHARE, () => measure(testbed, stormUsers, CORE_SHARE), { isForLatency: true });
  },
};

/** Following messages costs the nodes time, so it has runs of its own. */
function traced(variant: Variant, name: string): Variant {
  let directory: string;
  return {
    name,
    nodes: variant.nodes,
    system: 'halod-production',
    setup(options) {
      directory = temporaryDirectory();
      const probe: ProbeSetup = { directory, channels: BYSTANDERS.users };
      return {
        ...variant.setup(options),
        environment: { [TRACE_VARIABLE]: JSON.stringify(probe) },
        nodeJsOptions: `--import=${new URL('../harness/trace-probe.js', import.meta.url)}`,
      };
    },
    async run(testbed, options) {
      const figures = await variant.run(testbed, options);
      await pause(2 * SAVE_INTERVAL_MS);
      const records = SURVIVORS.map((node) => readRecords(directory, testbed.cluster.nodes[node]!.pid));
      return { ...figures, ...delaysSince(figures['killedAtMicros']!, records) };
    },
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
    { key: 'calmP50Ms', title: 'their p50 ms before the kill', better: 'less' },
    { key: 'halfServedS', title: 'half of the users receive again, s', better: 'less' },
    { key: 'generatorCoresMax', title: 'cores of the busiest generator process' },
    { key: 'serverCoresMax', title: 'cores of the busiest server' },
    ...['typical', 'slow'].flatMap((group) =>
      Object.entries(DELAYS).map(([name, where]) => ({
        key: `${group} ${name}`,
        title: `ms of a ${group} message: ${where}`,
      })),
    ),
  ],
  headlines: ['allServedS', 'p99Ms'],
  fits: ({ workloads }) => workloads?.includes('storm') === true,
  obstacle({ stormUsers }) {
    const why = whyTooFewFiles(stormUsers + RESERVED_FILES);
    return why === undefined ? whyNoQuotas() : `${why}, or lower --storm-users`;
  },
  variants: [
    equalShares,
    sharedCores,
    traced(equalShares, 'traced with quotas'),
    traced(sharedCores, 'traced without'),
  ],
};
