/** In a cluster of two, each node goes on alone when the other falls silent. Readers need a gap only if both have done so. */
import test from 'ava';
import type { TestNode } from '../../cluster.js';
import { follow, PatternCluster, shown } from './cluster.js';

const GAP_OF_ALL = 'gap in ';
const CHANNELS = Array.from({ length: 8 }, (_, i) => `order:${i}`);

function publishToAll(cluster: PatternCluster, node: TestNode, round: string): string[] {
  return CHANNELS.map((channel) => {
    cluster.publish(node, channel, `${round} ${channel}`);
    return `${round} ${channel}`;
  });
}

for (const stallMs of [4_000, 8_000, 40_000]) {
  test(`nodes that stall in turn for ${stallMs} ms while the other publishes give patterns and groups no gap`, (t) => {
    const cluster = new PatternCluster(2);
    cluster.putGroup('order:*');
    const { position } = cluster.read('order:*', 'now');
    const all: string[] = [];
    for (const stalled of cluster.live) {
      const running = cluster.live.find((node) => node !== stalled)!;
      const reader = follow(cluster, running);
      const sent = publishToAll(cluster, running, `during stall ${stalled.index}`);
      cluster.stall([stalled], stallMs);
      t.is(running.core.channels.copies.failedMembers.length, 1);
      sent.push(...publishToAll(cluster, running, `after stall ${stalled.index}`));
      cluster.rejoin();
      t.deepEqual(reader.got.toSorted(), sent.toSorted());
      all.push(...sent);
    }
    for (const node of cluster.live)
      t.deepEqual(shown(cluster.readAll('order:*', position, node).items).sort(), all.toSorted());
    t.deepEqual(shown(cluster.next().items).sort(), all.toSorted());
  });
}

test('a node that has served alone causes a gap on its return, but not after its next stall', (t) => {
  const cluster = new PatternCluster(2);
  const [here, there] = cluster.live as [TestNode, TestNode];
  const reader = follow(cluster, here);
  cluster.isolate(there);
  cluster.run(10_000);
  cluster.send('alone', { channel: 'order:1' }, there);
  cluster.rejoin();
  t.deepEqual(reader.got.splice(0).sort(), ['alone', GAP_OF_ALL]);
  cluster.stall([there], 8_000);
  cluster.rejoin();
  t.deepEqual([...reader.got, ...reader.errors], []);
});
