/** The logs of a partition's two sides merge in the order of time, and each entry has a stamp of its own. */
import test from 'ava';
import { formatPlace } from '../../../../lib/wire/position/pattern-position.js';
import type { TestNode } from '../../cluster.js';
import { PatternCluster, shown } from '../../features/patterns/cluster.js';

/** Splits four nodes in half, and returns a node of each side. */
function split(cluster: PatternCluster): [TestNode, TestNode] {
  cluster.isolate(...cluster.live.slice(0, 2));
  cluster.run(10_000);
  const [one, other] = cluster.live.filter(({ core }) => core.channels.isReadable('room'));
  return [one!, other!];
}

function setClocksBack(cluster: PatternCluster, ms: number): void {
  for (const node of cluster.live) cluster.kill(node);
  cluster.clockSkewMs = -ms;
  for (const node of [...cluster.nodes]) cluster.restart(node);
  cluster.rejoin();
}

for (const [sides, apartMs, members] of [
  ['two sides', 0, 4],
  ['two sides that have forgotten each other', 1_000_000, 2],
] as const)
  test(`a pattern resumes between messages of the same millisecond from ${sides}`, (t) => {
    const cluster = new PatternCluster(4);
    const owners = split(cluster);
    cluster.run(apartMs);
    t.is(owners[0].core.placement.table.members.length, members);
    for (const [i, owner] of owners.entries()) cluster.publish(owner, 'room', i);
    cluster.run(500);
    cluster.rejoin();
    const { items } = cluster.readAll('*', 'start');
    t.deepEqual(shown(items).sort(), [0, 1]);
    t.deepEqual(shown(cluster.readAll('*', formatPlace(items[0]!)).items), shown(items.slice(1)));
  });

for (const hasPattern of [false, true])
  test(`the later value wins after the clocks have gone back, ${hasPattern ? 'with' : 'without'} a pattern`, (t) => {
    const cluster = new PatternCluster(4, {}, { hasDisks: true });
    cluster.send('first');
    if (hasPattern) cluster.read('*', 'now');
    cluster.run(500);
    setClocksBack(cluster, 300_000);
    const [one, other] = split(cluster);
    for (const [key, earlier, later] of [
      ['a', one, other],
      ['b', other, one],
    ] as const) {
      for (let i = 0; i < 20; i++) cluster.set(key, 'earlier', {}, earlier);
      cluster.run(200);
      cluster.set(key, 'later', {}, later);
    }
    cluster.rejoin();
    t.deepEqual(cluster.state(), { a: 'later', b: 'later' });
  });

test('the clock catches up with stamps in the future', (t) => {
  const cluster = new PatternCluster(2, {}, { hasDisks: true });
  cluster.send('first');
  cluster.run(500);
  setClocksBack(cluster, 10_000);
  const { store } = cluster.ownerOf('room').core.channels;
  const isAhead = (): boolean => store.closed.highestStored > store.stampAt(cluster.now + 1);
  t.true(isAhead());
  for (let i = 0; i < 12; i++) {
    cluster.run(1_000);
    t.true(cluster.send(i).ok);
  }
  t.false(isAhead());
});
