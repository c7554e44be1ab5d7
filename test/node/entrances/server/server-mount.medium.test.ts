/** A node below a path of the app's own server, next to the app's other routes. */

import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, connect as connectTcp } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { WebSocket, WebSocketServer } from 'ws';
import { connect, type Message, type TransportName } from '../../../../lib/client/index.js';
import { type CreateNodeOptions, createNode, type Node } from '../../../../lib/index.js';
import type { AppServer } from '../../../../lib/node/entrances/server/embedding.js';
import { testWithOpenssl } from '../../../needs.js';
import { Authority } from '../../process/tls/certificates.js';
import { call, startCluster, TestSocket, until, within } from '../../running.js';

const app: RequestListener = (request, response) => {
  const parts: Buffer[] = [];
  request.on('data', (part: Buffer) => parts.push(part));
  request.on('end', () => response.end(`app ${request.method} ${request.url} ${Buffer.concat(parts)}`));
};

async function listen(t: ExecutionContext, server: AppServer, port = 0): Promise<string> {
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => void server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Starts a node below a path of an app's server at `site`. With `insecure`, clients choose their user. */
async function mount(t: ExecutionContext, options: CreateNodeOptions = {}): Promise<{ node: Node; site: string }> {
  const server = createServer(app);
  const site = await listen(t, server);
  const node = await createNode({ anonymous: true, server, insecure: true, ...options });
  t.teardown(() => node.close({ drain: false }));
  return { node, site };
}

test('the node answers below its path, and the app everywhere else', async (t) => {
  const { node, site } = await mount(t);
  t.is(node.url, `${site}/halod`);
  t.deepEqual((await call(node, '/readyz')).body, { ready: true });
  t.is((await call(node, '/nothing')).status, 404);
  for (const path of ['/', '/v1/publish', '/halodi', '/a/halod/readyz']) {
    t.is(await (await fetch(site + path)).text(), `app GET ${path} `);
  }
});

test('listeners that the app adds later do not see the requests for the node', async (t) => {
  const server = createServer();
  const site = await listen(t, server);
  const node = await createNode({ anonymous: true, server, path: '/deep/er' });
  t.teardown(() => node.close({ drain: false }));
  const seen: string[] = [];
  server.on('request', (request, response) => {
    seen.push(request.url!);
    response.end('app');
  });
  t.is((await fetch(`${site}/deep/er/livez`)).status, 200);
  t.is(await (await fetch(`${site}/deep`)).text(), 'app');
  t.deepEqual(seen, ['/deep']);
});

async function firstMessage(url: string, protocols: string[] = []): Promise<string> {
  const ws = new WebSocket(url.replace('http', 'ws'), protocols);
  const [data] = await within(once(ws, 'message'), url);
  ws.terminate();
  return String(data);
}

test('a WebSocket server of the app keeps its path, and does not refuse the clients of the node', async (t) => {
  const server = createServer(app);
  new WebSocketServer({ server, path: '/other' }).on('connection', (ws) => ws.send('other'));
  const site = await listen(t, server);
  const node = await createNode({ anonymous: true, server });
  t.teardown(() => node.close({ drain: false }));
  t.is(await firstMessage(`${site}/other`), 'other');
  t.regex(await firstMessage(`${site}/halod/v1/ws?user=alice`), /"type":"connected"/);
});

test('a development server still gets the upgrades for its own subprotocol', async (t) => {
  const server = createServer(app);
  const site = await listen(t, server);
  const node = await createNode({ anonymous: true, server });
  t.teardown(() => node.close({ drain: false }));
  const hot = new WebSocketServer({ noServer: true });
  server.on('upgrade', (request, socket, head) => {
    if (request.headers['sec-websocket-protocol'] !== 'vite-hmr') return;
    hot.handleUpgrade(request, socket, head, (ws) => ws.send('hot'));
  });
  t.is(await firstMessage(`${site}/`, ['vite-hmr']), 'hot');
  t.regex(await firstMessage(`${site}/halod/v1/ws?user=alice`), /"type":"connected"/);
});

test('an app without WebSockets answers a request that offers an upgrade', async (t) => {
  const { site } = await mount(t);
  // like the offer of HTTP/2 that Java and curl send, here with a body in two parts
  const socket = connectTcp(Number(new URL(site).port), '127.0.0.1');
  const lines = ['POST /form HTTP/1.1', 'host: a', 'connection: Upgrade, HTTP2-Settings', 'upgrade: h2c'];
  socket.write(`${[...lines, 'http2-settings: AAMAAABkAAQAAP__', 'content-length: 5'].join('\r\n')}\r\n\r\nhe`);
  setImmediate(() => socket.write('llo'));
  let answer = '';
  socket.on('data', (data) => {
    answer += data;
  });
  await until(() => answer.includes('app POST /form hello'), 'the answer');
  socket.write('GET /next HTTP/1.1\r\nhost: a\r\n\r\n');
  await until(() => answer.includes('app GET /next'), 'the next answer on the same connection');
  socket.destroy();
  t.pass();
});

test('nodes in app servers form a cluster, and a seed without a path gets that of the joining node', async (t) => {
  const first = await mount(t);
  const second = await mount(t, { seeds: [new URL(first.site).host] });
  const third = await mount(t, { seeds: [`${first.site}/halod/`] });
  const nodes = [first.node, second.node, third.node];
  await until(() => nodes.every(({ core }) => core.cluster().nodes.filter((n) => n.state === 'alive').length === 3));
  const subscription = third.node.subscribe('room');
  const message = once(subscription, 'message');
  await within(once(subscription, 'subscribed'), 'subscribed');
  await first.node.publish('room', 'hi');
  t.is((await within(message, 'the message'))[0].data, 'hi');
});

test('the path of a seed URL is honoured', async (t) => {
  const { node, site } = await mount(t, { path: '/n0' });
  const other = await createNode({ port: 0, seeds: [`${site}/n0`] });
  t.teardown(() => other.close({ drain: false }));
  await until(() => node.core.cluster().nodes.length === 2);
  t.is(other.core.cluster().nodes.length, 2);
});

for (const transport of ['websocket', 'sse', 'poll'] satisfies TransportName[]) {
  test(`over ${transport}, a client reads and publishes below a path, even if a node redirects it`, async (t) => {
    const first = await mount(t, { relay: false });
    const second = await mount(t, { relay: false, seeds: [new URL(first.site).host] });
    await until(() => first.node.core.cluster().nodes.filter((n) => n.state === 'alive').length === 2);
    let count = 0;
    for (const { node } of [first, second]) {
      const client = connect(`${node.url}/`, { user: 'alice', transports: [transport] });
      t.teardown(() => client.close());
      const room = client.subscribe('room');
      const got: unknown[] = [];
      room.on('message', (m) => got.push(m.data));
      await new Promise((resolve) => room.on('subscribed', resolve));
      await client.publish('room', 'hi');
      await until(() => got.includes('hi'));
      t.is((await room.history()).messages.length, ++count);
      await client.close();
    }
  });
}

test('a node can be created before its server listens, and starts with it', async (t) => {
  const server = createServer(app);
  const node = await createNode({ anonymous: true, server });
  t.teardown(() => node.close({ drain: false }));
  const subscription = node.subscribe('room', { after: 'start' });
  const message = once(subscription, 'message');
  const published = node.publish('room', 'early');
  await listen(t, server);
  t.is((await within(published, 'the publish')).copies, 1);
  t.is((await within(message, 'the message'))[0].data, 'early');
});

test('after the node is closed, its path belongs to the app', async (t) => {
  const { node, site } = await mount(t);
  const socket = new TestSocket(t, `${node.url}/v1/ws?user=alice`);
  await until(() => socket.received.length > 0);
  await node.close();
  await until(() => socket.closed !== undefined);
  t.is(await (await fetch(`${site}/halod/livez`)).text(), 'app GET /halod/livez ');
});

test('clients are anonymous readers if the app does not authenticate them', async (t) => {
  const { node } = await mount(t, { insecure: false, anonymous: ['room'] });
  const client = connect(node.url, { user: 'alice' });
  t.teardown(() => client.close());
  const room = client.subscribe('room', { after: 'start' });
  await t.throwsAsync(client.publish('room', 'spam'), { code: 'forbidden' });
  await node.publish('room', 'hi');
  const message = await within(new Promise<Message>((resolve) => room.on('message', resolve)), 'the message');
  t.is(message.data, 'hi');
  t.deepEqual((await node.presence('room')).users, []);
});

test('a node that has seeds on other machines needs a secret', async (t) => {
  const server = createServer();
  await t.throwsAsync(createNode({ server, seeds: ['app-2:3000'] }), { message: /^clusterSecret: app-2:3000/ });
});

test('with `server`, the option `port` and an invalid `path` are refused', async (t) => {
  const server = createServer();
  await t.throwsAsync(createNode({ server, port: 1 }), { message: /^port: cannot be set together with server/ });
  await t.throwsAsync(createNode({ server, path: 'halod/' }), { message: /^path: / });
  t.is((await startCluster(t, 1))[0]!.core.cluster().nodes.length, 1, 'without `server`, a port may be set');
});

testWithOpenssl('nodes in https servers form a cluster, and serve clients over wss', async (t) => {
  const authority = await Authority.make(t);
  const { tlsCert, tlsKey } = await authority.issue('node');
  const [cert, key, ca] = await Promise.all([readFile(tlsCert), readFile(tlsKey), authority.readCertificate()]);
  const start = async (seeds: string[]): Promise<Node> => {
    const server = createTlsServer({ cert, key }, app);
    await listen(t, server);
    const node = await createNode({ anonymous: true, server, seeds, tlsCa: authority.file });
    t.teardown(() => node.close({ drain: false }));
    return node;
  };
  const first = await start([]);
  const second = await start([new URL(first.url).host]);
  t.regex(second.url, /^https:.*\/halod$/);
  await until(() => first.core.cluster().nodes.filter(({ state }) => state === 'alive').length === 2);
  const reader = new WebSocket(`${second.url.replace('https', 'wss')}/v1/ws?channel=room`, { ca });
  t.teardown(() => reader.terminate());
  const received: string[] = [];
  reader.on('message', (data) => received.push(String(data)));
  await until(() => received.join('').includes('subscribed'));
  await first.publish('room', 'hi');
  await until(() => received.join('').includes('"hi"'));
  t.pass();
});

test.serial('with `env`, missing options come from environment variables and the files they name', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'halod-env-'));
  t.teardown(() => rm(directory, { recursive: true }));
  await writeFile(join(directory, 'key'), 'the key of the file\n');
  const environment = { HALOD_API_KEY_FILE: join(directory, 'key'), HALOD_CLUSTER: 'theirs', HALOD_ZONE: 'a' };
  Object.assign(process.env, environment);
  const server = createServer(app);
  await listen(t, server);
  const started = createNode({ server, env: true, zone: 'b' });
  const node = await started.finally(() => {
    for (const name of Object.keys(environment)) delete process.env[name];
  });
  t.teardown(() => node.close({ drain: false }));
  t.like(node.options, { apiKey: ['the key of the file'], cluster: 'theirs', zone: 'b' });
});
