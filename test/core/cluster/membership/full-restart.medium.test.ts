/** All nodes are stopped together, but one runs longer than the others. While its app is busy, it acknowledges writes alone. */

import test from 'ava';
import { TestCluster, type TestNode } from '../../cluster.js';

const SEATS = ['seat:1', 'seat:2', 'seat:3', 'seat:4'];

function clusterOf(count: number): TestCluster {
  const cluster = new TestCluster();
  cluster.hasDisks = true;
  cluster.startAll(count);
  return cluster;
}

/** The distinct outcomes of claiming all seats. */
function claimSeats(cluster: TestCluster, node: TestNode, name: string): string[] {
  const fields = { key: 'holder', ifAbsent: true } as const;
  const sent = SEATS.map((seat) => cluster.publish(node, seat, name, undefined, undefined, fields));
  cluster.runUntil(() => sent.every(({ result }) => result !== undefined), 30_000);
  return [...new Set(sent.map(({ result }) => (result!.ok ? 'won' : result!.code)))];
}

function awaitExit(cluster: TestCluster, nodes: readonly TestNode[]): void {
  cluster.runUntil(() => nodes.every(({ core }) => core.state === 'left'), 20_000);
  for (const node of nodes) cluster.kill(node);
}

/** Stops all nodes. Returns the outcomes of the claims that `last` takes after the others have exited. */
function stopAll(cluster: TestCluster, last: TestNode): string[] {
  last.isAppBusy = true;
  for (const { core } of cluster.nodes) core.drain(cluster.now);
  awaitExit(
    cluster,
    cluster.nodes.filter((node) => node !== last),
  );
  const outcomes = claimSeats(cluster, last, 'alice');
  last.isAppBusy = false;
  awaitExit(cluster, [last]);
  return outcomes;
}

function awaitServing(cluster: TestCluster, nodes: readonly TestNode[], limitMs: number): void {
  cluster.runUntil(() => nodes.every(({ core }) => core.state === 'serving'), limitMs);
}

for (const count of [2, 3, 5]) {
  test(`a claim keeps its winner if the last of ${count} nodes to stop returns eight seconds after the others`, (t) => {
    const cluster = clusterOf(count);
    const last = cluster.nodes.at(-1)!;
    t.deepEqual(stopAll(cluster, last), ['won']);
    const early = cluster.nodes.slice(0, -1).map((node) => cluster.restart(node));
    cluster.run(8_000);
    t.false(early.some(({ core }) => core.state === 'serving'));
    cluster.restart(last);
    awaitServing(cluster, early.slice(0, 1), 1_000);
    t.deepEqual(claimSeats(cluster, early[0]!, 'bob'), ['exists']);
  });

  test(`${count} nodes that start together do not wait`, (t) => {
    const cluster = clusterOf(count);
    stopAll(cluster, cluster.nodes.at(-1)!);
    const nodes = cluster.nodes.map((node) => cluster.restart(node));
    awaitServing(cluster, nodes, 2_000);
    t.deepEqual(claimSeats(cluster, nodes[0]!, 'bob'), ['exists']);
    t.deepEqual(
      nodes.flatMap(({ warnings }) => warnings),
      [],
    );
  });
}

for (const count of [2, 3, 5])
  test(`a claim keeps its winner if the last of ${count} nodes to stop returns an hour after the others`, (t) => {
    const cluster = clusterOf(count);
    const last = cluster.nodes.at(-1)!;
    t.deepEqual(stopAll(cluster, last), ['won']);
    const early = cluster.nodes.slice(0, -1).map((node) => cluster.restart(node));
    awaitServing(cluster, early, 11_000);
    t.deepEqual(claimSeats(cluster, early[0]!, 'bob'), ['unavailable']);
    cluster.now += 3_600_000;
    cluster.run(10_000);
    t.deepEqual(claimSeats(cluster, early[0]!, 'bob'), ['unavailable']);
    awaitServing(cluster, [cluster.restart(last)], 20_000);
    t.deepEqual(claimSeats(cluster, early[0]!, 'bob'), ['exists']);
  });

for (const count of [1, 2])
  test(`a restart of only ${count} of three nodes accepts writes after ten seconds, and claims once the others are forgotten`, (t) => {
    const cluster = clusterOf(3);
    stopAll(cluster, cluster.nodes[2]!);
    const nodes = cluster.nodes.slice(0, count).map((node) => cluster.restart(node));
    awaitServing(cluster, nodes, 11_000);
    const sent = cluster.publish(nodes[0]!, 'room', 'hello');
    cluster.runUntil(() => sent.result?.ok === true, 5_000);
    t.deepEqual(claimSeats(cluster, nodes[0]!, 'bob'), ['unavailable']);
    const absent = nodes[0]!.core.membership.members().flatMap(({ id, state }) => (state === 'failed' ? id : []));
    nodes[0]!.core.forget(absent, cluster.now);
    cluster.run(1_000);
    t.deepEqual(claimSeats(cluster, nodes[0]!, 'bob'), ['won']);
  });

test('no write is acknowledged alone while all nodes stop and the last one waits for its clients', (t) => {
  const cluster = clusterOf(3);
  const last = cluster.nodes.at(-1)!;
  for (const user of 'abcdef') cluster.connect(last, user);
  cluster.run(500);
  const sent = [];
  for (let step = 0; step < 100; step++) {
    if (step === 10) for (const { core } of cluster.nodes) core.drain(cluster.now);
    if (last.core.state !== 'left') sent.push(...SEATS.map((seat) => cluster.publish(last, seat, `${step}`)));
    cluster.run(20);
  }
  const copies = sent.flatMap(({ result }) => (result?.ok ? result.copies : []));
  t.is(Math.min(...copies), 2);
});

test('the nodes that return first name the one that may have stopped last, until it is back', (t) => {
  const cluster = clusterOf(3);
  const last = cluster.nodes[2]!;
  stopAll(cluster, last);
  const early = cluster.nodes.slice(0, 2).map((node) => cluster.restart(node));
  awaitServing(cluster, early, 11_000);
  const named = () => early[0]!.core.absentMembers.mayHaveStoppedLast.map(({ id }) => id);
  t.deepEqual(named(), [last.core.id]);
  cluster.restart(last);
  cluster.runUntil(() => named().length === 0, 20_000);
});

test('the last of three nodes to stop serves at once, because it has all the history', (t) => {
  const cluster = clusterOf(3);
  stopAll(cluster, cluster.nodes[0]!);
  const node = cluster.restart(cluster.nodes[0]!);
  t.is(node.core.state, 'serving');
  t.deepEqual(claimSeats(cluster, node, 'bob'), ['exists']);
});
