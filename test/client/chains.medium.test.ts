/** A publisher sends messages with `id` or `as` together, and real nodes store them once and in order. */
import test from 'ava';
import { publisher } from '../../lib/client/index.js';
import { OVERLOADED } from '../../lib/core/log/append.js';
import type { Node } from '../../lib/index.js';
import { startCluster, startNode, TestSocket, until } from '../node/running.js';

const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const stored = async (node: Node) => (await node.history('room', { limit: 1_000 })).messages.map(({ data }) => data);
const optionsOf = (i: number) => [{ id: `m${i}` }, { as: `user${i % 7}` }, { id: `m${i}`, as: 'ann' }][i % 3]!;
const ownerOf = (nodes: Node[]): Node =>
  nodes.find(({ core }) => core.channels.owns(core.channels.copies.table!.slotOf('room')))!;

async function openSocket(t: Parameters<typeof startNode>[0], node: Node) {
  const socket = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  socket.send({ type: 'connect', relay: true });
  t.true((await socket.waitFor('connected')).follows);
  let ref = 0;
  /** Publishes a chain, and returns `stored` or the error code for each message. */
  return async (...ids: string[]): Promise<string[]> => {
    const messages = ids.map((id, i) => ({ channel: 'room', data: id, id, follows: i > 0 }));
    socket.send({ type: 'publish', ref: ++ref, messages });
    const { results } = await socket.waitFor('published', ref);
    return results.map((result) => ('error' in result ? result.error.code : 'stored'));
  };
}

test('a chain continues after a duplicate, and ends at a refusal', async (t) => {
  const node = await startNode(t);
  const publish = await openSocket(t, node);
  t.deepEqual(await publish('a', 'b'), ['stored', 'stored']);
  t.deepEqual(await publish('a', 'b', 'c'), ['stored', 'stored', 'stored']);
  await node.deleteMessage('room', 'b');
  t.deepEqual(await publish('d', 'b', 'e', 'f'), ['stored', 'deleted', 'order', 'order']);
  t.deepEqual(await stored(node), ['a', 'c', 'd']);
});

test('a node that is not the owner takes only the first message of a chain', async (t) => {
  const nodes = await startCluster(t, 2);
  const publish = await openSocket(t, nodes.find((node) => node !== ownerOf(nodes))!);
  t.deepEqual(await publish('a', 'b'), ['stored', 'order']);
});

test('messages keep their order although the owner refuses some attempts, and a replay stores nothing', async (t) => {
  const node = await startNode(t);
  const app = publisher(node.url);
  t.teardown(() => app.close());
  await until(() => app.ownerOf('room') !== undefined, 'the table');
  const { channels } = node.core;
  const append = channels.append.bind(channels);
  let [attempts, followed] = [0, 0];
  channels.append = (request, now) => {
    if (request.onAccepted) followed++;
    return ++attempts % 45 === 0 ? request.done(OVERLOADED) : append(request, now);
  };
  await Promise.all(numbers(300).map((i) => app.publish('room', i, optionsOf(i))));
  t.true(followed > 200);
  const withIds = numbers(300).filter((i) => 'id' in optionsOf(i));
  await Promise.all(withIds.map((i) => app.publish('room', i, optionsOf(i))));
  t.deepEqual(await stored(node), numbers(300));
});

for (const drain of [true, false]) {
  test(`messages are stored once and in order while their owner ${drain ? 'leaves' : 'fails'}`, async (t) => {
    const nodes = await startCluster(t, 3);
    const owner = ownerOf(nodes);
    const other = nodes.find((node) => node !== owner)!;
    const app = publisher(nodes.map(({ url }) => url));
    t.teardown(() => app.close());
    await until(() => app.ownerOf('room') !== undefined, 'the table');
    const published = numbers(900).map((i) => app.publish('room', i, optionsOf(i)));
    await published[100];
    await Promise.all([owner.close({ drain }), ...published]);
    t.deepEqual(await stored(other), numbers(900));
  });
}
