/** A channel with more messages than a ledger holds. */
import test from 'ava';
import type { WorkBatch } from '../../../../lib/core/features/groups/calls.js';
import { GROUP_PREFIX } from '../../../../lib/core/features/groups/names.js';
import { SeededRandom } from '../../../sim/world-random.js';
import { PatternCluster, shown } from '../patterns/cluster.js';

const DEPTH = 5_000;

/** The messages are the numbers below `DEPTH`, which go to `channels` channels in turn. */
function withBacklog(channels: number): PatternCluster {
  const cluster = new PatternCluster(3);
  cluster.putGroup('order:*');
  for (let n = 0; n < DEPTH; n++) cluster.send(n, { channel: `order:${n % channels}`, explicitId: `m${n}` });
  return cluster;
}

test('another channel gets its turn, even with a single slow worker', (t) => {
  const cluster = withBacklog(1);
  cluster.send('other', { channel: 'order:other' });
  const got: unknown[] = [];
  while (got.length < 5) {
    const batch = cluster.next(1);
    got.push(...shown(batch.items));
    cluster.run(1_000);
    cluster.ack(batch);
  }
  t.true(got.includes('other'));
  t.is(cluster.status().lag, DEPTH - 4);
});

for (const seed of [1, 3]) {
  test(`every message comes once and in order, through deletions and a change of owner (seed ${seed})`, (t) => {
    const [cluster, random, channels] = [withBacklog(seed), new SeededRandom(seed), seed];
    const open = new Set(Array(DEPTH).keys());
    const last = new Map<string, number>();
    for (let step = 0; open.size > 0 && step < 1_000; step++) {
      const channel = `order:${step % (channels + 1)}`;
      cluster.send(DEPTH + step, { channel });
      open.add(DEPTH + step);
      if (step < 20 && open.delete(DEPTH - 1 - 100 * step)) {
        const n = DEPTH - 1 - 100 * step;
        cluster.send(`m${n}`, { channel: `order:${n % channels}`, kind: 'deletion' });
      }
      cluster.run(1_100);
      const batch = cluster.next(1 + Math.floor(300 * random.next()));
      if (step === 10) cluster.kill(cluster.ownerOf(`${GROUP_PREFIX}work`));
      const done = batch.items.slice(0, random.next() < 0.2 ? 5 : undefined);
      for (const [i, n] of (shown(done) as number[]).entries()) {
        if (!open.delete(n) || n < (last.get(done[i]!.channel) ?? 0)) t.fail(`${n} came out of turn in step ${step}`);
        last.set(done[i]!.channel, n);
      }
      cluster.ack(batch, { done: [...done.keys()] });
      if (step === 15) t.true(last.has(`order:${channels}`), 'the shallow channel is served');
    }
    t.deepEqual([open.size, cluster.status().lag], [0, 0]);
  });
}

test('a worker gets its answer while the gap of a deep channel lies beyond a full ledger, and the gap later', (t) => {
  const cluster = withBacklog(1);
  for (let n = 0; n < 2 * DEPTH; n++) cluster.publish(cluster.live[0]!, `order:${1 + (n % 100)}`, n);
  cluster.run(1_000);
  cluster.send('last', { channel: 'order:0' });
  const takeAll = (): WorkBatch[] => {
    const batch = cluster.next(1_000, 1_000);
    return batch.items.length === 0 ? [] : [batch, ...takeAll()];
  };
  const ofDeep = cluster.next(100);
  let batches = takeAll();
  const { store } = cluster.ownerOf('order:0').core.channels;
  const channel = store.channel('order:0')!;
  while (channel.length > 0) store.removeFirst(channel, 'size', cluster.now);
  cluster.ack(ofDeep);
  t.deepEqual(takeAll(), []);
  const got = new Set<unknown>();
  for (; batches.length > 0; batches = takeAll()) {
    for (const data of shown(batches.flatMap(({ items }) => items))) got.add(data);
    for (const batch of batches) cluster.ack(batch);
  }
  t.deepEqual([got.has('gap in order:0'), got.size], [true, 2 * DEPTH + 1]);
});
