/** Disconnecting and kicking users and revoking tokens, on all nodes of a cluster in virtual time. */
import test from 'ava';
import * as fc from 'fast-check';
import { CLOSE } from '../../../lib/base/errors.js';
import { type RevocationRequest, Revocations } from '../../../lib/core/clients/access/revocations.js';
import { REVOKE_TIMES, type RevocationResult } from '../../../lib/core/clients/access/spread.js';
import type { Grants } from '../../../lib/core/delivery/grants.js';
import { ALL_GRANTS } from '../../../lib/core/delivery/grants.js';
import { IF_LOGGED_OUT } from '../../../lib/wire/peer/revocations.js';
import { TestCluster, type TestNode } from '../cluster.js';

const DAY_MS = 86_400_000;

/** Grants of a token that was issued `ageMs` ago. */
function token(cluster: TestCluster, ageMs: number, tokenId = ''): Grants {
  const issuedAt = cluster.wallNow - ageMs;
  return { ...ALL_GRANTS, issuedAt, expiresAt: issuedAt + DAY_MS, ...(tokenId === '' ? {} : { tokenId }) };
}

/** `result` is undefined until the node has answered. */
function revoke(
  cluster: TestCluster,
  node: TestNode,
  request: RevocationRequest,
): { result: RevocationResult | undefined } {
  const out: { result: RevocationResult | undefined } = { result: undefined };
  node.core.revoke(
    request,
    (result) => {
      out.result = result;
    },
    cluster.now,
  );
  return out;
}

/** One connection on each node, all with the same token, each reading the channel. With `relay` every node accepts the client. */
function connectEverywhere(cluster: TestCluster, user: string, grants: Grants, channel = 'room') {
  const sinks = cluster.nodes.map((node) => {
    const { sink, session } = cluster.connect(node, user, { relay: true, grants });
    session.onMessage({ type: 'subscribe', channel }, cluster.now);
    return sink;
  });
  cluster.run(200);
  return sinks;
}

test('a disconnected user immediately loses its connections on every node, and may connect again', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const [first, , third] = cluster.nodes as [TestNode, TestNode, TestNode];
  const bob = connectEverywhere(cluster, 'bob', ALL_GRANTS);
  const alice = connectEverywhere(cluster, 'alice', ALL_GRANTS);
  const out = revoke(cluster, first, { kind: 'disconnect', subject: 'bob' });
  cluster.run(100);
  t.deepEqual(out.result, { nodes: 3, missing: 0 });
  for (const sink of bob) t.is(sink.closed?.code, CLOSE.forbidden);
  for (const sink of alice) t.is(sink.closed, undefined);
  const again = cluster.connect(third, 'bob', { relay: true });
  cluster.run(100);
  t.is(again.sink.closed, undefined);
});

test('a kicked user may no longer use the channel with its old tokens, but may with a new one', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const [first, second] = cluster.nodes as [TestNode, TestNode];
  const old = token(cluster, 60_000);
  const bob = connectEverywhere(cluster, 'bob', old);
  revoke(cluster, first, { kind: 'kick', subject: 'bob', channel: 'room' });
  cluster.run(100);
  for (const sink of bob) {
    t.is(sink.closed, undefined, 'the connection stays open');
    t.like(sink.ofType('error')[0], { channel: 'room', error: { code: 'forbidden' } });
  }
  cluster.publish(first, 'room', 'secret');
  cluster.run(200);
  t.true(bob.every((sink) => sink.entries.length === 0));
  const client = (grants: Grants) => ({ user: 'bob', grants, firstConnectedAt: cluster.wallNow });
  const { permissions } = second.core;
  t.false(permissions.maySubscribe(client(old), 'room'));
  t.false(permissions.mayPublish(client(old), 'room'));
  t.true(permissions.maySubscribe(client(old), 'other'));
  t.true(permissions.maySubscribe({ ...client(old), user: 'alice' }, 'room'));
  t.true(permissions.maySubscribe(client(token(cluster, 0)), 'room'));
});

test('a kick until a given time applies to every token, and can be lifted earlier', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(2);
  const [first, second] = cluster.nodes as [TestNode, TestNode];
  const maySubscribe = () =>
    second.core.permissions.maySubscribe(
      { user: 'bob', grants: token(cluster, 0), firstConnectedAt: cluster.wallNow },
      'room',
    );
  const kick = { kind: 'kick', subject: 'bob', channel: 'room' } as const;
  revoke(cluster, first, { ...kick, until: cluster.wallNow + 10_000 });
  cluster.run(5_000);
  t.false(maySubscribe());
  revoke(cluster, first, kick);
  cluster.run(100);
  t.false(maySubscribe(), 'a later kick without `until` does not shorten it');
  cluster.run(5_000);
  t.true(maySubscribe());
  revoke(cluster, first, { ...kick, until: cluster.wallNow + 10_000 });
  // lifts the ban
  revoke(cluster, first, { ...kick, until: cluster.wallNow });
  cluster.run(100);
  t.true(maySubscribe());
});

test('tokens can be revoked by id, by user and by time of issue, which closes their connections', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(2);
  const [first] = cluster.nodes as [TestNode];
  const users = {
    stolen: connectEverywhere(cluster, 'stolen', token(cluster, 1_000, 'jti-1')),
    banned: connectEverywhere(cluster, 'banned', token(cluster, 1_000)),
    early: connectEverywhere(cluster, 'early', token(cluster, 3_600_000)),
    other: connectEverywhere(cluster, 'other', token(cluster, 1_000, 'jti-2')),
  };
  revoke(cluster, first, { kind: 'token', subject: 'jti-1' });
  revoke(cluster, first, { kind: 'user', subject: 'banned' });
  // all users' tokens that are older than half an hour
  revoke(cluster, first, { kind: 'user', subject: '', before: cluster.wallNow - 1_800_000 });
  cluster.run(100);
  for (const [user, sinks] of Object.entries(users)) {
    for (const sink of sinks) t.is(sink.closed?.code, user === 'other' ? undefined : CLOSE.unauthorized, user);
  }
  const withNewToken = connectEverywhere(cluster, 'banned', token(cluster, 0));
  t.true(withNewToken.every((sink) => sink.closed === undefined));
});

test('many sockets are checked over several turns, and the answer comes after the last', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(2);
  const { sockets, core } = cluster.nodes[1]!;
  for (let i = 0; i < 2_000; i++) {
    const socket = { user: '', enforce: () => void sockets.delete(socket), refresh() {} };
    sockets.add(socket);
  }
  const open = [sockets.size];
  const flush = core.flush.bind(core);
  core.flush = (now) => {
    flush(now);
    open.push(sockets.size);
  };
  const openAtAnswer: number[] = [];
  cluster.nodes[0]!.core.revoke({ kind: 'user', subject: 'ann' }, () => openAtAnswer.push(sockets.size), cluster.now);
  cluster.run(1_000);
  t.deepEqual(openAtAnswer, [0]);
  t.true(open.slice(1).every((count, i) => open[i]! - count <= 200));
});

test('a node that was cut off applies the missed revocations once it has a link again', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
  const bob = connectEverywhere(cluster, 'bob', token(cluster, 1_000));
  for (const other of [first, second]) cluster.cut(other, third);
  const out = revoke(cluster, first, { kind: 'user', subject: 'bob' });
  cluster.run(1.5 * REVOKE_TIMES.answerMs);
  t.deepEqual(out.result, { nodes: 2, missing: 1 });
  t.is(bob[2]!.closed, undefined);
  cluster.heal();
  cluster.runUntil(() => bob[2]!.closed !== undefined, 20_000);
  t.is(bob[2]!.closed?.code, CLOSE.unauthorized);
});

test('without a link to the node that revokes a token, a node learns of the revocation from a third one', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const [first, , third] = cluster.nodes as [TestNode, TestNode, TestNode];
  const bob = connectEverywhere(cluster, 'bob', token(cluster, 1_000));
  cluster.cut(first, third);
  revoke(cluster, first, { kind: 'user', subject: 'bob' });
  cluster.runUntil(() => bob[2]!.closed !== undefined, 5_000);
  t.pass();
});

test('a node that joins later refuses revoked tokens', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(2);
  const stolen = token(cluster, 1_000);
  revoke(cluster, cluster.nodes[0]!, { kind: 'user', subject: 'bob' });
  cluster.run(60_000);
  const late = cluster.start({ seeds: [1] });
  cluster.runUntil(() => late.states.includes('serving'), 20_000);
  const { sink } = cluster.connect(late, 'bob', { relay: true, grants: stolen });
  t.is(sink.closed?.code, CLOSE.unauthorized);
});

test('nodes that receive the same revocations in any order end up with the same list', async (t) => {
  const anyRequest = fc.record({
    kind: fc.constantFrom('disconnect' as const, 'kick' as const, 'user' as const, 'token' as const),
    subject: fc.constantFrom('alice', 'bob'),
    channel: fc.constantFrom('', 'room'),
    until: fc.constantFrom(0, 1_000_000_000, 2_000_000_000),
  });
  const property = fc.property(fc.array(fc.tuple(fc.nat(2), anyRequest), { maxLength: 20 }), (calls) => {
    let now = 1_000_000;
    // their clocks differ by 5 ms
    const nodes = [0, 1, 2].map((i) => new Revocations(() => now + i * 5, DAY_MS));
    const added = calls.map(([i, request]) => {
      now += 3;
      return nodes[i]!.add(request);
    });
    nodes[0]!.merge(added);
    nodes[1]!.merge([...added].reverse());
    nodes[2]!.merge(nodes[0]!.all);
    const sorted = nodes.map((node) => node.all.map((entry) => JSON.stringify(entry)).sort());
    return [1, 2].every((i) => JSON.stringify(sorted[i]) === JSON.stringify(sorted[0]));
  });
  await t.notThrowsAsync(fc.assert(property, { seed: 1, numRuns: 500 }));
});

test('a revocation is deleted once no token to which it applies can still be valid', (t) => {
  let now = 1_000_000_000_000;
  const revocations = new Revocations(() => now, DAY_MS);
  revocations.add({ kind: 'user', subject: 'bob' });
  revocations.add({ kind: 'disconnect', subject: 'alice' });
  now += DAY_MS + 1;
  revocations.add({ kind: 'user', subject: 'carol' });
  t.deepEqual(
    revocations.all.map(({ subject }) => subject),
    ['carol'],
  );
});

test('a revocation lasts for the longest token lifetime of any node, whichever node has created it', (t) => {
  for (const kind of ['token', 'user', 'kick'] as const) {
    let now = 1_700_000_000_000;
    const [wrong, right] = [new Revocations(() => now, 60_000), new Revocations(() => now, DAY_MS)];
    const { before } = wrong.add({ kind, subject: 'eve' });
    right.merge(wrong.all);
    now += 120_000;
    t.not(wrong.digest, right.digest);
    wrong.merge(right.all);
    for (const node of [wrong, right]) t.like(node.all, [{ expiresAt: before + DAY_MS }]);
    t.is(wrong.digest, right.digest);
  }
});

test('right after a stall, a node refuses a disconnect, which may be outdated, but accepts a logout', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const node = cluster.nodes[0]!;
  cluster.stall([node], 5_000);
  t.throws(() => revoke(cluster, node, { kind: 'disconnect', subject: 'alice' }), { code: 'unavailable' });
  revoke(cluster, node, { kind: 'disconnect', subject: 'alice', channel: IF_LOGGED_OUT });
  cluster.runUntil(() => cluster.nodes.every(({ core }) => core.revocations.all.length === 1), 10_000);
});
