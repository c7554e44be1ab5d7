/** A node stops while a worker waits there. The worker sends no call id, so it cannot ask for a lost batch again. */
import test from 'ava';
import type { WorkBatch } from '../../../../lib/core/features/groups/fetch.js';
import type { ResultCallback } from '../../../../lib/core/runtime/result.js';
import { PatternCluster, shown } from '../patterns/cluster.js';

function withWaitingWorker(role: 'owner' | 'relay') {
  const cluster = new PatternCluster(3);
  cluster.putGroup('order:*', 30_000);
  const owner = cluster.ownerOf('order:a');
  const [relay, publisher] = cluster.live.filter((node) => node !== owner);
  const node = role === 'owner' ? owner : relay!;
  const got: unknown[] = [];
  const onBatch: ResultCallback<WorkBatch> = (batch) => void (batch.ok && got.push(...shown(batch.value.items)));
  const withdraw = node.core.nextBatch('work', 100, 10_000, onBatch, cluster.now);
  cluster.run(200);
  return { cluster, node, got, withdraw, publish: () => cluster.publish(publisher!, 'order:a', 'a1') };
}

for (const role of ['owner', 'relay'] as const) {
  test(`a job that comes just before the ${role} drains over slow links does not stay leased`, (t) => {
    for (const earlyMs of [0, 250, 500]) {
      const { cluster, node, got, withdraw, publish } = withWaitingWorker(role);
      cluster.delayMs = 120;
      publish();
      cluster.run(earlyMs);
      withdraw();
      node.core.drain(cluster.now);
      cluster.runUntil(() => node.core.state === 'left', 9_000);
      cluster.kill(node);
      cluster.delayMs = 1;
      t.deepEqual([...got, ...shown(cluster.next(100, 3_000).items)], ['a1'], `${earlyMs} ms before`);
    }
  });

  test(`a call that was withdrawn does not delay the drain of the ${role}`, (t) => {
    const { cluster, node, withdraw } = withWaitingWorker(role);
    withdraw();
    node.core.drain(cluster.now);
    cluster.run(1_000);
    t.is(node.core.state, 'left');
  });

  test(`a batch that is lost when the ${role} is killed comes again after its lease`, (t) => {
    const { cluster, node, publish } = withWaitingWorker(role);
    publish();
    cluster.run(100);
    cluster.kill(node);
    cluster.send('a2', { channel: 'order:a' });
    t.deepEqual(cluster.next(100, 25_000).items, []);
    t.deepEqual(shown(cluster.next(100, 6_000).items), ['a1', 'a2']);
  });
}
