/** Bound keys follow their users, keys expire, and the operator hears of it before keys are refused. */
import test from 'ava';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import type { TestNode } from '../../cluster.js';
import { codeOf, KeyedCluster } from '../keyed-cluster.js';

const BOUND = { while: 'connected', user: 'ann' };

function join(cluster: KeyedCluster, node: TestNode) {
  const { session } = cluster.connect(node, 'ann', { relay: true });
  session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
  cluster.run(100);
  return session;
}

/** Ann holds two keys, at a node that does not own the channel. */
function holding(nodes: number, { hasDisks = false } = {}) {
  const cluster = new KeyedCluster(nodes, {}, { hasDisks });
  const owner = cluster.ownerOf('room');
  const [home, neighbour] = cluster.live.filter((node) => node !== owner) as [TestNode, TestNode];
  const session = join(cluster, home);
  for (const key of ['a', 'b']) cluster.set(key, 'ann', { ...BOUND, explicitId: key });
  cluster.run(5_000);
  return { cluster, owner, home, neighbour, session };
}

for (const [fault, nodes] of [
  ['a cut of its node', 3],
  ['a split', 5],
] as const) {
  test(`a bound key is hidden during ${fault} and returns after it, unless it was replaced`, (t) => {
    const { cluster, owner, home, neighbour, session } = holding(nodes);
    cluster.isolate(home, ...(nodes > 3 ? [neighbour] : []));
    cluster.run(20_000);
    t.deepEqual(cluster.state(owner), {});
    t.is(codeOf(cluster.set('b', 'bob', { ifAbsent: true }, owner)), nodes > 3 ? 'unavailable' : 'ok');
    if (nodes > 3) t.is(codeOf(cluster.set('b', 'bob', {}, owner)), 'ok');
    cluster.rejoin();
    if (session.state === 'closed') join(cluster, home);
    cluster.run(8_000);
    t.deepEqual(cluster.state(), { a: 'ann', b: 'bob' });
    cluster.send('a', { kind: 'deletion' });
    cluster.run(100);
    t.deepEqual(cluster.state(), { b: 'bob' }, 'it is still deleted by the id of its first message');
    for (const node of cluster.live) t.false(Buffer.concat(cluster.backupOf(node)).includes('a"ann"'));
  });
}

test('the side of a partition that misses a user does not remove the value that has replaced her key', (t) => {
  const { cluster, owner, home, neighbour } = holding(5);
  const side = cluster.live.filter((node) => ![owner, home, neighbour].includes(node));
  cluster.isolate(...side);
  cluster.set('a', 'for good', {}, owner);
  cluster.run(20_000);
  cluster.rejoin();
  cluster.run(8_000);
  t.deepEqual(cluster.state(), { a: 'for good', b: 'ann' });
});

test('a user who has left does not get her keys back, even while a node is down', (t) => {
  const { cluster, home, neighbour, session } = holding(3);
  cluster.kill(neighbour);
  cluster.run(5_000);
  session.onClosed(cluster.now);
  cluster.run(5_000);
  join(cluster, home);
  cluster.run(5_000);
  t.deepEqual(cluster.state(), {});
});

test('a bound key is removed in a channel that has ended, which stays ended', (t) => {
  const { cluster, session } = holding(3);
  cluster.send('last', { kind: 'end' });
  session.onClosed(cluster.now);
  cluster.run(4_000);
  t.deepEqual(cluster.state(), {});
  t.is(codeOf(cluster.send('more')), 'ended');
});

test('a key expires `keyAge` after it was last set, also under a new owner, and its readers see it go', (t) => {
  const cluster = new KeyedCluster(3, { keyLimits: [{ pattern: '*', keys: 100, keyAge: 20_000 }] });
  const owner = cluster.ownerOf('room');
  const { sink, session } = cluster.connect(cluster.live.find((node) => node !== owner)!, '', { relay: true });
  session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
  for (const key of ['once', 'twice']) cluster.set(key, 1);
  cluster.run(10_000);
  cluster.set('twice', 2);
  cluster.kill(owner);
  cluster.run(9_000);
  t.deepEqual(cluster.state(), { once: 1, twice: 2 });
  cluster.run(3_000);
  t.deepEqual(cluster.state(), { twice: 2 });
  cluster.run(10_000);
  t.deepEqual(cluster.state(), {});
  t.deepEqual(
    sink.entries.slice(-2).map(({ data }) => data),
    [null, null],
  );
});

test('a value that arrives when it has already expired, as from a node that was down, is removed at once', (t) => {
  const cluster = new KeyedCluster(3, { keyLimits: [{ pattern: '*', keys: 100, keyAge: 50_000 }] });
  cluster.set('first', 1);
  const { version } = cluster.ownerOf('room').core.channels.store.keys.of('room')!.newestOf('first')!;
  cluster.run(45_000);
  cluster.set('new', 1);
  cluster.run(10_000);
  cluster.set('late', 1, { version });
  cluster.run(2_000);
  t.deepEqual(cluster.state(), { new: 1 });
});

for (const [limit, options, warning] of [
  ['memory', { historyBytesPerNode: 200_000 }, /^keys take 7\d % of their memory/],
  ['channel', { keyLimits: [{ pattern: '*', keys: 100 }] }, /^the channel "room" has 7\d of its 100 keys/],
] as const) {
  test(`the operator is warned once, well before keys fill their ${limit}`, (t) => {
    const cluster = new KeyedCluster(1, options);
    for (let i = 0; cluster.set(`k${i}`, 1).ok; i++) cluster.run(500);
    t.is(cluster.nodes[0]!.warnings.length, 1);
    t.regex(cluster.nodes[0]!.warnings[0]!, warning);
  });
}

test('a user whose connection ends while a node stalls gets her keys back, because that node may have held her up', (t) => {
  const { cluster, owner, home, neighbour, session } = holding(3);
  cluster.isolate(neighbour);
  cluster.run(10_000);
  session.onClosed(cluster.now);
  cluster.run(8_000);
  t.deepEqual(cluster.state(owner), {});
  join(cluster, home);
  cluster.run(2_000);
  t.deepEqual(cluster.state(owner), { a: 'ann', b: 'ann' });
});

test('a user whose next poll waits at a stalled node keeps her keys', (t) => {
  const { cluster, owner, home, session } = holding(3);
  cluster.run(40_000);
  const reader = cluster.connect(owner, '', { relay: true });
  reader.session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
  session.onClosed(cluster.now, true);
  cluster.run(1_100);
  // shorter than it takes to be declared failed
  home.alive = false;
  cluster.run(1_200);
  home.alive = true;
  cluster.run(1_500);
  join(cluster, home);
  cluster.run(3_000);
  t.deepEqual([cluster.state(), reader.sink.entries], [{ a: 'ann', b: 'ann' }, []]);
});

test('a user who leaves just after a node has joined does not get her keys back', (t) => {
  const { cluster, home, session } = holding(3);
  cluster.add();
  cluster.run(3_800);
  session.onMessage({ type: 'unsubscribe', channel: 'room' }, cluster.now);
  cluster.run(15_000);
  join(cluster, home);
  cluster.run(3_000);
  t.deepEqual(cluster.state(), {});
});

test('a user whose connection ends while the owner cannot reach a node gets her keys back, because she may be there', (t) => {
  const { cluster, owner, neighbour, session } = holding(3);
  cluster.dropsFramesSilently = true;
  session.onClosed(cluster.now);
  join(cluster, neighbour);
  cluster.run(1_800);
  cluster.cut(owner, neighbour);
  cluster.run(8_000);
  cluster.rejoin();
  // her node has sent her away meanwhile
  join(cluster, neighbour);
  cluster.run(5_000);
  t.deepEqual(cluster.state(), { a: 'ann', b: 'ann' });
});

test('a node warns if it has to evict tombstones, but only while nodes are down that may have unseen values', (t) => {
  const cluster = new KeyedCluster(4, { historyBytesPerNode: 100_000 });
  const [a, b] = cluster.live;
  const warns = (): boolean => {
    for (let i = 0; i < 30; i++) for (const value of [1, null]) cluster.set(`key${i}`, value, {}, a);
    cluster.run(2_000);
    return cluster.live.some(({ warnings }) => warnings.some((text) => text.startsWith('removals fill')));
  };
  t.false(warns());
  cluster.isolate(a!, b!);
  cluster.run(10_000);
  t.true(warns());
});

for (const [link, otherEnd] of [
  ['two other nodes', 'home'],
  ['the owner and another node', 'owner'],
] as const) {
  for (const healsAtOnce of [false, true]) {
    test(`a user who is sent away over a ${healsAtOnce ? 'short' : 'long'} cut between ${link} gets her keys back`, (t) => {
      const { cluster, session: first, ...nodes } = holding(3);
      const { owner, neighbour, [otherEnd]: node } = nodes;
      const session = join(cluster, node);
      first.onClosed(cluster.now);
      const names = Array.from({ length: 50 }, (_, i) => `other${i}`);
      const channel = names.find((name) => cluster.ownerOf(name) === neighbour)!;
      session.onMessage({ type: 'subscribe', channel }, cluster.now);
      cluster.run(40_000);
      cluster.dropsFramesSilently = true;
      cluster.cut(node, neighbour);
      cluster.runUntil(() => session.state === 'closed', 10_000);
      if (healsAtOnce) cluster.heal();
      cluster.run(10_000);
      t.deepEqual(cluster.state(owner), {});
      const next = join(cluster, owner);
      cluster.run(2_000);
      t.deepEqual(cluster.state(owner), { a: 'ann', b: 'ann' });

      cluster.rejoin();
      cluster.run(10_000);
      next.onClosed(cluster.now);
      cluster.run(4_000);
      join(cluster, owner);
      cluster.run(2_000);
      t.deepEqual(cluster.state(owner), {}, 'after the fault, a user who leaves loses her keys again');
    });
  }
}

for (const [when, pauseMs] of [
  ['at once', 0],
  ['later', 4_000],
] as const) {
  for (const survivor of ['owner', 'home'] as const) {
    test(`a user whom the last node (${survivor}) sends away gets her keys back if the others return ${when}`, (t) => {
      const { cluster, session: first, [survivor]: node } = holding(3, { hasDisks: true });
      const session = join(cluster, node);
      first.onClosed(cluster.now);
      cluster.run(40_000);
      const others = cluster.live.filter((other) => other !== node);
      for (const other of others) cluster.kill(other);
      cluster.runUntil(() => session.state === 'closed', 20_000);
      cluster.run(pauseMs);
      for (const other of others) cluster.restart(other);
      cluster.runUntil(() => cluster.agreed(3), 60_000);
      cluster.run(10_000);
      t.deepEqual(cluster.state(), {});
      const next = join(cluster, node);
      cluster.run(2_000);
      t.deepEqual(cluster.state(), { a: 'ann', b: 'ann' });

      next.onClosed(cluster.now);
      cluster.run(4_000);
      join(cluster, node);
      cluster.run(2_000);
      t.deepEqual(cluster.state(), {}, 'after the fault, a user who leaves loses her keys again');
    });
  }
}

test('a user whose poll times out on another channel gets her keys back', (t) => {
  const { cluster, home, neighbour, session } = holding(3);
  const names = Array.from({ length: 50 }, (_, i) => `other${i}`);
  const channel = names.find((name) => cluster.ownerOf(name) === neighbour)!;
  cluster.run(40_000);
  // as during a slow takeover
  neighbour.core.channels.isReadable = () => false;
  const codes: string[] = [];
  home.core.history(channel, 'start', 1, (read) => void codes.push(read.ok ? 'ok' : read.error.code), cluster.now, {
    isCatchingUp: true,
  });
  cluster.runUntil(() => codes.length > 0, 10_000);
  session.onClosed(cluster.now);
  cluster.run(10_000);
  t.deepEqual([codes, cluster.state()], [['timeout'], {}]);
  join(cluster, home);
  cluster.run(2_000);
  t.deepEqual(cluster.state(), { a: 'ann', b: 'ann' });
});

const DISTURBANCES: Record<string, (cluster: KeyedCluster, own: TestNode, other: TestNode) => unknown> = {
  'a node joins': (cluster) => cluster.add(),
  'another node drains': (cluster, _, other) => other.core.drain(cluster.now),
  'her node stalls briefly': (cluster, own) => cluster.stall([own], 1_100),
};

for (const [disturbance, disturb] of Object.entries(DISTURBANCES)) {
  for (const at of ['owner', 'home'] as const) {
    test(`a user (${at}) who reconnects slowly while ${disturbance} gets her keys back`, (t) => {
      const { cluster, session: first, neighbour, [at]: node } = holding(4);
      const session = join(cluster, node);
      first.onClosed(cluster.now);
      cluster.run(40_000);
      session.onClosed(cluster.now);
      disturb(cluster, node, neighbour);
      cluster.run(15_000);
      t.deepEqual(cluster.state(node), {});
      const next = join(cluster, node);
      cluster.run(2_000);
      t.deepEqual(cluster.state(node), { a: 'ann', b: 'ann' });

      next.onClosed(cluster.now);
      cluster.run(4_000);
      join(cluster, node);
      cluster.run(2_000);
      t.deepEqual(cluster.state(node), {}, 'afterwards, a user who leaves loses her keys again');
    });
  }
}

for (const isPresent of [true, false]) {
  test(`a hidden value that wins a dispute returns with its user, who is ${isPresent ? 'present' : 'still missing'}`, (t) => {
    const cluster = new KeyedCluster(5, { history: { messages: 100, bytes: 1_000_000, ageMs: 600_000 } });
    const owner = cluster.ownerOf('room');
    const side = cluster.live.filter((node) => node !== owner).slice(0, 2);
    cluster.isolate(...side);
    cluster.run(15_000);
    const retried = { user: 'bob', explicitId: 'retried' };
    t.is(codeOf(cluster.set('a', 'bob', retried, side[0])), 'ok');
    t.is(codeOf(cluster.set('a', 'ann', { ...BOUND, explicitId: 'bound' }, side[0])), 'ok');
    cluster.run(8_000);
    cluster.set('a', 'bob', retried, owner);
    t.deepEqual([cluster.state(side[0]), cluster.state(owner)], [{}, { a: 'bob' }]);

    if (isPresent) join(cluster, owner);
    cluster.rejoin();
    cluster.run(8_000);
    t.deepEqual(cluster.state(), isPresent ? { a: 'ann' } : {});
    join(cluster, owner);
    cluster.run(2_000);
    t.deepEqual(cluster.state(), { a: 'ann' });
    cluster.send('bound', { kind: 'deletion' });
    cluster.run(100);
    t.deepEqual(cluster.state(), {}, 'it is still deleted by the id of its first message');
  });
}

for (const ownerSide of ['its', 'the other'] as const) {
  test(`a dispute does not undo what a node has written alone in a long partition, if the owner was on ${ownerSide} side`, (t) => {
    const history = { messages: 100, bytes: 1_000_000, ageMs: 600_000 };
    const cluster = new KeyedCluster(4, { history }, { timing: { ...TIMINGS.local, forgetAfterMs: 60_000 } });
    const owner = cluster.ownerOf('room');
    // the first node must not be the lone one, because the sides find each other again through their seed
    const [second, third, lone] = cluster.live.filter((node) => node !== owner) as [TestNode, TestNode, TestNode];
    const [partner, stranger] = ownerSide === 'its' ? [owner, second] : [second, owner];
    // each side forgets the other, and becomes a cluster of two
    cluster.isolate(stranger, third);
    cluster.run(80_000);
    // a short failure gives the lone node a newer record than the forgotten one, so it stays a member after the merge
    cluster.isolate(lone);
    cluster.run(5_000);
    cluster.heal();
    cluster.isolate(stranger, third);
    cluster.dropsFramesSilently = false;
    cluster.runUntil(() => partner.core.channels.health.isLinkedToAll(cluster.now), 45_000);
    cluster.run(2_000);
    t.is(codeOf(cluster.set('a', 'first', { explicitId: 'reused' }, partner)), 'ok');
    cluster.isolate(lone);
    cluster.run(5_000);
    t.is(codeOf(cluster.set('b', 'alone', {}, lone)), 'ok');
    cluster.run(1_000);
    t.is(codeOf(cluster.set('b', 'duplicate', { explicitId: 'reused' }, stranger)), 'ok');

    cluster.heal();
    cluster.isolate(lone);
    cluster.runUntil(() => owner.core.channels.store.keys.disputes.size > 0, 45_000);
    cluster.run(5_000);
    cluster.rejoin();
    cluster.run(5_000);
    t.deepEqual(cluster.state(), { a: 'first', b: 'alone' });
  });
}

/** Ann holds a key at a node of a new deployment, which falls silent, so that the old nodes forget it. */
function holdingAtForgottenNode() {
  const cluster = new KeyedCluster(3);
  const old = cluster.live;
  const options = { seeds: [0], channels: cluster.channels, slots: 16, deployment: 'v2' };
  const fresh = [cluster.start(options), cluster.start(options)];
  cluster.runUntil(() => cluster.agreed(5), 20_000);
  const session = join(cluster, fresh[0]!);
  cluster.set('a', 'ann', BOUND);
  cluster.run(5_000);
  // links that close first would be a sign that the new nodes have ended
  cluster.stall(fresh, 10_000);
  cluster.isolate(...fresh);
  cluster.runUntil(() => old.every(({ core }) => core.placement.table.members.length === old.length), 20_000);
  return { cluster, old, fresh, session };
}

for (const [awayMs, state] of [
  [15_000, { a: 'ann' }],
  [45_000, {}],
] as const) {
  test(`a user who returns ${awayMs} ms after her node was forgotten has ${JSON.stringify(state)}`, (t) => {
    const { cluster, old, fresh } = holdingAtForgottenNode();
    for (const node of fresh) cluster.vanish(node);
    cluster.run(awayMs);
    t.deepEqual(cluster.state(), {});
    join(cluster, old[0]!);
    cluster.run(3_000);
    t.deepEqual(cluster.state(), state);
  });
}

test('a user who stays at a forgotten node behind a partition gets her key back with that node', (t) => {
  const { cluster, fresh, session } = holdingAtForgottenNode();
  if (session.state === 'closed') join(cluster, fresh[0]!);
  cluster.run(60_000);
  t.deepEqual([cluster.state(), cluster.state(fresh[0]!)], [{}, { a: 'ann' }]);
  cluster.rejoin();
  cluster.run(8_000);
  t.deepEqual(cluster.state(), { a: 'ann' });
});

test('a node that was forgotten an hour ago does not extend the time in which users get their keys back', (t) => {
  const cluster = new KeyedCluster(4, {}, { timing: { ...TIMINGS.lan, forgetAfterMs: 20_000 } });
  const owner = cluster.ownerOf('room');
  const [home, neighbour, dead] = cluster.live.filter((node) => node !== owner) as [TestNode, TestNode, TestNode];
  cluster.kill(dead);
  cluster.run(3_660_000);
  const session = join(cluster, home);
  cluster.set('a', 'ann', BOUND);
  cluster.run(5_000);
  cluster.isolate(neighbour);
  cluster.run(5_000);
  session.onClosed(cluster.now);
  cluster.run(5_000);
  cluster.rejoin();
  cluster.run(45_000);
  join(cluster, home);
  cluster.run(3_000);
  t.deepEqual(cluster.state(), {});
});
