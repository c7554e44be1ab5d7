/** The app sees the messages of clients before they are stored. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../../lib/client/index.js';
import { DEFAULTS } from '../../../../lib/config/options.js';
import { ALL_GRANTS } from '../../../../lib/core/delivery/grants.js';
import { refusal } from '../../../../lib/core/log/append.js';
import { type CreateNodeOptions, createNode, HalodError, type Node } from '../../../../lib/index.js';
import { PublishHook } from '../../../../lib/node/access/auth/publish-hook.js';
import { Stats } from '../../../../lib/node/process/stats.js';
import { post, startNode, until } from '../../running.js';

const KEY = 'k'.repeat(32);

async function startApp(t: ExecutionContext, options: CreateNodeOptions): Promise<Node> {
  const node = await createNode({
    port: 0,
    usersMay: ['read:*', 'publish:*'],
    authenticate: () => ({ user: 'ann', info: 'A' }),
    apiKey: KEY,
    ...options,
  });
  t.teardown(() => node.close({ drain: false }));
  return node;
}

/** Starts a node whose `--publish-url` is a server with this listener. */
async function startWithPublishUrl(t: ExecutionContext, listener: RequestListener): Promise<Node> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  t.teardown(() => void server.close());
  await once(server, 'listening');
  return startApp(t, { publishUrl: `http://127.0.0.1:${(server.address() as AddressInfo).port}` });
}

function clientOf(t: ExecutionContext, urls: string[], transport: 'websocket' | 'sse' | 'poll' = 'websocket') {
  const client = connect(urls, { transports: [transport], relay: true });
  t.teardown(() => client.close());
  return client;
}

const stored = async (node: Node, channel = 'room') => (await node.history(channel)).messages.map(({ data }) => data);
const outcomeOf = (publishing: Promise<unknown>) =>
  publishing.then(
    () => 'ok',
    ({ code, message }) => `${code}: ${message}`,
  );

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`over ${transport}, a slow hook passes, changes and refuses messages, and the rest keep their order and ids`, async (t) => {
    const ids = new Map<number, Set<string>>();
    const node = await startApp(t, {
      async onPublish(who, _channel, n, { id }) {
        t.deepEqual(who, { user: 'ann', info: 'A' });
        ids.set(n, (ids.get(n) ?? new Set<string>()).add(id));
        await pause(9 - n);
        if (n % 3 === 1) throw new HalodError('refused', `no ${n}`);
        return n % 3 === 2 ? { data: -n } : undefined;
      },
    });
    const client = clientOf(t, [node.url], transport);
    const outcomes = await Promise.all([0, 1, 2, 3, 4, 5].map((n) => outcomeOf(client.publish('room', n))));
    t.deepEqual(outcomes, ['ok', 'refused: no 1', 'ok', 'ok', 'refused: no 4', 'ok']);
    await node.publish('room', 7);
    const { messages } = await node.history('room');
    t.deepEqual(await stored(node), [0, -2, 3, -5, 7]);
    t.deepEqual(
      [0, 2, 3, 5].flatMap((n) => [...ids.get(n)!]),
      messages.slice(0, 4).map(({ id }) => id),
    );
  });
}

test('after the death of its node, a message comes to the hook of the next one with the same id', async (t) => {
  const ids: string[] = [];
  const survivor = await startApp(t, { onPublish: (_who, _channel, _data, { id }) => void ids.push(id) });
  const dying = await startApp(t, {
    seeds: [survivor.url],
    onPublish: (_who, _channel, _data, { id }) => new Promise(() => ids.push(id)),
  });
  const publishing = clientOf(t, [dying.url]).publish('room', 1);
  await until(() => ids.length > 0);
  await dying.close({ drain: false });
  t.deepEqual(new Set([...ids, (await publishing).id]), new Set(ids.slice(-1)));
  t.deepEqual(await stored(survivor), [1]);
});

for (const [probed, code] of [
  ['not-found', 'refused'],
  ['unknown', 'unknown'],
  ['timeout', 'timeout'],
] as const) {
  test(`if the hook refuses a retry, and the owner's search for it ends with \`${probed}\`, the client gets \`${code}\``, async (t) => {
    const ports = { stats: new Stats(), newId: () => 'new', publish: async () => refusal(probed), warn: () => {} };
    const hook = new PublishHook(DEFAULTS, () => false, ports);
    const retry = { channel: 'room', data: '1', id: 'one', ageMs: 5_000 };
    await t.throwsAsync(hook.check({ user: 'ann', grants: ALL_GRANTS }, 'ann', retry), { code });
  });
}

test('a schema checks and converts data, but not the removal of a key, and the hook sees nothing that is forbidden', async (t) => {
  const seen: unknown[] = [];
  const validate = (value: unknown) =>
    typeof value === 'string' ? { value: value.trim() } : { issues: [{ message: 'no text', path: ['a', { key: 0 }] }] };
  const node = await startApp(t, {
    channels: { room: { schema: { '~standard': { validate } } } },
    onPublish: (_who, channel, data, { key }) => void seen.push([channel, data, key]),
  });
  const client = clientOf(t, [node.url]);
  t.is(await outcomeOf(client.publish('room', 1)), 'refused: a.0: no text');
  t.regex(await outcomeOf(client.publish('@bob', 1)), /^forbidden/);
  await client.publish('room', ' hi ');
  await client.publish('room', null, { key: 'a' });
  await client.publish('other', 1);
  t.deepEqual(await stored(node), ['hi', null]);
  t.deepEqual(seen, [
    ['room', 'hi', undefined],
    ['room', null, 'a'],
    ['other', 1, undefined],
  ]);
  await t.throwsAsync(createNode({ channels: { room: { schema: {} as never } } }), { message: /Standard Schema/ });
});

test('the hook sees that a key is to be removed when its user has gone', async (t) => {
  const seen: unknown[] = [];
  const node = await startApp(t, { onPublish: (_who, _channel, _data, about) => void seen.push(about.while) });
  const client = clientOf(t, [node.url]);
  await client.publish('room', 1, { key: 'a' });
  await client.publish('room', 2, { key: 'a', while: 'connected' });
  t.deepEqual(seen, [undefined, 'connected']);
});

test('the schema and the hook see all data that readers get as a message', async (t) => {
  const seen: unknown[] = [];
  const validate = (value: unknown) => (typeof value === 'string' ? { value } : { issues: [{ message: 'no text' }] });
  const node = await createNode({
    port: 0,
    channels: { '*': { schema: { '~standard': { validate } } } },
    onPublish: (_who, _channel, data, { keep }) => void seen.push([data, keep]),
  });
  t.teardown(() => node.close({ drain: false }));
  const client = clientOf(t, [node.url]);
  // over HTTP, because the client resolves an ephemeral publish whose answer is late
  const ephemeral = await post(node, '/v1/publish', { channel: 'room', data: null, key: 'a', keep: false });
  t.like(ephemeral.body, { error: { code: 'refused', message: 'no text' } });
  t.is(await outcomeOf(client.publish('room', 1, { end: true, id: 'one' })), 'refused: no text');
  await client.publish('room', 'bye', { end: true });
  await client.publish('other', null, { end: true });
  t.deepEqual(seen, [['bye', true]]);
});

test('--publish-url asks a server, and the client tries again if that server fails', async (t) => {
  const answers: [number, string][] = [
    [200, 'OK'],
    [500, ''],
    [200, '{"data":"changed"}'],
    [422, '{"message":"rude"}'],
  ];
  const questions: { id: string }[] = [];
  const node = await startWithPublishUrl(t, async (request, response) => {
    t.is(request.headers.authorization, `Bearer ${KEY}`);
    questions.push(JSON.parse(await text(request)));
    const [status, body] = answers.shift()!;
    response.writeHead(status).end(body);
  });
  node.on('warning', () => undefined);
  const client = clientOf(t, [node.url]);
  const { id } = await client.publish('room', 'same');
  await client.publish('room', 'old');
  t.is(await outcomeOf(client.publish('room', 'x')), 'refused: rude');
  t.deepEqual(await stored(node), ['same', 'changed']);
  t.deepEqual(questions[0], { user: 'ann', info: 'A', channel: 'room', data: 'same', id, keep: true });
  t.is(questions[1]!.id, questions[2]!.id);
});

test('a long answer of --publish-url decides at once', async (t) => {
  const answers: [number, string][] = [
    [200, `{"data":"${'\\u003c'.repeat(60_000)}"}`],
    [403, 'x'.repeat(1_000_000)],
    [200, `{"data":"${'x'.repeat(1_000_000)}"}`],
  ];
  const node = await startWithPublishUrl(t, (_request, response) => {
    const [status, body] = answers.shift()!;
    response.writeHead(status).end(body);
  });
  node.on('warning', () => undefined);
  const client = clientOf(t, [node.url]);
  await client.publish('room', 1);
  t.regex(await outcomeOf(client.publish('room', 2)), /^refused: x{500}$/);
  t.regex(await outcomeOf(client.publish('room', 3)), /^refused: .*too long/);
  t.deepEqual(await stored(node), ['<'.repeat(60_000)]);
});

test('--publish-url gets long numbers with all their digits, and its answer keeps them', async (t) => {
  const node = await startWithPublishUrl(t, async (request, response) => {
    response.end((await text(request)).replace('891]', '892]'));
  });
  await fetch(`${node.url}/v1/publish`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"channel":"room","data":[12345678901234567891]}',
  });
  t.regex(await (await fetch(`${node.url}/v1/history/room`)).text(), /"data":\[12345678901234567892\]/);
});

test('one message goes to many channels, each with a result of its own', async (t) => {
  const node = await startNode(t);
  await node.publish('ended', 0, { end: true });
  const { body } = await post(node, '/v1/publish', { channels: ['a', 'ended', 7, 'b'], data: 1, id: 'one' });
  t.deepEqual(
    body.results.map((result: { id?: string; error?: { code: string } }) => result.id ?? result.error!.code),
    ['one', 'ended', 'bad-channel', 'one'],
  );
  t.like(await node.publishToMany(['', 'b', 'ended'], 2), [
    { error: { code: 'bad-channel' } },
    { channel: 'b' },
    { error: { code: 'ended' } },
  ]);
  t.deepEqual([await stored(node, 'a'), await stored(node, 'b')], [[1], [1, 2]]);
  t.is((await post(node, '/v1/publish', { channels: ['a'], channel: 'b', data: 1 })).status, 400);
});

test('a hook can refuse the removal of a key, but cannot turn it into a value', async (t) => {
  const node = await startApp(t, {
    onPublish({ user }, _channel, data, { key }) {
      if (key === 'fixed' && data === null) throw new HalodError('refused', 'it stays');
      return { data: { ...data, by: user } };
    },
  });
  const room = clientOf(t, [node.url]).subscribe('room');
  for (const key of ['loose', 'fixed']) await room.set(key, { n: 1 });
  await room.remove('loose');
  t.is(await outcomeOf(room.remove('fixed')), 'refused: it stays');
  t.deepEqual(await node.channelState('room'), new Map([['fixed', { n: 1, by: 'ann' }]]));
});

test('an error with `retry` makes the client try again in order, and the node warns', async (t) => {
  const failures = [new HalodError('unavailable', 'db down'), Object.assign(new Error('db busy'), { retry: true })];
  const node = await startApp(t, {
    onPublish() {
      if (failures.length > 0) throw failures.shift();
    },
  });
  const warnings: string[] = [];
  node.on('warning', (warning) => warnings.push(warning));
  const client = clientOf(t, [node.url]);
  await Promise.all([client.publish('room', 1), client.publish('room', 2)]);
  t.deepEqual(await stored(node), [1, 2]);
  t.regex(warnings.join(), /tries again: db down.*tries again: db busy/);
});

test('a hook that could not work is refused at the start, and a misspelled one gets a suggestion', async (t) => {
  for (const [options, message] of [
    [{ onPublish: 'x' }, /^onPublish: must be a function/],
    [{ onPublish() {}, publishUrl: 'http://127.0.0.1:1' }, /together with onPublish/],
    [{ onpublish() {} }, /did you mean onPublish\?/],
    [{ channels: { room: { shema: {} } } }, /did you mean schema\?/],
  ] as const)
    await t.throwsAsync(startApp(t, options as CreateNodeOptions), { name: 'OptionError', message });
});

test('the error for a client that may read but not publish names the cause', async (t) => {
  const anonymous = await startApp(t, { anonymous: true, authenticate: () => null, onPublish() {} });
  t.regex(await outcomeOf(clientOf(t, [anonymous.url]).publish('room', 1)), /^forbidden: an anonymous client/);
  const readOnly = await startApp(t, {
    usersMay: [],
    authorize: (_who, action) => action === 'subscribe',
    onPublish() {},
  });
  t.regex(await outcomeOf(clientOf(t, [readOnly.url]).publish('room', 1)), /^forbidden: this client may not publish/);
});

for (const transport of ['websocket', 'poll'] as const) {
  test(`over ${transport}, an attempt that waits for the hook does not bring back its message, which was stored and cleared meanwhile`, async (t) => {
    let release: (() => void) | undefined;
    const node = await startApp(t, {
      onPublish: () =>
        release ? undefined : new Promise<undefined>((resolve) => (release = () => resolve(undefined))),
    });
    const slow = clientOf(t, [node.url], transport).publish('room', 'secret', { id: 'one' });
    await until(() => release !== undefined);
    await node.publish('room', 'secret', { id: 'one', as: 'ann' });
    // ages are rounded to a millisecond
    await pause(5);
    await node.deleteHistory('room');
    release!();
    await slow;
    t.deepEqual(await stored(node), []);
  });
}

test('--publish-url can tell a claim from an overwrite', async (t) => {
  const node = await startWithPublishUrl(t, async (request, response) => {
    response.writeHead(JSON.parse(await text(request)).ifAbsent ? 200 : 403).end();
  });
  const client = clientOf(t, [node.url]);
  await client.publish('room', 1, { key: 'seat', ifAbsent: true });
  t.regex(await outcomeOf(client.publish('room', 2, { key: 'seat' })), /^refused/);
});

test('the node warns once if --publish-url answers with data that is not wrapped', async (t) => {
  const answers = ['{"ok":true}', '{"text":"***"}', '{"text":"***"}'];
  const node = await startWithPublishUrl(t, (_request, response) => response.end(answers.shift()));
  const warnings: string[] = [];
  node.on('warning', (warning) => warnings.push(warning));
  const client = clientOf(t, [node.url]);
  for (const count of [0, 1, 1]) {
    await client.publish('room', { text: 'rude' });
    t.is(warnings.filter((warning) => warning.includes('stored unchanged')).length, count);
  }
});

test('a narrower rule without a schema leaves the wider one in force, in either order', async (t) => {
  const validate = (value: unknown) => (typeof value === 'string' ? { value } : { issues: [{ message: 'no text' }] });
  const rules = Object.entries({ 'room:*': { schema: { '~standard': { validate } } }, 'room:help:*': { history: 1 } });
  for (const ordered of [rules, rules.toReversed()]) {
    const node = await startApp(t, { channels: Object.fromEntries(ordered) });
    const client = clientOf(t, [node.url]);
    t.is(await outcomeOf(client.publish('room:help:1', 1)), 'refused: no text');
    for (const text of ['a', 'b']) await client.publish('room:help:1', text);
    t.deepEqual(await stored(node, 'room:help:1'), ['b']);
  }
});
