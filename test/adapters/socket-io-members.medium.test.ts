/** Socket.IO servers that start, close and die. No heartbeat times out in these tests, so only halod can say who is gone. */
import { EventEmitter, once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { Server } from 'socket.io';
import { createAdapter } from '../../lib/adapters/socket.io/index.js';
import { createNode, type Node } from '../../lib/index.js';
import { startCluster, startNode, until } from '../node/running.js';
import { client, MODES, serve, untilCounts } from './socket-io-servers.js';

// The tests are serial, because on a busy machine, nodes that share an event loop delay each other beyond timeouts.

const HOUR_MS = 3_600_000;
const adapterOf = (node: Node) => ({ adapter: createAdapter(node, { heartbeatTimeout: HOUR_MS }) });

for (const [mode, options] of MODES) {
  test.serial(`a server's first events arrive in order, and it counts once, ${mode}`, async (t) => {
    const [first, second] = await startCluster(t, 2);
    const { io, url } = await serve(t, first!, { ...options, ...adapterOf(first!) });
    const got: unknown[] = [];
    await client(t, url, got);
    const late = new Server({ ...options, ...adapterOf(second!) });
    const state = { count: 0 };
    const fetched = late.fetchSockets();
    for (; state.count < 20; state.count++) {
      late.emit('said', state);
      if (state.count % 2 === 1) await new Promise(setImmediate);
    }
    await until(() => got.length >= 20, 'all events');
    t.deepEqual(
      got,
      Array.from({ length: 20 }, (_, count) => ({ count })),
    );
    await fetched;
    for (const server of [io, late]) {
      await untilCounts(server.of('/'), 2);
      t.is((await server.fetchSockets()).length, 1);
    }
  });

  test.serial(`a process that only emits and ends loses nothing, ${mode}`, async (t) => {
    const [first] = await startCluster(t, 1);
    const { io, url } = await serve(t, first!, { ...options, ...adapterOf(first!) });
    const got: unknown[] = [];
    await client(t, url, got);
    for (const closesAdapter of [true, false]) {
      const node = await startNode(t, { seeds: [first!.url] });
      const worker = new Server({ ...options, ...adapterOf(node) });
      worker.emit('said', closesAdapter);
      if (closesAdapter) await worker.of('/').adapter.close();
      await node.close();
    }
    await until(() => got.length === 2, 'both events');
    t.deepEqual(got, [true, false]);
    await untilCounts(io.of('/'), 1);
  });

  test.serial(`a server that closes before its subscription is active still sends its events, ${mode}`, async (t) => {
    const node = await startNode(t);
    const got: unknown[] = [];
    await client(t, (await serve(t, node, options)).url, got);
    node.subscribe = () => Object.assign(new EventEmitter(), { close() {} }) as never;
    const worker = new Server({ ...options, ...adapterOf(node) });
    worker.emit('said', 'bye');
    await worker.of('/').adapter.close();
    await until(() => got.length > 0, 'the event');
    t.deepEqual(got, ['bye']);
  });

  test.serial(`a namespace that comes and goes with its client sends its first and last event, ${mode}`, async (t) => {
    const servers = [];
    for (const node of await startCluster(t, 2)) {
      const server = await serve(t, node, { ...options, ...adapterOf(node), cleanupEmptyChildNamespaces: true });
      server.io.of(/^\/doc/).on('connection', (socket) => {
        socket.broadcast.emit('said', 'joined');
        socket.on('disconnect', () => socket.broadcast.emit('said', 'left'));
      });
      servers.push(server);
    }
    // clients choose the name, and this one is too long for a channel
    const name = `/doc-${'x'.repeat(300)}`;
    const got: unknown[] = [];
    await client(t, servers[0]!.url + name, got);
    const namespace = servers[0]!.io.of(name);
    const visitor = await client(t, servers[1]!.url + name, []);
    await until(() => got.length === 1, 'the first event');
    visitor.disconnect();
    await until(() => got.length === 2, 'the last event');
    t.deepEqual(got, ['joined', 'left']);
    await untilCounts(namespace, 1);
  });

  test.serial(`requests do not wait for a server whose node has failed, ${mode}`, async (t) => {
    const nodes = await startCluster(t, 3);
    const [asking, answering] = await Promise.all(
      nodes.map((node) => serve(t, node, { ...options, ...adapterOf(node) })),
    );
    const socket = await client(t, answering!.url, []);
    socket.on('ask', (answer) => answer('client'));
    answering!.io.on('ask', (answer) => answer('server'));
    await untilCounts(asking!.io.of('/'), 3);
    await nodes[2]!.close({ drain: false });
    // Socket.IO keeps this timer to its end, and with it the process
    const patient = asking!.io.timeout(15_000);
    const [sockets, acknowledged] = await Promise.all([patient.fetchSockets(), patient.emitWithAck('ask')]);
    t.is(sockets.length, 1);
    t.deepEqual(acknowledged, ['client']);
    t.deepEqual(await asking!.io.serverSideEmitWithAck('ask'), ['server']);
  });
}

test.serial('a server whose node was wrongly declared failed gets events again once the node is back', async (t) => {
  const [first, second] = await startCluster(t, 2);
  const { io } = await serve(t, first!, adapterOf(first!));
  const got: unknown[] = [];
  await client(t, (await serve(t, second!)).url, got);
  await untilCounts(io.of('/'), 2);
  first!.emit('member', { id: second!.id, state: 'failed' });
  t.is(await io.of('/').adapter.serverCount(), 1);
  first!.emit('member', { id: second!.id, state: 'alive' });
  io.emit('said', 'welcome back');
  await until(() => got.length === 1, 'the event');
  await untilCounts(io.of('/'), 2);
});

test.serial('a server that starts again on a node with the same id replaces its predecessor', async (t) => {
  const data = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(data, { recursive: true, force: true }));
  const first = await startNode(t);
  const { io } = await serve(t, first, adapterOf(first));
  // as if the node started again before it was declared failed
  first.removeAllListeners('member');
  for (const run of ['first', 'second']) {
    const node = await startNode(t, { seeds: [first.url], data });
    const heard = once(io, 'started');
    new Server(adapterOf(node)).serverSideEmit('started', run);
    await heard;
    await untilCounts(io.of('/'), 2);
    t.deepEqual(await io.fetchSockets(), []);
    await node.close({ drain: false });
  }
});

test.serial(
  'events wait for a node whose server does not listen yet, and two servers on one node get each once',
  async (t) => {
    const http = createServer();
    const node = await createNode({ server: http });
    t.teardown(() => node.close());
    t.teardown(() => http.close());
    const [early, other] = [new Server(adapterOf(node)), await serve(t, node)];
    const [got, gotByOther]: unknown[][] = [[], []];
    await client(t, other.url, gotByOther!);
    early.on('said', (value) => got!.push(value));
    other.io.emit('said', 1);
    other.io.serverSideEmit('said', 2);
    http.listen(0, '127.0.0.1');
    early.emit('said', 3);
    await until(() => gotByOther!.includes(3) && got!.length > 0, 'the events');
    t.deepEqual([got, gotByOther], [[2], [1, 3]]);
  },
);
