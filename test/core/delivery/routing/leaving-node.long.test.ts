/** A node that leaves answers every request that it has accepted. */
import test from 'ava';
import { CLOSE } from '../../../../lib/base/errors.js';
import { TestCluster } from '../../cluster.js';

function startCluster(): TestCluster {
  const cluster = new TestCluster();
  cluster.startAll(3);
  return cluster;
}

const ITEM = { channel: 'room', data: '1' };

test('publishes and reads that a node forwards while it leaves are all answered before it stops', (t) => {
  const cluster = startCluster();
  const leaving = cluster.nodes[2]!;
  const publishes: ReturnType<TestCluster['publish']>[] = [];
  const reads: boolean[] = [];
  leaving.core.drain(cluster.now);
  while (leaving.core.state !== 'left') {
    const channel = `room:${publishes.length % 20}`;
    publishes.push(cluster.publish(leaving, channel, 1));
    leaving.core.history(channel, '', 1, ({ ok }) => reads.push(ok), cluster.now);
    cluster.run(0.5);
  }
  cluster.run(100);
  t.is(publishes.filter(({ result }) => result?.ok).length, publishes.length);
  t.deepEqual(reads, Array(publishes.length).fill(true));
});

test('a client that only publishes is asked to move before its node leaves, and an idle one does not delay the drain', (t) => {
  const cluster = startCluster();
  const leaving = cluster.nodes[2]!;
  const [publisher, idle] = [cluster.connect(leaving, ''), cluster.connect(leaving, '')];
  publisher.session.onMessage({ type: 'publish', ref: 1, messages: [ITEM] }, cluster.now);
  leaving.core.drain(cluster.now);
  cluster.runUntil(() => publisher.sink.ofType('move').length > 0, 2_000);
  t.true(cluster.nodes.some((node) => node !== leaving && node.url === publisher.sink.ofType('move')[0]!.url));
  t.is(publisher.sink.closed, undefined);
  publisher.session.onClosed(cluster.now);
  cluster.runUntil(() => leaving.core.state === 'left', 3_000);
  t.is(idle.sink.closed?.code, CLOSE.draining);
});

test('a publisher that its API key has identified before `connect` is not asked to move, and does not delay the drain', (t) => {
  const cluster = startCluster();
  const leaving = cluster.nodes[2]!;
  const { session, sink } = cluster.connect(leaving, '');
  session.onMessage({ type: 'connect', relay: true }, cluster.now);
  session.onMessage({ type: 'publish', ref: 1, messages: [ITEM] }, cluster.now);
  leaving.core.drain(cluster.now);
  cluster.runUntil(() => leaving.core.state === 'left', 3_000);
  t.deepEqual([sink.ofType('move'), sink.closed?.code], [[], CLOSE.draining]);
});

test('a session is closed only after its publishes and queries are answered', (t) => {
  const cluster = startCluster();
  const { session, sink } = cluster.connect(cluster.nodes.find((node) => !node.core.homeOf('room').self)!, '');
  session.onMessage({ type: 'history', ref: 1, channel: 'room' }, cluster.now);
  session.onMessage({ type: 'presence', ref: 2, channel: 'room' }, cluster.now);
  session.closeAfterAnswers(CLOSE.draining, '', cluster.now);
  t.is(sink.closed, undefined);
  cluster.runUntil(() => sink.closed !== undefined, 1_000);
  t.deepEqual([sink.ofType('history').length, sink.ofType('presence').length], [1, 1]);
});
