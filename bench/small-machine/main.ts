/** Fills three apps with embedded nodes, each in a small container, with one kind of thing after the other. */
import { once } from 'node:events';
import { get } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { WebSocket } from 'ws';
import { describeExit } from '../../lib/cli/start/processes.js';
import { oneOrMore, run, wholeNumber } from '../harness/command.js';
import { whyNoQuotas } from '../harness/cpu-quota.js';
import { API_KEY, CLUSTER_SECRET } from '../harness/credentials.js';
import { describeMachine } from '../harness/machine.js';
import { peakMiB } from '../harness/proc.js';
import { Progress } from '../harness/progress.js';
import { table } from '../harness/report.js';
import { freePort, startServer } from '../harness/servers.js';
import { until } from '../torture/harness/cluster.js';
import type { HeldByNode, MessageRange, Outcomes, SmallAppSetup } from './app.js';
import { createContainer } from './container.js';

const MiB = 2 ** 20;
const APP = fileURLToPath(new URL('app.js', import.meta.url));
const PROBE = { everyMs: 250, timeoutMs: 10_000 } as const;
const SLOW_READERS = 60;
const OWN_CHANNELS = Number.MAX_SAFE_INTEGER;

interface Options {
  readonly memory: number;
  readonly cores: number;
  readonly own: number;
  readonly historyMemory?: number;
  readonly fills: readonly string[];
}

interface Instance {
  readonly url: string;
  readonly pid: number;
}

interface Fill extends Omit<MessageRange, 'from'> {
  readonly title: string;
  /** How many messages are published, for a history memory of this many bytes. */
  total(historyMemory: number): number;
  prepare?(url: string): Promise<unknown>;
}

/** Offers twice what fits, if each message takes about this many bytes. */
const twiceOf = (bytes: number) => (historyMemory: number) => (2 * historyMemory) / bytes;

const FILLS: readonly Fill[] = [
  {
    title: 'Channels with one message of 100 bytes',
    prefix: 'small',
    channels: OWN_CHANNELS,
    bytes: 100,
    count: 200,
    total: twiceOf(600),
  },
  {
    title: 'Messages of 200 bytes in 1,000 channels',
    prefix: 'room',
    channels: 1_000,
    bytes: 200,
    count: 200,
    total: twiceOf(260),
  },
  {
    title: 'Messages of 60 kB',
    prefix: 'large',
    channels: OWN_CHANNELS,
    bytes: 60_000,
    count: 20,
    total: twiceOf(20_000),
  },
  {
    title: 'Waiting jobs of 100 bytes, each in its own channel',
    prefix: 'job',
    channels: OWN_CHANNELS,
    bytes: 100,
    count: 200,
    total: twiceOf(600),
    prepare: createGroup,
  },
  {
    title: 'Keys of 100 bytes in 1,000 channels',
    prefix: 'state',
    channels: 1_000,
    bytes: 100,
    hasKeys: true,
    count: 200,
    total: twiceOf(1_000),
  },
  {
    title: `${SLOW_READERS} readers that have stopped reading`,
    prefix: 'slow',
    channels: SLOW_READERS,
    bytes: 60_000,
    count: 20,
    total: () => 150 * SLOW_READERS,
    prepare: openSlowReaders,
  },
  {
    title: 'Publishes that the app does not await',
    prefix: 'burst',
    channels: 1_000,
    bytes: 100,
    count: 150_000,
    total: () => 450_000,
  },
];

async function call<T>(url: string, method = 'GET', body?: object): Promise<T> {
  const headers = { authorization: `Bearer ${API_KEY}`, 'content-type': 'application/json' };
  const response = await fetch(url, { method, headers, ...(body && { body: JSON.stringify(body) }) });
  if (!response.ok) throw new Error(`${url} has answered ${response.status}`);
  return (await response.json()) as T;
}

/** A group that refuses would make the apps wait, and they are to offer twice what fits. */
function createGroup(url: string): Promise<unknown> {
  return call(`${url}/halod/v1/groups/jobs`, 'PUT', { match: 'job:*', whenFull: 'drop' });
}

/** Each has a channel of its own, so that they share no buffers. Half of them use WebSocket, and half server-sent events. */
async function openSlowReaders(url: string): Promise<void> {
  for (let i = 0; i < SLOW_READERS; i += 2) {
    const socket = new WebSocket(`${url}/halod/v1/ws?channel=slow:${i}`).on('error', () => undefined);
    await once(socket, 'message');
    socket.pause();
    const stream = get(`${url}/halod/v1/subscribe?channel=slow:${i + 1}`, { headers: { accept: 'text/event-stream' } });
    await once(
      stream.on('error', () => undefined),
      'response',
    );
  }
}

async function startInstances({ memory, cores, own, historyMemory }: Options): Promise<Instance[]> {
  const instances: Instance[] = [];
  for (const name of ['a', 'b', 'c']) {
    const port = await freePort();
    const seeds = instances.map(({ url }) => new URL(url).host);
    const options = {
      seeds,
      apiKey: API_KEY,
      clusterSecret: CLUSTER_SECRET,
      ...(historyMemory && { historyMemory: historyMemory * MiB }),
    };
    const setup: SmallAppSetup = { port, ownMiB: own, options };
    const container = createContainer(name, memory * MiB, cores);
    const { pid, exited } = await startServer([...container, process.execPath, APP, JSON.stringify(setup)], port);
    void exited.then((exit) => console.error(`the app ${name} ${describeExit(exit)}`));
    const url = `http://127.0.0.1:${port}`;
    await until('the node is ready', 120_000, async () => (await fetch(`${url}/halod/readyz`)).ok);
    instances.push({ url, pid });
  }
  return instances;
}

/** Publishes through all instances at once. */
async function publish(
  instances: readonly Instance[],
  fill: Fill,
  total: number,
  progress: Progress,
): Promise<Outcomes> {
  const outcomes: Outcomes = {};
  let next = 0;
  const publishAt = async ({ url }: Instance): Promise<void> => {
    while (next < total) {
      progress.show(`${fill.title}: ${Math.round((100 * next) / total)} %`);
      const batch: MessageRange = { ...fill, from: next };
      next += fill.count;
      for (const [outcome, count] of Object.entries(await call<Outcomes>(`${url}/publish`, 'POST', batch)))
        outcomes[outcome] = (outcomes[outcome] ?? 0) + count;
    }
  };
  await Promise.all(instances.map(publishAt));
  return outcomes;
}

/** Calls the app's own route until `isDone`, and resolves with the longest wait. @throws Error if a call fails */
async function slowestAnswerMs({ url }: Instance, isDone: () => boolean): Promise<number> {
  let slowest = 0;
  for (; !isDone(); await pause(PROBE.everyMs)) {
    const began = performance.now();
    await (await fetch(`${url}/own`, { signal: AbortSignal.timeout(PROBE.timeoutMs) })).text();
    slowest = Math.max(slowest, performance.now() - began);
  }
  return slowest;
}

async function measure(instances: readonly Instance[], fill: Fill, progress: Progress): Promise<(string | number)[]> {
  const { url } = instances[0]!;
  const before = await call<HeldByNode>(`${url}/state`);
  await fill.prepare?.(url);
  let isDone = false;
  const publishing = publish(instances, fill, fill.total(before.historyMemory), progress).finally(() => {
    isDone = true;
  });
  const [outcomes, ...waits] = await Promise.all([
    publishing,
    ...instances.map((one) => slowestAnswerMs(one, () => isDone)),
  ]).catch(async (error: Error) => {
    // leaves time to print how the app has ended
    await pause(1_000);
    throw new Error(`${fill.title}: an app has died or stopped answering (${error.cause ?? error.message})`);
  });
  const { channels, entries, closedSlow } = await call<HeldByNode>(`${url}/state`);
  const peak = Math.round(Math.max(...instances.map(({ pid }) => peakMiB(pid))));
  progress.done(`${fill.title}: at most ${peak} MiB so far`);
  const counts = Object.entries({ ...outcomes, 'readers disconnected': closedSlow - before.closedSlow });
  const text = counts.flatMap(([outcome, count]) => (count > 0 ? `${count} ${outcome}` : [])).join(', ');
  return [fill.title, text, channels, entries, peak, Math.round(Math.max(...waits))];
}

const NAMES = FILLS.map(({ prefix }) => prefix);
const command = new Command('npm run bench -- small-machine')
  .option('--memory <MiB>', 'the memory of each container', wholeNumber(128), 512)
  .option('--cores <share>', 'the CPU quota of each container', Number, 0.25)
  .option('--own <MiB>', "the app's own data on the heap", wholeNumber(0), 64)
  .option('--history-memory <MiB>', 'instead of the default', wholeNumber(16))
  .option('--fills <names>', 'separated by commas', oneOrMore(NAMES), NAMES);

await run<Options>(command, async (options) => {
  const obstacle = whyNoQuotas();
  if (obstacle !== undefined) throw new Error(obstacle);
  const instances = await startInstances(options);
  const { historyMemory, heapLimit } = await call<HeldByNode>(`${instances[0]!.url}/state`);
  console.log(
    `${describeMachine()}\nA heap of ${Math.round(heapLimit / MiB)} MiB, and a history memory of ${historyMemory / MiB} MiB\n`,
  );
  const fills = FILLS.filter(({ prefix }) => options.fills.includes(prefix));
  const progress = new Progress(fills.length);
  const rows: (string | number)[][] = [];
  for (const fill of fills) rows.push(await measure(instances, fill, progress));
  console.log(
    table(
      [
        'Filled with',
        'Outcomes',
        'Channels held',
        'Messages held',
        'Peak so far, MiB',
        "Slowest answer of the app's route, ms",
      ],
      rows,
    ),
  );
  return true;
});
