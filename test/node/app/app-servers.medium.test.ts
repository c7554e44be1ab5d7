/** Nodes in the servers of an app: how they start, and how clients fail over between them without a load balancer. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/index.js';
import { type CreateNodeOptions, createNode, type Node } from '../../../lib/index.js';
import { DirectUrls } from '../../../lib/node/entrances/http/direct-urls.js';
import { until } from '../running.js';

function appServer(t: ExecutionContext): Server {
  const server = createServer((_request, response) => void response.writeHead(404).end());
  t.teardown(() => void server.close().closeAllConnections());
  return server;
}

async function mount(t: ExecutionContext, server: Server, options: CreateNodeOptions = {}): Promise<Node> {
  const node = await createNode({ server, anonymous: true, ...options });
  t.teardown(() => node.close({ drain: false }));
  return node;
}

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  for (const drain of [false, true]) {
    test(`over ${transport}, a client that knows one server goes to the other if it ${drain ? 'leaves' : 'dies'}`, async (t) => {
      const first = await mount(t, appServer(t).listen(0, '127.0.0.1'));
      const second = await mount(t, appServer(t).listen(0, '127.0.0.1'), { seeds: [first.url] });
      await until(() => first.core.cluster().nodes.every(({ state }) => state === 'alive'));
      const client = connect(first.url, { transports: [transport] });
      t.teardown(() => client.close());
      const got: unknown[] = [];
      client.subscribe('room', { after: 'start' }).on('message', ({ data }) => got.push(data));
      await second.publish('room', 'before');
      await until(() => got.length === 1);
      const states: string[] = [];
      client.on('state', ({ state }) => states.push(state));
      await first.close({ drain });
      await second.publish('room', 'after');
      await until(() => got.length === 2);
      t.deepEqual(got, ['before', 'after']);
      t.like(client.state, { state: 'connected', url: second.url });
      // a poll does not name its node
      if (transport !== 'poll') t.like(client.state, { node: second.id });
      // a stream is never moved, but reconnects
      if (drain && transport === 'websocket') t.false(states.includes('connecting'), 'it moves without a break');
    });
  }
}

test('a polling client learns of a server that has started after it', async (t) => {
  const first = await mount(t, appServer(t).listen(0, '127.0.0.1'));
  const client = connect(first.url, { transports: ['poll'] });
  t.teardown(() => client.close());
  const got: unknown[] = [];
  client.subscribe('room', { after: 'start' }).on('message', ({ data }) => got.push(data));
  await client.ready();
  const second = await mount(t, appServer(t).listen(0, '127.0.0.1'), { seeds: [first.url] });
  await until(() => first.core.cluster().nodes.every(({ state }) => state === 'alive'));
  // the first message may answer a poll that began earlier
  for (const n of [1, 2, 3]) {
    if (n === 3) await first.close({ drain: false });
    await second.publish('room', n);
    await until(() => got.length === n);
  }
  t.deepEqual(got, [1, 2, 3]);
});

test('only a client that has reached a server under its own address is given URLs that it can use', (t) => {
  const urlsFor = (headers: IncomingMessage['headers'], usesCookies = false): string[] | undefined => {
    const urls = new DirectUrls('http://10.0.0.1:3000/halod', ['http://app-1:3000/halod'], usesCookies);
    const translate = urls.for({ headers, socket: { localPort: 3000 } } as IncomingMessage);
    return (
      translate && ['10.0.0.1:3000', '10.0.0.1:3001', '10.0.0.2:3000'].map((at) => translate(`http://${at}/halod`))
    );
  };
  t.deepEqual(urlsFor({ host: 'app-1:3000' }), ['', 'http://app-1:3001/halod', 'http://10.0.0.2:3000/halod']);
  t.deepEqual(urlsFor({ host: 'app-1:3000' }, true), ['', 'http://app-1:3001/halod', '']);
  t.deepEqual(urlsFor({ host: 'localhost:3000' }), ['', 'http://localhost:3001/halod', '']);
  for (const proxied of [
    { host: 'shop.example:3000' },
    { host: 'app-1' },
    { host: 'app-1:3000', 'x-forwarded-for': '203.0.113.7' },
    { host: '127.0.0.1:3000', origin: 'https://shop.example' },
    { host: 'not a host' },
  ])
    t.is(urlsFor(proxied), undefined);
});

test('an error of `createNode` names the options for the flags in it', async (t) => {
  await t.throwsAsync(createNode({ mutualTls: true }), { message: /\(in createNode: tlsCert, tlsKey, tlsCa\)$/ });
});

test('a server that is about to listen is waited for', async (t) => {
  const server = appServer(t).listen(0, '127.0.0.1');
  t.false(server.listening);
  const node = await mount(t, server);
  t.is(node.url, `http://127.0.0.1:${(server.address() as AddressInfo).port}/halod`);
  t.is(node.state, 'serving');
});

test('the app still gets the error of a server that cannot listen', async (t) => {
  const taken = appServer(t).listen(0, '127.0.0.1');
  await once(taken, 'listening');
  const server = appServer(t).listen((taken.address() as AddressInfo).port, '127.0.0.1');
  const failed = once(server, 'error');
  t.is((await mount(t, server)).state, 'starting');
  t.like((await failed)[0], { code: 'EADDRINUSE' });
});

test('a second node on the same server and path is refused until the first is closed', async (t) => {
  const server = appServer(t).listen(0, '127.0.0.1');
  const first = await mount(t, server);
  await t.throwsAsync(createNode({ server }), { message: /another node already serves \/halod/ });
  await mount(t, server, { path: '/other' });
  t.is((await fetch(`${first.url}/readyz`)).status, 200);
  await first.close();
  t.is((await mount(t, server)).state, 'serving');
});

test('a node that is closed before its server listens does not start with it', async (t) => {
  const server = appServer(t);
  const closed = await mount(t, server);
  const refused = t.throwsAsync(closed.publish('room', 1), { code: 'draining' });
  await closed.close();
  await refused;
  await mount(t, server.listen(0, '127.0.0.1'));
  t.is(closed.url, '');
});
