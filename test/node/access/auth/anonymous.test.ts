/** By default, a client without a verified user gets nothing, at any entrance. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import { SignJWT } from 'jose';
import { connect } from '../../../../lib/client/index.js';
import { type CreateNodeOptions, createNode } from '../../../../lib/index.js';
import { CALLS, type CallName } from '../../../../lib/node/entrances/routes/calls.js';
import { ALL, ROWS, SECRET, securedNode } from '../../entrances/pipeline/entrances.js';
import { PROTOCOLS } from '../../entrances/pipeline/visitors.js';
import { call, post, startNode, TestSocket, until } from '../../running.js';

const LOGIN: CreateNodeOptions = {
  usersMay: ['read:*', 'publish:*'],
  centrifugo: true,
  authenticate: ({ headers }) => (headers.authorization === 'Bearer alice' ? { user: 'alice' } : null),
};

async function startApp(t: ExecutionContext, options: CreateNodeOptions) {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const node = await createNode({ server, ...options });
  node.on('warning', () => undefined);
  t.teardown(() => node.close({ drain: false }).finally(() => server.close().closeAllConnections()));
  return node;
}

for (const [name, enter] of Object.entries(PROTOCOLS))
  test(`over ${name}, a user reads and a visitor does not`, async (t) => {
    const node = await startApp(t, LOGIN);
    const tries = async (token: string) => {
      const visitor = await enter(t, node, { token });
      return [await visitor.history('room'), await visitor.publish('room', 1), await visitor.read('room')];
    };
    t.deepEqual(await tries('nobody'), [false, false, false]);
    t.deepEqual(await tries('alice'), [true, true, true]);
  });

for (const [what, options] of Object.entries<CreateNodeOptions>({
  'a login': { authenticate: () => null },
  'a login that allows everything': { authenticate: () => null, authorize: () => true },
  'no secrets': { apiKey: [] },
  'only an API key': {},
}))
  test(`a node with ${what} answers a visitor's calls with 401, even if the visitor claims a name`, async (t) => {
    const node = await securedNode(t, { anonymous: false, tokenSecret: [], ...options });
    for (const [name, [allowed, path, body]] of Object.entries(ROWS)) {
      if (allowed === ALL) continue;
      const init = { method: CALLS[name as CallName].method, ...(body && { body: JSON.stringify(body) }) };
      const claim = `${path.includes('?') ? '&' : '?'}user=alice`;
      for (const url of [path, path + claim]) t.is((await call(node, url, init)).status, 401, url);
    }
    const socket = new TestSocket(t, `${node.url}/v1/socket/db`);
    await t.throwsAsync(socket.opened(), { message: /401/ });
    t.is((await call(node, '/readyz')).status, 200);
  });

test('the API key passes, and a wrong one is named', async (t) => {
  const apiKey = 'the key of this test';
  const node = await startApp(t, { anonymous: false, apiKey });
  t.is((await post(node, '/v1/publish', { channel: 'a', data: 1 }, { authorization: `Bearer ${apiKey}` })).status, 200);
  const wrongKey = await call(node, '/v1/history/a', { headers: { authorization: 'Bearer wrong' } });
  t.regex(wrongKey.body.error.message, /a login is required; if an API key was sent, it is wrong/);
});

test('a valid token without a user is refused', async (t) => {
  const node = await startNode(t, { anonymous: false, tokenSecret: SECRET });
  const token = new SignJWT({ sub: '' }).setProtectedHeader({ alg: 'HS256' }).setExpirationTime('1h');
  const answer = await call(node, `/v1/history/a?token=${await token.sign(Buffer.from(SECRET))}`);
  t.is(answer.status, 401);
});

for (const transport of ['websocket', 'sse', 'poll'] as const)
  test(`over ${transport}, a page can tell a missing login from an outage`, async (t) => {
    let isDown = true;
    const outage = Object.assign(new Error('down'), { code: 'ECONNREFUSED' });
    const node = await startApp(t, { authenticate: () => (isDown ? Promise.reject(outage) : null) });
    node.on('warning', () => undefined);
    const client = connect(node.url, { transports: [transport] }).on('error', () => undefined);
    t.teardown(() => client.on('state', () => undefined).close());
    await until(() => /could not decide/.test(client.state.reason), 'the outage');
    t.is(client.state.state, 'connecting');
    isDown = false;
    await t.throwsAsync(client.ready(), { code: 'unauthorized', message: /a login is required/ });
    t.like(client.state, { state: 'closed', error: { code: 'unauthorized' } });
  });
