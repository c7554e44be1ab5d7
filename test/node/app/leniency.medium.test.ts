import test from 'ava';
import { SignJWT } from 'jose';
import { ERRORS as CLIENT_ERRORS } from '../../../lib/client/index.js';
import { Revocations } from '../../../lib/core/clients/access/revocations.js';
import { ALL_GRANTS } from '../../../lib/core/delivery/grants.js';
import { createNode, createToken, ERRORS, type NodeOptions } from '../../../lib/index.js';
import { call, post, startNode, TestSocket } from '../running.js';

const SECRET = 'a-secret-of-some-length';
const DAY_MS = 86_400_000;

test('an empty secret means none, unless that leaves the node open', async (t) => {
  const options: Partial<NodeOptions> = { clusterSecret: '', apiKey: '', tokenSecret: '' };
  const node = await startNode(t, { ...options, anonymous: false });
  t.is((await post(node, '/v1/publish', { channel: 'a', data: 1 })).status, 401);
  await t.throwsAsync(createNode({ ...options, host: '0.0.0.0' }), { message: /you must also set/ });
  await t.throwsAsync(createNode({ ...options, port: 0 }), { message: /is empty/ });
});

test('a node has the field `boot`, and an error code has `means`', async (t) => {
  const node = await startNode(t);
  const [self] = (await call(node, '/v1/cluster')).body.nodes;
  t.true(self.boot > 0 && self.boot === self.generation);
  for (const errors of [ERRORS, CLIENT_ERRORS])
    t.deepEqual(errors['not-found'], { status: 404, retry: false, means: 'no such path' });
});

test('fields and parameters of the caller are ignored, unless they look misspelt or misplaced', async (t) => {
  const node = await startNode(t);
  const message = { channel: 'a', data: 1 };
  for (const name of ['_', 't', 'ts', 'v', 'uid', 'page', 'date', 'meta', 'type', 'message', 'timestamp']) {
    t.is((await post(node, `/v1/publish?${name}=1`, { ...message, [name]: 1 })).status, 200, name);
    t.is(
      (await post(node, '/v1/publish', { messages: [{ ...message, [name]: 1 }], [name]: 1 })).body.results[0].copies,
      1,
    );
    t.is((await call(node, `/v1/history/a?${name}=1`)).status, 200, name);
  }
  for (const body of [
    { ...message, ID: '1' },
    { ...message, kepp: false },
    { messages: [message], keep: false },
  ]) {
    t.is((await post(node, '/v1/publish', body)).status, 400);
  }
});

test('tokens may last for years, and one user may have 150 connections', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const statusOf = async (claims: Record<string, number>): Promise<number> => {
    const token = await new SignJWT({ sub: 'kiosk', ...claims })
      .setProtectedHeader({ alg: 'HS256' })
      .sign(Buffer.from(SECRET));
    return (await call(node, `/v1/user?token=${token}`)).status;
  };
  const [now, exp] = [Math.floor(Date.now() / 1_000), 9_999_999_999];
  t.deepEqual(
    [await statusOf({ exp }), await statusOf({ exp, iat: now }), await statusOf({ exp, iat: now - 366 * 86_400 })],
    [200, 200, 401],
  );
  const token = await createToken({ user: 'kiosk', secret: SECRET, expires: '7d' });
  const sockets = Array.from({ length: 150 }, () => new TestSocket(t, `${node.url}/v1/ws?token=${token}`));
  await Promise.all(sockets.map((socket) => socket.waitFor('connected')));
});

test('a revoked token that lasts a year stays revoked, however many others are', (t) => {
  let now = 1_000 * DAY_MS;
  const revocations = new Revocations(() => now, 365 * DAY_MS);
  const clientOf = (user: string) => ({
    user,
    firstConnectedAt: now,
    grants: { ...ALL_GRANTS, issuedAt: now, expiresAt: now + 365 * DAY_MS },
  });
  const [first, last, innocent] = [clientOf('0'), clientOf('1500'), clientOf('innocent')];
  const revoke = (from: number, to: number): void => {
    for (let i = from; i <= to; i++) revocations.add({ kind: 'user', subject: String(i) });
  };
  revoke(0, 500);
  now += 2 * DAY_MS;
  t.deepEqual(
    [first, innocent].map((client) => revocations.refusalOf(client) !== null),
    [true, false],
  );
  revoke(501, 1_500);
  now += 2 * DAY_MS;
  revocations.add({ kind: 'disconnect', subject: 'other' });
  t.true(revocations.size < 1_010, 'the set has room again');
  t.deepEqual(
    [first, last, clientOf('new')].map((client) => revocations.refusalOf(client) !== null),
    [true, true, false],
  );
});
