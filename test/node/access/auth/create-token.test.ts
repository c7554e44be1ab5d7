/** Tokens that an app makes in code. */
import test from 'ava';
import { createToken } from '../../../../lib/index.js';
import { post, startNode } from '../../running.js';

const secret = 'a secret of more than thirty-two bytes';

test('a token that the app creates lets its user publish only to the channels it lists', async (t) => {
  const node = await startNode(t, { tokenSecret: secret });
  const token = await createToken({ user: 'alice', secret, channels: { pub: ['room:*'] }, expires: '5m' });
  const publish = (channel: string) =>
    post(node, '/v1/publish', { channel, data: 1 }, { authorization: `Bearer ${token}` });
  t.is((await publish('room:1')).status, 200);
  t.is((await publish('other')).status, 403);
  t.is((await node.history('room:1')).messages[0]!.user, 'alice');
});

test('a token cannot be created without a user or a secret, or with an invalid expiry', async (t) => {
  await t.throwsAsync(createToken({ user: '', secret }), { code: 'bad-request' });
  await t.throwsAsync(createToken({ user: 'alice', secret: '' }), { code: 'bad-request' });
  await t.throwsAsync(createToken({ user: 'alice', secret, expires: 'soon' }), { message: /^expires: / });
});
