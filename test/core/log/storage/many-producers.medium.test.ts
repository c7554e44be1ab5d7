/** A channel can remember more producers than fit into one part of a push or of the journal, or into one frame. */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { CHANNELS_DEFAULTS } from '../../../../lib/core/log/options.js';
import { copyStore } from '../../../../lib/core/log/replication/slot-copy.js';
import { TestCluster, type TestNode } from '../../cluster.js';

// exceeding the real limit would take 72,000 producers
Object.assign(LIMITS, { peerFrameBytesMax: 2 * 1024 * 1024 });

/** With the longest names, these take more than 2 MiB. */
const PRODUCERS = 9_500;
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
  const publish = cluster.publish(joined, 'room', 'next');
  cluster.runUntil(() => publish.result?.ok === true, 5_000);
  t.like(publish.result, { copies: 2 });
});

test('a snapshot has all producers of a channel, in records of limited size', (t) => {
  const { store } = clusterWithProducers().nodes[0]!.core.channels;
  const records = Array.from(copyStore(store), (record) => Buffer.from(record));
  t.true(records.every(({ length }) => length <= LIMITS.peerFrameBytesMax));
  t.is(producersOf(new TestCluster().start({ ...OPTIONS, records })), PRODUCERS);
});
