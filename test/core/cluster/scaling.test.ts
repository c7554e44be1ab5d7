/** How many nodes the cluster needs as its load changes. */

import test from 'ava';
import { nodesToRun } from '../../../lib/cli/scaler.js';
import type { ClusterInfo } from '../../../lib/core/cluster/cluster-info.js';
import { REPORT_INTERVAL_MS } from '../../../lib/core/cluster/peer-network.js';
import { neededNodes } from '../../../lib/core/cluster/scaling/needed-nodes.js';
import { SCALING_TIMES } from '../../../lib/core/cluster/scaling/options.js';
import { availableCpu } from '../../../lib/node/process/usage.js';
import type { NodeUse } from '../../../lib/wire/peer/load-report.js';
import { SCALING_DEFAULTS } from '../../sim/scaling-defaults.js';
import { TestCluster, type TestNode } from '../cluster.js';

/** Fractions of a node's target for each resource. */
const IDLE = { clients: 0, cpu: 0, traffic: 0, history: 0 };
const TEN_CLIENTS_PER_NODE = { ...SCALING_TIMES.local, targets: { ...SCALING_DEFAULTS.targets, clients: 10 } };

/** With three copies of each message. */
const needed = (uses: readonly NodeUse[]) => neededNodes(uses, 3);

const connectMany = (cluster: TestCluster, node: TestNode, count: number) =>
  Array.from({ length: count }, (_, i) => cluster.connect(node, `u${i}`, { relay: true }));

test('the resource with the highest use decides how many nodes are needed', (t) => {
  t.is(needed([IDLE, IDLE]), 1);
  const busy = { ...IDLE, clients: 0.9, cpu: 1.3 };
  t.is(needed([busy, busy]), 3);
});

test('history that does not fit on one node needs more nodes than there are copies; if it fits, one is enough', (t) => {
  const full = { ...IDLE, history: 1.1 };
  t.is(needed([full]), 4);
  t.is(needed([full, full, full]), 4, 'each of the three holds everything');
  const fits = { ...IDLE, history: 0.9 };
  t.is(needed([fits, fits, fits]), 1);
});

test('all nodes agree on the number of wanted nodes, which follows the number of clients', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { channels: { copies: 2 }, scaling: TEN_CLIENTS_PER_NODE });
  const { riseMs, fallMs } = TEN_CLIENTS_PER_NODE;
  const wanted = () => [...new Set(cluster.nodes.map((node) => node.core.cluster().wanted.nodes))];
  const sessions = connectMany(cluster, cluster.nodes[1]!, 45);
  cluster.run(riseMs - 3_000);
  t.deepEqual(wanted(), [3], 'the new clients may soon leave again');
  cluster.run(riseMs);
  t.deepEqual(wanted(), [5]);
  t.regex(cluster.nodes[0]!.core.cluster().wanted.why, /^too much for 3 nodes: clients at 150 % of the target/);

  for (const { session } of sessions) session.onClosed(cluster.now);
  cluster.run(fallMs - 5_000);
  t.deepEqual(wanted(), [5], 'the load may come back');
  t.regex(cluster.nodes[0]!.core.cluster().wanted.why, /^the load needed 5 nodes a short while ago: clients at 0 %/);
  cluster.run(15_000);
  t.deepEqual(wanted(), [2], 'each message has two copies');
  t.is(cluster.nodes[0]!.core.cluster().wanted.load.nodes, 1, 'the load alone needs one node');
});

test('a node that has just joined gives the same number of wanted nodes as the others', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(2, { channels: { copies: 2 }, scaling: TEN_CLIENTS_PER_NODE });
  connectMany(cluster, cluster.nodes[0]!, 45);
  cluster.run(10_000);
  const joiner = cluster.start({ seeds: [0], channels: { copies: 2 }, scaling: TEN_CLIENTS_PER_NODE });
  cluster.runUntil(() => joiner.core.state === 'serving', 20_000);
  cluster.run(REPORT_INTERVAL_MS + 500);
  t.is(joiner.core.cluster().wanted.nodes, 5);
});

const liveNodesOf = (cluster: TestCluster) => cluster.nodes.filter((node) => node.alive);

/** Starts and drains nodes for this long, as an autoscaler does that wants `sizeFor` nodes. */
function autoscale(cluster: TestCluster, ms: number, sizeFor: (info: ClusterInfo, serving: string[]) => number): void {
  for (const end = cluster.now + ms; cluster.now < end; cluster.run(1_000)) {
    const live = liveNodesOf(cluster);
    const size = sizeFor(
      live[0]!.core.cluster(),
      live.map(({ url }) => url),
    );
    if (size > live.length) {
      const joiner = cluster.start({ seeds: [live[0]!.index], scaling: TEN_CLIENTS_PER_NODE });
      cluster.runUntil(() => joiner.core.state === 'serving', 20_000);
    } else if (size < live.length) {
      const leaver = live.at(-1)!;
      leaver.core.drain(cluster.now);
      cluster.runUntil(() => leaver.core.state === 'left', 20_000);
      cluster.kill(leaver);
    }
  }
}

function acceptsPublishes(cluster: TestCluster): boolean {
  const publish = cluster.publish(liveNodesOf(cluster)[0]!, 'room', 'hello');
  cluster.runUntil(() => publish.result !== undefined, 20_000);
  return publish.result!.ok;
}

const byWanted = (info: ClusterInfo) => info.wanted.nodes;
const byLocalScaler = (info: ClusterInfo, serving: string[]) => nodesToRun(info, serving).nodes;

for (const [autoscaler, sizeFor, smallest] of [
  ['an autoscaler that follows the wanted nodes', byWanted, 3],
  ['halod cluster --min 1', byLocalScaler, 2],
] as const)
  test(`after two failures, ${autoscaler} shrinks an idle cluster only as far as it accepts publishes`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(5, { scaling: TEN_CLIENTS_PER_NODE });
    for (const victim of cluster.nodes.slice(0, 2)) {
      cluster.kill(victim);
      autoscale(cluster, 15_000, sizeFor);
    }
    autoscale(cluster, TEN_CLIENTS_PER_NODE.fallMs, sizeFor);
    t.is(liveNodesOf(cluster).length, smallest);
    t.true(acceptsPublishes(cluster));
  });

test('halod cluster --min 1 adds a node to one that failures have left alone, and removes it once they are forgotten', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { scaling: TEN_CLIENTS_PER_NODE });
  const [survivor, ...victims] = cluster.nodes;
  for (const victim of victims) cluster.kill(victim);
  cluster.run(TEN_CLIENTS_PER_NODE.fallMs);
  t.false(acceptsPublishes(cluster));
  autoscale(cluster, 5_000, byLocalScaler);
  t.true(acceptsPublishes(cluster));

  survivor!.core.forget(
    victims.map(({ core }) => core.cluster().self),
    cluster.now,
  );
  autoscale(cluster, TEN_CLIENTS_PER_NODE.fallMs, byLocalScaler);
  t.is(liveNodesOf(cluster).length, 1);
  t.true(acceptsPublishes(cluster));
});

test('halod cluster --max starts no further node because one has joined by hand', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const own = cluster.nodes.slice(0, 2).map(({ url }) => url);
  t.is(byLocalScaler(cluster.nodes[0]!.core.cluster(), own), 2);
});

test('in a container that is limited to half a core, half a core counts as full use', (t) => {
  // microseconds of processor time per period, and the period
  t.is(availableCpu('50000 100000\n'), 0.5);
  t.is(availableCpu('400000 100000\n'), 1, 'a node uses one core even if there are four');
  t.is(availableCpu('max 100000\n'), 1);
});

test('fewer nodes than copies are only called enough for the load alone', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  cluster.run(2 * REPORT_INTERVAL_MS);
  const { why, load } = cluster.nodes[0]!.core.cluster().wanted;
  t.regex(why, /^the load fits:/);
  t.regex(load.why, /^the load fits, and 1 node will do/);
});
