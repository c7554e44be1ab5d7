/** Channels whose messages have expired take little memory, and readers cannot tell that they are packed. */
import test from 'ava';
import { PatternCluster, shown } from '../../features/patterns/cluster.js';

const OPTIONS = {
  history: { messages: 10, bytes: 10_000, ageMs: 2_000 },
  idTtlMs: 2_000,
  emptyChannelTtlMs: 60_000,
};

/** `room` has had two messages, and is packed on all nodes. */
function withIdleRoom(nodes: number) {
  const cluster = new PatternCluster(nodes, OPTIONS);
  const { position: ofPattern } = cluster.read('r*', 'now');
  const [first, last] = ['one', 'two'].map((text) => (cluster.send(text) as { position: string }).position);
  const stores = cluster.live.map(({ core }) => core.channels.store);
  cluster.run(100);
  cluster.runUntil(() => stores.every(({ channelCount }) => channelCount === 0), 10_000);
  return { cluster, store: stores[0]!, first: first!, last: last!, ofPattern };
}

test('an idle channel takes under 150 bytes, also after it was read, and nothing once it is forgotten', (t) => {
  const { cluster, store, last } = withIdleRoom(1);
  const { bytes } = store;
  t.true(bytes > 0 && bytes < 150);
  cluster.page(cluster.live[0]!, last);
  cluster.run(2_000);
  t.like(store.sizes, { channels: 1, bytes });
  cluster.run(8 * OPTIONS.emptyChannelTtlMs);
  t.like(store.sizes, { channels: 0, bytes: 0 });
});

const CHANGES: Record<string, (cluster: PatternCluster) => void> = {
  'at the same owner': () => undefined,
  'at the next owner': (cluster) => {
    const { owner } = cluster.live[0]!.core.locate('room');
    cluster.kill(cluster.live.find(({ core }) => core.id === owner.id)!);
    cluster.runUntil(() => cluster.agreed(2), 20_000);
  },
  'after a restore': (cluster) => {
    const backup = cluster.backupOf(cluster.live[0]!);
    for (const node of cluster.live) cluster.kill(node);
    cluster.add(backup);
  },
};
for (const [when, change] of Object.entries(CHANGES)) {
  test(`only readers that have missed a message of an idle channel get a gap, ${when}`, (t) => {
    const { cluster, first, last } = withIdleRoom(3);
    change(cluster);
    t.truthy(cluster.page(cluster.live[0]!, first).gap);
    cluster.run(5_000);
    cluster.send('three');
    const { gap, entries } = cluster.page(cluster.live[0]!, last);
    t.falsy(gap);
    t.like(entries, [{ data: '"three"' }]);
  });
}

test('the reader of a pattern gets the gap of an idle channel', (t) => {
  const { cluster, ofPattern } = withIdleRoom(1);
  const { items } = cluster.readAll('ro*', ofPattern);
  t.deepEqual([shown(items), items[0]!.gap], [['gap in room'], 'age']);
});

for (const how of ['starts from its files', 'joins']) {
  test(`idle channels push no messages out of a node that ${how}`, (t) => {
    const history = { ...OPTIONS.history, ageMs: 20_000 };
    const options = { ...OPTIONS, history, emptyChannelTtlMs: 3_600_000, historyBytesPerNode: 100_000 };
    const cluster = new PatternCluster(1, options);
    const first = cluster.live[0]!;
    for (let i = 1; i <= 400; i++) {
      cluster.send(i, { channel: `room${i}` });
      if (i % 50 === 0) cluster.run(23_000);
    }
    cluster.send('kept');
    const records = how === 'joins' ? undefined : cluster.backupOf(first);
    if (records !== undefined) cluster.kill(first);
    t.like(cluster.add(records).core.channels.store.sizes, { channels: 401, entries: 1 });
  });
}
