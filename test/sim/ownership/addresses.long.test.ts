/** Addresses that do not lead to exactly one node of the cluster. */
import test from 'ava';
import { Hosts, SECOND, START } from './hosts.js';

const NAME = 'http://nodes:7400';
const SEEDS = [1, 2, 3, 4, 5];

test('groups that have found each other under one name merge when the name gets all their addresses', (t) => {
  for (const seed of SEEDS) {
    const cluster = new Hosts({ seed, hosts: 4, seeds: [] });
    for (const host of [0, 1, 2, 3]) cluster.options.set(host, { seeds: [NAME] });
    // the name has the addresses of the first pair, and later only those of the second
    for (const hosts of [[0], [0, 1], [2], [2, 3]]) {
      if (hosts.at(-1) === 2)
        cluster.do({
          kind: 'partition',
          groups: [
            [0, 1],
            [2, 3],
          ],
          forMs: 10 * SECOND,
        });
      cluster.world.routes.set(NAME, { kind: 'name', hosts });
      cluster.start(hosts.at(-1)!);
      cluster.run(5 * SECOND);
    }
    t.deepEqual(cluster.liveCounts, [2, 2, 2, 2], `seed ${seed}`);
    cluster.world.routes.set(NAME, { kind: 'name', hosts: [0, 1, 2, 3] });
    cluster.run(15 * SECOND);
    t.deepEqual(cluster.liveCounts, [4, 4, 4, 4], `seed ${seed}`);
  }
});

test('nodes whose seed and advertised URL is one load balancer become one cluster', (t) => {
  for (const seed of SEEDS) {
    const cluster = new Hosts({ seed, hosts: 4, seeds: [] });
    for (const host of [0, 1, 2, 3]) cluster.options.set(host, { seeds: [NAME], advertise: NAME });
    cluster.world.routes.set(NAME, { kind: 'balancer', hosts: [0, 1, 2, 3] });
    cluster.start(0, 1, 2, 3);
    cluster.run(30 * SECOND);
    t.deepEqual(cluster.liveCounts, [4, 4, 4, 4], `seed ${seed}`);
  }
});

test('a node whose only seed is its advertised URL serves even if it cannot reach that URL itself', (t) => {
  const cluster = new Hosts({ hosts: 1, seeds: [] });
  cluster.options.set(0, { seeds: [NAME], advertise: NAME });
  cluster.start(0);
  cluster.run(4 * SECOND);
  t.deepEqual(cluster.liveCounts, [1]);
});

/** Hosts 0 to 2 were one cluster. Now host 2 runs a node of another cluster, together with host 3. */
function withReusedAddress(): Hosts {
  const cluster = new Hosts({ hosts: 4, seeds: [0] });
  cluster.start(0, 1, 2);
  cluster.run(5 * SECOND);
  cluster.do({ kind: 'kill', host: 2 });
  cluster.run(SECOND);
  cluster.options.set(2, { identity: 100, seeds: [cluster.url(3)] }).set(3, { seeds: [] });
  cluster.do({ ...START, host: 3 }, { kind: 'restart', host: 2, keepsDisk: false });
  return cluster;
}

test('two clusters stay apart if one gets the address of a failed or forgotten member of the other', (t) => {
  const cluster = withReusedAddress();
  cluster.run(30 * SECOND);
  t.deepEqual(cluster.liveCounts, [2, 2, 2, 2]);
  cluster.run(16 * 60 * SECOND);
  t.is(cluster.core(0)!.membership.sizes().tombstones, 1);
  t.deepEqual(cluster.liveCounts, [2, 2, 2, 2]);
});

test('a node that restarts does not join another cluster at the address of a member that it remembers', (t) => {
  const cluster = withReusedAddress();
  cluster.do({ kind: 'kill', host: 0 }, { kind: 'kill', host: 1 });
  cluster.run(5 * SECOND);
  cluster.start(0);
  cluster.run(20 * SECOND);
  t.deepEqual(cluster.liveCounts, ['joining', undefined, 2, 2]);
});

test('members that have swapped their addresses find each other without seeds', (t) => {
  const cluster = new Hosts({ hosts: 3, seeds: [0] });
  cluster.start(0, 1, 2);
  cluster.run(5 * SECOND);
  for (const host of [0, 1, 2]) cluster.do({ kind: 'kill', host });
  cluster.run(SECOND);
  const disks = cluster.world.hosts.map(({ disk }) => disk);
  for (const host of cluster.world.hosts) {
    const identity = (host.index + 1) % 3;
    host.disk = disks[identity]!;
    cluster.options.set(host.index, { identity, seeds: [] });
  }
  cluster.start(0, 1, 2);
  cluster.run(8 * SECOND);
  t.deepEqual(cluster.liveCounts, [3, 3, 3]);
});

for (const [title, why, strangers, bootstrap, expected] of [
  ['two of three seeds start although a stranger rejects them at the third', 'rejected', 1, false, 2],
  ['two nodes that half of the seeds reject do not start a cluster', 'rejected', 2, false, 'joining'],
  ['with `bootstrap`, two nodes that half of the seeds reject start a cluster', 'rejected', 2, true, 2],
  [
    'no cluster starts beside a seed of an incompatible release, even with `bootstrap`',
    'incompatible',
    1,
    true,
    'joining',
  ],
] as const) {
  test(title, (t) => {
    const seeds = [0, 1, 2, 3].slice(0, 2 + strangers);
    const cluster = new Hosts({ hosts: 4, seeds, bootstrap });
    for (const host of seeds.slice(2)) cluster.world.routes.set(cluster.url(host), { kind: 'stranger', why });
    cluster.start(0, 1);
    cluster.run(30 * SECOND);
    t.deepEqual(cluster.liveCounts.slice(0, 2), [expected, expected]);
  });
}

test('members that cannot reach each other report the URL of the other, and members that have died are not reported', (t) => {
  const cluster = new Hosts({ hosts: 5, seeds: [0] });
  cluster.do({ kind: 'partition', groups: [[1], [2]], forMs: 60 * SECOND });
  cluster.start(0, 1, 2, 3, 4);
  cluster.run(20 * SECOND);
  cluster.do({ kind: 'kill', host: 3 }, { kind: 'silence', host: 4 });
  cluster.run(20 * SECOND);
  const reported = [0, 1, 2].map((host) => [...cluster.program(host)!.unreachable]);
  t.deepEqual(reported, [[], [cluster.url(2)], [cluster.url(1)]]);
});

test('a pair stays a pair, however many identities one of its nodes has had', (t) => {
  const cluster = new Hosts({ hosts: 2, seeds: [0] });
  cluster.start(0);
  for (const identity of [100, 101, 102]) {
    cluster.options.set(1, { identity });
    cluster.do({ kind: 'restart', host: 1, keepsDisk: false });
    cluster.run(5 * SECOND);
    t.is(cluster.core(0)!.channels.copies.requiredHolders, 2);
    cluster.do({ kind: 'kill', host: 1 });
    cluster.run(5 * SECOND);
    t.false(cluster.core(0)!.channels.copies.refusesPublishes, `after the crash of identity ${identity}`);
  }
});
