/** A node that is blocked by its disk leaves its slots to the others, for as long as they can serve them. */
import test from 'ava';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { MemoryJournal } from '../../../sim/memory-journal.js';
import { TestCluster } from '../../cluster.js';

const timing = { ...TIMINGS.lan, forgetAfterMs: 30_000 };

function started(count: number, channels = {}) {
  const cluster = new TestCluster();
  const journals = Array.from({ length: count }, () => new MemoryJournal());
  for (const [i, journal] of journals.entries())
    cluster.start({ timing, slots: 16, channels, journal, seeds: i === 0 ? [] : [0] });
  cluster.runUntil(() => cluster.agreed(count), 20_000);
  cluster.run(2_000);
  const [slow, healthy] = [cluster.nodes[0]!, cluster.nodes.at(-1)!];
  function publishEverywhere(): void {
    const publishes = Array.from({ length: 16 }, (_, i) => cluster.publish(healthy, `room${i}`, 1));
    cluster.runUntil(() => publishes.every(({ result }) => result?.ok), 7_000);
  }
  return { cluster, journals, slow, health: slow.core.channels.health, publishEverywhere };
}

function withdrawn() {
  const all = started(3);
  all.journals[0]!.pace = 'blocking';
  all.cluster.runUntil(() => all.health.shouldLeaveBalancer, 1_000);
  all.journals[0]!.pace = 'slow';
  return all;
}

for (const [name, rounds] of [
  ['declared failed', 5],
  ['forgotten', 40],
] as const)
  test(`a node with a slow disk stays away while it is ${name}, and returns when the disk recovers`, (t) => {
    const { cluster, journals, slow, health, publishEverywhere } = withdrawn();
    t.false(slow.core.channels.lease.isHeld);
    publishEverywhere();
    for (let i = 0; i < rounds; i++) {
      cluster.stall([slow], 800);
      cluster.run(1_600);
      t.regex(health.outage!.message, /disk/);
      t.false(health.lease.isValid(cluster.now));
    }
    journals[0]!.pace = 'quick';
    cluster.runUntil(() => cluster.agreed(3) && health.outage === null, 3_000);
    publishEverywhere();
  });

test('a node refuses publishes as soon as it has withdrawn, so that their senders move on', (t) => {
  const { cluster, slow } = withdrawn();
  const publish = cluster.publish(slow, 'room', 1);
  cluster.run(10);
  t.like(publish.result, { ok: false, code: 'copies' });
});

test('a node that has withdrawn for its stalls does not return if they turn out to be slow writes', (t) => {
  const { cluster, journals, slow, health } = started(3);
  for (let i = 0; i < 3; i++) {
    cluster.stall([slow], 2_300);
    cluster.run(100);
  }
  // the node will have run steadily before any answer arrives
  cluster.delayMs = 200;
  journals[0]!.pace = 'blocking';
  for (let i = 0; i < 300; i++) {
    cluster.run(20);
    t.true(health.lease.isWithdrawn);
  }
});

test('peers take over without a suspicion, but ignore the announcement once the node is back', (t) => {
  const { cluster, journals, slow } = withdrawn();
  const { id, incarnation } = slow.core.membership.self;
  const { membership } = cluster.nodes[1]!.core;
  cluster.runUntil(() => membership.get(id)!.state === 'failed', 100);
  journals[0]!.pace = 'quick';
  cluster.runUntil(() => membership.get(id)!.state === 'alive' && cluster.agreed(3), 3_000);
  membership.onWithdrawn(id, incarnation, cluster.now);
  t.is(membership.get(id)!.state, 'alive');
});

test('a node stays away while one of its links takes seconds to reopen', (t) => {
  const { cluster, slow, health } = withdrawn();
  cluster.dropsFramesSilently = true;
  cluster.cut(slow, cluster.nodes[1]!);
  for (let i = 0; i < 60; i++) {
    cluster.run(100);
    t.true(health.lease.isWithdrawn);
  }
});

const LATER_FAULTS: Record<string, (all: ReturnType<typeof started>) => void> = {
  'a peer dies': ({ cluster }) => cluster.kill(cluster.nodes[1]!),
  'a peer hangs': ({ cluster }) => cluster.stall([cluster.nodes[1]!], 4_000),
  'another disk becomes slow': ({ journals }) => {
    journals[1]!.pace = 'blocking';
  },
};
for (const [name, inject] of Object.entries(LATER_FAULTS))
  test(`a node returns with its slow disk if ${name}`, (t) => {
    const all = withdrawn();
    all.publishEverywhere();
    inject(all);
    all.cluster.runUntil(
      () => all.cluster.nodes.every(({ alive, core }) => !alive || core.channels.health.outage === null),
      5_000,
    );
    t.notThrows(all.publishEverywhere);
  });

for (const { name, count = 3, blocked = 1, channels } of [
  { name: 'it is alone', count: 1 },
  { name: 'it has only one peer', count: 2 },
  { name: 'all disks are slow', blocked: 3 },
  { name: 'an entry may be only on slow nodes', count: 5, blocked: 2 },
  { name: 'it acknowledges entries alone', channels: { acks: 1 } },
  { name: 'the others are too few to commit', channels: { copies: 3, acks: 3 } },
  { name: 'its app depends on it', channels: { mayWithdraw: false } },
])
  test(`a node with a slow disk stays if ${name}`, (t) => {
    const { cluster, journals } = started(count, channels);
    for (const journal of journals.slice(0, blocked)) journal.pace = 'blocking';
    for (let i = 0; i < 50; i++) {
      cluster.run(100);
      t.false(cluster.nodes.some(({ core }) => core.channels.health.shouldLeaveBalancer));
    }
  });
