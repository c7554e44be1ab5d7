/** A join or a leave with the default number of slots: no step of it takes long, and publishes hardly wait. */
import test from 'ava';
import { Placement } from '../../lib/core/cluster/placement.js';
import { CHANNELS_DEFAULTS } from '../../lib/core/log/options.js';
import { Slices } from '../../lib/core/runtime/slices.js';
import { decodeFrame } from '../../lib/wire/peer/peer-frame.js';
import { decodeReplication, encodeReplication } from '../../lib/wire/peer/replication.js';
import { TestCluster } from './cluster.js';

const SLOTS = 16_384;
const [ASK] = encodeReplication({ type: 'ask', request: 1, slots: [], held: [] });

test('the next table is computed in slices, and adopting it computes nothing', (t) => {
  const memberOf = (id: string, state: string) => ({
    id,
    state,
    met: true,
    record: { state, weight: 1, zone: '', version: '0' },
  });
  const members = ['a', 'b', 'c'].map((id) => memberOf(id, 'alive'));
  const slices = new Slices(() => undefined);
  let plans = 0;
  const ports = {
    self: 'a' as never,
    slices,
    membership: { members: () => members as never },
    core: { planChanged: () => void plans++ },
  };
  const placement = new Placement({ slots: SLOTS, copies: 3, loadTolerance: 0 }, ports);
  placement.adopt();
  members.push(memberOf('d', 'joining'));
  placement.planNext();
  let turns = 0;
  for (; plans === 0 && turns < 1_000; turns++) slices.run(0);
  t.true(turns > 10 && plans === 1, `${turns} turns`);
  const next = placement.nextTable;
  t.false(placement.hasPlanComeTrue);
  members[3] = memberOf('d', 'alive');
  t.true(placement.hasPlanComeTrue);
  placement.adopt();
  t.is(placement.table, next!);
});

const CHANGES: Record<string, (cluster: TestCluster) => () => boolean> = {
  joins(cluster) {
    const node = cluster.start({ seeds: [0], slots: SLOTS });
    return () => node.core.state === 'serving';
  },
  leaves(cluster) {
    const { core } = cluster.nodes[2]!;
    core.drain(cluster.now);
    return () => core.state === 'left';
  },
};

for (const [name, change] of Object.entries(CHANGES)) {
  test(`while a node ${name}, nodes ask about few slots at a time, and publishes wait for a few round trips`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(3, { slots: SLOTS });
    cluster.run(1_000);
    let askedMax = 0;
    cluster.onOutput = (_, frame) => {
      const asks = frame === null ? [] : decodeFrame(frame).messages.filter(([type]) => type === ASK);
      for (const ask of asks.map(decodeReplication))
        if (ask.type === 'ask') askedMax = Math.max(askedMax, ask.slots.length);
    };
    const isOver = change(cluster);
    let waitedMaxMs = 0;
    for (let i = 0, after = 0; after < 100 && i < 5_000; i++, after += isOver() ? 1 : 0) {
      const sentAt = cluster.now;
      const sent = Array.from({ length: 8 }, (_, k) => cluster.publish(cluster.nodes[k % 2]!, `c${i}-${k}`, i));
      cluster.runUntil(() => sent.every(({ result }) => result?.ok), 2_000);
      waitedMaxMs = Math.max(waitedMaxMs, cluster.now - sentAt);
    }
    t.true(isOver());
    t.true(askedMax > 0 && askedMax <= SLOTS / 16, `${askedMax} slots`);
    t.true(waitedMaxMs < CHANNELS_DEFAULTS.takeoverDelayMs, `${waitedMaxMs} ms`);
  });
}

test('all nodes adopt the table within one trip after a node has joined, without waiting for gossip', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(8);
  cluster.run(1_000);
  const { core } = cluster.start({ seeds: [0] });
  cluster.runUntil(() => core.membership.get(core.id)!.state === 'alive', 10_000);
  cluster.run(2 * cluster.delayMs);
  t.deepEqual(cluster.nodes.map((node) => node.core.placement.listsAsLive(core.id)).slice(0, 8), Array(8).fill(true));
});

test('a node that hears of a joining node before it meets it also adopts the table within one trip', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  cluster.run(1_000);
  const late = cluster.nodes[2]!;
  const joiner = cluster.start({ seeds: [0] });
  const { id, membership } = joiner.core;
  cluster.cut(joiner, late);
  cluster.runUntil(() => late.core.membership.get(id)?.met === false, 1_000);
  cluster.heal();
  cluster.runUntil(() => membership.get(id)!.state === 'alive', 10_000);
  const planned = late.core.placement.nextTable;
  cluster.run(2 * cluster.delayMs);
  t.true(late.core.placement.listsAsLive(id));
  t.is(late.core.placement.table, planned!);
});

test('no slot has two owners if the others adopt the table later than the node that joins, as earlier releases do', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { slots: SLOTS });
  for (const { core } of cluster.nodes) core.membership.adoptTableNow = () => undefined;
  cluster.run(1_000);
  cluster.start({ seeds: [0], slots: SLOTS });
  const served = () => cluster.nodes.reduce((sum, { core }) => sum + core.channels.copies.servedSlots().length, 0);
  const counts = Array.from({ length: 60 }, () => {
    cluster.run(15);
    return served();
  });
  t.true(cluster.agreed(4));
  t.deepEqual([Math.max(...counts), counts.at(-1)], [SLOTS, SLOTS]);
});
