/** By default, only a cluster of one or two nodes acknowledges a message that has a single copy. */

import test from 'ava';
import { TIMEOUTS } from '../../lib/base/timeouts.js';
import { TestCluster, type TestNode } from './cluster.js';

function clusterOf(count: number): TestCluster {
  const cluster = new TestCluster();
  cluster.hasDisks = true;
  cluster.startAll(count);
  return cluster;
}

function awaitTable(cluster: TestCluster): void {
  cluster.runUntil(() => !cluster.nodes[0]!.core.membership.isTableOutdated, 1_000);
}

function crash(cluster: TestCluster, node: TestNode): void {
  cluster.kill(node);
  cluster.runUntil(() => cluster.nodes[0]!.core.membership.get(node.core.id)?.state === 'failed', 60_000);
  awaitTable(cluster);
}

function awaitJoining(cluster: TestCluster, node: TestNode): TestNode {
  cluster.runUntil(() => cluster.nodes[0]!.core.membership.get(node.core.id)?.state === 'joining', 20_000);
  return node;
}

/** The number of copies of a message that the first node publishes, or the code of the error. */
function publish(cluster: TestCluster): number | string {
  const sent = cluster.publish(cluster.nodes[0]!, 'room', 1);
  cluster.runUntil(() => sent.result !== undefined, 60_000);
  return sent.result!.ok ? sent.result!.copies : sent.result!.code;
}

for (const identity of ['its own', 'a new']) {
  const bringBack = (cluster: TestCluster, node: TestNode) =>
    awaitJoining(cluster, identity === 'a new' ? cluster.start({ seeds: [0], url: node.url }) : cluster.restart(node));

  test(`the last of three nodes waits for a second copy while a node rejoins with ${identity} id`, (t) => {
    const cluster = clusterOf(3);
    for (const node of cluster.nodes.slice(1)) crash(cluster, node);
    bringBack(cluster, cluster.nodes[2]!);
    t.not(publish(cluster), 1);
  });

  test(`the last of three nodes refuses publishes after a node crashes while it rejoins with ${identity} id`, (t) => {
    const cluster = clusterOf(3);
    for (const node of cluster.nodes.slice(1)) crash(cluster, node);
    crash(cluster, bringBack(cluster, cluster.nodes[2]!));
    t.is(publish(cluster), 'copies');
  });

  test(`the last of two nodes accepts publishes after the other crashes while it rejoins with ${identity} id`, (t) => {
    const cluster = clusterOf(2);
    crash(cluster, cluster.nodes[1]!);
    crash(cluster, bringBack(cluster, cluster.nodes[1]!));
    t.is(publish(cluster), 1);
  });
}

for (const [count, outcome] of [
  [2, 1],
  [3, 'copies'],
] as const)
  test(`a node that hangs and crashes while it rejoins leaves a cluster of ${count} at its size`, (t) => {
    const cluster = clusterOf(count);
    for (const node of cluster.nodes.slice(1)) crash(cluster, node);
    const node = awaitJoining(cluster, cluster.restart(cluster.nodes[1]!));
    cluster.stall([node], 600);
    crash(cluster, node);
    t.is(publish(cluster), outcome);
  });

test('a node remembers across its own restart that a member was rejoining', (t) => {
  const cluster = clusterOf(3);
  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
  crash(cluster, third);
  crash(cluster, awaitJoining(cluster, cluster.restart(third)));
  cluster.kill(first);
  cluster.runUntil(() => second.core.membership.get(first.core.id)?.state === 'failed', 60_000);
  cluster.restart(first);
  cluster.runUntil(() => cluster.agreed(2), 60_000);
  crash(cluster, second);
  t.is(publish(cluster), 'copies');
});

for (const count of [1, 2])
  test(`nodes that crash before their first join do not enlarge a cluster of ${count}`, (t) => {
    const cluster = clusterOf(count);
    for (const node of cluster.nodes.slice(1)) crash(cluster, node);
    for (let i = 0; i < 2; i++) crash(cluster, awaitJoining(cluster, cluster.start({ seeds: [0] })));
    t.is(publish(cluster), 1);
  });

function drain(cluster: TestCluster, node: TestNode): void {
  node.core.drain(cluster.now);
  cluster.runUntil(() => node.core.state === 'left', 20_000);
  cluster.kill(node);
}

/** Counts them once the present state has lasted. */
function countWarnings(cluster: TestCluster): number {
  cluster.run(TIMEOUTS.lastingMs + 5_000);
  return cluster.nodes.flatMap(({ warnings }) => warnings).filter((text) => text.includes('a single copy')).length;
}

for (const [first, second, warnings] of [
  [drain, crash, 1],
  [crash, drain, 1],
  [drain, drain, 0],
] as const)
  test(`the last node ${warnings ? 'warns' : 'does not warn'} of single copies after a ${first.name} and a ${second.name}`, (t) => {
    const cluster = clusterOf(3);
    first(cluster, cluster.nodes[2]!);
    t.is(countWarnings(cluster), 0);
    second(cluster, cluster.nodes[1]!);
    t.is(publish(cluster), 1);
    t.is(countWarnings(cluster), warnings);
  });

test('the warning of single copies comes once for each failure', (t) => {
  const cluster = clusterOf(2);
  for (const count of [1, 2]) {
    crash(cluster, cluster.nodes[1]!);
    t.is(countWarnings(cluster), count);
    cluster.restart(cluster.nodes[1]!);
    cluster.runUntil(() => cluster.agreed(2), 20_000);
    t.is(countWarnings(cluster), count);
  }
});
