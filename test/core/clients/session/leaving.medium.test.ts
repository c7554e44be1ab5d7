/** What a leaving node waits for, and what not. */
import test from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { TestCluster, type TestNode } from '../../cluster.js';

function startCluster(count: number): { cluster: TestCluster; home: TestNode } {
  const cluster = new TestCluster();
  cluster.startAll(count, { drainTimeoutMs: 60_000 });
  return { cluster, home: cluster.nodes.find(({ core }) => core.homeOf('@ann').self)! };
}

function drain(cluster: TestCluster, node: TestNode): void {
  node.core.drain(cluster.now);
  node.needsFlush = true;
}

test('a drain does not wait for a client that is frozen', (t) => {
  const { cluster, home } = startCluster(3);
  const { sink } = cluster.connect(home, 'ann');
  drain(cluster, home);
  cluster.runUntil(() => home.core.state === 'left', TIMEOUTS.moveMs / 2);
  t.is(sink.ofType('move').length, 1);
});

test('a drain waits for a client that has begun to move', (t) => {
  const { cluster, home } = startCluster(3);
  const { sink, session } = cluster.connect(home, 'ann');
  drain(cluster, home);
  cluster.runUntil(() => sink.ofType('move').length > 0, 5_000);
  session.onMessage({ type: 'ping' }, cluster.now);
  cluster.run(TIMEOUTS.moveMs - 1_000);
  t.is(sink.closed, undefined);
  cluster.runUntil(() => home.core.state === 'left', TIMEOUTS.moveMs);
});

test('a drain waits for a client that the load balancer has sent back', (t) => {
  const { cluster, home } = startCluster(3);
  const { sink } = cluster.connect(home, 'ann');
  drain(cluster, home);
  cluster.runUntil(() => sink.ofType('move').length > 0, 5_000);
  home.core.sessionMoves.onTurnedAway(cluster.now);
  cluster.run(2 * TIMEOUTS.leavingMoveMs);
  t.is(sink.closed, undefined);
});

for (const count of [1, 3]) {
  test(`with ${count} nodes, a drain waits while the app takes the presence events that it is owed`, (t) => {
    const { cluster, home } = startCluster(count);
    const feed = home.core.openEventFeed(() => {}, cluster.now);
    const { session } = cluster.connect(home, 'ann');
    cluster.run(1_000);
    session.onClosed(cluster.now);
    cluster.run(2 * TIMEOUTS.goneMs);
    drain(cluster, home);
    cluster.run(TIMEOUTS.appAnswerMs - 1_000);
    t.deepEqual(
      feed.next()?.events.map(({ event }) => event.type),
      ['connect', 'disconnect'],
    );
    feed.settle('accepted', cluster.now);
    cluster.runUntil(() => home.core.state === 'left', 2_000);
  });
}

test('a drain ends although the app takes no events', (t) => {
  const { cluster, home } = startCluster(3);
  home.core.openEventFeed(() => {}, cluster.now);
  cluster.connect(home, 'ann');
  cluster.run(1_000);
  drain(cluster, home);
  t.notThrows(() => cluster.runUntil(() => home.core.state === 'left', 2 * TIMEOUTS.appAnswerMs));
});

for (const [count, state] of [
  [1, 'draining'],
  [3, 'left'],
] as const) {
  test(`with ${count} nodes, a node is ${state} a few seconds into a drain while the app is down`, (t) => {
    const { cluster, home } = startCluster(count);
    const feed = home.core.openEventFeed(() => {}, cluster.now);
    cluster.connect(home, 'ann');
    cluster.run(1_000);
    feed.next();
    feed.settle('failed', cluster.now);
    drain(cluster, home);
    cluster.run(TIMEOUTS.appAnswerMs / 2);
    t.is(home.core.state, state);
  });
}
