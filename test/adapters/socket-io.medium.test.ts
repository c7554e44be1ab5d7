/** Socket.IO servers that reach each other through halod, and clients that resume at any of them. */
import { once } from 'node:events';
import { mock } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { io as connect } from 'socket.io-client';
import type { AppSubscription } from '../../lib/index.js';
import { until, within } from '../node/running.js';
import { client, RECOVERY, resume, start, untilCounts, untilSaved } from './socket-io-servers.js';

// The tests are serial, because on a busy machine, nodes that share an event loop delay each other beyond timeouts.

test.serial('with state recovery, the clients of all servers get broadcasts in the same order', async (t) => {
  const { servers, urls } = await start(t, RECOVERY);
  const got = urls.map((): unknown[] => []);
  await Promise.all(urls.map((url, i) => client(t, url, got[i]!)));
  for (let i = 0; i < 30; i++) servers[i % 3]!.emit('said', i);
  await until(() => got.every(({ length }) => length === 30), 'all messages');
  t.deepEqual(got[1], got[0]);
  t.deepEqual(got[2], got[0]);
});

test.serial('a packet larger than the largest halod message arrives whole', async (t) => {
  const { servers, urls } = await start(t);
  const got: unknown[] = [];
  await client(t, urls[1]!, got);
  const large = Buffer.alloc(300_000, 'abc');
  servers[0]!.emit('said', large);
  await until(() => got.length === 1, 'the packet');
  t.true(large.equals(got[0] as Buffer));
});

test.serial('events and answers reach a server whose node has just stalled', async (t) => {
  const { nodes, servers, urls } = await start(t);
  const got: unknown[] = [];
  await client(t, urls[1]!, got);
  await untilCounts(servers[0]!.of('/'), 3);
  const stalls = nodes.map(({ core }) => mock.method(core.channels.lease, 'isLost', () => true).mock);
  servers[0]!.emit('said', 'late');
  await until(() => got.length > 0, 'the event');
  t.is((await servers[0]!.fetchSockets()).length, 1);
  for (const stall of stalls) stall.restore();
});

test.serial('a client whose server was killed resumes at another one, and misses nothing', async (t) => {
  const maxDisconnectionDuration = 200;
  const { nodes, servers, urls } = await start(t, { connectionStateRecovery: { maxDisconnectionDuration } });
  const got: unknown[] = [];
  const old = await client(t, urls[0]!, got);
  await untilSaved(nodes[0]!, old);
  // a connection may last longer than `maxDisconnectionDuration`
  await new Promise((resolve) => setTimeout(resolve, 2 * maxDisconnectionDuration));
  servers[1]!.to('room').emit('said', 1);
  await until(() => got.length === 1, 'the first message');
  // as if killed: the server cannot save the session at the end
  await nodes[0]!.close({ drain: false });
  // this event can no longer be sent, which must not crash the process
  servers[0]!.emit('said', 'nothing');
  old.io.engine.close();
  servers[1]!.to('room').emit('said', 2);
  servers[2]!.to('elsewhere').emit('said', 'not for this client');
  servers[2]!.to('room').emit('said', 3);
  const resumed = resume(t, old, urls[2]!, got);
  await until(() => got.length === 3, 'what was missed');
  // 2 and 3 come from different servers, so either may be first
  t.deepEqual(got.toSorted(), [1, 2, 3]);
  t.true(resumed.recovered);
});

test.serial(
  'a client that reconnects gets each event once, even those emitted while a middleware checks the client',
  async (t) => {
    const { nodes, servers, urls } = await start(t, { connectionStateRecovery: { skipMiddlewares: false } });
    const got: unknown[] = [];
    const gotByOther: unknown[] = [];
    await client(t, urls[2]!, gotByOther);
    const old = await client(t, urls[0]!, got);
    await untilSaved(nodes[0]!, old);
    servers[1]!.to('room').emit('said', 1);
    await until(() => got.length === 1 && gotByOther.length === 1, 'the first message');
    old.io.engine.close();
    servers[1]!.to('room').emit('said', 2);
    await until(() => gotByOther.length === 2, 'the second message');
    let admit: (() => void) | undefined;
    servers[2]!.use((_, next) => {
      admit = next;
    });
    const resumed = resume(t, old, urls[2]!, got);
    await until(() => admit !== undefined, 'the call of the middleware');
    servers[1]!.to('room').emit('said', 3);
    await until(() => gotByOther.length === 3, 'the third message');
    admit!();
    await until(() => resumed.connected, 'the connection');
    servers[1]!.to('room').emit('said', 4);
    await until(() => got.includes(4), 'the last message');
    t.true(resumed.recovered);
    t.deepEqual(got, [1, 2, 3, 4]);
  },
);

test.serial(
  'a client that joins a room gets the next event there, even if its server had no client in the room before',
  async (t) => {
    const { nodes, servers, urls } = await start(t);
    const got: unknown[] = [];
    const gotByOther: unknown[] = [];
    await client(t, urls[1]!, got);
    await client(t, urls[2]!, gotByOther);
    await untilCounts(servers[0]!.of('/'), 3);
    const publishes = mock.method(nodes[0]!, 'publish').mock;
    let countBefore = -1;
    await until(() => {
      if (publishes.callCount() === countBefore) return true;
      countBefore = publishes.callCount();
      servers[0]!.to('kitchen').emit('said', 'to nobody');
      return false;
    }, 'server 0 to stop sending events for the empty room');
    // events that are still on their way must arrive before the client joins
    await servers[0]!.fetchSockets();
    servers[0]!.on('joined', () => servers[0]!.to('kitchen').emit('said', 'dinner'));
    const [socket] = servers[1]!.of('/').sockets.values();
    void socket!.join('kitchen');
    servers[1]!.serverSideEmit('joined');
    await until(() => got.length > 0, 'the event');
    t.deepEqual(got, ['dinner']);
    t.deepEqual(gotByOther, []);
  },
);

test.serial(
  'if a server missed events that are no longer kept, its clients reconnect and learn that they missed some',
  async (t) => {
    const subscriptions: AppSubscription[] = [];
    const { servers, urls } = await start(t, RECOVERY, { channels: { '#socket.io#*': { history: 10 } } }, (node) => {
      const { subscribe } = node;
      node.subscribe = <D>(...args: Parameters<typeof subscribe>) => {
        const subscription = subscribe.apply(node, args) as AppSubscription<D>;
        subscriptions.push(subscription as AppSubscription);
        return subscription;
      };
    });
    const got: unknown[] = [];
    const socket = connect(urls[0]!, { transports: ['websocket'], forceNew: true, reconnectionDelay: 10 });
    t.teardown(() => socket.disconnect());
    socket.on('said', (value) => got.push(value));
    await once(socket as unknown as NodeJS.EventEmitter, 'connect');
    servers[1]!.emit('said', 'first');
    await until(() => got.length === 1, 'the first event');
    const gotByOther: unknown[] = [];
    await client(t, urls[1]!, gotByOther);
    const reconnected = once(socket as unknown as NodeJS.EventEmitter, 'connect');
    // server 0 falls behind by more messages than the history keeps
    subscriptions[0]!.pause();
    for (let i = 0; i < 30; i++) {
      servers[1]!.emit('said', i);
      // each event must be stored, in a message of its own, before server 0 reads on
      await until(() => gotByOther.includes(i), `event ${i}`);
    }
    subscriptions[0]!.resume();
    await within(reconnected, 'the new connection');
    t.false(socket.recovered);
    t.deepEqual(got, ['first']);
  },
);

test.serial('once `leave` has resolved, a client whose server is killed is not back in the room', async (t) => {
  const { nodes, servers, urls } = await start(t, RECOVERY);
  const got: unknown[] = [];
  const old = await client(t, urls[0]!, got);
  await untilSaved(nodes[0]!, old);
  servers[1]!.to('room').emit('said', 1);
  await until(() => got.length === 1, 'the first message');
  await servers[0]!.of('/').sockets.get(old.id!)!.leave('room');
  await nodes[0]!.close({ drain: false });
  const resumed = resume(t, old, urls[1]!, got);
  await until(() => resumed.connected, 'the connection');
  t.true(resumed.recovered);
  t.deepEqual([...servers[1]!.of('/').sockets.get(resumed.id!)!.rooms], [resumed.id]);
});

for (const side of ['client', 'server'] as const) {
  test.serial(`a session that the ${side} has ended is not recovered at any server`, async (t) => {
    const { nodes, servers, urls } = await start(t, RECOVERY);
    const got: unknown[] = [];
    const socket = await client(t, urls[0]!, got);
    await untilSaved(nodes[0]!, socket);
    const serverSocket = servers[0]!.sockets.sockets.get(socket.id!)!;
    serverSocket.emit('said', 'hello');
    await until(() => got.length === 1);
    serverSocket.on('disconnecting', () => got.push('left'));
    if (side === 'client') socket.disconnect();
    else servers[1]!.disconnectSockets();
    await until(() => got.includes('left'));
    for (const url of urls) {
      const resumed = resume(t, socket, url, []);
      await until(() => resumed.connected);
      t.false(resumed.recovered);
    }
  });
}

test.serial('with state recovery, a local event reaches a client that is disconnected in the next line', async (t) => {
  const { servers, urls } = await start(t, RECOVERY);
  const got: unknown[] = [];
  const socket = await client(t, urls[0]!, got);
  servers[0]!.local.to(socket.id!).emit('said', 'goodbye');
  servers[0]!.sockets.sockets.get(socket.id!)!.disconnect();
  await until(() => !socket.connected);
  t.deepEqual(got, ['goodbye']);
});

test.serial('an event reaches the clients that its sender has just put into an empty room', async (t) => {
  const { servers, urls } = await start(t);
  const got: unknown[] = [];
  await client(t, urls[1]!, got);
  await untilCounts(servers[0]!.sockets, 3);
  servers[0]!.to('chat').emit('said', 'to nobody');
  await delay(300); // the other servers report that the room is empty
  servers[0]!.in('room').socketsJoin('chat');
  servers[0]!.to('chat').emit('said', 'welcome');
  servers[0]!.emit('said', 'last');
  await until(() => got.includes('last'));
  t.deepEqual(got, ['welcome', 'last']);
});
