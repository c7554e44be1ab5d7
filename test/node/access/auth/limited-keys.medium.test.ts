import { Agent, request } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import { connect, publisher } from '../../../../lib/client/index.js';
import { deriveKey } from '../../../../lib/node/access/auth/limited-key.js';
import type { Node } from '../../../../lib/node/node.js';
import { call, post, type Reply, startCluster, startNode, TestSocket, until } from '../../running.js';

const KEY = 'the API key of the nodes';
const OPTIONS = { apiKey: KEY, tokenSecret: 'the token secret of the nodes', centrifugo: true };

const keyFor = (...rights: string[]): string => deriveKey(KEY, rights);
const bearer = (key: string): Record<string, string> => ({ authorization: `Bearer ${key}` });

function get(node: Node, path: string, key: string): Promise<Reply> {
  return call(node, path, { headers: bearer(key) });
}

function putGroup(node: Node, settings: object, key: string): Promise<Reply> {
  const headers = { ...bearer(key), 'content-type': 'application/json' };
  return call(node, '/v1/groups/jobs', { method: 'PUT', headers, body: JSON.stringify(settings) });
}

function backend(t: ExecutionContext, node: Node, apiKey: string): ReturnType<typeof publisher> {
  const app = publisher(node.url, { apiKey });
  t.teardown(() => app.close());
  return app;
}

test('a backend, a reader and a worker each do their job with a key for that alone', async (t) => {
  const [a, b] = (await startCluster(t, 2, OPTIONS)) as [Node, Node];
  const [worked, read] = [[] as unknown[], [] as unknown[]];
  const work = async ({ data }: { data: unknown }) => void worked.push(data);
  await backend(t, a, keyFor('group:jobs', 'read:job:*')).consume('jobs', { match: 'job:*' }, work).ready();
  await backend(t, b, keyFor('group:jobs')).consume('jobs', { match: 'job:*' }, work).ready();
  const reader = connect(b.url, { apiKey: keyFor('read:job:*') });
  t.teardown(() => reader.close());
  reader.subscribe('job:1', { after: 'start' }).on('message', ({ data }) => read.push(data));

  const app = backend(t, a, keyFor('publish:job:*'));
  await app.publish('job:1', 'print');
  await app.publish('job:2', 'last', { end: true });
  await until(() => worked.includes('print') && read.length === 1 && app.ownerOf('job:1') !== undefined);
  t.deepEqual(read, ['print']);
  t.is((await a.history('job:1')).messages[0]!.user, undefined);
  await t.throwsAsync(app.publish('other', 1), { code: 'forbidden' });
});

test('a worker cannot choose other channels for its group than it may read', async (t) => {
  const node = await startNode(t, OPTIONS);
  const [worker, creator] = [keyFor('group:jobs'), keyFor('group:jobs', 'read:job:*')];
  t.is((await putGroup(node, { match: 'job:*' }, worker)).status, 403);
  for (const wider of [{ match: '*' }, { match: 'job*' }, { match: '*job:*' }, { channels: ['job:1', 'pay:1'] }])
    t.is((await putGroup(node, wider, creator)).status, 403, JSON.stringify(wider));
  t.deepEqual((await get(node, '/v1/groups', KEY)).body.groups, []);

  t.is((await putGroup(node, { channels: ['job:1', 'job:2'] }, creator)).status, 200);
  t.is((await putGroup(node, { channels: ['job:1', 'job:2'] }, worker)).status, 200);
  for (const other of [{ match: '*' }, { match: 'job:1' }, { channels: ['job:1', 'job:2', 'pay:1'] }])
    t.is((await putGroup(node, other, worker)).status, 403, JSON.stringify(other));
  t.is((await get(node, '/v1/history/%23failed:jobs', creator)).status, 403);
  t.is((await get(node, '/v1/history/%23failed:jobs', keyFor('read:#failed:jobs'))).status, 200);
});

test('a right covers no wider pattern, no private channel unless it begins like it, and no channel of the nodes', async (t) => {
  // without tokens, so that only the key restricts
  const node = await startNode(t, { apiKey: KEY });
  const cases = [
    ['room:*', 'room:1*', true],
    ['room:*', 'room*', false],
    ['room:*', '*', false],
    ['*', '@alice', false],
    ['*', '#jobs', false],
    ['@*', '@alice', true],
    ['#*', '#jobs', true],
    ['#*', '#source:group:jobs', false],
  ] as const;
  for (const [pattern, name, isAllowed] of cases) {
    const key = keyFor(`read:${pattern}`, `publish:${pattern}`);
    const replies = [
      await get(node, `/v1/history?match=${encodeURIComponent(name)}`, key),
      await get(node, `/v1/history?channel=${encodeURIComponent(name)}`, key),
      await post(node, '/v1/publish', { channel: name, data: 1 }, bearer(key)),
    ];
    for (const { status } of replies) t.is(status, isAllowed ? 200 : 403, `${pattern} for ${name}`);
  }
});

test('each channel of a publish is checked, also on the fast path', async (t) => {
  const node = await startNode(t, OPTIONS);
  const headers = bearer(keyFor('publish:room:*'));
  const messages = ['room:1', 'pay:1'].map((channel) => ({ channel, data: 1 }));
  for (const body of [{ channels: ['room:1', 'pay:1'], data: 1 }, { messages }]) {
    const { results } = (await post(node, '/v1/publish', body, headers)).body;
    t.deepEqual([results[0].channel, results[1].error.code], ['room:1', 'forbidden']);
  }
  // a new connection, on which only a publish arrives, stays on the fast path
  t.is(await statusOf(`${node.url}/v1/publish`, new Agent(), headers, messages[1]!), 403);
  t.is(await statusOf(`${node.url}/v1/publish`, new Agent(), bearer(keyFor('read:*')), { messages }), 403);
  t.deepEqual((await node.history('pay:1')).messages, []);
});

test('a limited key cannot connect as a user', async (t) => {
  const node = await startNode(t, OPTIONS);
  const key = keyFor('read:room:*', 'publish:room:*');
  t.is((await get(node, '/v1/poll?channel=room:1&wait=0&user=alice', key)).status, 403);
  t.is((await post(node, '/v1/publish?user=alice', { channel: 'room:1', data: 1 }, bearer(key))).status, 403);
  const socket = new TestSocket(t, `${node.url}/v1/ws?user=alice`, [], { headers: bearer(key) });
  t.is((await socket.waitFor('error')).error.code, 'forbidden');
});

test("a backend publishes on behalf of a user only if it may publish to that user's own channel", async (t) => {
  const node = await startNode(t, OPTIONS);
  const headers = bearer(keyFor('publish:room:*', 'publish:@bot*'));
  t.is((await post(node, '/v1/publish', { channel: 'room:1', data: 1, as: 'alice' }, headers)).status, 403);
  t.is((await post(node, '/v1/publish', { channel: 'room:1', data: 1, as: 'bot1' }, headers)).status, 200);
  const { error } = (await post(node, '/v1/publish', { channel: 'pay', data: 1 }, headers)).body;
  t.regex(error.message, /its key allows only "room:\*", "@bot\*"/);
});

test('a key works while its API key is one of several, and cannot be changed, or used to derive another', async (t) => {
  const node = await startNode(t, { ...OPTIONS, apiKey: ['the next API key', KEY] });
  const metrics = keyFor('metrics');
  t.is((await get(node, '/metrics', metrics)).status, 200);
  t.is((await get(node, '/metrics', deriveKey('the next API key', ['metrics']))).status, 200);
  const changed = `${keyFor('inspect').split('.')[0]}.${metrics.split('.')[1]}`;
  for (const key of [changed, deriveKey(metrics, ['inspect'])]) t.is((await get(node, '/v1/users', key)).status, 401);
});

test("a batch of Centrifugo's API runs nothing if a command is outside the rights, or if it is too long", async (t) => {
  const node = await startNode(t, OPTIONS);
  const headers = { 'x-api-key': keyFor('publish:room:*') };
  const allowed = { publish: { channel: 'room:1', data: 1 } };
  const commands = [allowed, { broadcast: { channels: ['room:1', 'pay:1'], data: 1 } }];
  t.is((await post(node, '/api/batch', { commands }, headers)).status, 403);
  t.is((await post(node, '/api/batch', { commands: Array(1_001).fill(allowed) }, headers)).status, 413);
  t.deepEqual((await node.history('room:1')).messages, []);
});

test('calls that share a connection, as behind a proxy, each have the rights of their own key', async (t) => {
  const node = await startNode(t, OPTIONS);
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  t.teardown(() => agent.destroy());
  const statuses = [];
  for (const key of [KEY, keyFor('publish:room:*'), KEY])
    statuses.push(await statusOf(`${node.url}/api/publish`, agent, { 'x-api-key': key }, { channel: 'pay', data: 1 }));
  t.deepEqual(statuses, [200, 403, 200]);
  t.is((await node.history('pay')).messages.length, 2);
});

test('a right that is not valid gives no key', (t) => {
  for (const right of ['', 'admin', 'metrics:a', 'read', 'read:', 'read:a\ninspect', 'group:*', 'read:#source:*'])
    t.throws(() => keyFor(right), { name: 'HalodError' }, JSON.stringify(right));
  t.throws(() => keyFor(...Array.from({ length: 20 }, (_, i) => `read:${'a'.repeat(200)}${i}`)), { code: 'too-large' });
});

function statusOf(url: string, agent: Agent, headers: object, body: object): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request(url, { method: 'POST', agent, headers: { 'content-type': 'application/json', ...headers } }, (response) =>
      response.resume().on('end', () => resolve(response.statusCode)),
    )
      .on('error', reject)
      .end(JSON.stringify(body));
  });
}
