/** What readers and operators see of a node whose memory for history is full. */
import test from 'ava';
import * as fc from 'fast-check';
import { EvictedNames } from '../../../../lib/core/runtime/memory/evicted-names.js';
import { formatPosition } from '../../../../lib/wire/position/position.js';
import { TestCluster } from '../../cluster.js';
import { historyOf, publishMany } from '../work-meter.js';

const MEMORY = 256 * 1024;
const OPTIONS = { channels: { historyBytesPerNode: MEMORY }, slots: 16 };

/** A node that has forgotten the channel `answer`, whose first message a reader has. */
function withEvictedChannel() {
  const cluster = new TestCluster();
  cluster.startAll(1, OPTIONS);
  const [position] = publishMany(cluster, 3, () => 'answer');
  publishMany(cluster, 800, (i) => `job:${i}`);
  return { cluster, node: cluster.nodes[0]!, position: position! };
}

test('an evicted channel has a gap however it is read, also after new messages', (t) => {
  const { cluster, node, position } = withEvictedChannel();
  t.is(node.core.channels.store.channel('answer'), undefined);
  for (const state of ['forgotten', 'goes on']) {
    for (const after of ['start', '', 'last-10', '1~', position]) {
      const read = historyOf(cluster, node, 'answer', after);
      t.true(read.gap, `${state}, after "${after}"`);
      if (after !== '') t.false(historyOf(cluster, node, 'answer', formatPosition(read.position)).gap, 'only once');
    }
    publishMany(cluster, 1, () => 'answer', { from: 3 });
  }
});

test('a subscriber from the start of an evicted channel gets one gap, and then new messages', (t) => {
  const { cluster, node } = withEvictedChannel();
  const { sink, session } = cluster.connect(node, 'ann');
  session.onMessage({ type: 'subscribe', channel: 'answer', after: 'start' }, cluster.now);
  cluster.run(100);
  publishMany(cluster, 1, () => 'answer', { from: 3 });
  cluster.run(100);
  t.deepEqual([sink.ofType('gap').length, sink.entries.map(({ id }) => id)], [1, ['m3']]);
});

test('the gap outlives the node: on one that joined later, and after a backup', (t) => {
  const { cluster, node } = withEvictedChannel();
  const records = Array.from(node.core.channels.backup(), (record) => Buffer.from(record));
  const larger = { ...OPTIONS, channels: { historyBytesPerNode: 8 * MEMORY } };
  const joiner = cluster.start({ ...larger, seeds: [0] });
  cluster.runUntil(() => cluster.agreed(2), 20_000);
  node.core.drain(cluster.now);
  cluster.runUntil(() => node.core.state === 'left', 20_000);
  const restored = cluster.start({ ...larger, records });
  for (const successor of [joiner, restored]) {
    const read = historyOf(cluster, successor, 'answer', 'start');
    t.true(read.gap);
    t.false(historyOf(cluster, successor, 'answer', formatPosition(read.position)).gap);
  }
});

test('on a full node, new channels and those that lost nothing have no gap', (t) => {
  const { cluster, node } = withEvictedChannel();
  publishMany(cluster, 1, () => 'new');
  for (const channel of ['new', 'never-used', 'job:799'])
    for (const after of ['start', '', 'last-10']) t.false(historyOf(cluster, node, channel, after).gap, channel);
});

test('the metric and the cluster report the measure by which the node evicts', (t) => {
  const { node } = withEvictedChannel();
  const { bytes } = node.core.channels.stats();
  t.true(bytes <= MEMORY && bytes > 0.99 * MEMORY, `${bytes} bytes`);
  t.is(node.core.cluster().historyBytes, bytes);
});

test('a user who fills the memory loses messages before others do', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1, OPTIONS);
  publishMany(cluster, 500, () => 'quiet');
  publishMany(cluster, 2_000, (i) => `flood:${i % 10}`, { user: 'mallory', data: '.'.repeat(500) });
  const { store } = cluster.nodes[0]!.core.channels;
  t.true(store.sizes.removed > 1_000);
  t.is(store.channel('quiet')!.messages, 500);
});

test('the space between entries stays below a quarter of the memory, however fast holes arise', (t) => {
  const memory = 8 * 2 ** 20;
  const cluster = new TestCluster();
  const history = { messages: 200, bytes: 1e9, ageMs: 3_600_000 };
  cluster.startAll(1, { slots: 16, channels: { historyBytesPerNode: memory, history } });
  const node = cluster.nodes[0]!;
  publishMany(cluster, 5_000, (i) => (i % 10 === 0 ? `kept:${i % 50}` : 'busy'), { data: '.'.repeat(4_000) });
  const { wastedBytes } = node.core.channels.store.entries;
  t.true(wastedBytes < memory / 4 + 400_000, `${wastedBytes} bytes`);
  const ids = Array.from({ length: 100 }, (_, i) => `m${i * 50}`);
  t.deepEqual(
    historyOf(cluster, node, 'kept:0', 'start', 100).entries.map(({ id }) => id),
    ids,
  );
});

test('evicted names reach a node with any amount of memory, and are kept for one whole period', async (t) => {
  const bytes = fc.integer({ min: 1, max: 100_000 });
  await fc.assert(
    fc.property(fc.array(fc.string(), { minLength: 1 }), bytes, bytes, (names, senderBytes, receiverBytes) => {
      const [sender, receiver] = [new EvictedNames(senderBytes, 16), new EvictedNames(receiverBytes, 16)];
      for (const name of names) sender.add(3, name);
      receiver.setPeriod(1);
      receiver.merge(3, sender.partOf(3)!);
      receiver.setPeriod(2);
      t.true(names.every((name) => receiver.has(3, name) && !receiver.has(4, name)));
      receiver.setPeriod(3);
      t.is(receiver.partOf(3), undefined);
    }),
    { seed: 1, numRuns: 30 },
  );
});
