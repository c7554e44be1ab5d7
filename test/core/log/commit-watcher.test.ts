/** The event `unreached` relies on some node's watcher getting each stored message. */
import test from 'ava';
import { TestCluster, type TestNode } from '../cluster.js';

const FAULTS: Record<string, (cluster: TestCluster, node: TestNode) => void> = {
  'is cut off': (cluster, node) => {
    cluster.dropsFramesSilently = true;
    for (const other of cluster.nodes) cluster.cut(node, other);
  },
  'gives slots to a new node': (cluster) => void cluster.start({ seeds: [0] }),
};

for (const [fault, cause] of Object.entries(FAULTS)) {
  test(`each acknowledged message is watched, even if its owner ${fault} before the commit`, (t) => {
    const cluster = new TestCluster();
    const watched = new Set<string>();
    cluster.commits = { watches: () => true, onCommitted: ({ id }) => void watched.add(id) };
    cluster.startAll(3);
    cluster.jitterMs = 20;
    const publishes = Array.from({ length: 1_000 }, (_, i) => {
      if (i === 200) cause(cluster, cluster.nodes[0]!);
      cluster.run(1);
      return cluster.publish(cluster.nodes[1]!, `@user${i}`, i);
    });
    cluster.run(10_000);
    t.deepEqual(
      publishes.filter(({ result }) => !result?.ok || !watched.has(result.id)),
      [],
    );
  });
}
