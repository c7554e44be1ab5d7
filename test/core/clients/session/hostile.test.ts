/** Clients that send invalid requests, or too many. */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { TestCluster, type TestNode } from '../../cluster.js';

test('a client with an invalid position is refused without having to wait, and leaves no session', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1, { sessionsPerSecond: 10 });
  const [node] = cluster.nodes as [TestNode];
  for (let i = 0; i < 50; i++) cluster.connect(node, `user${i}`);
  t.true(node.core.sessions.admissionQueueLength > 0);
  const before = node.core.sessions.admitted.size + node.core.sessions.admissionQueueLength;
  t.throws(() => cluster.connect(node, 'eve', { after: 'bogus' }), { message: /position/ });
  t.is(node.core.sessions.admitted.size + node.core.sessions.admissionQueueLength, before);
  t.notThrows(() => cluster.run(10_000));
  t.is(node.core.sessions.admitted.size, 50);
});

test('many connections of one user, or from one address, do not delay other clients, and are all accepted in the end', (t) => {
  const cluster = new TestCluster();
  cluster.start({ sessionsPerSecond: 10 });
  const [node] = cluster.nodes as [TestNode];
  const floodSinks = Array.from({ length: 200 }, (_, i) => [
    cluster.connect(node, 'eve', { address: `address ${i}` }).sink,
    cluster.connect(node, `user ${i}`, { address: 'shared' }).sink,
  ]).flat();
  cluster.run(1_000);
  const honest = ['alice', 'bob'].map((user) => cluster.connect(node, user, { address: `of ${user}` }).sink);
  cluster.run(1_000);
  t.deepEqual(
    honest.map((sink) => sink.ofType('connected').length),
    [1, 1],
  );
  cluster.run(60_000);
  t.is(floodSinks.filter((sink) => sink.ofType('connected').length === 1).length, floodSinks.length);
});

test('requests of a client that does not read its answers fast enough are ignored', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1);
  const [node] = cluster.nodes as [TestNode];
  const { sink, session } = cluster.connect(node, 'eve');
  for (let i = 0; i < 20; i++) cluster.publish(node, 'room', i);
  cluster.run(100);
  const answers = () => sink.ofType('history').length + sink.ofType('subscribed').length + sink.entries.length;
  const ask = () => {
    session.onMessage({ type: 'history', ref: 1, channel: 'room', after: 'start', limit: 10 }, cluster.now);
    session.onMessage({ type: 'subscribe', channel: 'room', after: 'start' }, cluster.now);
  };
  const before = answers();
  // its queue of unsent messages has reached the limit
  sink.full = true;
  ask();
  cluster.run(100);
  t.is(answers(), before);
  sink.full = false;
  ask();
  cluster.run(100);
  t.is(answers(), before + 2 + 20, 'an answer to each request, and the 20 messages');
});

test('the number of a connection’s unanswered queries to other nodes is limited', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(2);
  const [node] = cluster.nodes as [TestNode];
  const remoteChannel = Array.from({ length: 100 }, (_, i) => `room${i}`).find((c) => !node.core.homeOf(c).self)!;
  const { sink, session } = cluster.connect(node, 'eve', { relay: true });
  cluster.run(100);
  /** Sends `count` queries together, and returns how many were answered and how many refused. */
  const ask = (count: number, after = 'start') => {
    for (let ref = 0; ref < count; ref++)
      session.onMessage({ type: 'history', ref, channel: remoteChannel, after }, cluster.now);
    cluster.run(500);
    const counts = [sink.ofType('history').length, sink.ofType('error').length];
    sink.sent.length = 0;
    return counts;
  };
  t.deepEqual(ask(3 * LIMITS.queriesPerSession), [LIMITS.queriesPerSession, 2 * LIMITS.queriesPerSession]);
  // an invalid query is refused immediately, so it never counts as unanswered
  t.deepEqual(ask(2 * LIMITS.queriesPerSession, 'bogus'), [0, 2 * LIMITS.queriesPerSession]);
  t.deepEqual(ask(LIMITS.queriesPerSession), [LIMITS.queriesPerSession, 0]);
});

test('history is not read for a client that has left or used up its quota', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1);
  const { core } = cluster.nodes[0]!;
  const ask = (mayContinue: boolean): unknown => {
    let code: unknown;
    const answer: Parameters<typeof core.history>[3] = (result) => {
      code = result.ok ? 'read' : result.error.code;
    };
    core.history('room', 'start', 10, answer, cluster.now, { mayContinue: () => mayContinue });
    cluster.run(100);
    return code;
  };
  t.is(ask(true), 'read');
  t.is(ask(false), 'too-many');
});

for (const before of ['now', 'start', 'last-5', 'bogus']) {
  test(`history before "${before}" is refused once as a bad position, whichever node owns the channel`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(2);
    const codes = cluster.nodes.map((node) => {
      const { sink, session } = cluster.connect(node, 'eve', { relay: true });
      session.onMessage({ type: 'history', ref: 1, channel: 'room', before }, cluster.now);
      cluster.run(2 * TIMEOUTS.readMs);
      return sink.ofType('error').map(({ error }) => error.code);
    });
    t.deepEqual(codes, [['bad-position'], ['bad-position']]);
  });
}
