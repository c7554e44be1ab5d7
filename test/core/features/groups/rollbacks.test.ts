/** The cluster loses the write that recorded a lease, while the worker still runs the job. */
import test from 'ava';
import { GROUP_PREFIX } from '../../../../lib/core/features/groups/names.js';
import { importOf } from '../../../sim/memory-journal.js';
import { PatternCluster } from '../patterns/cluster.js';

function afterRollback(cause: 'a restore' | 'a power failure') {
  const cluster = new PatternCluster(3, {}, { hasDisks: true });
  cluster.putGroup('order:*');
  cluster.send('a1', { channel: 'order:a' });
  cluster.send('b1', { channel: 'order:b' });
  cluster.next(1);
  cluster.run(500);
  const files = cluster.nodes.map((node) =>
    cause === 'a restore' ? importOf(cluster.backupOf(node)) : structuredClone(cluster.filesOf(node)),
  );
  const { receipt } = cluster.next(1);
  for (const node of cluster.live) cluster.kill(node);
  cluster.run(1_000);
  for (const node of [...cluster.nodes]) cluster.restart(node, files[node.index]);
  cluster.runUntil(() => cluster.agreed(3), 60_000);
  cluster.run(500);
  const owner = cluster.ownerOf(`${GROUP_PREFIX}work`);
  const renew = () =>
    cluster.call((core, answer, now) => core.renewLease('work', { receipt, keep: [0] }, answer, now), owner);
  return { cluster, owner, receipt, renew };
}

for (const cause of ['a restore', 'a power failure'] as const) {
  test(`after ${cause}, a worker learns that its lease is lost although the group cannot read yet`, (t) => {
    const { cluster, owner, receipt } = afterRollback(cause);
    const answers: unknown[] = [];
    owner.core.renewLease(
      'work',
      { receipt, keep: [0] },
      (result) => answers.push(result.ok || result.error.code),
      cluster.now,
    );
    cluster.stall([cluster.live.find((node) => node !== owner)!], 1_200);
    t.deepEqual(answers, ['lease-lost']);
  });

  test(`after ${cause}, a worker has time to retry its renewal before another worker gets its channel`, (t) => {
    const { cluster, owner, renew } = afterRollback(cause);
    const channels: string[] = [];
    owner.core.nextBatch(
      'work',
      100,
      0,
      (batch) => {
        if (batch.ok) channels.push(...batch.value.items.map(({ channel }) => channel));
      },
      cluster.now,
    );
    cluster.run(1_200);
    t.throws(renew, { code: 'lease-lost' });
    t.is(channels.length, 0);
    cluster.runUntil(() => channels.includes('order:b'), 1_000);
  });
}
