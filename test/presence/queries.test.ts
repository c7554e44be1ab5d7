/** A node that cannot know who reads a channel says so, and never answers "nobody" instead. */
import test from 'ava';
import { PRESENCE_TIMES } from '../../lib/core/presence/times.js';
import { TestCluster, type TestNode } from '../core/cluster.js';

/** Alice reads the room at the first node. */
function startCluster(): TestCluster {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const { session } = cluster.connect(cluster.nodes[0]!, 'alice', { relay: true });
  session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
  cluster.run(100);
  return cluster;
}

/** Returns the users, or the code of the error. `meanwhile` runs right after the question. */
function ask(cluster: TestCluster, node: TestNode, meanwhile = (): void => undefined): string {
  const { session, sink } = cluster.connect(node, '', { relay: true });
  session.onMessage({ type: 'presence', ref: 1, channel: 'room' }, cluster.now);
  meanwhile();
  const answer = () => sink.ofType('presence')[0]?.users.join() ?? sink.ofType('error')[0]?.error.code;
  cluster.runUntil(() => answer() !== undefined, PRESENCE_TIMES.queryMs + 1_000);
  return answer()!;
}

test('a node that joins refuses the question until it knows the cluster', (t) => {
  const cluster = startCluster();
  const joiner = cluster.start({ seeds: [0] });
  t.is(ask(cluster, joiner), 'starting');
  cluster.runUntil(() => joiner.core.state === 'serving', 20_000);
  t.is(ask(cluster, joiner), 'alice');
});

test('a question that is lost with a link is asked again', (t) => {
  const cluster = startCluster();
  const [first, second] = cluster.nodes as [TestNode, TestNode];
  t.is(
    ask(cluster, second, () => cluster.breakLink(first, second)),
    'alice',
  );
});

test('the question fails while a live node cannot be reached, and is answered without a node that has died', (t) => {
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
