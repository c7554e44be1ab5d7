/** A deletion that arrives late applies only to the jobs that are older than it. */
import test from 'ava';
import { PatternCluster, shown } from '../patterns/cluster.js';

/** A worker has the channel's first job, and `old` waits behind it. The channel's owner is then cut off with a deletion. */
function cutOffWithDeletion(id: string | null) {
  const cluster = new PatternCluster(3);
  cluster.putGroup('job:*', 300_000);
  const node = cluster.live[0]!;
  const channel = [...'abcdefgh'].map((name) => `job:${name}`).find((name) => cluster.ownerOf(name) !== node)!;
  const owner = cluster.ownerOf(channel);
  const send = (job: string) => cluster.send(job, { channel, explicitId: job }, node);
  send('first');
  send('old');
  const first = cluster.next(1, 0, node);
  cluster.isolate(owner);
  cluster.send(id, { channel, kind: 'deletion' }, owner);
  cluster.run(8_000);
  return { cluster, node, first, send };
}

for (const [what, id, left] of [
  ['clearing', null, ['new']],
  ["deletion of a newer job's id", 'new', ['old', 'new']],
  ["deletion of an older job's id", 'old', ['new']],
] as const) {
  for (const state of ['waiting', 'leased']) {
    test(`after a late ${what}, workers get the ${state} jobs that are still in the channel`, (t) => {
      const { cluster, node, first, send } = cutOffWithDeletion(id);
      send('new');
      if (state === 'leased') cluster.ack(first, {}, node);
      const during = cluster.next(100, 0, node);
      t.deepEqual(shown(during.items), state === 'leased' ? ['old', 'new'] : []);

      cluster.rejoin();
      t.deepEqual(shown(cluster.next(100, 0, node).items), []);
      if (state === 'leased') cluster.ack(during, { done: [] }, node);
      else cluster.ack(first, {}, node);

      t.deepEqual(shown(cluster.readAll('job:*', 'start', node).items).slice(-2), [id, 'new']);
      t.deepEqual(shown(cluster.next(100, 0, node).items), [...left]);
    });
  }
}
