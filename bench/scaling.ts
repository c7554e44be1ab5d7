/**
 * Calculates how many worker processes a number of users needs. Every input is a measured cost, or an assumption that is
 * printed with the answer. docs/benchmarks.md explains it.
 */
import { DEFAULTS } from '../lib/config/options.js';
import type { Comparison } from './comparison.js';
import { table } from './harness/report.js';
import { median, printed } from './harness/stats.js';

export interface Costs {
  /** Memory of a connection. */
  readonly kBPerConnection: number;
  /** CPU time of 10,000 connects. */
  readonly connectCpuS: number;
  /** CPU time of a delivery. */
  readonly microsPerDelivery: number;
  /** CPU time of a node without traffic, as a share of one core. */
  readonly idleCores: number;
}

interface Load {
  readonly name: string;
  /** Messages that a user receives per second. */
  readonly perUser: number;
  /** Mean length of a session. */
  readonly sessionS: number;
}

/** Share of one core to use; the rest is reserved for bursts, joins and the users of a node that died. */
const BUSY_SHARE_MAX = 0.5;
/** Connections of one process: half of the 100,000 that a node accepts. */
const CONNECTIONS_MAX = 50_000;
/** Memory of one process. */
const MEMORY_MAX_GB = 2;
/** Memory of a process without users. */
const BASE_GB = 0.09;
/** Assumed size of a message's data. */
const DATA_BYTES = 128;
/** Memory of a stored message besides its data. */
const ENTRY_OVERHEAD_BYTES = 60;
/** A smaller cluster could not keep three copies of each message. */
const WORKERS_MIN = 3;

export const LOADS: readonly Load[] = [
  { name: 'notifications: a message per minute, sessions of 30 min', perUser: 1 / 60, sessionS: 1_800 },
  { name: 'chat: a message every 10 s, sessions of 10 min', perUser: 0.1, sessionS: 600 },
  { name: 'live: a message per second, sessions of 10 min', perUser: 1, sessionS: 600 },
];

/** The number of workers for these users, what limits the users of a worker, and what each worker uses. */
export function planFor(users: number, { perUser, sessionS }: Load, costs: Costs) {
  const coresPerUser = (perUser * costs.microsPerDelivery) / 1e6 + costs.connectCpuS / 10_000 / sessionS;
  const usersMax = {
    CPU: (BUSY_SHARE_MAX - costs.idleCores) / coresPerUser,
    memory: ((MEMORY_MAX_GB - BASE_GB) * 1e6) / costs.kBPerConnection,
    connections: CONNECTIONS_MAX,
  };
  const [limit, usersPerWorker] = Object.entries(usersMax).sort(([, a], [, b]) => a - b)[0]!;
  const workers = Math.max(WORKERS_MIN, Math.ceil(users / usersPerWorker));
  const usersEach = users / workers;
  const historyBytesPerSecond = usersEach * perUser * DEFAULTS.copies * (ENTRY_OVERHEAD_BYTES + DATA_BYTES);
  return {
    workers,
    limit,
    usersEach,
    coresEach: usersEach * coresPerUser + costs.idleCores,
    memoryEachGB: BASE_GB + (usersEach * costs.kBPerConnection) / 1e6,
    historyS: DEFAULTS.historyMemory / historyBytesPerSecond,
  };
}

/** Two sets of costs, which differ in the CPU time of a delivery: with large batches between nodes, and with the smallest. */
function costsOf({ cells }: Comparison): Costs[] {
  const figure = (workload: string, variant: string, key: string): number => {
    const cell = cells.find((each) => each.workload === workload && each.variant === variant && each.peer === 'halod');
    return median(cell?.runs.map(({ figures }) => figures[key] ?? Number.NaN) ?? []);
  };
  const kBPerConnection = figure('idle', '1 node', 'kBEach');
  const connectCpuS = figure('idle', '1 node', 'connectCpuS');
  const idleCores = figure('growth', '8 nodes', 'idleCoresMean');
  const micros = [figure('latency', '10,000/s, 3 nodes', 'serverMicros'), figure('growth', '8 nodes', 'serverMicros')];
  return micros.map((microsPerDelivery) => ({ kBPerConnection, connectCpuS, idleCores, microsPerDelivery }));
}

export function scalingSection(comparison: Comparison): string {
  const costs = costsOf(comparison);
  if (costs.some((each) => Object.values(each).some(Number.isNaN)))
    return 'This needs the figures of halod in the workloads latency, idle and growth.';
  const { kBPerConnection, connectCpuS, idleCores } = costs[0]!;
  const rows = [1e6, 1e7].flatMap((users) =>
    LOADS.flatMap((load) =>
      costs.map((each) => {
        const { workers, limit, usersEach, coresEach, memoryEachGB, historyS } = planFor(users, load, each);
        return [
          users === 1e6 ? '10⁶' : '10⁷',
          load.name,
          users * load.perUser,
          users / load.sessionS,
          each.microsPerDelivery,
          workers,
          limit,
          Math.round(usersEach),
          coresEach,
          memoryEachGB,
          memoryEachGB * workers,
          workers - 1,
          historyS < 120 ? `${printed(Math.round(historyS))} s` : `${printed(historyS / 60)} min`,
        ];
      }),
    ),
  );
  const head =
    'users|load|deliveries/s|connects/s|µs per delivery|workers|limited by|users each|cores each|GB each|GB in all|links each|history lasts';
  return [
    `Measured: ${printed(kBPerConnection)} kB of memory per connection, ${printed(connectCpuS)} s of CPU time for 10,000 connects, ${printed(idleCores * 100)} % of a core for a node without traffic.`,
    `Assumed: at most ${BUSY_SHARE_MAX * 100} % of a core, ${printed(CONNECTIONS_MAX)} connections and ${MEMORY_MAX_GB} GB per worker; ${BASE_GB * 1_000} MB for a worker without users; ${printed(DEFAULTS.historyMemory / 2 ** 20)} MiB of history per worker, of which a message takes ${ENTRY_OVERHEAD_BYTES} bytes and its data (${DATA_BYTES}) on each of ${DEFAULTS.copies} nodes; every delivery counts as a message of its own.`,
    table(head.split('|'), rows),
    '[The manual](../../docs/benchmarks.md#how-many-machines) explains the columns.',
  ].join('\n\n');
}
