/** A group that drops jobs tells its workers. No worker gets later jobs of the slot without the gap, and none has to wait for it. */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import type { WorkBatch } from '../../../../lib/core/features/groups/fetch.js';
import { slotsOf } from '../../../../lib/core/log/storage/work/slot-work.js';
import { PatternCluster, shown } from '../patterns/cluster.js';

const GAP = 'gap in job:a';
const LEASE_MS = 30_000;

/** Every holder has lost the only job. All that is left is the gap, whose worker has died. */
function withReportedGap(): { cluster: PatternCluster; ofDead: WorkBatch } {
  const cluster = new PatternCluster(3);
  cluster.putGroup('job:*', LEASE_MS);
  cluster.send('lost', { channel: 'job:a' });
  cluster.run(100);
  for (const { core } of cluster.live)
    core.channels.store.removeFirst(core.channels.store.channel('job:a')!, 'size', cluster.now);
  const ofDead = cluster.next();
  cluster.run(3_000);
  return { cluster, ofDead };
}

function batchAfter(cluster: PatternCluster, text: string): WorkBatch {
  cluster.send(text, { channel: 'job:a' });
  return cluster.next(1);
}

test('each batch of later messages has the gap, until one of them is acknowledged', (t) => {
  const { cluster, ofDead } = withReportedGap();
  const first = batchAfter(cluster, 'a');
  t.deepEqual([shown(ofDead.items), shown(first.items)], [[GAP], [GAP, 'a']]);
  cluster.ack(first);
  const second = batchAfter(cluster, 'b');
  t.deepEqual(shown(second.items), ['b']);
  cluster.ack(second);
  t.deepEqual(cluster.next(100, 2 * LEASE_MS).items, []);
});

test('a batch that is given back does not acknowledge the gap', (t) => {
  const { cluster } = withReportedGap();
  const { receipt } = batchAfter(cluster, 'a');
  cluster.call((core, answer, now) => core.renewLease('work', { receipt, returned: [0] }, answer, now));
  t.deepEqual(shown(cluster.next().items), [GAP, 'a']);
});

test('a gap may be acknowledged before its copy', (t) => {
  const { cluster, ofDead } = withReportedGap();
  const batch = batchAfter(cluster, 'a');
  for (const each of [ofDead, batch]) cluster.ack(each);
  t.deepEqual(shown(batchAfter(cluster, 'b').items), ['b']);
});

test('the largest batch has room for the gap', (t) => {
  const { cluster } = withReportedGap();
  for (let i = 0; i < LIMITS.patternPageMax; i++) cluster.send(i, { channel: 'job:a' });
  const batch = cluster.next(LIMITS.patternPageMax);
  t.deepEqual([batch.items.length, shown(batch.items)[0]], [LIMITS.patternPageMax + 1, GAP]);
  cluster.ack(batch, { done: [0] });
  t.deepEqual(shown(cluster.next(1).items), [1]);
});

test('the next owner repeats a batch with its gap', (t) => {
  const { cluster } = withReportedGap();
  cluster.send('a', { channel: 'job:a' });
  const ask = () =>
    cluster.call<WorkBatch>((core, answer, now) => core.nextBatch('work', 1, 0, answer, now, { id: 'x' }));
  const { receipt } = ask();
  cluster.kill(cluster.ownerOf('job:a'));
  const again = ask();
  t.deepEqual([again.receipt, shown(again.items)], [receipt, [GAP, 'a']]);
});

test('a gap outlives both its worker and the node that has reported it', (t) => {
  const { cluster } = withReportedGap();
  cluster.kill(cluster.ownerOf('job:a'));
  t.deepEqual(shown(cluster.next(100, 2 * LEASE_MS).items), [GAP]);
});

for (const where of ['the owner', 'a copy that takes over'])
  test(`a gap stays although the last job that ${where} has lost is acknowledged`, (t) => {
    const cluster = new PatternCluster(2);
    cluster.putGroup('job:*', LEASE_MS);
    const owner = cluster.ownerOf('job:a');
    const { placement } = owner.core;
    const neighbours = Array.from({ length: 200 }, (_, i) => `job:${i}`);
    const channels = ['job:a', neighbours.find((name) => placement.slotOf(name) === placement.slotOf('job:a'))!];
    for (const channel of channels) cluster.send(channel, { channel });
    const [first, last] = [cluster.next(1), cluster.next(1)];
    cluster.ack(first, { done: [] });
    const { store } = cluster.live.find((node) => (node === owner) === (where === 'the owner'))!.core.channels;
    for (const channel of channels) store.removeFirst(store.channel(channel)!, 'size', cluster.now);
    cluster.ack(last);
    if (where !== 'the owner') cluster.kill(owner);
    const batch = cluster.next();
    t.deepEqual(shown(batch.items), ['gap in ']);
    cluster.ack(batch);
    t.deepEqual(cluster.next(100, 2 * LEASE_MS).items, []);
  });

/** The owner dies after it has stored a lease of these jobs, and `a` is deleted before the next owner answers. */
function withInterruptedCall(...jobs: string[]): { cluster: PatternCluster; batch: WorkBatch } {
  const cluster = new PatternCluster(3);
  cluster.putGroup('job:*', LEASE_MS);
  const owner = cluster.ownerOf('job:a');
  const node = cluster.live.find((other) => other !== owner)!;
  for (const job of jobs) cluster.send(job, { channel: 'job:a', explicitId: job });
  const hasLease = ({ core }: typeof node) =>
    [...slotsOf(core.channels.store.holds.backlogOf('work')!).values()].some((work) => work.jobs.size > 0);
  const batch = cluster.call<WorkBatch>((core, answer, now) => {
    core.nextBatch('work', 100, 10_000, answer, now);
    cluster.runUntil(() => cluster.live.some((other) => other !== owner && hasLease(other)), 1_000);
    cluster.kill(owner);
    cluster.send('a', { channel: 'job:a', kind: 'deletion' });
  }, node);
  return { cluster, batch };
}

test('a job that is deleted during a failover is not a gap, even for a call without an id', (t) => {
  const { batch } = withInterruptedCall('a', 'b');
  t.deepEqual([shown(batch.items).at(-1), batch.items.some(({ gap }) => gap), batch.attempts!.at(-1)], ['b', false, 1]);
});

test('a batch whose jobs were all deleted during a failover does not block their channel', (t) => {
  const { cluster, batch } = withInterruptedCall('a');
  cluster.ack(batch);
  cluster.send('b', { channel: 'job:a' });
  t.deepEqual(shown(cluster.next().items), ['b']);
});

const SHORT = { history: { messages: 2, bytes: 10_000, ageMs: 60_000 } };

/** The jobs that follow the clearings make retention remove the cleared entries. */
function clearAndRefill(cluster: PatternCluster, clearings = 1): void {
  for (let i = 0; i < clearings; i++) cluster.send(null, { channel: 'job:a', kind: 'deletion' });
  for (const job of ['b', 'c', 'd']) cluster.send(job, { channel: 'job:a' });
  cluster.run(3_000);
}

for (const clearings of [1, 2]) {
  test(`a leased job that is cleared is not a gap for the next owner (clearings: ${clearings})`, (t) => {
    const cluster = new PatternCluster(3, SHORT);
    cluster.putGroup('job:*', LEASE_MS);
    cluster.send('a', { channel: 'job:a' });
    const batch = cluster.next();
    clearAndRefill(cluster, clearings);
    cluster.kill(cluster.ownerOf('job:a'));
    cluster.ack(batch);
    t.deepEqual(shown(cluster.next().items), ['b', 'c', 'd']);
  });
}

test('a job that is cleared before the group has read it is not a gap', (t) => {
  const cluster = new PatternCluster(3, SHORT);
  cluster.putGroup('job:*', LEASE_MS);
  cluster.send('a', { channel: 'job:a' });
  clearAndRefill(cluster);
  t.deepEqual(shown(cluster.next().items), ['b', 'c', 'd']);
});

test('the cleared backlog of a deep channel is not a gap', (t) => {
  const cluster = new PatternCluster(3, SHORT);
  cluster.putGroup('job:*', LEASE_MS);
  for (let i = 0; i < 4_100; i++) cluster.send(i, { channel: 'job:a' });
  const batch = cluster.next(1);
  cluster.send('other', { channel: 'job:other' });
  cluster.ack(cluster.next(1, 5_000));
  clearAndRefill(cluster);
  cluster.ack(batch);
  t.deepEqual(shown(cluster.next(100, 5_000).items), ['b', 'c', 'd']);
});
