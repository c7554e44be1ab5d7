/** A node warns of faults that last or keep coming back, and not of those that an ordinary day has. */
import test from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { TestCluster, type TestNode } from '../../cluster.js';

const OPTIONS = { timing: TIMINGS.lan };
const AFTERWARDS_MS = 2 * TIMEOUTS.lastingMs;

function clusterOf(count: number): [TestCluster, TestNode, TestNode] {
  const cluster = new TestCluster();
  cluster.startAll(count, OPTIONS);
  return [cluster, cluster.nodes[0]!, cluster.nodes[1]!];
}

const warningsOf = ({ nodes }: TestCluster): string[] => nodes.flatMap(({ warnings }) => warnings);

function drain(cluster: TestCluster, node: TestNode): void {
  node.core.drain(cluster.now);
  cluster.runUntil(() => node.core.state === 'left', 20_000);
  cluster.kill(node);
}

for (const count of [2, 3]) {
  test(`no node of ${count} warns when one is blocked for seconds by each of a few routes`, (t) => {
    const [cluster, blocked] = clusterOf(count);
    for (const ms of [4_000, 12_000, 7_000]) {
      cluster.stall([blocked], ms);
      cluster.run(2_000);
    }
    cluster.run(AFTERWARDS_MS);
    t.deepEqual(warningsOf(cluster), []);
  });

  test(`no node of ${count} warns when one leaves`, (t) => {
    const [cluster, , leaving] = clusterOf(count);
    drain(cluster, leaving);
    cluster.run(AFTERWARDS_MS);
    t.deepEqual(warningsOf(cluster), []);
  });
}

for (const leaver of ['the restarted node', 'the other node']) {
  test(`after one of two nodes has crashed and restarted, it is not called a failure when ${leaver} leaves`, (t) => {
    const [cluster, other, crashed] = clusterOf(2);
    cluster.kill(crashed);
    cluster.run(5_000);
    const restarted = cluster.start({ ...OPTIONS, seeds: [0], url: crashed.url });
    cluster.runUntil(() => cluster.agreed(2), 20_000);
    cluster.run(5_000);
    const [leaving, staying] = leaver === 'the other node' ? [other, restarted] : [restarted, other];
    drain(cluster, leaving);
    cluster.run(AFTERWARDS_MS);
    t.deepEqual(warningsOf(cluster), []);
    t.like(
      staying.core.cluster().nodes.find(({ id }) => id === crashed.core.id),
      { state: 'failed', replaced: true },
    );
  });
}

test('a node whose stalls keep coming back warns, and names them as the cause', (t) => {
  const [cluster, blocked] = clusterOf(3);
  for (let i = 0; i < 3; i++) {
    t.deepEqual(warningsOf(cluster), []);
    cluster.stall([blocked], 5_000);
    cluster.run(AFTERWARDS_MS);
  }
  t.regex(warningsOf(cluster).join('\n'), /^this node was stalled repeatedly.*event loop.*$/);
});

test('a node that keeps losing its peers for a moment warns, and names the network as a cause', (t) => {
  const [cluster, node] = clusterOf(3);
  for (let i = 0; i < 3; i++) {
    t.deepEqual(node.warnings, []);
    cluster.stall(cluster.nodes.slice(1), 4_500);
    cluster.run(AFTERWARDS_MS);
  }
  t.regex(node.warnings.join('\n'), /^too few other nodes have answered in time repeatedly.*network.*$/);
});

test('a node that stays cut off warns', (t) => {
  const [cluster, node] = clusterOf(3);
  for (const other of cluster.nodes.slice(1)) cluster.vanish(other);
  cluster.run(TIMEOUTS.lastingMs);
  t.regex(node.warnings.join(), /cut off .* so publishes are refused/);
});
