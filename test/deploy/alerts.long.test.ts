/** Real nodes are brought into bad states, and promtool runs the shipped alert rules on what they then report. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { ExecutionContext } from 'ava';
import { MiB } from '../../lib/config/kinds.js';
import type { Node } from '../../lib/node/node.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { Authority } from '../node/process/tls/certificates.js';
import { call, startCluster, startNode, until } from '../node/running.js';

const test = testsThatNeed(
  findProgram('promtool') && findProgram('openssl'),
  'install openssl, and promtool of Prometheus',
);
const RULES = resolve('examples/deploy/monitoring/alerts.yaml');
const SINGLE = { copies: 1, acks: 1 };
/** These go on rising as they did between two scrapes. */
const RISING = /_total\{|^halod_disk_sync_seconds/;

/** Values by series. */
type Scrape = ReadonlyMap<string, number>;

function temporaryDirectory(t: ExecutionContext): string {
  const directory = fs.mkdtempSync(join(tmpdir(), 'halod-alerts-'));
  t.teardown(() => fs.rmSync(directory, { recursive: true, force: true }));
  return directory;
}

function promtool(args: readonly string[], input = ''): Promise<string> {
  return new Promise((done) =>
    execFile('promtool', args, (_, stdout, stderr) => done(stdout + stderr)).stdin!.end(input),
  );
}

async function scrape(nodes: readonly Node[], job = 'chat'): Promise<Scrape> {
  const values = new Map<string, number>();
  for (const node of nodes) {
    const target = `job="${job}",instance="${node.id}"`;
    const text: string = node.state === 'left' ? '' : (await call(node, '/metrics')).body;
    values.set(`up{${target}}`, Number(text !== ''));
    for (const [, name, labels = '', value] of text.matchAll(/^(halod_\w+)(?:\{(.*)\})? (\S+)$/gm))
      values.set(`${name}{${target},${labels}}`, Number(value));
  }
  return values;
}

/** The alerts that fire if one scrape finds `before`, and those of the next 30 minutes find `after`. */
async function firing(t: ExecutionContext, before: Scrape, after = before): Promise<string[]> {
  const series = [...new Set([...before.keys(), ...after.keys()])].map((name) => {
    const [first, last] = [before.get(name), after.get(name)];
    const step = RISING.test(name) ? Math.max(0, (last ?? 0) - (first ?? 0)) : 0;
    const later = last === undefined ? ['stale'] : Array.from({ length: 30 }, (_, i) => last + i * step);
    return { series: name, values: [first ?? '_', ...later].join(' ') };
  });
  return firingAfter(t, series);
}

/** The alerts that fire after 30 minutes. Each series has a value for every minute, in promtool's notation. */
async function firingAfter(t: ExecutionContext, series: { series: string; values: string }[]): Promise<string[]> {
  // promtool lists the alerts when it finds that they are not the expected none
  const query = { expr: 'ALERTS{alertstate="firing"}', eval_time: '30m', exp_samples: [] };
  const tests = [{ interval: '1m', input_series: series, promql_expr_test: [query] }];
  const file = join(temporaryDirectory(t), 'test.json');
  fs.writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests }));
  const output = await promtool(['test', 'rules', file]);
  t.regex(output, /SUCCESS|alertname/);
  return [...new Set(output.match(/(?<=alertname="Halod)\w+/g))].sort();
}

async function crash(node: Node, witness: Node): Promise<void> {
  await node.close({ drain: false });
  await until(() => witness.core.channels.copies.failedMembers.includes(node.id), 'a table without the node');
}

test("promtool accepts the rules, and halod's metrics", async (t) => {
  t.regex(await promtool(['check', 'rules', RULES]), /SUCCESS/);
  const { body } = await call(await startNode(t), '/metrics');
  t.is(await promtool(['check', 'metrics'], body.match(/^(?:# \w+ )?halod_.*\n/gm).join('')), '');
});

test('a healthy cluster raises no alert, and each node that dies raises more', async (t) => {
  const nodes = (await startCluster(t, 3, { history: 1 })) as [Node, Node, Node];
  const [a, b, c] = nodes;
  const healthy = await scrape(nodes);
  for (let i = 0; i < 5; i++) await a.publish('room', i);
  await until(() => nodes.every(({ core }) => core.channels.stats().underReplicated === 0), 'the copies');
  t.deepEqual(await firing(t, healthy, await scrape(nodes)), []);
  await crash(c, a);
  await crash(c, b);
  const oneDown = await firing(t, await scrape(nodes));
  for (const alert of ['MemberFailed', 'NodeDown', 'TooFewCopies']) t.true(oneDown.includes(alert), alert);
  await crash(b, a);
  const twoDown = await firing(t, await scrape(nodes));
  for (const alert of ['NotReady', 'Unavailable']) t.true(twoDown.includes(alert) && !oneDown.includes(alert), alert);
  await a.close({ drain: false });
  t.deepEqual(await firing(t, await scrape(nodes)), ['Down']);
  // the targets are gone too, as in Kubernetes, and another cluster still answers
  t.deepEqual(await firing(t, healthy, await scrape([await startNode(t, SINGLE)], 'other')), ['Down']);
});

test('a node that keeps restarting raises an alert, but rolling restarts and other programs do not', async (t) => {
  t.regex((await call(await startNode(t), '/metrics')).body, /^process_start_time_seconds \d+$/m);
  const alertsWith = (startTimes: string, ready: string): Promise<string[]> =>
    firingAfter(t, [
      { series: 'process_start_time_seconds{job="chat",instance="a"}', values: startTimes },
      { series: 'halod_ready{job="chat",instance="a"}', values: ready },
      { series: 'halod_ready{job="chat",instance="b"}', values: '1x30' },
      { series: 'process_start_time_seconds{job="other",instance="c"}', values: '0+60x30' },
    ]);
  t.deepEqual(await alertsWith('0x20 1 1 2 2 3 3 4 4 4 4', '1x30'), ['CrashLooping']);
  t.deepEqual(await alertsWith('0x20 1 1 2 2 3 3 4 4 4 stale', '1x29 stale'), ['CrashLooping'], 'while it is down');
  t.deepEqual(await alertsWith('0x20 stale 1x8', '1x20 stale 0 1x7'), [], 'one deploy');
  t.deepEqual(await alertsWith('0x20 1 1 2 2 3x5', '1x30'), [], 'three rolling restarts');
});

test('a node whose peer has left has too few copies', async (t) => {
  const [a, b] = (await startCluster(t, 2, { copies: 2 })) as [Node, Node];
  await b.close();
  await until(() => a.core.channels.copies.table?.members.length === 1, 'a table without the node');
  t.deepEqual(await firing(t, await scrape([a])), ['TooFewCopies']);
});

test('the survivor of two reports the messages that it alone holds', async (t) => {
  const [a, b] = (await startCluster(t, 2, { copies: 2 })) as [Node, Node];
  await crash(b, a);
  t.like(await a.publish('room', 1), { copies: 1 });
  t.deepEqual(await firing(t, await scrape([a])), ['MemberFailed', 'TooFewCopies', 'UnderReplicated']);
});

test('a failed node raises an alert even after the table has forgotten it, until another has its URL', async (t) => {
  const node = await startNode(t, SINGLE);
  const { membership } = node.core;
  const alertsWith = async (url: string, state: 'alive' | 'left'): Promise<string[]> => {
    // stands in for the 15 minutes after which a member is forgotten
    const record = { ...membership.get(node.id)!.record, generation: 0, url, state };
    membership.forgotten = () => [{ record, forgottenAt: 0 }];
    return firing(t, await scrape([node]));
  };
  t.deepEqual(await alertsWith(`${node.url}/other`, 'alive'), ['MemberFailed']);
  t.deepEqual(await alertsWith(`${node.url}/other`, 'left'), []);
  t.deepEqual(await alertsWith(node.url, 'alive'), []);
});

test('a full memory raises the alert for eviction, and the one for lost work only if a group loses some', async (t) => {
  const node = await startNode(t, { ...SINGLE, historyMemory: 16 * MiB });
  const worker = node.consume('billing', { match: 'order:*' }, () => {}, { whenFull: 'drop' });
  await worker.ready();
  await worker.close();
  const flood = async (prefix: string): Promise<string[]> => {
    const before = await scrape([node]);
    for (let i = 0; i < 600; i++) await node.publish(`${prefix}:${i % 100}`, 'x'.repeat(50_000));
    return firing(t, before, await scrape([node]));
  };
  t.deepEqual(await flood('room'), ['Evicting']);
  const alerts = await flood('order');
  for (const alert of ['GroupLostWork', 'GroupNearlyFull']) t.true(alerts.includes(alert), alert);
});

test('a node that alone is short of memory raises the alert for an incomplete copy', async (t) => {
  const large = await startNode(t, {});
  const small = await startNode(t, { seeds: [large.url], historyMemory: 16 * MiB });
  for (let i = 0; i < 400; i++) await large.publish(`room:${i % 100}`, 'x'.repeat(50_000));
  await until(() => small.core.channels.stats().incompleteSlots > 0, 'an incomplete slot');
  t.true((await firing(t, await scrape([large, small]))).includes('CopyIncomplete'));
});

test('an fsync that never ends raises an alert', async (t) => {
  const node = await startNode(t, { ...SINGLE, historyMemory: 16 * MiB, data: temporaryDirectory(t) });
  const { fsync, fdatasync } = fs;
  const waiting: (() => void)[] = [];
  const hang = (fd: number, done: fs.NoParamCallback): void => void waiting.push(() => fsync(fd, done));
  Object.assign(fs, { fsync: hang, fdatasync: hang });
  syncBuiltinESMExports();
  t.teardown(() => {
    Object.assign(fs, { fsync, fdatasync });
    syncBuiltinESMExports();
    for (const resume of waiting) resume();
  });
  const before = await scrape([node]);
  const { diskSyncMs } = node.stats;
  await node.publish('room', 1);
  await until(() => node.stats.diskSyncMs > diskSyncMs + 500, 'the node to notice');
  t.deepEqual(await firing(t, before, await scrape([node])), ['DiskHung', 'DiskSlow']);
});

test('a certificate raises an alert in its last week, and another when it has expired', async (t) => {
  const authority = await Authority.make(t);
  // the scrape has to accept an expired certificate
  process.env['NODE_TLS_REJECT_UNAUTHORIZED'] = '0';
  t.teardown(() => void delete process.env['NODE_TLS_REJECT_UNAUTHORIZED']);
  const alertsWith = async (daysLeft: number, more = {}): Promise<string[]> => {
    const files = await authority.issueForDays(`node${daysLeft}`, -10, daysLeft);
    return firing(t, await scrape([await startNode(t, { ...SINGLE, ...files, ...more })]));
  };
  t.deepEqual(await alertsWith(8), []);
  t.deepEqual(await alertsWith(6), ['CertificateExpiring']);
  t.deepEqual(await alertsWith(-1), ['CertificateExpired', 'CertificateExpiring']);
  // the authority is valid for two days
  t.deepEqual(await alertsWith(9, { tlsCa: authority.file }), ['CertificateExpiring']);
});

test('publishers that wait for most of the time raise an alert, although none is refused', async (t) => {
  const node = await startNode(t, SINGLE);
  const alertsAfter = async (secondsPerMinute: number): Promise<string[]> => {
    const before = await scrape([node]);
    node.stats.backpressureSeconds += secondsPerMinute;
    return firing(t, before, await scrape([node]));
  };
  t.deepEqual([await alertsAfter(10), await alertsAfter(50)], [[], ['Overloaded']]);
});

test('a full node, a failing hook and overload raise alerts', async (t) => {
  const node = await startNode(t, SINGLE);
  const before = await scrape([node]);
  while (!node.core.balance.isFull) node.core.balance.addClientWithoutSession();
  await call(node, '/v1/subscribe?channel=a');
  node.stats.authFailures++;
  node.stats.refusedOverload++;
  t.deepEqual(await firing(t, before, await scrape([node])), ['ConnectionsNearlyFull', 'HookFailing', 'Overloaded']);
});
