/** A node that cannot know who reads a channel says so, and never answers with an empty list instead. */

import test from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { PRESENCE_TIMES } from '../../../../lib/core/features/presence/times.js';
import type { PresenceResult } from '../../../../lib/core/features/presence/types.js';
import { TestCluster, type TestNode } from '../../cluster.js';

/** Alice reads the room at the first node. */
function startCluster(): TestCluster {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const { session } = cluster.connect(cluster.nodes[0]!, 'alice', { relay: true });
  session.onMessage({ type: 'subscribe', channel: 'room', presence: {} }, cluster.now);
  cluster.run(100);
  return cluster;
}

/** Returns the users, or the code of the error. `meanwhile` runs right after the query. */
function ask(cluster: TestCluster, node: TestNode, meanwhile = (): void => undefined): string {
  const { session, sink } = cluster.connect(node, '', { relay: true });
  session.onMessage({ type: 'presence', ref: 1, channel: 'room' }, cluster.now);
  meanwhile();
  const answer = () => sink.ofType('presence')[0]?.users.join() ?? sink.ofType('error')[0]?.error.code;
  cluster.runUntil(() => answer() !== undefined, TIMEOUTS.readMs + 1_000);
  return answer()!;
}

test('a node that joins refuses the query until it knows the cluster', (t) => {
  const cluster = startCluster();
  const joiner = cluster.start({ seeds: [0] });
  t.is(ask(cluster, joiner), 'starting');
  cluster.runUntil(() => joiner.core.state === 'serving', 20_000);
  t.is(ask(cluster, joiner), 'alice');
});

for (const [isAnswered, users] of [
  [true, 'alice,bob'],
  [false, 'alice'],
] as const) {
  test(`after a long-poll that was ${isAnswered ? 'answered' : 'aborted'}, every node says that ${users} are there`, (t) => {
    const cluster = startCluster();
    const { session } = cluster.connect(cluster.nodes[1]!, 'bob', { relay: true });
    session.onMessage({ type: 'subscribe', channel: 'room', presence: {} }, cluster.now);
    session.onClosed(cluster.now, isAnswered);
    for (const node of cluster.nodes) t.is(ask(cluster, node), users);
    cluster.run(TIMEOUTS.goneMs);
    for (const node of cluster.nodes) t.is(ask(cluster, node), 'alice');
  });
}

test('a query of a client omits users who only read, even between their polls or beside a query of the app', (t) => {
  const cluster = startCluster();
  for (const user of ['bob', 'cy']) {
    const { session } = cluster.connect(cluster.nodes[1]!, user, { relay: true });
    session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
    if (user === 'cy') session.onClosed(cluster.now, true);
  }
  const counts: unknown[] = [];
  for (const node of cluster.nodes) {
    node.core.presence('room', 'app', (result) => counts.push(result.ok && result.value.count), cluster.now);
    t.is(ask(cluster, node), 'alice');
  }
  t.deepEqual(counts, [3, 3, 3]);
});

test('a query that is lost with a link is asked again', (t) => {
  const cluster = startCluster();
  const [first, second] = cluster.nodes as [TestNode, TestNode];
  t.is(
    ask(cluster, second, () => cluster.breakLink(first, second)),
    'alice',
  );
});

test('the query fails while a live node cannot be reached, and is answered without a node that has died', (t) => {
  const cluster = startCluster();
  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
  cluster.cut(first, second);
  t.is(ask(cluster, second), 'unavailable');
  cluster.heal();
  cluster.run(3_000);
  t.is(
    ask(cluster, second, () => cluster.kill(third)),
    'alice',
  );
});

/** Users `u0`, `u1` … read the room, in turn at each node. */
function fillRoom(cluster: TestCluster, from: number, to: number): void {
  for (let i = from; i < to; i++) {
    const { session } = cluster.connect(cluster.nodes[i % cluster.nodes.length]!, `u${i}`, { relay: true });
    session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
  }
}

function askFirstNode(cluster: TestCluster, results: PresenceResult[]): void {
  cluster.nodes[0]!.core.presence(
    'room',
    'app',
    (result) => void (result.ok && results.push(result.value)),
    cluster.now,
  );
}

test('callers who ask during a query share the next one, which includes the readers that joined before they asked', (t) => {
  const cluster = startCluster();
  const results: PresenceResult[] = [];
  askFirstNode(cluster, results);
  fillRoom(cluster, 0, 1);
  for (let i = 0; i < 100; i++) askFirstNode(cluster, results);
  cluster.run(50);
  t.is(new Set(results).size, 2);
  t.deepEqual(
    results.map(({ count }) => count),
    [1, ...Array.from({ length: 100 }, () => 2)],
  );
});

test('the answer about a large room has its first thousand names, and is shared for a moment', (t) => {
  const size = 3_300;
  const cluster = new TestCluster();
  cluster.startAll(3, { sessionsPerSecond: 100_000 });
  fillRoom(cluster, 0, size);
  const results: PresenceResult[] = [];
  for (let i = 0; i < 10; i++) {
    askFirstNode(cluster, results);
    cluster.run(20);
  }
  t.deepEqual([results.length, new Set(results).size, results[0]!.count], [10, 1, size]);
  const names = Array.from({ length: size }, (_, i) => `u${i}`).sort();
  t.deepEqual(
    results[0]!.members.map(({ user }) => user),
    names.slice(0, 1_000),
  );
  fillRoom(cluster, size, size + 1);
  cluster.run(size * PRESENCE_TIMES.sharedPerReaderMs);
  askFirstNode(cluster, results);
  cluster.runUntil(() => results.length > 10, 20);
  t.is(results[10]!.count, size + 1);
});
