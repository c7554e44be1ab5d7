/**
 * Do more machines carry more? Each server process gets the same small share of a core, as if it had a slow machine of its own.
 * The load grows with the machines, and an app at each server publishes to all channels.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { SeededRandom } from '../../../test/sim/world-random.js';
import { whyNoQuotas, withQuotas } from '../../harness/cpu-quota.js';
import type { Figures, Testbed } from '../../harness/testbed.js';
import type { Variant, Workload, WorkloadOptions } from '../workload.js';
import { MACHINES, type MachineSplit, ROOM_SPLITS, SPLITS, type Splits } from './splits.js';

/** Twelve such machines leave a third of two cores to the load generator. */
export const CORE_SHARE = 0.11;
const USERS_PER_MACHINE = 100;
const BATCH = 20;
/** Up to this size, the end of the warm-up is measured too, to check the model against servers without quotas. */
const UNTHROTTLED = { machinesMax: 3, seconds: 3 } as const;
const COMPILED_WARM_UP_S = 3;
/** Messages for each user beyond a full history. */
const TRIMMED_IN_WARM_UP = 300;
const SILENCE_MS_MAX = 10_000;
/** Queues need this long to reach their new lengths once the quotas apply. */
const SETTLING_MS = 1_500;
/** More threads would spend the quota on looking for work. The larger heap matches the tuned collector of `halod start`. */
const GO_ENVIRONMENT = { GOMAXPROCS: '1', GOGC: '400' };

interface CapacityLoad {
  readonly usersPerChannel: number;
  /** Deliveries that each machine has outstanding. With too few, servers wait for each other and leave quota unused. */
  readonly inFlight: number;
  readonly splits: Splits;
}

/** The server of each user. All get equally many, and a room's users are scattered as by a load balancer. */
function scattered(users: number, servers: number): number[] {
  return new SeededRandom(1).shuffled(Array.from({ length: users }, (_, user) => user % servers));
}

/** Until Node.js has compiled the code. halod runs other code once its histories are full, so every size must get past that. */
async function warmUp(testbed: Testbed, users: number, options: WorkloadOptions): Promise<void> {
  const { system, cluster, publisher, readers } = testbed;
  const isHalod = system.name.startsWith('halod');
  const runsOnNode = isHalod || system.name.startsWith('socketio');
  await publisher.flood();
  await pause((runsOnNode ? options.warmUp * cluster.nodes.length : COMPILED_WARM_UP_S) * 1e3);
  if (isHalod) await readers.awaitDelivered(users * (options.history + TRIMMED_IN_WARM_UP), SILENCE_MS_MAX);
}

async function run(testbed: Testbed, machines: number, options: WorkloadOptions): Promise<Figures> {
  await testbed.connectAll();
  await warmUp(testbed, USERS_PER_MACHINE * machines, options);
  const free = machines <= UNTHROTTLED.machinesMax ? await testbed.measure(UNTHROTTLED.seconds) : undefined;
  const figures = await withQuotas(testbed.serverPids, CORE_SHARE, async () => {
    await pause(SETTLING_MS);
    return testbed.measure(options.seconds);
  });
  return {
    ...figures,
    quotaPercent: (100 * figures['serverCores']!) / CORE_SHARE / machines,
    busiestPercent: (100 * figures['serverCoresMax']!) / CORE_SHARE,
    ...(free && { freePerSecond: free['perSecond']!, freeCores: free['serverCores']! }),
  };
}

function variantOf(
  system: string,
  machines: number,
  { servers, shards, plan }: MachineSplit,
  load: CapacityLoad,
): Variant {
  const users = USERS_PER_MACHINE * machines;
  const hasRooms = load.usersPerChannel > 1;
  const size = machines === 1 ? '1 machine' : `${machines} machines`;
  return {
    name: plan === undefined ? size : `${size}: ${plan}`,
    nodes: servers,
    machines,
    system,
    setup: ({ bytes, history }) => ({
      kind: hasRooms ? 'shared' : 'own',
      readers: users,
      channels: users / load.usersPerChannel,
      isBehindBalancer: hasRooms,
      payloadBytes: bytes,
      apps: { window: (load.inFlight * machines) / servers, batch: BATCH },
      shards,
      history,
      options: ['--history', `${history}`],
      environment: GO_ENVIRONMENT,
    }),
    async run(testbed, options) {
      if (hasRooms) await testbed.readers.useNodes(scattered(users, servers));
      return run(testbed, machines, options);
    },
  };
}

function variantsOf(load: CapacityLoad): Variant[] {
  return MACHINES.flatMap((machines) =>
    Object.entries(load.splits).flatMap(([system, splitsOf]) =>
      splitsOf(machines).map((split) => variantOf(system, machines, split, load)),
    ),
  );
}

export const capacity: Workload = {
  name: 'capacity',
  title: `Capacity of 1 to 12 machines, each ${CORE_SHARE} of a core`,
  configuration: `An app at each server publishes to all channels in batches of ${BATCH}. halod and Centrifugo keep the same number of messages per channel: 100 unless the command has \`--history\`. [Benchmarks](../README.md#capacity) describes each system's setup.`,
  columns: [
    { key: 'perSecond', title: 'delivered/s', better: 'more' },
    { key: 'serverMicros', title: 'server CPU µs per delivery', better: 'less' },
    { key: 'quotaPercent', title: '% of all quotas used' },
    { key: 'idleHostCores', title: 'idle cores of the host' },
    { key: 'busiestPercent', title: '% of the busiest quota' },
    { key: 'brokerMicros', title: 'Redis CPU µs per delivery' },
    { key: 'generatorCores', title: 'cores of the generator' },
    { key: 'freePerSecond', title: 'delivered/s without quotas' },
  ],
  headlines: ['perSecond'],
  obstacle: whyNoQuotas,
  variants: variantsOf({ usersPerChannel: 1, inFlight: 600, splits: SPLITS }),
};

export const rooms: Workload = {
  ...capacity,
  name: 'rooms',
  title: `${capacity.title}, with rooms of 20 users`,
  variants: variantsOf({ usersPerChannel: 20, inFlight: 2_000, splits: ROOM_SPLITS }),
};
