/** How fast a joining node gets the history, and that it waits for all of it. */
import test from 'ava';
import { LIFECYCLE_TIMES } from '../../lib/core/lifecycle.js';
import { TestCluster } from './cluster.js';

const BYTES = 4_000_000;

/** Fills a cluster, and lets one more node join, which is to hold a copy of everything. */
function join(nodes: number, messageBytes: number, seconds: number) {
  const cluster = new TestCluster();
  const options = { slots: 4_096, channels: { copies: nodes + 1, fillBytesPerSecond: BYTES / seconds } };
  cluster.startAll(nodes, options);
  const messages = BYTES / messageBytes;
  for (let i = 0; i < messages; i++) {
    cluster.publish(cluster.nodes[0]!, `room${i}`, '.'.repeat(messageBytes));
    if (i % 100 === 0) cluster.run(10);
  }
  cluster.run(2_000);
  const startedAt = cluster.now;
  const { core } = cluster.start({ ...options, seeds: [0] });
  cluster.runUntil(() => core.placement.listsAsLive(core.id), 10_000 * seconds);
  return { missing: messages - core.channels.store.sizes.entries, seconds: (cluster.now - startedAt) / 1_000 };
}

for (const nodes of [1, 3]) {
  for (const messageBytes of [2_000, 50_000]) {
    test(`a cluster of ${nodes} sends messages of ${messageBytes} bytes at the fill rate`, (t) => {
      const { missing, seconds } = join(nodes, messageBytes, 10);
      t.is(missing, 0);
      t.true(seconds > 9 && seconds < 20, `${seconds} s`);
    });
  }
}

test('a node waits for all of its history, even if that takes much longer than it waits without progress', (t) => {
  for (const messageBytes of [2_000, 20_000])
    t.is(join(2, messageBytes, (10 * LIFECYCLE_TIMES.prepareMs) / 1_000).missing, 0);
});

test('it also waits for the values of keys whose messages have left the history', (t) => {
  const cluster = new TestCluster();
  const keys = 1_000;
  const history = { messages: 1, bytes: BYTES, ageMs: 3_600_000 };
  const seconds = (10 * LIFECYCLE_TIMES.prepareMs) / 1_000;
  const options = { slots: 4_096, channels: { copies: 3, history, fillBytesPerSecond: BYTES / seconds } };
  cluster.startAll(2, options);
  for (let i = 0; i < keys; i++) {
    cluster.publish(cluster.nodes[0]!, 'room', '.'.repeat(BYTES / keys), undefined, undefined, { key: `key${i}` });
    if (i % 100 === 0) cluster.run(10);
  }
  cluster.run(2_000);
  const { core } = cluster.start({ ...options, seeds: [0] });
  cluster.runUntil(() => core.placement.listsAsLive(core.id), 10_000 * seconds);
  t.is(core.channels.store.keys.count, keys);
});
