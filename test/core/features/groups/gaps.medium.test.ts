/** No worker gets later messages before the group has heard of a gap for all channels, and none has to wait for that. */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { itemsForWorker, type WorkBatch } from '../../../../lib/core/features/groups/calls.js';
import { OPEN_TASKS_MAX } from '../../../../lib/core/features/groups/ledger.js';
import { GROUP_PREFIX } from '../../../../lib/core/features/groups/names.js';
import { acknowledgementFrom, receiptOf } from '../../../../lib/node/services/groups/fields.js';
import { PatternCluster, shown } from '../patterns/cluster.js';

const GAP = 'gap in ';
const LEASE_MS = 30_000;

/** The group has lost jobs to a full memory. All that is left is the gap, whose worker has died. */
function withLeasedGap(): { cluster: PatternCluster; ofDead: WorkBatch } {
  const cluster = new PatternCluster(3, { historyBytesPerNode: 2 * 1024 * 1024 });
  cluster.putGroup('job:*', LEASE_MS);
  for (let i = 0; i < 100; i++) cluster.send('x'.repeat(40_000), { channel: `job:${i}` });
  cluster.run(1_500);
  for (let batch = cluster.next(1_000); ; batch = cluster.next(1_000)) {
    const done = batch.items.flatMap(({ channel }, i) => (channel === '' ? [] : i));
    cluster.ack(batch, { done });
    if (done.length === 0) break;
  }
  const gaps = cluster.next();
  cluster.ack(gaps, { done: [...gaps.items.keys()].slice(0, -1) });
  const ofDead = cluster.next();
  cluster.run(3_000);
  return { cluster, ofDead };
}

function batchAfter(cluster: PatternCluster, text: string): WorkBatch {
  cluster.send(text, { channel: `job:${text}` });
  return cluster.next(1);
}

test('each batch of later messages has the gap, until one of them is acknowledged', (t) => {
  const { cluster } = withLeasedGap();
  const [first, second] = [batchAfter(cluster, 'a'), batchAfter(cluster, 'b')];
  t.deepEqual(shown(first.items), ['a', GAP]);
  t.deepEqual(shown(second.items), ['b', GAP]);
  cluster.ack(second);
  const third = batchAfter(cluster, 'c');
  t.deepEqual(shown(third.items), ['c']);
  for (const batch of [first, third]) cluster.ack(batch);
  t.deepEqual(cluster.next(100, 2 * LEASE_MS).items, []);
});

test('a batch that is given back does not acknowledge the gap', (t) => {
  const { cluster } = withLeasedGap();
  cluster.ack(batchAfter(cluster, 'a'), { done: [] });
  t.deepEqual(shown(cluster.next().items), ['a', GAP]);
});

test('a gap may be acknowledged before its copy', (t) => {
  const { cluster, ofDead } = withLeasedGap();
  const batch = batchAfter(cluster, 'a');
  for (const each of [ofDead, batch]) cluster.ack(each);
  t.deepEqual(shown(batchAfter(cluster, 'b').items), ['b']);
});

test('the largest batch has room for the gap', (t) => {
  const { cluster } = withLeasedGap();
  for (let i = 0; i < LIMITS.patternPageMax; i++) cluster.send(i, { channel: 'job:a' });
  const batch = cluster.next(LIMITS.patternPageMax);
  t.deepEqual([batch.items.length, shown(batch.items).at(-1)], [LIMITS.patternPageMax, GAP]);
  const acknowledgement = acknowledgementFrom({ receipt: receiptOf(batch), done: [0] });
  cluster.call((core, answer, now) => core.acknowledgeBatch('work', acknowledgement, answer, now));
  t.deepEqual(shown(cluster.next(1).items), [1]);
});

test("the group's next owner repeats a batch with its gap", (t) => {
  const { cluster } = withLeasedGap();
  cluster.send('a', { channel: 'job:a' });
  const ask = () =>
    cluster.call<WorkBatch>((core, answer, now) => core.nextBatch('work', 1, 0, answer, now, { id: 'x' }));
  const { receipt } = ask();
  cluster.kill(cluster.ownerOf(`${GROUP_PREFIX}work`));
  const again = ask();
  t.deepEqual([again.receipt, shown(again.items)], [receipt, ['a', GAP]]);
});

test('a gap outlives both its worker and the node that has reported it', (t) => {
  const { cluster } = withLeasedGap();
  cluster.kill(cluster.ownerOf(`${GROUP_PREFIX}work`));
  t.deepEqual(shown(cluster.next(100, 2 * LEASE_MS).items), [GAP]);
});

/** The group's owner dies after it has stored a lease of these jobs, and `a` is deleted before the next owner answers. */
function withInterruptedCall(...jobs: string[]): { cluster: PatternCluster; channel: string; batch: WorkBatch } {
  const cluster = new PatternCluster(3);
  cluster.putGroup('job:*', LEASE_MS);
  const owner = cluster.ownerOf(`${GROUP_PREFIX}work`);
  const node = cluster.live.find((other) => other !== owner)!;
  const channel = Array.from({ length: 20 }, (_, i) => `job:${i}`).find((name) => cluster.ownerOf(name) === node)!;
  for (const job of jobs) cluster.send(job, { channel, explicitId: job });
  const savedAt = ({ core }: typeof node) => core.channels.store.channel(`${GROUP_PREFIX}work`)?.lastStamp ?? 0;
  const before = savedAt(owner);
  const batch = cluster.call<WorkBatch>((core, answer, now) => {
    core.nextBatch('work', 100, 0, answer, now);
    cluster.runUntil(() => cluster.live.some((other) => other !== owner && savedAt(other) > before), 1_000);
    cluster.kill(owner);
    cluster.send('a', { channel, kind: 'deletion' });
  }, node);
  return { cluster, channel, batch };
}

test('a job that is deleted during a failover is not a gap, even for a call without an id', (t) => {
  const { batch } = withInterruptedCall('a', 'b');
  t.deepEqual([shown(itemsForWorker(batch)), batch.attempts], [['b'], [0, 1]]);
});

test('a batch whose jobs were all deleted during a failover does not block their channel', (t) => {
  const { cluster, channel, batch } = withInterruptedCall('a');
  t.deepEqual(itemsForWorker(batch), []);
  cluster.send('b', { channel });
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
  test(`a leased job that is cleared is not a gap for the group's next owner (clearings: ${clearings})`, (t) => {
    const cluster = new PatternCluster(3, SHORT);
    cluster.putGroup('job:*', LEASE_MS);
    cluster.send('a', { channel: 'job:a' });
    const batch = cluster.next();
    clearAndRefill(cluster, clearings);
    cluster.kill(cluster.ownerOf(`${GROUP_PREFIX}work`));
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

test('the cleared backlog of a deferred channel is not a gap', (t) => {
  const cluster = new PatternCluster(3, SHORT);
  cluster.putGroup('job:*', LEASE_MS);
  for (let i = 0; i < OPEN_TASKS_MAX + 100; i++) cluster.send(i, { channel: 'job:a' });
  const batch = cluster.next(1);
  cluster.send('other', { channel: 'job:other' });
  cluster.ack(cluster.next(1, 5_000));
  clearAndRefill(cluster);
  cluster.ack(batch);
  t.deepEqual(shown(cluster.next(100, 5_000).items), ['b', 'c', 'd']);
});
