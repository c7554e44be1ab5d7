/** Three nodes with `--data` are upgraded from the last release, one by one, under load and with clients of both releases. */
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { verdictFigures } from '../../bench/torture/harness/check.js';
import { type TortureCluster, until } from '../../bench/torture/harness/cluster.js';
import type { TortureNode } from '../../bench/torture/harness/node-process.js';
import type { TortureTestbed } from '../../bench/torture/harness/testbed.js';
import { mixedPublishers, mixedReaders, rooms } from '../../bench/torture/users.js';
import { VERSION } from '../../lib/base/version.js';
import * as currentLibrary from '../../lib/client/index.js';
import { run } from '../cli/running.js';
import { call, post, startNode } from '../node/running.js';
import { openTestbed, PATIENCE_MS } from '../process/started.js';
import { SeededRandom } from '../sim/world-random.js';
import { Boards } from './boards.js';
import { testWithHistory } from './history.js';
import { startJobs } from './jobs.js';
import { buildRelease, LAST_RELEASE, loadRelease } from './releases.js';
import { emptyFolder, readChannel } from './stored.js';

type Library = typeof currentLibrary;

const NAMES = ['n1', 'n2', 'n3'];
const ROOMS = rooms(12);
const MESSAGES_PER_SECOND = 200;
/** This many messages are acknowledged with each mix of releases. */
const ACKED_MIN = 400;
/** History keeps all messages, because the check counts every gap as a failure. */
const OPTIONS = ['--history', '100000', '--history-bytes', '64MiB'];

/** A user who reads one channel with presence. */
class Watcher {
  /** The ids of messages, and `deleted ID`, as they arrived. */
  readonly seen: string[] = [];
  present = 0;
  hasEnded = false;
  readonly client: currentLibrary.Client;

  constructor(t: ExecutionContext, client: currentLibrary.Client, channel: string) {
    this.client = client;
    t.teardown(() => client.close());
    const subscription = client.subscribe(channel, { after: 'start', presence: true });
    subscription.on('message', ({ id }) => this.seen.push(id));
    subscription.on('deleted', ({ id }) => this.seen.push(`deleted ${id}`));
    subscription.on('gap', ({ reason }) => this.seen.push(`gap ${reason}`));
    subscription.on('error', ({ message }) => this.seen.push(`error ${message}`));
    subscription.on('presence', ({ count }) => {
      this.present = count;
    });
    subscription.on('close', () => {
      this.hasEnded = true;
    });
  }
}

function untilAll(watchers: readonly Watcher[], what: string, isTrue: (watcher: Watcher) => boolean): Promise<boolean> {
  const state = (): string => JSON.stringify(watchers.map(({ seen, present }) => ({ present, last: seen.slice(-3) })));
  return until(what, PATIENCE_MS, () => watchers.every(isTrue), state);
}

async function idsIn(node: { readonly url: string }, channel: string): Promise<unknown[]> {
  return (await readChannel(node, channel)).messages.map(({ id }) => id);
}

async function channelOwnedBy(node: { readonly id: string; readonly url: string }, prefix: string): Promise<string> {
  for (let i = 0; i < 200; i++)
    if ((await call(node, `/v1/locate/${prefix}-${i}`)).body.owner.id === node.id) return `${prefix}-${i}`;
  throw new Error(`${node.url} owns no channel`);
}

/** Each node serves a reader of each release, and takes publishes and a deletion. One of them ends the channel. */
async function useChannel(t: ExecutionContext, { live }: TortureCluster, libraries: Library[], channel: string) {
  const watchers = live.flatMap(({ url, name }) =>
    libraries.map(({ connect }, i) => new Watcher(t, connect(url, { user: `${name}-${i}`, relay: true }), channel)),
  );
  await untilAll(watchers, `all are present in ${channel}`, ({ present }) => present === watchers.length);
  const wanted: string[] = [];
  for (const [i, node] of live.entries()) {
    t.is((await call(node, `/v1/presence/${channel}`)).body.count, watchers.length);
    await watchers[2 * i]!.client.publish(channel, i, { id: `kept-${i}` });
    t.like(await post(node, '/v1/publish', { channel, data: i, id: `gone-${i}` }), { status: 200 });
    // a message that is deleted before a reader has it does not arrive at all
    await untilAll(watchers, `gone-${i} arrives in ${channel}`, ({ seen }) => seen.includes(`gone-${i}`));
    t.like(await call(node, `/v1/history/${channel}/gone-${i}`, { method: 'DELETE' }), { status: 200 });
    wanted.push(`kept-${i}`, `gone-${i}`, `deleted gone-${i}`);
  }
  await watchers.pop()!.client.close();
  await untilAll(watchers, `one has left ${channel}`, ({ present }) => present === watchers.length);
  t.like(await post(live[1]!, '/v1/publish', { channel, data: 0, id: 'last', end: true }), { status: 200 });
  await untilAll(watchers, `${channel} ends`, ({ hasEnded }) => hasEnded);
  for (const { seen } of watchers) t.deepEqual(seen, [...wanted, 'last'], channel);
  await Promise.all(watchers.map(({ client }) => client.close()));
}

async function assertEnded(
  t: ExecutionContext,
  live: readonly { url: string }[],
  channels: readonly string[],
): Promise<void> {
  for (const channel of channels) {
    for (const node of live) {
      t.deepEqual(await idsIn(node, channel), ['kept-0', 'kept-1', 'kept-2', 'last'], channel);
      t.like(await post(node, '/v1/publish', { channel, data: 0 }), { body: { error: { code: 'ended' } } });
    }
  }
}

/** The last node is still of the old release. */
async function assertBackupIsWhole(
  t: ExecutionContext,
  { live }: TortureCluster,
  ended: readonly string[],
): Promise<void> {
  const folder = await emptyFolder(t);
  const [file, data] = [join(folder, 'backup'), join(folder, 'data')];
  const old = live.find(({ name }) => name === NAMES.at(-1))!;
  t.like(await post(old, '/v1/revoke', { user: 'mallory' }), { status: 200 });
  t.like(await run(['backup', file, '--node', old.url]), { code: 0, stderr: '' });
  t.like(await run(['restore', file, '--data', data]), { code: 0 });
  const restored = await startNode(t, { data });
  await assertEnded(t, [restored], ended);
  t.like(restored.core.revocations.all, [{ subject: 'mallory' }]);
  await restored.close({ drain: false });
}

/** On the same port, because readers without the library know only the first addresses. */
function restart(cluster: TortureCluster, name: string): Promise<unknown> {
  return cluster.start(name, ['--port', new URL(cluster.node(name).url).port]);
}

async function untilAcked(testbed: TortureTestbed): Promise<void> {
  const wanted = (await testbed.counts()).acked + ACKED_MIN;
  await until('messages are acknowledged', PATIENCE_MS, async () => (await testbed.counts()).acked >= wanted);
}

/** The publishers and readers of the torture run, over all transports. */
async function startLoad(t: ExecutionContext, testbed: TortureTestbed): Promise<void> {
  const seed = Date.now() % 1_000_000;
  t.log(`seed ${seed}`);
  const random = new SeededRandom(seed);
  await testbed.addClients({ name: 'readers', readers: mixedReaders(28, ROOMS, random) });
  const publishers = mixedPublishers(6, MESSAGES_PER_SECOND, ROOMS, random);
  await (await testbed.addClients({ name: 'publishers', publishers })).startPublishing();
}

/** No node has taken a frame of the other release for a violation, or has failed to handle one. */
async function assertNoAlarm(t: ExecutionContext, node: TortureNode): Promise<void> {
  // a stall or a slow fsync only says that this machine is busy
  const alarms = node.log.filter(
    (line) => /alarm/i.test(line) && !/stalled|fsync in .* has (not finished|taken)/.test(line),
  );
  t.deepEqual(alarms, []);
  t.regex((await call(node, '/metrics')).body, /^halod_internal_errors_total 0$/m);
}

async function assertNothingWentWrong(t: ExecutionContext, testbed: TortureTestbed): Promise<void> {
  t.deepEqual(await testbed.settle(PATIENCE_MS), []);
  const verdict = await testbed.checkHistories();
  for (const { name, value } of verdictFigures(verdict)) t.log(`${name}: ${value}`);
  t.deepEqual(verdict.violations, []);
  t.true(verdict.counts.delivered > ACKED_MIN);
}

const { commit, version } = LAST_RELEASE;

testWithHistory(`nothing is lost, repeated or out of order in a rolling upgrade from ${commit}`, async (t) => {
  t.timeout(600_000);
  const release = await buildRelease(LAST_RELEASE);
  const libraries = [await loadRelease<Library>(LAST_RELEASE, 'client/index.js'), currentLibrary];
  const testbed = await openTestbed(t, { nodes: 0, network: 'loopback', onDisk: true, options: OPTIONS });
  const { cluster } = testbed;
  for (const name of NAMES) await cluster.start(name, ['--port', String(await freePort())], release);
  await cluster.untilAgreed(PATIENCE_MS);
  await startLoad(t, testbed);
  const staying = libraries.map(({ connect }, i) => new Watcher(t, connect(cluster.urls, { user: `u${i}` }), 'lobby'));
  const boards = new Boards(t, libraries, cluster.urls);
  const stopAndCheckJobs = await startJobs(t, libraries, cluster.urls);
  await untilAcked(testbed);

  const versions = new Map(NAMES.map((name) => [name, version]));
  const [ended, kept]: [string[], string[]] = [[], []];
  for (const [step, name] of NAMES.entries()) {
    testbed.recordFault('drain', name);
    const drained = cluster.drain(name);
    // the old client publishes while the node leaves, and the new one while it joins
    const ids = ['a', 'b'].map((letter) => `${letter}${step}`);
    await Promise.all([drained, staying[0]!.client.publish('lobby', step, { id: ids[0]! })]);
    await Promise.all([restart(cluster, name), staying[1]!.client.publish('lobby', step, { id: ids[1]! })]);
    kept.push(ids[0]!, ids[1]!);
    const { nodes } = await cluster.untilAgreed(PATIENCE_MS);
    versions.set(name, VERSION);
    for (const node of cluster.live) t.is(nodes.find(({ id }) => id === node.id)!.version, versions.get(node.name)!);
    const channels = await Promise.all(cluster.live.map((owner) => channelOwnedBy(owner, `step${step}`)));
    await Promise.all([untilAcked(testbed), ...channels.map((channel) => useChannel(t, cluster, libraries, channel))]);
    ended.push(...channels);
    await assertEnded(t, cluster.live, ended);
    if (step === 0) await assertBackupIsWhole(t, cluster, ended);
    await untilAll(staying, 'those who stay are present', ({ present }) => present === staying.length);
    for (const node of cluster.live) await assertNoAlarm(t, node);
    t.log(`step ${step}: ${[...versions.values()].join(', ')}`);
  }
  await stopAndCheckJobs();
  await boards.stop();
  await boards.assertKept(cluster.urls);
  await assertNothingWentWrong(t, testbed);
  for (const { seen } of staying) t.deepEqual(seen, kept);

  // the disks have it all too
  const readRooms = () => Promise.all(ROOMS.map(async (room) => (await idsIn(cluster.live[0]!, room)).join()));
  const before = await readRooms();
  await Promise.all(cluster.live.map((node) => node.kill()));
  await Promise.all(NAMES.map((name) => restart(cluster, name)));
  await cluster.untilAgreed(PATIENCE_MS);
  t.deepEqual(await readRooms(), before);
  await assertEnded(t, cluster.live, ended);
  await boards.assertKept(cluster.urls);
});
