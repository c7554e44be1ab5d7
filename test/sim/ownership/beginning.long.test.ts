/**
 * How clusters begin: nodes start together, restart one by one after an outage, or cannot reach any other. For each
 * host, `liveCounts` has the number of live nodes in its cluster, its state if it does not serve, or undefined if it is stopped.
 */
import test from 'ava';
import type { Fault } from '../world-faults.js';
import { SeededRandom } from '../world-random.js';
import { Hosts, SECOND, START } from './hosts.js';

test('nodes that start together with the same seed nodes form one cluster within seconds, in any order', (t) => {
  for (let seed = 1; seed <= 60; seed++) {
    const random = new SeededRandom(seed, 1);
    const hosts = 2 + random.below(6);
    const all = Array.from({ length: hosts }, (_, host) => host);
    const spreadMs = random.pick([5, 300, 2_000]);
    const faults = all.map((host) => ({ ...START, at: random.between(0, spreadMs), host }));
    const cluster = new Hosts({ seed, hosts, seeds: all, faults });
    const servedAlone = new Set<string>();
    while (cluster.world.now < spreadMs + 3 * SECOND) {
      cluster.run(10);
      for (const [host, count] of cluster.liveCounts.entries()) if (count === 1) servedAlone.add(`host ${host}`);
    }
    t.deepEqual([...servedAlone], [], `seed ${seed}: no node founds a cluster of its own`);
    t.deepEqual(cluster.liveCounts, Array(hosts).fill(hosts), `seed ${seed}: all nodes are in one cluster`);
  }
});

test('if nodes with the same seeds start during a partition, only the larger side founds a cluster', (t) => {
  const seeds = [0, 1, 2, 3, 4];
  const faults: Fault[] = [
    {
      at: 0,
      kind: 'partition',
      groups: [
        [0, 1],
        [2, 3, 4],
      ],
      forMs: 8 * SECOND,
    },
    ...seeds.map((host) => ({ ...START, at: 10, host })),
  ];
  const cluster = new Hosts({ hosts: 5, seeds, faults });
  cluster.run(7 * SECOND);
  t.deepEqual(cluster.liveCounts, ['joining', 'joining', 3, 3, 3]);
  cluster.run(8 * SECOND);
  t.deepEqual(cluster.liveCounts, [5, 5, 5, 5, 5]);
});

test('two nodes of five wait for the others for 10 to 20 s, and then begin without them', (t) => {
  const cluster = new Hosts({ hosts: 5, seeds: [0, 1, 2, 3, 4] });
  cluster.do({ ...START, host: 0 }, { ...START, host: 1 });
  cluster.run(10 * SECOND);
  t.deepEqual(cluster.liveCounts.slice(0, 2), ['joining', 'joining']);
  cluster.run(10 * SECOND);
  t.deepEqual(cluster.liveCounts.slice(0, 2), [2, 2]);
});

test('a node whose only seed is itself serves at once', (t) => {
  const cluster = new Hosts({ hosts: 1, seeds: [0] });
  cluster.do({ ...START, host: 0 });
  cluster.run(50);
  t.deepEqual(cluster.liveCounts, [1]);
});

test('a node that cannot reach its seeds waits for them, unless it has the option `bootstrap`', (t) => {
  for (const bootstrap of [false, true]) {
    const cluster = new Hosts({ hosts: 3, seeds: [0, 1], bootstrap });
    cluster.do({ ...START, host: 2 });
    cluster.run(120 * SECOND);
    t.is(cluster.liveCounts[2], bootstrap ? 1 : 'joining');
    cluster.do({ ...START, host: 0 });
    cluster.run(8 * SECOND);
    t.deepEqual(cluster.liveCounts, [2, undefined, 2]);
  }
});

test('a pause does not count towards the time that a node waits for others before it starts alone', (t) => {
  const cluster = new Hosts({ hosts: 2, seeds: [0], bootstrap: true });
  cluster.do({ ...START, host: 1 });
  cluster.run(10);
  cluster.do({ kind: 'stall', host: 1, forMs: 5 * SECOND });
  cluster.run(6 * SECOND);
  t.is(cluster.liveCounts[1], 'joining');
  cluster.run(3 * SECOND);
  t.is(cluster.liveCounts[1], 1);
});

test('after an outage, the first node that restarts waits for a second one, even if its only seed is itself', (t) => {
  // host 0 is the only seed of all
  for (const first of [0, 1, 2]) {
    const cluster = new Hosts({ hosts: 3, seeds: [0] });
    for (const host of [0, 1, 2]) cluster.do({ ...START, host });
    cluster.run(5 * SECOND);
    t.deepEqual(cluster.liveCounts, [3, 3, 3]);
    // one after another, so that the last one declares the others failed
    for (const host of [0, 1, 2]) {
      cluster.do({ kind: 'kill', host });
      cluster.run(5 * SECOND);
    }
    cluster.do({ ...START, host: first });
    cluster.run(60 * SECOND);
    t.is(cluster.liveCounts[first], 'joining');
    const second = (first + 1) % 3;
    cluster.do({ ...START, host: second });
    cluster.run(8 * SECOND);
    t.is(cluster.liveCounts[first], 2);
    t.is(cluster.liveCounts[second], 2);
    const members = cluster.core(first)!.placement.table.members.length;
    t.is(members, 3, 'the third node stays a member, so the two do not form a smaller cluster');
  }
});

/** Three nodes have left one after another, host 0 first. Its only seed is itself. */
function drainedInTurn(): Hosts {
  const cluster = new Hosts({ hosts: 3, seeds: [0] });
  cluster.start(0, 1, 2);
  cluster.run(5 * SECOND);
  for (const host of [0, 1, 2]) {
    cluster.do({ kind: 'command', host, command: 'drain' });
    cluster.run(10 * SECOND);
  }
  return cluster;
}

test('nodes that have left their cluster wait for the one that stayed longer, which has the newest history', (t) => {
  const cluster = drainedInTurn();
  cluster.start(0);
  cluster.run(30 * SECOND);
  t.deepEqual(cluster.liveCounts, ['joining', undefined, undefined]);
  cluster.start(1);
  cluster.run(30 * SECOND);
  t.deepEqual(cluster.liveCounts, ['joining', 'joining', undefined]);
  cluster.start(2);
  cluster.run(8 * SECOND);
  t.deepEqual(cluster.liveCounts, [3, 3, 3]);
});

test('with `bootstrap`, the node that left first starts alone', (t) => {
  const cluster = drainedInTurn();
  cluster.options.set(0, { bootstrap: true });
  cluster.start(0);
  cluster.run(5 * SECOND);
  t.deepEqual(cluster.liveCounts, [1, undefined, undefined]);
});

test('a seed that lost its disk learns of dead members, so that all nodes use one table', (t) => {
  const cluster = new Hosts({ hosts: 8, seeds: [0] });
  for (let host = 0; host < 8; host++) cluster.do({ ...START, host });
  cluster.run(5 * SECOND);
  for (const host of [1, 2, 3, 4, 0]) cluster.do({ kind: 'kill', host });
  cluster.run(5 * SECOND);
  cluster.do({ kind: 'restart', host: 0, keepsDisk: false });
  cluster.run(5 * SECOND);
  const tables = [0, 5, 6, 7].map((host) => cluster.core(host)!.placement.table);
  t.deepEqual(new Set(tables.map(({ members }) => members.length)), new Set([8]));
  t.is(new Set(tables.map(({ iteration }) => iteration)).size, 1);
});
