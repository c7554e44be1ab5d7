/** Over each transport, `last` reads the newest messages of a channel, and `before` older ones. */
import test from 'ava';
import { connect, type Message } from '../../../lib/client/index.js';
import type { TransportName } from '../../../lib/client/transports/transport.js';
import type { Node } from '../../../lib/node/node.js';
import { call, post, startCluster, startNode, TestSocket, TestStream, until } from '../running.js';

const numbersBelow = (n: number): number[] => Array.from({ length: n }, (_, i) => i);
const dataOf = (messages: readonly { readonly data: unknown }[]): unknown[] => messages.map(({ data }) => data);

/** Publishes `count` messages, whose data are the numbers from `from` on. */
async function publishNumbers(node: Node, count: number, from = 0): Promise<void> {
  const messages = numbersBelow(count).map((i) => ({ channel: 'room', data: from + i }));
  await post(node, '/v1/publish', { messages });
}

test('`last` begins with the newest messages over WebSocket, streams and polls', async (t) => {
  const node = await startNode(t);
  await publishNumbers(node, 10);
  const byMessage = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  byMessage.send([{ type: 'connect' }, { type: 'subscribe', channel: 'room', last: 3 }]);
  const byQuery = await new TestSocket(t, `${node.url}/v1/ws?channel=room&last=3`).opened();
  const oneChannel = await TestStream.open(t, `${node.url}/v1/subscribe?channel=room&last=3`);
  const twoChannels = await TestStream.open(t, `${node.url}/v1/subscribe?channel=room&channel=other&last=3`);
  const poll = await call(node, '/v1/poll?channel=room&last=3');
  t.deepEqual(dataOf(poll.body.messages), [7, 8, 9]);
  await publishNumbers(node, 1, 10);
  const more = await call(node, `/v1/poll?channel=room&after=${poll.body.position}`);
  t.deepEqual(dataOf(more.body.messages), [10]);
  for (const socket of [byMessage, byQuery]) {
    await socket.waitFor('message', 4);
    t.deepEqual(dataOf(socket.of('message')), [7, 8, 9, 10]);
  }
  for (const stream of [oneChannel, twoChannels]) {
    await until(() => stream.messages.length >= 4);
    t.deepEqual(dataOf(stream.messages.map(({ data: message }) => message)), [7, 8, 9, 10]);
  }
});

test('`last` of an empty channel waits for the first message, and `last=0` means `after=now`', async (t) => {
  const node = await startNode(t);
  const waiting = call(node, '/v1/poll?channel=room&last=5');
  const stream = await TestStream.open(t, `${node.url}/v1/subscribe?channel=room&last=0`);
  await until(() => stream.events.some(({ event }) => event === 'subscribed'));
  await until(() => node.stats.polls === 1);
  await publishNumbers(node, 1);
  t.deepEqual(dataOf((await waiting).body.messages), [0]);
  await until(() => stream.messages.length === 1);
});

test('a `last` that is negative, too large or not a number is refused', async (t) => {
  const node = await startNode(t);
  for (const last of ['-1', 'all', '99999999']) {
    t.is((await call(node, `/v1/subscribe?channel=room&last=${last}`)).status, 400, last);
  }
  const socket = await new TestSocket(t, `${node.url}/v1/ws?user=a`).opened();
  socket.send({ type: 'subscribe', channel: 'room', last: 'all' });
  t.is((await socket.waitFor('error')).error.code, 'bad-request');
});

test('`before` returns the newest messages before a position, and cannot be combined with `after`', async (t) => {
  const node = await startNode(t);
  await publishNumbers(node, 10);
  const { body } = await call(node, '/v1/history/room?limit=3');
  const older = await call(node, `/v1/history/room?limit=3&before=${body.messages[0].position}`);
  t.deepEqual(dataOf(older.body.messages), [4, 5, 6]);
  // the next older page ends before this position
  t.is(older.body.position, older.body.messages[0].position);
  const both = `before=${body.position}&after=${body.position}`;
  t.is((await call(node, `/v1/history/room?${both}`)).status, 400);
  t.is((await call(node, '/v1/history/room?before=nothing')).status, 400);
});

test('a reader from `start` learns over each transport that the first messages are gone', async (t) => {
  const node = await startNode(t, { history: 5 });
  await publishNumbers(node, 8);
  const socket = await new TestSocket(t, `${node.url}/v1/ws?channel=room&after=start`).opened();
  const stream = await TestStream.open(t, `${node.url}/v1/subscribe?channel=room&after=start`);
  await socket.waitFor('message', 5);
  t.is((await socket.waitFor('subscribed')).recovered, false);
  t.is(socket.of('gap')[0]!.reason, 'size');
  await until(() => stream.messages.length === 5);
  t.true(stream.events.some(({ event }) => event === 'gap'));
  for (const path of ['poll?channel=room&', 'history/room?']) {
    t.true((await call(node, `/v1/${path}after=start`)).body.gap, path);
  }
});

for (const transport of ['websocket', 'sse', 'poll'] satisfies TransportName[]) {
  test.serial(`a client scrolls up from the newest messages to the first, over ${transport}`, async (t) => {
    const nodes = await startCluster(t, 2);
    await publishNumbers(nodes[0]!, 30);
    const client = connect(nodes[1]!.url, { transports: [transport] });
    t.teardown(() => client.close());
    const seen: Message[] = [];
    const room = client.subscribe('room', { last: 10 });
    room.on('message', (message) => seen.push(message));
    await until(() => seen.length === 10);
    for (const remaining of [20, 13, 6]) {
      const { messages } = await room.history({ before: room.oldest, limit: 7 });
      t.is(messages.length, Math.min(7, remaining));
      seen.unshift(...messages);
    }
    t.deepEqual((await room.history({ before: room.oldest, limit: 7 })).messages, []);
    t.deepEqual(dataOf(seen), numbersBelow(30));
  });
}
