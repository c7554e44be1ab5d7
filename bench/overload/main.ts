/** `npm run bench -- overload`: finds the best rate of three nodes, offers them ten times as much, and checks how they take it. */
import { setTimeout as pause } from 'node:timers/promises';
import { Command } from 'commander';
import { oneOrMore, originOf, run, wholeNumber } from '../harness/command.js';
import { type Figure, figureTable, missedGoals } from '../harness/figures.js';
import { cpuMsOf, peakMiB } from '../harness/proc.js';
import { median } from '../harness/stats.js';
import { TortureCluster } from '../torture/harness/cluster.js';
import { LoopbackNetwork } from '../torture/harness/network.js';
import { API_KEY, type RequestShape, Senders } from './senders.js';

const SHAPES: Record<string, RequestShape> = {
  small: { messages: 100, bytes: 128 },
  large: { messages: 16, bytes: 60_000 },
};
const OVERLOAD_FACTOR = 10;
/** The best rate is the highest with one of these numbers of connections. */
const CONNECTIONS_TRIED = [6, 24, 96];
const SECONDS = { warmUp: 5, trial: 3, latency: 1, onset: 3, overload: 10, recovery: 5 } as const;
const HISTORY_MIB = 32;
const CLIENT_MIB = 32;

/** The formula in docs/sizing.md. */
function allowedMiB(clients: number): number {
  return Math.round(350 + 4 * HISTORY_MIB + CLIENT_MIB + (8_000 * clients) / 2 ** 20);
}

/** Messages a second, the nodes' CPU time for each stored one, and the cores that the senders take, until `load` resolves. */
async function ratesDuring(load: Promise<unknown>, { counts }: Senders, pids: readonly number[]) {
  const from = { ...counts, at: performance.now(), cpuMs: cpuMsOf(pids), senderMs: cpuMsOf([process.pid]) };
  await load;
  const rateOf = (name: keyof typeof counts) => (1e3 * (counts[name] - from[name])) / (performance.now() - from.at);
  const micros = (1e3 * (cpuMsOf(pids) - from.cpuMs)) / (counts.stored - from.stored);
  const senderCores = (cpuMsOf([process.pid]) - from.senderMs) / (performance.now() - from.at);
  return { sent: rateOf('sent'), stored: rateOf('stored'), overloaded: rateOf('overloaded'), micros, senderCores };
}

async function measure({ live }: TortureCluster, shape: RequestShape, connections: number): Promise<Figure[]> {
  const pids = live.map(({ process }) => process.pid);
  const endpoints = live.map(({ process }) => ({ host: '127.0.0.1', port: process.port }));
  const senders = new Senders(endpoints, shape);
  const probe = new Senders(endpoints, { ...shape, messages: 1 });
  const latencyMs = async () => median(await probe.keepBusy(live.length, SECONDS.latency));
  await senders.keepBusy(CONNECTIONS_TRIED[1]!, SECONDS.warmUp);
  const linesOfStart = new Set(live.flatMap(({ log }) => log));
  const trials = [];
  for (const count of CONNECTIONS_TRIED)
    trials.push(await ratesDuring(senders.keepBusy(count, SECONDS.trial), senders, pids));
  const best = trials.sort((a, b) => b.stored - a.stored)[0]!;
  const usualMs = await latencyMs();

  const load = senders.offer(OVERLOAD_FACTOR * best.stored, connections, SECONDS.onset + SECONDS.overload);
  await pause(SECONDS.onset * 1e3);
  const overload = await ratesDuring(load, senders, pids);
  await pause(SECONDS.recovery * 1e3);
  const laterMs = await latencyMs();
  const doubts = live.flatMap(({ log }) =>
    log.filter((line) => !linesOfStart.has(line) && /suspect|was stalled/.test(line)),
  );
  for (const line of [...doubts, ...senders.failures, ...probe.failures]) console.error(line);
  return [
    { name: 'best rate', value: best.stored, unit: '/s' },
    { name: 'in overload: sent', value: overload.sent, unit: '/s' },
    { name: 'refused as overloaded', value: overload.overloaded, unit: '/s' },
    { name: 'stored', value: overload.stored, unit: '/s' },
    { name: 'below the best rate', value: 100 * (1 - overload.stored / best.stored), unit: '%', goalMax: 20 },
    { name: 'CPU time of a stored message ÷ that at the best rate', value: overload.micros / best.micros, unit: '×' },
    { name: 'cores that the senders take', value: overload.senderCores },
    { name: 'other errors', value: senders.counts.failed + probe.counts.failed + probe.counts.overloaded, goalMax: 0 },
    { name: 'suspicions and stalls in the logs', value: doubts.length, goalMax: 0 },
    {
      name: 'most memory of a node',
      value: Math.max(...pids.map(peakMiB)),
      unit: 'MiB',
      goalMax: allowedMiB(connections / live.length),
    },
    { name: 'usual latency, median', value: usualMs, unit: 'ms' },
    { name: `${SECONDS.recovery} s after the load`, value: laterMs, unit: 'ms', goalMax: 1.5 * usualMs },
  ];
}

const sizeNames = Object.keys(SHAPES);
const command = new Command('npm run bench -- overload')
  .description('offer three nodes ten times the messages that they can store')
  .option('--sizes <NAMES>', 'sizes of messages, separated by commas', oneOrMore(sizeNames), sizeNames)
  .option('--connections <N>', 'the most connections of the publishing app', wholeNumber(1), 5_000);

await run<{ readonly sizes: string[]; readonly connections: number }>(command, async ({ sizes, connections }) => {
  const options = [
    '--api-key',
    API_KEY,
    '--history-memory',
    `${HISTORY_MIB}MiB`,
    '--client-memory',
    `${CLIENT_MIB}MiB`,
  ];
  let missed = 0;
  for (const shape of sizes.map((size) => SHAPES[size]!)) {
    const cluster = new TortureCluster({ network: new LoopbackNetwork(), options, onDisk: true });
    try {
      for (const name of ['n1', 'n2', 'n3']) await cluster.start(name);
      const figures = await measure(cluster, shape, connections);
      console.log(`${shape.messages} messages of ${shape.bytes} bytes in a request\n\n${figureTable(figures)}\n`);
      missed += missedGoals(figures).length;
    } finally {
      await cluster.close();
    }
  }
  console.log(originOf(command));
  return missed === 0;
});
