/** `GET /v1/state/{channel}`. */
import test from 'ava';
import { createToken } from '../../../../lib/node/access/auth/create-token.js';
import { call, post, startCluster, startNode } from '../../running.js';

test('any node returns the values by key, and a position after which no change is missing', async (t) => {
  const nodes = await startCluster(t, 2, { history: 2 });
  const [node] = nodes;
  await post(node!, '/v1/publish', '{"channel":"a/b","key":"__proto__","data":12345678901234567890}');
  await node!.publish('a/b', new Uint8Array([1, 2, 3]), { key: 'bytes' });
  for (const data of ['Lunch', 'Dinner']) await node!.publish('a/b', data, { key: 'topic' });
  for (const data of [1, null]) await node!.publish('a/b', data, { key: 'gone' });
  for (const each of nodes) {
    const text = await (await fetch(`${each.url}/v1/state/a%2Fb`)).text();
    t.true(text.startsWith('{"state":{"__proto__":12345678901234567890,"bytes":"AQID","topic":"Dinner"},'), text);
    t.like(JSON.parse(text), { base64: ['bytes'], gap: false });
  }
  const { position } = (await call(node!, '/v1/state?channel=a/b')).body;
  await node!.publish('a/b', 'Supper', { key: 'topic' });
  const { body } = await call(node!, `/v1/poll?channel=a/b&relay=1&after=${position}`);
  t.like(body, { gap: false, messages: { length: 1, 0: { key: 'topic', data: 'Supper' } } });
});

test('a state of several pages comes whole, and the metric counts its keys', async (t) => {
  const node = await startNode(t, { keys: 3_000 });
  await Promise.all(Array.from({ length: 2_500 }, (_, i) => node.publish('room', i, { key: `k${i}` })));
  t.is(Object.keys((await call(node, '/v1/state/room')).body.state).length, 2_500);
  t.deepEqual((await call(node, '/v1/state/empty')).body.state, {});
  t.regex((await call(node, '/metrics')).body, /^halod_keys 2500$/m);
});

test('only a client that may read the channel gets its state', async (t) => {
  const secret = 'a secret for tokens';
  const node = await startNode(t, { tokenSecret: secret });
  const token = await createToken({ user: 'ann', channels: ['room'], secret });
  t.is((await call(node, '/v1/state/room')).status, 401);
  t.is((await call(node, `/v1/state/other?token=${token}`)).status, 403);
  t.is((await call(node, `/v1/state/room?token=${token}`)).status, 200);
});
