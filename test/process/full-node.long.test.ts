/** Nodes with few descriptors and more readers than they have room for. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { Worker } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { WebSocket } from 'ws';
import { until } from '../../bench/torture/harness/cluster.js';
import { TortureNode } from '../../bench/torture/harness/node-process.js';
import type { ClusterInfo } from '../../lib/core/cluster/cluster-info.js';
import { connectionLimits } from '../../lib/node/process/net/descriptors.js';
import { PATIENCE_MS } from './started.js';

const DESCRIPTORS = 256;
const ROOM = connectionLimits(DESCRIPTORS).clients;
const KEY = 'key-of-the-app-in-this-test';
const AS_APP = { authorization: `Bearer ${KEY}` };
const AS_EVENT_SOURCE = { accept: 'text/event-stream', 'cache-control': 'no-cache' };

async function start(t: ExecutionContext, seed?: string): Promise<string> {
  const prefix = ['sh', '-c', `ulimit -n ${DESCRIPTORS}; exec "$@"`, 'sh'];
  const place = { name: 'node', prefix, options: ['--host', '127.0.0.1', '--port', '0'] };
  const options = ['--api-key', KEY, ...(seed === undefined ? [] : ['--seed', seed])];
  const node = await TortureNode.start({ place, options, isVerbose: false });
  t.teardown(() => node.kill());
  return node.url;
}

/** Follows redirects. Each request has a new connection. */
async function send(url: string, headers = {}, body?: string): Promise<IncomingMessage> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const method = body === undefined ? 'GET' : 'POST';
    request(url, { method, headers, agent: false }, resolve).on('error', reject).end(body);
  });
  response.on('error', () => undefined);
  if (response.statusCode !== 307) return response;
  response.resume();
  return send(response.headers.location!, headers, body);
}

/**
 * More retrying readers than the reserve has room for can push out a connection before its request has arrived. So a caller has
 * three tries, as a probe of Kubernetes has.
 */
function inThreeTries<T>(call: () => Promise<T>): Promise<T> {
  return call().catch(call).catch(call);
}

async function textOf(response: IncomingMessage): Promise<string> {
  return Buffer.concat(await response.toArray()).toString();
}

async function clientsOf(url: string): Promise<number> {
  const view = JSON.parse(await textOf(await send(`${url}/v1/cluster`, AS_APP))) as ClusterInfo;
  return view.nodes.find(({ id }) => id === view.self)!.connections;
}

/** Resolves when the node knows the load of a second one. */
async function untilPaired(url: string): Promise<void> {
  await until('two nodes', PATIENCE_MS, async () => {
    const answer = await inThreeTries(() => send(`${url}/v1/cluster`, AS_APP));
    const { nodes } = JSON.parse(await textOf(answer)) as ClusterInfo;
    return nodes.filter(({ state, connections }) => state === 'alive' && connections >= 0).length === 2;
  });
}

/** Resolves with the first message that the reader gets. */
const READERS: Record<string, (url: string) => Promise<unknown>> = {
  'event streams': (url) => firstOfStream(url, {}),
  'plain EventSources': (url) => firstOfStream(url, AS_EVENT_SOURCE),
  'long-polls': async (url) => textOf(await send(`${url}/v1/poll?channel=hall&wait=60`)),
  WebSockets: function read(url): Promise<unknown> {
    return new Promise((resolve, reject) => {
      new WebSocket(`${url}/v1/ws?channel=hall`).on('error', reject).on('message', (data) => {
        const frame = JSON.parse(String(data)) as { type: string; url: string };
        if (frame.type === 'redirect') resolve(read(frame.url));
        else if (frame.type === 'message') resolve(String(data));
      });
    });
  },
};

async function firstOfStream(url: string, headers: object): Promise<string> {
  for await (const chunk of await send(`${url}/v1/subscribe?channel=hall`, headers))
    if (/goal|error/.test(String(chunk))) return String(chunk);
  return 'ended';
}

for (const [kind, read] of Object.entries(READERS)) {
  test.serial(`${kind} that all come to one node fill both nodes, and none is refused`, async (t) => {
    const first = await start(t);
    const second = await start(t, first);
    await Promise.all([first, second].map(untilPaired));
    const messages: Promise<unknown>[] = [];
    while (messages.length < 2 * ROOM) {
      for (let i = 0; i < 4; i++) messages.push(read(first).catch(String));
      await until('they are served', PATIENCE_MS, async () => {
        return (await clientsOf(first)) + (await clientsOf(second)) === messages.length;
      });
    }
    await send(`${first}/v1/publish`, AS_APP, '{"channel":"hall","data":"goal"}');
    t.is((await Promise.all(messages)).filter((text) => String(text).includes('goal')).length, 2 * ROOM);
  });
}

test.serial('a full node answers monitoring, the app and a new node while refused readers keep retrying', async (t) => {
  const full = await start(t);
  const stream = `${full}/v1/subscribe?channel=hall&relay=1`;
  for (let i = 0; i < ROOM; i++) await send(stream);
  const refusal = await send(stream);
  t.is(refusal.statusCode, 429);
  t.regex(await textOf(refusal), new RegExp(`${ROOM} clients`));

  // in this thread they would delay the requests below, which would then look like unused connections
  const workerData = { url: stream, count: DESCRIPTORS };
  const readers = new Worker(new URL('retrying-readers.js', import.meta.url), { workerData });
  t.teardown(() => readers.terminate().then(() => undefined));
  const statuses = new Set<number>();
  readers.on('message', (status) => statuses.add(status));
  await once(readers, 'message');

  for (let i = 0; i < 5; i++) {
    for (const path of ['/livez', '/readyz', '/metrics', '/v1/cluster'])
      t.is((await inThreeTries(() => send(full + path, AS_APP))).resume().statusCode, 200, path);
    const published = await inThreeTries(() => send(`${full}/v1/publish`, AS_APP, '{"channel":"hall","data":1}'));
    t.is(published.resume().statusCode, 200);
  }
  let answers = '';
  await inThreeTries(async () => {
    const publisher = new WebSocket(`${full}/v1/ws`, { headers: AS_APP }).on('error', () => undefined);
    publisher.on('message', (data) => {
      answers += String(data);
    });
    await once(publisher, 'open');
    publisher.send('{"type":"publish","ref":1,"messages":[{"channel":"hall","data":2}]}');
  });
  await until('the publisher is answered', PATIENCE_MS, () => answers.includes('"copies":1'));
  await start(t, full);
  await untilPaired(full);
  t.deepEqual([...statuses], [429]);
});
