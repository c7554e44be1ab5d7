/** A socket carries bytes between a client and a TCP service, as a plain WebSocket and over each transport of halod's client. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { buffer } from 'node:stream/consumers';
import test from 'ava';
import { WebSocket } from 'ws';
import { freePort } from '../../../../bench/harness/servers.js';
import { createNode } from '../../../../lib/index.js';
import { call, startNode, until } from '../../running.js';
import {
  FLOOD_BYTES,
  flood,
  numbered,
  openBy,
  openPlain,
  PIECE,
  Recorded,
  settled,
  startClient,
  startEcho,
  startService,
} from './services.js';

const MiB = 1_024 * 1_024;

for (const way of ['plain', 'websocket', 'sse', 'poll'] as const) {
  test(`${way}: text and bytes reach the service in order, and its answer comes back`, async (t) => {
    const node = await startNode(t, { sockets: (await startEcho(t)).sockets });
    const client = await openBy(t, way, node.url).opened();
    t.is(await client.echo('grüß\0dich'), 'grüß\0dich');
    const bytes = numbered(MiB);
    client.socket.send(bytes.subarray(0, 7));
    client.socket.send(bytes.subarray(7));
    await until(() => client.bytes === 11 + MiB);
    t.true(client.received.subarray(11).equals(bytes));
    const { body } = await call(node, '/metrics');
    t.regex(body, /^halod_connections\{transport="socket"\} 1$/m);
    for (const direction of ['in', 'out'])
      t.true(body.includes(`halod_service_bytes_total{direction="${direction}"} ${11 + MiB}\n`));
  });
}

for (const way of ['plain', 'websocket', 'poll'] as const) {
  test(`${way}: the client gets the last bytes of a service that closes, and then code 1000`, async (t) => {
    const bytes = numbered(2 * MiB);
    const node = await startNode(t, { sockets: (await startService(t, (socket) => socket.end(bytes))).sockets });
    const client = openBy(t, way, node.url);
    t.is((await client.closed()).code, 1000);
    t.true(client.received.equals(bytes));
    await until(() => node.stats.tunnels === 0);
  });

  test(`${way}: the service gets the last bytes of a client that closes`, async (t) => {
    const bytes = numbered(MiB);
    const service = await startService(t, () => undefined);
    const client = await openBy(t, way, (await startNode(t, { sockets: service.sockets })).url).opened();
    client.socket.send(bytes);
    client.socket.close(4000, 'done');
    await until(() => service.connections.length === 1);
    t.true((await buffer(service.connections[0]!)).equals(bytes));
    t.deepEqual(await client.closed(), { code: 4000, reason: 'done' });
  });

  test(`${way}: a service that resets the connection closes the socket with 4502`, async (t) => {
    const service = await startService(t, (socket) => socket.on('data', () => socket.resetAndDestroy()));
    const node = await startNode(t, { sockets: service.sockets });
    const client = await openBy(t, way, node.url).opened();
    client.socket.send('hello');
    t.is((await client.closed()).code, 4502);
    t.is(node.stats.tunnelFailures, 1);
  });

  test(`${way}: if the service is down, the socket does not open, and only the operator learns the address`, async (t) => {
    const port = await freePort();
    const node = await startNode(t, { sockets: [`service=127.0.0.1:${port}`] });
    const warning = once(node, 'warning');
    const client = openBy(t, way, node.url);
    t.is(await client.refusal(), way === 'plain' ? 503 : 502);
    t.false(client.wasOpen || client.error.includes(String(port)));
    t.regex((await warning)[0], new RegExp(`service: cannot connect to 127.0.0.1 port ${port}: ECONNREFUSED`));
  });

  test(`${way}: a node that stops closes the socket with 4503`, async (t) => {
    const service = await startEcho(t);
    const node = await startNode(t, { sockets: service.sockets });
    const client = await openBy(t, way, node.url).opened();
    await client.echo('hello');
    await node.close();
    t.is((await client.closed()).code, 4503);
    await until(() => service.connections[0]!.destroyed);
  });
}

test('a plain WebSocket gets the first subprotocol that it offers', async (t) => {
  const node = await startNode(t, { sockets: (await startEcho(t)).sockets });
  const ws = new WebSocket(`${node.url}/v1/socket/service`, ['v12.stomp', 'v11.stomp']);
  await new Recorded(ws).opened();
  t.is(ws.protocol, 'v12.stomp');
  ws.close();
});

test("a node in an app's server has its sockets below its path", async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  const node = await createNode({
    server,
    anonymous: true,
    authorize: () => true,
    sockets: (await startEcho(t)).sockets,
  });
  t.teardown(() => node.close().then(() => void server.close()));
  for (const way of ['plain', 'websocket', 'poll'] as const)
    t.is(await (await openBy(t, way, node.url).opened()).echo(way), way);
});

test('a name that is not configured is refused, also if it is an address', async (t) => {
  const service = await startEcho(t);
  for (const node of [await startNode(t, { sockets: service.sockets }), await startNode(t)]) {
    for (const name of ['other', `127.0.0.1:${service.port}`, '__proto__', '']) {
      t.is(await openPlain(t, node.url, '', {}, name).refusal(), 404);
      t.is(await new Recorded(startClient(t, node.url).openSocket(name)).refusal(), 404);
    }
  }
  t.is(service.connections.length, 0);
});

test('the option names the mistake in a socket, without a password', async (t) => {
  for (const socket of [
    'stomp',
    'stomp=host',
    'stomp=host:0',
    'stomp=host:65536',
    'a/b=host:1',
    '=host:1',
    'a=amqp://u:secret@host:1',
  ]) {
    const { message } = await t.throwsAsync(createNode({ port: 0, sockets: [socket] }));
    t.regex(message, /is not NAME=HOST:PORT/);
    t.notRegex(message, /secret/);
  }
  await t.throwsAsync(createNode({ port: 0, sockets: ['a=[::1]:1', 'a=host:2'] }), { message: /a is given twice/ });
});

test('a socket of the client behaves as a WebSocket does', async (t) => {
  const node = await startNode(t, { sockets: (await startEcho(t)).sockets });
  const client = startClient(t, node.url);
  const socket = client.openSocket('service');
  t.is(socket.readyState, socket.CONNECTING);
  t.throws(() => socket.send('early'), { name: 'InvalidStateError' });
  await once(socket, 'open');
  const blobs: Blob[] = [];
  socket.addEventListener('message', ({ data }) => blobs.push(data));
  const reused = Uint8Array.of(99);
  for (const data of ['a', new Blob(['b']), reused, Uint8Array.of(100).buffer]) socket.send(data);
  reused[0] = 0;
  t.is(socket.bufferedAmount, 4);
  await until(() => new Blob(blobs).size === 4 && socket.bufferedAmount === 0);
  t.is(await new Blob(blobs).text(), 'abcd');
  const unopened = new Recorded(client.openSocket('service'));
  unopened.socket.close();
  t.is((await unopened.closed()).code, 1006);
  await client.close();
  t.like((await once(socket, 'close'))[0], { code: 1001, wasClean: true });
  t.is(socket.readyState, socket.CLOSED);
  t.is((await new Recorded(client.openSocket('service')).closed()).code, 1006);
});

test('readable has the bytes from before it was read, and the answer to a closed writable', async (t) => {
  const service = await startService(t, (socket) => socket.write('hello ', () => socket.pipe(socket)));
  const node = await startNode(t, { sockets: service.sockets });
  const socket = startClient(t, node.url).openSocket('service');
  await new Blob(['world']).stream().pipeTo(socket.writable);
  await once(socket, 'close');
  t.is(await new Response(socket.readable).text(), 'hello world');
});

test('readable and writable fail with the close code if the socket is refused', async (t) => {
  const socket = startClient(t, (await startNode(t)).url).openSocket('service');
  await t.throwsAsync(socket.readable.getReader().read(), { code: 4404 });
  await t.throwsAsync(socket.writable.getWriter().write('hello'), { code: 4404 });
});

test.serial(
  'a plain WebSocket that is not read makes the service wait, and one that floods has to wait itself',
  async (t) => {
    const service = await startService(t, () => undefined);
    const node = await startNode(t, { sockets: service.sockets });
    const client = await openPlain(t, node.url).opened();
    const ws = client.socket as unknown as WebSocket;
    for (let sent = 0; sent < FLOOD_BYTES; sent += PIECE.length) ws.send(PIECE);
    t.true((await settled(() => node.stats.tunnelBytesIn)) < FLOOD_BYTES / 2);
    const peer = service.connections[0]!.resume();
    await until(() => peer.bytesRead === FLOOD_BYTES);
    ws.pause();
    t.true((await settled(flood(peer))) < FLOOD_BYTES / 2);
    ws.resume();
    await client.closed();
    t.is(client.bytes, FLOOD_BYTES);
  },
);

test('plain: a message may have any length, in one frame or in fragments, and is not kept in memory', async (t) => {
  const node = await startNode(t, { sockets: (await startEcho(t)).sockets });
  const client = await openPlain(t, node.url).opened();
  const ws = client.socket as unknown as WebSocket;
  const [bytes, text] = [numbered(8 * MiB), '€'.repeat(MiB)];
  ws.send(bytes);
  ws.send(text);
  ws.send(bytes.subarray(0, 2 * MiB + 1), { fin: false });
  ws.ping();
  // the service has these bytes before the message has ended
  await until(() => client.bytes === 13 * MiB + 1 || client.isClosed);
  ws.send('end', { fin: true });
  await until(() => client.bytes === 13 * MiB + 4 || client.isClosed);
  t.true(
    client.received.equals(
      Buffer.concat([bytes, Buffer.from(text), bytes.subarray(0, 2 * MiB + 1), Buffer.from('end')]),
    ),
  );
});
