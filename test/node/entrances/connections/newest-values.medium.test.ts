/** What a slow reader gets of messages with a key and `keep: false`. */

import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import type { Node } from '../../../../lib/node/node.js';
import { append } from '../../../../lib/node/process/core-queries.js';
import { draftOf } from '../../../../lib/node/services/publish.js';
import type { WireMessage } from '../../../../lib/wire/messages.js';
import { call, startNode, TestSocket, TestStream, until } from '../../running.js';

const COUNT = 900;

/** Publishes more in one turn than any reader has room for. `node.publish` would spread that over many turns. */
function flood(node: Node): Promise<unknown> {
  const padding = 'x'.repeat(8_000);
  const context = node['context'];
  const draft = (n: number) =>
    draftOf('room', { n, padding }, { key: `k${n % 3}`, keep: false, id: node.core.newId() });
  return Promise.all(Array.from({ length: COUNT }, (_, n) => append(context, draft(n), context.now())));
}

const newestOf = (messages: readonly WireMessage[]) =>
  Object.fromEntries(
    messages.flatMap(({ key, data }) => (key === undefined ? [] : [[key, (data as { n: number }).n]])),
  );

test('a slow WebSocket gets the newest of each key, at the position that it has reached by then', async (t) => {
  const node = await startNode(t);
  const socket = new TestSocket(t, `${node.url}/v1/ws?channel=room`);
  await socket.waitFor('subscribed');
  socket.ws.pause();
  for (let i = 0; i < 5; i++) await flood(node);
  await node.publish('room', { n: -1 }, { key: 'k0', keep: false });
  const { position } = await node.publish('room', 'kept');
  socket.ws.resume();
  await until(() => isDeepStrictEqual(newestOf(socket.of('message')), { k0: -1, k1: COUNT - 2, k2: COUNT - 1 }));
  t.true(socket.of('message').length < 5 * COUNT);
  t.is(socket.of('message').at(-1)!.position, position);
});

test('a slow stream and a long-poll get the newest of each key', async (t) => {
  const node = await startNode(t);
  const stream = await TestStream.open(t, `${node.url}/v1/subscribe?channel=room`, { accept: 'text/event-stream' });
  const polled = call(node, '/v1/poll?channel=room&wait=20');
  await until(() => node.stats.polls === 1 && stream.events.some(({ event }) => event === 'subscribed'));
  await flood(node);
  const newest = { k0: COUNT - 3, k1: COUNT - 2, k2: COUNT - 1 };
  await until(() => isDeepStrictEqual(newestOf(stream.messages.map(({ data }) => data)), newest));
  for (const messages of [stream.messages.map(({ data }) => data), (await polled).body.messages]) {
    t.true(messages.length < COUNT);
    t.deepEqual(newestOf(messages), newest);
  }
});
