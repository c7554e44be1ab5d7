/** Events from a Socket.IO server to its own clients. The adapter writes them together where it can; Engine.IO sends the rest. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket as TcpSocket } from 'node:net';
import { mock } from 'node:test';
import test, { type ExecutionContext } from 'ava';
import { Server, type ServerOptions, type Socket as ServerSocket } from 'socket.io';
import { io as connect, type ManagerOptions, type Socket } from 'socket.io-client';
import { createAdapter } from '../../lib/adapters/socket.io/index.js';
import { broadcastLocally } from '../../lib/adapters/socket.io/local-broadcast.js';
import { startNode, until } from '../node/running.js';

interface Connected {
  readonly io: Server;
  readonly socket: ServerSocket;
  readonly client: Socket;
  /** The values of all events that the client has received. */
  readonly got: unknown[];
}

async function start(
  t: ExecutionContext,
  serverOptions: Partial<ServerOptions> = {},
  clientOptions: Partial<ManagerOptions> = { transports: ['websocket'] },
): Promise<Connected> {
  const http = createServer().listen(0, '127.0.0.1');
  await once(http, 'listening');
  const io = new Server(http, { adapter: createAdapter(await startNode(t)), ...serverOptions });
  t.teardown(() => io.close());
  const connected = once(io, 'connection');
  const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
  const client = connect(url, { forceNew: true, reconnection: false, ...clientOptions });
  t.teardown(() => client.disconnect());
  const got: unknown[] = [];
  client.on('said', (value) => got.push(value));
  const [socket] = (await connected) as [ServerSocket];
  return { io, socket, client, got };
}

/** The TCP connection of an Engine.IO WebSocket, which is `socket` at the server and `ws` at the client. */
function tcpOf(transport: unknown): TcpSocket {
  const { socket, ws } = transport as Record<'socket' | 'ws', { readonly _socket: TcpSocket } | undefined>;
  return (ws ?? socket)!._socket;
}

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Sends 200 events in 20 turns: to one socket, to a room, without compression, and to all clients. */
async function sendAll({ io, socket }: Connected): Promise<number[]> {
  const sent = Array.from({ length: 200 }, (_, i) => i);
  for (const i of sent) {
    if (i % 10 === 3) socket.emit('said', i);
    else if (i % 10 === 6) io.to(socket.id).emit('said', i, Buffer.from('binary'));
    else if (i % 10 === 8) io.compress(false).emit('said', i);
    else io.emit('said', i);
    if (i % 10 === 9) await nextTurn();
  }
  return sent;
}

test('a client gets all broadcasts of one turn in one write', async (t) => {
  const { io, socket, got } = await start(t);
  const tcp = tcpOf(socket.conn.transport);
  await until(() => tcp.writableLength === 0 && socket.conn.transport.writable, 'a connection without data to write');
  for (const value of [1, 2, 3]) io.emit('said', value);
  const frameBytes = 2 + '42["said",1]'.length; // a WebSocket frame has a header of 2 bytes
  // corked: nothing is written before the end of the turn
  t.is(tcp.writableLength, 3 * frameBytes);
  await until(() => got.length === 3, 'the events');
  t.deepEqual(got, [1, 2, 3]);
});

const WAYS: readonly [name: string, Partial<ServerOptions>, Partial<ManagerOptions>?][] = [
  ['over WebSocket', {}],
  ['with compression', { perMessageDeflate: { threshold: 0 } }],
  ['over long-polling', {}, { transports: ['polling'] }],
  ['while they change from long-polling to WebSocket', {}, { transports: ['polling', 'websocket'] }],
];
for (const [name, ...options] of WAYS) {
  test(`clients get events in order ${name}`, async (t) => {
    const connected = await start(t, ...options);
    const sent = await sendAll(connected);
    await until(() => connected.got.length >= sent.length, 'the events');
    t.deepEqual(connected.got, sent);
  });
}

for (const event of ['packetCreate', 'flush', 'drain']) {
  test(`an app that listens for ${event} of Engine.IO is notified of broadcasts`, async (t) => {
    const { io, socket, got } = await start(t);
    await until(() => socket.conn.transport.writable, 'a connection without data to write');
    let count = 0;
    socket.conn.on(event, () => count++);
    io.emit('said', 1);
    t.is(count, 1);
    await until(() => got.length === 1, 'the event');
  });
}

test('a client that pauses reading gets everything once it resumes, except volatile events', async (t) => {
  const { io, socket, client, got } = await start(t);
  await until(() => client.connected, 'the connection');
  const reader = tcpOf(client.io.engine.transport);
  reader.pause();
  const text = 'x'.repeat(100_000);
  const sent = Array.from({ length: 300 }, (_, i) => `${i} ${text}`);
  for (const value of sent) {
    io.emit('said', value);
    await nextTurn();
  }
  t.true(tcpOf(socket.conn.transport).writableLength > 0);
  for (let i = 0; i < 100; i++) io.volatile.emit('said', 'volatile');
  reader.resume();
  await until(() => got.length >= sent.length, 'the events');
  t.deepEqual(got, sent);
});

test('a client that the server disconnects still gets the events sent earlier in the same turn', async (t) => {
  const { io, socket, client, got } = await start(t);
  await until(() => client.connected && socket.conn.transport.writable, 'the connection');
  for (const value of [1, 2, 3]) io.emit('said', value);
  socket.disconnect(true);
  await until(() => client.disconnected, 'the end of the connection');
  t.deepEqual(got, [1, 2, 3]);
});

for (const [part, ownerOf] of [
  ['_encode', (socket) => socket.nsp.adapter],
  ['writeToEngine', (socket) => socket.client],
  ['writeBuffer', (socket) => socket.conn],
  ['_canSendPreEncodedFrame', (socket) => socket.conn.transport],
  ['socket', (socket) => socket.conn.transport],
] as [string, (socket: ServerSocket) => object][]) {
  test(`without its private part ${part}, Socket.IO sends the event itself`, async (t) => {
    const { socket } = await start(t);
    await until(() => socket.conn.transport.writable, 'a connection without data to write');
    const writes = mock.method(socket.client as unknown as { writeToEngine(): void }, 'writeToEngine', () => undefined);
    const owner = ownerOf(socket);
    const value: unknown = Reflect.get(owner, part);
    Reflect.set(owner, part, undefined);
    const isHandled = broadcastLocally(socket.nsp.adapter, { type: 2, data: ['said', 1] }, { rooms: new Set() });
    Reflect.set(owner, part, value);
    t.is(writes.mock.callCount(), isHandled ? 1 : 0);
  });
}
