/** A room whose readers are served in slices: no turn grows with it, and its clients notice no difference. */
import test from 'ava';
import { CLOSE } from '../../../lib/base/errors.js';
import { LIMITS } from '../../../lib/base/limits.js';
import { ALL_GRANTS, APP_GRANTS } from '../../../lib/core/delivery/grants.js';
import { decodeFrame } from '../../../lib/wire/peer/peer-frame.js';
import { type RecordingSink, TestCluster, type TestNode } from '../cluster.js';

const SIZE = 3_000;

/** The room's clients are on a node that does not own it, if there are two. */
function createRoom(nodes: number, { size = SIZE, presence = false } = {}) {
  const cluster = new TestCluster();
  cluster.startAll(nodes, { sessionsPerSecond: 1e6 });
  cluster.run(4_000);
  const owner = cluster.nodes.find((n) => n.core.homeOf('room').self)!;
  const host = cluster.nodes.find((n) => n !== owner) ?? owner;
  const grants = { ...ALL_GRANTS, issuedAt: cluster.wallNow, expiresAt: cluster.wallNow + 3_600_000 };
  const enter = (node: TestNode, user: string, watches: boolean) => {
    const client = cluster.connect(node, user, { relay: true, grants });
    client.session.onMessage({ type: 'subscribe', channel: 'room', ...(watches && { presence: {} }) }, cluster.now);
    return client;
  };
  const clients = Array.from({ length: size }, (_, i) => enter(host, `user${i}`, presence));
  cluster.run(4_000);
  return { cluster, owner, host, clients, last: clients.at(-1)!, enter };
}

/** The most clients that got anything in one turn of a node, while `work` ran. */
function mostServedInOneTurn({ cluster, clients }: ReturnType<typeof createRoom>, work: () => void): number {
  const countOf = ({ sent, entries, closed }: RecordingSink) => sent.length + entries.length + (closed ? 1 : 0);
  let before = clients.map(({ sink }) => countOf(sink));
  let most = 0;
  cluster.onOutput = (_, frame) => {
    if (frame !== null) return;
    const now = clients.map(({ sink }) => countOf(sink));
    most = Math.max(most, now.filter((count, i) => count > before[i]!).length);
    before = now;
  };
  work();
  cluster.onOutput = undefined;
  return most;
}

const dataOf = ({ entries }: RecordingSink): unknown[] => entries.map(({ data }) => data);
const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

test('messages and changes of presence reach a large room over many turns', (t) => {
  const room = createRoom(2, { presence: true });
  const { cluster, owner, clients, enter } = room;
  const most = mostServedInOneTurn(room, () => {
    for (const i of numbers(20)) cluster.publish(owner, 'room', i);
    enter(owner, 'late', true);
    cluster.run(2_000);
  });
  t.true(most <= 200, `${most} in one turn`);
  t.true(clients.every(({ sink }) => dataOf(sink).join() === numbers(20).join()));
  t.true(clients.every(({ sink }) => sink.ofType('members-changed').at(-1)!.count === SIZE + 1));
});

test('if their node becomes the owner while messages wait, the readers catch up over many turns, and miss nothing', (t) => {
  const room = createRoom(2, { size: 1_000 });
  const { cluster, owner, host, clients } = room;
  owner.core.drain(cluster.now);
  let published = 0;
  for (; published < 200 && !host.core.homeOf('room').self; published++) {
    cluster.publish(host, 'room', published, `m${published}`);
    cluster.run(5);
  }
  t.true(host.core.homeOf('room').self);
  for (const i of numbers(5)) cluster.publish(host, 'room', published + i);
  cluster.run(3_000);
  t.is(new Set(clients.map(({ sink }) => dataOf(sink).join())).size, 1);
  t.deepEqual(
    (dataOf(room.last.sink) as number[]).sort((a, b) => a - b),
    numbers(published + 5),
  );
});

test('a waiting message comes before the answer to its publish, and before the end of the subscription', (t) => {
  const { cluster, host, clients, last } = createRoom(1);
  last.session.onMessage({ type: 'publish', ref: 1, messages: [{ channel: 'room', data: '7' }] }, cluster.now);
  host.core.flush(cluster.now);
  t.is(last.sink.ofType('published').length, 1);
  t.deepEqual(dataOf(last.sink), [7]);
  const [leaving, closed, other] = clients.slice(-4);
  leaving!.session.onMessage({ type: 'unsubscribe', channel: 'room' }, cluster.now);
  closed!.session.close(CLOSE.forbidden, 'bye', cluster.now);
  t.deepEqual([dataOf(leaving!.sink), dataOf(closed!.sink), dataOf(other!.sink)], [[7], [7], []]);
});

test('if all readers publish at once, the answers do not bring all waiting messages with them', (t) => {
  const { cluster, host, clients } = createRoom(1, { size: 500 });
  for (const { session } of clients)
    session.onMessage({ type: 'publish', ref: 1, messages: [{ channel: 'room', data: '7' }] }, cluster.now);
  host.core.flush(cluster.now);
  t.true(clients.every(({ sink }) => sink.ofType('published').length === 1));
  t.true(clients.filter(({ sink }) => sink.entries.length > 0).length <= 200);
  cluster.run(2_000);
  t.true(clients.every(({ sink }) => sink.entries.length === 500));
});

test('the bytes of a waiting message stay as they are when it is deleted', (t) => {
  const { cluster, host, last } = createRoom(1);
  cluster.publish(host, 'room', null, 'picture', undefined, { data: new Uint8Array([1, 2, 3]) });
  host.core.flush(cluster.now);
  cluster.publish(host, 'room', 'picture', undefined, 'deletion');
  cluster.run(1_000);
  t.deepEqual([...(dataOf(last.sink)[0] as Uint8Array)], [1, 2, 3]);
});

test('revoking all tokens takes many turns, and is answered when the last connection has ended', (t) => {
  const room = createRoom(2);
  const { cluster, owner, clients } = room;
  const answers: unknown[] = [];
  const most = mostServedInOneTurn(room, () => {
    const onAnswer = (result: object) => answers.push(result, clients.filter(({ sink }) => !sink.closed).length);
    owner.core.revoke({ kind: 'user', subject: '' }, onAnswer, cluster.now);
    cluster.run(2_000);
  });
  t.true(most <= 200, `${most} in one turn`);
  t.deepEqual(answers, [{ nodes: 2, missing: 0 }, 0]);
});

test('a node reports a large room in parts, and no list is complete before the last', (t) => {
  const { cluster, owner } = createRoom(2);
  const reported: number[] = [];
  cluster.onOutput = (_, frame) => {
    const reports = frame === null ? [] : decodeFrame(frame).messages.filter(([type]) => type === 103 || type === 104);
    reported.push(reports.reduce((sum, m) => sum + (m[m[0] === 103 ? 3 : 4] as unknown[]).length, 0));
  };
  // only the app sees these readers
  const { session, sink } = cluster.connect(owner, '', { relay: true, grants: APP_GRANTS });
  session.onMessage({ type: 'subscribe', channel: 'room', presence: {} }, cluster.now);
  cluster.run(2_000);
  t.is(Math.max(...reported), LIMITS.presenceReportUsers);
  const complete = sink.ofType('members').filter(({ complete }) => complete);
  t.deepEqual(
    complete.map(({ count }) => count),
    [SIZE],
  );
});
