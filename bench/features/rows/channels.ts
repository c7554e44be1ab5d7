/** What depends on all channels of a cluster: lists, patterns and commands. Each size has its own cluster. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MAIN } from '../../../lib/cli/start/processes.js';
import { API_KEY } from '../../harness/credentials.js';
import { directoryBytes } from '../../harness/directory-size.js';
import { newName, stamped, TEXT, times } from '../../harness/load.js';
import { removeDirectory, temporaryDirectory } from '../../harness/servers.js';
import type { Contender, FeatureRow, Trial } from '../row.js';
import { bareRedis, type NodeApp, nodes, pageAt, REDIS_FLOOR } from '../systems.js';
import { task } from '../tasks.js';

const MATCH = 'order:*';
/** With a key in each of 100,000 channels, the default memory for keys would be nearly full. */
const CHANNELS = { input: 'channels', sizes: [500, 50_000] } as const;

const fill = task(async ({ node }: NodeApp, count: number) => {
  await times(count, 1_000, (i) => node.publish(`order:${i}`, stamped(), { key: 'status' }));
});

async function filledNodes(size: number) {
  const cluster = await nodes(size, { console: true });
  await fill(cluster.apps[0], size);
  return cluster;
}

async function filledRedis(size: number) {
  const fixture = await bareRedis();
  await times(size, 1_000, (i) => fixture.redis.hSet(`order:${i}`, 'status', JSON.stringify(stamped())));
  return fixture;
}

const countByPages = task(async ({ node }: NodeApp) => {
  const names = new Set<string>();
  let after: string | undefined;
  do {
    const { channels, next } = await node.channels({ match: MATCH, limit: 1_000, after });
    for (const { channel } of channels) names.add(channel);
    after = next ?? undefined;
  } while (after !== undefined);
  return names.size;
});

function scan(readsValues: boolean): Contender {
  return async (trial) => {
    const { redis } = await trial.use(filledRedis, trial.size);
    const step = async () => {
      const names = new Set<string>();
      for await (const keys of redis.scanIterator({ MATCH, COUNT: 1_000 })) {
        for (const key of keys) names.add(key);
        if (readsValues) await Promise.all(keys.map(async (key) => JSON.parse((await redis.hGetAll(key))['status']!)));
      }
      return void assert.equal(names.size, trial.size);
    };
    return { units: trial.size, step };
  };
}

/** Resolves with the command's output. @throws if it fails */
async function outputOf([program, ...args]: readonly string[], input = ''): Promise<string> {
  const running = promisify(execFile)(program!, args, { maxBuffer: 2 ** 28 });
  // a command that reads no input may have ended already
  running.child.stdin!.on('error', () => {}).end(input);
  return (await running).stdout;
}

async function commandFor(trial: Trial) {
  const { urls } = await trial.use(filledNodes, trial.size);
  return (...args: string[]) => outputOf([...halodAt(urls[0]!), ...args]);
}

function halodAt(url: string): string[] {
  return ['env', `HALOD_NODE=${url}`, `HALOD_API_KEY=${API_KEY}`, process.execPath, MAIN];
}

function checkHoldsAll(trial: Trial, bytes: number): undefined {
  assert.ok(bytes > trial.size * TEXT.length, `only ${bytes} bytes were written`);
}

export const ROWS: readonly FeatureRow[] = [
  {
    name: 'list-channels',
    unit: 'a channel, in pages of 1,000',
    ...CHANNELS,
    async halod(trial) {
      const { apps } = await trial.use(filledNodes, trial.size);
      return { units: trial.size, step: async () => void assert.equal(await countByPages(apps[1]), trial.size) };
    },
    peer: [REDIS_FLOOR, scan(false)],
  },
  {
    name: 'console-list',
    unit: 'the first page of channels',
    ...CHANNELS,
    async halod(trial) {
      const { urls } = await trial.use(filledNodes, trial.size);
      const step = async () => {
        const response = await fetch(`${urls[1]}/v1/channels`, { headers: { authorization: `Bearer ${API_KEY}` } });
        return void assert.ok(((await response.json()) as { total: number }).total >= trial.size);
      };
      return { units: 1, step };
    },
  },
  {
    name: 'pattern-state',
    unit: 'a channel that a page loads',
    ...CHANNELS,
    async halod(trial) {
      const page = pageAt(trial, (await trial.use(filledNodes, trial.size)).urls[1]!);
      const step = async () => {
        const orders = page.subscribe({ match: MATCH }, { state: true });
        await new Promise<void>((resolve, reject) => {
          orders.on('state', ({ size }) => size === trial.size && resolve()).on('error', reject);
        });
        return void orders.close();
      };
      return { units: trial.size, step };
    },
    peer: [REDIS_FLOOR, scan(true)],
  },
  {
    name: 'pattern-message',
    unit: 'a message, one at a time',
    ...CHANNELS,
    async halod(trial) {
      const page = pageAt(trial, (await trial.use(filledNodes, trial.size)).urls[1]!);
      page.subscribe({ match: MATCH }).on('message', ({ data }) => trial.inbox.receive(data));
      await page.ready();
      let i = 0;
      return { units: 1, step: () => trial.inbox.until(1, page.publish(`order:${i++ % trial.size}`, stamped())) };
    },
    peer: [
      REDIS_FLOOR,
      async (trial) => {
        const { redis } = await trial.use(filledRedis, trial.size);
        const listener = await redis.duplicate().connect();
        trial.defer(() => listener.destroy());
        await listener.pSubscribe(MATCH, (text) => trial.inbox.receive(JSON.parse(text)));
        return { units: 1, step: () => trial.inbox.until(1, redis.publish('order:0', JSON.stringify(stamped()))) };
      },
    ],
  },
  {
    name: 'pattern-subscribe',
    unit: 'a subscription',
    ...CHANNELS,
    async halod(trial) {
      const page = pageAt(trial, (await trial.use(filledNodes, trial.size)).urls[1]!);
      let i = 0;
      const step = async () => {
        const orders = page.subscribe({ match: `order:${i++}*` });
        await new Promise((resolve, reject) => orders.once('subscribed', resolve).on('error', reject));
        return void orders.close();
      };
      return { units: 1, step };
    },
  },
  {
    name: 'backup',
    unit: 'a channel',
    ...CHANNELS,
    async halod(trial) {
      const [halod, file] = [await commandFor(trial), join(temporaryDirectory(), 'backup')];
      return {
        units: trial.size,
        step: () => halod('backup', file).then(() => checkHoldsAll(trial, statSync(file).size)),
      };
    },
    peer: [
      REDIS_FLOOR,
      async (trial) => {
        const { redis } = await trial.use(filledRedis, trial.size);
        return { units: trial.size, step: async () => void assert.equal(await redis.sendCommand(['SAVE']), 'OK') };
      },
    ],
  },
  {
    name: 'restore',
    unit: 'a channel',
    ...CHANNELS,
    async halod(trial) {
      const [halod, directory] = [await commandFor(trial), temporaryDirectory()];
      const [file, data] = [join(directory, 'backup'), join(directory, 'data')];
      await halod('backup', file);
      const step = () => halod('restore', file, '--data', data).then(() => checkHoldsAll(trial, directoryBytes(data)));
      return { units: trial.size, before: async () => removeDirectory(data), step };
    },
  },
  {
    name: 'cli-status',
    unit: 'a call',
    ...CHANNELS,
    async halod(trial) {
      const halod = await commandFor(trial);
      return { units: 1, step: async () => void assert.equal((await halod('status')).match(/alive/g)?.length, 3) };
    },
    peer: [
      'An empty Node.js program (floor)',
      async () => ({ units: 1, step: async () => void (await outputOf([process.execPath, '--eval', '0'])) }),
    ],
  },
  {
    name: 'cli-publish',
    unit: 'a line',
    input: 'lines',
    sizes: [200, 20_000],
    async halod(trial) {
      const [{ urls }, channel] = [await trial.use(nodes), newName()];
      const [page, lines] = [pageAt(trial, urls[1]!), `${JSON.stringify(stamped())}\n`.repeat(trial.size - 1)];
      const step = async () => {
        const last = stamped();
        await outputOf([...halodAt(urls[0]!), 'publish', channel, '-'], `${lines}${JSON.stringify(last)}\n`);
        return void assert.deepEqual((await page.history(channel, { limit: 1 })).messages[0]?.data, last);
      };
      return { units: trial.size, step };
    },
    peer: [
      REDIS_FLOOR,
      async (trial) => {
        const { port } = await trial.use(bareRedis);
        const lines = `XADD lines MAXLEN ~ 1000 * data '${JSON.stringify(stamped())}'\r\n`.repeat(trial.size);
        const pipe = () => outputOf(['redis-cli', '-h', '127.0.0.1', '-p', `${port}`, '--pipe'], lines);
        return { units: trial.size, step: async () => void assert.match(await pipe(), /errors: 0,/) };
      },
    ],
  },
];
