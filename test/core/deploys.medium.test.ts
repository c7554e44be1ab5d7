import test from 'ava';
import { labelledVersion } from '../../lib/core/cluster/membership/deployment-label.js';
import { buildTable } from '../../lib/core/cluster/table/table.js';
import { idOfNumber } from '../sim/membership/member-program.js';
import { SeededRandom } from '../sim/world-random.js';
import { TestCluster, type TestNode } from './cluster.js';

type Options = Parameters<TestCluster['start']>[0];
const CHANNELS = Array.from({ length: 200 }, (_, i) => `room:${i}`);

function clusterOf(count: number, options: Options = { deployment: 'v1' }) {
  const cluster = new TestCluster();
  cluster.startAll(count, options);
  cluster.run(100);
  return { cluster, old: [...cluster.nodes] };
}

/** Returns in the moment in which the last new node is ready. */
function deploy(cluster: TestCluster, count: number, deployment: string, options: Options = {}): TestNode[] {
  const seeds = [cluster.nodes.findLastIndex(({ alive }) => alive)];
  const fresh = Array.from({ length: count }, () => cluster.start({ ...options, seeds, deployment }));
  cluster.runUntil(() => fresh.every(({ core }) => core.state === 'serving'), 20_000);
  return fresh;
}

/** Returns how many messages were acknowledged. */
function publishAll(cluster: TestCluster, node: TestNode): number {
  const sent = CHANNELS.map((channel) => cluster.publish(node, channel, 1));
  cluster.runUntil(() => sent.every(({ result }) => result !== undefined), 60_000);
  return sent.filter(({ result }) => result!.ok).length;
}

const lacking = (nodes: TestNode[], count: number) =>
  CHANNELS.filter((name) => !nodes.some(({ core }) => core.channels.store.channel(name)?.length === count));
const counted = ({ core: { membership } }: TestNode) => [...membership.members(), ...membership.forgotten()].length;
const idsOf = (nodes: TestNode[]) => nodes.map(({ core }) => core.id);

for (const copies of [{}, { copies: 2 }, { copies: 1, acks: 1 }])
  test(`both deployments have every acknowledged message once the new one is ready (${JSON.stringify(copies)})`, (t) => {
    const channels = { ...copies, formerHolderMs: 2_000 };
    const { cluster, old } = clusterOf(3, { channels });
    publishAll(cluster, old[0]!);
    const fresh = deploy(cluster, 3, 'v2', { channels });
    t.deepEqual(lacking(fresh, 1), []);
    // longer than a node keeps a slot of which it is not a holder
    cluster.run(15_000);
    t.is(publishAll(cluster, old[0]!), CHANNELS.length);
    t.deepEqual([lacking(fresh, 2), lacking(old, 2)], [[], []]);
  });

test('no message is acknowledged while the new deployment has not confirmed it', (t) => {
  const { cluster, old } = clusterOf(3);
  const fresh = deploy(cluster, 1, 'v2');
  const sent = CHANNELS.map((channel) => cluster.publish(old[0]!, channel, 1));
  cluster.stall(fresh, 500);
  t.false(sent.some(({ result }) => result?.ok));
  cluster.runUntil(() => sent.every(({ result }) => result?.ok), 5_000);
});

test('a commit during a deploy still waits for another zone', (t) => {
  const { cluster, old } = clusterOf(2, { zone: 'a', deployment: 'v1' });
  const otherZone = deploy(cluster, 1, 'v1', { zone: 'b' });
  deploy(cluster, 2, 'v2', { zone: 'a' });
  const sent = CHANNELS.map((channel) => cluster.publish(old[0]!, channel, 1));
  cluster.stall(otherZone, 500);
  t.false(sent.some(({ result }) => result?.ok));
});

for (const count of [1, 3])
  for (const ending of ['are killed', 'vanish with their links open'])
    test(`a cluster of ${count} keeps working through deploys in which the old nodes ${ending}`, (t) => {
      let { cluster, old } = clusterOf(count);
      for (const label of ['v2', 'v1', 'v3', 'v4']) {
        const fresh = deploy(cluster, count, label);
        for (const node of old)
          if (ending === 'are killed') cluster.kill(node);
          else cluster.vanish(node);
        cluster.runUntil(() => cluster.agreed(count), 20_000);
        t.is(publishAll(cluster, fresh[0]!), CHANNELS.length);
        old = fresh;
      }
      cluster.run(1_000);
      t.deepEqual(lacking(old, 4), []);
      // nodes that have vanished count until the next deploy
      t.is(counted(old[0]!), ending === 'are killed' ? count : 2 * count);
    });

test('a single instance keeps publishing if two deploys overlap, and both predecessors die together', (t) => {
  const { cluster, old } = clusterOf(1);
  old.push(...deploy(cluster, 1, 'v2'));
  const [last] = deploy(cluster, 1, 'v3');
  for (const node of old) {
    cluster.kill(node);
    cluster.vanish(node);
  }
  cluster.runUntil(() => counted(last!) === 1, 60_000);
  cluster.run(1_000);
  t.is(publishAll(cluster, last!), CHANNELS.length);
});

test('new nodes that crash before they have joined stop counting', (t) => {
  const { cluster, old } = clusterOf(1);
  const fresh = [0, 1].map(() => cluster.start({ seeds: [0], deployment: 'v2' }));
  cluster.runUntil(() => fresh.every(({ core }) => old[0]!.core.membership.get(core.id)?.state === 'joining'), 5_000);
  for (const node of fresh) cluster.kill(node);
  t.notThrows(() => cluster.runUntil(() => counted(old[0]!) === 1, 20_000));
});

test('a deployment that is only silent is not taken for replaced', (t) => {
  const { cluster, old } = clusterOf(3);
  const [node] = deploy(cluster, 3, 'v2');
  for (const silent of old) cluster.vanish(silent);
  cluster.run(60_000);
  t.is(node!.core.channels.health.awaitedMembers.length, 3);
  t.true(node!.warnings.some((text) => text.endsWith(`halod forget ${idsOf(old).sort().join(' ')}`)));
});

test('a new node that a firewall cuts off does not become a cluster of its own', (t) => {
  const { cluster, old } = clusterOf(3);
  const [node] = deploy(cluster, 1, 'v2');
  for (const other of old) cluster.cut(node!, other);
  cluster.run(60_000);
  t.is(publishAll(cluster, node!), 0);
  cluster.heal();
  cluster.runUntil(() => cluster.agreed(4), 60_000);
});

test('deployments that have taken each other for replaced merge again, with all messages', (t) => {
  const { cluster, old } = clusterOf(2);
  const fresh = deploy(cluster, 2, 'v2');
  for (const a of old) for (const b of fresh) cluster.cut(a, b);
  cluster.run(10_000);
  for (const [node] of [old, fresh]) t.is(publishAll(cluster, node!), CHANNELS.length);
  cluster.heal();
  cluster.runUntil(() => cluster.agreed(4) && lacking(fresh, 2).length === 0, 60_000);
});

test('the last node publishes again once an operator has forgotten the others', (t) => {
  const { cluster, old } = clusterOf(3, {});
  const [last, ...others] = old;
  t.throws(() => last!.core.forget(idsOf(others), cluster.now), { message: /is alive/ });
  for (const node of others) cluster.vanish(node);
  cluster.run(60_000);
  t.throws(() => last!.core.forget([...idsOf(others), idOfNumber(9)], cluster.now), { code: 'not-found' });
  t.is(publishAll(cluster, last!), 0);
  last!.core.forget(idsOf(others), cluster.now);
  cluster.run(1_000);
  t.is(publishAll(cluster, last!), CHANNELS.length);
});

test('forgetting reaches all nodes, and can be repeated at any of them', (t) => {
  const { cluster, old } = clusterOf(5, {});
  const dead = old.splice(2);
  for (const node of dead) cluster.kill(node);
  cluster.runUntil(() => cluster.agreed(2), 20_000);
  for (const { core } of old) {
    core.forget(idsOf(dead), cluster.now);
    cluster.run(100);
    t.deepEqual(old.map(counted), [2, 2]);
  }
});

test('labels change no holder, and each deployment has a copy of every slot', (t) => {
  const random = new SeededRandom(1);
  for (let round = 0; round < 40; round++) {
    const parameters = { slots: 64, copies: 1 + random.below(3), loadTolerance: 0 };
    const plain = Array.from({ length: 2 + random.below(30) }, (_, i) => ({
      id: idOfNumber(i),
      weight: 1 + random.below(3),
      zone: random.pick(['a', 'b', 'c']),
      live: random.chance(0.9),
    }));
    const table = buildTable(
      parameters,
      plain.map((m) => ({ ...m, deployment: random.pick(['', 'v1', 'v2']) })),
    );
    const { iteration, holders } = buildTable(parameters, plain);
    t.deepEqual([table.iteration, table.holders], [iteration, holders]);
    for (const ids of table.deployments) {
      const alone = buildTable(
        parameters,
        plain.map((m) => ({ ...m, live: ids.has(m.id) })),
      );
      const isKept = (slot: number) =>
        table.holdersOf(slot).some((id) => ids.has(id)) || table.replicasOf(slot).includes(alone.ownerOf(slot)!);
      t.true([...table.owners.keys()].every(isKept), `round ${round}`);
    }
  }
});

test('a deployment needs a sixth of the nodes to get a copy of everything', (t) => {
  const sizesAmong = (length: number) => {
    const members = Array.from({ length }, (_, i) => ({
      id: idOfNumber(i),
      weight: 1,
      zone: '',
      live: true,
      deployment: i === 0 ? 'new' : 'old',
    }));
    return buildTable({ slots: 16, copies: 3, loadTolerance: 0 }, members)
      .deployments.map(({ size }) => size)
      .sort();
  };
  t.deepEqual([sizesAmong(6), sizesAmong(7)], [[1, 5], [6]]);
});

test('any name of a deployment fits into a record, and names that differ only at the end stay different', (t) => {
  const names = ['v42', 'a+b', 'a+c', 'grün', '🟢', `${'x'.repeat(200)}1`, `${'x'.repeat(200)}2`];
  const versions = names.map((name) => labelledVersion('10.10.10-rc.100', name));
  t.is(new Set(versions).size, names.length);
  for (const version of versions) t.regex(version, /^10\.10\.10-rc\.100\+[\w.-]{1,16}$/);
});
