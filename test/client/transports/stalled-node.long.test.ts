/** A reader leaves a node that has fallen silent although its connections are open. */
import { once } from 'node:events';
import { createServer as createHttpServer, request } from 'node:http';
import { type AddressInfo, connect as connectTcp, createServer, type Server, type Socket } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/index.js';
import { startCluster, startNode, TestSocket, TestStream, until } from '../../node/running.js';

async function listen(t: ExecutionContext, server: Server): Promise<string> {
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket)).listen(0, '127.0.0.1');
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Starts a proxy to the node. It drops the bytes of a connection while `isDropped` is true for what the client has sent on it. */
function startProxy(t: ExecutionContext, url: string, isDropped: (sent: string) => boolean): Promise<string> {
  const proxy = createServer((client) => {
    const node = connectTcp(Number(new URL(url).port), '127.0.0.1');
    let sent = '';
    client.on('data', (bytes) => (sent += bytes));
    for (const [from, to] of [
      [client, node],
      [node, client],
    ] as const)
      from
        .on('data', (bytes) => isDropped(sent) || to.write(bytes))
        .on('close', () => to.destroy())
        .on('error', () => {});
  });
  return listen(t, proxy);
}

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`over ${transport}, a reader whose node falls silent gets the next message from another`, async (t) => {
    const [stalling, other] = await startCluster(t, 2);
    let isStalled = false;
    const url = await startProxy(t, stalling!.url, () => isStalled);
    const client = connect(url, { transports: [transport], relay: true });
    t.teardown(() => client.close());
    const received: unknown[] = [];
    client.subscribe('room').on('message', ({ data }) => received.push(data));
    await client.ready();
    isStalled = true;
    await other!.publish('room', 1);
    await until(() => received.length > 0);
    t.deepEqual(received, [1]);
  });
}

test('a stream whose connection alone falls silent is replaced, without a reconnect', async (t) => {
  const node = await startNode(t);
  let stream: string | undefined;
  let isForgotten = false;
  const url = await startProxy(t, node.url, (sent) => {
    if (!isForgotten && sent.includes('moves=1')) stream = sent;
    return isForgotten && sent === stream;
  });
  const client = connect(url, { transports: ['sse'] });
  t.teardown(() => client.close());
  const received: unknown[] = [];
  client.subscribe('room').on('message', ({ data }) => received.push(data));
  await client.ready();
  const states: string[] = [];
  client.on('state', ({ state }) => states.push(state));
  isForgotten = true;
  await node.publish('room', 1);
  await until(() => received.length > 0);
  t.deepEqual(received, [1]);
  t.false(states.includes('connecting'));
});

for (const [transport, fault] of [
  ['sse', 'hangs up'],
  ['poll', 'hangs up'],
  ['sse', 'is silent'],
  ['poll', 'is silent'],
] as const) {
  test(`over ${transport}, a reader is relayed if the target of its redirect ${fault}`, async (t) => {
    const node = await startNode(t);
    const unreachable = await listen(
      t,
      createHttpServer(({ socket }) => fault === 'is silent' || socket.destroy()),
    );
    const redirecting = createHttpServer((incoming, response) => {
      const { url, method, headers } = incoming;
      if (!/hello=|relay=1/.test(url!)) return void response.writeHead(307, { location: unreachable + url }).end();
      const forwarded = request(node.url + url, { method, headers }, (answer) =>
        answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
      );
      incoming.pipe(forwarded.on('error', () => response.destroy()));
    });
    await node.publish('room', 1);
    const client = connect(await listen(t, redirecting), { transports: [transport] });
    t.teardown(() => client.close());
    const received: unknown[] = [];
    client.subscribe('room', { after: 'start' }).on('message', ({ data }) => received.push(data));
    await until(() => received.length > 0);
    t.deepEqual(received, [1]);
  });
}

test('behind one address, a poll that a failed node holds is given up although other nodes answer pings', async (t) => {
  const [failing, other] = await startCluster(t, 2, { relay: true, preset: 'local' });
  let heldPolls = 0;
  const balancer = createHttpServer((incoming, response) => {
    const { url, method, headers } = incoming;
    if (url!.includes('wait=25') && heldPolls === 0) return void heldPolls++;
    const forwarded = request(other!.url + url, { method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
    );
    incoming.pipe(forwarded.on('error', () => response.destroy()));
  });
  const client = connect(await listen(t, balancer), { transports: ['poll'] });
  t.teardown(() => client.close());
  const received: unknown[] = [];
  client.subscribe('room').on('message', ({ data }) => received.push(data));
  await until(() => heldPolls === 1);
  await failing!.close({ drain: false });
  await other!.publish('room', 1);
  await until(() => received.length > 0);
  t.deepEqual(received, [1]);
});

test('only the clients that ask for heartbeats get them', async (t) => {
  const node = await startNode(t);
  const [asking, plain] = [new TestSocket(t, `${node.url}/v1/ws`), new TestSocket(t, `${node.url}/v1/ws`)];
  (await plain.opened()).send({ type: 'connect' });
  (await asking.opened()).send({ type: 'connect', heartbeats: true });
  const stream = await TestStream.open(t, `${node.url}/v1/subscribe?channel=room&moves=1`, {
    accept: 'text/event-stream',
  });
  await asking.waitFor('pong', 2);
  await until(() => stream.blocks.filter((block) => block === ':').length >= 2);
  t.deepEqual(plain.of('pong'), []);
});

test('a client with the API key that asks for `relay` is served by any node', async (t) => {
  const apiKey = 'k'.repeat(32);
  for (const node of await startCluster(t, 2, { apiKey })) {
    const client = connect(node.url, { apiKey, relay: true });
    t.teardown(() => client.close());
    let isSubscribed = false;
    client.subscribe('room').on('subscribed', () => (isSubscribed = true));
    await until(() => isSubscribed);
    t.like(client.state, { node: node.id });
  }
});
