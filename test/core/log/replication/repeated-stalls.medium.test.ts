/** A node that runs only for a moment between stalls leaves its slots to the others, if they can serve them. */
import test from 'ava';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { TestCluster } from '../../cluster.js';

function started(count: number, channels = {}): TestCluster {
  const cluster = new TestCluster();
  cluster.startAll(count, { timing: TIMINGS.lan, slots: 16, channels });
  cluster.run(2_000);
  return cluster;
}

for (const stallMs of [2_300, 3_000])
  test(`the others serve while a node keeps stalling for ${stallMs} ms, and it returns afterwards`, (t) => {
    const cluster = started(3);
    const [stalling, healthy] = [cluster.nodes[0]!, cluster.nodes[1]!];
    const { health } = stalling.core.channels;
    for (let round = 0; round < 3; round++) {
      const publishes = Array.from({ length: 16 }, (_, i) => cluster.publish(healthy, `room${i}`, round));
      for (let i = 0; i < 3; i++) {
        cluster.stall([stalling], stallMs);
        cluster.run(100);
      }
      t.true(publishes.every(({ result }) => result?.ok));
      t.false(health.lease.isValid(cluster.now));
      t.true(health.shouldLeaveBalancer);
      t.regex(health.outage!.message, /keeps stalling/);
      t.true(stalling.core.membership.members().every(({ state }) => state === 'alive'));
    }
    cluster.runUntil(() => cluster.agreed(3) && health.lease.isValid(cluster.now), 2_000);
    t.is(health.outage, null);
  });

for (const { name, count = 3, stalling = 1, stallMs = 2_300, runMs = 100, channels } of [
  { name: 'it is alone', count: 1 },
  { name: 'it has only one peer', count: 2 },
  { name: 'most nodes stall', stalling: 2 },
  { name: 'all nodes stall', stalling: 3 },
  { name: 'its lease outlasts the stalls', stallMs: 1_500 },
  { name: 'it has time to serve between the stalls', runMs: 500 },
  { name: 'the others are too few to commit', channels: { copies: 3, acks: 3 } },
  { name: 'its app depends on it', channels: { mayWithdraw: false } },
])
  test(`a node that keeps stalling stays if ${name}`, (t) => {
    const cluster = started(count, channels);
    for (let i = 0; i < 6; i++) {
      cluster.stall(cluster.nodes.slice(0, stalling), stallMs);
      cluster.run(runMs);
      t.false(cluster.nodes.some(({ core }) => core.channels.lease.isWithdrawn));
      t.true(cluster.agreed(count));
    }
  });

for (const [name, failed, withdraws] of [
  ['withdraws although not all peers report it', 0, true],
  ['stays if an entry may be only on it and on a failed node', 1, false],
] as const)
  test(`in a larger cluster, a node that keeps stalling ${name}`, (t) => {
    const cluster = started(7);
    const [stalling, ...others] = cluster.nodes;
    for (const node of others.slice(0, failed)) cluster.kill(node);
    cluster.run(6_000);
    for (let i = 0; i < 3; i++) {
      cluster.stall([stalling!], 2_300);
      cluster.run(100);
    }
    t.is(stalling!.core.channels.lease.isWithdrawn, withdraws);
  });
