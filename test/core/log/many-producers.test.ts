/** A channel can remember more producers than fit into one part of a push or of the journal. */
import test from 'ava';
import { LIMITS } from '../../../lib/base/limits.js';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { copyStore } from '../../../lib/core/log/replication/slot-copy.js';
import { TestCluster, type TestNode } from '../cluster.js';

/** With the longest names, these take more than 1 MiB. */
const PRODUCERS = 4_500;
const OPTIONS = { channels: { history: { ...CHANNELS_DEFAULTS.history, messages: 10 } } };

function clusterWithProducers(): TestCluster {
  const cluster = new TestCluster();
  cluster.startAll(1, OPTIONS);
  const user = 'u'.repeat(LIMITS.userBytesMax);
  for (let i = 0; i < PRODUCERS; i++) {
    const fields = { user, publisher: String(i).padStart(32, 'p'), seq: 1 };
    const publish = cluster.publish(cluster.nodes[0]!, 'room', i, '', undefined, fields);
    if (i % 100 === 99) cluster.runUntil(() => publish.result?.ok === true, 5_000);
  }
  cluster.run(1_000);
  return cluster;
}

const producersOf = ({ core }: TestNode): number => core.channels.store.deduplicator.producers;

test('a joining node learns all producers of a channel', (t) => {
  const cluster = clusterWithProducers();
  const joined = cluster.start({ ...OPTIONS, seeds: [0] });
  cluster.runUntil(() => cluster.agreed(2) && producersOf(joined) > 0, 20_000);
  t.is(producersOf(joined), PRODUCERS);
});

test('a snapshot has all producers of a channel', (t) => {
  const { store } = clusterWithProducers().nodes[0]!.core.channels;
  const records = Array.from(copyStore(store), (record) => Buffer.from(record));
  t.is(producersOf(new TestCluster().start({ ...OPTIONS, records })), PRODUCERS);
});
