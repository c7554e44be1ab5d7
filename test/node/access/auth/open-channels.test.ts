/** A client may do only what its token, the app or an option names, over every protocol. */
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import { connect } from '../../../../lib/client/index.js';
import { type CreateNodeOptions, createToken, type HalodError } from '../../../../lib/index.js';
import { PROTOCOLS } from '../../entrances/pipeline/visitors.js';
import { call, post, startNode, until } from '../../running.js';

const secret = 'the token secret of this test';
const authenticate: CreateNodeOptions['authenticate'] = ({ headers }) =>
  headers.authorization === 'Bearer alice' ? { user: 'alice' } : null;
const unlisted = await createToken({ user: 'alice', secret });
const listed = await createToken({ user: 'alice', secret, channels: ['room'] });

async function start(t: ExecutionContext, options: CreateNodeOptions) {
  const node = await startNode(t, { slots: 16, centrifugo: true, ...options });
  const warnings: string[] = [];
  return Object.assign(
    node.on('warning', (text) => warnings.push(text)),
    { warnings },
  );
}

/** The options, the client's token, and what it may do with the channels `news` and `room`. */
const CASES: Record<string, [CreateNodeOptions, string, string]> = {
  'a login alone': [{ authenticate }, 'alice', ''],
  'a token without channels': [{ tokenSecret: secret }, unlisted, ''],
  'a token without channels, and authorize': [
    { tokenSecret: secret, authorize: (_, __, name) => name === 'room' },
    unlisted,
    'read room, publish room',
  ],
  "a token's list beside Centrifugo's clients": [{ tokenSecret: secret }, listed, 'read room'],
  'usersMay and a login': [
    { authenticate, usersMay: ['read:news', 'publish:room'] },
    'alice',
    'read news, publish room',
  ],
  'usersMay and a token': [{ tokenSecret: secret, usersMay: ['read:news'] }, listed, 'read news, read room'],
  'usersMay and a visitor': [{ authenticate, anonymous: ['other'], usersMay: ['read:*', 'publish:*'] }, '', ''],
  'public channels and a visitor': [{ authenticate, anonymous: ['news'], authorize: () => true }, '', 'read news'],
  'public channels and a user': [{ authenticate, anonymous: ['news'], authorize: () => false }, 'alice', 'read news'],
  'public channels and no token': [{ tokenSecret: secret, anonymous: ['news'] }, '', 'read news'],
  'anonymous: true and a visitor': [{ authenticate, anonymous: true }, '', 'read news, read room'],
  'anonymous: true and only tokens': [{ tokenSecret: secret, anonymous: true }, unlisted, ''],
};

for (const [what, [options, token, expected]] of Object.entries(CASES))
  test(`with ${what}, a client may do: ${expected || 'nothing'}`, async (t) => {
    for (const channel of ['news', 'room']) {
      const node = await start(t, options);
      const [mayRead, mayPublish] = [expected.includes(`read ${channel}`), expected.includes(`publish ${channel}`)];
      for (const [protocol, enter] of Object.entries(PROTOCOLS)) {
        const client = await enter(t, node, { token });
        const where = `${protocol}, ${channel}`;
        t.is(await client.publish(channel, 1), mayPublish, where);
        // these clients ask for wider names, which only a wider right allows
        if (protocol.includes('pattern') && mayRead) continue;
        t.is(await client.history(channel), mayRead, where);
        const isSubscribedByToken = protocol.startsWith('centrifuge') && token === listed && channel === 'room';
        if (!isSubscribedByToken) t.is(await client.read(channel), mayRead, where);
      }
    }
  });

test('a visitor reads state, presence and patterns only within the public channels', async (t) => {
  const node = await start(t, { anonymous: ['news:*'] });
  for (const path of ['/v1/state/', '/v1/presence/', '/v1/state?match=']) {
    t.is((await call(node, `${path}news:1`)).status, 200, path);
    for (const name of ['room', '*', '@alice']) t.is((await call(node, path + name)).status, 403, path + name);
  }
});

test('an embedded node on a port of its own is closed', async (t) => {
  const node = await start(t, { port: await freePort() });
  for (const path of ['/v1/history/news', '/v1/history/@alice?user=alice', '/v1/backup', '/metrics'])
    t.is((await call(node, path)).status, 401, path);
  t.is((await post(node, '/v1/publish', { channel: 'news', data: 1 })).status, 401);
});

test('a refusal names the option that would allow it, in the log too', async (t) => {
  const node = await start(t, { authenticate });
  const headers = { authorization: 'Bearer alice' };
  t.is((await call(node, '/v1/history/@alice', { headers })).status, 200);
  t.regex((await call(node, '/v1/history/room')).body.error.message, /--anonymous/);
  t.regex((await call(node, '/v1/history/room', { headers })).body.error.message, /authorize.*--users-may read:/);
  await post(node, '/v1/publish', { channel: 'room', data: 1 }, headers);
  await until(() => node.warnings.length === 3, 'the warnings');
  t.regex(node.warnings.join('\n'), /`anonymous`\n.*`usersMay` read:PATTERN\n.*`usersMay` publish:PATTERN$/);
});

test('with an open channel, the refusal of a token names only what the token allows', async (t) => {
  const node = await start(t, { tokenSecret: secret, anonymous: ['news'] });
  t.regex(
    (await call(node, `/v1/history/other?token=${unlisted}`)).body.error.message,
    /allows no shared channel; list it/,
  );
  t.regex((await call(node, `/v1/history/other?token=${listed}`)).body.error.message, /allows only "room"$/);
});

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`over ${transport}, a client with an expired token gets a new one, and does not become a visitor`, async (t) => {
    const node = await start(t, { authenticate, anonymous: ['news'] });
    const tokens = ['expired', 'alice'];
    const client = connect(node.url, { transports: [transport], getToken: () => tokens.shift() ?? 'alice' });
    t.teardown(() => client.close());
    await client.ready();
    t.is(client.user, 'alice');
  });

  test(`over ${transport}, a refresh applies a role that is part of info`, async (t) => {
    let role = 'admin';
    const node = await start(t, {
      authenticate: () => ({ user: 'alice', info: { role } }),
      authorize: ({ info }) => (info as { role: string }).role === 'admin',
    });
    const client = connect(node.url, { transports: [transport] }).on('error', () => undefined);
    t.teardown(() => client.close());
    const seen: unknown[] = [];
    client
      .subscribe('staff', { after: 'start' })
      .on('message', ({ data }) => seen.push(data))
      .on('error', (error) => seen.push((error as HalodError).code));
    await client.publish('staff', 'before');
    await until(() => seen.length === 1);
    role = 'guest';
    t.like(await node.refresh('alice'), { missing: 0 });
    await node.publish('staff', 'after');
    await until(() => seen.length === 2);
    t.deepEqual(seen, ['before', 'forbidden']);
    await t.throwsAsync(client.publish('staff', 'again'), { code: 'forbidden' });
  });
}

test('private channels cannot be opened by an option', async (t) => {
  for (const options of [
    { anonymous: ['@*'] },
    { usersMay: ['read:@*'] },
    { usersMay: ['publish:#*'] },
    { usersMay: ['room:*'] },
  ])
    await t.throwsAsync(startNode(t, options), { name: 'OptionError' });
});

test('a proxy that replaces the host does not let local pages use the cookies of a public site', async (t) => {
  const node = await start(t, { authenticate: () => ({ user: 'alice' }) });
  const origin = 'http://localhost:8080';
  t.is((await call(node, '/v1/user', { headers: { origin } })).status, 200);
  t.is((await call(node, '/v1/user', { headers: { origin, 'x-forwarded-host': 'app.example' } })).status, 403);
});
