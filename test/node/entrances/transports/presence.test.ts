/** Presence for clients that use streams or polls without halod's client. */
import test, { type ExecutionContext } from 'ava';
import type { Node } from '../../../../lib/index.js';
import { call, startNode, TestSocket, TestStream, until } from '../../running.js';

async function enter(t: ExecutionContext, node: Node, user: string, presence = true): Promise<TestSocket> {
  const socket = await new TestSocket(t, `${node.url}/v1/ws?user=${user}`).opened();
  socket.send({ type: 'subscribe', channel: 'room', presence });
  // to the user's own channel, and to `room`
  await socket.waitFor('subscribed', 2);
  return socket;
}

test('a user who only reads is hidden from clients, but not from the app or a caller with the API key', async (t) => {
  const apiKey = 'a key that is long enough for a node';
  const node = await startNode(t, { apiKey });
  await enter(t, node, 'reader', false);
  const alice = await enter(t, node, 'alice');
  t.deepEqual((await alice.waitFor('members')).members, [{ user: 'alice', states: [{}] }]);
  alice.send({ type: 'presence', ref: 1, channel: 'room' });
  t.like(await alice.waitFor('presence'), { users: ['alice'], count: 1 });
  for (const path of ['/v1/presence/room', '/v1/presence/room?user=bob', '/v1/presence?channel=room'])
    t.deepEqual((await call(node, path)).body.users, ['alice'], path);
  const headers = { authorization: `Bearer ${apiKey}` };
  t.deepEqual((await call(node, '/v1/presence/room', { headers })).body.users, ['alice', 'reader']);
  t.like((await call(node, '/v1/poll?channel=room&presence=1', { headers })).body.presence[0], { count: 2 });
  t.deepEqual((await node.presence('room')).users, ['alice', 'reader']);
});

test('the app and HTTP callers get a state for each connection that uses presence', async (t) => {
  const node = await startNode(t);
  await enter(t, node, 'alice', false);
  await enter(t, node, 'alice');
  const typing = await enter(t, node, 'alice');
  typing.send({ type: 'state', channel: 'room', state: { typing: true } });
  typing.send({ type: 'presence', ref: 1, channel: 'room' });
  const members = [{ user: 'alice', state: { typing: true }, states: [{}, { typing: true }] }];
  t.deepEqual((await typing.waitFor('presence')).members, members);
  t.deepEqual((await node.presence('room')).members, members);
  t.deepEqual((await call(node, '/v1/presence/room')).body.members, members);
});

test('a stream with ?presence=1 begins with the present users, followed by changes', async (t) => {
  const node = await startNode(t);
  await enter(t, node, 'alice');
  const stream = await TestStream.open(t, `${node.url}/v1/subscribe?channel=room&presence=1`);
  const firstData = async (event: string) => {
    await until(() => stream.events.some((each) => each.event === event), event);
    return stream.events.find((each) => each.event === event)!.data;
  };
  // the stream itself is the anonymous reader
  t.like(await firstData('members'), { channel: 'room', members: [{ user: 'alice' }], count: 1, anonymous: 1 });
  await enter(t, node, 'bob');
  t.like(await firstData('members-changed'), { channel: 'room', joined: [{ user: 'bob' }], left: [], count: 2 });
});

test('a poll returns the present users, and the next poll waits until they change', async (t) => {
  const node = await startNode(t);
  const poll = (request: object, after: string) => {
    const presence = encodeURIComponent(JSON.stringify({ room: request }));
    return call(
      node,
      `/v1/poll?user=alice&channel=room&wait=20&presence=${presence}&after=${encodeURIComponent(after)}`,
    );
  };
  const state = { status: 'online' };
  let answer = (await poll({ state }, 'now')).body;
  t.like(answer.presence[0], { type: 'members', members: [{ user: 'alice', state }] });
  // right after the node's start, its list may be incomplete; then the next poll returns the complete one
  while (!answer.presence[0].complete) {
    answer = (await poll({ state, known: answer.presence[0].version }, answer.position)).body;
  }
  const waiting = poll({ state, known: answer.presence[0].version }, answer.position);
  await until(() => node.stats.polls === 1);
  await enter(t, node, 'bob');
  t.like((await waiting).body.presence[0], { type: 'members-changed', joined: [{ user: 'bob' }] });
});

test('an invalid `presence` parameter is refused', async (t) => {
  const node = await startNode(t);
  for (const presence of [
    'yes',
    '[1]',
    '{"room":7}',
    '{"room":{"known":7}}',
    ...['', 7, 'x'.repeat(37)].map((tab) => JSON.stringify({ room: { tab } })),
  ]) {
    const { status, body } = await call(node, `/v1/poll?channel=room&wait=0&presence=${encodeURIComponent(presence)}`);
    t.is(status, 400, presence);
    t.is(body.error.code, 'bad-request');
  }
});
