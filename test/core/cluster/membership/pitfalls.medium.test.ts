/**
 * Tests for these bugs of other projects. The name of a test begins with the number of its bug. Number 26 is tested in
 * test/core/cluster/table.
 *
 * 1. Old news about a node's previous process wins over its restart (memberlist 311, habitat 5581).
 * 2. A late record revives a member that newer evidence had declared failed (al8n/memberlist 197).
 * 3. A removed member is added again by a suspicion, or by a peer that removes later (atomix 962, chitchat 155, scylla
 *    14991, CASSANDRA-21035).
 * 4. Tombstones fill the digest (quickwit 6653, memberlist 253).
 * 5. After a partition no node tries to reach failed members again (memberlist 222, ringpop-node 42, serf 605).
 * 6. Two clusters formed at start-up never merge (actor-ts 1176).
 * 7. A node that left cannot join again (memberlist 140, 217).
 * 8. One name, two addresses (memberlist 157, consul 733).
 * 9. A starved process declares others dead (consul 1212, serf 269, moleculer 891, Orleans 6153).
 * 10. One sick node starts a storm (consul 5567, 5928).
 * 11. Every node sends heartbeats to every other (moleculer 402, redis 3929).
 * 12. Many failures cause unlimited frames and dials (valkey 2291, 2277).
 * 13. Full comparisons that never converge (ringpop-node 143).
 * 14. A problem of a helper counts against the target (ringpop-node 46).
 * 15. Network paths that work in one direction only (Rapid (ATC 2018), cockroach 84289).
 * 16. Messages to or from a former identity (foca 34, 35).
 * 17. A new process has to wait until its predecessor times out (scalecube 132).
 * 18. Generations rejected because they are too far apart (CASSANDRA-10969, scylla 5164).
 * 19. Two generations of one node run at the same time (chitchat 94, 133).
 * 20. Clusters of two behave differently (ringpop-node 169).
 * 21. Every digest has an entry for every member (akka 23318, 29388).
 * 22. A node that hears that it was declared failed stops (Orleans 3332, 7505).
 * 23. Parts of one node use different views (pragmatica 445).
 * 24. Acting on the old table after slots have moved (supabase/realtime 2035, riak_core 78).
 * 25. Views diverge without being noticed (cadence 5672).
 * 26. Both copies on one node (chord-grpc 155, hazelcast 4256).
 * 27. A test that runs fewer nodes than its name says (memberlist, chitchat).
 */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { SimCluster } from '../../../sim/membership/cluster.js';
import { claim, TestIdentity, TestMembership } from './harness.js';

function formCluster(size: number, options: Partial<ConstructorParameters<typeof SimCluster>[0]> = {}): SimCluster {
  const cluster = new SimCluster({ seed: size, size, ...options });
  const ms = cluster.bootstrap(20_000);
  if (ms === undefined) throw new Error(`${size} nodes did not form a cluster`);
  return cluster;
}

function convergesWithin(cluster: SimCluster, withinMs: number): boolean {
  return cluster.runUntil(() => cluster.isConverged(), cluster.world.now + withinMs, 50);
}

test('1: a node that restarts after losing its disk is a member again, although others have old news about it', (t) => {
  const cluster = formCluster(5);
  for (let round = 0; round < 3; round++) {
    cluster.world.stop(3, 'kill');
    cluster.run(6_000);
    (cluster.world.hosts[3] as { disk: Map<string, unknown> }).disk.clear();
    cluster.start(3);
    t.true(convergesWithin(cluster, 2_000), `round ${round}`);
  }
});

test('1: if 19 of 20 nodes restart together, all are members again within 5 s', (t) => {
  const cluster = formCluster(20);
  for (let host = 1; host < 20; host++) cluster.world.stop(host, 'silence'); // their links stay open
  cluster.run(1_000);
  for (let host = 1; host < 20; host++) cluster.start(host);
  t.true(convergesWithin(cluster, 5_000));
});

test('2: an outdated record does not revive a member that was declared failed', (t) => {
  const node = new TestMembership();
  const [peer, a, b] = [new TestIdentity(), new TestIdentity(), new TestIdentity()];
  node.receive(a, [a.record(), b.record(), peer.record({ incarnation: 10 })]);
  node.membership.onLinkDown(peer.id, 'refused', 0);
  node.receive(a, [], [claim('refused', peer.record({ incarnation: 10 }), a)]);
  t.is(node.stateOf(peer), 'failed');
  node.receive(a, [peer.record({ incarnation: 2 })]);
  node.receive(a, [peer.record({ incarnation: 10 })]);
  t.is(node.stateOf(peer), 'failed');
});

test('3: a forgotten member does not come back through peers that forget it later', (t) => {
  const cluster = formCluster(4, { timing: { ...TIMINGS.lan, forgetAfterMs: 5_000 } });
  cluster.world.stop(3, 'kill');
  cluster.run(7_000);
  for (const observer of [0, 1, 2]) t.is(cluster.stateOf(3, observer), undefined);
  const revived: number[] = [];
  cluster.onChange = ({ subject }) => {
    if (subject === 3) revived.push(subject);
  };
  cluster.run(30_000);
  t.deepEqual(revived, []);
});

test('3: a node that was paused while the others forgot a member forgets it too', (t) => {
  const cluster = formCluster(5, { timing: { ...TIMINGS.lan, forgetAfterMs: 12_000 } });
  cluster.world.inject({ at: cluster.world.now, kind: 'stall', host: 4, forMs: 20_000 });
  cluster.run(100);
  cluster.world.stop(3, 'kill');
  cluster.run(17_000);
  t.is(cluster.stateOf(3, 0), undefined);
  cluster.run(20_000);
  for (const observer of [0, 1, 2, 4]) t.is(cluster.stateOf(3, observer), undefined);
});

test('4: the tombstones of nodes that left are limited in number, and do not lengthen the digest', (t) => {
  const node = new TestMembership({ timing: { ...TIMINGS.lan, forgetLeftAfterMs: 1_000 } });
  const sender = new TestIdentity();
  node.receive(sender, [sender.record()]);
  node.advance(100);
  for (let i = 0; i < 30; i++) {
    const gone = new TestIdentity();
    node.receive(sender, [gone.record({ state: 'left', incarnation: 1 })]);
  }
  // the live node with the lowest id announces which members are forgotten; if that is the sender, this node waits 30 s for it
  node.advance(40_000);
  t.is(node.membership.members().length, 2);
  t.is(node.membership.sizes().tombstones, 30);
  t.true(LIMITS.tombstonesMax <= 1_024);
  const withoutTombstones = new TestMembership();
  for (const { membership } of [node, withoutTombstones]) t.is(membership.digest().length, 16);
});

test('5: after a partition, nodes dial the members that they declared failed, even if their only seed is dead', (t) => {
  const cluster = formCluster(6, { seedsOf: (host) => (host === 0 ? [] : [0]) });
  cluster.world.stop(0, 'kill');
  const forMs = 60_000;
  cluster.world.inject({
    at: cluster.world.now,
    kind: 'partition',
    groups: [
      [1, 2],
      [3, 4, 5],
    ],
    forMs,
  });
  cluster.run(forMs);
  t.is(cluster.stateOf(1, 3), 'failed');
  t.true(convergesWithin(cluster, 15_000));
});

test('6: if two clusters form during a partition, they merge after it', (t) => {
  const cluster = new SimCluster({ seed: 6, size: 6, seedsOf: (host) => (host < 3 ? [0, 3] : [3, 0]) });
  cluster.world.inject({
    at: 0,
    kind: 'partition',
    groups: [
      [0, 1, 2],
      [3, 4, 5],
    ],
    forMs: 20_000,
  });
  cluster.start(0, 1, 2, 3, 4, 5);
  cluster.run(20_000);
  t.is(cluster.program(0)?.membership.sizes().live, 3);
  t.is(cluster.program(0)?.membership.self.state, 'alive');
  t.true(convergesWithin(cluster, 15_000));
});

test('7: a node that left can join again', (t) => {
  const cluster = formCluster(4);
  for (let round = 0; round < 3; round++) {
    cluster.world.inject({ at: cluster.world.now, kind: 'command', host: 2, command: 'leave' });
    cluster.run(2_000);
    t.is(cluster.stateOf(2, 0), 'left');
    cluster.start(2);
    t.true(convergesWithin(cluster, 2_000), `round ${round}`);
  }
});

test('8: if two processes have the same key, the later one continues and the earlier one stops', (t) => {
  const cluster = new SimCluster({ seed: 8, size: 4, identityOf: (host) => (host === 3 ? 2 : host) });
  cluster.start(0, 1, 2);
  // in its first 30 s, the earlier process would restart with a higher generation instead of stopping
  cluster.run(40_000);
  cluster.start(3);
  cluster.run(5_000);
  t.is(cluster.world.hosts[2]?.process, undefined);
  t.not(cluster.world.hosts[3]?.process, undefined);
  t.is(cluster.stateOf(2, 0), 'alive'); // as host 3, which has the same id
});

test('9: a node whose event loop stalled declares no other node failed, however long it stalled', (t) => {
  for (const forMs of [300, 1_000, 5_000, 20_000, 120_000]) {
    const cluster = formCluster(10);
    const wronglyFailed: string[] = [];
    cluster.onChange = ({ host, subject, to }) => {
      if (to === 'failed' && subject !== 4) wronglyFailed.push(`${subject} by ${host} after ${forMs} ms`);
    };
    cluster.world.inject({ at: cluster.world.now, kind: 'stall', host: 4, forMs });
    cluster.run(forMs + 30_000);
    t.deepEqual(wronglyFailed, []);
    t.true(cluster.isConverged());
  }
});

test('9: a node that stalls for less than the minimum time of a suspicion (3 s) is not declared failed', (t) => {
  for (let seed = 1; seed <= 40; seed++) {
    const cluster = new SimCluster({ seed, size: 10, startAsMembers: true });
    cluster.startWithFullViews(3_000);
    const wronglyFailed: number[] = [];
    cluster.onChange = ({ subject, to }) => {
      if (to === 'failed') wronglyFailed.push(subject);
    };
    cluster.world.inject({ at: cluster.world.now, kind: 'stall', host: 4, forMs: 2_900 });
    cluster.run(12_000);
    t.deepEqual(wronglyFailed, [], `seed ${seed}`);
  }
});

test('10: a node with a bad network does not make the others declare each other failed, and traffic stays low', (t) => {
  const cluster = formCluster(30);
  const wronglyFailed: number[] = [];
  cluster.onChange = ({ host, subject, to }) => {
    if (to === 'failed' && subject !== 7 && host !== 7) wronglyFailed.push(subject);
  };
  const before = cluster.world.network.counters.bytes;
  cluster.world.inject({ at: cluster.world.now, kind: 'loss', host: 7, in: 0.8, out: 0.3, forMs: 60_000 });
  cluster.run(70_000);
  t.deepEqual(wronglyFailed, []);
  const bytesPerSecond = (cluster.world.network.counters.bytes - before) / 70;
  t.true(bytesPerSecond / 30 < 4_000, 'per node');
});

test('11: a node sends as many messages per second in a cluster of 200 nodes as in one of 20', (t) => {
  const perNode = [20, 200].map((size) => {
    const cluster = new SimCluster({ seed: 1, size, startAsMembers: true });
    cluster.startWithFullViews(10_000);
    t.is(cluster.world.hosts.length, size);
    const before = cluster.world.network.counters.messages;
    cluster.run(10_000);
    return (cluster.world.network.counters.messages - before) / size / 10;
  });
  t.true(Math.abs((perNode[0] as number) - (perNode[1] as number)) < 1, perNode.join());
});

test('12: if 20 of 60 nodes die together, they are dialled at a limited rate', (t) => {
  const cluster = new SimCluster({ seed: 12, size: 60, startAsMembers: true });
  cluster.startWithFullViews(10_000);
  for (let host = 1; host <= 20; host++) cluster.world.stop(host, 'silence');
  t.true(convergesWithin(cluster, 12_000));
  const before = cluster.world.network.counters.dials;
  cluster.run(20_000);
  const perSecond = (cluster.world.network.counters.dials - before) / 20;
  // about 10 are expected: 40 live nodes each dial a random member every 5 s, and together 2 failed ones per second
  t.true(perSecond < 16, `${perSecond}`);
});

test('13: after a partition that cut off 2 of 40 nodes, all views agree within 15 s', (t) => {
  const cluster = new SimCluster({ seed: 13, size: 40, startAsMembers: true });
  cluster.startWithFullViews(5_000);
  cluster.world.inject({
    at: cluster.world.now,
    kind: 'partition',
    groups: [[0, 1], Array.from({ length: 38 }, (_, i) => i + 2)],
    forMs: 30_000,
  });
  cluster.run(30_000);
  t.true(convergesWithin(cluster, 15_000));
});

test('14: if a helper cannot reach the target of a probe either, this does not count against the target', (t) => {
  const node = new TestMembership();
  const peers = [new TestIdentity(), new TestIdentity(), new TestIdentity(), new TestIdentity()];
  node.receive(
    peers[0] as TestIdentity,
    peers.map((peer) => peer.record()),
  );
  const findRequest = () => node.sent.find(({ message }) => message.type === 'ping-request');
  for (let step = 0; step < 60 && !findRequest(); step++) node.advance(10);
  const request = findRequest();
  if (request?.message.type !== 'ping-request') return t.fail('no helper was asked');
  const { seq, target } = request.message;
  node.membership.onMessage(request.to, { type: 'nack', seq }, node.now);
  t.is(node.membership.get(target)?.state, 'alive');
  node.membership.onMessage(target, { type: 'ack', seq }, node.now);
  node.advance(TIMINGS.lan.probeIntervalMs); // without the ack, the probe would fail by then
  t.is(node.membership.get(target)?.state, 'alive');
});

test('15: if one node can no longer send to one other, but all else works, no node is declared failed', (t) => {
  const cluster = formCluster(8);
  const wronglyFailed: number[] = [];
  cluster.onChange = ({ subject, to }) => {
    if (to === 'failed') wronglyFailed.push(subject);
  };
  cluster.world.inject({ at: cluster.world.now, kind: 'cut', from: [2], to: [5], forMs: 60_000 });
  cluster.run(70_000);
  t.deepEqual(wronglyFailed, []);
});

test('16: news about a former generation does not affect the current one', (t) => {
  const node = new TestMembership();
  const [peer, a] = [new TestIdentity(), new TestIdentity()];
  node.receive(a, [a.record(), peer.record({ generation: 2_000 })]);
  for (const kind of ['suspect', 'refused', 'failed', 'forgotten'] as const)
    node.receive(a, [], [claim(kind, peer.record({ generation: 1_000, incarnation: 50 }), a)]);
  t.is(node.stateOf(peer), 'alive');
  t.is(node.membership.get(peer.id)?.record.generation, 2_000);
});

test('17: a new generation replaces the old one at once, without a suspicion', (t) => {
  const node = new TestMembership();
  const peer = new TestIdentity();
  node.receive(peer, [peer.record()]);
  node.receive(peer, [peer.record({ generation: 3_000, state: 'joining' })]);
  t.is(node.stateOf(peer), 'joining');
  t.is(node.membership.get(peer.id)?.record.generation, 3_000);
});

test('18: a generation, which is taken from the clock, may be far in the future or the past', (t) => {
  const node = new TestMembership();
  const peer = new TestIdentity();
  node.receive(peer, [peer.record({ generation: 1 })]);
  node.receive(peer, [peer.record({ generation: 8_000_000_000_000_000 })]);
  t.is(node.membership.get(peer.id)?.record.generation, 8_000_000_000_000_000);
});

test('18: a node whose clock was set back before a restart joins again', (t) => {
  const cluster = formCluster(5);
  cluster.world.stop(2, 'kill');
  const host = cluster.world.hosts[2] as { disk: Map<string, unknown>; skewMs: number };
  // without its disk, the node forgets its last generation, which was higher
  host.disk.clear();
  host.skewMs = -400 * 86_400_000;
  cluster.run(3_000);
  cluster.start(2);
  t.true(convergesWithin(cluster, 5_000));
});

test('19: two generations of one node are never both in a view', (t) => {
  const cluster = formCluster(4);
  for (let round = 0; round < 5; round++) {
    cluster.world.stop(1, 'kill');
    cluster.start(1);
    for (let step = 0; step < 50; step++) {
      cluster.run(20);
      for (const observer of [0, 2, 3]) {
        const ids =
          cluster
            .program(observer)
            ?.membership.members()
            .map((m) => m.id) ?? [];
        t.is(new Set(ids).size, ids.length);
      }
    }
  }
  t.true(convergesWithin(cluster, 2_000));
});

for (const size of [1, 2, 3]) {
  test(`20: a cluster of ${size} ${size === 1 ? 'survives a stall' : 'survives a dead node, a partition and a stall'}`, (t) => {
    const cluster = formCluster(size);
    t.is(cluster.world.hosts.length, size);
    const lastHost = size - 1;
    if (size > 1) {
      for (const silently of [false, true]) {
        cluster.world.stop(lastHost, silently ? 'silence' : 'kill');
        t.true(
          cluster.runUntil(() => cluster.stateOf(lastHost, 0) === 'failed', cluster.world.now + 8_000),
          `dead, silently: ${silently}`,
        );
        cluster.start(lastHost);
        t.true(convergesWithin(cluster, 3_000));
      }
      cluster.world.inject({ at: cluster.world.now, kind: 'partition', groups: [[0], [lastHost]], forMs: 90_000 });
      cluster.run(90_000);
      t.true(convergesWithin(cluster, 15_000), 'healed');
    }
    cluster.world.inject({ at: cluster.world.now, kind: 'stall', host: lastHost, forMs: 2_500 });
    cluster.run(10_000);
    t.true(cluster.isConverged());
  });
}

test('21: a digest has 16 hex digits whatever the size of the cluster, and equal views have equal digests', (t) => {
  const cluster = formCluster(30);
  const digests = new Set(cluster.world.hosts.map((host) => cluster.program(host.index)?.membership.digest()));
  t.is(digests.size, 1);
  t.is([...digests][0]?.length, 16);
});

test('22: a node that learns that it was declared failed refutes it with a higher incarnation and continues', (t) => {
  const node = new TestMembership();
  const peer = new TestIdentity();
  node.receive(peer, [peer.record()]);
  for (const kind of ['suspect', 'failed', 'forgotten'] as const) {
    const before = node.membership.self.incarnation;
    node.receive(peer, [], [claim(kind, node.membership.self, peer)]);
    t.is(node.membership.self.incarnation, before + 1);
    const answer = node.sentTo(peer).at(-1);
    t.true(answer?.type === 'news' && answer.records[0]?.incarnation === before + 1);
  }
  t.is(node.supersededBy, undefined);
});

test('23 and 24: the table gets the members in id order, live or failed, but not those that are joining or have left', (t) => {
  const node = new TestMembership();
  const [a, b, c, d] = [new TestIdentity(), new TestIdentity(), new TestIdentity(), new TestIdentity()];
  node.receive(a, [
    a.record({ weight: 3, zone: 'x' }),
    b.record({ state: 'joining' }),
    c.record({ state: 'draining' }),
    d.record({ state: 'left' }),
  ]);
  const ids = node.membership.provisioned().map((m) => m.id);
  t.deepEqual(ids, [node.identity.id, a.id, c.id].sort());
  node.membership.onLinkDown(a.id, 'refused', 0);
  node.receive(c, [], [claim('refused', a.record(), c)]);
  t.deepEqual(
    node.membership.provisioned().find((m) => m.id === a.id),
    { id: a.id, weight: 3, zone: 'x', live: false },
  );
});

test('25: nodes notice that their views differ, and agree again within 3.5 s', (t) => {
  const cluster = formCluster(12);
  cluster.world.inject({ at: cluster.world.now, kind: 'loss', host: 3, in: 1, out: 0, forMs: 2_000 });
  cluster.world.inject({ at: cluster.world.now + 100, kind: 'command', host: 5, command: 'leave' });
  cluster.run(1_800);
  t.not(cluster.program(3)?.membership.digest(), cluster.program(0)?.membership.digest());
  cluster.run(3_500);
  t.is(cluster.program(3)?.membership.digest(), cluster.program(0)?.membership.digest());
});

test('27: a simulated cluster has as many nodes as its test asks for', (t) => {
  for (const size of [2, 10, 50]) {
    const cluster = formCluster(size);
    t.is(cluster.world.hosts.filter((host) => host.process).length, size);
    t.is(cluster.program(size - 1)?.membership.members().length, size);
  }
});
