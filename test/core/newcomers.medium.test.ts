/** Deploys without labels, or with a label that has not changed. */
import test from 'ava';
import { LIMITS } from '../../lib/base/limits.js';
import { VERSION } from '../../lib/base/version.js';
import { isNewcomer, labelledVersion, newcomerVersion } from '../../lib/core/cluster/membership/deployment-label.js';
import { TestCluster, type TestNode } from './cluster.js';

const CHANNELS = Array.from({ length: 200 }, (_, i) => `room:${i}`);
const NEWCOMER_MS = 40_000;
const OPTIONS = { newcomerMs: NEWCOMER_MS, channels: { formerHolderMs: 2_000 } };

/** Starts nodes one after another, and returns in the moment in which the last is ready. */
function add(cluster: TestCluster, count: number, options = {}): TestNode[] {
  return Array.from({ length: count }, () => {
    const seeds = cluster.nodes.flatMap(({ alive }, i) => (alive ? i : [])).slice(0, 1);
    const node = cluster.start({ ...OPTIONS, seeds, ...options });
    cluster.runUntil(() => node.core.state === 'serving', 20_000);
    return node;
  });
}

/** Returns how many messages were acknowledged. */
function publishAll(cluster: TestCluster, node: TestNode): number {
  const sent = CHANNELS.map((channel) => cluster.publish(node, channel, 1));
  cluster.runUntil(() => sent.every(({ result }) => result !== undefined), 60_000);
  return sent.filter(({ result }) => result!.ok).length;
}

function clusterOf(count: number, options = {}) {
  const cluster = new TestCluster();
  const old = add(cluster, count, options);
  publishAll(cluster, old[0]!);
  return { cluster, old };
}

const lacking = (nodes: TestNode[], count: number) =>
  CHANNELS.filter((name) => !nodes.some(({ core }) => core.channels.store.channel(name)?.length === count));
const counted = ({ core: { membership } }: TestNode) => [...membership.members(), ...membership.forgotten()].length;
const newcomers = (nodes: TestNode[]) => nodes.filter(({ core }) => isNewcomer(core.membership.self)).length;

for (const [oldCount, newCount] of [
  [3, 3],
  [3, 1],
  [1, 3],
  [8, 2],
  [6, 6],
] as const)
  test(`${oldCount} old and ${newCount} new nodes each have every acknowledged message`, (t) => {
    const { cluster, old } = clusterOf(oldCount);
    const fresh = add(cluster, newCount);
    t.deepEqual(lacking(fresh, 1), []);
    cluster.run(15_000);
    t.is(publishAll(cluster, old[0]!), CHANNELS.length);
    t.deepEqual([lacking(fresh, 2), lacking(old, 2)], [[], []]);
  });

test('a label that has not changed protects no less than none', (t) => {
  const { cluster, old } = clusterOf(3, { deployment: 'v1' });
  const fresh = add(cluster, 3, { deployment: 'v1' });
  publishAll(cluster, old[0]!);
  t.deepEqual(lacking(fresh, 2), []);
});

for (const earlier of [1, 3])
  test(`a deploy may also replace ${earlier} nodes that have only just come`, (t) => {
    const { cluster, old } = clusterOf(3);
    const [before, fresh] = [add(cluster, earlier), add(cluster, 3)];
    for (const node of old) cluster.kill(node);
    cluster.run(15_000);
    publishAll(cluster, before[0]!);
    t.deepEqual(lacking(fresh, 2), []);
  });

for (const count of [1, 2, 3])
  for (const isRolling of [false, true])
    test(`${count} nodes survive ${isRolling ? 'rolling ' : ''}deploys by kill, and settle after each`, (t) => {
      let { cluster, old } = clusterOf(count);
      for (let round = 0; round < 3; round++) {
        old = (isRolling ? old.map((node) => [node]) : [old]).flatMap((batch) => {
          const fresh = add(cluster, batch.length);
          for (const node of batch) cluster.kill(node);
          return fresh;
        });
        cluster.run(3_000);
        t.is(publishAll(cluster, old[0]!), CHANNELS.length);
        t.deepEqual([counted(old[0]!), newcomers(old)], [count, 0]);
      }
      t.deepEqual(lacking(old, 4), []);
    });

test('a single instance keeps publishing through deploys in which its predecessors vanish', (t) => {
  let { cluster, old } = clusterOf(1);
  for (let round = 0; round < 3; round++) {
    const fresh = add(cluster, 1);
    cluster.vanish(old[0]!);
    cluster.run(NEWCOMER_MS + 1_000);
    t.is(publishAll(cluster, fresh[0]!), CHANNELS.length);
    old = fresh;
  }
});

for (const count of [1, 2])
  for (const ending of ['kill', 'vanish'] as const)
    test(`${count} nodes outlive a failed deploy (${ending}) that began before their predecessors had gone`, (t) => {
      const { cluster, old } = clusterOf(count);
      // a single instance takes several silent newcomers for a scale-up
      const [running, failing] = [add(cluster, count), add(cluster, count === 1 && ending === 'vanish' ? 1 : 3)];
      for (const node of old) cluster.kill(node);
      cluster.run(5_000);
      t.is(publishAll(cluster, running[0]!), CHANNELS.length);
      for (const node of failing) cluster[ending](node);
      cluster.run(15_000);
      t.deepEqual(lacking(running, 2), []);
      t.is(publishAll(cluster, running[0]!), CHANNELS.length);
      t.is(counted(running[0]!), count);
    });

for (const count of [2, 4])
  for (const position of [0, 1, count])
    test(`node ${position + 1} refuses publishes if it is cut off just after a scale-up from 1 to ${count + 1}`, (t) => {
      const { cluster, old } = clusterOf(1);
      const nodes = [...old, ...add(cluster, count)];
      const [isolated] = nodes.splice(position, 1) as [TestNode];
      // to the isolated node, a silent partition looks the same
      for (const node of nodes) cluster.vanish(node);
      for (let round = 0; round < 3; round++) {
        cluster.run(20_000);
        t.deepEqual([publishAll(cluster, isolated), counted(isolated)], [0, count + 1]);
      }
    });

for (const count of [1, 3])
  test(`a deploy of ${count} nodes heals a single instance whose two newcomers have vanished`, (t) => {
    const { cluster, old } = clusterOf(1);
    for (const node of add(cluster, 2)) cluster.vanish(node);
    cluster.run(60_000);
    t.is(publishAll(cluster, old[0]!), 0);
    const fresh = add(cluster, count);
    cluster.kill(old[0]!);
    cluster.run(15_000);
    t.deepEqual([publishAll(cluster, fresh[0]!), counted(fresh[0]!)], [CHANNELS.length, count]);
    t.deepEqual(lacking(fresh, 2), []);
  });

test('a single instance whose two newcomers have vanished accepts publishes once they are forgotten', (t) => {
  const { cluster, old } = clusterOf(1);
  const [single] = old as [TestNode];
  const vanished = add(cluster, 2);
  for (const node of vanished) cluster.vanish(node);
  cluster.run(60_000);
  t.is(publishAll(cluster, single), 0);
  const ids = vanished.map(({ core }) => core.id);
  single.core.forget(ids, cluster.now);
  cluster.run(5_000);
  t.deepEqual([publishAll(cluster, single), counted(single)], [CHANNELS.length, 1]);
});

test('a scale-up moves only the share of the new node, which then leaves the path of other commits', (t) => {
  const { cluster, old } = clusterOf(3);
  const before = old[0]!.core.placement.table;
  const added = add(cluster, 1);
  const after = old[0]!.core.placement.table;
  const moved = [...before.owners.keys()].filter((slot) => before.ownerOf(slot) !== after.ownerOf(slot));
  t.true(moved.filter((slot) => after.ownerOf(slot) === added[0]!.core.id).length === 16 && moved.length <= 20);
  cluster.run(NEWCOMER_MS + 15_000);
  const { table } = old[0]!.core.placement;
  const elsewhere = CHANNELS.filter((name) => !table.holdersOf(table.slotOf(name)).includes(added[0]!.core.id));
  t.deepEqual(lacking(added, 1), elsewhere);
  const sent = elsewhere.map((channel) => cluster.publish(old[0]!, channel, 1));
  cluster.stall(added, 200);
  t.true(sent.length > 0 && sent.every(({ result }) => result?.ok));
});

test('nodes that complete the copies of an empty cluster are no newcomers', (t) => {
  const cluster = new TestCluster();
  t.is(newcomers(add(cluster, 3)), 0);
  t.is(newcomers(add(cluster, 1)), 1);
});

test('a node is in its own table once it serves, also if it has waited for others in vain', (t) => {
  const cluster = new TestCluster();
  cluster.kill(cluster.start());
  const node = cluster.start({ ...OPTIONS, seeds: [0], bootstrap: true });
  cluster.runUntil(() => node.core.state === 'serving', 20_000);
  t.true(node.core.placement.listsAsLive(node.core.id));
});

test('a node that joins later does not vouch for nodes that had failed before', (t) => {
  const { cluster, old } = clusterOf(5);
  cluster.run(NEWCOMER_MS + 15_000);
  for (const node of old.slice(-2)) cluster.kill(node);
  cluster.run(5_000);
  const [node] = add(cluster, 2);
  cluster.run(5_000);
  t.is(counted(node!), 7);
});

test('the longest label of a newcomer fits into a record', (t) => {
  const version = newcomerVersion(labelledVersion(VERSION, 'x'.repeat(16)), LIMITS.membersMax);
  t.true(version.length <= LIMITS.versionBytesMax);
});
