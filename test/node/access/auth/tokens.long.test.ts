/** What a token or the API key allows, over HTTP and over WebSocket. */
import test from 'ava';
import { type JWTPayload, SignJWT, UnsecuredJWT } from 'jose';
import { CLOSE } from '../../../../lib/base/errors.js';
import { Tokens } from '../../../../lib/node/access/auth/tokens.js';
import { call, post, startCluster, startNode, TestSocket, TestStream, until } from '../../running.js';

const SECRET = 'a secret of more than thirty-two bytes';
const KEY = 'the api key';
const DAY_S = 86_400;

function sign(claims: JWTPayload, secret = SECRET, expires: string | number = '1h'): Promise<string> {
  return new SignJWT({ channels: ['*'], ...claims })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime(expires)
    .sign(new TextEncoder().encode(secret));
}

const bearer = (token: string): Record<string, string> => ({ authorization: `Bearer ${token}` });

test('the token determines the user, whatever the query says', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const token = await sign({ sub: 'alice' });
  const socket = await new TestSocket(t, `${node.url}/v1/ws?user=bob`).opened();
  socket.send({ type: 'connect', user: 'bob', token });
  t.is((await socket.waitFor('connected')).user, 'alice');
  const stream = await TestStream.open(t, `${node.url}/v1/subscribe?user=bob&token=${token}`);
  await until(() => stream.events.some((each) => each.event === 'subscribed'));
  t.is(stream.events.find((each) => each.event === 'subscribed')!.data.channel, '@alice');
});

test('a missing, forged, expired or malformed token is refused', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const now = Math.floor(Date.now() / 1_000);
  const tokens = {
    missing: '',
    noise: 'noise',
    forged: await sign({ sub: 'alice' }, 'another secret of thirty-two bytes!'),
    expired: await sign({ sub: 'alice' }, SECRET, now - 60),
    'without sub': await sign({}),
    'with an empty sub': await sign({ sub: '' }),
    'without exp': await new SignJWT({ sub: 'a' })
      .setProtectedHeader({ alg: 'HS256' })
      .sign(new TextEncoder().encode(SECRET)),
    unsigned: new UnsecuredJWT({ sub: 'alice' }).setExpirationTime('1h').encode(),
    'issued over a year ago': await sign({ sub: 'alice', iat: now - 400 * DAY_S }, SECRET, now + DAY_S),
    'issued tomorrow': await sign({ sub: 'alice', iat: now + DAY_S }, SECRET, now + DAY_S + 60),
    'too long': await sign({ sub: 'alice', x: 'y'.repeat(5_000) }),
    'with claims that make no sense': await sign({ sub: 'alice', channels: { sub: [5] } }),
    'with an invalid user': await sign({ sub: 'a\nb' }),
  };
  for (const [what, token] of Object.entries(tokens)) {
    const headers = token === '' ? {} : bearer(token);
    t.is(
      (await call(node, '/v1/poll?channel=a&wait=0', { headers })).status,
      what === 'with an invalid user' ? 400 : 401,
      what,
    );
    const published = await post(node, '/v1/publish', { channel: 'a', data: 1 }, headers);
    t.is(published.status, what === 'with an invalid user' ? 400 : 401, what);
    const socket = await new TestSocket(t, `${node.url}/v1/ws`).opened();
    socket.send({ type: 'connect', token });
    t.true(
      ([CLOSE.unauthorized, CLOSE.badFrame, CLOSE.tooLarge] as number[]).includes((await socket.waitForClose()).code),
      what,
    );
    t.is(socket.of('connected').length, 0);
    if (what === 'too long') t.regex((await socket.waitForClose()).reason, /token is longer/);
  }
  const late = new TestSocket(t, `${node.url}/v1/ws`);
  const tokenless = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  tokenless.send({ type: 'subscribe', channel: 'a' });
  t.is((await tokenless.waitForClose()).code, CLOSE.unauthorized, 'a client that never sends `connect` is refused too');
  t.is((await late.waitForClose()).code, CLOSE.timeout, 'a client whose `connect` is late may try again');
  t.is((await call(node, '/livez')).status, 200);
});

test('the maximum lifetime of a token is an option, and counts from the time it was issued', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET, tokenLifetimeMs: 3_600_000 });
  const now = Math.floor(Date.now() / 1_000);
  const statusOf = async (issued: number, expires: number): Promise<number> => {
    const headers = bearer(await sign({ sub: 'alice', iat: issued }, SECRET, expires));
    return (await call(node, '/v1/poll?wait=0', { headers })).status;
  };
  t.is(await statusOf(now, now + 3_600), 200);
  t.is(await statusOf(now, now + 3_700), 401);
  t.is(await statusOf(now - 3_600, now + 60), 401);
});

test('each of several secrets is accepted, so that they can be replaced node by node', async (t) => {
  const former = 'the former secret of more than thirty-two bytes';
  const node = await startNode(t, { tokenSecret: [SECRET, former], apiKey: [KEY, 'the former key'] });
  for (const secret of [SECRET, former]) {
    const headers = bearer(await sign({ sub: 'alice' }, secret));
    t.is((await call(node, '/v1/poll?wait=0', { headers })).status, 200);
  }
  for (const key of [KEY, 'the former key']) t.is((await call(node, '/metrics', { headers: bearer(key) })).status, 200);
  t.is((await call(node, '/metrics', { headers: bearer('another key') })).status, 401);
});

test('a token can list the channels for subscribing and for publishing separately', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const token = await sign({ sub: 'alice', channels: { sub: ['room:*', 'news'], pub: ['room:1'] } });
  const headers = bearer(token);
  t.is((await call(node, '/v1/history/room:7', { headers })).status, 200);
  t.is((await call(node, '/v1/history/other', { headers })).status, 403);
  t.is((await call(node, '/v1/presence/other', { headers })).status, 403);
  t.is((await call(node, '/v1/history/@alice', { headers })).status, 200);
  t.is((await call(node, '/v1/history/@bob', { headers })).status, 403);
  t.is((await call(node, '/v1/subscribe?channel=other', { headers })).status, 403);
  t.is((await post(node, '/v1/publish', { channel: 'room:1', data: 1 }, headers)).status, 200);
  t.is((await post(node, '/v1/publish', { channel: 'news', data: 1 }, headers)).status, 403);
  const socket = await new TestSocket(t, `${node.url}/v1/ws?token=${token}`).opened();
  socket.send([
    { type: 'subscribe', channel: 'other' },
    { type: 'publish', ref: 1, messages: [{ channel: 'news', data: 1 }] },
  ]);
  t.is((await socket.waitFor('error')).error.code, 'forbidden');
  t.like((await socket.waitFor('published')).results[0], { error: { code: 'forbidden' } });
});

test('a token without a channels claim allows all channels except those of other users', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const token = await sign({ sub: 'alice' });
  const headers = bearer(token);
  t.is((await call(node, '/v1/history/anything', { headers })).status, 200);
  t.is((await post(node, '/v1/publish', { channel: 'anything', data: 'hi' }, headers)).status, 200);
  t.is((await post(node, '/v1/publish', { channel: '@bob', data: 'hi' }, headers)).status, 403);
  t.is((await call(node, '/v1/history/@bob', { headers })).status, 403);
  const socket = await new TestSocket(t, `${node.url}/v1/ws?token=${token}`).opened();
  socket.send({ type: 'publish', ref: 1, messages: [{ channel: '@bob', data: 'hi' }] });
  t.like((await socket.waitFor('published')).results[0], { error: { code: 'forbidden' } });
});

test('a refreshed token with narrower rights ends the subscriptions that it no longer allows', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const wide = await sign({ sub: 'alice', channels: ['room', 'staff'] });
  const socket = await new TestSocket(t, `${node.url}/v1/ws?token=${wide}&channel=room&channel=staff`).opened();
  // room, staff and @alice
  await socket.waitFor('subscribed', 3);
  socket.send({ type: 'refresh', token: await sign({ sub: 'alice', channels: ['room'] }) });
  t.like(await socket.waitFor('error'), { channel: 'staff', error: { code: 'forbidden', retry: false } });
  const unrestricted = bearer(await sign({ sub: 'bob' }));
  for (const channel of ['staff', 'room']) await post(node, '/v1/publish', { channel, data: channel }, unrestricted);
  t.is((await socket.waitFor('message')).channel, 'room');
  t.is(socket.of('message').length, 1);
});

test('if a token has a single list of channels, it applies to both subscribing and publishing', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const headers = bearer(await sign({ sub: 'alice', channels: ['a'] }));
  t.is((await post(node, '/v1/publish', { channel: 'a', data: 1 }, headers)).status, 200);
  t.is((await call(node, '/v1/history/a', { headers })).status, 200);
  t.is((await call(node, '/v1/history/b', { headers })).status, 403);
});

test('a client may replace its token with one for the same user, but not with one for another user', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const socket = await new TestSocket(
    t,
    `${node.url}/v1/ws?token=${await sign({ sub: 'alice', channels: [] })}`,
  ).opened();
  await socket.waitFor('connected');
  socket.send({ type: 'refresh', token: await sign({ sub: 'alice', channels: ['room'] }) });
  socket.send({ type: 'subscribe', channel: 'room' });
  await until(() => socket.of('subscribed').some((each) => each.channel === 'room'));
  socket.send({ type: 'refresh', token: 'nonsense' });
  await until(() => socket.of('error').some((each) => each.error.code === 'unauthorized'));
  t.is(socket.closed, undefined);
  socket.send({ type: 'refresh', token: await sign({ sub: 'bob' }) });
  t.is((await socket.waitForClose()).code, CLOSE.forbidden);
});

test('if a node has an API key but no token settings, only apps may publish, and any client may read channels', async (t) => {
  const node = await startNode(t, { apiKey: KEY });
  t.is((await post(node, '/v1/publish', { channel: 'a', data: 1 })).status, 401);
  t.is((await post(node, '/v1/publish', { channel: 'a', data: 1 }, bearer('wrong'))).status, 401);
  t.is((await post(node, '/v1/publish', { channel: 'a', data: 1 }, bearer(KEY))).status, 200);
  for (const path of ['/v1/cluster', '/metrics']) {
    t.is((await call(node, path)).status, 401, path);
    t.is((await call(node, path, { headers: bearer(KEY) })).status, 200, path);
  }
  t.is((await post(node, '/v1/drain', {})).status, 401);
  const socket = await new TestSocket(t, `${node.url}/v1/ws?user=u&channel=a&after=start`).opened();
  await socket.waitFor('message');
  socket.send({ type: 'publish', ref: 1, messages: [{ channel: 'a', data: 2 }] });
  t.like((await socket.waitFor('published')).results[0], { error: { code: 'forbidden' } });
});

test('a publish with a token that only allows reading is refused, over HTTP and over WebSocket', async (t) => {
  for (const options of [{}, { apiKey: KEY }]) {
    const node = await startNode(t, { ...options, tokenSecret: SECRET });
    const token = await sign({ sub: 'alice', channels: { sub: ['room'], pub: [] } });
    const reply = await post(node, '/v1/publish', { channel: 'room', data: 1 }, bearer(token));
    t.is(reply.status, 403);
    t.is(reply.body.error.code, 'forbidden');
    const socket = await new TestSocket(t, `${node.url}/v1/ws?token=${token}`).opened();
    socket.send({ type: 'publish', ref: 1, messages: [{ channel: 'room', data: 1 }] });
    t.like((await socket.waitFor('published')).results[0], { error: { code: 'forbidden' } });
  }
});

test('a node with tokens but no API key explains why it refuses the calls that only apps may make', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const headers = bearer(await sign({ sub: 'alice' }));
  for (const reply of [await call(node, '/metrics', { headers }), await post(node, '/v1/drain', {}, headers)]) {
    t.is(reply.status, 401);
    t.regex(reply.body.error.message, /--api-key/);
  }
});

test('with both tokens and an API key, either allows publishing, but a token does not allow draining the node', async (t) => {
  const node = await startNode(t, { apiKey: KEY, tokenSecret: SECRET });
  const token = await sign({ sub: 'alice' });
  t.is((await post(node, '/v1/publish', { channel: 'a', data: 1 }, bearer(KEY))).status, 200);
  t.is((await post(node, '/v1/publish', { channel: 'a', data: 1 }, bearer(token))).status, 200);
  t.is((await post(node, '/v1/publish', { channel: 'a', data: 1 })).status, 401);
  t.is((await post(node, '/v1/drain', {}, bearer(token))).status, 401);
});

test('pages of any site may use a node if they have a token', async (t) => {
  const node = await startNode(t, { tokenSecret: SECRET });
  const token = await sign({ sub: 'alice' });
  const headers = { ...bearer(token), origin: 'https://app.example' };
  const reply = await call(node, '/v1/poll?wait=0', { headers });
  t.is(reply.status, 200);
  t.is(reply.headers.get('access-control-allow-origin'), 'https://app.example');
});

test('a redirect has the token in its URL, because clients send `authorization` only to the first origin', async (t) => {
  const nodes = await startCluster(t, 2, { tokenSecret: SECRET });
  let user = '';
  for (let i = 0; user === ''; i++) if (!nodes[0]!.core.homeOf(`@u${i}`).self) user = `u${i}`;
  const headers = { ...bearer(await sign({ sub: user })), accept: 'text/event-stream' };
  const stream = await TestStream.open(t, `${nodes[0]!.url}/v1/subscribe`, headers);
  t.is(stream.response.status, 200);
  t.true(stream.response.url.startsWith(nodes[1]!.url));
});

test('a reader with the API key is not redirected, because the key must not be in a URL', async (t) => {
  const nodes = await startCluster(t, 2, { apiKey: KEY, tokenSecret: SECRET });
  let room = '';
  for (let i = 0; room === ''; i++) if (!nodes[0]!.core.homeOf(`room:${i}`).self) room = `room:${i}`;
  await nodes[1]!.publish(room, 1);
  const path = `/v1/poll?channel=${encodeURIComponent(room)}&after=start`;
  const polled = await call(nodes[0]!, path, { headers: bearer(KEY) });
  t.is(polled.status, 200);
  t.is(polled.body.messages.length, 1);
});

test('a node that other machines can reach does not start without secrets', async (t) => {
  const error = await t.throwsAsync(startNode(t, { host: '0.0.0.0' }));
  t.regex(error!.message, /you must also set: --cluster-secret/);
  const open = await startNode(t, { host: '0.0.0.0', insecure: true });
  t.notRegex(open.url, /0\.0\.0\.0/);
});

test('simultaneous requests with the same token verify it only once', async (t) => {
  const options = {
    tokenSecret: [SECRET],
    tokenJwks: '',
    tokenAudience: [],
    tokenIssuer: '',
    tokenLifetimeMs: DAY_S * 1_000,
    tokenRequireChannels: false,
    centrifugo: false,
  };
  const tokens = new Tokens(options, { warn: () => undefined, keysRemoved: () => undefined });
  const token = await sign({ sub: 'alice' });
  const [first, second] = await Promise.all([tokens.verify(token), tokens.verify(token)]);
  t.is(first.user, 'alice');
  t.is(second, first);
});
