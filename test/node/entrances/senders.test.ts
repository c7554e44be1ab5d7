/** The sender of a message, which the node sets, over every transport. */
import test from 'ava';
import { SignJWT } from 'jose';
import { LIMITS } from '../../../lib/base/limits.js';
import { connect, type Message } from '../../../lib/client/index.js';
import type { TransportName } from '../../../lib/client/transports/transport.js';
import { readServerMsgpack } from '../../wire/client/client-msgpack.js';
import { call, post, startNode, TestSocket, TestStream, until, within } from '../running.js';

const SECRET = 'a secret of more than thirty-two bytes';
const AS_APP = { authorization: 'Bearer the api key' };
const OPTIONS = { usersMay: ['read:*', 'publish:*'], tokenSecret: SECRET, apiKey: 'the api key' };

function tokenOf(user: string): Promise<string> {
  const claims = new SignJWT({ sub: user }).setProtectedHeader({ alg: 'HS256' }).setExpirationTime('1h');
  return claims.sign(new TextEncoder().encode(SECRET));
}

test('every transport delivers the sender of a message, and no sender if the app does not name one', async (t) => {
  const node = await startNode(t, OPTIONS);
  const token = await tokenOf('alice');
  const query = `channel=room&after=start&token=${token}`;
  const json = await new TestSocket(t, `${node.url}/v1/ws?${query}`).opened();
  const packed = await new TestSocket(t, `${node.url}/v1/ws?${query}`, ['halod.v1.msgpack'], {
    decode: readServerMsgpack,
  }).opened();
  const stream = await TestStream.open(t, `${node.url}/v1/subscribe?${query}`);
  await post(node, `/v1/publish?token=${token}`, { channel: 'room', data: 1 });
  await post(node, '/v1/publish', { channel: 'room', data: 2 }, AS_APP);
  await post(node, '/v1/publish', { channel: 'room', data: 3, as: 'bob' }, AS_APP);
  const senders = ['alice', undefined, 'bob'];
  for (const socket of [json, packed]) {
    await socket.waitFor('message', 3);
    t.deepEqual(
      socket.of('message').map((m) => m.user),
      senders,
    );
  }
  await until(() => stream.messages.length === 3);
  t.deepEqual(
    stream.messages.map(({ data }) => data.user),
    senders,
  );
  for (const path of ['/v1/history/room?', '/v1/poll?channel=room&after=start&']) {
    const { body } = await call(node, `${path}token=${token}`);
    t.deepEqual(
      body.messages.map((m: Message) => m.user),
      senders,
      path,
    );
  }
});

test('a client cannot publish as another user, over any transport', async (t) => {
  const node = await startNode(t, OPTIONS);
  const token = await tokenOf('mallory');
  const forged = { channel: 'room', data: 'send me money', as: 'alice' };
  const refused = await post(node, `/v1/publish?token=${token}&user=alice`, forged);
  t.is(refused.status, 403);
  const socket = await new TestSocket(t, `${node.url}/v1/ws?token=${token}&user=alice`).opened();
  // the second message is valid, and gets the sender's real name
  socket.send({ type: 'publish', ref: 1, messages: [forged, { ...forged, as: undefined }] });
  const { results } = await socket.waitFor('published');
  t.like(results[0], { error: { code: 'forbidden' } });
  const { body } = await call(node, `/v1/history/room?token=${token}`);
  t.deepEqual(
    body.messages.map((m: Message) => m.user),
    ['mallory'],
  );
});

test('only an app can end a channel, not a client', async (t) => {
  const node = await startNode(t, OPTIONS);
  const token = await tokenOf('mallory');
  const ends = [true, 'error'].map((end) => ({ channel: 'room', data: 'over', end }));
  for (const end of ends) t.is((await post(node, `/v1/publish?token=${token}`, end)).status, 403);
  const socket = await new TestSocket(t, `${node.url}/v1/ws?token=${token}`).opened();
  socket.send({ type: 'publish', ref: 1, messages: ends });
  const { results } = await socket.waitFor('published');
  for (const result of results) t.like(result, { error: { code: 'forbidden' } });
  t.is((await post(node, '/v1/publish', ends[0], AS_APP)).status, 200);
});

test('with `as`, a publish must not have a sequence number, and the user must be valid', async (t) => {
  const node = await startNode(t, OPTIONS);
  const message = { channel: 'room', data: 1, as: 'bob' };
  t.is((await post(node, '/v1/publish', { ...message, publisher: 'publisher1', seq: 1 }, AS_APP)).status, 400);
  for (const as of [5, 'a\nb', 'é'.repeat(LIMITS.userBytesMax / 2 + 1)]) {
    t.is((await post(node, '/v1/publish', { ...message, as }, AS_APP)).status, 400, String(as));
  }
});

for (const transport of ['websocket', 'sse', 'poll'] satisfies TransportName[]) {
  test(`the client reports the sender of a message, over ${transport}`, async (t) => {
    const node = await startNode(t);
    const alice = connect(node.url, { user: 'alice', transports: [transport] });
    t.teardown(() => alice.close());
    const room = alice.subscribe('room', { after: 'start' });
    const first = new Promise<Message>((resolve) => room.once('message', resolve));
    await alice.publish('room', 'hi');
    t.is((await within(first, 'the message')).user, 'alice');
    t.is((await room.history()).messages[0]!.user, 'alice');
  });
}
