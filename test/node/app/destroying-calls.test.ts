/** A call that would destroy more than its arguments suggest is refused, and destroys nothing. */
import test, { type ExecutionContext } from 'ava';
import { createToken, type Node } from '../../../lib/index.js';
import { call, startNode } from '../running.js';

const SECRET = 'the secret of this test, which is long enough';
const headers = { authorization: `Bearer ${SECRET}`, 'content-type': 'application/json' };
const SOON = Date.now() + 600_000;

/** A node with a message, a group and a valid token, which must all still be there after `act`. */
async function survives(t: ExecutionContext, act: (node: Node) => Promise<void>): Promise<void> {
  const node = await startNode(t, { apiKey: SECRET, tokenSecret: SECRET });
  const token = await createToken({ user: 'ann', secret: SECRET, channels: { sub: ['room'] } });
  await node.publish('room', 'hello', { id: 'a' });
  await call(node, '/v1/groups/work', { method: 'PUT', headers, body: '{"match":"job:*"}' });
  await act(node);
  t.like((await call(node, `/v1/history/room?token=${token}`)).body, { messages: [{ data: 'hello' }] });
  t.is((await call(node, '/v1/groups/work', { headers })).status, 200);
}

const WRONG_CALLS: readonly (readonly [method: keyof Node & string, ...args: unknown[]])[] = [
  ['deleteHistory', 'room', 'a'],
  ['deleteHistory', 'room', 'room'],
  ['deleteHistory', 'room', 17],
  ['deleteHistory', 'room', undefined],
  ['deleteHistory', 'room', { before: 0 }],
  ['deleteMessage', 'room'],
  ['deleteMessage', 'room', null],
  ['deleteMessage', 'room', 'a', { user: 'bob' }],
  ['deleteMessage', 'room', 'a', 'bob'],
  ['deleteMessage', 'room', 'a', { as: undefined }],
  ['deleteMessage', 'room', 'a', { as: null }],
  ['deleteMessage', 'room', 'a', { as: '' }],
  ['deleteMessage', 'room', 'a', { as: 'bob', before: 0 }],
  ['publish', 'room', undefined, { key: 'topic' }],
  ['disconnect', 'ann', 'room'],
  ['kick', 'ann', 'room', { client: 'phone' }],
  ['kick', 'ann', 'room', 600],
  ['revoke', 'ann'],
  ['revoke', { user: undefined, before: SOON }],
  ['revoke', { user: null, before: SOON }],
  ['revoke', { userId: 'bob', before: SOON }],
  ['revoke', { user: 'ann', id: undefined }],
  ['revoke', { user: 'ann', jti: 'one' }],
  ['revoke', { user: 'ann', before: undefined }],
  ['revoke', { user: 'ann' }, { before: 0 }],
];

test('the methods of a node refuse arguments that they would ignore', (t) =>
  survives(t, async (node) => {
    for (const [method, ...args] of WRONG_CALLS) {
      const result = Reflect.apply(node[method] as () => Promise<void>, node, args);
      await t.throwsAsync(result, { name: 'HalodError' }, `${method} ${JSON.stringify(args)}`);
    }
  }));

const WRONG_REQUESTS: readonly (readonly [method: string, path: string, body?: object])[] = [
  ['DELETE', '/v1/history/room?id=b'],
  ['DELETE', '/v1/history/room?user=bob'],
  ['DELETE', '/v1/history/room?age=3600'],
  ['DELETE', '/v1/history/room?from=b'],
  ['DELETE', '/v1/history/room/'],
  ['DELETE', '/v1/history/room', { id: 'b' }],
  ['DELETE', '/v1/history?channel=room&id='],
  ['DELETE', '/v1/history?channel=room&user=bob'],
  ['DELETE', '/v1/history/room/a?user=bob'],
  ['DELETE', '/v1/history/room/a?as='],
  ['DELETE', '/v1/history/room?as=bob'],
  ['DELETE', '/v1/history?channel=room&as=bob'],
  ['DELETE', '/v1/groups/work?channel=job:1'],
  ['DELETE', '/v1/groups/work', { channel: 'job:1' }],
  ['POST', '/v1/revoke?user=bob', { before: SOON }],
  ['POST', '/v1/revoke?id=one', { user: 'ann' }],
  ['POST', '/v1/revoke', { user: 'ann', id: null }],
  ['POST', '/v1/revoke', { user: 'ann', before: null }],
  ['POST', '/v1/kick?client=phone', { user: 'ann', channel: 'room' }],
  ['POST', '/v1/disconnect?channel=room', { user: 'ann' }],
];

test('HTTP calls refuse parameters and bodies that they would ignore', (t) =>
  survives(t, async (node) => {
    for (const [method, path, body] of WRONG_REQUESTS) {
      const { status } = await call(node, path, { method, headers, ...(body && { body: JSON.stringify(body) }) });
      t.is(status, 400, `${method} ${path} ${JSON.stringify(body)}`);
    }
  }));

test('deleteHistory with an id names the right method, but still works as a callback', async (t) => {
  const node = await startNode(t);
  const deleteHistory: (...args: [string, ...unknown[]]) => Promise<void> = node.deleteHistory.bind(node);
  await node.publish('room', 'hello');
  await t.throwsAsync(deleteHistory('room', 'an id'), { code: 'bad-request', message: /call deleteMessage/ });
  await Promise.all(['room'].map(deleteHistory));
  t.deepEqual((await node.history('room')).messages, []);
});
