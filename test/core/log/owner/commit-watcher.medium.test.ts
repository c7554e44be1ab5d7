/** The event `unreached` relies on some node's watcher getting each stored message. */
import test from 'ava';
import { TestCluster, type TestNode } from '../../cluster.js';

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

const STOPS: typeof FAULTS = {
  crashes: (cluster, node) => cluster.kill(node),
  'falls silent': FAULTS['is cut off']!,
  'crashes and restarts': (cluster, node) => {
    cluster.kill(node);
    cluster.run(300);
    cluster.start({ seeds: [0] }, node.index);
  },
  drains: (cluster, node) => node.core.drain(cluster.now),
};

for (const [stops, stop] of Object.entries(STOPS)) {
  const isPlanned = stops === 'drains';
  test(`if an owner ${stops}, ${isPlanned ? 'no' : 'only its last'} messages are watched again`, (t) => {
    const cluster = new TestCluster();
    const watched: string[] = [];
    cluster.commits = {
      watches: () => true,
      onCommitted: ({ channel, data }) => void watched.push(`${channel} ${data}`),
    };
    cluster.startAll(3);
    const owner = cluster.nodes[2]!;
    const channels = Array.from({ length: 30 }, (_, i) => `@user${i}`);
    const owned = channels.filter((channel) => owner.core.locate(channel).owner.id === owner.core.id);
    for (const data of [1, 2, 3]) {
      for (const channel of channels) cluster.publish(cluster.nodes[0]!, channel, data);
      cluster.run(4_000);
    }
    watched.length = 0;
    stop(cluster, owner);
    cluster.run(20_000);
    const last = owned.flatMap((channel) => [`${channel} 2`, `${channel} 3`]);
    t.not(owned.length, 0);
    t.deepEqual(watched.sort(), isPlanned ? [] : last.sort());
  });
}
