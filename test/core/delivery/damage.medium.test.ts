/** A loss in a damaged journal causes one gap, and only for readers that may have missed something. */
import test from 'ava';
import type { TestNode } from '../cluster.js';
import { KeyedCluster } from '../log/keyed-cluster.js';

const TORN = { damagedPlaces: 1, hasLostRecords: true, acceptsHoles: false };
const OPTIONS = { history: { messages: 1_000, bytes: 1_000_000, ageMs: 3_600_000 } };
const ROOMS = Array.from({ length: 16 }, (_, i) => `room:${i}`).sort();

function damage(cluster: KeyedCluster, nodes: readonly TestNode[]): void {
  for (const node of nodes) cluster.kill(node);
  cluster.run(3_000);
  for (const node of nodes) cluster.restart(node, undefined, TORN);
  cluster.rejoin();
}

test('changes of owner repeat no gap, and cause none for readers that came after the damage', (t) => {
  for (const isBusy of [false, true]) {
    const cluster = new KeyedCluster(3, OPTIONS, { hasDisks: true });
    const publish = () => ROOMS.map((channel) => cluster.send('text', { channel }));
    const subscribe = (node: TestNode) => {
      const { sink, session } = cluster.connect(node, 'ann', { relay: true });
      for (const channel of ROOMS) session.onMessage({ type: 'subscribe', channel }, cluster.now);
      cluster.run(500);
      return sink;
    };
    publish();
    cluster.run(500);
    const early = subscribe(cluster.nodes[0]!);
    damage(cluster, cluster.nodes.slice(1));
    const late = cluster.nodes.slice(0, 2).map(subscribe);
    if (isBusy) publish();
    cluster.nodes[2]!.core.drain(cluster.now);
    cluster.run(5_000);
    cluster.kill(cluster.nodes[2]!);
    cluster.add();
    cluster.add();
    publish();
    cluster.run(2_000);
    for (const sink of late) t.deepEqual(sink.ofType('gap'), []);
    const withGap = early.ofType('gap').map(({ channel }) => channel);
    t.deepEqual(withGap.sort(), ['@ann', ...ROOMS]);
    for (const sink of [early, ...late]) t.is(sink.entries.length, ROOMS.length * (isBusy ? 2 : 1));
  }
});

test('a clearing ends the gap of its channel, until the next damage', (t) => {
  const cluster = new KeyedCluster(1, OPTIONS, { hasDisks: true });
  const gapsIn = (channel: string) =>
    ['state', 'start', 'last-50'].map((after) => cluster.page(cluster.live[0]!, after, channel, 50).gap);
  for (const channel of ['room', 'other']) cluster.set('key', 'old', { channel });
  damage(cluster, cluster.live);
  cluster.send(null, { kind: 'deletion' });
  cluster.set('key', 'new');
  t.deepEqual(gapsIn('room'), [false, false, false]);
  t.deepEqual(gapsIn('other'), [true, true, true]);
  damage(cluster, cluster.live);
  t.deepEqual(gapsIn('room'), [true, true, true]);
});
