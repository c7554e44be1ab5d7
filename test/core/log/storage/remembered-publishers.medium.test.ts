/** How long nodes remember the numbers of a publisher. */
import test from 'ava';
import { TestCluster } from '../../cluster.js';

test('a publisher is not forgotten while too few nodes are up for it to finish', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { channels: { publisherTtlMs: 60_000 } });
  const [lone, ...others] = cluster.nodes;
  const message = { channel: 'room', user: '', explicitId: '', publisher: 'publisher', seq: 1, data: '1' };
  lone!.core.publish({ ...message, firstTriedAt: cluster.now, done: ({ ok }) => t.true(ok) }, cluster.now);
  cluster.run(1_000);
  for (const other of others) cluster.cut(lone!, other);
  cluster.run(120_000);
  const remembered = (): number[] => cluster.nodes.map(({ core }) => core.channels.stats().producers);
  t.deepEqual(remembered(), [1, 0, 0]);
  cluster.heal();
  cluster.runUntil(() => cluster.agreed(3), 120_000);
  cluster.run(65_000);
  t.deepEqual(remembered(), [0, 0, 0]);
});
