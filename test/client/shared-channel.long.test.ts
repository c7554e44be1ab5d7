/** Several subscriptions to one channel in one client. Later ones get older messages from the history. */
import test from 'ava';
import { CLIENT_LIMITS } from '../../lib/client/core/limits.js';
import { type Client, connect, HalodError, type Subscription } from '../../lib/client/index.js';
import { ClientTestCluster, FILLING, PADDING, until } from './cluster.js';

interface Opened {
  readonly cluster: ClientTestCluster;
  readonly client: Client;
}

async function open(t: { teardown(task: () => Promise<unknown>): void }, user?: string): Promise<Opened> {
  const cluster = await ClientTestCluster.start(1, { history: 10_000, historyBytes: 100_000_000 });
  const client = connect(cluster.urls, user === undefined ? {} : { user });
  t.teardown(() => client.close().then(() => cluster.close()));
  return { cluster, client };
}

function collect(subscription: Subscription<number>): number[] {
  const seen: number[] = [];
  subscription.on('message', (m) => seen.push(m.data));
  return seen;
}

/** The number as data that is large enough to fill an iterator. */
const padded = (n: number): string => `${n} ${PADDING}`;
const numberIn = (data: string): number => Number.parseInt(data, 10);

const range = (n: number): number[] => Array.from({ length: n }, (_, i) => i);

test('each subscription to a channel gets every message, and continues when another is closed', async (t) => {
  const { client } = await open(t);
  const first = client.subscribe<number>('room');
  const seen = [collect(first), collect(client.subscribe<number>('room'))];
  await client.ready();
  await client.publish('room', 0);
  await until('both have it', () => seen.every((numbers) => numbers.length === 1));
  first.close();
  await client.publish('room', 1);
  await until('the other has the next', () => seen[1]!.length === 2);
  t.deepEqual(seen, [[0], [0, 1]]);
  t.true(first.closed);
});

test('a later subscription that starts at the oldest message gets the history, then new messages, each once', async (t) => {
  const { client } = await open(t);
  const first = collect(client.subscribe<number>('room'));
  await client.ready();
  const sent: Promise<unknown>[] = [];
  for (let n = 0; n < 500; n++) sent.push(client.publish('room', n));
  const late = client.subscribe<number>('room', { after: 'start' });
  const seen = collect(late);
  for (let n = 500; n < 900; n++) {
    sent.push(client.publish('room', n));
    if (n % 50 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  await Promise.all(sent);
  await until('all of them', () => seen.length >= 900 && first.length >= 900);
  t.deepEqual(seen, range(900));
  t.deepEqual(first, range(900));
  t.is(late.position, (await client.history('room')).position);
});

test('a later subscription emits `subscribed` too, and may start at a position or at the newest message', async (t) => {
  const { client } = await open(t);
  client.subscribe('room');
  await client.ready();
  const { position } = await client.publish('room', 'hi');
  const subscribed = await new Promise((resolve) => client.subscribe('room').once('subscribed', resolve));
  // `recovered`: no message is missing
  t.like(subscribed, { channel: 'room', recovered: true });
  const resumed = client.subscribe('room', { after: position });
  t.like(await new Promise((resolve) => resumed.once('subscribed', resolve)), { recovered: true });
  await client.publish('room', 'newest');
  const newest = client.subscribe('room', { last: 1 });
  for await (const m of newest) {
    t.is(m.data, 'newest');
    break;
  }
});

/** Reads `count` messages in a `for await` loop, and leaves it. */
async function take(subscription: AsyncIterable<{ data: unknown }>, count: number): Promise<unknown[]> {
  const seen: unknown[] = [];
  for await (const { data } of subscription) if (seen.push(data) === count) break;
  return seen;
}

for (const isEnded of [false, true]) {
  test(`after a loop is left, reading continues with the next message${isEnded ? ' (ended channel)' : ''}`, async (t) => {
    const { cluster, client } = await open(t);
    for (const n of range(10)) await client.publish('log', n);
    if (isEnded) await cluster.nodes[0]!.publish('log', null, { end: true });
    const log = client.subscribe('log', { after: 'start' });
    // a closed subscription keeps its unread messages
    const subscribedOrClosed = new Promise((resolve) => log.once(isEnded ? 'close' : 'subscribed', resolve));
    t.deepEqual(await take(log, 3), [0, 1, 2]);
    await subscribedOrClosed;
    const state = client.exportState();

    const fromPosition = connect(cluster.urls);
    const fromState = connect(cluster.urls, { state });
    t.teardown(() => Promise.all([fromPosition.close(), fromState.close()]));
    t.deepEqual(await take(fromPosition.subscribe('log', { after: log.position! }), 7), range(10).slice(3));
    t.deepEqual(await take(fromState.subscribe('log'), 7), range(10).slice(3));
    t.deepEqual(await take(log, 7), range(10).slice(3));
    t.is(log.position, (await client.history('log')).messages.at(-1)!.position);
  });
}

test('on an embedded node too, reading continues with the next message after a loop is left', async (t) => {
  const { cluster } = await open(t);
  const node = cluster.nodes[0]!;
  const total = 1_500;
  await Promise.all(range(total).map((n) => node.publish('log', n)));
  const log = node.subscribe('log', { after: 'start' });
  t.deepEqual(await take(log, 3), [0, 1, 2]);
  t.deepEqual(await take(node.subscribe('log', { after: log.position }), 3), [3, 4, 5]);
  t.deepEqual(await take(log, total - 3), range(total).slice(3));
});

test('in a loop, `position` is that of the current message, whatever other subscriptions to the channel have read', async (t) => {
  const { client } = await open(t);
  for (const n of range(10)) await client.publish('log', n);
  const log = client.subscribe('log', { after: 'start' });
  client.subscribe('log', { presence: true });
  const heard = collect(client.subscribe<number>('log', { after: 'start' }));
  await until('all messages', () => heard.length === 10);
  for await (const { data, position } of log) {
    t.is(log.position, position);
    t.is(client.exportState().channels['log']!.position, position);
    if (data === 9) break;
  }
});

test('an iterator that reads late misses nothing, and does not hold up the others', async (t) => {
  const { client } = await open(t);
  const slow = client.subscribe<string>('room');
  const seen: number[] = [];
  client.subscribe<string>('room').on('message', (m) => seen.push(numberIn(m.data)));
  await client.ready();
  const total = 2 * FILLING;
  for (const n of range(total)) await client.publish('room', padded(n));
  await until('the listener has all', () => seen.length === total);
  t.deepEqual(seen, range(total));
  const read: number[] = [];
  for await (const m of slow) if (read.push(numberIn(m.data)) === total) break;
  t.deepEqual(read, range(total));
});

test('an iterator that is behind when its node dies gets each message once and in order', async (t) => {
  const cluster = await ClientTestCluster.start(3, { history: 10_000, historyBytes: 100_000_000 });
  const dying = cluster.nodes[1]!;
  const room = cluster.channelOwnedBy(dying, 'room');
  const [reader, writer] = [connect(cluster.urls), connect(cluster.urls)];
  t.teardown(() => Promise.all([reader.close(), writer.close()]).then(() => cluster.close()));
  const slow = reader.subscribe<string>(room);
  await reader.ready();
  const half = FILLING + 20;
  for (const n of range(half)) await writer.publish(room, padded(n));
  const read: number[] = [];
  for await (const { data } of slow) {
    if (read.push(numberIn(data)) === 100) {
      await cluster.stop(dying, { drain: false });
      await Promise.all(range(half).map((n) => writer.publish(room, String(half + n))));
    }
    if (read.length === 2 * half) break;
  }
  t.deepEqual(read, range(2 * half));
});

test('a user who subscribes only for presence stays listed, however many messages arrive', async (t) => {
  const { cluster, client } = await open(t, 'alice');
  client.subscribe('room', { presence: true });
  await client.ready();
  // so many that the subscription pauses, because nothing reads them
  const bob = connect(cluster.urls);
  t.teardown(() => bob.close());
  for (const n of range(FILLING)) await bob.publish('room', padded(n));
  t.deepEqual((await bob.presence('room')).users, ['alice']);
});

test("once ready() has resolved, messages to the user's own channel arrive", async (t) => {
  const { client } = await open(t, 'alice');
  const seen: unknown[] = [];
  client.on('message', (m) => seen.push(m.data));
  await client.ready();
  await client.publish('@alice', 'hi');
  await until('the message', () => seen.length > 0);
  t.deepEqual(seen, ['hi']);
});

test('ready() resolves although a subscription was closed before it was active', async (t) => {
  const { client } = await open(t);
  const room = client.subscribe('room');
  client.on('state', ({ state }) => state === 'connected' && room.close());
  let isReady = false;
  void client.ready().then(() => {
    isReady = true;
  });
  await until('ready', () => isReady);
  t.true(room.closed);
});

test('ready() fails if the client is closed first', async (t) => {
  const client = connect('127.0.0.1:1');
  const ready = client.ready();
  await client.close();
  await t.throwsAsync(ready, { instanceOf: HalodError });
});

test('subscriptions that cannot read the history yet do not block the event loop', async (t) => {
  const client = connect('127.0.0.1:1');
  t.teardown(() => client.close());
  // history queries above the limit fail immediately, and must not be repeated without a pause
  const count = CLIENT_LIMITS.queriesMax + 10;
  for (let i = 0; i < count; i++) client.subscribe('room', { after: 'start' });
  await new Promise((resolve) => setTimeout(resolve, 10));
  t.is(client.state.state, 'connecting');
});

test('a client that starts at the position in the `subscribed` event of a later subscription misses nothing', async (t) => {
  const { cluster, client } = await open(t);
  client.subscribe('room');
  await client.ready();
  for (const n of range(10)) await client.publish('room', n);
  const late = client.subscribe('room', { after: 'start' });
  const position = await new Promise<string>((resolve) => late.once('subscribed', (event) => resolve(event.position)));
  const next = connect(cluster.urls);
  t.teardown(() => next.close());
  t.deepEqual(await take(next.subscribe('room', { after: position }), 10), range(10));
});

test('a subscription that has caught up emits `subscribed` again after a new connection', async (t) => {
  const cluster = await ClientTestCluster.start(2);
  const client = connect(cluster.urls);
  t.teardown(() => client.close().then(() => cluster.close()));
  client.subscribe('room');
  await client.ready();
  const late = client.subscribe('room', { after: 'start' });
  await client.publish('room', 1);
  await take(late, 1);
  let resubscribed = 0;
  late.on('subscribed', () => resubscribed++);
  const { url } = client.state as { url: string };
  await cluster.stop(cluster.nodes.find((node) => node.url === url)!, { drain: false });
  await until('the subscription is active again', () => resubscribed > 0);
  t.is(resubscribed, 1);
});

test('a later subscription that is still catching up when the channel ends gets every message, then the end', async (t) => {
  const { client } = await open(t);
  const first = client.subscribe<number>('answer');
  await client.ready();
  for (const n of range(50)) await client.publish('answer', n);
  const late = client.subscribe<number>('answer', { after: 'start' });
  const seen = collect(late);
  const ended = new Promise((resolve) => late.once('close', resolve));
  await client.publish('answer', null, { end: true });
  await ended;
  t.true(first.closed);
  t.deepEqual(seen, range(50));
});
