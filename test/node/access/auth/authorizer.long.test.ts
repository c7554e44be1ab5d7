/** An app identifies its clients (`authenticate`), here by the host in their URL, and decides what they may do (`authorize`). */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { type Client, connect, type Subscription, type TransportName } from '../../../../lib/client/index.js';
import {
  type Authenticate,
  type CreateNodeOptions,
  createNode,
  createToken,
  type Node,
} from '../../../../lib/index.js';
import { call, post, TestSocket, TestStream, until } from '../../running.js';

const TRANSPORTS = ['websocket', 'sse', 'poll'] satisfies TransportName[];
const KEY = 'the api key of this test';
const SECRET = 'the token secret of this test';
const asApp = { authorization: `Bearer ${KEY}` };
const HOSTS = { alice: '127.0.0.2', bob: '127.0.0.3', banned: '127.0.0.4', anonymous: '127.0.0.5' };
type Visitor = keyof typeof HOSTS;

const authenticate: Authenticate = async ({ headers }) => {
  const [visitor] = Object.entries(HOSTS).find(([, host]) => headers.host!.startsWith(host)) ?? [];
  if (visitor === 'banned') throw Object.assign(new Error('banned'), { retry: false });
  return visitor === 'anonymous' || visitor === undefined ? null : { user: visitor, info: { name: visitor } };
};

interface Site {
  readonly node: Node;
  readonly port: number;
}

async function start(t: ExecutionContext, options: CreateNodeOptions = {}): Promise<Site> {
  const server = createServer();
  server.listen(0, '0.0.0.0');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const usersMay = options.authorize ? [] : ['publish:*'];
  const node = await createNode({ server, authenticate, anonymous: true, usersMay, apiKey: KEY, ...options });
  t.teardown(async () => {
    await node.close({ drain: false });
    server.close().closeAllConnections();
  });
  return { node, port };
}

const urlFor = ({ port }: Site, visitor: Visitor): string => `http://${HOSTS[visitor]}:${port}/halod`;

/** Connects as `visitor`. The client claims to be Mallory, which the app ignores. */
function visit(t: ExecutionContext, site: Site, visitor: Visitor, transport: TransportName): Client {
  const client = connect(urlFor(site, visitor), { transports: [transport], user: 'mallory' });
  client.on('error', () => {});
  t.teardown(() => client.close());
  return client;
}

interface Received {
  readonly data: unknown[];
  readonly errors: string[];
  readonly isActive: () => boolean;
}

function watch(subscription: Subscription): Received {
  const received = { data: [] as unknown[], errors: [] as string[], isActive: () => isSubscribed };
  let isSubscribed = false;
  subscription.on('subscribed', () => {
    isSubscribed = true;
  });
  subscription.on('message', (m) => received.data.push(m.data));
  subscription.on('error', (error) => received.errors.push((error as Error & { code: string }).code));
  return received;
}

for (const transport of TRANSPORTS) {
  test(`over ${transport}: the sender is the user that the app names, whatever the client claims`, async (t) => {
    const site = await start(t);
    const reader = site.node.subscribe('room');
    const message = once(reader, 'message');
    await once(reader, 'subscribed');
    const alice = visit(t, site, 'alice', transport);
    await alice.publish('room', 'hi');
    t.like((await message)[0], { user: 'alice', data: 'hi' });
  });

  test(`over ${transport}: a user can read and write only what the app allows, and only after its answer`, async (t) => {
    // the app delays its answer about reading the channel `slow` until `isAnswering` is set
    const waiting: (() => void)[] = [];
    let isAnswering = false;
    const members = ['alice'];
    const site = await start(t, {
      authorize: async ({ user }, action, channel) => {
        if (action === 'subscribe' && channel === 'slow' && !isAnswering)
          await new Promise<void>((resolve) => waiting.push(resolve));
        return members.includes(user);
      },
    });
    const alice = visit(t, site, 'alice', transport);
    const bob = visit(t, site, 'bob', transport);
    const refused = watch(bob.subscribe('room'));
    const slow = watch(alice.subscribe('slow'));
    const room = watch(alice.subscribe('room'));
    await until(() => refused.errors.length > 0 && waiting.length > 0, 'the refusal and the question to the app');
    t.deepEqual(refused.errors, ['forbidden']);
    await t.throwsAsync(bob.publish('room', 'spam'), { code: 'forbidden' });
    await site.node.publish('slow', 'too early');
    t.false(slow.isActive());
    isAnswering = true;
    for (const resolve of waiting) resolve();
    await until(() => slow.isActive() && room.isActive(), 'both subscriptions');
    await alice.publish('room', 1);
    await alice.publish('slow', 2);
    await until(() => slow.data.length > 0 && room.data.length > 0, 'both messages');
    t.deepEqual([room.data, slow.data], [[1], [2]]);
  });

  test(`over ${transport}: a client with a token may do only what both the token and the app allow`, async (t) => {
    const members = new Set(['alice']);
    const site = await start(t, { tokenSecret: SECRET, authorize: ({ user }) => members.has(user) });
    const connectWith = (token: string): Client => {
      const client = connect(urlFor(site, 'anonymous'), { transports: [transport], token });
      client.on('error', () => {});
      t.teardown(() => client.close());
      return client;
    };
    const alice = connectWith(await createToken({ user: 'alice', secret: SECRET, channels: ['room'] }));
    const eve = connectWith(await createToken({ user: 'eve', secret: SECRET }));
    const reads = { room: watch(alice.subscribe('room')), other: watch(alice.subscribe('other')) };
    const ofEve = watch(eve.subscribe('room'));
    await until(() => reads.room.isActive() && reads.other.errors.length > 0, 'the subscription and the refusal');
    await until(() => ofEve.errors.length > 0, 'the refusal of Eve');
    await t.throwsAsync(eve.publish('room', 'forged'), { code: 'forbidden' });
    await alice.publish('room', 'hi');
    members.delete('alice');
    await site.node.refresh('alice');
    await until(() => reads.room.errors.length > 0, 'the end of the subscription');
    await t.throwsAsync(alice.publish('room', 'again'), { code: 'forbidden' });
    t.deepEqual([reads.room.data, ofEve.data], [['hi'], []]);
  });

  test(`over ${transport}: a token that only the app understands reaches the app as a header`, async (t) => {
    const site = await start(t, {
      authenticate: ({ headers }) => ({ user: headers.authorization === 'Bearer a1b2' ? 'carol' : 'stranger' }),
    });
    const client = connect(urlFor(site, 'anonymous'), { transports: [transport], token: 'a1b2' });
    t.teardown(() => client.close());
    const reader = site.node.subscribe('room');
    const message = once(reader, 'message');
    await once(reader, 'subscribed');
    await client.publish('room', 'hi');
    t.is((await message)[0].user, 'carol');
  });

  test(`over ${transport}: a refresh ends subscriptions that the app no longer allows, on every node`, async (t) => {
    const rooms = new Set(['a', 'b']);
    const authorize = (_who: unknown, _action: string, channel: string): boolean => rooms.has(channel);
    const first = await start(t, { authorize });
    const second = await start(t, { authorize, seeds: [`127.0.0.1:${first.port}`] });
    const clients = [first, second].map((site) => visit(t, site, 'alice', transport));
    const reads = clients.map((client) => ({ a: watch(client.subscribe('a')), b: watch(client.subscribe('b')) }));
    await until(() => reads.every(({ a, b }) => a.isActive() && b.isActive()), 'all subscriptions');
    rooms.delete('a');
    t.deepEqual((await post(first.node, '/v1/refresh', { user: 'alice' }, asApp)).body, { nodes: 2, missing: 0 });
    await until(() => reads.every(({ a }) => a.errors.length > 0), 'the end of both subscriptions');
    await first.node.publish('a', 'secret');
    await first.node.publish('b', 'public');
    await until(() => reads.every(({ b }) => b.data.length > 0), 'the other message');
    for (const { a, b } of reads) t.deepEqual([a.errors, a.data, b.errors], [['forbidden'], [], []]);
    rooms.add('a');
    const again = watch(clients[0]!.subscribe('a'));
    await until(again.isActive, 'the new subscription');
  });

  test(`over ${transport}: a kick ends a subscription immediately, and a new one needs the app's permission`, async (t) => {
    const members = new Set(['alice', 'bob']);
    const site = await start(t, { authorize: ({ user }) => members.has(user) });
    const bob = visit(t, site, 'bob', transport);
    const room = watch(bob.subscribe('room'));
    await until(room.isActive, 'the subscription');
    members.delete('bob');
    await site.node.kick('bob', 'room');
    await site.node.publish('room', 'secret');
    await until(() => room.errors.length > 0, 'the end of the subscription');
    const refused = watch(bob.subscribe('room'));
    await until(() => refused.errors.length > 0, 'the refusal');
    t.deepEqual([room.data, refused.data], [[], []]);
    members.add('bob');
    const again = watch(bob.subscribe('room'));
    await until(again.isActive, 'the new subscription');
  });

  test(`over ${transport}: a client that the app refuses is closed`, async (t) => {
    const site = await start(t);
    const banned = visit(t, site, 'banned', transport);
    await until(() => banned.state.state === 'closed', 'the client to close');
    t.regex(banned.state.reason, /refused by the application/);
  });
}

test("without `authorize`, anonymous clients can neither publish nor read a user's own channel", async (t) => {
  const site = await start(t);
  const anonymous = visit(t, site, 'anonymous', 'websocket');
  const room = watch(anonymous.subscribe('room'));
  const own = watch(anonymous.subscribe('@alice'));
  await until(() => room.isActive() && own.errors.length > 0, 'the subscription and the refusal');
  await t.throwsAsync(anonymous.publish('room', 'spam'), { code: 'forbidden' });
});

test("an anonymous client cannot block an app's message by using its id first", async (t) => {
  const site = await start(t, { authorize: () => true });
  const anonymous = { url: urlFor(site, 'anonymous') };
  // a retry is recognized by either of these
  const keys = [{ id: 'order-17' }, { publisher: 'publisher1', seq: 1 }];
  for (const key of keys) {
    t.is((await post(anonymous, '/v1/publish', { channel: 'room', data: 'forged', ...key })).status, 200);
    const message = { channel: 'room', data: 'real', ...key };
    // the second publish is a retry, which must not be stored
    for (let i = 0; i < 2; i++) t.is((await post(anonymous, '/v1/publish', message, asApp)).status, 200);
  }
  const { messages } = (await call(anonymous, '/v1/history/room')).body;
  t.deepEqual(
    messages.map(({ data }: { data: string }) => data),
    ['forged', 'real', 'forged', 'real'],
  );
  t.true(messages.every((message: object) => !('user' in message)));
});

test('frames that arrive while the app is deciding are handled afterwards, in order', async (t) => {
  const asked: string[] = [];
  let answer = (): void => {};
  const site = await start(t, {
    authorize: async (_who, action, channel) => {
      asked.push(`${action} ${channel}`);
      if (asked.length === 1) await new Promise<void>((resolve) => (answer = resolve));
      return true;
    },
  });
  const socket = new TestSocket(t, `${urlFor(site, 'alice')}/v1/ws?channel=a`);
  await until(() => asked.length === 1, 'the question');
  await until(() => socket.ws.readyState === socket.ws.OPEN, 'the WebSocket');
  for (const data of [1, 2, 3]) {
    socket.ws.send(JSON.stringify({ type: 'publish', ref: data, messages: [{ channel: 'a', data }] }));
  }
  answer();
  await until(() => socket.received.filter(({ type }) => type === 'message').length === 3, 'the messages');
  t.deepEqual(
    socket.received.flatMap((m) => (m.type === 'message' ? [m.data] : [])),
    [1, 2, 3],
  );
  // one question for all three publishes
  t.deepEqual(asked, ['subscribe a', 'publish a']);
});

test('presence includes the info that the app gives for a user', async (t) => {
  const site = await start(t);
  const room = watch(visit(t, site, 'alice', 'sse').subscribe('room'));
  await until(room.isActive, 'the subscription');
  t.deepEqual((await site.node.presence('room')).members, [{ user: 'alice', info: { name: 'alice' }, states: [] }]);
});

test('a page of another site cannot use the cookies of a visitor', async (t) => {
  const site = await start(t);
  const statusWith = (headers: Record<string, string>) =>
    call({ url: urlFor(site, 'alice') }, '/v1/history/room', { headers }).then(({ status }) => status);
  t.is(await statusWith({ origin: 'https://evil.example' }), 403);
  t.is(await statusWith({ origin: `http://${HOSTS.alice}:${site.port}` }), 200);
  t.is(await statusWith({ origin: 'https://chat.example', 'x-forwarded-host': 'chat.example' }), 200, 'behind a proxy');
  const socket = new TestSocket(t, `${urlFor(site, 'alice')}/v1/ws`, [], {
    headers: { origin: 'https://evil.example' },
  });
  await until(() => socket.failure !== undefined, 'the refusal');
  t.regex(socket.failure!, /403/);
});

test('calls that only apps may make need the API key', async (t) => {
  const site = await start(t);
  const alice = { url: urlFor(site, 'alice') };
  for (const path of ['/v1/drain', '/v1/kick', '/v1/refresh']) t.is((await post(alice, path, {})).status, 401);
  t.is((await post(alice, '/v1/refresh', { user: 'bob' }, asApp)).status, 200);
  const asBob = await post(alice, '/v1/publish', { channel: 'a', data: 1, as: 'bob' });
  t.is(asBob.status, 403);
});

test('a client tries again if `authorize` fails', async (t) => {
  let questions = 0;
  const site = await start(t, {
    authorize: () => {
      if (++questions < 3) throw new Error('the database is away');
      return true;
    },
  });
  const warnings: string[] = [];
  site.node.on('warning', (text) => warnings.push(text));
  const alice = visit(t, site, 'alice', 'websocket');
  await alice.publish('room', 'hi');
  t.is(questions, 3);
  t.regex(warnings[0]!, /the database is away/);
});

test('a refresh also affects a client that is still connecting', async (t) => {
  let isMember = true;
  let asked = 0;
  const site = await start(t, {
    authorize: async () => {
      const answer = isMember;
      // the app withdraws its permission before the node has the answer
      if (++asked === 1) {
        isMember = false;
        await site.node.refresh('alice');
      }
      return answer;
    },
  });
  const stream = await TestStream.open(t, `${urlFor(site, 'alice')}/v1/subscribe?channel=room`);
  t.is(stream.response.status, 403);
});

test('a client is told to try again if an async middleware fails', async (t) => {
  const use = async () => {
    throw new Error('a cookie that cannot be read');
  };
  const { node } = await start(t, { use });
  t.is((await call(node, '/v1/user')).status, 503);
});

test('an app that returns a name instead of `{ user }`, or passes itself as the server, gets an error that explains the mistake', async (t) => {
  const { node, port } = await start(t, { authenticate: (() => 'alice') as unknown as Authenticate });
  const warning = once(node, 'warning');
  await fetch(`http://127.0.0.1:${port}/halod/v1/user`);
  t.regex(String(await warning), /must return \{ user \}/);
  const app = Object.assign(() => undefined, { on: () => undefined }) as never;
  await t.throwsAsync(createNode({ server: app }), { message: /must be an http.Server/ });
});
