/** Clusters whose nodes run in Bun, as commands and inside apps. The clients run in this process. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { BUN } from '../../bench/harness/bun.js';
import { until } from '../../bench/torture/harness/cluster.js';
import { MAIN, type NodeProcess, startNodeProcess } from '../../lib/cli/start/processes.js';
import { connect, publisher } from '../../lib/client/index.js';
import type { ClusterInfo } from '../../lib/core/cluster/cluster-info.js';
import { createToken } from '../../lib/token/index.js';
import { ROOT } from '../architecture/sources.js';
import { testsThatNeed } from '../needs.js';
import { call, within } from '../node/running.js';
import { API_KEY, run } from '../surroundings/app.js';
import { PATIENCE_MS } from './started.js';

const testWithBun = testsThatNeed(existsSync(BUN), 'test/surroundings/runtimes/install');

const SECRET = 'a secret of this test that is long enough';
const WITH_KEY = { headers: { authorization: `Bearer ${API_KEY}` } };
const HALOD = JSON.stringify(join(ROOT, 'dist/lib/bundled/halod.js'));
const APP = `
  import { createServer } from 'node:http';
  import { createNode } from ${HALOD};
  const server = createServer((request, response) => response.end('the app')).listen(0, '127.0.0.1');
  const { id, url } = await createNode({ server, env: true });
  console.log(JSON.stringify({ event: 'ready', id, url }));`;

const COMMANDS = {
  'halod start': [BUN, MAIN, 'start', '--json', '--port', '0'],
  'createNode({ server })': [BUN, '--eval', APP],
};
/** So many that the killed node owns some of them. */
const CHANNELS = Array.from({ length: 20 }, (_, i) => `room:${i}`);
const TRANSPORTS = ['websocket', 'sse', 'poll'] as const;

async function startNode(t: ExecutionContext, command: readonly string[], seed?: NodeProcess): Promise<NodeProcess> {
  const environment = {
    DO_NOT_TRACK: '1',
    HALOD_API_KEY: API_KEY,
    HALOD_CLUSTER_SECRET: `${SECRET} for nodes`,
    HALOD_TOKEN_SECRET: SECRET,
    ...(seed && { HALOD_SEED: seed.url }),
  };
  const node = await startNodeProcess(command, { environment, readyTimeoutMs: PATIENCE_MS });
  t.teardown(() => node.kill('SIGKILL'));
  return node;
}

async function untilTheyShareSlots(nodes: readonly NodeProcess[]): Promise<void> {
  await until('all nodes own slots', PATIENCE_MS, async () => {
    const views: ClusterInfo[] = await Promise.all(
      nodes.map(async (node) => (await call(node, '/v1/cluster', WITH_KEY)).body),
    );
    return views.every((view) => nodes.every(({ id }) => view.nodes.some((node) => node.id === id && node.slots > 0)));
  });
}

/** Resolves with what a reader of all channels has got, which grows as messages arrive. */
async function read(t: ExecutionContext, urls: string[], transport: (typeof TRANSPORTS)[number]): Promise<string[]> {
  const client = connect(urls, {
    transports: [transport],
    token: await createToken({ user: transport, secret: SECRET, channels: ['*'] }),
  });
  t.teardown(() => client.close());
  const got: string[] = [];
  for (const channel of CHANNELS) {
    const subscription = client.subscribe<string>(channel, { after: 'start' });
    subscription.on('message', ({ data }) => got.push(`${channel} ${data}`));
    subscription.on('gap', () => got.push(`${channel} gap`));
  }
  await client.ready({ timeoutMs: PATIENCE_MS });
  return got;
}

for (const [name, command] of Object.entries(COMMANDS)) {
  testWithBun(`with ${name} in Bun, readers get each message once across a kill, a join and a drain`, async (t) => {
    const killed = await startNode(t, command);
    const [leaving, staying] = await Promise.all([startNode(t, command, killed), startNode(t, command, killed)]);
    await untilTheyShareSlots([killed, leaving, staying]);
    const urls = [killed.url, leaving.url, staying.url];
    const readers = await Promise.all(TRANSPORTS.map((transport) => read(t, urls, transport)));
    const backend = publisher(urls, { apiKey: API_KEY, publishDeadlineMs: PATIENCE_MS });
    t.teardown(() => backend.close());
    const sent: string[] = [];
    async function deliver(data: string): Promise<void> {
      await Promise.all(CHANNELS.map((channel) => backend.publish(channel, data)));
      sent.push(...CHANNELS.map((channel) => `${channel} ${data}`));
      await until(`the readers have "${data}"`, PATIENCE_MS, () => readers.every((got) => got.length >= sent.length));
      for (const got of readers) t.deepEqual(got.toSorted(), sent.toSorted());
    }

    await deliver('before the kill');
    killed.kill('SIGKILL');
    await deliver('after the kill');
    const joined = await startNode(t, command, staying);
    await untilTheyShareSlots([leaving, staying, joined]);
    leaving.kill('SIGTERM');
    t.is(await within(leaving.exited, 'the end of the drain', PATIENCE_MS), 0);
    await deliver('after the drain');

    const { messages } = (await call(joined, `/v1/history/${CHANNELS[0]}`, { ...WITH_KEY, redirect: 'follow' })).body;
    t.is(messages.length, 3);
    t.regex((await call(joined, '/metrics', WITH_KEY)).body, /^halod_peer_frames_total/m);
  });
}

test('a node warns of a Bun that is too old', async (t) => {
  const program = (version: string): string => `
    process.versions.bun = '${version}';
    process.on('warning', ({ message }) => console.log(message));
    require(${HALOD}).createNode({ port: 0 }).then((node) => node.close({ drain: false }));`;
  t.regex(await run(ROOT, process.execPath, '--eval', program('1.4.5')), /in Bun 1\.4\.5, .* upgrade to Bun 1\.5/);
  t.notRegex(await run(ROOT, process.execPath, '--eval', program('1.10.0')), /Bun/);
});
