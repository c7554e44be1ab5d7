/** Messages that are published with `keep: false`, by clients over every transport, and by app servers. */
import test from 'ava';
import { connect, type Message, publisher } from '../../lib/client/index.js';
import type { TransportName } from '../../lib/client/transports/transport.js';
import { call, post, startCluster, startNode, TestSocket, until } from '../node/running.js';

for (const transport of ['websocket', 'sse', 'poll'] as const satisfies TransportName[]) {
  test(`over ${transport}: a message that is not kept reaches connected readers, but not the history`, async (t) => {
    const nodes = await startCluster(t, 3, { slots: 64 });
    const urls = nodes.map((node) => node.url);
    const alice = connect(urls[0]!, { user: 'alice', transports: [transport] });
    // `relay`: each reader stays on its own node
    const readers = urls.map((url) => connect(url, { transports: [transport], relay: true }));
    t.teardown(() => Promise.all([alice, ...readers].map((client) => client.close())));
    const rooms = readers.map((reader) => reader.subscribe('room', { after: 'start' }));
    const seen = rooms.map((room) => {
      const messages: Message[] = [];
      room.on('message', (m) => messages.push(m));
      return messages;
    });
    const allHave = (data: unknown) => seen.every((messages) => messages.some((m) => m.data === data));
    const { position } = await alice.publish('room', 'first');
    await until(() => allHave('first'), 'the first message');
    const result = await alice.publish('room', 'typing', { keep: false });
    t.like(result, { channel: 'room', position: '', copies: 0 });
    // a long-poll reader misses ephemeral messages between two of its polls, so repeat this one until all readers have it
    while (!allHave('typing')) {
      await new Promise((resolve) => setTimeout(resolve, 20));
      await alice.publish('room', 'typing', { keep: false });
    }
    // the message did not change the position of any reader
    for (const [i, messages] of seen.entries()) {
      t.like(
        messages.find((m) => m.data === 'typing'),
        { keep: false, position },
      );
      t.is(rooms[i]!.position, position);
    }
    await alice.publish('room', 'last');
    await until(() => allHave('last'), 'the last message');
    const { messages } = await alice.history('room');
    t.deepEqual(
      messages.map((m) => m.data),
      ['first', 'last'],
    );
  });
}

test('app servers can publish with `keep: false` over HTTP, with the publisher, and on a node in their process', async (t) => {
  const [node] = await startCluster(t, 2, { slots: 64 });
  const reader = await new TestSocket(t, `${node!.url}/v1/ws?channel=room&relay=1`).opened();
  await reader.waitFor('subscribed');
  const app = publisher(node!.url);
  t.teardown(() => app.close());
  const { position } = await app.publish('room', 0);
  // an ephemeral message may overtake a stored one
  await reader.waitFor('message');
  t.is((await app.publish('room', 1, { keep: false })).copies, 0);
  t.like(await reader.waitFor('message', 2), { data: 1, keep: false, position });
  const { body } = await post(node!, '/v1/publish', { channel: 'room', data: 2, keep: false, id: 'mine' });
  t.deepEqual(body, { id: 'mine', channel: 'room', position: '', copies: 0 });
  t.like(await reader.waitFor('message', 3), { data: 2, id: 'mine' });
  await node!.publish('room', 3, { keep: false, as: 'alice' });
  t.like(await reader.waitFor('message', 4), { data: 3, user: 'alice', keep: false });
  t.is((await call(node!, '/v1/history/room')).body.messages.length, 1);
  const refused = await post(node!, '/v1/publish', { channel: 'room', data: 2, keep: 'no' });
  t.is(refused.body.error.code, 'bad-request');
});

test('a slow reader misses only messages that are not kept', async (t) => {
  const node = await startNode(t);
  const reader = await new TestSocket(t, `${node.url}/v1/ws?channel=room`).opened();
  await reader.waitFor('subscribed');
  reader.ws.pause();
  // 7 × 16 × 60 kB are far more than the buffers of the operating system hold, so the node has to drop some
  const batchCount = 7;
  const batch = Array.from({ length: 16 }, () => ({ channel: 'room', data: 'x'.repeat(60_000), keep: false }));
  for (let i = 0; i < batchCount; i++) await post(node, '/v1/publish', { messages: batch });
  for (let i = 0; i < 3; i++) await post(node, '/v1/publish', { channel: 'room', data: i });
  reader.ws.resume();
  const kept = () => reader.of('message').filter((m) => m.keep !== false);
  await until(() => kept().length === 3, 'the three messages that are kept');
  t.deepEqual(
    kept().map((m) => m.data),
    [0, 1, 2],
  );
  t.true(reader.of('message').length < batchCount * batch.length);
  t.is(reader.closed, undefined);
});
