/** What operators learn about channels and users, from any node of a real cluster. */
import { mock } from 'node:test';
import test, { type ExecutionContext } from 'ava';
import { SignJWT } from 'jose';
import type { Node } from '../../../../lib/node/node.js';
import type { Explanation } from '../../../../lib/wire/client/inspection.js';
import { call, startCluster, startNode, TestSocket, TestStream, until } from '../../running.js';

const SECRET = 'a secret of more than thirty-two bytes';
const SECURE = { apiKey: 'open sesame', tokenSecret: SECRET };
const WITH_KEY = { headers: { authorization: 'Bearer open sesame' } };

function tokenOf(user: string, claims = {}, secret = SECRET): Promise<string> {
  const now = Math.floor(Date.now() / 1_000);
  return new SignJWT({ sub: user, iat: now - 100, exp: now + 600, ...claims })
    .setProtectedHeader({ alg: 'HS256' })
    .sign(Buffer.from(secret));
}

/** Resolves once each subscription is confirmed or refused. */
async function read(t: ExecutionContext, node: Node, query: string, ...channels: string[]): Promise<TestSocket> {
  const socket = await new TestSocket(t, `${node.url}/v1/ws?relay=1&${query}`).opened();
  for (const channel of channels) socket.send({ type: 'subscribe', channel });
  const isAnswered = (name: string) => socket.received.some((m) => 'channel' in m && m.channel === name);
  await until(() => socket.of('connected').length > 0 && channels.every(isAnswered), 'the subscriptions');
  return socket;
}

async function eventually<T>(ask: () => Promise<T>, isTrue: (answer: T) => boolean): Promise<T> {
  for (let tries = 0; ; tries++) {
    const answer = await ask();
    if (isTrue(answer) || tries === 1_000) return answer;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/** Polls and readers of patterns stay listed for only two seconds. Stops that clock for a serial test, until the result is called. */
function stopWallClock(t: ExecutionContext): () => void {
  const now = Date.now();
  const stopped = mock.method(Date, 'now', () => now).mock;
  const restart = (): void => stopped.restore();
  t.teardown(restart);
  return restart;
}

const sentence = ({ reason, message }: Explanation): string => `${reason}: ${message.replace(/\d+ s ago/, 'N s ago')}`;

// serial, because rates decay within seconds
test.serial('every node lists the same channels, each once, by name or by a figure', async (t) => {
  const nodes = (await startCluster(t, 3)) as [Node, Node, Node];
  const [first] = nodes;
  for (const node of nodes) await read(t, node, 'user=bob', 'room:read');
  await read(t, first, 'user=ann', 'room:big', 'room:read');
  await first.publish('room:big', 'x'.repeat(50_000));
  await first.publish('@carl', 1);
  for (const key of ['a', 'b']) await first.publish('room:keys', 1, { key });
  for (let i = 0; i < 5; i++) await first.publish('room:busy', i);
  for (let i = 0; i < 20; i++) await first.publish('cursor', i, { keep: false });
  const top = async (node: Node, query: string) =>
    (await call(node, `/v1/channels?${query}`)).body.channels.map((row: { channel: string }) => row.channel);
  for (const node of nodes) {
    t.deepEqual(
      await eventually(
        () => top(node, 'sort=rate&limit=2'),
        ([name]) => name === 'cursor',
      ),
      ['cursor', 'room:busy'],
    );
    t.deepEqual(await top(node, ''), ['@carl', 'cursor', 'room:big', 'room:busy', 'room:keys', 'room:read']);
    t.deepEqual(await top(node, 'match=@*'), ['@ann', '@bob', '@carl']);
    t.deepEqual(await top(node, 'match=room:*&sort=bytes&limit=1'), ['room:big']);
    t.like(await node.channels({ sort: 'keys', limit: 1 }), {
      channels: [{ channel: 'room:keys', keys: 2, messages: 2 }],
      total: 6,
    });
    t.like(await node.channels({ sort: 'readers' }), {
      channels: [{ channel: 'room:read', readers: 4 }, { readers: 1 }],
      missing: [],
    });
  }
  const info = await nodes[2].channelInfo('room:read');
  t.like(info, {
    readers: 4,
    users: ['ann', 'bob'],
    lastPublished: null,
    retention: { messages: 1_000, keys: 10_000 },
  });
  t.is(info.holders.length, 3);
});

test('pages by name have each channel and each user once', async (t) => {
  const nodes = await startCluster(t, 2);
  const names = Array.from({ length: 12 }, (_, i) => `n${i}`).sort();
  for (const [i, name] of names.entries()) await read(t, nodes[i % 2]!, `user=${name}`, name);
  const [channels, users]: [string[], string[]] = [[], []];
  for (let after: string | null = ''; after !== null;) {
    const options: { limit: number; after: string } = { limit: 4, after };
    const [ofChannels, ofUsers] = await Promise.all([nodes[0]!.channels(options), nodes[1]!.users(options)]);
    channels.push(...ofChannels.channels.map(({ channel }) => channel));
    users.push(...ofUsers.users.map(({ user }) => user));
    t.is(ofUsers.next, ofChannels.next);
    after = ofChannels.next;
  }
  t.deepEqual([channels, users], [names, names]);
});

test.serial("a user's connections appear with their node and transport, whichever protocol they use", async (t) => {
  const [a, b] = (await startCluster(t, 2, { centrifugo: true })) as [Node, Node];
  await read(t, a, 'user=bob', 'room');
  await read(t, a, 'channel=room');
  await TestStream.open(t, `${b.url}/v1/subscribe?user=bob&channel=news&relay=1`, { accept: 'text/event-stream' });
  const other = await new TestSocket(t, `${b.url}/connection/websocket?user=bob`).opened();
  other.send({ id: 1, connect: {} });
  await until(() => other.frames.length > 0);
  const restartClock = stopWallClock(t);
  await call(a, '/v1/poll?user=bob&channel=polled&wait=0&relay=1');
  const { connections } = (await call(b, '/v1/users/bob')).body as Awaited<ReturnType<Node['userInfo']>>;
  t.deepEqual(connections.map(({ transport, node, channels }) => [transport, node, channels.toSorted()]).sort(), [
    ['centrifugo', b.id, ['@bob']],
    ['poll', a.id, ['@bob', 'polled']],
    ['sse', b.id, ['@bob', 'news']],
    ['websocket', a.id, ['@bob', 'room']],
  ]);
  t.like(await a.users(), { users: [{ user: 'bob' }], anonymous: 1 });
  restartClock();
  await a.disconnect('bob');
  const { disconnects } = await a.userInfo('bob');
  t.like(
    disconnects.find(({ node }) => node === b.id),
    { code: 'forbidden', message: 'disconnected by the application', count: 2 },
  );
});

test('why names what keeps a user from a channel', async (t) => {
  const [a, b] = (await startCluster(t, 2, SECURE)) as [Node, Node];
  const why = async (user: string, channel: string) => sentence(await b.why(user, channel));
  t.is(
    await why('ann', 'room:1'),
    'not-connected: "ann" is not connected, and no node remembers an attempt under this name.',
  );

  const ann = await read(t, a, `token=${await tokenOf('ann', { channels: ['room:*'] })}`, 'room:1', 'room:2', 'news');
  t.is(await why('ann', 'news'), 'refused: "ann" was refused "news": its token allows only "room:*".');
  t.is(
    await why('ann', 'room:3'),
    'not-subscribed: "ann" is connected, but has not subscribed to "room:3", only to "room:1", "room:2".',
  );
  await a.publish('room:7', 1);
  t.is(
    await why('ann', 'room:1'),
    'nothing-published: "ann" is subscribed to "room:1", but nothing was published to it.',
  );
  await a.publish('Rooms:1', 1);
  t.regex(await why('ann', 'room:1'), /nothing was published to it; "Rooms:1" has messages\.$/);
  await a.publish('room:1', 1);
  // if b owns the channel, the publish can be acknowledged before it is delivered
  await ann.waitFor('message');
  t.regex(await why('ann', 'room:1'), /^receiving/);
  await a.kick('ann', 'room:2');
  t.is(await why('ann', 'room:2'), 'kicked: "ann" was kicked from "room:2".');

  ann.ws.close();
  await eventually(
    () => b.userInfo('ann'),
    ({ connections }) => connections.length === 0,
  );
  t.regex(await why('ann', 'room:1'), /^not-connected: .* ended N s ago \(closed: the client closed/);
  t.regex(await why('ann', 'news'), /^refused: .* N s ago, and is not connected now: its token allows only/);
});

test.serial('why tells the reader of a pattern from the reader of a channel with a * in its name', async (t) => {
  const [a, b] = (await startCluster(t, 2)) as [Node, Node];
  await read(t, a, 'user=lit', 'case:*');
  const sal = await read(t, a, 'user=sal');
  await a.publish('case:1', 1);
  stopWallClock(t);
  // the reader is between two pages, as the reader of a busy pattern mostly is
  sal.send({ type: 'history', ref: 1, channel: '', match: 'case:*', after: 'start' });
  await sal.waitFor('history');
  const [same, narrower, channel, info] = await Promise.all([
    b.why('sal', 'case:*'),
    b.why('sal', 'case:1*'),
    b.why('sal', 'case:1'),
    b.channelInfo('case:1'),
  ]);
  for (const answer of [same, narrower]) t.regex(sentence(answer), /^receiving: "sal" reads the pattern "case:\*"; /);
  t.regex(channel.message, /^"sal" is subscribed to "case:1"/);
  t.is(info.readers, 0);
  t.regex(sentence(await b.why('lit', 'case:*')), /^nothing-published: /);
});

test('a refused token or stream is found under its user, and no token or key is shown', async (t) => {
  const node = await startNode(t, SECURE);
  const tokens = await Promise.all([
    tokenOf('late', { exp: Math.floor(Date.now() / 1_000) - 60 }),
    tokenOf('forged', {}, 'another secret of more than 32 bytes'),
    tokenOf('streamer', { channels: [] }),
  ]);
  for (const token of [...tokens, tokens[0], 'a wrong key'])
    await call(node, `/v1/subscribe?channel=room&token=${token}`);
  t.is(
    sentence(await node.why('late', 'room')),
    'not-connected: "late" is not connected: a connection was refused N s ago (unauthorized: the token has expired).',
  );
  t.regex(sentence(await node.why('forged', 'room')), /not signed with a key/);
  t.like(await node.userInfo('streamer'), { refusals: [{ code: 'forbidden', channel: 'room', node: node.id }] });
  const { body } = await call(node, '/v1/users', WITH_KEY);
  const counts = body.problems.map(({ user, count }: { user: string; count: number }) => `${user} ${count}`);
  t.deepEqual(counts.sort(), [' 1', 'forged 1', 'late 2', 'streamer 1']);
  for (const secret of [...tokens.flatMap((token) => token.split('.')), 'a wrong key', SECRET])
    t.false(JSON.stringify(body).includes(secret));
});

test('a slow reader is behind, also after it was disconnected for it', async (t) => {
  const node = await startNode(t);
  (await read(t, node, 'user=snail', 'room')).ws.pause();
  await read(t, node, 'user=hare', 'other');
  const publishAndAsk = () => node.publish('room', 'x'.repeat(60_000)).then(() => node.why('snail', 'room'));
  t.regex(
    sentence(await eventually(publishAndAsk, ({ reason }) => reason !== 'receiving')),
    /^behind: .* reads too slowly/,
  );
  t.like(await node.users({ sort: 'backlog' }), { users: [{ user: 'snail' }, { user: 'hare', backlog: 0 }] });
  const after = await eventually(publishAndAsk, ({ message }) => !message.includes('is subscribed'));
  t.regex(sentence(after), /^behind: "snail" was disconnected N s ago for reading too slowly/);
});

test('a redirect is no disconnect, and a refusal over the Centrifugo protocol is listed like any other', async (t) => {
  const nodes = await startCluster(t, 2, { centrifugo: true, ...SECURE });
  const away = nodes.find(({ core }) => !core.homeOf('@bob').self)!;
  const token = await tokenOf('bob', { channels: [] });
  await new TestSocket(t, `${away.url}/v1/ws?token=${token}`).waitForClose();
  await until(() => away.stats.webSockets === 0);
  const other = await new TestSocket(t, `${away.url}/connection/websocket`).opened();
  other.send({ id: 1, connect: { token } });
  await until(() => other.frames.length > 0);
  other.send({ id: 2, subscribe: { channel: 'news' } });
  await until(() => other.frames.length > 1);
  const { refusals, disconnects } = await away.userInfo('bob');
  t.like(refusals, [{ channel: 'news', code: 'forbidden', count: 1 }]);
  t.deepEqual(disconnects, []);
});

test('a gap is listed with its reason', async (t) => {
  const node = await startNode(t, { history: 1 });
  const { position } = await node.publish('room', 1);
  for (const data of [2, 3]) await node.publish('room', data);
  const socket = await read(t, node, 'user=bob');
  socket.send({ type: 'subscribe', channel: 'room', after: position });
  await socket.waitFor('gap');
  await call(node, `/v1/poll?user=ann&channel=room&after=${position}&wait=0`);
  t.like(await node.userInfo('bob'), { gaps: [{ channel: 'room', code: 'size' }] });
  t.true((await node.userInfo('ann')).gaps.some(({ channel }) => channel === 'room'));
  t.regex(sentence(await node.why('bob', 'room')), /^behind: .* missed messages/);
});

test('each call needs the API key, and says what is wrong with its arguments', async (t) => {
  const node = await startNode(t, SECURE);
  const asUser = { headers: { authorization: `Bearer ${await tokenOf('ann')}` } };
  for (const path of [
    'channels',
    'channels/a',
    'channels/?channel=..',
    'users',
    'users/ann',
    'why?user=a&channel=b',
    'trends',
  ]) {
    const statuses = await Promise.all(
      [{}, asUser, WITH_KEY].map(async (init) => (await call(node, `/v1/${path}`, init)).status),
    );
    t.deepEqual(statuses, [401, 401, 200], path);
  }
  const wrong = [
    'channels?sort=size',
    'channels?limit=0',
    'channels?sort=rate&after=a',
    'channels/%ff',
    'users?sort=rate',
  ];
  for (const path of [...wrong, 'users/', 'users/%00', 'why?user=a', 'why?channel=a', 'trends?since=x'])
    t.is((await call(node, `/v1/${path}`, WITH_KEY)).status, 400, path);
});

test('trends have the samples of each node, and mark a join and a drain', async (t) => {
  const [a, b] = (await startCluster(t, 2)) as [Node, Node];
  await read(t, b, 'user=bob', 'room');
  const publishAndAsk = () => a.publish('room', 1).then(async () => (await call(a, '/v1/trends')).body);
  const latest = (body: Awaited<ReturnType<typeof publishAndAsk>>) =>
    body.nodes.find(({ node }: { node: string }) => node === b.id).samples.at(-1);
  const sample = latest(await eventually(publishAndAsk, (body) => latest(body)?.delivered > 0));
  t.true(sample.clients === 1 && sample.delayMs >= 0 && sample.memory > 0, JSON.stringify(sample));
  await b.drain();
  const { marks } = (await call(a, '/v1/trends')).body;
  t.like(
    marks.filter(({ node }: { node: string }) => node === b.id),
    [{ change: 'joined' }, { change: 'draining' }],
  );
});

test('why names a reader that came after the last message, however old its connection is', async (t) => {
  const [a, b] = (await startCluster(t, 2)) as [Node, Node];
  const [ann, bob] = [await read(t, b, 'user=ann'), await read(t, b, 'user=bob')];
  await a.publish('room', 1);
  bob.send({ type: 'subscribe', channel: 'room', after: 'last-5' });
  // a publish can be acknowledged before it is delivered, and ann would then still get it
  await bob.waitFor('message');
  ann.send({ type: 'subscribe', channel: 'room' });
  await ann.waitFor('subscribed', 2);
  t.regex(
    sentence(await a.why('ann', 'room')),
    /^nothing-published: "ann" subscribed to "room" after its last message, .* the option last or after\.$/,
  );
  t.like(await a.why('bob', 'room'), { reason: 'receiving' });
  await a.publish('room', 2);
  await ann.waitFor('message');
  t.like(await a.why('ann', 'room'), { reason: 'receiving' });
  await read(t, a, 'user=ann', 'room');
  t.regex((await a.why('ann', 'room')).message, /on 1 of 2 connections after its last message/);
});
