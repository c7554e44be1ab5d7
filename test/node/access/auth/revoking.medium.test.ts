/** How an operator revokes access, and what the user's clients see, over every transport, on every node. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { type JWTPayload, SignJWT } from 'jose';
import { type Client, connect } from '../../../../lib/client/index.js';
import { call, post, startCluster, startNode, TestStream, until } from '../../running.js';

const SECRET = 'a secret of more than thirty-two bytes';
const KEY = 'the api key';
const TRANSPORTS = ['websocket', 'sse', 'poll'] as const;
const asApp = { authorization: `Bearer ${KEY}` };

/** A time for `iat`, in whole seconds. */
const secondsFromNow = (seconds: number): number => Math.floor(Date.now() / 1_000) + seconds;

function sign(claims: JWTPayload): Promise<string> {
  return new SignJWT({ sub: 'bob', ...claims })
    .setProtectedHeader({ alg: 'HS256' })
    .setIssuedAt(claims.iat ?? secondsFromNow(0))
    .setExpirationTime('1h')
    .sign(new TextEncoder().encode(SECRET));
}

interface Reader {
  readonly client: Client;
  readonly seen: unknown[];
  readonly errors: string[];
}

/** A client that reads two channels and stays at the node with this URL. Resolves once subscribed. */
async function startReader(t: ExecutionContext, url: string, options: Parameters<typeof connect>[1]): Promise<Reader> {
  const client = connect(url, { relay: true, ...options });
  t.teardown(() => client.close());
  client.on('error', () => {});
  const seen: unknown[] = [];
  const errors: string[] = [];
  let subscribed = 0;
  for (const channel of ['room', 'lobby']) {
    const subscription = client.subscribe(channel);
    subscription.on('subscribed', () => subscribed++);
    subscription.on('message', (m) => seen.push(m.data));
    subscription.on('error', (error) => errors.push(`${channel} ${(error as Error & { code: string }).code}`));
  }
  await until(() => subscribed >= 2, 'both subscriptions');
  return { client, seen, errors };
}

for (const transport of TRANSPORTS) {
  test(`over ${transport}: a user kicked from one channel loses it on every node, and can still read others`, async (t) => {
    const nodes = await startCluster(t, 2, { usersMay: ['read:*', 'publish:*'], tokenSecret: SECRET, apiKey: KEY });
    const token = await sign({ iat: secondsFromNow(-10) });
    const clients = await Promise.all(nodes.map(({ url }) => startReader(t, url, { token, transports: [transport] })));
    const kicked = await post(nodes[0]!, '/v1/kick', { user: 'bob', channel: 'room' }, asApp);
    t.deepEqual(kicked.body, { nodes: 2, missing: 0 });
    for (const channel of ['room', 'lobby']) await post(nodes[0]!, '/v1/publish', { channel, data: channel }, asApp);
    for (const { seen, errors, client } of clients) {
      await until(() => errors.length > 0 && seen.length > 0, 'the refusal and the other message');
      t.deepEqual([errors, seen], [['room forbidden'], ['lobby']]);
      t.is(client.state.state, 'connected');
      await t.throwsAsync(client.history('room'), { code: 'forbidden' });
    }
  });

  test(`over ${transport}: a disconnected user loses all connections to all nodes, but may come back`, async (t) => {
    const nodes = await startCluster(t, 2);
    const clients = await Promise.all(
      nodes.map(({ url }) => startReader(t, url, { user: 'bob', transports: [transport] })),
    );
    const other = await startReader(t, nodes[0]!.url, { user: 'alice', transports: [transport] });
    t.deepEqual(await nodes[1]!.disconnect('bob'), { nodes: 2, missing: 0 });
    for (const { client } of clients) {
      await until(() => client.state.state === 'closed', 'the end');
      t.like(client.state, { error: { code: 'forbidden' } });
    }
    t.is(other.client.state.state, 'connected');
    const again = await startReader(t, nodes[0]!.url, { user: 'bob', transports: [transport] });
    // with polls, each message needs a new request
    for (const data of [1, 2, 3]) {
      await post(nodes[0]!, '/v1/publish', { channel: 'lobby', data });
      await until(() => again.seen.includes(data), 'a message after the return');
    }
  });

  test(`over ${transport}: after a user's tokens are revoked, only a client that gets a new token stays connected`, async (t) => {
    const node = await startNode(t, { usersMay: ['read:*', 'publish:*'], tokenSecret: SECRET, apiKey: KEY });
    const old = await sign({ iat: secondsFromNow(-10) });
    let tokenCalls = 0;
    // the new token is dated ahead, because the revocation includes tokens issued in the same second
    const getToken = () => (tokenCalls++ === 0 ? old : sign({ iat: secondsFromNow(1) }));
    const renewing = await startReader(t, node.url, { getToken, transports: [transport] });
    const revoked = await startReader(t, node.url, { token: old, transports: [transport] });
    await post(node, '/v1/revoke', { user: 'bob' }, asApp);
    await until(() => revoked.client.state.state === 'closed', 'the end');
    t.like(revoked.client.state, { error: { code: 'unauthorized' } });
    await until(() => tokenCalls === 2, 'a new token');
    await until(() => renewing.client.state.state === 'connected', 'the new connection');
    await post(node, '/v1/publish', { channel: 'lobby', data: 'after' }, asApp);
    await until(() => renewing.seen.includes('after'), 'a message');
    t.deepEqual(revoked.seen, []);
  });
}

test('an EventSource that resumes after its user was disconnected is refused, unlike new clients', async (t) => {
  const node = await startNode(t);
  const stream = await TestStream.open(t, `${node.url}/v1/subscribe?user=bob&channel=room`);
  // `room` and `@bob`
  await until(() => stream.events.filter(({ event }) => event === 'subscribed').length === 2);
  await node.disconnect('bob');
  await until(() => stream.ended);
  const headers = { 'last-event-id': stream.events.findLast(({ id }) => id !== '')!.id };
  t.is((await call(node, '/v1/subscribe?user=bob&channel=room', { headers })).status, 403);
});

test('revocations survive a restart of the only node', async (t) => {
  const data = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(data, { recursive: true, force: true }));
  const options = { data, usersMay: ['read:*', 'publish:*'], tokenSecret: SECRET, apiKey: KEY };
  const first = await startNode(t, options);
  const iat = secondsFromNow(-10);
  const [stolen, other] = [await sign({ iat, jti: 'stolen' }), await sign({ iat, jti: 'other' })];
  t.is((await post(first, '/v1/revoke', { id: 'stolen' }, asApp)).status, 200);
  await first.close({ drain: false });
  const second = await startNode(t, options);
  const status = async (token: string): Promise<number> =>
    (await call(second, '/v1/poll?wait=0', { headers: { authorization: `Bearer ${token}` } })).status;
  t.is(await status(stolen), 401);
  t.is(await status(other), 200);
});

test('only apps can revoke access, and a call with missing, extra or invalid fields does nothing', async (t) => {
  const node = await startNode(t, { usersMay: ['read:*', 'publish:*'], tokenSecret: SECRET, apiKey: KEY });
  const asUser = { authorization: `Bearer ${await sign({})}` };
  t.is((await post(node, '/v1/disconnect', { user: 'alice' }, asUser)).status, 401);
  for (const [path, body] of [
    ['/v1/disconnect', {}],
    ['/v1/disconnect', { user: '' }],
    ['/v1/disconnect', { user: 'bob', chanel: 'room' }],
    ['/v1/disconnect', '"bob"'],
    ['/v1/kick', { user: 'bob' }],
    ['/v1/kick', { user: 'bob', channel: '@bob' }],
    ['/v1/kick', { user: { toString: 1 }, channel: 'room' }],
    ['/v1/kick', { user: 'bob', channel: 'room', for: 'ever' }],
    ['/v1/revoke', {}],
    ['/v1/revoke', { id: 'a', user: 'bob' }],
    ['/v1/revoke', { before: 'yesterday' }],
  ] as const) {
    t.is((await post(node, path, body, asApp)).status, 400, `${path} ${JSON.stringify(body)}`);
  }
  t.deepEqual(node.core.revocations.all, []);
});

test('a future time that locks out all users causes a warning, and can be corrected on any node', async (t) => {
  const nodes = await startCluster(t, 2, { tokenSecret: [SECRET] });
  const warnings: string[] = [];
  nodes[1]!.on('warning', (text) => warnings.push(text));
  const statusWith = async (claims: JWTPayload): Promise<number> =>
    (await call(nodes[0]!, '/v1/user', { headers: { authorization: `Bearer ${await sign(claims)}` } })).status;
  const tomorrow = secondsFromNow(86_400);
  await nodes[0]!.revoke({ before: tomorrow });
  t.is(await statusWith({ iat: secondsFromNow(2) }), 401);
  t.regex(warnings.join(), /all users are locked out until/);

  await nodes[1]!.revoke({ before: secondsFromNow(-600) });
  t.is(await statusWith({ iat: secondsFromNow(2) }), 200);
  t.is(await statusWith({ iat: secondsFromNow(-300) }), 401);

  // apps ban a user in this way, and a later logout must not end the ban
  const ban = await nodes[0]!.revoke({ user: 'bob', before: tomorrow });
  t.like(await nodes[0]!.revoke({ user: 'bob', before: Date.now() }), { before: ban.before });
  t.is(await statusWith({ iat: secondsFromNow(2) }), 401);
});
