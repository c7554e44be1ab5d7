/** Patterns over HTTP, and which of their channels a client gets. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { type CreateNodeOptions, createNode, createToken, type Node } from '../../../../lib/index.js';
import { run } from '../../../cli/running.js';
import { call, startCluster, startNode, TestStream, until } from '../../running.js';

const SECRET = 'a secret of the tests that is long enough';

async function startWith(t: ExecutionContext, options: CreateNodeOptions, ...channels: string[]): Promise<Node> {
  const node = await createNode({ port: 0, ...options });
  node.on('warning', () => undefined);
  t.teardown(() => node.close({ drain: false }));
  for (const channel of channels) await node.publish(channel, channel, { key: 'k' });
  return node;
}

/** The channels in a poll and in the state, which must be the same, by name; or the code of the error. */
async function channelsOf(t: ExecutionContext, node: Node, match: string, more = ''): Promise<string[] | string> {
  const query = `match=${encodeURIComponent(match)}${more}`;
  const [poll, state] = [
    await call(node, `/v1/poll?${query}&after=start&wait=0`),
    await call(node, `/v1/state?${query}`),
  ];
  t.is(state.status, poll.status);
  if (poll.status !== 200) return poll.body.error.code;
  const channels = poll.body.messages.map(({ channel }: { channel: string }) => channel).sort();
  t.deepEqual(Object.keys(state.body.state).sort(), channels);
  return channels;
}

test('a stream of events resumes from Last-Event-ID, and one of lines from the position of a message', async (t) => {
  const node = await startNode(t);
  const url = `${node.url}/v1/subscribe?match=order:*&user=ann`;
  const first = await TestStream.open(t, url);
  for (const channel of ['order:1', '@ann', 'other', 'order:2']) await node.publish(channel, channel);
  await until(() => first.messages.length === 2);
  const { id, data } = first.messages[0]!;
  t.deepEqual([data.position, first.messages.map(({ data }) => data.channel).sort()], [id, ['order:1', 'order:2']]);
  const second = first.messages[1]!.data.channel;
  const resumed = await TestStream.open(t, `${url}&after=start`, { 'last-event-id': id });
  await until(() => resumed.messages.length > 0);
  t.is(resumed.messages[0]!.data.channel, second);
  const lines = await fetch(`${url}&after=${id}`, { headers: { accept: 'application/x-ndjson' } });
  let text = '';
  for await (const chunk of lines.body!.pipeThrough(new TextDecoderStream())) {
    text += chunk;
    if (text.includes(second)) break;
  }
  t.like(JSON.parse(text.trim().split('\n').at(-1)!), { channel: second, data: second });
  t.false(text.includes(data.channel));
});

test('a poll that follows the state gets the next change', async (t) => {
  const node = await startWith(t, {}, 'order:1');
  await node.publish('order:2', Uint8Array.of(1), { key: 'photo' });
  const { state, base64, position } = (await call(node, '/v1/state?match=order:*')).body;
  t.deepEqual(state, { 'order:1': { k: 'order:1' }, 'order:2': { photo: 'AQ==' } });
  t.deepEqual(base64, { 'order:2': ['photo'] });
  const poll = call(node, `/v1/poll?match=order:*&after=${position}`);
  await node.publish('order:3', 3);
  t.like((await poll).body, { messages: [{ channel: 'order:3', data: 3 }], gap: false });
});

test('requests that make no sense with a pattern are refused', async (t) => {
  const node = await startNode(t);
  for (const [path, code] of [
    ['subscribe?match=a*&channel=b', 'bad-request'],
    ['poll?match=a*&match=b*', 'bad-request'],
    ['history/b?match=a*', 'bad-request'],
    ['subscribe?match=', 'bad-channel'],
    ['subscribe?match=a*&after=1~', 'bad-position'],
    ['poll?match=a*&last=5', 'bad-position'],
    ['history?match=a*&after=state-x', 'bad-position'],
  ])
    t.is((await call(node, `/v1/${path}`)).body.error.code, code, path);
});

test('a token must allow the whole pattern, and private channels stay private', async (t) => {
  const node = await startWith(t, { tokenSecret: SECRET }, 'order:1', '@bob', '#apps', 'news');
  const as = async (user: string, channels: string[], match: string) =>
    channelsOf(t, node, match, `&token=${await createToken({ user, secret: SECRET, channels })}`);
  t.deepEqual(await as('ann', ['order:*'], 'order:1*'), ['order:1']);
  t.is(await as('ann', ['order:1*'], 'order:*'), 'forbidden');
  t.deepEqual(await as('ann', ['*'], '*'), ['news', 'order:1']);
  t.is(await as('*', ['*'], '@*'), 'forbidden');
  t.deepEqual(await as('ann', ['@*'], '@*'), ['@bob']);
});

test('a kick takes one channel out of a pattern, also for a poll that already waits', async (t) => {
  const node = await startWith(t, { authenticate: () => ({ user: 'ann' }), authorize: () => true });
  const stream = await TestStream.open(t, `${node.url}/v1/subscribe?match=order:*`);
  const { position } = (await call(node, '/v1/poll?match=order:*&wait=0')).body;
  const poll = call(node, `/v1/poll?match=order:*&after=${position}`);
  await node.kick('ann', 'order:1');
  for (const channel of ['order:1', 'order:2']) await node.publish(channel, channel);
  await until(() => stream.messages.length > 0);
  t.is(stream.messages[0]!.data.channel, 'order:2');
  t.false(JSON.stringify((await poll).body).includes('order:1'));
  t.deepEqual((await node.userInfo('ann')).connections[0]!.channels, ['@ann', 'order:*']);
});

test('an app that knows nothing of patterns is asked once about each channel, and leaks none', async (t) => {
  const asked: string[] = [];
  const authorize = (_: unknown, __: unknown, name: string) => asked.push(name) > 0 && !name.startsWith('admin');
  const node = await startWith(t, { authenticate: () => ({ user: 'ann' }), authorize }, 'news', 'admin:1');
  t.deepEqual(await channelsOf(t, node, '*'), ['news']);
  t.deepEqual([asked[0], asked.slice(1, 3).sort()], ['*', ['admin:1', 'news']]);
  t.is(await channelsOf(t, node, 'admin*'), 'forbidden');
  t.is(await channelsOf(t, node, '@*'), 'forbidden');
});

test('the cursor of the state does not name a channel that the app refuses', async (t) => {
  const node = await startWith(t, {
    anonymous: true,
    authenticate: () => null,
    authorize: (_, __, name) => name === '*',
  });
  for (let n = 0; n < 24; n++) await node.publish(`secret:${n}`, 'x'.repeat(60_000), { key: 'k' });
  // a page ends within this channel
  for (let n = 0; n < 12; n++) await node.publish('secret:large', 'x'.repeat(60_000), { key: `k${n}` });
  for (let after = 'state'; after !== '';) {
    const { body } = await call(node, `/v1/history?match=*&after=${after}`);
    t.deepEqual(body.messages, []);
    t.regex(body.position, /^(state-\d+)?$/);
    after = body.position;
  }
});

test('`allowAll` spares the app the questions about channels', async (t) => {
  const node = await startWith(
    t,
    { anonymous: true, authenticate: () => null, authorize: (_, __, ___, pattern) => pattern?.allowAll() ?? false },
    'news',
  );
  t.deepEqual(await channelsOf(t, node, '*'), ['news']);
});

test('--auth-url is told that a name is a pattern, and may allow all of it', async (t) => {
  const app = createServer(async (request, response) => {
    const { action, channel, pattern } = (await json(request)) as Record<string, unknown>;
    response.statusCode = action === 'connect' || pattern === true ? 200 : 403;
    response.end(JSON.stringify({ allowAll: channel === 'n*' }));
  });
  await new Promise<void>((resolve) => app.listen(0, '127.0.0.1', resolve));
  t.teardown(() => app.close());
  const node = await startWith(
    t,
    { anonymous: true, authUrl: `http://127.0.0.1:${(app.address() as { port: number }).port}` },
    'news',
  );
  t.deepEqual([await channelsOf(t, node, 'n*'), await channelsOf(t, node, '*')], [['news'], []]);
});

test('halod subscribe --match prints the messages of all matching channels', async (t) => {
  const node = await startWith(t, {}, 'order:1', 'other', 'order:2');
  const { code, stdout } = await run([
    'subscribe',
    '--match',
    'order:*',
    '--after',
    'start',
    '--count',
    '2',
    '--node',
    node.url,
  ]);
  t.is(code, 0);
  t.deepEqual(stdout.match(/\S+ \S+$/gm)?.sort(), ['order:1 order:1', 'order:2 order:2']);
});

test('a node with too few peers ends the streams of patterns, and notifies the readers in its app', async (t) => {
  const [node, ...others] = await startCluster(t, 3);
  const inApp = node!.subscribe({ match: 'order:*' });
  await once(inApp, 'subscribed');
  const unavailable = once(inApp, 'unavailable');
  const stream = await fetch(`${node!.url}/v1/subscribe?match=order:*`, { headers: { accept: 'text/event-stream' } });
  await Promise.all(others.map((other) => other.close({ drain: false })));
  t.regex((await unavailable)[0].message, /too few nodes|cut off/);
  t.regex(await stream.text(), /too few nodes|cut off/);
  t.false(inApp.closed);
});
