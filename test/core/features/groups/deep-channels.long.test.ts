/** A channel with thousands of waiting jobs. */
import test from 'ava';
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
      if (step === 10) cluster.kill(cluster.ownerOf('order:0'));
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
