/** The option `subscriptions`: the app chooses the channels of its users. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect as connectTcp, createServer as createTcpServer, type Socket } from 'node:net';
import { pipeline, Transform } from 'node:stream';
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { Centrifuge } from 'centrifuge';
import { Centrifuge as ProtobufCentrifuge } from 'centrifuge/build/protobuf';
import { WebSocket } from 'ws';
import { type ClientOptions, connect, type HalodError } from '../../../../lib/client/index.js';
import type { CreateNodeOptions } from '../../../../lib/node/create-node.js';
import type { Node } from '../../../../lib/node/node.js';
import { call, post, startCluster, startNode, TestSocket, TestStream, until } from '../../running.js';

/** An app in which every client is bob. He connects to `node`, and the app calls `other`. */
async function startApp(t: ExecutionContext, count: number, options: CreateNodeOptions = {}) {
  const database = { rooms: ['a'], onQuery: (): unknown => undefined };
  const subscriptions = async (): Promise<string[]> => {
    const { rooms } = database;
    await database.onQuery();
    return rooms;
  };
  const all: CreateNodeOptions = {
    slots: 64,
    relay: true,
    authenticate: () => ({ user: 'bob' }),
    subscriptions,
    ...options,
  };
  const nodes = await startCluster(t, count, all);
  const warnings: string[] = [];
  for (const node of nodes) node.on('warning', (text) => warnings.push(text));
  const other = nodes.at(-1)!;
  const choose = (...rooms: string[]) => {
    database.rooms = rooms;
    return other.refresh('bob');
  };
  /** The first letter of each text is its channel. */
  const say = async (...texts: string[]): Promise<void> => {
    for (const text of texts) await other.publish(text[0]!, text);
  };
  /** The channels that the console lists among bob's refusals. */
  const refused = async (): Promise<string[]> => (await other.userInfo('bob')).refusals.map(({ channel }) => channel);
  return { node: nodes[0]!, other, database, warnings, choose, say, refused };
}

/** Forwards connections to a node. `cut` breaks them, and new ones wait until its result is called. */
async function startNetwork(t: ExecutionContext, first: Node) {
  let route = Promise.resolve({ node: first, delayMs: 0 });
  const sockets = new Set<Socket>();
  const server = createTcpServer(async (socket) => {
    sockets.add(socket.on('error', () => undefined));
    const { node, delayMs } = await route;
    const { hostname, port } = new URL(node.url);
    const delay = new Transform({ transform: (chunk, _, done) => void setTimeout(done, delayMs, null, chunk) });
    pipeline(socket, delay, connectTcp(Number(port), hostname), socket, () => undefined);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const cut = () => {
    for (const socket of sockets) socket.destroy();
    let reach!: (node: Node, delayMs?: number) => void;
    route = new Promise((resolve) => (reach = (node, delayMs = 0) => resolve({ node, delayMs })));
    return reach;
  };
  t.teardown(() => {
    cut();
    server.close();
  });
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, cut };
}

function openClient(t: ExecutionContext, node: Pick<Node, 'url'>, options: ClientOptions = {}) {
  const client = connect<string>(node.url, options);
  t.teardown(() => client.close());
  const [got, problems]: [string[], string[]] = [[], []];
  client.on('message', ({ data }) => got.push(data));
  client.on('error', ({ message }) => problems.push(message));
  client.on('gap', ({ reason }) => problems.push(reason));
  const lists: string[] = [];
  client.on('chosenChannels', (channels) => lists.push(channels.join('')));
  return { client, got, problems, lists };
}

/** Waits for these messages, checks that there are no others, and empties the list. */
async function expectOnly(t: ExecutionContext, got: unknown[], ...wanted: string[]): Promise<void> {
  await until(() => wanted.every((text) => got.includes(text)), wanted.join());
  t.deepEqual(got.splice(0).sort(), wanted.sort());
}

/** Holds back the answer to the next query, and resolves with the function that releases it. */
function holdNextQuery(database: { onQuery(): unknown }): Promise<() => void> {
  return new Promise((onHeld) => {
    database.onQuery = () => {
      database.onQuery = () => undefined;
      return new Promise<void>((release) => onHeld(release));
    };
  });
}

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  const transports = [transport];

  test.serial(`over ${transport}, an early subscription does not change what the client's listener gets`, async (t) => {
    const { node, say } = await startApp(t, 1);
    const openPage = async (last: number, options?: ClientOptions) => {
      const page = openClient(t, node, { transports, ...options });
      const listed: unknown[] = [];
      page.client.subscribe('a', { last }).on('message', ({ data }) => listed.push(data));
      await page.client.ready();
      return { ...page, listed };
    };
    await say('a1');
    const first = await openPage(50);
    await say('a2');
    await expectOnly(t, first.listed, 'a1', 'a2');
    await expectOnly(t, first.got, 'a2');

    const state = first.client.exportState();
    await say('a3', 'a4');
    const reloaded = await openPage(1, { state });
    await say('a5');
    await expectOnly(t, reloaded.listed, 'a4', 'a5');
    await expectOnly(t, reloaded.got, 'a3', 'a4', 'a5');
    t.deepEqual([...first.problems, ...reloaded.problems], []);
  });

  test.serial(
    `over ${transport}, the publish after a refresh reaches added rooms and not removed ones, also during moves`,
    async (t) => {
      const { node, choose, say } = await startApp(t, 2, { authorize: () => false });
      await say('a-old');
      const { client, got, problems } = openClient(t, node, { transports });
      await client.ready();
      await say('a1');
      await expectOnly(t, got, 'a1');
      t.is((await client.history('a')).messages.length, 2);
      await t.throwsAsync(client.publish('a', 'mine'), { code: 'forbidden' });

      const rooms = [...'abcdefghijklm'];
      for (let i = 1; i < rooms.length; i += 2) {
        const [former, first, second] = rooms.slice(i - 1) as [string, string, string];
        if (i > 4) client.networkChanged();
        t.deepEqual(await choose(first), { nodes: 2, missing: 0 });
        await say(`${former}-late`, `${first}1`);
        await choose(first, second);
        await say(`${second}1`);
        await expectOnly(t, got, `${first}1`, `${second}1`);
      }
      await t.throwsAsync(client.history('a'), { code: 'forbidden' });
      t.deepEqual(problems, []);

      const state = client.exportState();
      await client.close();
      await choose('m');
      await say('l2', 'm2');
      await expectOnly(t, openClient(t, node, { transports, state }).got, 'm2');
    },
  );

  test.serial(
    `over ${transport}, the page's own subscription and the app's choice neither repeat nor end each other`,
    async (t) => {
      const { node, choose, say } = await startApp(t, 1, { authorize: (_who, _action, channel) => channel === 'a' });
      const { client, got } = openClient(t, node, { transports });
      await client.ready();
      await say('a1');
      await expectOnly(t, got, 'a1');
      const own: unknown[] = [];
      const first = client.subscribe('a', { last: 5, presence: true }).on('message', ({ data }) => own.push(data));
      await say('a2');
      await expectOnly(t, own, 'a1', 'a2');
      first.close();
      await say('a3');
      await expectOnly(t, got, 'a2', 'a3');

      await choose('a', 'b');
      client.subscribe('a').on('message', ({ data }) => own.push(data));
      const forbidden = client.subscribe('b');
      await client.ready();
      await choose();
      await say('a4');
      await expectOnly(t, own, 'a4');
      await until(() => forbidden.closed);
      t.deepEqual(got, []);
    },
  );

  test.serial(`over ${transport}, the client lists its channels, and a change of rooms is not a problem`, async (t) => {
    const { node, database, warnings, choose, refused } = await startApp(t, 2, { authorize: () => false });
    const { client, problems, lists } = openClient(t, node, { transports });
    t.is(client.chosenChannels, undefined);
    await client.ready();
    t.deepEqual(client.chosenChannels, ['a']);

    const ends: string[] = [];
    /** Subscribes to the channel as a page would, and waits until `remove` has ended that subscription. */
    const leave = async (channel: string, remove: () => unknown): Promise<void> => {
      const room = client.subscribe(channel, { presence: true });
      room.on('error', (error) => ends.push((error as HalodError).code));
      await client.ready();
      await remove();
      await until(() => room.closed, `the end of ${channel}`);
    };
    await leave('a', () => choose('c', 'b'));
    await choose('b', 'c');
    // the client learns of this change only from its next connection
    await leave('b', () => {
      database.rooms = ['c'];
      client.networkChanged();
      return transport === 'websocket' || choose('c');
    });
    await leave('c', () => choose());
    t.deepEqual(lists, ['a', 'bc', 'c', '']);
    t.deepEqual(ends, ['forbidden', 'forbidden', 'forbidden']);
    t.deepEqual([...problems, ...(await refused())], []);
    t.notRegex(warnings.join(), /refused user/);

    client.subscribe('a');
    await until(() => problems.length === 1, 'a real refusal');
    t.deepEqual(await refused(), ['a']);
  });

  test.serial(`over ${transport}, a kick is an error, and takes the channel off the list`, async (t) => {
    const { node, choose, refused } = await startApp(t, 1, { authorize: () => false });
    await choose('a', 'b');
    const { client, problems, lists } = openClient(t, node, { transports });
    client.subscribe('a');
    await client.ready();
    await node.kick('bob', 'a', { for: '1h' });
    await until(() => problems.length > 0, 'the error');
    t.deepEqual(lists, ['ab', 'b']);
    t.deepEqual(await refused(), ['a']);
  });

  test.serial(`over ${transport}, the list is empty for a visitor, and if the app chooses no channels`, async (t) => {
    const apps: CreateNodeOptions[] = [{ subscriptions: () => ['a'] }, { authenticate: () => ({ user: 'bob' }) }];
    for (const options of apps) {
      const node = await startNode(t, { slots: 64, ...options });
      const { client, lists } = openClient(t, node, { transports });
      await client.ready();
      t.deepEqual(lists, ['']);
    }
  });

  test.serial(`over ${transport}, a refresh waits for a hook that fails, and the client misses nothing`, async (t) => {
    const { node, database, warnings, choose, say } = await startApp(t, 1);
    await choose('a', 'b');
    const { client, got } = openClient(t, node, { transports, backoffCapMs: 50 });
    await client.ready();
    database.onQuery = () => Promise.reject(new Error('the database is down'));
    const refreshed = choose('b', 'c');
    await until(() => warnings.length > 0);
    await say('b1');
    database.onQuery = () => undefined;
    await refreshed;
    await say('a1', 'c1', 'c2', 'c3');
    await expectOnly(t, got, 'b1', 'c1', 'c2', 'c3');
    t.regex(warnings.join(), /subscriptions failed.*the database is down/);
  });

  test.serial(`over ${transport}, a young client that is slow to reconnect reads an added channel whole`, async (t) => {
    const { node, other, choose, say } = await startApp(t, 2);
    const network = await startNetwork(t, node);
    const { client, got } = openClient(t, network, { transports, backoffCapMs: 50 });
    await client.ready();
    const reachOther = network.cut();
    await choose('b');
    await say('b1');
    // the age in a request that takes this long dates the client after the refresh
    reachOther(other, 400);
    await expectOnly(t, got, 'b1');
  });
}

test.serial("a new tab does not make the user's older tabs skip the start of an added channel", async (t) => {
  const { node, database, choose, say } = await startApp(t, 1);
  const network = await startNetwork(t, node);
  const older = openClient(t, network, { backoffCapMs: 50 });
  await older.client.ready();
  const reach = network.cut();
  database.onQuery = () => Promise.reject(new Error('the database is down'));
  await choose('b');
  await say('b1');
  database.onQuery = () => undefined;
  await pause(5);
  const newer = openClient(t, node);
  await newer.client.ready();
  reach(node);
  await say('b2');
  await expectOnly(t, older.got, 'b1', 'b2');
  await expectOnly(t, newer.got, 'b2');
});

test.serial('a refresh that ends a subscription which the app never chose is an error', async (t) => {
  let isAllowed = true;
  const { node, choose, refused } = await startApp(t, 1, { authorize: () => isAllowed });
  const { client, problems } = openClient(t, node);
  client.subscribe('b');
  await client.ready();
  isAllowed = false;
  await choose();
  await until(() => problems.length > 0, 'the error');
  t.deepEqual(await refused(), ['b']);
});

test.serial('a slow answer to a connect or to a refresh does not undo a later refresh', async (t) => {
  const { node, database, choose, say } = await startApp(t, 1);
  const connecting = holdNextQuery(database);
  const { got } = openClient(t, node);
  const answerConnect = await connecting;
  await choose('b');
  await say('a1', 'b1');
  answerConnect();
  await expectOnly(t, got, 'b1');

  const refreshing = holdNextQuery(database);
  const slow = choose('c');
  const answerRefresh = await refreshing;
  await choose('d');
  answerRefresh();
  await slow;
  await say('c1', 'd1');
  await expectOnly(t, got, 'd1');
});

test.serial(
  'the node ends the subscription of a client that ignores the new list, and a ban outranks the list',
  async (t) => {
    const { node, warnings, choose, say, refused } = await startApp(t, 2, { authorize: () => false });
    const socket = new TestSocket(t, `${node.url}/v1/ws?channel=a`);
    await until(() => socket.of('subscribed').length === 2);
    await node.kick('bob', 'c', { for: '1h' });
    await choose('b', 'c');
    await say('a1');
    t.like(await socket.waitFor('error'), { channel: 'a', error: { code: 'forbidden' }, removed: true });
    t.deepEqual(await refused(), []);
    t.deepEqual(
      socket.of('subscriptions')[1]!.channels.map(({ channel }) => channel),
      ['b'],
    );
    t.deepEqual(socket.of('message'), []);
    t.notRegex(warnings.join(), /refused user/);
    t.is((await call(node, '/v1/history/c')).status, 403);
  },
);

test.serial(
  'too many channels give an error that names the limit, and private or invalid names are ignored',
  async (t) => {
    const { node, warnings, choose, say } = await startApp(t, 1, { clientChannels: 2 });
    await choose('@alice', '#jobs', '', '@bob', 'a', 'a', 'b', 'c');
    const clients = [openClient(t, node), openClient(t, node, { transports: ['poll'] })];
    for (const { client } of clients) await client.ready();
    await say('c1', 'b1');
    for (const { got, problems } of clients) {
      await expectOnly(t, got, 'b1');
      t.regex(problems[0]!, /3 channels.*the first 2.*--client-channels/);
    }
    t.regex(warnings.join(), /"@alice", which is ignored.*`clientChannels`/);
    t.is((await call(node, '/v1/history/@alice')).status, 403);
  },
);

test.serial(
  'plain streams and polls follow the choice, and resume on a node that has never seen the user',
  async (t) => {
    const { node, other, choose, say } = await startApp(t, 2);
    const stream = await TestStream.open(t, `${node.url}/v1/subscribe`);
    const textsOf = ({ messages }: TestStream): string[] => messages.map(({ data }) => data.data).sort();
    await until(() => stream.events.some(({ id }) => id !== ''));
    await choose('b', 'c');
    await say('a1', 'b1');
    await until(() => stream.messages.length > 0);
    t.deepEqual(textsOf(stream), ['b1']);
    stream.close();

    await choose('b', 'd');
    await say('c1', 'b2', 'd1', 'd2');
    const { id } = stream.messages[0]!;
    const resumed = await TestStream.open(t, `${other.url}/v1/subscribe`, { 'last-event-id': id });
    await until(() => resumed.messages.length >= 3);
    t.deepEqual(textsOf(resumed), ['b2', 'd1', 'd2']);
    const { body } = await call(node, `/v1/poll?after=${id}`);
    t.like(body, { gap: false, messages: [{ data: 'b2' }, { data: 'd1' }, { data: 'd2' }] });

    await choose(...'abcdefghijklmnopq');
    t.regex((await call(node, '/v1/poll')).body.error.message, /17 channels.*at most 16/);
    await until(() => resumed.ended);
  },
);

for (const [format, Library] of [
  ['JSON', Centrifuge],
  ['Protobuf', ProtobufCentrifuge as unknown as typeof Centrifuge],
] as const) {
  test.serial(`Centrifugo's client gets the channels as server-side subscriptions, in ${format}`, async (t) => {
    const { node, choose, say, refused } = await startApp(t, 2, { centrifugo: true, authorize: () => false });
    const client = new Library(`${node.url.replace('http', 'ws')}/connection/websocket`, { websocket: WebSocket });
    t.teardown(() => client.disconnect());
    const got: string[] = [];
    client.on('publication', ({ data }) =>
      got.push(format === 'JSON' ? data : JSON.parse(Buffer.from(data).toString())),
    );
    client.on('subscribed', ({ channel }) => got.push(`+${channel}`));
    client.on('unsubscribed', ({ channel }) => got.push(`-${channel}`));
    client.connect();
    await expectOnly(t, got, '+@bob', '+a');
    await choose('b', 'c');
    await say('a1', 'b1');
    await expectOnly(t, got, '-a', '+b', '+c', 'b1');

    client.disconnect();
    await choose('b', 'd');
    await say('c1', 'b2', 'd1');
    client.connect();
    await expectOnly(t, got, '+@bob', '+b', '-c', '+d', 'b2', 'd1');

    // a subscription of the page replaces the server-side one
    client.disconnect();
    const page = new Library(`${node.url.replace('http', 'ws')}/connection/websocket`, { websocket: WebSocket });
    t.teardown(() => page.disconnect());
    const room = page.newSubscription('b');
    room.on('unsubscribed', ({ code }) => got.push(`-${code}`)).on('error', () => got.push('error'));
    room.subscribe();
    page.connect();
    await room.ready();
    await choose('d');
    await expectOnly(t, got, '-2000');
    t.deepEqual(await refused(), []);
  });
}

test.serial('a backend chooses the channels through --auth-url, and refreshes over HTTP', async (t) => {
  let channels = ['a'];
  const backend = createServer(async (request, response) => {
    const { action, user } = (await json(request)) as Record<string, string>;
    const isListing =
      action === 'subscriptions' && user === 'bob' && request.headers.authorization === `Bearer ${apiKey}`;
    if (action === 'connect') response.end('{"user":"bob"}');
    else if (isListing) response.end(JSON.stringify({ channels }));
    else response.writeHead(403).end();
  }).listen(0, '127.0.0.1');
  t.teardown(() => void backend.close());
  await once(backend, 'listening');
  const [authUrl, apiKey] = [`http://127.0.0.1:${(backend.address() as AddressInfo).port}`, 'k'.repeat(32)];
  await t.throwsAsync(startNode(t, { authSubscriptions: true }), { message: /needs --auth-url/ });
  const node = await startNode(t, { authUrl, apiKey, authSubscriptions: true });
  const { client, got } = openClient(t, node);
  await client.ready();
  await node.publish('a', 'a1');
  await expectOnly(t, got, 'a1');
  channels = ['b'];
  await post(node, '/v1/refresh', { user: 'bob' }, { authorization: `Bearer ${apiKey}` });
  await node.publish('a', 'a2');
  await node.publish('b', 'b1');
  await expectOnly(t, got, 'b1');
});
