/**
 * Clients and commands decide by the subcode of some errors, and by the wording of others. Each pattern here is one that
 * 1.0.0 applies. If a test fails, restore the text; do not change the pattern.
 */
import test, { type ExecutionContext } from 'ava';
import { SignJWT } from 'jose';
import { plainError } from '../../lib/base/error-meanings.js';
import type { ErrorBody } from '../../lib/base/errors.js';
import { NO_CLUSTER } from '../../lib/core/clients/reachability.js';
import { MOVED_IN_DOUBT } from '../../lib/core/log/append.js';
import { type CreateNodeOptions, createNode, type Node } from '../../lib/index.js';
import { TestCluster } from '../core/cluster.js';
import { post, type Reply, TestSocket, until } from '../node/running.js';

const apiKey = 'k'.repeat(32);
const tokenSecret = 's'.repeat(32);
const MESSAGE = { channel: 'room', data: 1 };
const WRONG_KEY = { authorization: 'Bearer wrong' };
/** The command `halod` then advises `--api-key`. */
const LACKS_KEY = /API key(?: or a token is missing)?$/;

async function start(t: ExecutionContext, options: CreateNodeOptions = {}): Promise<Node> {
  const node = await createNode({ port: 0, ...options });
  t.teardown(() => node.close({ drain: false }));
  return node;
}

async function errorOf(reply: Promise<Reply>): Promise<ErrorBody> {
  return (await reply).body.error;
}

function tokenExpiringIn(seconds: number): Promise<string> {
  const claims = { sub: 'ann', exp: Math.floor(Date.now() / 1_000) + seconds };
  return new SignJWT(claims).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(tokenSecret));
}

for (const callback of ['authenticate', 'authorize', 'onPublish'] as const) {
  test(`a timeout of \`${callback}\` has the subcode \`app-timeout\``, async (t) => {
    const node = await start(t, {
      authenticate: () => ({ user: 'ann' }),
      authorize: () => true,
      [callback]: () => new Promise(() => {}),
    });
    const error = await errorOf(post(node, '/v1/publish', MESSAGE));
    t.is(error.code, 'timeout');
    t.is(error.subcode, 'app-timeout');
  });
}

test('a timeout after which the message may be stored has no subcode', (t) => {
  t.is(plainError('timeout').toBody().subcode, undefined);
});

test('a call that only apps may make has the subcode `needs-api-key`', async (t) => {
  const node = await start(t, { apiKey });
  for (const path of ['/v1/publish', '/v1/kick']) {
    const error = await errorOf(post(node, path, MESSAGE));
    t.regex(error.message, LACKS_KEY);
    t.is(error.subcode, 'needs-api-key');
  }
});

test('an error that may be due to a wrong or missing API key says "API key"', async (t) => {
  const refuse = (): never => {
    throw Object.assign(new Error('no session'), { retry: false });
  };
  for (const options of [
    {},
    { tokenSecret },
    { authenticate: refuse },
    { authenticate: () => null, anonymous: false },
  ]) {
    const error = await errorOf(post(await start(t, { apiKey, ...options }), '/v1/publish', MESSAGE, WRONG_KEY));
    t.regex(error.message, /API key/);
    t.is(error.subcode, undefined);
  }
  const missing = await errorOf(post(await start(t, { apiKey, tokenSecret }), '/v1/publish', MESSAGE));
  t.regex(missing.message, LACKS_KEY);
});

test('a publish under another login has the subcode `other-user`', async (t) => {
  const node = await start(t, { apiKey, authenticate: () => ({ user: 'bob' }) });
  const error = await errorOf(post(node, '/v1/publish?author=ann', MESSAGE));
  t.is(error.subcode, 'other-user');
});

test('the refusal of an expired token says "expired", and not "API key"', async (t) => {
  const node = await start(t, { apiKey, tokenSecret });
  const token = await tokenExpiringIn(-3_600);
  const { reason } = await new TestSocket(t, `${node.url}/v1/ws?token=${token}`).waitForClose();
  const { message } = await errorOf(post(node, `/v1/publish?token=${token}`, MESSAGE));
  t.regex(reason, /expired/);
  t.regex(message, /expired/);
  t.notRegex(message, /API key/);
});

test('a connection that outlives its token is closed with "expired"', async (t) => {
  const node = await start(t, { tokenSecret });
  const socket = new TestSocket(t, `${node.url}/v1/ws?token=${await tokenExpiringIn(2)}`);
  await until(() => socket.closed !== undefined, 'the WebSocket to close', 60_000);
  t.regex(socket.closed!.reason, /expired/);
});

test('a node that is starting or cut off speaks of "its cluster"', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { channels: { acks: 2 } });
  const { health } = cluster.nodes[0]!.core.channels;
  cluster.run(1_000);
  cluster.dropsFramesSilently = true;
  for (const node of cluster.nodes.slice(1)) node.alive = false;
  cluster.runUntil(() => health.isCutOff, 30_000);
  for (const { message } of [plainError('starting'), NO_CLUSTER, health.outage!])
    t.regex(message, /(joined|nodes of) its cluster/);
});

test('a renewal for an unknown group says "there is no group"', async (t) => {
  const error = await errorOf(post(await start(t), '/v1/groups/mail/renew', { receipt: 'r.1' }));
  t.regex(error.message, /^there is no group/);
});

test('between nodes, a `moved` after which the message may be stored keeps its whole text', (t) => {
  t.like(MOVED_IN_DOUBT, { code: 'moved', message: 'the slot is moving to another node; the message may be stored' });
});
