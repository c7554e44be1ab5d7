/** A fault that the cluster has repaired does not add to the next one. Faults that overlap still cause a gap. */
import test from 'ava';
import { follow, PatternCluster } from '../../features/patterns/cluster.js';

const TORN = { damagedPlaces: 1, hasLostRecords: true, acceptsHoles: false };
const ORDER = { channel: 'order:1' };

class FaultyCluster extends PatternCluster {
  constructor(nodes: number) {
    super(nodes, {}, { hasDisks: true });
    for (let i = 0; i < 8; i++) this.send(i, { channel: `room:${i}` });
  }

  get reportsLoss(): boolean {
    return this.live.some(({ core }) => core.channels.store.faults.lostUpTo > 0);
  }

  stop(...indexes: number[]): void {
    for (const index of indexes) this.kill(this.nodes[index]!);
    this.run(3_000);
  }

  /** Starts a node with a new identity at the address of a stopped one. */
  replace(index: number): void {
    this.start({ seeds: [this.live[0]!.index], channels: this.channels, slots: 16, url: this.nodes[index]!.url });
    this.rejoin();
  }

  startTorn(index: number): void {
    this.restart(this.nodes[index]!, undefined, TORN);
    this.rejoin();
  }
}

test('a torn journal causes no gap after a node was replaced, whether or not patterns are read', (t) => {
  for (const hasPattern of [false, true])
    for (const torn of [2, 3]) {
      const cluster = new FaultyCluster(3);
      if (hasPattern) follow(cluster, cluster.nodes[0]!);
      cluster.stop(1);
      cluster.replace(1);
      cluster.stop(torn);
      cluster.startTorn(torn);
      t.false(cluster.reportsLoss, `node ${torn}, pattern: ${hasPattern}`);
    }
});

for (const [nodes, failed, reportsLoss] of [
  [4, [1], false],
  [5, [1], false],
  [5, [1, 3], true],
] as const) {
  test(`long after ${failed.length} of ${nodes} nodes failed, a torn journal causes ${reportsLoss ? 'a' : 'no'} gap, whether or not patterns are read`, (t) => {
    for (const hasPattern of [false, true]) {
      const cluster = new FaultyCluster(nodes);
      if (hasPattern) follow(cluster, cluster.nodes[0]!);
      cluster.stop(...failed);
      cluster.run(120_000);
      cluster.stop(2);
      cluster.startTorn(2);
      t.is(cluster.reportsLoss, reportsLoss, `pattern: ${hasPattern}`);
    }
  });
}

test('nodes that failed together are retired once they are replaced, and a reader that was away gets a gap', (t) => {
  const cluster = new FaultyCluster(5);
  const { position } = cluster.read('order:*', 'now');
  cluster.stop(1, 2);
  const { health } = cluster.nodes[0]!.core.channels;
  t.true(health.mayLackEntries);
  for (const index of [1, 2]) cluster.replace(index);
  t.deepEqual(health.awaitedMembers, []);
  t.like(cluster.readAll('order:*', position).items, [{ gap: 'unknown' }]);
});

test('without patterns, a cluster writes notes only while it repairs a failure', (t) => {
  const cluster = new FaultyCluster(4);
  const { faults } = cluster.nodes[0]!.core.channels.store;
  t.is(faults.encoded.size, 0);
  cluster.stop(1);
  t.is(faults.ofKind('repaired').length, 1);
  const notes = [...faults.encoded];
  cluster.run(60_000);
  t.deepEqual([...faults.encoded], notes);
  t.true(faults.hasOnlyRepairs);
});

test('a damaged journal that is empty causes a gap if another node has failed with it', (t) => {
  const cluster = new FaultyCluster(4);
  follow(cluster, cluster.nodes[0]!);
  cluster.stop(1, 2);
  cluster.replace(1);
  cluster.restart(cluster.nodes[2]!, [], TORN);
  cluster.rejoin();
  t.true(cluster.reportsLoss);
});

test('journals that are torn one after the other cause no gap', (t) => {
  const cluster = new FaultyCluster(3);
  for (const index of [1, 2, 1]) {
    cluster.stop(index);
    cluster.startTorn(index);
    t.false(cluster.reportsLoss);
  }
});

test('a torn journal causes a gap if another node has failed with it, although the others have made new copies', (t) => {
  const cluster = new FaultyCluster(4);
  follow(cluster, cluster.nodes[0]!);
  cluster.stop(2);
  cluster.startTorn(2);
  cluster.stop(1, 2);
  cluster.replace(1);
  t.false(cluster.reportsLoss);
  cluster.startTorn(2);
  t.true(cluster.reportsLoss);
});

test('after several nodes were replaced, one more failure counts as a single one', (t) => {
  const cluster = new FaultyCluster(3);
  const reader = follow(cluster, cluster.nodes[0]!);
  for (const index of [1, 2, 3]) {
    cluster.stop(index);
    cluster.replace(index);
  }
  cluster.stop(4);
  const { health } = cluster.nodes[0]!.core.channels;
  t.false(health.mayLackEntries);
  for (let slot = 0; slot < 16; slot++) t.false(health.hasLostHolders(slot));
  cluster.send('meanwhile', ORDER);
  cluster.run(500);
  cluster.restart(cluster.nodes[4]!);
  cluster.rejoin();
  cluster.send('afterwards', ORDER);
  cluster.run(500);
  t.deepEqual(reader.got, ['meanwhile', 'afterwards']);
});

test('slots whose holders have all failed together stay lost after the repair', (t) => {
  const cluster = new FaultyCluster(5);
  follow(cluster, cluster.nodes[0]!);
  const holders = cluster.nodes[0]!.core.placement.table.holdersOf(0);
  cluster.stop(...cluster.nodes.filter(({ core }) => holders.includes(core.id)).map(({ index }) => index));
  cluster.rejoin();
  t.true(cluster.live[0]!.core.channels.health.hasLostHolders(0));
});

test('once a node with a torn journal serves, another may fail at once without a gap or a loss', (t) => {
  for (const nodes of [3, 4])
    for (const downMs of [0, 3_000])
      for (const fault of ['kill', 'isolate'] as const) {
        const cluster = new FaultyCluster(nodes);
        cluster.delayMs = 20;
        cluster.kill(cluster.nodes[1]!);
        cluster.run(downMs);
        const { core } = cluster.restart(cluster.nodes[1]!, [], TORN);
        cluster.runUntil(() => core.state === 'serving', 10_000);
        cluster[fault](cluster.nodes[2]!);
        cluster.run(10_000);
        const what = `${nodes} nodes, down for ${downMs} ms, ${fault}`;
        t.false(cluster.reportsLoss, what);
        for (let i = 0; i < 8; i++) t.is(cluster.page(cluster.nodes[0]!, 'start', `room:${i}`).entries.length, 1, what);
      }
});

test('a failure at any moment of the join of a damaged node loses nothing without a gap', (t) => {
  for (let afterMs = 0; afterMs < 600; afterMs += 30) {
    const cluster = new FaultyCluster(4);
    cluster.delayMs = 20;
    cluster.kill(cluster.nodes[1]!);
    cluster.restart(cluster.nodes[1]!, [], TORN);
    cluster.run(afterMs);
    cluster.stop(2);
    cluster.rejoin();
    for (let i = 0; i < 8; i++) {
      const { gap, entries } = cluster.page(cluster.nodes[0]!, 'start', `room:${i}`);
      t.true(gap || entries.length === 1, `room:${i} after ${afterMs} ms`);
    }
  }
});
