/** An owner whose presence backlog is seconds behind must not take a report that waits there for one that is missing. */
import test from 'ava';
import { PresenceBacklog } from '../../../../lib/core/features/presence/presence-backlog.js';
import { PRESENCE_TIMES } from '../../../../lib/core/features/presence/times.js';
import { COST_PER_TURN } from '../../../../lib/core/runtime/slices.js';
import { TestCluster, type TestNode } from '../../cluster.js';

const LAG_MS = 9_000;

function start() {
  const cluster = new TestCluster();
  cluster.startAll(2);
  const owner = cluster.nodes.find((node) => node.core.homeOf('room').self)!;
  const other = cluster.nodes.find((node) => node !== owner)!;
  const events: string[] = [];
  owner.core.observePresence((event) => {
    if (event.type === 'join' || event.type === 'leave') events.push(`${event.type} ${event.user}`);
  }, cluster.now);
  cluster.run(4_000);
  const enter = (node: TestNode, user: string) => {
    const client = cluster.connect(node, user, { relay: true });
    client.session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
    return client;
  };
  return { cluster, owner, other, events, enter };
}

/** Puts work into the node's backlog that takes `LAG_MS`. */
function lag(cluster: TestCluster, node: TestNode): void {
  const until = cluster.now + LAG_MS;
  function* work() {
    while (cluster.now < until) yield COST_PER_TURN;
  }
  const { add } = PresenceBacklog.prototype;
  PresenceBacklog.prototype.add = function (steps, budget) {
    PresenceBacklog.prototype.add = add;
    this.add(work(), budget);
    this.add(steps, budget);
  };
  // each batch adds to the backlog
  cluster.now += PRESENCE_TIMES.batchMs;
  node.core.tick(cluster.now);
}

for (const how of ['disconnects', 'unsubscribes']) {
  test(`a user who reads at another node, and then ${how} at the owner, does not leave`, (t) => {
    const { cluster, owner, other, events, enter } = start();
    const before = enter(owner, 'alice');
    cluster.run(4_000);
    lag(cluster, owner);
    const after = enter(other, 'alice');
    cluster.run(100);
    if (how === 'disconnects') before.session.onClosed(cluster.now);
    else before.session.onMessage({ type: 'unsubscribe', channel: 'room' }, cluster.now);
    cluster.run(2 * LAG_MS);
    t.deepEqual(events, ['join alice']);
    after.session.onClosed(cluster.now);
    cluster.run(3_000);
    t.deepEqual(events, ['join alice', 'leave alice']);
  });
}

test('the key of a user who has just come lasts until the user has gone', (t) => {
  const { cluster, owner, other, enter } = start();
  const { sink } = enter(owner, 'bob');
  cluster.run(4_000);
  lag(cluster, owner);
  const alice = enter(other, 'alice');
  cluster.publish(other, 'room', 'here', undefined, undefined, { user: 'alice', key: 'k', while: 'connected' });
  const values = () => sink.entries.map(({ data }) => data);
  cluster.run(2 * LAG_MS);
  t.deepEqual(values(), ['here']);
  alice.session.onClosed(cluster.now);
  cluster.run(5_000);
  t.deepEqual(values(), ['here', null]);
});

for (const present of [[], ['bob']]) {
  test(`a visit to a room of ${present.length} that ends before its report is handled has its events`, (t) => {
    const { cluster, owner, other, events, enter } = start();
    for (const user of present) enter(owner, user);
    cluster.run(4_000);
    lag(cluster, owner);
    const { session } = enter(other, 'alice');
    cluster.run(500);
    session.onClosed(cluster.now);
    cluster.run(2 * LAG_MS);
    t.deepEqual(events.slice(present.length), ['join alice', 'leave alice']);
  });
}
