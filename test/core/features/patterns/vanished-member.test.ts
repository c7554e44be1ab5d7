/** A machine that has vanished stays a member, and may be behind a partition. A later stall is still a single fault. */
import test from 'ava';
import type { TestNode } from '../../cluster.js';
import { follow, PatternCluster } from './cluster.js';

function withFourNodes() {
  const cluster = new PatternCluster(4);
  // the first node is the seed, which the others keep dialling
  const [gone, stalled, , here] = cluster.live as [TestNode, TestNode, TestNode, TestNode];
  return { cluster, here, stalled, gone, reader: follow(cluster, here) };
}

test('a stall gives patterns no gap after an earlier failure has been repaired', (t) => {
  const { cluster, here, stalled, gone, reader } = withFourNodes();
  cluster.vanish(gone);
  cluster.run(30_000);
  const sent = Array.from({ length: 8 }, (_, i) => `order:${i}`);
  for (const channel of sent) cluster.publish(here, channel, channel);
  cluster.stall([stalled], 12_000);
  t.is(here.core.channels.copies.failedMembers.length, 2);
  cluster.run(10_000);
  t.is(here.core.channels.copies.failedMembers.length, 1);
  t.deepEqual(reader.got.toSorted(), sent);
});

test('a node that has served together with the earlier failed one causes a gap on its return', (t) => {
  const { cluster, here, stalled: moved, gone, reader } = withFourNodes();
  cluster.isolate(gone);
  cluster.run(30_000);
  cluster.heal();
  cluster.isolate(moved, gone);
  cluster.run(40_000);
  t.true(cluster.send('apart', { channel: 'order:1' }, moved).ok);
  t.deepEqual(reader.got, []);

  cluster.vanish(gone);
  cluster.dropsFramesSilently = false;
  cluster.heal();
  cluster.runUntil(() => here.core.channels.copies.failedMembers.length === 1, 60_000);
  cluster.run(10_000);
  t.true(reader.got.includes('gap in '));
});
