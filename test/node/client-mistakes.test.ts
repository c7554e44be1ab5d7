/** A node says which channel it refuses and why, to the client and to operators, and warns of misspelled names. */

import test, { type ExecutionContext } from 'ava';
import { connect } from '../../lib/client/index.js';
import { type CreateNodeOptions, createToken } from '../../lib/index.js';
import { deriveKey } from '../../lib/node/auth/limited-key.js';
import { call, post, startNode, TestSocket, until } from './running.js';

const SECRET = 'a secret of more than thirty-two bytes';
const KEY = { authorization: 'Bearer the api key of this test' };

async function start(t: ExecutionContext, options: CreateNodeOptions = {}) {
  const node = await startNode(t, { apiKey: 'the api key of this test', ...options });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  return { node, warnings };
}

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`over ${transport}, a refusal names the channel and the reason, and is logged and counted`, async (t) => {
    const { node, warnings } = await start(t, {
      tokenSecret: SECRET,
      authorize: (_who, _action, channel) => channel !== 'room:shut',
    });
    const token = await createToken({ user: 'ann', secret: SECRET, channels: ['room:*'] });
    const client = connect(node.url, { token, transports: [transport] });
    t.teardown(() => client.close());
    const reasons = {
      'order:1': 'its token allows only "room:*"',
      '@bob': 'its token allows only "room:*"; this channel needs a pattern that begins with @',
      'room:shut': 'the application does not allow it',
    };
    for (const [channel, why] of Object.entries(reasons)) {
      const message = `this client may not read "${channel}": ${why}`;
      t.like(await new Promise((resolve) => client.subscribe(channel).on('error', resolve)), {
        code: 'forbidden',
        message,
      });
      await t.throwsAsync(client.history(channel), { message });
      await t.throwsAsync(client.publish(channel, 1), { message: message.replace('read', 'publish to') });
      t.deepEqual(warnings.splice(0), [`refused user "ann": ${message}`]);
    }
    t.regex(
      (await call(node, '/metrics', { headers: KEY })).body,
      /^halod_refused_total\{why="channel"\} ([6-9]|\d\d)$/m,
    );
  });
}

test('a name from a user cannot break the line of a warning, or turn its text around', async (t) => {
  const node = await startNode(t, { apiKey: 'the API key of the node' });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  await call(node, `/v1/history/${encodeURIComponent('a\u2028b\u202ec\u200fd')}`, {
    headers: { authorization: `Bearer ${deriveKey('the API key of the node', ['read:room'])}` },
  });
  await until(() => warnings.length > 0);
  t.true(warnings[0]!.includes('a\\u2028b\\u202ec\\u200fd'), warnings[0]);
});

test('a kick and the limit on channels are named as reasons', async (t) => {
  const { node, warnings } = await start(t, { clientChannels: 1 });
  const socket = new TestSocket(t, `${node.url}/v1/ws?user=ann&channel=a`);
  await socket.waitFor('subscribed', 2);
  socket.send({ type: 'subscribe', channel: 'b' });
  t.regex((await socket.waitFor('error')).error.message, /at most 1 channels .* not "b"/);
  await node.kick('ann', 'a');
  t.regex((await socket.waitFor('error', 2)).error.message, /read "a": the user was kicked/);
  t.is(warnings.length, 2);
});

test('a flood of refusals is counted, but only its start is logged', async (t) => {
  const { node, warnings } = await start(t, { authenticate: () => ({ user: 'ann' }) });
  const socket = new TestSocket(t, `${node.url}/v1/ws?user=ann`);
  await socket.waitFor('connected');
  socket.send(Array.from({ length: 100 }, (_, i) => ({ type: 'subscribe', channel: `@user${i}` })));
  await socket.waitFor('error', 100);
  t.is(node.stats.refusedChannels, 100);
  t.is(warnings.length, 20);
  t.regex(warnings[19]!, /another user's own channel .*only counted/);
});

test('over HTTP, a misspelled name is accepted with one warning, and a name of the caller without any', async (t) => {
  const { node, warnings } = await start(t);
  const message = { channel: 'a', data: 1, date: 1, ts: 1, metadata: 1 };
  for (const body of [
    { ...message, kye: 'k' },
    { ...message, kye: 'k' },
    { messages: [{ ...message, edn: true }] },
    { channels: ['a'], data: 1, di: 'x' },
  ])
    t.is((await post(node, '/v1/publish', body, KEY)).status, 200);
  t.is((await post(node, '/v1/publish?_=1&tokne_=1', { ...message, i_d: 'x' }, KEY)).status, 200);
  t.is((await post(node, '/v1/poll', { channels: [{ channel: 'a', after: 'start' }], wait_ms: 0 }, KEY)).status, 200);
  await until(() => warnings.length >= 6);
  t.deepEqual(
    warnings.map((text) => /"(\w+)".*did you mean (\w+)/.exec(text)!.slice(1).join(' ')),
    ['kye key', 'edn end', 'di id', 'tokne_ token', 'i_d id', 'wait_ms waitMs'],
  );
});
