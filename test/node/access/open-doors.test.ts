/** A node says at its start, and in the console, if its hooks leave more open than the app probably intends. */
import { createServer } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import { healthOf } from '../../../lib/console/health.js';
import { type CreateNodeOptions, createNode, createToken } from '../../../lib/index.js';
import { call, post, until } from '../running.js';

const apiKey = 'the key of this test';
const tokenSecret = 'the secret of this test';
const [authenticate, authorize, subscriptions] = [() => null, () => false, () => []];

async function startApp(t: ExecutionContext, options: object) {
  const server = createServer();
  const node = await createNode({ server, ...(options as CreateNodeOptions) });
  t.teardown(() => node.close({ drain: false }).finally(() => server.close().closeAllConnections()));
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  server.listen(0, '127.0.0.1');
  await until(() => node.state === 'serving', 'the start');
  return { node, warnings };
}

for (const [what, options, expected] of [
  ['a login alone', { authenticate }, /visitors without a login can read.*`anonymous: false`/],
  ['chosen channels', { authenticate, subscriptions, anonymous: false }, /any user can also subscribe.*`authorize`/],
  ['chosen channels and any token', { tokenSecret, subscriptions }, /any user can also subscribe/],
  ['an undefined hook', { authenticate, anonymous: false, authorize: undefined }, /without `authorize`/],
  ['an undefined secret', { tokenSecret: undefined }, /without the option `tokenSecret`/],
] as const)
  test(`a node with ${what} warns in its log and in the console`, async (t) => {
    const { node, warnings } = await startApp(t, { apiKey, ...options });
    t.is(warnings.length, 1);
    t.regex(warnings[0]!, expected);
    const { body } = await call(node, '/v1/cluster', { headers: { authorization: `Bearer ${apiKey}` } });
    t.deepEqual(body.accessWarnings, warnings);
    t.is(healthOf(body)[0]!.title, 'Check who has access');
  });

for (const options of [
  {},
  { authenticate, anonymous: true },
  { authenticate, anonymous: false },
  { authenticate, authorize, subscriptions },
  { tokenSecret },
  { tokenSecret, subscriptions, tokenRequireChannels: true },
])
  test(`a node with ${JSON.stringify(options, (_, v) => (typeof v === 'function' ? 'hook' : v))} is quiet`, async (t) => {
    t.deepEqual((await startApp(t, options)).warnings, []);
  });

test('a user does not learn what is open', async (t) => {
  const { node } = await startApp(t, { tokenSecret, subscriptions });
  const { body } = await call(node, `/v1/cluster?token=${await createToken({ user: 'ann', secret: tokenSecret })}`);
  t.like(body, { cluster: 'default', accessWarnings: undefined });
});

test('`authenticate: false` or `null` counts as no login, so nothing is trusted on its account', async (t) => {
  const { node } = await startApp(t, { authenticate: false });
  t.is((await post(node, '/v1/publish', { channel: 'room', data: 1 })).status, 403);
  const exposed = { port: 0, advertise: 'http://node.example', clusterSecret: 'x'.repeat(32), authenticate: null };
  await t.throwsAsync(createNode(exposed as never), { message: /you must also set: --api-key/ });
});
