/** Which side grants a claim while members are absent. Each claim is tried in channels of many slots, and so at every owner. */
import test from 'ava';
import { leaseMsOf, TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import type { ChannelsOptions } from '../../../lib/core/log/options.js';
import type { TestNode } from '../cluster.js';
import { codeOf, KeyedCluster } from '../log/keyed-cluster.js';

const CHANNELS = Array.from({ length: 24 }, (_, i) => `show:${i}`);
/** A node without any peer takes longest to declare the others failed. */
const NOTICED_MS = 45_000;
const MINUTE_MS = 60_000;

function startWrites(cluster: KeyedCluster, node: TestNode, key: string, ifAbsent: boolean, id?: string) {
  return CHANNELS.map((channel) => cluster.publish(node, channel, 1, id, undefined, { key, ifAbsent }));
}

function outcomesOf(cluster: KeyedCluster, sent: ReturnType<typeof startWrites>): string {
  cluster.runUntil(() => sent.every(({ result }) => result !== undefined), 12_000);
  return [...new Set(sent.map(({ result }) => codeOf(result!)))].sort().join();
}

/** The distinct outcomes of a write to the key in all channels. */
function write(cluster: KeyedCluster, node: TestNode, key: string, ifAbsent: boolean): string {
  return outcomesOf(cluster, startWrites(cluster, node, key, ifAbsent));
}

const claim = (cluster: KeyedCluster, node: TestNode, key = 'seat'): string => write(cluster, node, key, true);

function split(cluster: KeyedCluster, side: TestNode[]): void {
  cluster.isolate(...side);
  cluster.run(NOTICED_MS);
}

function skip(cluster: KeyedCluster, ms: number): void {
  cluster.now += ms;
  cluster.run(5_000);
}

function deploy(cluster: KeyedCluster, count: number): TestNode[] {
  const options = { seeds: [0], channels: cluster.channels, slots: 16, deployment: 'v2' };
  const fresh = Array.from({ length: count }, () => cluster.start(options));
  cluster.runUntil(() => cluster.agreed(cluster.live.length), 20_000);
  return fresh;
}

const SPLITS: [sizes: [number, number], options: Partial<ChannelsOptions>, outcomes: [string, string]][] = [
  [[1, 1], {}, ['unavailable', 'unavailable']],
  [[2, 2], {}, ['unavailable', 'unavailable']],
  [[3, 2], {}, ['unavailable', 'unavailable']],
  [[2, 1], {}, ['ok', 'copies']],
  [[3, 2], { acks: 3 }, ['ok', 'copies']],
  [[2, 1], { acks: 1 }, ['ok', 'unavailable']],
  [[2, 1], { whenShort: 'accept' }, ['ok', 'unavailable']],
  [[2, 2], { acks: 3, whenShort: 'accept' }, ['unavailable', 'unavailable']],
];

for (const [[first, second], options, outcomes] of SPLITS) {
  test(`sides of ${first} and ${second} with ${JSON.stringify(options)} answer ${outcomes}, even after a week`, (t) => {
    const cluster = new KeyedCluster(first + second, options);
    const ends = [cluster.nodes[0]!, cluster.nodes.at(-1)!];
    split(cluster, cluster.nodes.slice(first));
    for (const ms of [0, 20 * MINUTE_MS, 7 * 24 * 60 * MINUTE_MS]) {
      skip(cluster, ms);
      t.deepEqual(
        ends.map((node) => claim(cluster, node, `seat:${ms}`)),
        outcomes,
      );
    }
  });
}

test('a half that swaps a node with the other after minutes grants no claims, although the absent two did not fail together', (t) => {
  const cluster = new KeyedCluster(4);
  const [a, b, c, d] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode];
  split(cluster, [b, c]);
  skip(cluster, 3 * MINUTE_MS);
  cluster.heal();
  cluster.isolate(c, d);
  cluster.run(NOTICED_MS);
  for (const node of [a, b]) t.is(claim(cluster, node), 'unavailable');

  cluster.rejoin();
  t.is(claim(cluster, a), 'ok');
});

for (const count of [2, 4, 9]) {
  test(`${count} nodes that restart together, and are split while they join, grant no claims`, (t) => {
    const cluster = new KeyedCluster(count, {}, { hasDisks: true });
    const killed = cluster.live;
    for (const node of killed) cluster.kill(node);
    const nodes = killed.map((node) => cluster.restart(node));
    const ends = [nodes[0]!, nodes.at(-1)!];
    cluster.runUntil(() => nodes.every(({ core }) => core.membership.members().length === count), 5_000);
    cluster.run(100);
    t.true(nodes.every(({ core }) => core.membership.self.state === 'joining'));

    cluster.isolate(...nodes.slice(count >> 1));
    cluster.runUntil(() => ends.every(({ core }) => core.state === 'serving'), NOTICED_MS);
    for (const waitMs of [0, NOTICED_MS]) {
      cluster.run(waitMs);
      for (const node of ends) t.notRegex(claim(cluster, node, `seat:${waitMs}`), /ok/);
    }

    cluster.rejoin();
    t.is(claim(cluster, ends[0]!), 'ok');
  });
}

for (const count of [2, 4]) {
  test(`halves of ${count} nodes accept sets, and their refused claims leave the key free`, (t) => {
    const cluster = new KeyedCluster(count);
    const ends = [cluster.nodes[0]!, cluster.nodes.at(-1)!];
    split(cluster, cluster.nodes.slice(count / 2));
    for (const node of ends)
      t.deepEqual([claim(cluster, node), write(cluster, node, 'topic', false)], ['unavailable', 'ok']);
    cluster.rejoin();
    t.deepEqual(
      ends.map((node) => claim(cluster, node)),
      ['ok', 'exists'],
    );
  });
}

for (const count of [2, 3, 5]) {
  test(`${count} nodes grant claims right after a crash, and once its address has fallen silent`, (t) => {
    const cluster = new KeyedCluster(count);
    const [survivor, crashed] = cluster.nodes as [TestNode, TestNode];
    cluster.kill(crashed);
    t.is(claim(cluster, survivor), 'ok');
    cluster.vanish(crashed);
    for (const ms of [0, 20 * MINUTE_MS]) {
      cluster.run(NOTICED_MS);
      skip(cluster, ms);
      t.is(claim(cluster, survivor, `seat:${ms}`), 'ok');
    }
  });
}

test('the halves of a pair grant no claims after each has found a new node', (t) => {
  const cluster = new KeyedCluster(2);
  const [left, right] = cluster.nodes as [TestNode, TestNode];
  split(cluster, [right]);
  const [, newRight] = [left, right].map(({ index }) =>
    cluster.start({ seeds: [index], channels: cluster.channels, slots: 16 }),
  );
  split(cluster, [right, newRight!]);
  t.true(cluster.nodes.every(({ core }) => core.state === 'serving'));
  for (const node of [left, right]) t.is(claim(cluster, node), 'unavailable');
});

test('the node that joins a pair after a crash grants claims, although it never sees the address refuse', (t) => {
  const cluster = new KeyedCluster(2);
  cluster.kill(cluster.nodes[1]!);
  cluster.run(5_000);
  cluster.vanish(cluster.nodes[1]!);
  t.is(claim(cluster, cluster.add()), 'ok');
});

test('a single instance grants claims after the machine of its successor has vanished', (t) => {
  const cluster = new KeyedCluster(1);
  cluster.vanish(deploy(cluster, 1)[0]!);
  cluster.run(NOTICED_MS);
  t.is(claim(cluster, cluster.nodes[0]!), 'ok');
});

test('machines that vanish one after the other do not add up', (t) => {
  const cluster = new KeyedCluster(5);
  for (const node of cluster.nodes.slice(2)) {
    cluster.vanish(node);
    cluster.run(20_000);
    t.is(claim(cluster, cluster.nodes[0]!, node.url), 'ok');
  }
});

test('two nodes that are lost together stop claims until an operator forgets them, as the log advises', (t) => {
  const cluster = new KeyedCluster(4);
  const [survivor] = cluster.nodes as [TestNode];
  const lost = cluster.nodes.slice(2);
  for (const node of lost) cluster.kill(node);
  cluster.run(5_000);
  for (const ms of [20 * MINUTE_MS, 7 * 24 * 60 * MINUTE_MS]) skip(cluster, ms);
  t.is(claim(cluster, survivor), 'unavailable');
  const ids = lost.map(({ core }) => core.id);
  t.true(survivor.warnings.some((text) => text.includes('ifAbsent') && ids.every((id) => text.includes(id))));
  survivor.core.forget(ids, cluster.now);
  cluster.run(100);
  t.is(claim(cluster, survivor), 'ok');
});

for (const count of [1, 3]) {
  test(`a deploy that kills ${count} old nodes refuses no claim`, (t) => {
    const cluster = new KeyedCluster(count);
    const old = cluster.live;
    const [fresh] = deploy(cluster, count) as [TestNode];
    for (const node of old) cluster.kill(node);
    t.is(claim(cluster, fresh), 'ok');
  });
}

for (const ending of ['kill', 'vanish'] as const) {
  test(`claims work after a failed deploy whose nodes end by \`${ending}\``, (t) => {
    const cluster = new KeyedCluster(3);
    for (const node of deploy(cluster, 3)) cluster[ending](node);
    cluster.run(10_000);
    t.is(claim(cluster, cluster.nodes[0]!), 'ok');
  });
}

test('an operator can forget new nodes that the old ones have already dropped', (t) => {
  const cluster = new KeyedCluster(3);
  const fresh = deploy(cluster, 2);
  split(cluster, fresh);
  const [old] = cluster.nodes as [TestNode];
  t.is(claim(cluster, old), 'unavailable');
  old.core.forget(
    fresh.map(({ core }) => core.id),
    cluster.now,
  );
  cluster.run(100);
  t.is(claim(cluster, old), 'ok');
});

for (const [old, fresh, how] of [
  [1, 1, 'silent'],
  [1, 1, 'reset'],
  [1, 3, 'silent'],
  [1, 3, 'reset'],
  [2, 2, 'silent'],
  [2, 2, 'reset'],
  [3, 2, 'silent'],
  [3, 2, 'reset'],
] as const) {
  test(`a ${how} partition between ${old} old and ${fresh} new nodes has at most one winner`, (t) => {
    const cluster = new KeyedCluster(old);
    const oldNodes = cluster.live;
    deploy(cluster, fresh);
    // the new nodes then suspect the old ones before their links close
    if (how === 'silent') cluster.stall(oldNodes, 5_000);
    split(cluster, oldNodes);
    const outcomes = [cluster.nodes[0]!, cluster.nodes.at(-1)!].map((node) => claim(cluster, node));
    t.true(outcomes.includes('unavailable'), outcomes.join(' and '));
  });
}

test('new nodes do not grant a claim that was under way when the old ones fell silent', (t) => {
  const cluster = new KeyedCluster(2);
  const old = cluster.live;
  const [fresh] = deploy(cluster, 3) as [TestNode];
  const underWay = startWrites(cluster, fresh, 'seat', true);
  // this looks like a silent partition, in which the old nodes forget the new ones and grant the key
  for (const node of old) cluster.vanish(node);
  t.notRegex(outcomesOf(cluster, underWay), /ok/);
});

test('old nodes do not grant a claim that was under way when their links to the new ones were reset', (t) => {
  const cluster = new KeyedCluster(2);
  const old = cluster.live;
  const [fresh] = deploy(cluster, 2) as [TestNode];
  const underWay = startWrites(cluster, old[0]!, 'seat', true);
  split(cluster, old);
  t.is(claim(cluster, fresh), 'ok');
  t.notRegex(outcomesOf(cluster, underWay), /ok/);
});

test('a claim that was under way when a deploy killed the old nodes is granted', (t) => {
  const cluster = new KeyedCluster(2);
  const old = cluster.live;
  const [fresh] = deploy(cluster, 2) as [TestNode];
  const underWay = startWrites(cluster, fresh, 'seat', true);
  for (const node of old) cluster.kill(node);
  t.is(outcomesOf(cluster, underWay), 'ok');
});

test('a claim that has left the history during a partition is not confirmed to a retry if the other side granted the key', (t) => {
  const cluster = new KeyedCluster(2);
  const old = cluster.live;
  const [fresh] = deploy(cluster, 2) as [TestNode];
  const attempt = () => startWrites(cluster, old[0]!, 'seat', true, 'same id');
  attempt();
  // the partition lasts longer than the history keeps messages
  split(cluster, old);
  t.is(claim(cluster, fresh), 'ok');
  cluster.rejoin();
  t.is(outcomesOf(cluster, attempt()), 'exists');
});

test('a claim is refused before its deadline although members keep falling silent', (t) => {
  const cluster = new KeyedCluster(9, { leaseMs: leaseMsOf(TIMINGS.lan) }, { timing: TIMINGS.lan });
  const owner = cluster.ownerOf('room');
  const others = cluster.live.filter((node) => node !== owner);
  for (const node of others.splice(-2)) cluster.vanish(node);
  cluster.runUntil(() => owner.core.channels.health.claimDoubt(cluster.now) === 'passing', 10_000);
  const sent = cluster.publish(owner, 'room', 1, undefined, undefined, { key: 'seat', ifAbsent: true });
  for (const node of others.slice(-3)) {
    cluster.vanish(node);
    cluster.run(3_000);
  }
  t.is(sent.result && codeOf(sent.result), 'unavailable');
});

test('a claim that only a joiner has confirmed does not win, because the other side does not miss that joiner', (t) => {
  const cluster = new KeyedCluster(3);
  const owner = cluster.ownerOf('room');
  const others = cluster.live.filter((node) => node !== owner);
  const joiner = cluster.start({ seeds: [owner.index], channels: cluster.channels, slots: 16 });
  cluster.isolate(owner, joiner);
  const first = cluster.publish(owner, 'room', 1, undefined, undefined, { key: 'seat', ifAbsent: true });
  cluster.run(15_000);
  t.is(codeOf(cluster.set('seat', 2, { ifAbsent: true }, others[0]!)), 'ok');
  t.false(first.result!.ok);
});
