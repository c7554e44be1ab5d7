/** Small requests that cause much work count for more in the limits of their user, and a refusal always reaches its sender. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { mock } from 'node:test';
import test from 'ava';
import { call, post, startCluster, startNode, TestSocket } from '../../running.js';
import { refillSteadily } from './steady-refills.js';

const apiKey = 'the key of the app in this test';
const asApp = { authorization: `Bearer ${apiKey}` };

test.serial('asking who is in a room counts by the members in the answer', async (t) => {
  refillSteadily(t);
  const node = await startNode(t, { apiKey, userMessageRate: 5 });
  const members = Array.from({ length: 120 }, (_, i) => new TestSocket(t, `${node.url}/v1/ws?user=u${i}`));
  for (const member of members) (await member.opened()).send({ type: 'subscribe', channel: 'room', presence: true });
  for (const member of members) await member.waitFor('subscribed', 2);
  // a user may send ten messages at once, and each answer counts as seven
  const alice = new TestSocket(t, `${node.url}/v1/ws?user=alice`);
  await alice.waitFor('connected');
  alice.send([1, 2, 3, 4].map((ref) => ({ type: 'presence', ref, channel: 'room' })));
  await alice.waitFor('error', 2);
  t.is(alice.of('presence').length, 2);
  const answers = await Promise.all([1, 2, 3, 4].map(() => call(node, '/v1/presence/room?user=bob')));
  t.true(answers.some(({ status }) => status === 429));
});

test('missed messages that come from another node count as bytes of the user', async (t) => {
  const [node] = await startCluster(t, 2, { apiKey, userByteRate: 1_000 });
  const names = Array.from({ length: 100 }, (_, i) => `room${i}`);
  const channel = names.find((name) => !node!.core.homeOf(name).self);
  await post(node!, '/v1/publish', { channel, data: 'x'.repeat(60_000) }, asApp);
  const alice = new TestSocket(t, `${node!.url}/v1/ws?user=alice&relay=1`);
  await alice.waitFor('connected');
  alice.send({ type: 'subscribe', channel, after: 'start' });
  await alice.waitFor('message');
  t.regex((await call(node!, '/v1/user?user=alice')).body.error.message, /--user-byte-rate is 1000/);
});

test.serial(
  'a sender that writes all of a huge body before it reads still gets the error with the limit',
  async (t) => {
    const { url } = await startNode(t);
    // the node reads a refused body for two seconds, which a stall would use up
    const { setTimeout } = globalThis;
    const timers = mock.method(globalThis, 'setTimeout', (run: () => void, ms: number, ...args: []) =>
      setTimeout(run, ms === 2_000 ? 20_000 : ms, ...args),
    );
    t.teardown(() => timers.mock.restore());
    const body = Buffer.alloc(20_000_000, ' ');
    const socket = connect(Number(new URL(url).port), '127.0.0.1').pause();
    socket.write(`POST /v1/publish HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: ${body.length}\r\n\r\n`);
    if (!socket.write(body)) await once(socket, 'drain');
    t.regex(Buffer.concat(await socket.toArray()).toString(), /^HTTP\/1.1 413 .*\d+ bytes/s);
  },
);
