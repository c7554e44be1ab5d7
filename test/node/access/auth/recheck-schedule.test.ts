/** Access follows the app: after a `refresh`, and by itself every `recheckEvery`. An outage of the app takes nothing away. */
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../../lib/client/index.js';
import { completeOptions } from '../../../../lib/config/complete.js';
import { ALL_GRANTS } from '../../../../lib/core/delivery/grants.js';
import type { CreateNodeOptions, HalodError, Node } from '../../../../lib/index.js';
import { type HookCalls, WINDOW } from '../../../../lib/node/access/auth/hook-calls.js';
import { RecheckSchedule } from '../../../../lib/node/access/auth/recheck-schedule.js';
import { PROTOCOLS } from '../../entrances/pipeline/visitors.js';
import { startCluster, startNode, TestSocket, until } from '../../running.js';

const OFTEN = { recheckEvery: '100ms' };

/** An app whose hooks ask a database. `allowed` has channels, patterns and sockets. */
function appWithDatabase() {
  const query = async <T>(read: () => T): Promise<T> => {
    await sleep(10);
    if (!app.isDown) return read();
    app.failures++;
    throw Object.assign(new Error('the database is down'), { retry: true });
  };
  const app = {
    isDown: false,
    failures: 0,
    sessions: new Map([['laptop', 'alice']]),
    role: 'member',
    allowed: new Set(['room', 'db']),
    chosen: ['team'],
    subscriptions: () => query(() => app.chosen),
    options: {
      relay: true,
      centrifugo: true,
      anonymous: false,
      authenticate: ({ headers }) =>
        query(() => {
          const user = app.sessions.get(headers.authorization?.replace('Bearer ', '') ?? '');
          return user ? { user, info: { role: app.role } } : null;
        }),
      authorize: ({ info }, _action, channel) =>
        query(() => (info as { role: string }).role === 'member' && app.allowed.has(channel)),
    } as CreateNodeOptions,
  };
  return app;
}

async function startQuietNode(t: ExecutionContext, options: CreateNodeOptions): Promise<Node> {
  return (await startNode(t, options)).on('warning', () => undefined);
}

function openPage(t: ExecutionContext, node: Node, transport: 'websocket' | 'sse' | 'poll' = 'websocket') {
  const page = { session: 'laptop', received: [] as unknown[], errors: [] as string[] };
  // like a browser's cookies, the header may change between two requests
  const headers = {
    get authorization() {
      return `Bearer ${page.session}`;
    },
  };
  const client = connect(node.url, { transports: [transport], headers });
  t.teardown(() => client.close());
  const receive = ({ data }: { data: unknown }): number => page.received.push(data);
  client.on('error', (error) => page.errors.push((error as HalodError).code));
  return Object.assign(page, { client, receive });
}

async function openSocket(t: ExecutionContext, options: CreateNodeOptions) {
  const service = createServer((socket) => socket.on('error', () => undefined).pipe(socket)).listen(0, '127.0.0.1');
  t.teardown(() => void service.close());
  await once(service, 'listening');
  const sockets = [`db=127.0.0.1:${(service.address() as AddressInfo).port}`];
  const node = await startQuietNode(t, { ...options, sockets });
  const headers = { authorization: 'Bearer laptop' };
  return { node, socket: await new TestSocket(t, `${node.url}/v1/socket/db`, [], { headers }).opened() };
}

for (const [name, enter] of Object.entries(PROTOCOLS)) {
  test(`over ${name}, what a refresh at another node has taken away is gone when it resolves`, async (t) => {
    const app = appWithDatabase();
    const [first, second] = (await startCluster(t, 2, { slots: 16, ...app.options })) as [Node, Node];
    const visitor = await enter(t, first, { token: 'laptop' });
    t.deepEqual([await visitor.publish('room', 'own'), await visitor.read('room')], [true, true]);

    app.allowed.clear();
    t.deepEqual(await second.refresh('alice'), { nodes: 2, missing: 0 });
    await first.publish('room', 'secret');

    await until(() => visitor.wasStopped(), 'the end');
    t.deepEqual([visitor.received(), await visitor.publish('room', 'own')], [[], false]);
  });

  // each poll asks the app anyway
  if (name.includes('long-poll')) continue;

  for (const lost of ['sessions', 'allowed'] as const)
    test(`over ${name}, a recheck notices that the app's ${lost} have changed`, async (t) => {
      const app = appWithDatabase();
      const visitor = await enter(t, await startNode(t, { ...app.options, ...OFTEN }), { token: 'laptop' });
      t.true(await visitor.read('room'));
      app[lost].clear();
      await until(() => visitor.wasStopped(), 'the end');
    });

  for (const kind of ['refresh', 'recheck'])
    test(`over ${name}, an outage during a ${kind} takes nothing away, and the app is asked again`, async (t) => {
      const app = appWithDatabase();
      const node = await startQuietNode(t, { ...app.options, ...(kind === 'recheck' && OFTEN) });
      const visitor = await enter(t, node, { token: 'laptop' });
      t.true(await visitor.read('room'));
      await node.publish('room', 'before');
      await until(() => visitor.received().length === 1, 'the first message');

      app.isDown = true;
      let isConfirmed = false;
      const refreshed = kind === 'refresh' && node.refresh('alice').finally(() => (isConfirmed = true));
      await until(() => app.failures >= 2, 'two failures');
      await node.publish('room', 'during');
      await until(() => visitor.received().length === 2, 'the second message');
      t.deepEqual([visitor.wasStopped(), isConfirmed], [false, false]);

      app.allowed.clear();
      app.isDown = false;
      if (refreshed) t.deepEqual(await refreshed, { nodes: 1, missing: 0 });
      await until(() => visitor.wasStopped(), 'the end');
    });
}

for (const transport of ['websocket', 'sse', 'poll'] as const)
  test(`over ${transport}, a client whose first read is being authorized during a refresh is refused`, async (t) => {
    const allowed = new Set(['a', 'b']);
    const authorize = async (_who: unknown, _action: unknown, channel: string): Promise<boolean> => {
      const isAllowed = allowed.has(channel);
      if (channel !== 'b' || !isAllowed) return isAllowed;
      await sleep(10);
      allowed.clear();
      await node.refresh('alice');
      await node.publishToMany(['a', 'b'], 'secret');
      return true;
    };
    const node: Node = await startQuietNode(t, { ...appWithDatabase().options, authorize });
    const page = openPage(t, node, transport);
    for (const channel of allowed) page.client.subscribe(channel, { after: 'start' }).on('message', page.receive);
    await until(() => page.errors.length === 2, 'both refusals');
    t.deepEqual([page.errors, page.received], [['forbidden', 'forbidden'], []]);
  });

for (const transport of ['websocket', 'sse'] as const) {
  test(`over ${transport}, a page whose cookie was renewed goes on after a recheck, until it logs out`, async (t) => {
    const app = appWithDatabase();
    const node = await startNode(t, { ...app.options, ...OFTEN });
    const page = openPage(t, node, transport);
    page.client.subscribe('room').on('message', page.receive);
    await page.client.ready();

    app.sessions = new Map([['renewed', 'alice']]);
    page.session = 'renewed';
    await new Promise((resolve) => page.client.once('state', resolve));
    await node.publish('room', 'after');
    await until(() => page.received.length > 0, 'the message');

    app.sessions.clear();
    await until(() => page.client.state.state === 'closed', 'the end');
    t.like(page.client.state, { error: { code: 'unauthorized' } });
  });

  test(`over ${transport}, authorize gets the info that a recheck has found`, async (t) => {
    const app = appWithDatabase();
    const page = openPage(t, await startNode(t, { ...app.options, ...OFTEN }), transport);
    const room = page.client.subscribe('room');
    await page.client.ready();
    app.role = 'guest';
    await until(() => room.closed, 'the end of the subscription');
    t.deepEqual([page.errors, page.client.state.state], [['forbidden'], 'connected']);
  });

  for (const kind of ['refresh', 'recheck'])
    test(`over ${transport}, chosen channels outlast an outage during a ${kind}, and then follow the app`, async (t) => {
      const app = appWithDatabase();
      const { options, subscriptions } = app;
      const node = await startQuietNode(t, { ...options, subscriptions, ...(kind === 'recheck' && OFTEN) });
      const page = openPage(t, node, transport);
      const subscribed: string[] = [];
      page.client.on('message', page.receive).on('subscribed', ({ channel }) => subscribed.push(channel));
      await until(() => subscribed.includes('team'), 'the chosen channel');

      [app.isDown, app.chosen] = [true, ['other']];
      const refreshed = kind === 'refresh' && node.refresh('alice');
      await until(() => app.failures >= 2, 'two failures');
      await node.publish('team', 'during');
      await until(() => page.received.length > 0, 'the message');

      app.isDown = false;
      await refreshed;
      await until(() => subscribed.includes('other'), 'the new channel');
      t.deepEqual([page.client.chosenChannels, page.errors], [['other'], []]);
    });
}

test('a client may publish through an outage, until a recheck gets a denial', async (t) => {
  const app = appWithDatabase();
  const node = await startQuietNode(t, { ...app.options, ...OFTEN });
  const visitor = await PROTOCOLS['halod.v1.json']!(t, node, { token: 'laptop' });
  t.true(await visitor.publish('room', 1));
  app.isDown = true;
  await until(() => app.failures >= 2, 'a recheck');
  t.true(await visitor.publish('room', 2));
  app.allowed.clear();
  app.isDown = false;
  while (await visitor.publish('room', 3)) await sleep(10);
});

test('a recheck takes a single channel out of a pattern', async (t) => {
  const app = appWithDatabase();
  app.allowed = new Set(['r*', 'r1', 'r2']);
  const node = await startNode(t, { ...app.options, ...OFTEN });
  const page = openPage(t, node);
  page.client.subscribe({ match: 'r*' }).on('message', page.receive);
  await page.client.ready();
  const getsFirstChannel = async (): Promise<boolean> => {
    for (const channel of ['r1', 'r2']) await node.publish(channel, channel);
    await until(() => page.received.includes('r2'), 'the second channel');
    return page.received.splice(0).includes('r1');
  };
  t.true(await getsFirstChannel());
  app.allowed.delete('r1');
  while (await getsFirstChannel());
});

for (const transport of ['websocket', 'poll'] as const)
  for (const scope of ['all', 'some'])
    test(`over ${transport}, a pattern that allows ${scope} channels yields a channel again after a kick and a refresh`, async (t) => {
      const authorize: CreateNodeOptions['authorize'] = (_who, _action, _channel, pattern) => {
        if (scope === 'all') pattern?.allowAll();
        return true;
      };
      const node = await startQuietNode(t, { ...appWithDatabase().options, authorize });
      const page = openPage(t, node, transport);
      page.client.subscribe({ match: 'r*' }).on('message', page.receive);
      await page.client.ready();
      const channelsAfter = async (...calls: ('kick' | 'refresh')[]): Promise<unknown[]> => {
        for (const call of calls) await node[call]('alice', 'r1');
        for (const channel of ['r1', 'r2']) await node.publish(channel, channel);
        await until(() => page.received.includes('r2'), 'the second channel');
        return page.received.splice(0).sort();
      };
      t.deepEqual(await channelsAfter('kick'), ['r2']);
      t.deepEqual(await channelsAfter('refresh'), ['r1', 'r2']);
      t.deepEqual(await channelsAfter('refresh', 'kick'), ['r2']);
      t.deepEqual(await channelsAfter('kick', 'refresh'), ['r1', 'r2']);
      const [kick, refresh] = ['kick', 'refresh'].map((kind) => node.core.revocations.all.find((e) => e.kind === kind));
      t.true(refresh!.expiresAt >= kick!.expiresAt, 'the kick does not outlast the refresh');
    });

test('a socket is closed when a refresh resolves', async (t) => {
  const app = appWithDatabase();
  const { node, socket } = await openSocket(t, app.options);
  app.allowed.clear();
  await node.refresh('alice');
  t.is(node.stats.tunnels, 0);
  t.is((await socket.waitForClose()).code, 4403);
});

for (const [change, code] of [
  ['session', 4401],
  ['permission', 4403],
  ['role', 4403],
] as const)
  test(`a socket outlasts an outage, and a recheck closes it once its ${change} is gone`, async (t) => {
    const app = appWithDatabase();
    const { socket } = await openSocket(t, { ...app.options, ...OFTEN });
    app.isDown = true;
    await until(() => app.failures >= 3, 'a recheck');
    socket.send({ type: 'pong' });
    await socket.waitFor('pong');
    app.isDown = false;
    if (change === 'role') app.role = 'guest';
    else app[change === 'session' ? 'sessions' : 'allowed'].clear();
    t.is((await socket.waitForClose()).code, code);
  });

test('a recheck asks the auth URL', async (t) => {
  let isMember = true;
  const app = createHttpServer(async (request, response) => {
    const { action } = (await json(request)) as { action: string };
    response.writeHead(action === 'connect' || isMember ? 200 : 403).end('{"user":"alice"}');
  }).listen(0, '127.0.0.1');
  t.teardown(() => app.close().closeAllConnections());
  await once(app, 'listening');
  const authUrl = `http://127.0.0.1:${(app.address() as AddressInfo).port}`;
  const node = await startNode(t, { authUrl, apiKey: 'the key of this test', anonymous: false, ...OFTEN });
  const socket = new TestSocket(t, `${node.url}/v1/ws?channel=room`);
  await socket.waitFor('subscribed', 2);
  isMember = false;
  await socket.waitFor('error');
  t.like(socket.of('error')[0], { channel: 'room', error: { code: 'forbidden' } });
});

test('rechecks wait at the limit on concurrent calls to the app', async (t) => {
  let hangs = false;
  const authorize = (): boolean | Promise<boolean> => !hangs || new Promise(() => undefined);
  const node = await startQuietNode(t, { ...appWithDatabase().options, authorize, ...OFTEN });
  const clients = [openPage(t, node).client, openPage(t, node).client];
  for (const client of clients) for (let i = 0; i < WINDOW.callsMin; i++) client.subscribe(`room:${i}`);
  await Promise.all(clients.map((client) => client.ready()));
  hangs = true;
  const { line } = (node as unknown as { context: { hookCalls: HookCalls } }).context.hookCalls;
  await t.notThrowsAsync(until(() => line.size > 0, 'a waiting call'));
});

test('a round is spread over its turns, and leaves out clients about which no app decides', async (t) => {
  const rechecks = new RecheckSchedule(200, { run: (ask) => ask() });
  const order: string[] = [];
  const add = (user: string, grants = { ...ALL_GRANTS, login: { refusal: null } } as typeof ALL_GRANTS): void => {
    const client = { user, isGone: () => false, recheck: async () => void order.push(user) };
    rechecks.add(client, grants);
    t.teardown(() => rechecks.delete(client));
  };
  add('token', ALL_GRANTS);
  for (const user of 'abcdefgh') add(user);
  await until(() => order.length >= 8, 'a round');
  t.is(order.slice(0, 8).join(''), 'dhcgbfae');
});

test('recheckEvery is a duration or false', (t) => {
  const read = (recheckEvery?: string | false) => completeOptions(recheckEvery === undefined ? {} : { recheckEvery });
  const values = [read(), read('5m'), read(false), read('false')].map(({ recheckEveryMs }) => recheckEveryMs);
  t.deepEqual(values, [900_000, 300_000, false, false]);
  t.throws(() => read('0'), { message: 'recheckEvery: "0" is not a time from 100ms to 7d, or false for never' });
});
