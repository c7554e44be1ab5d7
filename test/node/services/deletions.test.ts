/** Deleting messages: over HTTP, through a node in the app's own process, and what clients see of it. */
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { connect, type Message } from '../../../lib/client/index.js';
import type { TransportName } from '../../../lib/client/transports/transport.js';
import type { Node } from '../../../lib/node/node.js';
import { call, post, startNode, until } from '../running.js';

async function idsOf(node: Node, channel = 'room'): Promise<string[]> {
  const { body } = await call(node, `/v1/history/${encodeURIComponent(channel)}`);
  return body.messages.map(({ id }: Message) => id);
}

const remove = (node: Node, path: string, headers = {}) =>
  call(node, `/v1/history/${path}`, { method: 'DELETE', headers });

test('an app can delete one message, or all messages of a channel', async (t) => {
  const node = await startNode(t);
  for (const id of ['a', 'b/1', 'c']) await post(node, '/v1/publish', { channel: 'a room/1', data: id, id });
  const answer = await remove(node, 'a%20room%2F1/b%2F1');
  t.like(answer, { status: 200, body: { channel: 'a room/1', id: 'b/1', copies: 1 } });
  t.deepEqual(await idsOf(node, 'a room/1'), ['a', 'c']);
  t.is((await remove(node, 'a%20room%2F1')).status, 200);
  t.deepEqual(await idsOf(node, 'a room/1'), []);
  t.is((await remove(node, 'a/b/c')).status, 400, 'slashes in names must be encoded');
});

test('a deletion that names its message in the body deletes nothing', async (t) => {
  const node = await startNode(t);
  await node.publish('room', 1, { id: 'a' });
  const withBody = (body: string) =>
    call(node, '/v1/history/room', { method: 'DELETE', body, headers: { 'content-type': 'application/json' } });
  t.is((await withBody('{"id":"b"}')).status, 400);
  t.deepEqual(await idsOf(node), ['a']);
  t.is((await withBody('{}')).status, 200);
});

test('only an app can delete messages', async (t) => {
  const node = await startNode(t, { apiKey: 'the api key' });
  t.is((await remove(node, 'room/a')).status, 401);
  t.is((await remove(node, 'room/a', { authorization: 'Bearer the api key' })).status, 200);
});

test('a deleted message stays deleted after a restart, and its text is not on disk', async (t) => {
  const data = await mkdtemp(join(tmpdir(), 'halod-deletions-'));
  t.teardown(() => rm(data, { recursive: true, force: true }));
  const first = await startNode(t, { data });
  for (const id of ['a', 'b']) await first.publish('room', `the secret of ${id}`, { id });
  await first.deleteMessage('room', 'b');
  await first.close({ drain: false });
  const second = await startNode(t, { data });
  t.deepEqual(await idsOf(second), ['a']);
  const files = () => readdirSync(data).filter((name) => name.startsWith('history'));
  // after its start, a node replaces files with deleted messages by snapshots
  await until(() => !files().includes('history-000001.log'));
  await second.close({ drain: false });
  const text = (await Promise.all(files().map((name) => readFile(join(data, name), 'latin1')))).join();
  t.true(text.includes('the secret of a'));
  t.false(text.includes('the secret of b'));
});

for (const transport of ['websocket', 'sse', 'poll'] satisfies TransportName[]) {
  test(`a client learns that a message was deleted, over ${transport}`, async (t) => {
    const node = await startNode(t);
    const client = connect(node.url, { transports: [transport] });
    t.teardown(() => client.close());
    const [seen, deleted] = [[] as unknown[], [] as (string | null)[]];
    const room = client.subscribe('room', { after: 'start' });
    room.on('message', ({ id }) => seen.push(id));
    // null: all messages of the channel
    room.on('deleted', ({ id }) => deleted.push(id));
    for (const id of ['a', 'b']) await node.publish('room', 1, { id });
    await until(() => seen.length === 2);
    await node.deleteMessage('room', 'a');
    await node.deleteHistory('room');
    await until(() => deleted.length === 2);
    t.deepEqual(
      [seen, deleted],
      [
        ['a', 'b'],
        ['a', null],
      ],
    );
    t.deepEqual((await room.history()).messages, []);
  });
}

test('a user who copies the id of another sender can have only their own message deleted', async (t) => {
  const node = await startNode(t);
  const senders = async () => (await node.history('room')).messages.map(({ user, data }) => [user, data]);
  await node.publish('room', 'from the app', { id: 'a' });
  for (const as of ['ann', 'bob', 'eve']) await node.publish('room', as, { id: 'a', as });
  await node.publish('room', 'edited', { replaces: 'a', as: 'ann' });
  await t.throwsAsync(node.deleteMessage('room', 'a'), { code: 'bad-request', message: /several senders.*`as`/ });
  t.like(await remove(node, 'room/a'), { status: 400 });
  t.is((await senders()).length, 4);

  await node.deleteMessage('room', 'a', { as: 'eve' });
  t.like(await remove(node, 'room/a?as=bob'), { status: 200 });
  await node.deleteMessage('room', 'a', { as: 'a user without a message' });
  t.deepEqual(await senders(), [
    [undefined, 'from the app'],
    ['ann', 'edited'],
  ]);
  await t.throwsAsync(node.publish('room', 1, { id: 'a', as: 'eve' }), { code: 'deleted' });
  await t.notThrowsAsync(node.publish('room', 'from the app', { id: 'a' }));

  await node.deleteMessage('room', 'a', { as: 'ann' });
  await node.deleteMessage('room', 'a');
  t.deepEqual(await senders(), []);
});

test("a deletion for one user leaves another's value with that id, at the node and at every kind of reader", async (t) => {
  const node = await startNode(t);
  const client = connect(node.url);
  t.teardown(() => client.close());
  const [page, app] = [client.subscribe('room', { state: true }), node.subscribe('room', { state: true })];
  const pattern = node.subscribe({ match: 'ro*' });
  const events: unknown[] = [];
  page.on('deleted', ({ id, user }) => events.push([id, user]));
  app.on('message', () => {}).on('deleted', ({ id, user }) => events.push([id, user]));
  pattern.on('message', () => {}).on('deleted', ({ id, user }) => events.push([id, user]));
  await once(pattern, 'subscribed');
  const { position } = await node.publish('room', 0);
  for (const as of ['ann', 'eve']) await node.publish('room', 1, { id: 'a', key: as, as });
  await until(() => page.state.size === 2 && app.state.size === 2);
  await node.deleteMessage('room', 'a', { as: 'eve' });
  await until(() => events.length === 3);
  t.deepEqual(events, new Array(3).fill(['a', 'eve']));
  for (const state of [page.state, app.state, await node.channelState('room')]) t.deepEqual([...state.keys()], ['ann']);
  t.like((await node.history('room', { after: position })).deleted, [{ id: 'a', user: 'eve' }]);
});

test('readers do not mistake a deleted message for a lost one', async (t) => {
  const node = await startNode(t);
  const [writer, reader] = [connect(node.url), connect(node.url)];
  t.teardown(() => Promise.all([writer.close(), reader.close()]));
  const ids: string[] = [];
  for (const data of [1, 2, 3]) ids.push((await writer.publish('room', data)).id);
  await node.deleteMessage('room', ids[1]!);
  const [seen, gaps] = [[] as unknown[], [] as unknown[]];
  const room = reader.subscribe('room', { after: 'start' });
  room.on('gap', (gap) => gaps.push(gap));
  room.on('message', ({ data }) => seen.push(data));
  await writer.publish('room', 4);
  await until(() => seen.includes(4));
  t.deepEqual([seen, gaps], [[1, 3, 4], []]);
});

test("a subscription through a node in the app's own process reports deletions too", async (t) => {
  const node = await startNode(t);
  const room = node.subscribe('room');
  const deleted: (string | null)[] = [];
  // a subscription reads only while there is a listener for messages
  room.on('message', () => undefined);
  room.on('deleted', ({ id }) => deleted.push(id));
  await node.publish('room', 1, { id: 'a' });
  await node.deleteMessage('room', 'a');
  await until(() => deleted.length === 1);
  t.deepEqual(deleted, ['a']);
});
