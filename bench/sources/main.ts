/** `npm run bench -- sources`: the rate of each source beside that of `publisher()`, and the time from a commit to the callback. */
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { Command } from 'commander';
import { type Client, connect, type Publisher, publisher } from '../../lib/client/index.js';
import { oneOrMore, originOf, run, wholeNumber } from '../harness/command.js';
import { table } from '../harness/report.js';
import { median, percentiles, printed } from '../harness/stats.js';
import { TortureCluster, until } from '../torture/harness/cluster.js';
import { LoopbackNetwork } from '../torture/harness/network.js';
import { sourcesAt } from './faults.js';
import { KAFKA_PARTITIONS, type Order, QUEUE_NAMES, QUEUES, type QueueName, type TestedQueue } from './queues.js';
import { checkInstalled } from './servers.js';

interface Options {
  readonly sources: QueueName[];
  readonly entries: number;
  readonly commits: number;
}

const NAME = 'bench';
const CHANNELS = 100;
/** Makes an entry about 100 bytes long. */
const TEXT = 'x'.repeat(70);
const ROUNDS = 3;
/** Publishes in flight. */
const WINDOW = 8_192;
const COMMIT_INTERVAL_MAX_MS = 20;
const PATIENCE_MS = 60_000;
const GOAL = { rateShare: 0.5, p99Ms: 50 };

/** One channel in each partition of Kafka. Only these have a reader, so that the reader does not limit the rates. */
const WATCHED = Array.from({ length: KAFKA_PARTITIONS }, (_, i) => CHANNELS + i);

class Watcher extends EventTarget {
  #awaited = 0;

  async subscribe(client: Client): Promise<void> {
    for (const to of WATCHED) {
      const subscription = client.subscribe(`to:${to}`);
      subscription.on('message', () => --this.#awaited === 0 && this.dispatchEvent(new Event('done')));
      await new Promise((resolve) => subscription.once('subscribed', resolve));
    }
  }

  /** Milliseconds from the call of `act` until the reader has this many messages. */
  async time(messages: number, act: () => Promise<unknown>): Promise<number> {
    this.#awaited = messages;
    const startedAt = performance.now();
    const arrived = once(this, 'done', { signal: AbortSignal.timeout(PATIENCE_MS) });
    const [tookMs] = await Promise.all([arrived.then(() => performance.now() - startedAt), act()]);
    return tookMs;
  }
}

function publishAll(sender: Publisher, orders: readonly Order[]): Promise<void> {
  return new Promise((resolve, reject) => {
    let [sent, answered] = [0, 0];
    const sendNext = (): void => {
      const data = orders[sent++]!;
      sender.send({ channel: `to:${data.to}`, data }, (outcome) => {
        if ('error' in outcome) reject(new Error(outcome.error.message));
        else if (++answered === orders.length) resolve();
        else if (sent < orders.length) sendNext();
      });
    };
    while (sent < Math.min(WINDOW, orders.length)) sendNext();
  });
}

async function measure(queue: TestedQueue, cluster: TortureCluster, { entries, commits }: Options) {
  await cluster.startAll(3);
  await until('the source runs', PATIENCE_MS, async () => (await sourcesAt(cluster.urls[0]!))[0]?.state === 'running');
  const [client, sender, watcher] = [connect(cluster.urls), publisher(cluster.urls), new Watcher()];
  try {
    await watcher.subscribe(client);
    const orders = Array.from({ length: entries }, (_, n) => ({
      to: WATCHED[entries - 1 - n] ?? n % CHANNELS,
      n,
      text: TEXT,
    }));
    const rates = { source: [] as number[], publisher: [] as number[] };
    // the first round warms the nodes up
    for (let round = 0; round <= ROUNDS; round++) {
      const sourceMs = await watcher.time(WATCHED.length, await queue.hold(NAME, orders));
      const publisherMs = await watcher.time(WATCHED.length, () => publishAll(sender, orders));
      if (round === 0) continue;
      rates.source.push((1_000 * entries) / sourceMs);
      rates.publisher.push((1_000 * entries) / publisherMs);
    }
    const latencies: number[] = [];
    for (let n = 0; n < commits; n++) {
      await pause(Math.random() * COMMIT_INTERVAL_MAX_MS);
      latencies.push(
        await watcher.time(1, () => queue.write(NAME, [{ to: WATCHED[n % WATCHED.length]!, n, text: TEXT }])),
      );
    }
    const [p50, p99] = percentiles(latencies, 0.5, 0.99) as [number, number];
    return { source: median(rates.source), publisher: median(rates.publisher), p50, p99 };
  } finally {
    await Promise.all([client.close(), sender.close()]);
  }
}

const command = new Command('npm run bench -- sources')
  .description(
    'measure sources on three nodes: their rate beside publisher(), and the time from a commit to the callback',
  )
  .option('--sources <NAMES>', `some of ${QUEUE_NAMES.join(',')}`, oneOrMore(QUEUE_NAMES), QUEUE_NAMES)
  .option('--entries <N>', 'entries in each round', wholeNumber(1_000, 1_000_000), 100_000)
  .option('--commits <N>', 'single commits whose latency is measured', wholeNumber(10), 1_000);

await run<Options>(command, async (options) => {
  checkInstalled();
  const rows: string[][] = [];
  let isFine = true;
  for (const name of options.sources) {
    const queue = await QUEUES[name]();
    const flags = ['--sources', JSON.stringify([await queue.create(NAME)])];
    const cluster = new TortureCluster({ network: new LoopbackNetwork(), options: flags, isVerbose: false });
    const result = await measure(queue, cluster, options).finally(() => Promise.all([cluster.close(), queue.close()]));
    const share = result.source / result.publisher;
    rows.push([
      name,
      printed(result.source),
      printed(result.publisher),
      share.toFixed(2),
      printed(result.p50),
      printed(result.p99),
    ]);
    isFine &&= share >= GOAL.rateShare && result.p99 < GOAL.p99Ms;
  }
  const head = [
    'source',
    'entries/s',
    '`publisher()`/s',
    `share (goal ${GOAL.rateShare})`,
    'p50 ms',
    `p99 ms (goal ${GOAL.p99Ms})`,
  ];
  console.log(`${table(head, rows)}\n\n${originOf(command)}`);
  return isFine;
});
