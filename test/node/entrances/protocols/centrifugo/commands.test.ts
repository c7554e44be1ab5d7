/** The commands of Centrifugo's client protocol on one node. test/node/entrances/pipeline/guards.medium.test.ts has the guards that all protocols share. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { SignJWT } from 'jose';
import { HalodError } from '../../../../../lib/base/errors.js';
import { type CreateNodeOptions, createNode } from '../../../../../lib/index.js';
import type { Node } from '../../../../../lib/node/node.js';
import { call, post, TestSocket, until } from '../../../running.js';
import { contextOf } from '../../pipeline/entrances.js';
import { PlainClient, type ProtocolEncoding } from './plain-client.js';

const SECRET = 'a secret of the tests that is long enough';
const HOUR_S = 3_600;

async function startCentrifugo(t: ExecutionContext, options: CreateNodeOptions = {}): Promise<Node> {
  const node = await createNode({ ...(options.server ? {} : { port: 0 }), centrifugo: true, ...options });
  node.on('warning', () => undefined);
  t.teardown(() => node.close({ drain: false }));
  return node;
}

function sign(claims: object = {}, validS = HOUR_S): Promise<string> {
  const now = Math.floor(Date.now() / 1_000);
  return new SignJWT({ sub: 'ann', iat: now - HOUR_S, exp: now + validS, ...claims })
    .setProtectedHeader({ alg: 'HS256' })
    .sign(Buffer.from(SECRET));
}

async function connected(t: ExecutionContext, node: Node, token = '', encoding: ProtocolEncoding = 'json') {
  const client = new PlainClient(t, node.url, encoding);
  t.truthy((await client.ask({ connect: { token } })).connect);
  return client;
}

async function dataOf(client: PlainClient, count: number): Promise<unknown[]> {
  await until(() => client.publications().length >= count, `${count} publications`);
  return client.publications().map(({ data }) => JSON.parse(data as string));
}

for (const encoding of ['json', 'protobuf'] as const) {
  test(`${encoding}: a client recovers what it has missed, from any of its offsets`, async (t) => {
    const node = await startCentrifugo(t);
    const first = await connected(t, node, '', encoding);
    const { epoch, offset } = (await first.ask({ subscribe: { channel: 'room' } })).subscribe!;
    for (const n of [1, 2, 3]) await node.publish('room', n);
    t.deepEqual(await dataOf(first, 3), [1, 2, 3]);
    const offsets = [offset, ...first.publications().map((each) => each.offset)];
    for (const [had, offset] of offsets.entries()) {
      const again = await connected(t, node, '', encoding);
      const { subscribe } = await again.ask({ subscribe: { channel: 'room', recover: true, epoch, offset } });
      t.like(subscribe, { recovered: true, was_recovering: true, offset });
      t.deepEqual(subscribe!.publications ?? [], first.publications().slice(had));
    }
  });

  test(`${encoding}: history pages forwards and backwards`, async (t) => {
    const node = await startCentrifugo(t);
    for (const n of [1, 2, 3, 4]) await node.publish('room', n);
    const client = await connected(t, node, '', encoding);
    const page = async (request: object) => (await client.ask({ history: { channel: 'room', ...request } })).history!;
    const numbers = async (request: object) =>
      ((await page(request)).publications ?? []).map(({ data }) => Number(data));
    const { publications, epoch, offset } = await page({ limit: -1 });
    const since = { epoch, offset: publications![1]!.offset };
    t.is(offset, publications![3]!.offset);
    t.deepEqual(await numbers({}), []);
    t.deepEqual(await numbers({ limit: 3 }), [1, 2, 3]);
    t.deepEqual(await numbers({ limit: 2, reverse: true }), [4, 3]);
    t.deepEqual(await numbers({ limit: 9, since }), [3, 4]);
    t.deepEqual(await numbers({ limit: 9, since, reverse: true }), [1]);
    t.is((await client.ask({ history: { channel: 'room', since: { epoch: 'xyz' } } })).error?.code, 112);
  });
}

test('a client that has missed more than the history keeps is told so, and goes on with new messages', async (t) => {
  const node = await startCentrifugo(t, { history: 2 });
  const first = await connected(t, node);
  const { epoch } = (await first.ask({ subscribe: { channel: 'room' } })).subscribe!;
  for (const n of [1, 2, 3, 4, 5]) await node.publish('room', n);
  await dataOf(first, 5);
  const [old, , , recent] = first.publications().map(({ offset }) => offset!);
  for (const position of [
    { epoch, offset: old },
    { epoch, offset: recent! + 1 },
    { epoch: 'xyz', offset: recent },
  ]) {
    const client = await connected(t, node);
    const request = { channel: 'room', recover: true, ...position };
    t.is((await client.ask({ subscribe: { ...request, flag: 2 } })).error?.code, 112);
    t.like((await client.ask({ subscribe: request })).subscribe, { was_recovering: true, recovered: undefined });
    await node.publish('room', 'new');
    t.deepEqual(await dataOf(client, 1), ['new']);
  }
});

test('a long recovery arrives completely, in frames that every client accepts', async (t) => {
  const node = await startCentrifugo(t, { historyBytes: 2 ** 24 });
  const numbers = Array.from({ length: 60 }, (_, n) => n);
  for (const n of numbers) await node.publish('room', [n, 'x'.repeat(50_000)]);
  const client = await connected(t, node);
  client.ws.on('message', (frame: Buffer) => t.true(frame.length < 2 ** 20));
  for (let position = {}, round = 0; client.publications().length < 60; round++) {
    const { subscribe } = await client.ask({ subscribe: { channel: 'room', recover: true, ...position } });
    t.true(subscribe?.recovered);
    await until(() => client.pushes('unsubscribe').length > round || client.publications().length === 60);
    position = { epoch: subscribe!.epoch, offset: client.publications().at(-1)!.offset };
  }
  t.deepEqual(
    ((await dataOf(client, 60)) as number[][]).map(([n]) => n),
    numbers,
  );
});

test('keys and edits arrive with tags, deletions not at all, and messages that are not kept without an offset', async (t) => {
  const node = await startCentrifugo(t);
  const client = await connected(t, node);
  const { epoch } = (await client.ask({ subscribe: { channel: 'room' } })).subscribe!;
  await node.publish('room', 'first', { id: 'a', as: 'ann' });
  await node.publish('room', 'edited', { replaces: 'a', as: 'ann' });
  await node.publish('room', 'spam', { id: 'b' });
  await node.deleteMessage('room', 'b');
  await node.publish('room', 'typing', { keep: false });
  await node.publish('room', 'dinner', { key: 'topic' });
  await dataOf(client, 5);
  const shown = client
    .publications()
    .map(({ data, tags, offset, info }) => [data, tags, offset !== undefined, info?.user]);
  t.deepEqual(shown, [
    ['"first"', undefined, true, 'ann'],
    ['"edited"', { replaces: 'a' }, true, 'ann'],
    ['"spam"', undefined, true, undefined],
    ['"typing"', undefined, false, undefined],
    ['"dinner"', { key: 'topic' }, true, undefined],
  ]);
  const again = await connected(t, node);
  await again.ask({ subscribe: { channel: 'room', recover: true, epoch, offset: client.publications()[0]!.offset } });
  t.deepEqual(await dataOf(again, 2), ['edited', 'dinner']);
});

test('a client may send an empty list of subprotocols', async (t) => {
  const client = new PlainClient(t, (await startCentrifugo(t)).url, 'json', { 'sec-websocket-protocol': '' });
  t.truthy((await client.ask({ connect: {} })).connect);
});

test('a channel without history is not recoverable', async (t) => {
  const node = await startCentrifugo(t, { channels: { typing: { history: 0 } } });
  const client = await connected(t, node);
  t.deepEqual((await client.ask({ subscribe: { channel: 'typing', recover: true } })).subscribe, {});
  await node.publish('typing', 1);
  await dataOf(client, 1);
  t.deepEqual(client.publications(), [{ data: '1' }]);
  t.is((await client.ask({ history: { channel: 'typing' } })).error?.code, 108);
});

test('Protobuf data that is JSON reaches other protocols as a value, and other bytes stay as they are', async (t) => {
  const node = await startCentrifugo(t);
  const client = await connected(t, node, '', 'protobuf');
  const sent = ['{\n"a": 1}', ' 1', '\n1', '{', '\ufeff1'].map((text) => Buffer.from(text));
  for (const data of [...sent, Buffer.of(255)])
    t.truthy((await client.ask({ publish: { channel: 'room', data } })).publish);
  const stored = (await node.history('room')).messages.map(({ data }) =>
    data instanceof Uint8Array ? Buffer.from(data) : data,
  );
  t.deepEqual(stored, [{ a: 1 }, 1, ...sent.slice(2), Buffer.of(255)]);
  t.is((await client.ask({ history: { channel: 'room', limit: 2 } })).history!.publications![1]!.data, ' 1');
});

test('the server subscribes a client to its own channel and to those that its token names, with recovery', async (t) => {
  const node = await startCentrifugo(t, { tokenSecret: SECRET });
  const token = await sign({ channels: ['news', 'room:*', 'mine'], subs: { 'room:1': {}, secret: {} } });
  const first = new PlainClient(t, node.url);
  t.truthy((await first.ask({ connect: { token } }, { subscribe: { channel: 'mine' } })).subscribe);
  const subs = first.replies[0]!.connect!.subs!;
  t.deepEqual(Object.keys(subs).sort(), ['@ann', 'news', 'room:1']);
  t.is((await first.ask({ subscribe: { channel: 'news' } })).error?.code, 105);
  await node.publish('@ann', 'own');
  await node.publish('news', 'shared');
  const again = new PlainClient(t, node.url);
  const known = Object.entries(subs).map(([channel, { epoch, offset }]) => [channel, { recover: true, epoch, offset }]);
  await again.ask({ connect: { token, subs: Object.fromEntries(known) } });
  t.deepEqual(await dataOf(again, 2), ['own', 'shared']);
  // the JavaScript client would take a missing offset for 0
  await node.publish('@ann', 'typing', { keep: false });
  await dataOf(again, 3);
  t.is(again.publications()[2]!.offset, again.publications()[0]!.offset);
});

test("a client that subscribes to its user's channel as it connects gets that subscription, and none by the server", async (t) => {
  const node = await startCentrifugo(t, { tokenSecret: SECRET });
  const client = new PlainClient(t, node.url);
  t.truthy((await client.ask({ connect: { token: await sign() } }, { subscribe: { channel: '@ann' } })).subscribe);
  await node.publish('@ann', 1);
  t.deepEqual([await dataOf(client, 1), client.replies[0]!.connect!.subs], [[1], undefined]);
});

test('a frame of Protobuf with very many fields closes its connection', async (t) => {
  const client = await connected(t, await startCentrifugo(t), '', 'protobuf');
  // a command of 2^16 bytes, all of them the field `id` with the value 0
  client.ws.send(Buffer.concat([Buffer.of(0x80, 0x80, 4), Buffer.alloc(2 ** 16, Buffer.of(8, 0))]));
  t.is(await client.waitForClose(), 3501);
});

test('a token for one channel allows reading that channel on a connection of its user, and nothing else over any protocol', async (t) => {
  const node = await startCentrifugo(t, { tokenSecret: SECRET });
  const client = await connected(t, node, await sign({ channels: [] }));
  const token = await sign({ channel: 'private' });
  const refusalOf = async (channel: string, token: string) =>
    (await client.ask({ subscribe: { channel, token } })).error?.code;
  t.is(await refusalOf('private', ''), 103);
  t.is(await refusalOf('other', token), 103);
  t.is(await refusalOf('private', await sign()), 103);
  t.is(await refusalOf('private', await sign({ channel: 'private', sub: 'bob' })), 103);
  t.is(await refusalOf('p*', await sign({ channel: 'p*' })), 103);
  t.is(await refusalOf('private', await sign({ channel: 'private' }, -60)), 109);
  t.true((await client.ask({ subscribe: { channel: 'private', token } })).subscribe?.expires);
  t.truthy((await client.ask({ refresh: { token: await sign({ channels: [] }) } })).refresh);
  t.truthy((await client.ask({ history: { channel: 'private' } })).history);
  t.is((await client.ask({ publish: { channel: 'private', data: '1' } })).error?.code, 103);
  await client.ask({ unsubscribe: { channel: 'private' } });
  t.is(await refusalOf('private', ''), 103);

  await t.throwsAsync(new PlainClient(t, node.url).ask({ connect: { token } }), { message: 'closed with 3500' });
  t.is((await call(node, `/v1/history/private?token=${token}`)).status, 401);
  t.is((await new TestSocket(t, `${node.url}/v1/ws?token=${token}`).waitForClose()).code, 4401);
});

test('a subscription ends when its token expires or is revoked, and a connection when its own expires', async (t) => {
  const node = await startCentrifugo(t, { tokenSecret: SECRET });
  const client = await connected(t, node, await sign({ channels: [] }, 3 * HOUR_S));
  for (const channel of ['expires', 'renewed', 'revoked'])
    await client.ask({ subscribe: { channel, token: await sign({ channel, jti: channel }) } });
  const renewal = { channel: 'renewed', token: await sign({ channel: 'renewed' }, 3 * HOUR_S) };
  t.true((await client.ask({ sub_refresh: renewal })).sub_refresh!.ttl! > 2 * HOUR_S);
  const { expiry, pinger } = contextOf(node);
  const ended = () => client.replies.flatMap(({ push }) => (push?.unsubscribe?.code === 2501 ? [push.channel] : []));
  await node.revoke({ id: 'revoked' });
  // one round of pings
  for (let second = 0; ended().length === 0 && second < 25; second++) {
    pinger.tick();
    await client.ask({ rpc: {} });
  }
  t.deepEqual(ended(), ['revoked']);
  for (const hours of [1.5, 2]) expiry.tick(Date.now() + hours * HOUR_S * 1_000);
  await until(() => ended().length > 1, 'the end of the subscription');
  t.deepEqual(ended(), ['revoked', 'expires']);
  for (const hours of [4, 5]) expiry.tick(Date.now() + hours * HOUR_S * 1_000);
  t.is(await client.waitForClose(), 3005);
});

test('a client gets pings as often as it was told, which is every few seconds', async (t) => {
  const node = await startCentrifugo(t);
  const { pinger } = contextOf(node);
  pinger.stop();
  const client = await connected(t, node);
  for (let second = 0; second < 9; second++) {
    pinger.tick();
    await client.ask({ rpc: {} });
  }
  await until(() => client.replies.filter((reply) => Object.keys(reply).length === 0).length === 3, 'three pings');
  t.is(client.replies[0]!.connect!.ping, 3);
});

test('the first frame may have as many subscriptions with tokens as a client may read, but is still limited', async (t) => {
  const node = await startCentrifugo(t, { tokenSecret: SECRET });
  const channels = Array.from({ length: 128 }, (_, i) => `${i}`.padEnd(200, 'x'));
  const commands = channels.map(async (channel) => ({ subscribe: { channel, token: await sign({ channel }) } }));
  const client = new PlainClient(t, node.url);
  await client.ask({ connect: { token: await sign() } }, ...(await Promise.all(commands)));
  t.is(client.replies.filter(({ subscribe }) => subscribe).length, 128);
  await t.throwsAsync(new PlainClient(t, node.url).ask({ connect: { token: 'x'.repeat(300_000) } }), {
    message: 'closed with 1009',
  });
  t.like(contextOf(node).userLog.eventsOf(''), [{ action: 'connect', code: 'too-large' }]);
});

test('each claim that restricts takes effect, is refused, or causes a warning', async (t) => {
  const node = await startCentrifugo(t, { tokenSecret: SECRET });
  const warnings: string[] = [];
  node.on('warning', (warning) => warnings.push(String(warning)));
  const soon = Date.now() / 1_000 + 600;
  const client = await connected(t, node, await sign({ expire_at: soon }));
  const connect = client.replies[0]!.connect!;
  const subscribe = async (channel: string, claims: object) =>
    client.ask({ subscribe: { channel, token: await sign({ channel, ...claims }) } });
  t.true(connect.ttl! <= 600);
  t.true((await subscribe('a', { expire_at: soon, client: connect.client })).subscribe!.ttl! <= 600);
  t.true(
    (await subscribe('b', { expire_at: 0, override: { presence: { value: false } }, allow: [] })).subscribe!.ttl! > 600,
  );
  t.is((await subscribe('c', { expire_at: 1 })).error?.code, 109);
  t.is((await subscribe('c', { client: 'other' })).error?.code, 103);
  t.regex(warnings.join(), /claim allow has no effect.*claim override has no effect/);
  for (const claims of [{ expire_at: 1 }, { expire_at: `${soon}` }, { caps: [] }])
    t.is((await call(node, `/v1/history/a?token=${await sign(claims)}`)).status, 401);
});

test("the client, the log and `why` say what is wrong with a subscription's token", async (t) => {
  const node = await startCentrifugo(t, { tokenSecret: SECRET, apiKey: `${SECRET}!` });
  const client = await connected(t, node, await sign({ channels: [] }));
  const warned = once(node, 'warning');
  const { error } = await client.ask({
    subscribe: { channel: 'a', token: await sign({ channel: 'a', exp: undefined }) },
  });
  const why = await call(node, '/v1/why?user=ann&channel=a', { headers: { authorization: `Bearer ${SECRET}!` } });
  for (const text of [error!.message, await warned, why.body.message]) t.regex(String(text), /it has no exp/);
});

test('a client that renews a subscription with an expired token is made to connect again', async (t) => {
  const client = await connected(t, await startCentrifugo(t, { tokenSecret: SECRET }), await sign());
  await client.ask({ subscribe: { channel: 'a', token: await sign({ channel: 'a' }) } });
  const renewal = { channel: 'a', token: await sign({ channel: 'a' }, -60) };
  await t.throwsAsync(client.ask({ sub_refresh: renewal }), { message: 'closed with 3006' });
});

for (const [limit, rule] of [
  ['age', { historyAge: '5s' }],
  ['count', { history: 2 }],
] as const) {
  test(`a client that has missed nothing recovers after deletions have left the history by ${limit}`, async (t) => {
    const node = await startCentrifugo(t, { channels: { room: rule } });
    const client = await connected(t, node);
    const first = (await client.ask({ subscribe: { channel: 'room' } })).subscribe!;
    await node.publish('room', 1);
    for (let i = 0; i < 3; i++) await node.deleteHistory('room');
    await until(() => client.pushes('unsubscribe').length > 0, 'the request to subscribe again');
    const request = { channel: 'room', recover: true, epoch: first.epoch, offset: client.publications()[0]!.offset };
    const { recovered, epoch, offset } = (await client.ask({ subscribe: request })).subscribe!;
    if (limit === 'age') await until(() => !node.core.channels.store.channel('room')?.at(0), 'an empty history');
    const again = await (await connected(t, node)).ask({ subscribe: { ...request, epoch, offset } });
    t.deepEqual([recovered, again.subscribe?.recovered], [true, true]);
  });
}

test('a recovery that ends with a deletion gives the offset after it, also in a subscription by the server', async (t) => {
  const node = await startCentrifugo(t, { tokenSecret: SECRET });
  for (const id of ['a', 'b']) await node.publish('@ann', id, { id });
  await node.deleteMessage('@ann', 'b');
  const client = new PlainClient(t, node.url);
  const { history } = await client.ask(
    { connect: { token: await sign(), subs: { '@ann': { recover: true } } } },
    { history: { channel: '@ann' } },
  );
  t.deepEqual(client.publications(), [{ data: '"a"', offset: history!.offset }]);
});

test('an expired token gets the error that makes a client fetch a new one, whatever follows in its frame', async (t) => {
  const client = new PlainClient(t, (await startCentrifugo(t, { tokenSecret: SECRET })).url);
  const asked = client.ask({ connect: { token: await sign({}, -60) } }, { subscribe: { channel: 'room' } });
  await until(() => client.replies.length > 0, 'the reply');
  client.ws.close(1000);
  await t.throwsAsync(asked, { message: 'closed with 1000' });
  t.like(client.replies, [{ id: 1, error: { code: 109 } }]);
});

test('a client that asks for them hears of joins and leaves of those who use presence, also over other protocols', async (t) => {
  const node = await startCentrifugo(t, { usersMay: ['read:*'], tokenSecret: SECRET });
  const ann = await connected(t, node, await sign());
  await ann.ask({ subscribe: { channel: 'room', join_leave: true } });
  const hidden = await connected(t, node, await sign({ sub: 'hidden' }));
  await hidden.ask({ subscribe: { channel: 'room' } });
  const bob = await new TestSocket(t, `${node.url}/v1/ws?token=${await sign({ sub: 'bob', info: 7 })}`).opened();
  bob.send({ type: 'subscribe', channel: 'room', presence: true });
  await until(() => ann.pushes('join').length === 2, 'two joins');
  t.deepEqual(
    ann.pushes('join').map(({ info }) => [info!.user, info!.conn_info]),
    [
      ['ann', undefined],
      ['bob', 7],
    ],
  );
  t.deepEqual(Object.keys((await ann.ask({ presence: { channel: 'room' } })).presence!.presence!).sort(), [
    'ann',
    'bob',
  ]);
  t.deepEqual((await ann.ask({ presence_stats: { channel: 'room' } })).presence_stats, {
    num_clients: 2,
    num_users: 2,
  });
  bob.send({ type: 'unsubscribe', channel: 'room' });
  await until(() => ann.pushes('leave').length === 1, 'the leave');
});

test('commands that follow each other in one frame each get their own reply, however long the app takes', async (t) => {
  const node = await startCentrifugo(t, { authorize: async (_who, _action, channel) => channel === 'room' });
  await node.publish('room', 1);
  const client = new PlainClient(t, node.url);
  const [subscribe, unsubscribe] = [{ subscribe: { channel: 'room' } }, { unsubscribe: { channel: 'room' } }];
  const recover = { subscribe: { channel: 'room', recover: true } };
  await client.ask({ connect: {} }, { subscribe: { channel: 'other' } }, subscribe, unsubscribe, recover);
  t.deepEqual(
    client.replies.filter(({ id }) => id).map(({ id, error }) => [id, error?.code]),
    [
      [1, undefined],
      [2, 103],
      [3, undefined],
      [4, undefined],
      [5, undefined],
    ],
  );
  t.deepEqual(await dataOf(client, 1), [1]);
});

test('what halod leaves out is not available, and what breaks the protocol closes the connection', async (t) => {
  const node = await startCentrifugo(t, { clientChannels: 1 });
  const client = await connected(t, node);
  for (const command of [
    { rpc: {} },
    { subscribe: { channel: 'a', type: 1 } },
    { subscribe: { channel: 'a', tf: {} } },
  ])
    t.is((await client.ask(command)).error?.code, 108);
  for (const command of [{ subscribe: {} }, { history: {} }, { presence: {} }, { publish: { channel: 'a' } }])
    t.is((await client.ask(command)).error?.code, 107);
  t.is((await client.ask({ subscribe: { channel: 'a' } }, { subscribe: { channel: 'b' } })).error?.code, 106);
  for (const frame of ['', '{', '[]', '{"id":2}', '{"id":2,"connect":{}}', '{"id":"2","rpc":{}}', '{"rpc":{}}']) {
    const other = await connected(t, node);
    other.ws.send(frame);
    t.is(await other.waitForClose(), 3501, frame);
  }
  await t.throwsAsync(new PlainClient(t, node.url).ask({ rpc: {} }), { message: 'closed with 3501' });
});

test("the protocol and the server API are below the path of a node in an app's server, with the app's identities", async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  t.teardown(() => void server.close());
  await once(server, 'listening');
  const node = await startCentrifugo(t, {
    server,
    apiKey: SECRET,
    authenticate: ({ headers }) => ({ user: headers.cookie! }),
  });
  const client = new PlainClient(t, node.url, 'json', { cookie: 'ann' });
  await client.ask({ connect: {} });
  const publish = (headers: Record<string, string>) =>
    post(node, '/api/publish', { channel: '@ann', data: 1 }, headers);
  t.is((await publish({ cookie: 'ann' })).status, 401);
  t.is((await publish({ 'x-api-key': 'wrong' })).status, 401);
  const { body } = await publish({ 'x-api-key': SECRET });
  t.deepEqual(await dataOf(client, 1), [1]);
  t.is(client.publications()[0]!.offset, body.result.offset);
});

test('without the option, a node loads nothing of the protocol, and has neither of its paths', async (t) => {
  const hook = `export const load = (url, context, next) => url.includes('/centrifugo/') ? Promise.reject(new Error('loaded the protocol')) : next(url, context)`;
  const run = (centrifugo: boolean) =>
    promisify(execFile)(process.execPath, [
      '--input-type=module',
      '--eval',
      `(await import('node:module')).register(${JSON.stringify(`data:text/javascript,${encodeURIComponent(hook)}`)});
       const { createNode } = await import(${JSON.stringify(new URL('../../../../../lib/index.js', import.meta.url))});
       const node = await createNode({ port: 0, centrifugo: ${centrifugo} });
       for (const path of ['/api/publish', '/connection/websocket']) console.log((await fetch(node.url + path)).status);
       await node.close();`,
    ]);
  t.is((await run(false)).stdout, '404\n404\n');
  await t.throwsAsync(run(true), { message: /Error: loaded the protocol/ });
});

for (const code of ['unavailable', 'timeout', 'copies'] as const) {
  test(`a client gets the reason for ${code}, in an error that it may retry`, async (t) => {
    const node = await startCentrifugo(t);
    const client = await connected(t, node);
    const error = new HalodError(code, 'the owner is away').toBody();
    node.core.history = (_channel, _after, _limit, onResult) => onResult({ ok: false, error });
    const reply = await client.ask({ history: { channel: 'room', limit: 1 } });
    t.deepEqual(reply.error, { code: 100, message: 'internal server error: the owner is away', temporary: true });
  });
}
