/** Who is redirected, which pages may send cookies, how an EventSource is refused, and reading many channels with POST. */
import { once } from 'node:events';
import { createServer, get } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import { type CreateNodeOptions, createNode, type Node } from '../../../../lib/index.js';
import { call, post, startCluster, startNode, TestStream } from '../../running.js';

const EVENTS = { accept: 'text/event-stream' };
const EVENT_SOURCE = { ...EVENTS, 'cache-control': 'no-cache' };
const API_KEY = 'a-key-for-these-tests';
const PAGE = 'https://app.example';

/** Returns a function that tells the status of a stream at a node that is not the home of its channel or user. */
async function streamAwayFromHome(t: ExecutionContext, options: CreateNodeOptions = {}) {
  const [node] = await startCluster(t, 2, options);
  const names = Array.from({ length: 100 }, (_, i) => `room${i}`);
  const channel = names.find((name) => !node!.core.homeOf(name).self)!;
  return async (headers: Record<string, string>, query = ''): Promise<number> => {
    const request = get(`${node!.url}/v1/subscribe?channel=${channel}${query}`, { headers });
    const [response] = await once(request, 'response');
    request.destroy();
    return response.statusCode;
  };
}

test('a plain EventSource is served where it asks, and readers that can come back are redirected', async (t) => {
  const statusOf = await streamAwayFromHome(t);
  t.is(await statusOf(EVENT_SOURCE), 200);
  t.is(await statusOf({ ...EVENTS, 'user-agent': 'Mozilla/5.0' }), 200);
  t.is(await statusOf(EVENT_SOURCE, '&moves=1'), 307);
  t.is(await statusOf({ ...EVENTS, 'user-agent': 'curl/8.0' }), 307);
  t.is(await statusOf({ 'cache-control': 'no-cache' }), 307);
});

test('a reader is not redirected if the other node would not know who it is', async (t) => {
  const app = createServer(
    ({ headers }, response) =>
      void response.end(JSON.stringify({ user: headers.authorization === 'Bearer of-the-app' ? 'ann' : undefined })),
  ).listen(0, '127.0.0.1');
  t.teardown(() => void app.close().closeAllConnections());
  await once(app, 'listening');
  const authUrl = `http://127.0.0.1:${(app.address() as { port: number }).port}`;
  const statusOf = await streamAwayFromHome(t, { authUrl, anonymous: true, apiKey: API_KEY, origins: [PAGE] });
  for (const headers of [
    { authorization: `Bearer ${API_KEY}` },
    { authorization: 'Bearer of-the-app' },
    { cookie: 'session=1' },
    { origin: PAGE },
  ])
    t.is(await statusOf(headers), 200, JSON.stringify(headers));
  t.is(await statusOf({}), 307);
});

test('a leaving node tells an EventSource to come back, and gives other readers the status', async (t) => {
  const [node] = await startCluster(t, 2, { relay: true });
  const closed = node!.close();
  const [refused, ours, others] = await Promise.all([
    call(node!, '/v1/subscribe?channel=a', { headers: EVENT_SOURCE }),
    call(node!, '/v1/subscribe?channel=a&moves=1', { headers: EVENT_SOURCE }),
    call(node!, '/v1/subscribe?channel=a'),
  ]);
  t.deepEqual([refused.status, ours.status, others.status], [200, 503, 503]);
  t.regex(refused.headers.get('content-type')!, /^text\/event-stream/);
  t.regex(refused.body, /^retry: \d+\n\nevent: refused\ndata: .*"code":"draining".*\n\n$/);
  await closed;
});

test('an EventSource comes back after a limit, but not after an error that will stay', async (t) => {
  const node = await startNode(t, { userConnections: 1, apiKey: API_KEY });
  await TestStream.open(t, `${node.url}/v1/subscribe?user=ann`);
  t.regex((await call(node, '/v1/subscribe?user=ann', { headers: EVENT_SOURCE })).body, /^retry: .*too-many/s);
  t.is((await call(node, '/v1/subscribe?user=ann', { headers: EVENTS })).status, 429);
  t.is((await call(node, '/v1/subscribe', { headers: EVENT_SOURCE })).status, 400);
});

test('only pages that the node names may send cookies', async (t) => {
  const allows = async (options: CreateNodeOptions, origin: string): Promise<boolean> => {
    const node = await createNode({ port: 0, ...options });
    t.teardown(() => node.close({ drain: false }));
    const answers = [
      await call(node, '/v1/poll?hello=node', { headers: { origin } }),
      await call(node, '/v1/publish', { method: 'OPTIONS', headers: { origin } }),
    ];
    const [hello, preflight] = answers.map(({ headers }) => headers.has('access-control-allow-credentials'));
    t.is(preflight, hello);
    t.is(answers[0]!.body.cookies ?? false, hello);
    return hello!;
  };
  const authenticate = (): null => null;
  t.true(await allows({ authenticate, origins: [PAGE] }, PAGE));
  t.true(await allows({ authenticate, origins: ['https://*.example'] }, PAGE));
  t.false(await allows({ authenticate, origins: [PAGE] }, 'https://other.example'));
  t.false(await allows({ authenticate }, PAGE));
  t.false(await allows({ authenticate, origins: ['*'] }, PAGE));
  t.false(await allows({ authenticate, origins: ['https://*'] }, PAGE));
  t.false(await allows({ authenticate, origins: ['*'] }, 'null'));
  t.false(await allows({ tokenSecret: 'a-secret-for-these-tests-of-32-bytes' }, PAGE));
});

test('a client learns who it is and where else it can go, without appearing as a reader', async (t) => {
  const [first, second] = (await startCluster(t, 2)) as [Node, Node];
  t.like((await call(first, '/v1/poll?hello=user&user=ann')).body, { user: 'ann', next: [second.url] });
  t.is((await first.presence('@ann')).count, 0);
});

test('a poll with POST reads 128 channels with long names, each from its own start', async (t) => {
  const node = await startNode(t);
  const names = Array.from({ length: 128 }, (_, i) => `${i}${'ü'.repeat(120)}`);
  const { position } = await node.publish(names[0]!, 'a');
  await node.publish(names[0]!, 'b');
  for (const name of names.slice(1, 4)) for (const data of ['c', 'd']) await node.publish(name, data);
  const starts = [position, 'start', 'last-1'];
  const first = await post(node, '/v1/poll', { channels: names.map((channel, i) => ({ channel, after: starts[i] })) });
  t.deepEqual(first.body.messages.map(({ data }: { data: string }) => data).join(''), 'bcdd');
  const positions: { channel: string; position: string }[] = first.body.positions;
  const channels = positions.map(({ channel, position }) => ({ channel, after: position }));
  t.deepEqual((await post(node, '/v1/poll', { channels, waitMs: 10 })).body.messages, []);
  const waiting = post(node, '/v1/poll', { channels });
  await node.publish(names[127]!, 'e');
  t.like((await waiting).body.messages, [{ channel: names[127], data: 'e' }]);
});

test('a stream with POST is checked like any other', async (t) => {
  const node = await createNode({ port: 0, authorize: (_who, _action, channel) => channel !== 'secret' });
  t.teardown(() => node.close({ drain: false }));
  const refusals: [unknown, string][] = [
    ['{', 'bad-json'],
    [{}, 'bad-request'],
    [{ channels: [] }, 'bad-channel'],
    [{ channels: [null] }, 'bad-channel'],
    [{ channels: ['a'] }, 'bad-channel'],
    [{ channels: [{ channel: 'a', after: 1 }] }, 'bad-position'],
    [{ channels: [{ channel: 'a', after: 'soon' }] }, 'bad-position'],
    [{ channels: [{ channel: 'a', aftr: 'start' }] }, 'bad-request'],
    [{ channels: [{ channel: 'a' }], waitMs: -1 }, 'bad-request'],
    [{ channels: Array.from({ length: 130 }, (_, i) => ({ channel: `${i}` })) }, 'bad-request'],
    [{ channels: [{ channel: 'a' }, { channel: 'secret' }] }, 'forbidden'],
  ];
  for (const path of ['/v1/subscribe', '/v1/poll'])
    for (const [body, code] of refusals)
      t.is((await post(node, path, body)).body.error.code, code, JSON.stringify(body));
});
