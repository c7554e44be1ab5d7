/** The guarantees of every source, shown with one that an app defines. */
import { readdir, readFile } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import test from 'ava';
import { sourcesAt } from '../../../../bench/sources/faults.js';
import { until as eventually } from '../../../../bench/torture/harness/cluster.js';
import { createNode, createToken, type SourceOptions } from '../../../../lib/index.js';
import { describeFailure } from '../../../../lib/node/services/sources/redaction.js';
import { call, post, startCluster, startNode, until } from '../../running.js';
import { collect, List, numbers, onDisk, statusWhen, warningsOf } from './list.js';

test('an entry goes to the channel that its fields name, and long numbers keep their digits', async (t) => {
  const list = new List();
  list.entries.push('{\n"shop": "tea", "customer": 12345678901234567891}');
  const node = await startNode(t, { sources: [list.source('{shop}:{customer}')] });
  const received = collect(node, 'tea:12345678901234567891');
  await until(() => received.length === 1);
  const answer = await (await fetch(`${node.url}/v1/history/tea:12345678901234567891`)).text();
  t.regex(answer, /"id":"list:1".*"customer": 12345678901234567891\}/);
});

test('entries that cannot be messages are reported and counted, and the others are delivered', async (t) => {
  const list = new List();
  const node = await startNode(t, { sources: [list.source('{to}')] });
  const warnings = warningsOf(node);
  const received = collect(node, 'out');
  await node.publish('over', null, { end: true });
  const deep = `{"to":"out","deep":${'['.repeat(40)}${']'.repeat(40)}}`;
  list.entries.push('not JSON', deep);
  list.add(
    { to: 'out', text: 'x'.repeat(70_000) },
    {},
    null,
    { to: [['out']] },
    { to: 'a\nb' },
    { to: '#source:list' },
  );
  list.add({ to: 'over' }, { to: 'out' }, { to: 'over' });
  const status = await statusWhen(node, ({ skipped }) => skipped === 10);
  await until(() => received.length > 0);
  t.deepEqual(received, [{ to: 'out' }]);
  t.is(status.state, 'running');
  t.regex(status.error!, /^skipped the entry list:11: /);
  t.deepEqual(warnings, [
    'source list: skipped the entry list:1: its data is not JSON; its dead letter goes to #failed:source:list',
  ]);
  const metrics: string = (await call(node, '/metrics')).body;
  t.regex(metrics, /^halod_source_skipped_total\{source="list"\} 10$/m);
  t.regex(metrics, /^halod_source_running\{source="list"\} 1$/m);
});

test('a source that fails is read again from its position, and every node shows the error without the password', async (t) => {
  const list = new List();
  const nodes = await startCluster(t, 2, { slots: 64, sources: [list.source()] });
  const warnings = nodes.map(warningsOf);
  const received = collect(nodes[0]!, 'out');
  list.add(0, 1);
  await until(() => received.length === 2);
  list.failure = new Error('no answer from amqp://app:hunter2@queue');
  const owner = nodes[0]!.core.locate('#source:list').owner.id;
  for (const node of nodes) {
    const status = await statusWhen(node, ({ state }) => state === 'retrying');
    t.like(status, { name: 'list', node: owner, lag: null, error: 'no answer from amqp://app:***@queue' });
  }
  t.deepEqual(warnings.flat(), ['source list: no answer from amqp://app:***@queue; trying again']);
  list.failure = null;
  list.add(2);
  for (const node of nodes)
    await statusWhen(node, ({ state, lag, error }) => state === 'running' && lag === 0 && error === null);
  await until(() => received.length >= 3);
  t.deepEqual(received, [0, 1, 2]);
  t.is(list.starts.at(-1), 2);
});

test('a source moves with its slot, and only one node reads it', async (t) => {
  const list = new List();
  const nodes = await startCluster(t, 3, { slots: 64, sources: [list.source()] });
  const owner = nodes.find(({ id, core }) => core.locate('#source:list').owner.id === id)!;
  const other = nodes.find((node) => node !== owner)!;
  const received = collect(other, 'out');
  const writing = setInterval(() => list.add(list.entries.length), 2);
  await until(() => received.length > 20);
  await owner.close().finally(() => clearInterval(writing));
  await statusWhen(other, ({ node, state, lag }) => node !== owner.id && state === 'running' && lag === 0);
  await until(() => received.length >= list.entries.length);
  t.deepEqual(received, numbers(0, list.entries.length));
  t.is(list.readers, 1);
});

for (const history of [0, 10]) {
  test(`a batch that was half published is finished after a restart, without the source, with a history of ${history}`, async (t) => {
    const list = new List();
    const options = onDisk(t, { channels: { out: { history } } });
    const first = await startNode(t, { ...options, sources: [list.source()] });
    const publish = first.core.publish.bind(first.core);
    let sent = 0;
    first.core.publish = (request, now) => void (sent++ < 50 && publish(request, now));
    list.add(...numbers(0, 100));
    await until(() => sent === 100);
    const { position } = await eventually('half of the batch', 20_000, async () => {
      const page = await first.history('out');
      return first.core.channels.stats().inFlight === 0 ? page : undefined;
    });
    await first.close({ drain: false });
    // this start rewrites the journal without the messages that the history has dropped
    const second = await startNode(t, options);
    await pause(100);
    await second.close({ drain: false });

    list.failure = new Error('down');
    const third = await startNode(t, { ...options, sources: [list.source()] });
    warningsOf(third);
    const received = collect(third, 'out', position);
    await until(() => received.includes(99));
    list.failure = null;
    list.add(100);
    await until(() => received.includes(100));
    t.deepEqual(received, numbers(50, 101));
  });
}

test('entries of the largest size are stored, and survive a restart before they are published', async (t) => {
  const list = new List();
  const largest = ['"', '\\', '\t'].map((character) => character.repeat(499_999));
  const options = onDisk(t, { sources: [list.source()], messageSize: 1_000_000 });
  const first = await startNode(t, options);
  const publish = first.core.publish.bind(first.core);
  let sent = 0;
  first.core.publish = (request, now) => void (++sent < 3 && publish(request, now));
  list.add(...largest);
  await until(() => sent === 3);
  await first.close({ drain: false });
  list.entries.fill('0');
  const received = collect(await startNode(t, options), 'out');
  await until(() => received.length === 3);
  t.deepEqual(received, largest);
});

test('the position outlives the history', async (t) => {
  const list = new List();
  list.add(0, 1);
  const options = onDisk(t, { sources: [list.source()], history: 1, historyAge: 1, historyBytes: 1_024, keys: 1 });
  const first = await startNode(t, options);
  await statusWhen(first, ({ state, lag }) => state === 'running' && lag === 0);
  await until(() => first.core.channels.stats().removed > 2);
  await pause(2_200);
  await first.close();
  await statusWhen(await startNode(t, options), ({ state }) => state === 'running');
  t.deepEqual(list.starts, [undefined, 2]);
});

test('a source continues in a channel whose owner has forgotten its numbers', async (t) => {
  const list = new List();
  const node = await startNode(t, { sources: [list.source()] });
  const received = collect(node, 'out');
  list.add(0);
  await until(() => received.length === 1);
  const publish = node.core.publish.bind(node.core);
  node.core.publish = (request, now) =>
    request.seq > 1 && request.explicitId === 'list:2'
      ? request.done({ ok: false, code: 'publisher-unknown', message: '' })
      : publish(request, now);
  list.add(1, 2);
  await until(() => received.length === 3);
  t.deepEqual(received, [0, 1, 2]);
});

test('no client or app can read or write the position, and only apps see the sources', async (t) => {
  const [apiKey, tokenSecret] = ['the key of the app', 'a secret of more than thirty-two bytes'];
  const node = await startNode(t, { sources: [new List().source()], apiKey, tokenSecret });
  const token = await createToken({ secret: tokenSecret, user: 'eve', channels: ['*', '#*'] });
  for (const bearer of [token, apiKey]) {
    const headers = { authorization: `Bearer ${bearer}` };
    for (const path of ['/v1/history/', '/v1/history?after=state&channel=', '/v1/poll?wait=0&channel='])
      t.is((await call(node, `${path}%23source:list`, { headers })).status, 403, path);
    const forged = { channel: '#source:list', key: 'checkpoint.9', data: {} };
    t.is((await post(node, '/v1/publish', forged, headers)).status, 403);
    t.is((await call(node, '/v1/sources', { headers })).status, bearer === apiKey ? 200 : 401);
  }
});

test('a mistake in the option is named, and the URL is never shown', async (t) => {
  const good = { name: 'a', url: 'redis://:hunter2@127.0.0.1', stream: 's', channel: 'c' };
  const table = { name: 'a', url: 'postgres://:hunter2@127.0.0.1', table: 't', channel: 'c' };
  const mistakes: [unknown, RegExp][] = [
    [good, /its value is not a list/],
    [[null], /no\. 1: name must/],
    [[good, good], /a: another source has the same name/],
    [[{ ...good, url: 'amqp://:hunter2@queue' }], /a: url must be/],
    [[{ ...good, url: 'redis://app:hunter2/x@queue' }], /a: url has a password with \//],
    [[{ ...good, url: 'redis://:hunter2@queue:99999' }], /a: url must have its host as/],
    [[{ ...good, url: 'redis://:hunter2@queue?db=three' }], /a: url must have the number of a database/],
    [[{ ...good, url: 'postgres://:hunter2@db' }], /a: table must/],
    [[{ ...good, chanel: 'c' }], /a: unknown option chanel.*channel/],
    [[{ ...good, channel: 'c:{to' }], /a: channel must/],
    [[{ ...good, start: 'end' }], /a: start must be "beginning" or "now"/],
    [[{ ...good, deleteAfter: '1d' }], /a: deleteAfter is only for PostgreSQL; trim the stream/],
    [[{ ...table, deleteAfter: 'soon' }], /a: deleteAfter: "soon" is not a time from 1s to 365d/],
    [[{ ...table, deleteAfter: 0 }], /a: deleteAfter: 0 is not a time/],
    [[{ ...table, deleteafter: '1d' }], /a: unknown option deleteafter.*deleteAfter/],
    [[{ ...new List().source(), start: 'now' }], /list: start and deleteAfter need a url/],
  ];
  for (const [sources, message] of mistakes) {
    const error = await t.throwsAsync(createNode({ port: 0, sources: sources as SourceOptions[] }), { message });
    t.notRegex(error.message, /hunter2/);
  }
});

test('an error shows its causes, but not the password in any spelling', (t) => {
  const source = (url: string): SourceOptions => ({ name: 'a', channel: 'c', table: 't', url });
  const cause = new AggregateError([new Error('refused a/b, a%2Fb and c d')]);
  const text = describeFailure(new Error('Login failed.', { cause }), source('postgres://app:a%2Fb@db?password=c+d'));
  t.is(text, 'Login failed: refused ***, *** and ***');
  // stars in the place of a known word would show that it is the password
  const refusal = 'password authentication failed for user "postgres"';
  for (const password of ['postgres', 'password', 'auth'])
    t.is(describeFailure(new Error(refusal), source(`postgres://postgres:${password}@db`)), refusal);
  // an app's own source may have any field
  t.is(describeFailure(new Error('down'), { ...new List().source(), url: '127.0.0.1:4222' }), 'down');
});

test('a node without sources lists none, and loads nothing of them', async (t) => {
  t.deepEqual(await sourcesAt((await startNode(t)).url), []);
  const files = (await readdir('dist/lib', { recursive: true })).filter((file) =>
    /^(?!node[\\/]sources[\\/]).*\.js$/.test(file),
  );
  for (const file of files) t.notRegex(await readFile(`dist/lib/${file}`, 'utf8'), /from '[^']*\/sources\//, file);
});

for (const [what, read, error] of [
  ['is no generator', () => Promise.reject(new Error('never awaited')), /^read must be an async generator/],
  [
    'yields a list',
    async function* () {
      yield [{ id: '1', json: '1', position: 1 }];
    },
    /^read must yield objects/,
  ],
] as const) {
  test(`the status says what to change if read ${what}`, async (t) => {
    const node = await startNode(t, { sources: [{ name: 'own', channel: 'out', read: read as never }] });
    warningsOf(node);
    t.regex((await statusWhen(node, ({ state }) => state === 'retrying')).error!, error);
  });
}

test('the first groups of a cluster get what its source has published before they were created', async (t) => {
  const list = new List();
  list.add(0, 1);
  const node = await startNode(t, { sources: [list.source()] });
  const received = collect(node, 'out');
  await until(() => received.length === 2);
  const jobs: unknown[] = [];
  const worker = node.consume('mail', { channels: ['out'] }, ({ data }) => void jobs.push(data));
  await until(() => jobs.length === 2, 'the jobs');
  await worker.close();
  t.deepEqual(jobs, [0, 1]);
});
