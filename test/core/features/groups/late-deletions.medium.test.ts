/** A deletion that arrives late comes after newer jobs in the group's order, but applies only to the older ones. */
import test from 'ava';
import { GroupLedger } from '../../../../lib/core/features/groups/ledger.js';
import { GROUP_PREFIX } from '../../../../lib/core/features/groups/names.js';
import { RecordsWriter } from '../../../../lib/core/features/groups/open-records.js';
import { RANKS } from '../../../../lib/core/features/patterns/items.js';
import { gapItem } from '../../../../lib/wire/peer/pattern-items.js';
import { parsePlace } from '../../../../lib/wire/position/pattern-position.js';
import { PatternCluster, shown } from '../patterns/cluster.js';

/** A worker has the channel's first job, and `old` waits behind it. The channel's owner is then cut off with a deletion. */
function cutOffWithDeletion(id: string | null) {
  const cluster = new PatternCluster(3);
  cluster.putGroup('job:*', 300_000);
  const node = cluster.ownerOf(`${GROUP_PREFIX}work`);
  const channel = [...'abcdefgh'].map((name) => `job:${name}`).find((name) => cluster.ownerOf(name) !== node)!;
  const owner = cluster.ownerOf(channel);
  const send = (job: string) => cluster.send(job, { channel, explicitId: job }, node);
  send('first');
  send('old');
  const first = cluster.next(1, 0, node);
  cluster.isolate(owner);
  cluster.send(id, { channel, kind: 'deletion' }, owner);
  cluster.run(8_000);
  return { cluster, node, channel, first, send };
}

for (const [what, id, left] of [
  ['clearing', null, ['new']],
  ["deletion of a newer job's id", 'new', ['old', 'new']],
  ["deletion of an older job's id", 'old', ['new']],
] as const) {
  for (const state of ['waiting', 'leased']) {
    test(`after a late ${what}, workers get the ${state} jobs that are still in the channel`, (t) => {
      const { cluster, node, channel, first, send } = cutOffWithDeletion(id);
      send('new');
      if (state === 'leased') cluster.ack(first, {}, node);
      const during = cluster.next(100, 0, node);
      t.deepEqual(shown(during.items), state === 'leased' ? ['old', 'new'] : []);

      cluster.rejoin();
      t.deepEqual(shown(cluster.next(100, 0, node).items), []);
      if (state === 'leased') cluster.ack(during, { done: [] }, node);
      else cluster.ack(first, {}, node);

      t.deepEqual(shown(cluster.readAll('job:*', 'start', node).items).slice(-2), [id, 'new']);
      t.deepEqual(shown(cluster.next(100, 0, node).items), [...left, `gap in ${channel}`]);
    });
  }
}

test('a late clearing drops a gap for older jobs, but not one for newer jobs', (t) => {
  const cluster = new PatternCluster(1);
  const { position } = cluster.read('job:*', 'now');
  cluster.run(1_000);
  cluster.send(null, { channel: 'job:a', kind: 'deletion' });
  const clearing = cluster.readAll('job:*', position).items[0]!;
  const late = { ...clearing, stamp: clearing.stamp + 2, rank: clearing.rank + RANKS.late };
  const saved = { upTo: parsePlace(position), open: new RecordsWriter(16).take(), leases: [], setAside: 0 };
  for (const reason of ['size', 'age'] as const)
    for (const offset of [-1, 1]) {
      const ledger = new GroupLedger(saved, { leaseMs: 30_000 }, 'dead');
      ledger.add([gapItem(clearing.stamp + offset, clearing.rank + RANKS.notStored, 'job:a', reason), late], late);
      t.is(ledger.isEmpty, offset < 0);
    }
});
