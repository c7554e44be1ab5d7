/** A node that is cut off while it joins is in no table on this side, but finishes its join on the other side. */
import test from 'ava';
import type { TestNode } from './cluster.js';
import { codeOf, KeyedCluster } from './log/keyed-cluster.js';

/** The other side has one of the `members` and the joiner. `here` is the owner from before the split. */
function splitDuringJoin(members: number, hasCrashed: boolean) {
  const cluster = new KeyedCluster(members, { formerHolderMs: 300_000 }, { hasDisks: true });
  const here = cluster.ownerOf('room');
  const there = cluster.live.find((node) => node !== here)!;
  let joiner = cluster.start({ seeds: [there.index], channels: cluster.channels, slots: 16 });
  const isSeenAs = (state: string) => () =>
    cluster.live.every(({ core }) => core.membership.get(joiner.core.id)?.state === state);
  if (hasCrashed) {
    cluster.runUntil(() => cluster.agreed(members + 1), 20_000);
    cluster.kill(joiner);
    cluster.runUntil(isSeenAs('failed'), 20_000);
    joiner = cluster.restart(joiner);
  }
  cluster.runUntil(isSeenAs('joining'), 20_000);
  cluster.isolate(there, joiner);
  cluster.run(20_000);
  return { cluster, here, there, joiner };
}

const healthOf = ({ core }: TestNode) => core.channels.health;

for (const hasCrashed of [false, true]) {
  const who = hasCrashed ? 'a rejoining node' : 'a new node';

  test(`a reused id is new if a member and ${who} have cleared the channel`, (t) => {
    const { cluster, here, there } = splitDuringJoin(3, hasCrashed);
    cluster.send('first', { explicitId: 'id' }, here);
    cluster.run(100);
    t.is(codeOf(cluster.send(null, { kind: 'deletion' }, there)), 'ok');
    cluster.run(100);
    t.is(codeOf(cluster.send('second', { explicitId: 'id' }, here)), 'ok');
    cluster.rejoin();
    t.is(cluster.page(here, '', 'room', 100).entries.at(-1)?.data, '"second"');
  });

  test(`entries may be missing until a table has the member or ${who} from the other side`, (t) => {
    const { cluster, here, there } = splitDuringJoin(3, hasCrashed);
    const { iteration } = here.core.placement.table;
    t.true(healthOf(here).mayLackEntries);
    cluster.kill(there);
    cluster.dropsFramesSilently = false;
    cluster.heal();
    cluster.runUntil(() => !healthOf(here).mayLackEntries, 60_000);
    t.not(here.core.placement.table.iteration, iteration);
  });
}

test('a node loses its lease if the only other member serves with a rejoining node', (t) => {
  const { cluster, here, there } = splitDuringJoin(2, true);
  t.is(codeOf(cluster.send('message', {}, there)), 'ok');
  t.false(healthOf(here).lease.isValid(cluster.now));
});
