/** An owner that may have been replaced neither reads nor writes. Setting `alive` to false and back stalls a node. */
import test from 'ava';
import type { TestNode } from '../../cluster.js';
import { codeOf, KeyedCluster } from '../keyed-cluster.js';

const ROOMY = { history: { messages: 100, bytes: 5_000, ageMs: 3_600_000 } };

function withOwner() {
  const cluster = new KeyedCluster(3, ROOMY);
  cluster.set('key', 'old');
  cluster.run(100);
  const owner = cluster.ownerOf('room');
  return { cluster, owner, other: cluster.live.find((node) => node !== owner)! };
}

/** The values that a read gets within a second; undefined if it gets none. */
function readWithin(cluster: KeyedCluster, node: TestNode, meanwhile = () => cluster.run(1_000)) {
  let data: unknown[] | undefined;
  const answer: Parameters<typeof node.core.history>[3] = (result) => {
    if (result.ok) data = result.value.entries.map((entry) => JSON.parse(entry.data as string));
  };
  node.core.history('room', 'state', 1, answer, cluster.now);
  meanwhile();
  return data;
}

test('an owner that is cut off stops reading before the others replace it', (t) => {
  const { cluster, owner, other } = withOwner();
  cluster.isolate(owner);
  cluster.runUntil(() => other.core.placement.table.iteration !== owner.core.placement.table.iteration, 10_000);
  t.is(readWithin(cluster, owner), undefined);
  t.is(codeOf(cluster.set('key', 'late', {}, owner)), 'copies');
});

test('a node that is cut off does not come to take itself for the whole cluster, but serves again with a new peer', (t) => {
  const { cluster, owner } = withOwner();
  cluster.isolate(owner);
  cluster.run(17 * 60_000);
  t.is(codeOf(cluster.set('key', 'alone', {}, owner)), 'copies');
  cluster.start({ seeds: [owner.index], channels: cluster.channels, slots: 16 });
  cluster.run(30_000);
  t.is(codeOf(cluster.set('key', 'with a peer', {}, owner)), 'ok');
});

test('an owner that wakes refuses what has waited, and answers reads only with what was written meanwhile', (t) => {
  const { cluster, owner, other } = withOwner();
  cluster.isolate(owner);
  owner.alive = false;
  cluster.run(5_000);
  cluster.set('key', 'new', {}, other);
  owner.alive = true;
  const late = cluster.publish(owner, 'room', 'late', undefined, undefined, { key: 'key' });
  t.deepEqual(
    readWithin(cluster, owner, () => cluster.rejoin()),
    ['new'],
  );
  t.is(codeOf(late.result!), 'copies');
});

test('after a stall, a node refuses queued revocations and group changes', (t) => {
  const { cluster, owner, other } = withOwner();
  const outcomes: boolean[] = [];
  const put = (node: TestNode, group: string) => {
    const settings = { choice: { names: ['room'], isLiteral: true }, leaseMs: 0 };
    node.core.putGroup(group, settings, ({ ok }) => outcomes.push(ok), cluster.now);
  };
  put(other, 'stays');
  cluster.run(500);
  owner.alive = false;
  cluster.run(4_000);
  owner.alive = true;
  t.throws(() => owner.core.revoke({ kind: 'user', subject: 'ann' }, () => undefined, cluster.now), {
    code: 'unavailable',
  });
  put(owner, 'late');
  owner.core.deleteGroup('stays', ({ ok }) => outcomes.push(ok), cluster.now);
  cluster.rejoin();
  cluster.run(10_000);
  t.deepEqual(outcomes, [true, false, false]);
  let names: unknown;
  other.core.groupNames((result) => {
    names = result;
  }, cluster.now);
  cluster.run(500);
  t.deepEqual(names, { ok: true, value: ['stays'] });
});

test('after a stall, a node refuses writes until it is idle, for at most ten seconds', (t) => {
  for (const [idleAfterMs, acceptsAfterMs] of [
    [2_000, 2_300],
    [Number.POSITIVE_INFINITY, 10_300],
  ] as const) {
    const { cluster, owner } = withOwner();
    cluster.idleMs = 1;
    owner.alive = false;
    cluster.run(4_000);
    owner.alive = true;
    const wokeAt = cluster.now;
    owner.core.tick(wokeAt);
    while (cluster.now - wokeAt < 20_000 && owner.core.channels.lease.isLost(cluster.now)) {
      if (cluster.now - wokeAt >= idleAfterMs) cluster.idleMs++;
      cluster.run(10);
    }
    t.true(Math.abs(cluster.now - wokeAt - acceptsAfterMs) < 200, `after ${cluster.now - wokeAt} ms`);
    t.is(codeOf(cluster.set('key', 'new', {}, owner)), 'ok');
  }
});

test('a claim that a cut-off owner could not commit loses against the one that its successor has granted', (t) => {
  const { cluster, owner, other } = withOwner();
  const claim = (user: string, node: TestNode) =>
    codeOf(cluster.set('lock', user, { ifAbsent: true, user, explicitId: 'claim' }, node));
  cluster.isolate(owner);
  t.is(claim('ann', owner), 'timeout');
  cluster.run(5_000);
  t.is(claim('bob', other), 'ok');
  cluster.rejoin();
  cluster.send('the log of the first owner goes on');
  t.deepEqual([claim('ann', owner), claim('bob', owner)], ['exists', 'ok']);
  t.is(cluster.state()['lock'], 'bob');
});

test('an uncommitted claim still loses if its owner has replaced the value afterwards', (t) => {
  const { cluster, owner, other } = withOwner();
  const claim = (user: string, node: TestNode) =>
    codeOf(cluster.set('lock', user, { ifAbsent: true, user, explicitId: 'claim' }, node));
  cluster.isolate(owner);
  cluster.publish(owner, 'room', 'ann', 'claim', undefined, { key: 'lock', ifAbsent: true, user: 'ann' });
  cluster.publish(owner, 'room', 'replaced', 'other', undefined, { key: 'lock' });
  cluster.run(10_000);
  t.is(claim('bob', other), 'ok');
  cluster.rejoin();
  t.deepEqual([claim('ann', owner), claim('bob', owner)], ['exists', 'ok']);
});

test('an uncommitted claim still loses if the winner turns out to have the id of an earlier message', (t) => {
  const { cluster, owner, other } = withOwner();
  cluster.isolate(owner);
  cluster.publish(owner, 'room', 'earlier', 'id');
  cluster.publish(owner, 'room', 'ann', 'claim', undefined, { key: 'lock', ifAbsent: true });
  cluster.run(10_000);
  t.is(codeOf(cluster.set('lock', 'bob', { ifAbsent: true, explicitId: 'id' }, other)), 'ok');
  cluster.rejoin();
  cluster.run(2_000);
  t.is(cluster.state()['lock'], 'bob');
});

test('a numbered claim that retention has removed is not confirmed to a retry if another has the key', (t) => {
  const cluster = new KeyedCluster(3, { history: { messages: 1, bytes: 5_000, ageMs: 3_600_000 } });
  cluster.run(100);
  const owner = cluster.ownerOf('room');
  const claim = (user: string, node: TestNode) =>
    codeOf(cluster.set('lock', user, { ifAbsent: true, user, explicitId: '', publisher: 'publisher', seq: 1 }, node));
  cluster.isolate(owner);
  claim('ann', owner);
  cluster.run(5_000);
  claim('bob', cluster.live.find((node) => node !== owner)!);
  cluster.rejoin();
  cluster.send('pushes both out');
  t.deepEqual([claim('ann', owner), claim('bob', owner)], ['unknown', 'ok']);
});

test('the last node of a cluster still reads if it knows that the others are not running', (t) => {
  const { cluster, owner } = withOwner();
  for (const node of cluster.live) if (node !== owner) cluster.kill(node);
  cluster.run(10_000);
  t.deepEqual(readWithin(cluster, owner), ['old']);
});

test('in a healthy cluster, a read at the owner waits for no other node', (t) => {
  const { cluster, owner } = withOwner();
  for (let i = 0; i < 50; i++) {
    cluster.run(137);
    t.deepEqual(
      readWithin(cluster, owner, () => undefined),
      ['old'],
    );
  }
});

test('a publisher that was idle for longer than nodes remember it learns that while a node is down', (t) => {
  const cluster = new KeyedCluster(3, { publisherTtlMs: 5_000 });
  const send = (seq: number) => codeOf(cluster.send('hello', { explicitId: '', publisher: 'publisher', seq }));
  t.is(send(1), 'ok');
  cluster.kill(cluster.live.find((node) => node !== cluster.ownerOf('room'))!);
  cluster.run(15_000);
  t.is(send(2), 'publisher-unknown');
});

test('a claim that its owner has removed before it hears of the winner is not confirmed to a retry', (t) => {
  const cluster = new KeyedCluster(3, { copies: 2, history: { messages: 1, bytes: 5_000, ageMs: 3_600_000 } });
  const owner = cluster.ownerOf('room');
  const claim = (user: string, node: TestNode) =>
    codeOf(cluster.set('lock', user, { ifAbsent: true, user, explicitId: 'claim' }, node));
  cluster.isolate(owner);
  cluster.publish(owner, 'room', 'ann', 'claim', undefined, { key: 'lock', ifAbsent: true, user: 'ann' });
  cluster.publish(owner, 'room', 'pushes the claim out');
  cluster.run(10_000);
  t.is(claim('bob', cluster.live.find((node) => node !== owner)!), 'ok');
  cluster.rejoin();
  t.is(claim('ann', owner), 'exists');
  t.is(cluster.state()['lock'], 'bob');
});

test('a node that does not find its cluster keeps no publish for the time when it does', (t) => {
  const { cluster } = withOwner();
  const newcomer = cluster.start({ seeds: [0], channels: cluster.channels, slots: 16 });
  cluster.isolate(newcomer);
  const early = cluster.publish(newcomer, 'room', 'stale', undefined, undefined, { key: 'key' });
  cluster.run(5_000);
  cluster.set('key', 'new');
  cluster.rejoin();
  t.is(codeOf(early.result!), 'starting');
  t.deepEqual(cluster.state(), { key: 'new' });
});

test('a node that is cut off while it joins refuses its waiting publishes', (t) => {
  const { cluster } = withOwner();
  const newcomer = cluster.start({ seeds: [0], channels: cluster.channels, slots: 16 });
  cluster.runUntil(() => newcomer.core.placement.table.members.length === 3, 1_000);
  cluster.isolate(newcomer);
  const early = cluster.publish(newcomer, 'room', 'stale', undefined, undefined, { key: 'key' });
  cluster.runUntil(() => early.result !== undefined, 5_000);
  t.false(early.result?.ok);
});

test('a node that stalls before it has found its cluster refuses what has waited, and warns of nothing', (t) => {
  const { cluster, owner } = withOwner();
  const newcomer = cluster.start({
    seeds: [0],
    channels: cluster.channels,
    slots: 16,
    records: cluster.backupOf(owner),
  });
  cluster.runUntil(() => newcomer.core.membership.members().length === 4, 1_000);
  newcomer.alive = false;
  cluster.run(5_000);
  newcomer.alive = true;
  newcomer.core.tick(cluster.now);
  t.not(codeOf(cluster.set('key', 'stale', {}, newcomer)), 'ok');
  t.deepEqual(newcomer.warnings, []);
});

test('an edit that a cut-off owner may have stored gets `unknown` from the next owner', (t) => {
  const { cluster, owner, other } = withOwner();
  cluster.isolate(owner);
  const firstTriedAt = cluster.now;
  cluster.run(5_000);
  const codes = [firstTriedAt, cluster.now].map((at) =>
    codeOf(cluster.send('edited', { replaces: 'lost', firstTriedAt: at }, other)),
  );
  t.deepEqual(codes, ['unknown', 'not-found']);
});

test('a node that was cut off while the cluster grew serves again only with the new table', (t) => {
  const { cluster, owner, other } = withOwner();
  const newcomer = cluster.start({ seeds: [other.index], channels: cluster.channels, slots: 16 });
  cluster.runUntil(() => newcomer.core.placement.table.members.length === 3, 1_000);
  cluster.isolate(owner);
  cluster.run(8_000);
  t.is(newcomer.core.state, 'serving');
  t.false(owner.core.channels.lease.isHeld);
  cluster.dropsFramesSilently = false;
  cluster.heal();
  cluster.runUntil(() => owner.core.channels.lease.isHeld, 60_000);
  t.is(owner.core.placement.table.members.length, 4);
});

test('a publish that was appended before the lease lapsed is not reported as rejected if its retry is', (t) => {
  const { cluster, owner } = withOwner();
  cluster.isolate(owner);
  const publish = cluster.publish(owner, 'room', 'appended', undefined, undefined, { key: 'key' });
  owner.core.channels.append = (retry) => retry.done({ ok: false, code: 'copies', message: '' });
  cluster.run(15_000);
  cluster.rejoin();
  cluster.run(20_000);
  t.deepEqual(readWithin(cluster, owner), ['appended']);
  t.is(codeOf(publish.result!), 'timeout');
});
