/** The HTTP calls about groups of workers, at real nodes. */
import { request } from 'node:http';
import test from 'ava';
import type { Node } from '../../../../lib/node/node.js';
import { run } from '../../../cli/running.js';
import { call, post, startCluster, startNode, until, within } from '../../running.js';
import { startWithGap } from './group-with-gap.js';

const PATH = '/v1/groups/work';
const put = (node: Node, fields: object, path = PATH) =>
  call(node, path, { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(fields) });
const next = async (node: Node, fields: object = { wait: 0 }) => (await post(node, `${PATH}/next`, fields)).body;
const ack = (node: Node, fields: object) => post(node, `${PATH}/ack`, fields);
const dataOf = ({ messages }: { messages: { data: unknown }[] }) => messages.map(({ data }) => data);

/** Each text is `<channel><number>`. */
async function publish(node: Node, ...texts: string[]): Promise<void> {
  for (const text of texts) await node.publish(`order:${text[0]}`, text);
}

test('each call works at any node', async (t) => {
  const [a, b, c] = (await startCluster(t, 3)) as [Node, Node, Node];
  await publish(a, 'a0');
  t.like((await put(a, { match: 'order:*' })).body, { name: 'work', match: 'order:*', lease: 30, lag: 0 });
  await publish(b, 'a1', 'b1', 'a2');
  t.like((await put(b, { match: 'order:*' })).body, { lag: 3 });
  t.is((await put(b, { channels: ['order:a'] })).body.error.code, 'exists');
  const batch = await next(b);
  // only the messages of one channel have an order
  const byChannel = (dataOf(batch) as string[]).sort((x, y) => x[0]!.localeCompare(y[0]!));
  t.deepEqual(byChannel, ['a1', 'a2', 'b1']);
  t.like((await call(c, '/v1/groups')).body.groups, [{ name: 'work', lag: 3, leased: 3, setAside: 0 }]);
  t.is((await ack(c, { receipt: batch.receipt })).status, 200);
  t.like((await call(a, PATH)).body, { lag: 0, leased: 0 });
  await call(c, PATH, { method: 'DELETE' });
  t.deepEqual([(await next(a)).error.code, (await call(b, '/v1/groups')).body], ['not-found', { groups: [] }]);
});

test('the owner of a group has its metrics, and commands show its lag', async (t) => {
  const nodes = (await startCluster(t, 2)) as [Node, Node];
  const metrics = async () =>
    (await Promise.all(nodes.map((node) => call(node, '/metrics')))).flatMap(
      ({ body }) => body.match(/^halod_group_(lag|leased|set_aside).*/gm) ?? [],
    );
  await put(nodes[0], { match: 'order:*' });
  await publish(nodes[0], 'a1', 'b1');
  await next(nodes[1], { limit: 1 });
  t.deepEqual(await metrics(), [
    'halod_group_lag{group="work"} 2',
    'halod_group_leased{group="work"} 1',
    'halod_group_set_aside_total{group="work"} 0',
  ]);
  for (const command of ['groups', 'status'])
    t.regex((await run([command, '--node', nodes[0].url])).stdout, /^work +2 +1 +- +0 +\S+ +pattern order:\*$/m);
  await put(nodes[0], { match: 'order:*', delay: 600 });
  t.regex((await run(['groups', '--node', nodes[0].url])).stdout, /^work +1 +1 +1 by 600 s +0 /m);
  await call(nodes[0], PATH, { method: 'DELETE' });
  t.deepEqual(await metrics(), []);
});

test('the list of groups tells a pattern from a channel with a * in its name', async (t) => {
  const node = await startNode(t);
  await put(node, { match: 'order:*' }, '/v1/groups/all');
  await put(node, { channels: ['order:*'] }, '/v1/groups/one');
  const { stdout } = await run(['groups', '--node', node.url]);
  t.regex(stdout, /^all .* pattern order:\*$/m);
  t.regex(stdout, /^one .* channel order:\*$/m);
});

test('indexes refer to the messages, and gaps count as done', async (t) => {
  const node = await startWithGap(t);
  const batch = await next(node);
  const data = dataOf(batch);
  t.deepEqual([data.toSorted(), batch.gaps], [['a2', 'b1', 'c1'], [{ channel: 'order:a', reason: 'size' }]]);
  t.regex((await ack(node, { receipt: batch.receipt, done: [3] })).body.error.message, /indexes into the 3 messages/);
  await ack(node, { receipt: batch.receipt, done: [0], failed: [1] });
  const rest = await next(node);
  t.deepEqual([dataOf(rest), rest.gaps], [[data[2]], undefined]);
  t.deepEqual(dataOf(await next(node, { wait: 10 })), [data[1]]);
});

test('gaps of groups and patterns are in the metrics', async (t) => {
  const node = await startWithGap(t);
  const gaps = async () => /^halod_gaps_total (\d+)/m.exec((await call(node, '/metrics')).body)![1];
  await next(node);
  t.is(await gaps(), '1');
  t.true((await call(node, '/v1/poll?match=order:*&after=start')).body.gap);
  t.is(await gaps(), '2');
});

test('a worker that hangs up is given no messages', async (t) => {
  const node = await startNode(t);
  await put(node, { match: 'order:*', lease: 3_600 });
  const requests = node.stats.httpRequests;
  const worker = request(`${node.url}${PATH}/next`, { method: 'POST', agent: false }).on('error', () => {});
  worker.end();
  await until(() => node.stats.httpRequests > requests, 'the request');
  await call(node, PATH);
  const { sockets } = node.stats;
  worker.destroy();
  await until(() => node.stats.sockets < sockets, 'the node to notice');
  await publish(node, 'a1');
  t.deepEqual(dataOf(await next(node, { wait: 10 })), ['a1']);
});

for (const count of [1, 2]) {
  test(`a closing node of ${count} sends a waiting worker to another`, async (t) => {
    const [node] = (await startCluster(t, count)) as [Node];
    await put(node, { match: 'order:*' });
    const requests = node.stats.httpRequests;
    const waiting = next(node, { wait: 60 });
    await until(() => node.stats.httpRequests > requests);
    await within(node.close(), 'the close');
    t.like((await waiting).error, { code: 'draining', retry: true });
  });
}

test('a wrong call is refused with the reason', async (t) => {
  const node = await startNode(t);
  await put(node, { match: 'order:*' });
  for (const [reply, reason] of [
    [put(node, {}), /either match/],
    [put(node, { match: 'a*', channels: ['a'] }), /either match/],
    [put(node, { channels: 'a' }), /a list of names/],
    [put(node, { channels: [] }), /1 to 100 channels/],
    [put(node, { match: 'a*', lease: 30_000 }), /seconds from 1 to 3600/],
    [put(node, { match: 'a*' }, '/v1/groups/a%20b'), /the name of a group/],
    [post(node, PATH, {}), /POST at its \/next/],
    [call(node, `${PATH}/next`, { method: 'DELETE' }), /POST at its \/next/],
    [post(node, `${PATH}/next`, { limit: 0 }), /limit must be/],
    [post(node, `${PATH}/next`, { wait: '5' }), /wait must be/],
    [put(node, { match: 'order:*', whenFull: 'block' }), /"drop" or "refuse"/],
    [post(node, `${PATH}/next`, { concurrency: 0 }), /concurrency must be/],
    [post(node, `${PATH}/next`, { lease: 0 }), /seconds from 1 to 3600/],
    [post(node, `${PATH}/next`, { id: 'x'.repeat(37) }), /1 to 36 letters/],
    [post(node, `${PATH}/renew`, { receipt: 'r.1', returned: [1] }), /list of indexes/],
    [ack(node, {}), /pass the receipt/],
    [ack(node, { receipt: 'r.1', faild: [0] }), /did you mean failed/],
    [ack(node, { receipt: 'r.1', failed: ['0'] }), /list of indexes/],
  ] as const) {
    const { status, body } = await reply;
    t.true(status === 400 || status === 404);
    t.regex(body.error.message, reason);
  }
});

test('all calls need the API key', async (t) => {
  const node = await startNode(t, { apiKey: 'a key that is long enough' });
  const replies = [call(node, '/v1/groups'), call(node, PATH), call(node, PATH, { method: 'DELETE' })];
  replies.push(put(node, { match: '*' }), post(node, `${PATH}/next`, {}), ack(node, {}));
  for (const reply of replies) t.is((await reply).status, 401);
});
