/** Limits for users and addresses: one client sends or requests as much as it can, and others are still served. */
import { once } from 'node:events';
import { connect } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { SignJWT } from 'jose';
import { LIMITS } from '../../../../lib/base/limits.js';
import { TurnBudget } from '../../../../lib/node/access/limits/turn-budget.js';
import { PEER_PATH } from '../../../../lib/wire/peer/handshake.js';
import { call, post, startNode, TestSocket, TestStream, until, WS_CLOSE, within } from '../../running.js';
import { refillSteadily } from './steady-refills.js';

const tokenSecret = 'a secret of more than thirty-two bytes';

function tokenOf(user: string): Promise<string> {
  const key = new TextEncoder().encode(tokenSecret);
  return new SignJWT({ sub: user }).setProtectedHeader({ alg: 'HS256' }).setExpirationTime('1h').sign(key);
}

/** Does not wait until the WebSocket is open, because a refused one is closed immediately. */
async function open(t: ExecutionContext, url: string, user: string): Promise<TestSocket> {
  return new TestSocket(t, `${url}/v1/ws?token=${await tokenOf(user)}`);
}

test.serial('messages that a user sends too fast are delayed but not lost, and other users do not wait', async (t) => {
  refillSteadily(t);
  const { url } = await startNode(t, { usersMay: ['read:*', 'publish:*'], tokenSecret, userMessageRate: 20 });
  const [alice, bob] = [await open(t, url, 'alice'), await open(t, url, 'bob')];
  for (const each of [alice, bob]) await each.waitFor('connected');
  // the messages are so large that the node reads only a few at a time
  const [count, padding] = [100, 'x'.repeat(8_000)];
  for (let i = 0; i < count; i++) alice.send({ type: 'ping', padding });
  // a burst of two seconds' worth is allowed
  await alice.waitFor('pong', 40);
  bob.send({ type: 'ping' });
  await bob.waitFor('pong');
  t.true(alice.of('pong').length < count);
  await alice.waitFor('pong', count);
  t.is(alice.closed, undefined);
});

test.serial('messages that were sent too fast and still wait when their client disconnects are dropped', async (t) => {
  refillSteadily(t);
  const { url, stats } = await startNode(t, { usersMay: ['read:*', 'publish:*'], tokenSecret, userMessageRate: 10 });
  const clients = await Promise.all(Array.from({ length: 50 }, () => open(t, url, 'alice')));
  for (const client of clients) await client.waitFor('connected');
  const publish = { type: 'publish', ref: 1, messages: [{ channel: 'room', data: 1 }] };
  for (const client of clients) for (let i = 0; i < 10; i++) client.send(publish);
  // two seconds' worth is published immediately, and the rest waits
  await until(() => stats.publishesWs >= 20);
  for (const client of clients) client.ws.terminate();
  const published = stats.publishesWs;
  await until(() => stats.webSockets === 0);
  // Only the second write to a client shows that it is gone, so a few more get through.
  t.true(stats.publishesWs <= published + 10, `${stats.publishesWs - published} more were published`);
});

test('a user who publishes too much over HTTP is asked to try again later', async (t) => {
  const node = await startNode(t, { usersMay: ['read:*', 'publish:*'], tokenSecret, userMessageRate: 100 });
  const messages = new Array(1_000).fill({ channel: 'a', data: 1 });
  const publish = async (user: string): Promise<number> =>
    (await post(node, '/v1/publish', { messages }, { authorization: `Bearer ${await tokenOf(user)}` })).status;
  const statuses = await Promise.all(Array.from({ length: 8 }, () => publish('alice')));
  // the first batch uses up the limit, even for requests that were admitted before its body was read
  t.deepEqual(statuses.sort(), [200, ...new Array(7).fill(429)]);
  t.is(await publish('bob'), 200);
});

test('the number of connections of a user is limited, over all transports together', async (t) => {
  const { url } = await startNode(t, { usersMay: ['read:*', 'publish:*'], tokenSecret, userConnections: 2 });
  const token = await tokenOf('alice');
  const first = await open(t, url, 'alice');
  await first.waitFor('connected');
  const stream = await TestStream.open(t, `${url}/v1/subscribe?token=${token}`);
  t.is((await (await open(t, url, 'alice')).waitFor('error')).error.code, 'too-many');
  t.is((await call({ url }, `/v1/poll?token=${token}&wait=0`)).status, 429);
  await (await open(t, url, 'bob')).waitFor('connected');
  first.ws.close();
  await until(() => first.closed !== undefined);
  await (await open(t, url, 'alice')).waitFor('connected');
  t.is(stream.response.status, 200);
});

test('the limit on connections from one address applies to the address that a trusted proxy reports', async (t) => {
  const node = await startNode(t, { trustProxy: ['loopback'], apiKey: 'api key of this test', addressConnections: 2 });
  const connect = async (address: string): Promise<TestSocket> =>
    new TestSocket(t, `${node.url}/v1/ws`, [], { headers: { 'x-forwarded-for': address } }).opened();
  for (let i = 0; i < 2; i++) await connect('203.0.113.7');
  await t.throwsAsync(connect('203.0.113.7'), { message: /429/ });
  await connect('203.0.113.8');
  t.is(node.stats.refusedLimits, 1);
});

test('thousands of polls on one connection count as one poll, and most are never handled', async (t) => {
  const node = await startNode(t);
  const socket = connect(Number(new URL(node.url).port), '127.0.0.1');
  t.teardown(() => socket.destroy());
  socket.on('error', () => {});
  await once(socket, 'connect');
  const poll = 'GET /v1/poll?channel=room&wait=60 HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n';
  socket.write(poll.repeat(10));
  await until(() => node.stats.httpRequests === 10);
  await until(() => node.stats.polls === 1);
  const closed = once(socket, 'close').catch(() => undefined);
  socket.write(poll.repeat(5_000));
  await within(closed, 'the end of a connection that does not wait for answers');
  await until(() => node.stats.polls === 0);
  t.is(node.stats.httpRequests, 1 + LIMITS.requestsUnanswered, 'the first one, and those that may wait behind it');
  t.is(node.stats.internalErrors, 0);
});

test('if many clients of one address request megabytes, only one gets them, and another address does not wait', async (t) => {
  const apiKey = 'api key of this test';
  const node = await startNode(t, { trustProxy: ['loopback'], apiKey, addressByteRate: 1_000 });
  const messages = Array.from({ length: 10 }, () => ({ channel: 'room', data: 'x'.repeat(50_000) }));
  await post(node, '/v1/publish', { messages }, { authorization: `Bearer ${apiKey}` });
  const open = (address: string): Promise<TestSocket> =>
    new TestSocket(t, `${node.url}/v1/ws?user=eve`, [], { headers: { 'x-forwarded-for': address } }).opened();
  const flood = await Promise.all(Array.from({ length: 20 }, () => open('203.0.113.7')));
  for (const client of flood) client.send({ type: 'history', ref: 1, channel: 'room' });
  await until(() => flood.some((client) => client.of('history').length > 0));
  const other = await open('203.0.113.8');
  other.send({ type: 'history', ref: 1, channel: 'room' });
  t.is((await other.waitFor('history')).messages.length, 10);
  t.is(flood.filter((client) => client.of('history').length > 0).length, 1);
});

test('before its token is checked, a client cannot make the node buffer more than a small frame', async (t) => {
  const { url } = await startNode(t, { usersMay: ['read:*', 'publish:*'], tokenSecret });
  const frame = 'x'.repeat(LIMITS.unauthenticatedFrameBytesMax + 1);
  const stranger = await new TestSocket(t, `${url}/v1/ws`).opened();
  stranger.send(frame);
  t.like(await stranger.waitForClose(), { code: WS_CLOSE.tooBig, reason: 'the frame is larger than 8192 bytes' });
  const alice = await open(t, url, 'alice');
  await alice.waitFor('connected');
  alice.send({ type: 'publish', ref: 1, messages: [{ channel: 'room', data: frame }] });
  t.is((await alice.waitFor('published')).results.length, 1);
});

/** A turn is limited by time, so a fast machine could otherwise answer all requests in the first two. */
function slowDownRequests(t: ExecutionContext): void {
  const { run } = TurnBudget.prototype;
  TurnBudget.prototype.run = function (address, handle) {
    run.call(this, address, () => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
      handle();
    });
  };
  t.teardown(() => {
    TurnBudget.prototype.run = run;
  });
}

for (const path of ['/v1/ws', PEER_PATH]) {
  // serial, because its load would give the quotas of other tests time to refill
  test.serial(
    `when one address opens many connections to ${path} at once, a client of another address does not wait for all of them`,
    async (t) => {
      slowDownRequests(t);
      const node = await startNode(t, { trustProxy: ['loopback'] });
      const addresses = [...new Array<string>(500).fill('203.0.113.7'), '203.0.113.8'];
      const sockets = addresses.map(() => connect(Number(new URL(node.url).port), '127.0.0.1'));
      t.teardown(() => sockets.forEach((socket) => void socket.destroy()));
      await Promise.all(sockets.map((socket) => once(socket, 'connect')));
      await until(() => node.stats.sockets === sockets.length);
      const answered: string[] = [];
      sockets.forEach((socket, i) => {
        const address = addresses[i]!;
        socket.once('data', () => answered.push(address));
        socket.write(
          `GET ${address === '203.0.113.8' ? '/v1/ws' : path} HTTP/1.1\r\nhost: 127.0.0.1\r\nx-forwarded-for: ${address}\r\nconnection: upgrade\r\nupgrade: websocket\r\n` +
            'sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n',
        );
      });
      await until(() => answered.length === sockets.length);
      t.true(answered.indexOf('203.0.113.8') < answered.length / 2);
    },
  );
}
