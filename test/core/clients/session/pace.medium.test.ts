/** How fast a node accepts new clients and those that move to it, and where clients go if their node dies. */
import test from 'ava';
import { MOVE_TIMES } from '../../../../lib/core/clients/session/session-moves.js';
import { TestCluster, type TestNode } from '../../cluster.js';

const SESSIONS_PER_SECOND = 100;

test('if many clients connect at once, a node never accepts more of them per second than `sessionsPerSecond`', (t) => {
  const cluster = new TestCluster();
  cluster.start({ sessionsPerSecond: SESSIONS_PER_SECOND });
  const node = cluster.nodes[0]!;
  const sinks = Array.from({ length: 300 }, (_, i) => cluster.connect(node, `u${i}`).sink);
  const admitted = () => sinks.filter((s) => s.ofType('connected').length === 1).length;
  let before = 0;
  for (let second = 0; second < 5; second++) {
    cluster.run(1_000);
    t.true(admitted() - before <= SESSIONS_PER_SECOND, `${admitted() - before} in one second`);
    before = admitted();
  }
  t.is(admitted(), 300);
  t.true(sinks.every((s) => s.closed === undefined));
});

test('messages of a waiting session are answered once it is accepted', (t) => {
  const cluster = new TestCluster();
  cluster.start({ sessionsPerSecond: 10 });
  const node = cluster.nodes[0]!;
  // at this rate only one session is accepted immediately
  cluster.connect(node, 'first');
  const { sink, session } = cluster.connect(node, 'second');
  session.onMessage({ type: 'ping' }, cluster.now);
  t.deepEqual(sink.sent, []);
  cluster.run(500);
  // the node subscribes each client to its user's own channel
  t.deepEqual(sink.sent.map((m) => m.type).sort(), ['connected', 'pong', 'subscribed']);
});

test('after a join only the sessions whose home is the new node are moved, at the rate that it grants', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(2, { slots: 1024, sessionsPerSecond: SESSIONS_PER_SECOND });
  const sessions = Array.from({ length: 120 }, (_, i) => {
    const home = cluster.nodes.find((n) => n.core.homeOf(`@u${i}`).self)!;
    return { user: `u${i}`, ...cluster.connect(home, `u${i}`) };
  });
  cluster.run(2_000);
  const movesPerSecond = 10;
  const newNode = cluster.start({ seeds: [0], slots: 1024, sessionsPerSecond: movesPerSecond });
  cluster.runUntil(() => cluster.agreed(3), 10_000);
  const ofNewNode = sessions.filter((s) => newNode.core.homeOf(`@${s.user}`).self);
  const moved = () => sessions.filter((s) => s.sink.ofType('move').length > 0);
  t.true(ofNewNode.length > 2 * movesPerSecond);
  let before = moved().length;
  for (let i = 0; i < 20 && moved().length < ofNewNode.length; i++) {
    cluster.run(1_000);
    t.true(moved().length - before <= movesPerSecond, `${moved().length - before} in one second`);
    before = moved().length;
  }
  t.deepEqual(moved(), ofNewNode);
  t.true(moved().every((s) => s.sink.ofType('move')[0]!.url === newNode.url));
});

const FAULTS = {
  suspected: (cluster: TestCluster) => Object.assign(cluster, { delayMs: 800 }),
  unreachable: (cluster: TestCluster) => cluster.cut(cluster.nodes[0]!, cluster.nodes[1]!),
};

for (const [name, begin] of Object.entries(FAULTS)) {
  test(`clients that could not go to their home while it was ${name} move there once it is back`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(3);
    cluster.run(2_000);
    const [here, home] = cluster.nodes as [TestNode, TestNode];
    const user = Array.from({ length: 50 }, (_, i) => `u${i}`).find((one) => home.core.homeOf(`@${one}`).self)!;
    const { table } = here.core.placement;
    begin(cluster);
    cluster.runUntil(() => here.core.homeOf(`@${user}`).self, 5_000);
    const { sink } = cluster.connect(here, user);
    cluster.heal();
    Object.assign(cluster, { delayMs: 1 });
    cluster.run(5_000);
    t.is(here.core.placement.table, table);
    t.like(sink.ofType('move'), [{ url: home.url }]);
  });
}

test('a node that is too busy grants few moves, and its whole rate again once it has time', (t) => {
  const cluster = new TestCluster();
  const old = cluster.start({ sessionsPerSecond: 100_000 });
  const sinks = Array.from({ length: 4_000 }, (_, i) => cluster.connect(old, `u${i}`).sink);
  const moved = () => sinks.filter((sink) => sink.ofType('move').length > 0).length;
  const movedInASecond = () => {
    const before = moved();
    cluster.run(1_000);
    return moved() - before;
  };
  let busy = 1;
  cluster.busyShare = () => busy;
  cluster.start({ seeds: [0], sessionsPerSecond: 400 });
  cluster.runUntil(() => cluster.agreed(2), 10_000);
  cluster.run(1_000);
  // a tenth of the rate is left for new clients
  t.is(movedInASecond(), 36);
  busy = 0.5;
  cluster.run(1_000);
  t.is(movedInASecond(), 360);
});

test('a busy node takes the clients of a leaving one at its whole rate, however low that is', (t) => {
  const cluster = new TestCluster();
  cluster.busyShare = () => 1;
  cluster.start({ sessionsPerSecond: 2 });
  const leaving = cluster.start({ seeds: [0] });
  cluster.runUntil(() => cluster.agreed(2), 10_000);
  const users = Array.from({ length: 60 }, (_, i) => `u${i}`).filter((user) => leaving.core.homeOf(`@${user}`).self);
  const sinks = users.map((user) => cluster.connect(leaving, user).sink);
  leaving.core.drain(cluster.now);
  cluster.run(6_000);
  const moved = sinks.filter((sink) => sink.ofType('move').length > 0).length;
  t.true(moved >= 9 && moved <= 12, `${moved} in 6 s`);
});

test('when a node joins, only clients whose fallback nodes have changed get new URLs, once', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(7, { slots: 256 });
  const users = Array.from({ length: 100 }, (_, i) => `u${i}`);
  const homeOf = (user: string) => cluster.nodes.find((n) => n.core.homeOf(`@${user}`).self)!;
  const clients = users.map((user) => ({ user, ...cluster.connect(homeOf(user), user) }));
  cluster.run(1_000);
  const added = cluster.start({ seeds: [0], slots: 256 });
  cluster.runUntil(() => cluster.agreed(8), 10_000);
  cluster.run(1_000);
  const staying = clients.filter(({ sink }) => sink.ofType('move').length === 0);
  for (const { user, sink } of staying) {
    const wanted = added.core.locate(`@${user}`).copies.map(({ url }) => url);
    const isSame = String(sink.ofType('connected')[0]!.next) === String(wanted);
    t.deepEqual(
      sink.ofType('next').map(({ next }) => next),
      isSame ? [] : [wanted],
    );
  }
  t.deepEqual(new Set(staying.map(({ sink }) => sink.ofType('next').length)), new Set([0, 1]));
});

test('a client that ignores every `move` is still served by its old node', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(2, { slots: 64 });
  const users = Array.from({ length: 20 }, (_, i) => `u${i}`);
  const clients = users.map((user) =>
    cluster.connect(cluster.nodes.find((n) => n.core.homeOf(`@${user}`).self)!, user),
  );
  const newNode = cluster.start({ seeds: [0], slots: 64 });
  cluster.runUntil(() => cluster.agreed(3), 10_000);
  const i = users.findIndex((user) => newNode.core.homeOf(`@${user}`).self);
  cluster.run(60_000);
  const { sink } = clients[i]!;
  t.is(sink.closed, undefined);
  t.true(sink.ofType('move').length >= 1 && sink.ofType('move').length <= MOVE_TIMES.attemptsMax);
  cluster.publish(cluster.nodes[0]!, `@${users[i]}`, 'still here');
  cluster.run(200);
  t.is(sink.entries.at(-1)!.data, 'still here');
});

test('clients learn which node to use if theirs dies', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { sessionsPerSecond: SESSIONS_PER_SECOND });
  const home = cluster.nodes.find((n) => n.core.homeOf('@alice').self)!;
  const { sink } = cluster.connect(home, 'alice');
  cluster.run(100);
  const welcome = sink.ofType('connected')[0]!;
  const [successor] = cluster.nodes.filter((n) => n.url === welcome.next[0]);
  cluster.kill(home);
  cluster.runUntil(() => cluster.agreed(2), 10_000);
  t.true(successor!.core.homeOf('@alice').self, 'the first URL in `next` is that of the new owner');
});

test('a client that only publishes also learns the URLs of other nodes', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const { sink } = cluster.connect(cluster.nodes[0]!, '');
  cluster.run(100);
  t.deepEqual([...sink.ofType('connected')[0]!.next].sort(), [cluster.nodes[1]!.url, cluster.nodes[2]!.url].sort());
});
