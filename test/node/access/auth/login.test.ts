/** `reauthenticate` closes the connections whose session has ended, and no others. */
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { json } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../../lib/client/index.js';
import type { CreateNodeOptions, Node } from '../../../../lib/index.js';
import { PROTOCOLS } from '../../entrances/pipeline/visitors.js';
import { call, post, startCluster, startNode, TestSocket, until } from '../../running.js';

const TRANSPORTS = ['websocket', 'sse', 'poll'] as const;

/** An app with two sessions of alice. Like express-session, its middleware skips a request that it has seen. */
function appWithSessions() {
  const app = {
    sessions: new Map([
      ['laptop', 'alice'],
      ['phone', 'alice'],
    ]),
    /** Runs after the session was read, and before the node gets the answer. */
    beforeAnswer: (): unknown => undefined,
    options: {
      relay: true,
      centrifugo: true,
      anonymous: true,
      use(request, _, next) {
        request.session ??= { user: app.sessions.get(request.headers.authorization?.replace('Bearer ', '')) };
        next();
      },
      async authenticate({ session }) {
        await app.beforeAnswer();
        return session.user ? { user: session.user } : null;
      },
      authorize: ({ user }) => user !== '',
    } as CreateNodeOptions,
  };
  return app;
}

async function openPage(t: ExecutionContext, node: Node, transport: (typeof TRANSPORTS)[number], session: string) {
  const page = { session, states: [] as string[], received: [] as unknown[] };
  // like a browser's cookies, the header may change between two requests
  const headers = {
    get authorization() {
      return `Bearer ${page.session}`;
    },
  };
  const client = connect(node.url, { transports: [transport], headers }).on('error', () => undefined);
  t.teardown(() => client.close());
  const polls = node.stats.polls;
  const room = client.subscribe('room').on('message', ({ data }) => page.received.push(data));
  await new Promise((resolve) => room.on('error', () => undefined).on('subscribed', resolve));
  await node.publish('room', 'before');
  await until(() => page.received.length > 0 && (transport !== 'poll' || node.stats.polls > polls), 'the page');
  client.on('state', ({ state }) => page.states.push(state));
  return Object.assign(page, { client });
}

for (const [name, enter] of Object.entries(PROTOCOLS))
  test(`over ${name}, a logout at another node stops one device and not the other`, async (t) => {
    const app = appWithSessions();
    const [first, second] = (await startCluster(t, 2, { slots: 16, ...app.options })) as [Node, Node];
    const [laptop, phone] = [await enter(t, first, { token: 'laptop' }), await enter(t, second, { token: 'phone' })];
    t.deepEqual([await laptop.read('room'), await phone.read('room')], [true, true]);

    app.sessions.delete('laptop');
    t.deepEqual(await second.reauthenticate('alice'), { nodes: 2, missing: 0 });
    await first.publish('room', 'secret');

    await until(() => laptop.wasStopped() && phone.received().length > 0, 'the end and the message');
    t.deepEqual([laptop.received(), phone.received(), phone.wasStopped()], [[], ['secret'], false]);
  });

for (const transport of TRANSPORTS) {
  test(`over ${transport}, the page that has logged out closes, and the other notices nothing`, async (t) => {
    const app = appWithSessions();
    const node = await startNode(t, app.options);
    const phone = await openPage(t, node, transport, 'phone');
    const laptop = await openPage(t, node, transport, 'laptop');

    app.sessions.delete('laptop');
    await node.reauthenticate('alice');
    await node.publish('room', 'after');

    await until(() => laptop.client.state.state === 'closed' && phone.received.includes('after'), 'both pages');
    t.like(laptop.client.state, {
      error: {
        code: 'unauthorized',
        message: 'a login is required, and the token identifies no user; a visitor must send no token',
      },
    });
    t.deepEqual([laptop.received, phone.states], [['before'], []]);
  });

  test(`over ${transport}, a page goes on with a renewed cookie, but not with another user's`, async (t) => {
    const app = appWithSessions();
    const node = await startNode(t, app.options);
    const phone = await openPage(t, node, transport, 'phone');
    const laptop = await openPage(t, node, transport, 'laptop');

    app.sessions = new Map([
      ['renewed', 'alice'],
      ['other', 'bob'],
    ]);
    [phone.session, laptop.session] = ['renewed', 'other'];
    await node.reauthenticate('alice');
    await node.publish('room', 'after');

    await until(() => laptop.client.state.state === 'closed' && phone.received.includes('after'), 'both pages');
    t.deepEqual([laptop.received, phone.received], [['before'], ['before', 'before', 'after']]);
  });

  test(`over ${transport}, a page gets nothing while the app cannot confirm it, and then catches up`, async (t) => {
    const app = appWithSessions();
    const node = (await startNode(t, app.options)).on('warning', () => undefined);
    const phone = await openPage(t, node, transport, 'phone');

    app.beforeAnswer = () => Promise.reject(Object.assign(new Error('down'), { code: 'ECONNREFUSED' }));
    await node.reauthenticate('alice');
    await node.publish('room', 'after');
    await until(() => /could not decide/.test(phone.client.state.reason), 'a new attempt');
    t.deepEqual(phone.received, ['before']);

    app.beforeAnswer = () => undefined;
    await until(() => phone.received.includes('after'), 'the missed message');
  });
}

for (const hook of ['authenticate', 'subscriptions'])
  test(`a client that logs out while its ${hook} is answering does not get in`, async (t) => {
    const app = appWithSessions();
    const logOut = async () => app.sessions.delete('laptop') && node.reauthenticate('alice');
    if (hook === 'authenticate') app.beforeAnswer = logOut;
    const node: Node = await startNode(t, { ...app.options, subscriptions: () => logOut().then(() => []) } as object);
    const socket = new TestSocket(t, `${node.url}/v1/ws`, [], { headers: { authorization: 'Bearer laptop' } });
    await socket.waitForClose();
    t.deepEqual(socket.of('connected'), []);
  });

test('an app that reports an expired session as a logout while it is being asked does not wait for itself', async (t) => {
  const app = appWithSessions();
  const node = await startNode(t, app.options);
  const phone = await openPage(t, node, 'websocket', 'phone');
  const results: unknown[] = [];
  app.beforeAnswer = async () => app.sessions.delete('phone') && results.push(await node.reauthenticate('alice'));

  await node.reauthenticate('alice');

  t.deepEqual(results, [{ nodes: 1, missing: 0 }]);
  await until(() => phone.client.state.state === 'closed', 'the end of the page');
});

for (const path of ['/v1/history/room', '/v1/poll?channel=room&after=start', '/v1/history?match=room&after=start'])
  test(`${path} is refused if its session ends while it is being answered, and not if another does`, async (t) => {
    const app = appWithSessions();
    const authorize = async () => {
      app.sessions.delete('laptop');
      await node.reauthenticate('alice');
      await node.publish('room', 'secret');
      return true;
    };
    const node: Node = await startNode(t, { ...app.options, authorize } as object);
    const read = (session: string) => call(node, path, { headers: { authorization: `Bearer ${session}` } });
    t.is((await read('laptop')).status, 401);
    await node.refresh('alice');
    t.is((await read('phone')).status, 200);
  });

test('a logout closes the sockets of that session', async (t) => {
  const service = createServer((socket) => socket.on('error', () => undefined).pipe(socket)).listen(0, '127.0.0.1');
  t.teardown(() => void service.close());
  await once(service, 'listening');
  const app = appWithSessions();
  const node = await startNode(t, {
    ...app.options,
    sockets: [`db=127.0.0.1:${(service.address() as AddressInfo).port}`],
  });
  const open = (session: string) =>
    new TestSocket(t, `${node.url}/v1/socket/db`, [], { headers: { authorization: `Bearer ${session}` } }).opened();
  const [laptop, phone] = [await open('laptop'), await open('phone')];

  app.sessions.delete('laptop');
  await node.reauthenticate('alice');

  t.is((await laptop.waitForClose()).code, 4401);
  phone.send({ type: 'pong' });
  await phone.waitFor('pong');
});

test('with an auth URL, a logout over HTTP also ends the cached answer about that session', async (t) => {
  const sessions = new Set(['laptop', 'phone']);
  const app = createHttpServer(async (request, response) => {
    await json(request);
    response.end(sessions.has(request.headers.cookie ?? '') ? '{"user":"alice"}' : '{}');
  }).listen(0, '127.0.0.1');
  t.teardown(() => app.close().closeAllConnections());
  await once(app, 'listening');
  const apiKey = 'the key of this test';
  const authUrl = `http://127.0.0.1:${(app.address() as AddressInfo).port}`;
  const node = await startNode(t, { authUrl, apiKey, anonymous: false });
  const open = (cookie: string) => new TestSocket(t, `${node.url}/v1/ws?channel=room`, [], { headers: { cookie } });
  const [laptop, phone] = [open('laptop'), open('phone')];
  await Promise.all([laptop.waitFor('subscribed', 2), phone.waitFor('subscribed', 2)]);

  sessions.delete('laptop');
  const answer = await post(node, '/v1/reauthenticate', { user: 'alice' }, { authorization: `Bearer ${apiKey}` });

  t.deepEqual(answer.body, { nodes: 1, missing: 0 });
  t.is((await call(node, '/v1/history/room', { headers: { cookie: 'laptop' } })).status, 401);
  t.is((await laptop.waitForClose()).code, 4401);
  await node.publish('room', 1);
  await phone.waitFor('message');
});
