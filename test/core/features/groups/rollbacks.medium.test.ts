/** All nodes restart while a group has unfinished jobs. */
import test from 'ava';
import type { WorkBatch } from '../../../../lib/core/features/groups/fetch.js';
import { importOf } from '../../../sim/memory-journal.js';
import { PatternCluster, shown } from '../patterns/cluster.js';

const LEASE_MS = 8_000;

type Cause = 'a restore' | 'a power failure';

/** Restarts all nodes without what `action` has written, and returns its result. */
function loseWritesOf<T>(cluster: PatternCluster, cause: Cause, action: () => T): T {
  cluster.run(500);
  const files = cluster.nodes.map((node) =>
    cause === 'a restore' ? importOf(cluster.backupOf(node)) : structuredClone(cluster.filesOf(node)),
  );
  const result = action();
  for (const node of cluster.live) cluster.kill(node);
  cluster.run(1_000);
  for (const node of [...cluster.nodes]) cluster.restart(node, files[node.index]);
  cluster.runUntil(() => cluster.agreed(3), 60_000);
  cluster.run(500);
  return result;
}

/** The cluster loses an acknowledgement, so it has a lease that no worker holds. */
function withRevivedLease(cause: Cause) {
  const cluster = new PatternCluster(3, {}, { hasDisks: true });
  cluster.putGroup('order:*');
  cluster.send('a1', { channel: 'order:a' });
  const batch = cluster.call<WorkBatch>((core, answer, now) =>
    core.nextBatch('work', 1, 0, answer, now, { leaseMs: LEASE_MS }),
  );
  loseWritesOf(cluster, cause, () => cluster.ack(batch));
  const getsJobWithin = (ms: number): boolean => {
    const endsAt = cluster.now + ms;
    const first = cluster.next(100, ms);
    if (shown(first.items).includes('a1')) return true;
    // after a restore, the first batch has only the gap
    cluster.ack(first);
    return shown(cluster.next(100, Math.max(0, Math.ceil(endsAt - cluster.now))).items).includes('a1');
  };
  return { cluster, receipt: batch.receipt, getsJobWithin };
}

/** The cluster loses the write that recorded a lease, while the worker still runs the job. */
function afterRollback(cause: Cause) {
  const cluster = new PatternCluster(3, {}, { hasDisks: true });
  cluster.putGroup('order:*');
  cluster.send('a1', { channel: 'order:a' });
  cluster.send('b1', { channel: 'order:b' });
  cluster.next(1);
  const { receipt } = loseWritesOf(cluster, cause, () => cluster.next(1));
  const owner = cluster.ownerOf('order:b');
  return { cluster, owner, receipt };
}

for (const cause of ['a restore', 'a power failure'] as const) {
  test(`after ${cause}, an old lease counts from the restart, even if the first worker calls later`, (t) => {
    const { cluster, getsJobWithin } = withRevivedLease(cause);
    cluster.run(4_000);
    t.false(getsJobWithin(3_000));
    t.true(getsJobWithin(2_000));
  });

  test(`after ${cause}, a lease that has been renewed since lasts through a failover`, (t) => {
    const { cluster, receipt, getsJobWithin } = withRevivedLease(cause);
    for (let i = 0; i < 2; i++) {
      cluster.run(3_000);
      cluster.call((core, answer, now) => core.renewLease('work', { receipt }, answer, now));
    }
    cluster.kill(cluster.ownerOf('order:a'));
    t.false(getsJobWithin(LEASE_MS - 100));
    t.true(getsJobWithin(LEASE_MS));
  });

  test(`after ${cause}, a worker learns that its lease is lost although another node stalls`, (t) => {
    const { cluster, owner, receipt } = afterRollback(cause);
    const answers: unknown[] = [];
    owner.core.renewLease('work', { receipt }, (result) => answers.push(result.ok || result.error.code), cluster.now);
    cluster.stall([cluster.live.find((node) => node !== owner)!], 1_200);
    t.deepEqual(answers, ['lease-lost']);
  });
}

/** The restart loses nothing. The jobs of `order:a` stay open, while the group finishes a job from after the restart. */
function pastRestart(jobs: number) {
  const cluster = new PatternCluster(3, {}, { hasDisks: true });
  cluster.putGroup('order:*', 60_000);
  cluster.run(500);
  for (let n = 0; n < jobs; n++) cluster.send(n, { channel: 'order:a', explicitId: `m${n}` });
  cluster.run(1_500);
  for (const node of cluster.live) cluster.kill(node);
  for (const node of [...cluster.nodes]) cluster.restart(node, cluster.filesOf(node));
  cluster.runUntil(() => cluster.agreed(3), 60_000);
  const held = cluster.next(1);
  cluster.send('later', { channel: 'order:b' });
  cluster.ack(cluster.next(1));
  cluster.ack(held, { done: [] });
  return cluster;
}

test("a job's next owner does not blame an earlier restart for a deleted job", (t) => {
  const cluster = pastRestart(2);
  const owner = cluster.ownerOf('order:a');
  cluster.send('m0', { channel: 'order:a', kind: 'deletion' });
  cluster.kill(owner);
  t.deepEqual(shown(cluster.next().items), [1]);
});

test('a deep channel gets no gap for an earlier restart', (t) => {
  const cluster = pastRestart(250);
  for (let n = 0; n < 4_000; n++) cluster.publish(cluster.live[0]!, 'order:a', 250 + n);
  cluster.run(1_000);
  cluster.kill(cluster.ownerOf('order:a'));
  const got: unknown[] = [];
  for (let i = 0; i < 6; i++) {
    const batch = cluster.next(50);
    got.push(...shown(batch.items));
    cluster.run(1_000);
    cluster.ack(batch);
  }
  t.deepEqual(got, [...Array(300).keys()]);
});
