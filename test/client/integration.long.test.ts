/** The client against real nodes, over every transport. */
import { createServer, type Server } from 'node:http';
import { type AddressInfo, connect as connectSocket } from 'node:net';
import test from 'ava';
import { SignJWT } from 'jose';
import { type Client, type ClientGap, connect, type Message, publisher, slotOf } from '../../lib/client/index.js';
import type { TransportName } from '../../lib/client/transports/transport.js';
import { ClientTestCluster, until } from './cluster.js';

/** The default number of slots. */
const SLOTS = 16_384;
const TRANSPORTS: readonly TransportName[] = ['websocket', 'sse', 'poll'];

/** The address of the node that serves this client now. */
function servedBy(client: Client): string | undefined {
  return client.state.state === 'connected' ? client.state.url : undefined;
}

/** Reads the channel from its start. The lists grow with its messages, which are numbers, and its gaps. */
function collect(client: Client, channel: string): { numbers: number[]; gaps: ClientGap[] } {
  const seen = { numbers: [] as number[], gaps: [] as ClientGap[] };
  const subscription = client.subscribe(channel, { after: 'start' });
  subscription.on('message', (m) => seen.numbers.push(m.data as number));
  subscription.on('gap', (gap) => seen.gaps.push(gap));
  return seen;
}

/** The numbers from 0 to n - 1. */
const range = (n: number): number[] => Array.from({ length: n }, (_, i) => i);

for (const transport of TRANSPORTS) {
  test.serial(
    `over ${transport}: the user's own channel, rooms, history and presence work, wherever the client connects first`,
    async (t) => {
      const cluster = await ClientTestCluster.start(3);
      t.teardown(() => cluster.close());
      const home = cluster.nodes[2]!;
      const ownChannel = cluster.channelOwnedBy(home, '@user');
      const user = ownChannel.slice(1);
      const alice = connect(cluster.urls[0]!, { user, transports: [transport] });
      const bob = connect(cluster.urls[1]!, { transports: [transport] });
      t.teardown(() => Promise.all([alice.close(), bob.close()]));
      const own: Message[] = [];
      alice.on('message', (m) => own.push(m));
      t.true((await bob.publish('room', { n: 1 })).copies >= 2);
      const inRoom: unknown[] = [];
      const room = alice.subscribe('room', { after: 'start' });
      room.on('message', (m) => inRoom.push(m.data));
      await new Promise((resolve) => room.once('subscribed', resolve));
      await bob.publish('room', { n: 2 });
      await bob.publish(ownChannel, 'hello', { id: 'greeting-1' });
      await until('both messages in the room', () => inRoom.length === 2);
      t.deepEqual(inRoom, [{ n: 1 }, { n: 2 }]);
      await until('the greeting', () => own.length === 1);
      t.like(own[0], { id: 'greeting-1', channel: ownChannel, data: 'hello' });
      // long-poll does not tell the client which node answers
      if (transport !== 'poll') await until('served by the owner', () => servedBy(alice) === home.url);
      const history = await room.history({ limit: 10 });
      t.deepEqual(
        history.messages.map((m) => m.data),
        [{ n: 1 }, { n: 2 }],
      );
      t.is(history.position, room.position!);
      t.like(await alice.presence('room'), { count: 0 }, 'alice only reads');
      // on an open node, a client without a user has the app's rights
      const presence = await bob.presence(ownChannel);
      t.deepEqual(presence, { users: [user], count: 1, members: [{ user, states: [] }], anonymous: 0 });
    },
  );

  test.serial(
    `over ${transport}: thousands of messages from two publishers in four rooms arrive once and in order`,
    async (t) => {
      const cluster = await ClientTestCluster.start(2);
      t.teardown(() => cluster.close());
      const reader = connect(cluster.urls, { transports: [transport] });
      const writers = [connect(cluster.urls), publisher(cluster.urls)];
      t.teardown(() => Promise.all([reader, ...writers].map((client) => client.close())));
      const rooms = range(4).map((i) => ({ channel: `room${i}`, seen: [] as [number, number][] }));
      for (const { channel, seen } of rooms) {
        reader.subscribe(channel, { after: 'start' }).on('message', (m) => seen.push(m.data as [number, number]));
      }
      const count = 300;
      const sends: Promise<unknown>[] = [];
      for (let n = 0; n < count; n++) {
        for (const { channel } of rooms) sends.push(...writers.map((writer, w) => writer.publish(channel, [w, n])));
        // spread them over several frames
        if (n % 50 === 0) await new Promise((resolve) => setImmediate(resolve));
      }
      await Promise.all(sends);
      for (const { channel, seen } of rooms) {
        await until(`${channel} is complete`, () => seen.length >= writers.length * count);
        for (const w of [0, 1]) {
          t.deepEqual(
            seen.filter(([writer]) => writer === w).map(([, n]) => n),
            range(count),
          );
        }
      }
    },
  );

  test.serial(`over ${transport}: when a node leaves, its clients get every message once and in order`, async (t) => {
    const cluster = await ClientTestCluster.start(3);
    t.teardown(() => cluster.close());
    const leaving = cluster.nodes[1]!;
    const channel = cluster.channelOwnedBy(leaving, '@user');
    const reader = connect(cluster.urls, { user: channel.slice(1), transports: [transport] });
    const writer = connect(cluster.urls[0]!);
    t.teardown(() => Promise.all([reader.close(), writer.close()]));
    const seen: number[] = [];
    reader.on('message', (m) => seen.push(m.data as number));
    reader.on('gap', (gap) => t.fail(`gap: ${gap.reason}`));
    await new Promise((resolve) => reader.once('subscribed', resolve));
    let n = 0;
    let stopped = false;
    const stopping = cluster.stop(leaving, { drain: true }).then(() => {
      stopped = true;
    });
    while (!stopped) await writer.publish(channel, n++);
    await stopping;
    for (let i = 0; i < 20; i++) await writer.publish(channel, n++);
    // if some do not arrive, the comparison shows which
    await until(`all ${n}`, () => seen.length >= n).catch(() => {});
    t.deepEqual(seen, range(n));
  });
}

test.serial('when a node dies, every acknowledged message arrives, once and in order', async (t) => {
  const cluster = await ClientTestCluster.start(3);
  t.teardown(() => cluster.close());
  const dying = cluster.nodes[1]!;
  const room = cluster.channelOwnedBy(dying, 'room');
  const readers = TRANSPORTS.map((transport) => connect(cluster.urls, { transports: [transport] }));
  const writer = connect(cluster.urls, { relay: true });
  const app = publisher(cluster.urls);
  t.teardown(() => Promise.all([...readers, writer, app].map((client) => client.close())));
  const inRoom = readers.map((reader) => collect(reader, room));
  const elsewhere = readers.map((reader) => collect(reader, 'elsewhere'));
  let n = 0;
  const publishOne = async (): Promise<void> => {
    const data = n++;
    await Promise.all([writer.publish(room, data), app.publish('elsewhere', data)]);
  };
  while (n < 50) await publishOne();
  const stopping = cluster.stop(dying, { drain: false });
  while (n < 100) await publishOne();
  await stopping;
  for (const { numbers, gaps } of [...inRoom, ...elsewhere]) {
    await until('everything', () => numbers.length >= n);
    t.deepEqual(numbers, range(n));
    t.deepEqual(gaps, []);
  }
});

test.serial('if the history no longer has all missed messages, a gap comes before the next message', async (t) => {
  const cluster = await ClientTestCluster.start(1, { history: 10 });
  t.teardown(() => cluster.close());
  const writer = connect(cluster.urls);
  t.teardown(() => writer.close());
  const { position } = await writer.publish('room', -1);
  for (const n of range(30)) await writer.publish('room', n);
  for (const transport of TRANSPORTS) {
    const reader = connect(cluster.urls, { transports: [transport] });
    t.teardown(() => reader.close());
    const order: unknown[] = [];
    const room = reader.subscribe('room', { after: position });
    room.on('gap', (gap) => order.push(gap.reason));
    room.on('message', (m) => order.push(m.data));
    await until(`the newest message, over ${transport}`, () => order.includes(29));
    t.deepEqual(order, ['size', ...range(30).slice(20)], transport);
  }
});

test.serial('if WebSocket is blocked, the client uses SSE, and if that is blocked too, long-poll', async (t) => {
  const cluster = await ClientTestCluster.start(1);
  t.teardown(() => cluster.close());
  const writer = connect(cluster.urls);
  t.teardown(() => writer.close());
  for (const blocked of [['/v1/ws'], ['/v1/ws', '/v1/subscribe']]) {
    const proxy = await startProxy(cluster.urls[0]!, blocked);
    t.teardown(() => proxy.server.close());
    // with `relay`, no node redirects the client to an address that bypasses the proxy
    const reader = connect(proxy.url, { relay: true });
    t.teardown(() => reader.close());
    const room = `room without ${blocked.join(' and ')}`;
    await writer.publish(room, 0);
    const { numbers } = collect(reader, room);
    await until(`a message in ${room}`, () => numbers.length === 1);
    await reader.publish(room, 1);
    await until('its own message', () => numbers.length === 2);
    t.deepEqual(numbers, [0, 1]);
    const used = new Set(proxy.served);
    t.is(used.has('/v1/subscribe'), !blocked.includes('/v1/subscribe'));
    t.is(used.has('/v1/poll'), blocked.includes('/v1/subscribe'));
  }
});

test.serial('an iterator that nobody reads pauses its subscription, which still misses no message', async (t) => {
  const cluster = await ClientTestCluster.start(1, { history: 10_000, historyBytes: 16 * 1_024 * 1_024 });
  t.teardown(() => cluster.close());
  const client = connect(cluster.urls);
  const app = publisher(cluster.urls);
  t.teardown(() => Promise.all([client.close(), app.close()]));
  const room = client.subscribe('room', { after: 'start' });
  const iterator = room[Symbol.asyncIterator]();
  const other = collect(client, 'other');
  // enough to fill the iterator's queue, so that the subscription pauses
  const count = 5_000;
  const outcomes = await app.publishMany(range(count).map((n) => ({ channel: 'room', data: n })));
  t.true(outcomes.every((outcome) => !('error' in outcome)));
  await app.publish('other', 1);
  await until('the other room', () => other.numbers.length === 1);
  const seen: unknown[] = [];
  for await (const m of iterator) {
    seen.push(m.data);
    if (seen.length === count) break;
  }
  t.deepEqual(seen, range(count));
});

test.serial('a new process continues from the state that the previous one exported', async (t) => {
  const cluster = await ClientTestCluster.start(2);
  t.teardown(() => cluster.close());
  const writer = connect(cluster.urls);
  const first = connect(cluster.urls);
  t.teardown(() => writer.close());
  const before = collect(first, 'room');
  for (const n of range(5)) await writer.publish('room', n);
  await until('five', () => before.numbers.length === 5);
  const state = JSON.parse(JSON.stringify(first.exportState()));
  await first.close();
  for (const n of [5, 6]) await writer.publish('room', n);
  const second = connect(cluster.urls, { state });
  t.teardown(() => second.close());
  const after: unknown[] = [];
  second.subscribe('room').on('message', (m) => after.push(m.data));
  await until('two more', () => after.length >= 2);
  t.deepEqual(after, [5, 6]);
});

test.serial('tokens name the user and the allowed channels, and are renewed when they expire', async (t) => {
  const secret = 'a-secret-of-at-least-thirty-two-bytes!';
  const cluster = await ClientTestCluster.start(1, { tokenSecret: secret, apiKey: 'key-of-the-app' });
  t.teardown(() => cluster.close());
  const key = new TextEncoder().encode(secret);
  const sign = (sub: string, expiresInS: number): Promise<string> =>
    new SignJWT({ channels: { sub: ['room*'], pub: ['room*'] } })
      .setProtectedHeader({ alg: 'HS256' })
      .setSubject(sub)
      .setExpirationTime(Math.floor(Date.now() / 1_000) + expiresInS)
      .sign(key);
  for (const transport of TRANSPORTS) {
    let tokensRequested = 0;
    const getToken = (): Promise<string> => sign('alice', tokensRequested++ === 0 ? -60 : 600);
    const alice = connect(cluster.urls, { getToken, transports: [transport] });
    t.teardown(() => alice.close());
    const own: unknown[] = [];
    alice.on('message', (m) => own.push(m.data));
    const room = alice.subscribe('room1', { after: 'start' });
    await new Promise((resolve) => room.once('subscribed', resolve));
    t.is(tokensRequested, 2, 'the first had expired');
    await alice.publish('room1', transport);
    await t.throwsAsync(alice.publish('other', 1), { code: 'forbidden' });
    const refused = alice.subscribe('secret');
    const error = await new Promise<Error>((resolve) => refused.once('error', resolve));
    t.like(error, { code: 'forbidden' });
    const app = publisher(cluster.urls, { apiKey: 'key-of-the-app' });
    t.teardown(() => app.close());
    await app.publish('@alice', transport);
    await until("the message in the user's own channel", () => own.includes(transport));
  }
  const stranger = connect(cluster.urls, { token: await sign('eve', -60) });
  await until('refused for good', () => stranger.state.state === 'closed');
  t.like(stranger.state, { error: { code: 'unauthorized' } });
  const thief = publisher(cluster.urls, { apiKey: 'wrong' });
  t.teardown(() => thief.close());
  await t.throwsAsync(thief.publish('room1', 1));
});

test.serial('the publisher sends straight to owners, and survives the loss of one', async (t) => {
  const cluster = await ClientTestCluster.start(3);
  t.teardown(() => cluster.close());
  const app = publisher(cluster.urls[0]!);
  t.teardown(() => app.close());
  await until('the table', () => app.ownerOf('room0') !== undefined);
  const channels = range(30).map((i) => `room${i}`);
  for (const channel of channels) {
    t.is(slotOf(channel, SLOTS), cluster.nodes[0]!.core.locate(channel).slot);
    t.is(app.ownerOf(channel), cluster.ownerOf(channel).url);
  }
  const before = cluster.nodes.map((node) => node.stats.publishesWs);
  // these may take a detour while the connections to the owners open
  await app.publishMany(channels.map((channel) => ({ channel, data: 0 })));
  await app.publishMany(channels.flatMap((channel) => range(20).map((n) => ({ channel, data: n + 1 }))));
  cluster.nodes.forEach((node, i) => {
    const owned = channels.filter((channel) => cluster.ownerOf(channel) === node).length;
    t.true(node.stats.publishesWs - before[i]! >= owned * 20, `node ${i} got what it owns`);
  });
  const pending = app.publishMany(channels.flatMap((channel) => range(20).map((n) => ({ channel, data: n + 21 }))));
  await cluster.stop(cluster.nodes[1]!, { drain: false });
  const outcomes = await pending;
  t.deepEqual(
    outcomes.filter((outcome) => 'error' in outcome),
    [],
  );
  const reader = connect(cluster.urls);
  t.teardown(() => reader.close());
  const rooms = channels.map((channel) => collect(reader, channel));
  for (const { numbers } of rooms) {
    await until('all 1 + 20 + 20 messages', () => numbers.length >= 41);
    t.deepEqual(numbers, range(41));
  }
});

test.serial('a message that another client publishes again with the same id is stored only once', async (t) => {
  const cluster = await ClientTestCluster.start(2);
  t.teardown(() => cluster.close());
  const [client, app] = [connect(cluster.urls[0]!), publisher(cluster.urls[1]!)];
  t.teardown(() => Promise.all([client.close(), app.close()]));
  const results = await Promise.all([
    client.publish('room', 0),
    client.publish('room', 1, { id: 'order-1' }),
    client.publish('room', 2),
    client.publish('room', 3, { id: 'order-3' }),
  ]);
  const again = await app.publish('room', 1, { id: 'order-1' });
  t.is(again.position, results[1]!.position);
  await app.publish('room', 4);
  const { messages } = await client.history('room');
  t.deepEqual(
    messages.map((m) => m.data),
    [0, 1, 2, 3, 4],
  );
});

test.serial('invalid arguments are refused before anything is sent', async (t) => {
  const cluster = await ClientTestCluster.start(1);
  t.teardown(() => cluster.close());
  const client = connect(cluster.urls);
  t.teardown(() => client.close());
  await t.throwsAsync(client.publish('', 1), { code: 'bad-channel' });
  await t.throwsAsync(client.publish('a\nb', 1), { code: 'bad-channel' });
  await t.throwsAsync(client.publish('é'.repeat(128), 1), { code: 'bad-channel' }); // 256 bytes
  await t.throwsAsync(client.publish('room', undefined), { code: 'bad-request' });
  await t.throwsAsync(client.publish('room', 'x'.repeat(70_000)), { code: 'too-large' });
  await t.throwsAsync(client.publish('room', 1, { id: '' }), { code: 'bad-id' });
  t.throws(() => client.subscribe(''), { code: 'bad-channel' });
  t.throws(() => connect([]), { code: 'bad-request' });
  t.throws(() => connect('ftp://x'), { code: 'bad-request' });
  t.throws(() => connect('http://x', { transports: ['carrier-pigeon' as 'sse'] }), { code: 'bad-request' });
  t.throws(() => connect('http://x', { transports: 'sse' as never }), { code: 'bad-request' });
});

test.serial('bytes arrive as bytes', async (t) => {
  const cluster = await ClientTestCluster.start(1);
  t.teardown(() => cluster.close());
  const client = connect(cluster.urls);
  t.teardown(() => client.close());
  const bytes = Uint8Array.from([0, 255, 10]);
  const binary = client.subscribe('binary', { after: 'start' });
  await client.publish('binary', bytes);
  for await (const m of binary) {
    t.deepEqual(Uint8Array.from(m.data as Uint8Array), bytes);
    break;
  }
});

/** A proxy that breaks WebSockets, and requests whose path begins with one of `blocked`. `served` lists the other paths. */
async function startProxy(
  target: string,
  blocked: readonly string[],
): Promise<{ url: string; server: Server; served: string[] }> {
  const { hostname, port } = new URL(target);
  const served: string[] = [];
  const server = createServer({ keepAlive: false });
  server.on('upgrade', (_request, socket) => socket.destroy());
  server.on('request', (request, response) => {
    const path = request.url!.split('?', 1)[0]!;
    if (blocked.some((prefix) => path.startsWith(prefix))) {
      response.socket!.destroy();
      return;
    }
    const headers = request.rawHeaders.map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`)).join('');
    const head = `${request.method} ${request.url} HTTP/1.1\r\n${headers.replace(/connection: [^\r]*\r\n/i, '')}Connection: close\r\n\r\n`;
    const socket = response.socket!;
    response.detachSocket(socket);
    served.push(path);
    const upstream = connectSocket(Number(port), hostname);
    upstream.on('error', () => socket.destroy());
    socket.on('error', () => upstream.destroy());
    socket.on('close', () => upstream.destroy());
    upstream.on('close', () => socket.destroy());
    upstream.write(head);
    request.pipe(upstream, { end: false });
    upstream.pipe(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, server, served };
}
