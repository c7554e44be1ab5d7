/** Subscriptions to patterns, in the client and on an embedded node, with real nodes. */
import test, { type ExecutionContext } from 'ava';
import { type ClientOptions, connect, type Message, type PatternState } from '../../lib/client/index.js';
import { createToken, type Node } from '../../lib/index.js';
import { startNode } from '../node/running.js';
import { ClientTestCluster, until } from './cluster.js';

const ORDERS = { match: 'order:*' };
const SECRET = 'a secret of the tests that is long enough';

function clientOf(t: ExecutionContext, urls: string | string[], options?: ClientOptions) {
  const client = connect(urls, options);
  t.teardown(() => client.close());
  return client;
}

function dataOf(subscription: { on(event: 'message', listener: (message: Message) => void): unknown }): unknown[] {
  const data: unknown[] = [];
  subscription.on('message', (message) => data.push(message.data));
  return data;
}

function plain(state: PatternState): object {
  return Object.fromEntries([...state].map(([channel, values]) => [channel, Object.fromEntries(values)]));
}

async function publishEach(node: Node, ...data: number[]): Promise<void> {
  for (const n of data) await node.publish(`order:${n}`, n);
}

test.serial('each transport and the app get every message once and in order through a kill and a join', async (t) => {
  const cluster = await ClientTestCluster.start(3);
  t.teardown(() => cluster.close());
  const [stays, dies] = cluster.nodes as [Node, Node];
  const clients = (['websocket', 'sse', 'poll'] as const).map((name) =>
    clientOf(t, [dies.url], { transports: [name], relay: true }),
  );
  const embedded = stays.subscribe<number>(ORDERS);
  const subscriptions = [embedded, ...clients.map((client) => client.subscribe<number>(ORDERS))];
  const received = [dataOf(embedded), ...subscriptions.slice(1).map(dataOf)];
  await Promise.all(clients.map((client) => client.ready()));
  await until('the app has subscribed', () => embedded.position !== undefined);
  let activations = 0;
  clients[0]!.subscribe({ match: 'none:*' }).on('subscribed', () => activations++);
  await clients[0]!.ready();
  const writer = clientOf(t, [stays.url]);
  const sent: number[] = [];
  const publishSome = (): Promise<unknown> =>
    Promise.all(
      Array.from({ length: 100 }, () => writer.publish(`order:${sent.length % 20}`, sent[sent.push(sent.length) - 1])),
    );
  await publishSome();
  await Promise.all([publishSome(), writer.publish('other', -1), cluster.stop(dies, { drain: false })]);
  await Promise.all([cluster.add(), publishSome()]);
  await cluster.converge();
  await publishSome();
  await until('all have everything', () => received.every(({ length }) => length >= sent.length), 60_000);
  t.true(activations > 1);
  const byChannel = (all: unknown[]) => (all as number[]).toSorted((a, b) => (a % 20) - (b % 20));
  for (const data of received) t.deepEqual(byChannel(data), byChannel(sent));
});

test('a loop leaves a position from which another client goes on, and a later loop too', async (t) => {
  const node = await startNode(t);
  const client = clientOf(t, node.url);
  const orders = client.subscribe(ORDERS);
  await client.ready();
  await publishEach(node, 1, 2, 3, 4);
  const first: Message[] = [];
  for await (const message of orders) if (first.push(message) === 2) break;
  const [rest, afterMessage] = [orders.position, first[1]!.position].map((after) =>
    dataOf(clientOf(t, node.url).subscribe(ORDERS, { after })),
  ) as [unknown[], unknown[]];
  await until('the rest', () => rest.length === 2 && afterMessage.length === 2);
  const later: unknown[] = [];
  for await (const { data } of orders) if (later.push(data) === 2) orders.close();
  t.deepEqual([...first.map(({ data }) => data), ...rest].sort(), [1, 2, 3, 4]);
  t.deepEqual([later, afterMessage], [rest, rest]);
});

test('edits, deletions and the end of a channel are events, and the subscription goes on', async (t) => {
  const node = await startNode(t);
  const client = clientOf(t, node.url);
  const events: unknown[] = [];
  client
    .subscribe(ORDERS)
    .on('message', ({ data }) => events.push(data))
    .on('edited', ({ id, data }) => events.push([id, data]))
    .on('deleted', ({ channel, id }) => events.push([channel, id]))
    .on('ended', ({ channel }) => events.push([channel]));
  await client.ready();
  for (const [i, step] of [
    () => node.publish('order:1', 'new', { id: 'a' }),
    () => node.publish('order:1', 'paid', { replaces: 'a' }),
    () => node.deleteMessage('order:1', 'a'),
    () => node.publish('order:1', null, { end: true }),
    () => node.publish('order:2', Uint8Array.of(7)),
  ].entries()) {
    await step();
    await until(`event ${i}`, () => events.length > i);
  }
  t.deepEqual(events, ['new', ['a', 'paid'], ['order:1', 'a'], ['order:1'], Uint8Array.of(7)]);
});

for (const where of ['websocket', 'poll', 'app'] as const) {
  test(`${where}: the state has the keys of all channels, and follows them although no message is taken`, async (t) => {
    const node = await startNode(t);
    await node.publish('order:1', 'new', { key: 'status', id: 'a' });
    await node.publish('order:2', 'new', { key: 'status' });
    await node.publish('other', 'new', { key: 'status' });
    const client = clientOf(t, node.url, { transports: [where === 'poll' ? where : 'websocket'] });
    const orders =
      where === 'app' ? node.subscribe(ORDERS, { state: true }) : client.subscribe(ORDERS, { state: true });
    await (where === 'app' ? until('the state', () => orders.state.size > 0) : client.ready());
    t.deepEqual(plain(orders.state), { 'order:1': { status: 'new' }, 'order:2': { status: 'new' } });
    for (let n = 0; n < 12; n++) {
      await node.publish('order:3', n, { key: 'n' });
      await until(`the value ${n}`, () => orders.state.get('order:3')?.get('n') === n);
    }
    await node.deleteMessage('order:1', 'a');
    await node.deleteHistory('order:2');
    await until('the deletions', () => orders.state.size === 1);
    const data = dataOf(orders);
    await until('the messages that have waited', () => data.length === 12);
    await node.publish('order:3', null, { key: 'n' });
    await until('the removal', () => orders.state.size === 0);
    t.deepEqual(data.slice(0, 12), [...Array(12).keys()]);
  });
}

test('missing messages are a gap that names their channel, and fail a loop that nobody warns', async (t) => {
  const node = await startNode(t, { history: 2 });
  const client = clientOf(t, node.url);
  // another pattern, because a node keeps the recent messages of those that are being read
  const first = client.subscribe({ match: 'other:*' });
  await client.ready();
  first.close();
  for (let n = 0; n < 5; n++) await node.publish('order:1', n);
  const events: unknown[] = [];
  client
    .subscribe(ORDERS, { after: first.position })
    .on('gap', ({ channel, reason }) => events.push([channel, reason]))
    .on('message', ({ data }) => events.push(data));
  await until('the last message', () => events.includes(4));
  t.deepEqual(events, [['order:1', 'size'], 3, 4]);
  await t.throwsAsync(client.subscribe(ORDERS, { after: first.position })[Symbol.asyncIterator]().next(), {
    code: 'gap',
  });
});

test('a busy pattern stays within the limits of its user', async (t) => {
  const node = await startNode(t, { userByteRate: 4_096, userMessageRate: 200 });
  const client = clientOf(t, node.url, { user: 'ann' });
  const data = dataOf(client.subscribe(ORDERS));
  await client.ready();
  for (let n = 0; n < 500; n++) await node.publish(`order:${n}`, 'x'.repeat(2_000));
  await until('all messages', () => data.length === 500);
  t.truthy(await client.publish('other', 1));
});

test('a refused pattern is tried once with a new token, and then fails', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  let tokens = 0;
  const getToken = () =>
    createToken({ user: 'ann', secret: SECRET, channels: [tokens++ === 0 ? 'order:1*' : 'order:*'] });
  const client = clientOf(t, node.url, { getToken });
  await client.ready();
  const data = dataOf(client.subscribe(ORDERS));
  await client.ready();
  await publishEach(node, 2);
  await until('the message', () => data.length === 1);
  await t.throwsAsync(client.subscribe({ match: '*' })[Symbol.asyncIterator]().next(), { code: 'forbidden' });
  t.is(tokens, 3);
});

test('a bad pattern or position fails the subscription, and closing the client ends it', async (t) => {
  const client = clientOf(t, (await startNode(t)).url);
  const firstOf = (match: string, after?: string) =>
    client.subscribe({ match }, { after })[Symbol.asyncIterator]().next();
  await t.throwsAsync(firstOf(''), { code: 'bad-channel' });
  await t.throwsAsync(firstOf('*', '1~'), { code: 'bad-position' });
  const waiting = firstOf('*');
  await client.ready();
  await client.close();
  t.true((await waiting).done);
});

test.serial('a name with a star stays a name, and the client and the node each give one hint', async (t) => {
  const node = await startNode(t);
  const hints: string[] = [];
  const { warn } = console;
  console.warn = (_, text) => hints.push(text);
  t.teardown(() => Object.assign(console, { warn }));
  node.on('warning', (text) => hints.push(String(text)));
  const client = clientOf(t, node.url);
  const data = dataOf(client.subscribe('order:*'));
  client.subscribe('user:*');
  await client.ready();
  await node.publishToMany(['order:1', 'order:*'], 1);
  await until('the message and the hints', () => data.length === 1 && hints.length === 2);
  for (const hint of hints) t.regex(hint, /match: "order:\*"/);
});

test('the minified client reads a pattern, and gives the React hooks what they need', async (t) => {
  const minified: { connect: typeof connect } = await import(
    String(new URL('../../lib/client/minified/browser.js', import.meta.url))
  );
  const node = await startNode(t);
  const client = minified.connect(node.url, { transports: ['poll'] });
  t.teardown(() => client.close());
  const orders = client.subscribe(ORDERS, { state: true });
  await client.ready();
  await node.publish('order:1', 'new', { key: 'status' });
  t.like(await orders[Symbol.asyncIterator]().next(), { value: { channel: 'order:1', data: 'new' } });
  t.deepEqual([plain(orders.state), orders.changedChannels], [{ 'order:1': { status: 'new' } }, new Set(['order:1'])]);
});

test('many patterns that catch up together do not overflow the queue of their connection', async (t) => {
  const node = await startNode(t, { userByteRate: 0, addressByteRate: 0 });
  for (let n = 0; n < 8; n++) await node.publish(`order:${n}`, 'x'.repeat(60_000));
  const client = clientOf(t, node.url);
  const received = Array.from({ length: 16 }, () => dataOf(client.subscribe(ORDERS, { after: 'start' })));
  await until('all messages', () => received.every(({ length }) => length === 8));
  t.is(node.stats.closedSlow, 0);
});
