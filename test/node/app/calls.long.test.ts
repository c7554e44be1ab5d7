/** What an app calls on the node in its own process: publish, subscribe, history, presence. */
import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { LIMITS } from '../../../lib/base/limits.js';
import type { AppSubscription, Node, WireMessage } from '../../../lib/index.js';
import { startCluster, TestSocket, until, within } from '../running.js';

/** Starts three nodes. `owner` owns the channel, and `other` holds no copy of its messages. */
async function startFor(t: ExecutionContext, channel: string): Promise<{ nodes: Node[]; owner: Node; other: Node }> {
  const nodes = await startCluster(t, 3, { copies: 2 });
  const { owner, copies } = nodes[0]!.core.locate(channel);
  const holders = [owner.id, ...copies.map(({ id }) => id)];
  return {
    nodes,
    owner: nodes.find(({ id }) => id === owner.id)!,
    other: nodes.find(({ id }) => !holders.includes(id))!,
  };
}

async function receive(subscription: AppSubscription, count: number): Promise<WireMessage[]> {
  const received: WireMessage[] = [];
  for await (const message of subscription) if (received.push(message) === count) break;
  return received;
}

const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

test('a subscription gets each message once and in order, whichever node it was published at', async (t) => {
  const { nodes, owner, other } = await startFor(t, 'room');
  const subscriptions = [owner, other].map((node) => node.subscribe('room'));
  await within(Promise.all(subscriptions.map((each) => once(each, 'subscribed'))), 'subscribed');
  const received = subscriptions.map((each) => receive(each, 60));
  for (const i of numbers(60)) await nodes[i % 3]!.publish('room', { i });
  for (const messages of await within(Promise.all(received), 'the messages')) {
    t.deepEqual(
      messages.map(({ data }) => data),
      numbers(60).map((i) => ({ i })),
    );
  }
});

test('a message published twice with the same id is stored once, with the user that the app names', async (t) => {
  const { owner, other } = await startFor(t, 'room');
  const first = await other.publish('room', 'hi', { id: 'm1', as: 'alice' });
  const second = await owner.publish('room', 'hi', { id: 'm1', as: 'alice' });
  t.like(first, { id: 'm1', channel: 'room', copies: 2 });
  t.is(second.position, first.position);
  await other.publish('room', new Uint8Array([1, 2]));
  const { messages, gap } = await other.history('room');
  t.false(gap);
  t.deepEqual(
    messages.map(({ data, user }) => [data, user]),
    [
      ['hi', 'alice'],
      [Buffer.from([1, 2]), undefined],
    ],
  );
  const rest = await owner.history('room', { after: messages[0]!.position, limit: 5 });
  t.deepEqual(
    rest.messages.map(({ id }) => id),
    [messages[1]!.id],
  );
});

test('presence lists the users on all nodes', async (t) => {
  const [a, b, c] = await startCluster(t, 3);
  for (const [node, user] of [
    [a!, 'alice'],
    [b!, 'bob'],
  ] as const) {
    const socket = new TestSocket(t, `${node.url}/v1/ws?user=${user}&relay=1&channel=room`);
    await until(() => socket.received.some((m) => m.type === 'subscribed' && m.channel === 'room'));
  }
  // the owner of the channel learns of these readers a moment later
  let present = await c!.presence('room');
  const end = performance.now() + 15_000;
  while (present.count < 2 && performance.now() < end) present = await c!.presence('room');
  t.like(present, { users: ['alice', 'bob'], count: 2 });
});

test('messages published before a subscription has its first listener are not lost', async (t) => {
  const { owner, other } = await startFor(t, 'room');
  const subscription = other.subscribe('room');
  await within(once(subscription, 'subscribed'), 'subscribed');
  for (const i of numbers(20)) await owner.publish('room', i);
  t.deepEqual(
    (await within(receive(subscription, 12), 'the first 12 messages')).map(({ data }) => data),
    numbers(12),
  );
});

test('an iterator that reads too slowly pauses its subscription, and misses nothing', async (t) => {
  const [node] = await startCluster(t, 1, { history: 10_000, historyBytes: 100_000_000 });
  const subscription = node!.subscribe<[number, string]>('room', { after: 'start' });
  const iterator = subscription[Symbol.asyncIterator]();
  const first = iterator.next();
  let pauses = 0;
  const { pause } = subscription;
  subscription.pause = function (this: AppSubscription) {
    pauses++;
    pause.call(this);
  };
  await Promise.all(numbers(3_000).map((i) => node!.publish('room', [i, 'x'.repeat(8_000)])));
  await until(() => pauses > 0, 'a pause');
  const got = [(await first).value!.data[0]];
  while (got.length < 3_000) got.push((await within(iterator.next(), `message ${got.length}`)).value!.data[0]);
  t.deepEqual(got, numbers(3_000));
});

test('a subscription starts after a position, and ends when the node is closed', async (t) => {
  const [node] = await startCluster(t, 1);
  const { position } = await node!.publish('room', 1);
  await node!.publish('room', 2);
  const subscription = node!.subscribe('room', { after: position });
  const all: unknown[] = [];
  const ended = (async () => {
    for await (const { data } of subscription) all.push(data);
  })();
  await until(() => all.length === 1);
  await node!.close();
  await within(ended, 'the end of the subscription');
  t.deepEqual(all, [2]);
});

test('a call with an invalid argument is refused with the reason', async (t) => {
  const [node] = await startCluster(t, 1);
  await t.throwsAsync(node!.publish('', 1), { code: 'bad-channel' });
  await t.throwsAsync(node!.publish('a', undefined), { code: 'bad-request' });
  await t.throwsAsync(node!.publish('a', 'x'.repeat(LIMITS.dataBytesMax)), { code: 'too-large' });
  await t.throwsAsync(node!.publish('a', 1, { id: '\n' }), { code: 'bad-id' });
  await t.throwsAsync(node!.publish('a', 1, { as: '\n' }), { code: 'bad-request' });
  await t.throwsAsync(node!.history('a', { limit: 0 }), { code: 'bad-request' });
  await t.throwsAsync(node!.history('a', { after: 'nonsense' }), { code: 'bad-position' });
  t.throws(() => node!.subscribe('a', { after: 'nonsense' }), { code: 'bad-position' });
  t.throws(() => node!.subscribe('\n'), { code: 'bad-channel' });
});

test('a closed node refuses calls', async (t) => {
  const [node] = await startCluster(t, 1);
  await node!.close();
  for (const call of [node!.publish('a', 1), node!.history('a'), node!.presence('a')])
    await within(t.throwsAsync(call, { code: 'draining' }), 'the refusal');
});

test('a message with `toNode` reaches only the readers on that node, whichever node owns the channel', async (t) => {
  const nodes = await startCluster(t, 3);
  const got = nodes.map((): unknown[] => []);
  const subscriptions = nodes.map((node, i) => node.subscribe('room').on('message', ({ data }) => got[i]!.push(data)));
  await within(Promise.all(subscriptions.map((each) => once(each, 'subscribed'))), 'subscribed');
  for (const node of nodes)
    for (const [target, { id }] of nodes.entries()) await node.publish('room', target, { keep: false, toNode: id });
  await until(() => got.every(({ length }) => length === 3), 'the messages');
  await nodes[0]!.publish('room', 'all');
  await until(() => got.every(({ length }) => length === 4), 'the last message');
  t.deepEqual(
    got,
    [0, 1, 2].map((i) => [i, i, i, 'all']),
  );
  // `toNode` is only allowed with `keep: false`
  await t.throwsAsync(nodes[0]!.publish('room', 1, { toNode: nodes[1]!.id }), { code: 'bad-request' });
});
