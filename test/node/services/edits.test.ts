/** Edits and keys through the entry points of real nodes. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { connect, publisher } from '../../../lib/client/index.js';
import { call, post, startCluster, startNode, TestSocket, until } from '../running.js';

const dataOf = ({ data }: { data: unknown }) => data;

test('history lists the newest version in the place of the first, on every node and however it is paged', async (t) => {
  const nodes = await startCluster(t, 3, { history: 3 });
  const [node] = nodes;
  const first = await node!.publish('room', 'helo', { as: 'ann' });
  const second = await node!.publish('room', 'second');
  for (const text of ['hell', 'hello?', 'hello!', 'hello'])
    await node!.publish('room', text, { as: 'ann', replaces: first.id });
  for (const each of nodes) {
    const latest = await each.history('room');
    t.deepEqual(latest.messages.map(dataOf), ['hello', 'second']);
    t.like(latest.messages[0], { id: first.id, position: first.position, user: 'ann' });
    t.true(latest.messages[0]!.edited! >= latest.messages[1]!.time);
    t.deepEqual((await each.history('room', { before: second.position })).messages.map(dataOf), ['hello']);
    t.deepEqual((await call(each, '/v1/history/room?after=start')).body.messages.map(dataOf), ['hello', 'second']);
    const later = (await call(each, `/v1/history/room?after=${second.position}`)).body;
    t.deepEqual(later.messages, []);
    t.like(later.edited.at(-1), { replaces: first.id, data: 'hello', version: latest.messages[0]!.version });
  }
});

test('a reader that comes back gets the message and then its edit', async (t) => {
  const node = await startNode(t);
  const { id } = await node.publish('room', 1);
  await node.publish('room', 2, { replaces: id });
  const socket = await new TestSocket(t, `${node.url}/v1/ws?user=bob`).opened();
  socket.send({ type: 'subscribe', channel: 'room', last: 1 });
  t.like(await socket.waitFor('message', 2), { data: 2, replaces: id });
  t.like(socket.of('message')[0], { data: 1, id });
  t.deepEqual((await call(node, '/v1/poll?channel=room&after=start')).body.messages.map(dataOf), [1, 2]);
});

test('only its sender can edit a message, and only while the history has it', async (t) => {
  const node = await startNode(t);
  const { id } = await node.publish('room', 'mine', { as: 'ann' });
  const keyed = await node.publish('room', 1, { key: 'a', as: 'ann' });
  const edit = (replaces: string, as: string) => node.publish('room', 'secret', { replaces, as });
  await t.throwsAsync(edit(id, 'bob'), { code: 'forbidden' });
  await t.throwsAsync(edit('other', 'ann'), { code: 'not-found' });
  await t.throwsAsync(edit(keyed.id, 'ann'), { code: 'bad-request' });
  await t.throwsAsync(edit((await edit(id, 'ann')).id, 'ann'), { code: 'not-found' });
  await node.deleteMessage('room', id);
  await t.throwsAsync(edit(id, 'ann'), { code: 'deleted' });
  t.false(JSON.stringify(await node.history('room', { after: 'start' })).includes('secret'));
});

test('fields that do not go together are refused alike over HTTP and in the process', async (t) => {
  const node = await startNode(t);
  const wrong = [
    { key: '' },
    { key: 1 },
    { key: 'x'.repeat(256) },
    { key: 'a', replaces: 'b' },
    { key: 'a', while: 'here' },
    { key: 'a', end: true },
    { key: 'a', ifAbsent: true, keep: false },
    { ifAbsent: true },
    { replaces: 'b', keep: false },
  ];
  for (const fields of wrong) {
    const { body } = await post(node, '/v1/publish', { channel: 'room', data: 1, ...fields });
    t.is(body.error?.code, 'bad-request', JSON.stringify(fields));
    await t.throwsAsync(node.publish('room', 1, fields as object), { code: 'bad-request' });
  }
});

test('values of any kind come back from --data after their messages have left the history', async (t) => {
  const data = await mkdtemp(join(tmpdir(), 'halod-keys-'));
  const values = new Map<string, unknown>([
    ['__proto__', { a: 1 }],
    ['grüße 🌍', 'é'],
    ['bytes', Buffer.of(0, 255)],
  ]);
  const first = await startNode(t, { data, history: 1 });
  for (const [key, value] of values) await first.publish('room', value, { key });
  await first.publish('room', 'no key');
  await first.close();
  for (let start = 0; start < 2; start++) {
    const node = await startNode(t, { data, history: 1 });
    const state = await node.channelState('room');
    state.set('bytes', Buffer.from(state.get('bytes') as Uint8Array));
    t.deepEqual(state, values);
    await node.close();
  }
  await rm(data, { recursive: true });
});

test('the embedded node and the publisher refuse misspelled key options, and ignore other names', async (t) => {
  const node = await startNode(t);
  const out = publisher(node.url);
  t.teardown(() => out.close());
  for (const sender of [node, out]) {
    for (const [name, meant] of Object.entries({
      ifabsent: 'ifAbsent',
      replace: 'replaces',
      Key: 'key',
      whlie: 'while',
    })) {
      const message = new RegExp(`did you mean ${meant}\\?`);
      await t.throwsAsync(sender.publish('room', 1, { [name]: 'a' }), { code: 'bad-request', message });
    }
    await sender.publish('room', 2, { trace: 'a' } as object);
  }
  t.deepEqual((await node.history('room')).messages.map(dataOf), [2, 2]);
});

test('the publisher publishes and edits on behalf of users, in order with its own messages', async (t) => {
  const node = await startNode(t);
  const out = publisher(node.url);
  t.teardown(() => out.close());
  const senders = [undefined, 'ann', 'bob', undefined, 'ann'];
  await out.publishMany(senders.map((as, data) => ({ channel: 'room', data, as })));
  for (const as of ['ann', 'bob']) await out.publish('room', 'first', { id: 'same', as });
  await out.publish('room', 'edited', { replaces: 'same', as: 'ann' });
  const { messages } = await node.history('room');
  t.deepEqual(messages.map(dataOf), [0, 1, 2, 3, 4, 'edited', 'first']);
  t.deepEqual(
    messages.map(({ user }) => user),
    [...senders, 'ann', 'bob'],
  );
});

test('a subscription of the node gets an edit as `edited`, and the removal of a key as a message with null', async (t) => {
  const node = await startNode(t);
  const { id } = await node.publish('room', 'helo');
  await node.publish('room', 'hello', { replaces: id });
  await node.publish('room', 1, { key: 'a' });
  await node.publish('room', null, { key: 'a' });
  await node.publish('room', null, { end: true });
  const heard: unknown[] = [];
  node
    .subscribe('room', { after: 'start' })
    .on('message', ({ key, data }) => heard.push([key, data]))
    .on('edited', (edit) => heard.push(['edited', edit.id, edit.data]));
  await until(() => heard.length === 4);
  t.deepEqual(heard, [
    [undefined, 'helo'],
    ['edited', id, 'hello'],
    ['a', 1],
    ['a', null],
  ]);
  const looped: unknown[] = [];
  for await (const { data } of node.subscribe('room', { after: 'start' })) looped.push(data);
  t.deepEqual(looped, ['hello', 1, null]);
});

test("an edit in the user's own channel is the client's event `edited`, and changes a message that waits for a listener", async (t) => {
  const node = await startNode(t);
  const { id } = await node.publish('@ann', 'helo');
  await node.publish('@ann', 'hello', { replaces: id });
  const client = connect(node.url, { user: 'ann', after: 'start' });
  t.teardown(() => client.close());
  t.like(await new Promise((resolve) => client.on('edited', resolve)), { id, data: 'hello' });
  t.like(await new Promise((resolve) => client.on('message', resolve)), { id, data: 'hello' });
});

test('an edit is deleted only with its message', async (t) => {
  const node = await startNode(t);
  await node.publish('room', 'first', { id: 'm', as: 'ann' });
  await node.publish('room', 'second', { id: 'e', replaces: 'm', as: 'ann' });
  await t.throwsAsync(node.deleteMessage('room', 'e'), { code: 'bad-request', message: /its message, m,/ });
  await node.publish('room', 'same id as the edit', { id: 'e', as: 'bob' });
  await node.deleteMessage('room', 'e');
  t.deepEqual((await node.history('room')).messages.map(dataOf), ['second']);
});
