/** The presence events that apps get. */
import test from 'ava';
import type { PresenceEvent } from '../../../../lib/core/features/presence/types.js';
import { decodeFrame } from '../../../../lib/wire/peer/peer-frame.js';
import { decodePresence, PRESENCE_FROM } from '../../../../lib/wire/peer/presence.js';
import { TestCluster, type TestNode } from '../../cluster.js';

/** Collects the events that the apps on all nodes get, in order, such as `join room alice`. */
function observe(cluster: TestCluster): string[] {
  const events: string[] = [];
  for (const node of cluster.nodes) node.core.observePresence((event) => events.push(describe(event)), cluster.now);
  return events;
}

function describe(event: PresenceEvent): string {
  return [event.type, 'channel' in event ? event.channel : '', 'user' in event ? event.user : '']
    .filter(Boolean)
    .join(' ');
}

function enter(cluster: TestCluster, node: TestNode, user: string): ReturnType<TestCluster['connect']> {
  const client = cluster.connect(node, user, { relay: true });
  client.session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
  return client;
}

/** Starts a cluster, and waits as long as new owners wait for reports of users (`PRESENCE_TIMES.settleMs`). */
function startCluster(count: number): TestCluster {
  const cluster = new TestCluster();
  cluster.startAll(count);
  cluster.run(4_000);
  return cluster;
}

test('the cluster reports each event once, even if a user has three tabs on three nodes', (t) => {
  const cluster = startCluster(3);
  const events = observe(cluster);
  const tabs = cluster.nodes.map((node) => enter(cluster, node, 'alice'));
  cluster.run(1_000);
  t.deepEqual(events.toSorted(), ['connect alice', 'join room alice', 'occupied room']);
  for (const { session } of tabs) session.onClosed(cluster.now);
  events.length = 0;
  cluster.run(5_000);
  t.deepEqual(events.toSorted(), ['disconnect alice', 'leave room alice', 'vacated room']);
});

test('an anonymous reader occupies a channel', (t) => {
  const cluster = startCluster(2);
  const events = observe(cluster);
  const reader = enter(cluster, cluster.nodes[0]!, '');
  cluster.run(500);
  reader.session.onClosed(cluster.now);
  cluster.run(5_000);
  t.deepEqual(events, ['occupied room', 'vacated room']);
});

test('users who are present when the app starts to observe cause no event', (t) => {
  const cluster = startCluster(3);
  for (const node of cluster.nodes) enter(cluster, node, `early${node.index}`);
  cluster.run(500);
  const events = observe(cluster);
  cluster.run(6_000);
  t.deepEqual(events, []);
  enter(cluster, cluster.nodes[1]!, 'late');
  cluster.run(500);
  t.deepEqual(events.toSorted(), ['connect late', 'join room late']);
});

test('when the owner of a channel dies, the next owner reports exactly once that a user of the dead node has left', (t) => {
  const cluster = startCluster(3);
  const events = observe(cluster);
  const owner = cluster.nodes.find((n) => n.core.homeOf('room').self)!;
  // a user whose own channel has the same owner, so `disconnect` must also come from a new owner
  const users = Array.from({ length: 40 }, (_, i) => `u${i}`).filter((user) => owner.core.homeOf(`@${user}`).self);
  const gone = users[0]!;
  enter(cluster, owner, gone);
  for (const node of cluster.nodes) if (node !== owner) enter(cluster, node, `stays${node.index}`);
  cluster.run(1_000);
  t.is(events.length, 1 + 2 * 3, 'the room is occupied, and three users connect and join');
  events.length = 0;
  cluster.kill(owner);
  cluster.run(15_000);
  t.deepEqual(events.toSorted(), [`disconnect ${gone}`, `leave room ${gone}`]);
});

test('when a node joins and takes over channels, the apps get no events', (t) => {
  const cluster = startCluster(2);
  const events = observe(cluster);
  for (let i = 0; i < 30; i++) enter(cluster, cluster.nodes[i % 2]!, `u${i}`);
  cluster.run(1_000);
  t.is(events.length, 1 + 2 * 30, 'the room is occupied, and 30 users connect and join');
  events.length = 0;
  const joiner = cluster.start({ seeds: [0] });
  joiner.core.observePresence((event) => events.push(describe(event)), cluster.now);
  cluster.runUntil(() => cluster.agreed(3), 20_000);
  cluster.run(10_000);
  t.deepEqual(events, []);
});

test('no event is repeated if two nodes join a second after each other', (t) => {
  const cluster = startCluster(1);
  const events = observe(cluster);
  for (let i = 0; i < 60; i++) enter(cluster, cluster.nodes[0]!, `u${i}`);
  cluster.run(6_000);
  events.length = 0;
  for (const count of [2, 3]) {
    cluster.start({ seeds: [0] }).core.observePresence((event) => events.push(describe(event)), cluster.now);
    cluster.runUntil(() => cluster.agreed(count), 10_000);
    cluster.run(1_000);
  }
  cluster.run(10_000);
  t.deepEqual(events, []);
});

test('when a node joins and leaves under many users, each turn is about few channels, and the apps get no events', (t) => {
  const cluster = new TestCluster();
  const options = { slots: 4_096, sessionsPerSecond: 1e6 };
  cluster.startAll(2, options);
  const events = observe(cluster);
  for (let i = 0; i < 8_000; i++) cluster.connect(cluster.nodes[i % 2]!, `u${i}`, { relay: true });
  cluster.run(8_000);
  t.is(events.splice(0).length, 8_000);
  const namedInTurn = new Map<TestNode, number>();
  let namedMax = 0;
  cluster.onOutput = (node, frame) => {
    const encoded = frame === null ? [] : decodeFrame(frame).messages.filter(([type]) => Number(type) >= PRESENCE_FROM);
    const named = encoded
      .map(decodePresence)
      .flatMap((m): unknown => ('items' in m ? m.items : 'channels' in m ? m.channels : m));
    namedInTurn.set(node, frame === null ? 0 : (namedInTurn.get(node) ?? 0) + named.length);
    namedMax = Math.max(namedMax, namedInTurn.get(node)!);
  };
  const { core } = cluster.start({ ...options, seeds: [0] });
  core.observePresence((event) => events.push(describe(event)), cluster.now);
  cluster.runUntil(() => cluster.agreed(3), 20_000);
  cluster.run(8_000);
  core.drain(cluster.now);
  cluster.runUntil(() => core.state === 'left', 20_000);
  cluster.kill(cluster.nodes[2]!);
  cluster.run(8_000);
  t.deepEqual(events, []);
  t.true(namedMax <= 1_000, `${namedMax} channels in one turn`);
});

for (const change of ['joins', 'drains']) {
  test(`each short visit ends with a disconnect, even if it comes just before its channel moves because a node ${change}`, (t) => {
    const cluster = startCluster(2);
    Object.assign(cluster, { delayMs: 20 });
    const events = observe(cluster);
    const [first, second] = cluster.nodes as [TestNode, TestNode];
    if (change === 'drains') second.core.drain(cluster.now);
    else cluster.start({ seeds: [0] }).core.observePresence((event) => events.push(describe(event)), cluster.now);
    for (let i = 0; i < 400; i++) {
      const { session } = cluster.connect(first, `u${i}`, { relay: true });
      cluster.run(5);
      session.onClosed(cluster.now);
    }
    cluster.run(15_000);
    const online = new Set<string>();
    for (const [type, user] of events.map((event) => event.split(' '))) {
      if (type === 'connect') online.add(user!);
      else online.delete(user!);
    }
    t.true(events.length > 100);
    t.deepEqual([...online], []);
  });
}
