/** In a large cluster, gossip brings most members back before any probe has opened a link to them. The links must follow at once. */
import test from 'ava';
import { TIMINGS } from '../../lib/core/cluster/membership/options.js';
import type { TestNode } from './cluster.js';
import { KeyedCluster } from './log/keyed-cluster.js';

const NODES = 9;
/** There are enough for every node to own some. */
const CHANNELS = Array.from({ length: 48 }, (_, i) => `room${i}`);

/** Four of nine nodes are cut off. `inSplit` is called with one of them when both sides serve, and the tables then agree again. */
function afterSplit(inSplit: (cluster: KeyedCluster, cutOff: TestNode) => void): KeyedCluster {
  const history = { messages: 100, bytes: 100_000, ageMs: 3_600_000 };
  const cluster = new KeyedCluster(NODES, { history }, { timing: TIMINGS.lan });
  const side = cluster.live.slice(-4);
  cluster.isolate(...side);
  cluster.run(15_000);
  inSplit(cluster, side[0]!);
  cluster.dropsFramesSilently = false;
  cluster.heal();
  cluster.runUntil(() => cluster.agreed(NODES), 60_000);
  return cluster;
}

const linkCounts = ({ live }: KeyedCluster): number[] => live.map(({ core }) => core.membership.sizes().links);

test('keys that are cleared right after a partition leave the backups of all nodes', (t) => {
  const cluster = afterSplit((split, cutOff) => {
    for (const channel of CHANNELS) t.true(split.set('key', 'secret', { channel }, cutOff).ok);
  });
  const clearings = CHANNELS.map((channel) => cluster.publish(cluster.live[0]!, channel, null, undefined, 'deletion'));
  cluster.runUntil(() => clearings.every(({ result }) => result?.ok), 5_000);
  cluster.run(200);

  const keepers = cluster.live.filter((node) => Buffer.concat(cluster.backupOf(node)).includes('secret'));
  t.deepEqual(
    keepers.map(({ index }) => index),
    [],
  );
});

test('an id that is used again right after a partition is not stored twice', (t) => {
  const cluster = afterSplit((split, cutOff) => {
    for (const channel of CHANNELS) t.true(split.send('first', { channel, explicitId: 'id' }, cutOff).ok);
  });
  const repeats = CHANNELS.map((channel) => cluster.publish(cluster.live[0]!, channel, 'second', 'id'));
  cluster.runUntil(() => repeats.every(({ result }) => result?.ok), 5_000);

  t.false(cluster.live.some((node) => Buffer.concat(cluster.backupOf(node)).includes('second')));
});

test('all nodes have links with each other as soon as they agree after a partition', (t) => {
  const cluster = afterSplit(() => undefined);
  cluster.run(100);
  t.deepEqual(linkCounts(cluster), new Array(NODES).fill(NODES - 1));
});

test('broken links come back within a second, although no member was suspected', (t) => {
  const cluster = new KeyedCluster(NODES);
  cluster.dropsFramesSilently = true;
  for (const i of [0, 2, 4, 6]) cluster.cut(cluster.live[i]!, cluster.live[i + 1]!);
  cluster.run(5_000);
  cluster.dropsFramesSilently = false;
  cluster.heal();
  cluster.run(600);
  t.deepEqual(linkCounts(cluster), new Array(NODES).fill(NODES - 1));
});

test('a member whose firewall rejects two nodes is not dialled again each time that it refutes their suspicion', (t) => {
  const cluster = new KeyedCluster(NODES);
  const [rejecting, ...others] = cluster.live;
  for (const other of others.slice(0, 2)) cluster.cut(rejecting!, other);
  cluster.run(20_000);
  // the regular probes alone cause about 30 suspicions
  t.true(rejecting!.core.membership.self.incarnation < 60);
});
