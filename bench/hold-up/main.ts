/**
 * `npm run bench -- hold-up`: how long a join, a drain and a rolling restart hold up a pattern and a worker, beside a client that reads the
 * same channels by name. A delay lasts from the call of `publish` to the delivery. A reader's hold-up is its longest delay during the
 * change, less its longest in a quiet second, because a pattern's messages come in batches anyway.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Command } from 'commander';
import { connect, publisher } from '../../lib/client/index.js';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { type Figure, figureTable, missedGoals } from '../harness/figures.js';
import { table } from '../harness/report.js';
import { median, printed } from '../harness/stats.js';
import { TortureCluster, until } from '../torture/harness/cluster.js';
import { LoopbackNetwork } from '../torture/harness/network.js';

const READERS = ['channels', 'pattern', 'worker'] as const;
const CHANNELS = Array.from({ length: 20 }, (_, i) => `order:${i}`);
const PATTERN = { match: 'order:*' };
const PUBLISH_EVERY_MS = 5;
const SETTLE_MS = 1_000;
const RATIO_MAX = 2;

const CHANGES: Record<string, (cluster: TortureCluster) => Promise<unknown>> = {
  quiet: async () => undefined,
  join: (cluster) => cluster.start('n4'),
  drain: (cluster) => cluster.drain('n4').then(() => cluster.remove('n4')),
  'rolling restart': async (cluster) => {
    for (const [name, { url }] of [...cluster.nodes]) {
      await cluster.drain(name);
      await cluster.start(name, ['--port', new URL(url).port]);
      await cluster.untilAgreed();
    }
  },
};

/** Starts the publisher and the readers. The returned function gives each reader's longest delay since its last call. */
async function startTraffic(urls: string[]): Promise<() => Promise<number[]>> {
  const sentAt: number[] = [];
  const readers = READERS.map(() => ({ awaited: new Set<number>(), longestMs: 0 }));
  const [onChannel, onPattern, onWork] = readers.map((reader) => ({ data }: { readonly data?: unknown }): void => {
    if (reader.awaited.delete(data as number))
      reader.longestMs = Math.max(reader.longestMs, performance.now() - sentAt[data as number]!);
  });
  const [client, app] = [connect(urls, { user: 'reader' }), publisher(urls)];
  for (const channel of CHANNELS) client.subscribe(channel).on('message', onChannel!);
  client.subscribe(PATTERN).on('message', onPattern!);
  await Promise.all([client.ready(), app.consume('work', PATTERN, onWork!).ready()]);
  setInterval(() => {
    const n = sentAt.push(performance.now()) - 1;
    for (const { awaited } of readers) awaited.add(n);
    void app.publish(CHANNELS[n % CHANNELS.length]!, n);
  }, PUBLISH_EVERY_MS);
  return async () => {
    await pause(SETTLE_MS);
    const count = sentAt.length;
    await until('all readers have all messages', 60_000, () =>
      readers.every(({ awaited }) => [...awaited].every((n) => n >= count)),
    );
    const longest = readers.map(({ longestMs }) => longestMs);
    for (const reader of readers) reader.longestMs = 0;
    return longest;
  };
}

const command = new Command('npm run bench -- hold-up')
  .description("compare how long changes of the cluster hold up a pattern, a worker and a channel's reader")
  .option('--rounds <N>', 'repetitions of each change, of which the median counts', wholeNumber(1), 7);

await run<{ readonly rounds: number }>(command, async ({ rounds }) => {
  const cluster = new TortureCluster({ network: new LoopbackNetwork(), options: [], onDisk: true, isVerbose: false });
  const names = Object.keys(CHANGES);
  const delays = names.map((): number[][] => []);
  try {
    await cluster.startAll(3);
    const takeDelays = await startTraffic(cluster.urls);
    await takeDelays();
    for (let round = 0; round < rounds; round++) {
      for (const [i, change] of Object.values(CHANGES).entries()) {
        await change(cluster);
        await cluster.untilAgreed();
        delays[i]!.push(await takeDelays());
      }
    }
  } finally {
    await cluster.close();
  }
  const medians = delays.map((runs) => READERS.map((_, reader) => median(runs.map((ms) => ms[reader]!))));
  const figures = names.slice(1).flatMap((change, i): Figure[] => {
    const [ofChannels, ...others] = medians[i + 1]!.map((ms, reader) => Math.max(0, ms - medians[0]![reader]!));
    return others.map((ms, j) => ({
      name: `${change}: ${READERS[j + 1]} ÷ channels`,
      value: ms / ofChannels!,
      unit: '×',
      goalMax: RATIO_MAX,
    }));
  });
  const rows = medians.map((ms, i) => [names[i]!, ...ms.map(printed)]);
  console.log(`${table(['longest delay, ms', ...READERS], rows)}\n\n${figureTable(figures)}\n\n${originOf(command)}`);
  return missedGoals(figures).length === 0;
});
