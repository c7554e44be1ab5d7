/** Deleted messages stay deleted: on every node, after the owner has died, and when a node that missed the deletion returns. */
import test, { type ExecutionContext } from 'ava';
import type { AppendRequest } from '../../../../lib/core/log/append.js';
import { TestCluster, type TestNode } from '../../cluster.js';
import { KeyedCluster } from '../keyed-cluster.js';

const ROOM = 'room';

function append(
  t: ExecutionContext,
  cluster: TestCluster,
  node: TestNode,
  message: Pick<AppendRequest, 'data' | 'explicitId' | 'kind'>,
): void {
  let isStored = false;
  const done: AppendRequest['done'] = (result) => {
    isStored = result.ok;
  };
  const common = { channel: ROOM, user: '', publisher: '', seq: 0, firstTriedAt: cluster.now, done };
  node.core.publish({ ...message, ...common }, cluster.now);
  cluster.runUntil(() => isStored, 10_000);
  t.true(isStored);
}

function publish(t: ExecutionContext, cluster: TestCluster, node: TestNode, ...ids: readonly string[]): void {
  for (const id of ids) append(t, cluster, node, { data: JSON.stringify(id), explicitId: id, kind: undefined });
}

/** Deletes the message, or all messages if `id` is null. */
function remove(t: ExecutionContext, cluster: TestCluster, node: TestNode, id: string | null): void {
  append(t, cluster, node, { data: JSON.stringify(id), explicitId: node.core.newId(), kind: 'deletion' });
}

/** The ids of the messages that the node returns as history. */
function historyIds(cluster: TestCluster, node: TestNode): unknown[] {
  let ids: unknown[] | undefined;
  const answer: Parameters<typeof node.core.history>[3] = (result) => {
    if (result.ok) ids = result.value.entries.filter(({ kind }) => kind === undefined).map(({ id }) => id);
  };
  node.core.history(ROOM, '', 100, answer, cluster.now);
  cluster.runUntil(() => ids !== undefined, 10_000);
  return ids!;
}

function ownerOf(cluster: TestCluster): TestNode {
  const live = cluster.nodes.find(({ alive }) => alive)!;
  const { owner } = live.core.locate(ROOM);
  return cluster.nodes.find(({ core }) => core.id === owner.id)!;
}

function cutOff(cluster: TestCluster, node: TestNode): void {
  for (const other of cluster.nodes) if (other !== node) cluster.cut(node, other);
}

test('a deleted message is in no history, and each reader learns of the deletion once, even after a reconnect', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const [first] = cluster.nodes;
  const readers = cluster.nodes.map((node) => cluster.connect(node, '', { relay: true }));
  for (const { session } of readers) session.onMessage({ type: 'subscribe', channel: ROOM }, cluster.now);
  cluster.run(200);
  publish(t, cluster, first!, 'a', 'b', 'c');
  cluster.run(100);
  const { position: positionOfA } = readers[0]!.sink.entries[0]!;
  remove(t, cluster, first!, 'b');
  cluster.run(100);
  for (const node of cluster.nodes) t.deepEqual(historyIds(cluster, node), ['a', 'c']);
  for (const { sink } of readers)
    t.deepEqual(
      sink.entries.map(({ data }) => data),
      ['a', 'b', 'c', 'b'],
      'the last entry is the deletion of b',
    );
  const late = cluster.connect(first!, '', { relay: true });
  late.session.onMessage({ type: 'subscribe', channel: ROOM, after: positionOfA }, cluster.now);
  cluster.run(200);
  t.deepEqual(
    late.sink.entries.map(({ data }) => data),
    ['c', 'b'],
    'c, and the deletion of b',
  );
  t.deepEqual(late.sink.ofType('gap'), []);
});

test('deleted messages stay deleted after a change of owner, and new messages arrive', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  publish(t, cluster, cluster.nodes[0]!, 'a', 'b', 'c');
  remove(t, cluster, cluster.nodes[1]!, 'b');
  cluster.kill(ownerOf(cluster));
  cluster.runUntil(() => cluster.agreed(2), 10_000);
  const next = ownerOf(cluster);
  t.deepEqual(historyIds(cluster, next), ['a', 'c']);
  remove(t, cluster, next, null);
  t.deepEqual(historyIds(cluster, next), []);
  publish(t, cluster, next, 'd');
  t.deepEqual(historyIds(cluster, next), ['d']);
});

test('a node that was cut off during a deletion does not bring the messages back', (t) => {
  const cluster = new TestCluster();
  // a node that is cut off still accepts messages
  cluster.startAll(3, { channels: { whenShort: 'accept' } });
  publish(t, cluster, cluster.nodes[0]!, 'a', 'b');
  cluster.run(200);
  const owner = ownerOf(cluster);
  const isolated = cluster.nodes.find((node) => node !== owner)!;
  cutOff(cluster, isolated);
  cluster.runUntil(() => isolated.core.locate(ROOM).owner.id === isolated.core.id, 60_000);
  // both sides accept this message, so it is in the logs of two owners
  publish(t, cluster, isolated, 'c');
  publish(t, cluster, owner, 'c');
  remove(t, cluster, owner, 'b');
  remove(t, cluster, owner, 'c');
  cluster.heal();
  cluster.runUntil(() => cluster.agreed(3), 60_000);
  cluster.run(5_000);
  for (const node of cluster.nodes) t.deepEqual(historyIds(cluster, node), ['a']);
  cluster.kill(ownerOf(cluster));
  cluster.runUntil(() => cluster.agreed(2), 10_000);
  for (const node of cluster.nodes) if (node.alive) t.deepEqual(historyIds(cluster, node), ['a']);
});

test('deleted messages do not count towards the history limit, and a channel reopens once its `end` message is deleted', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1, { channels: { history: { messages: 3, bytes: 1e6, ageMs: 3_600_000 } } });
  const [node] = cluster.nodes;
  publish(t, cluster, node!, 'a', 'b', 'c');
  remove(t, cluster, node!, 'c');
  publish(t, cluster, node!, 'd');
  t.deepEqual(historyIds(cluster, node!), ['a', 'b', 'd']);
  append(t, cluster, node!, { data: 'null', explicitId: 'end', kind: 'end' });
  remove(t, cluster, node!, null);
  publish(t, cluster, node!, 'e');
  t.deepEqual(historyIds(cluster, node!), ['e']);
});

/** 'stored', or the code of the refusal. */
function outcomeOf(cluster: TestCluster, node: TestNode, message: Partial<AppendRequest>): string {
  let outcome: string | undefined;
  const done: AppendRequest['done'] = (result) => {
    outcome = result.ok ? 'stored' : result.code;
  };
  const plain = {
    channel: ROOM,
    user: '',
    explicitId: '',
    publisher: '',
    seq: 0,
    data: '1',
    firstTriedAt: cluster.now,
  };
  node.core.publish({ ...plain, ...message, done }, cluster.now);
  cluster.runUntil(() => outcome !== undefined, 10_000);
  cluster.run(5);
  return outcome!;
}

const withHistory = (messages: number) => ({ channels: { history: { messages, bytes: 1 << 20, ageMs: 3_600_000 } } });

test('after a clearing, ids are free again for history and for readers on every node, also under a new owner', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(4);
  const first = ownerOf(cluster);
  const others = cluster.nodes.filter((node) => node !== first);
  const readers = others.map((node) => cluster.connect(node, '', { relay: true }));
  for (const { session } of readers) session.onMessage({ type: 'subscribe', channel: ROOM }, cluster.now);
  cluster.run(200);
  for (const round of [1, 2, 3]) {
    if (round > 1) remove(t, cluster, others[0]!, null);
    cluster.run(5);
    publish(t, cluster, others[1]!, 'a', 'b', 'a');
    if (round === 2) cluster.kill(first);
    cluster.run(5_000);
    publish(t, cluster, others[2]!, 'b');
    for (const node of others) t.deepEqual(historyIds(cluster, node), ['a', 'b']);
  }
  const got = readers.map(({ sink }) => sink.entries.map(({ data }) => data));
  t.deepEqual(got, Array(3).fill(['a', 'b', null, 'a', 'b', null, 'a', 'b']));
});

test('a clearing also frees the ids of messages that retention has removed, before it or after it', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1, withHistory(2));
  const node = cluster.nodes[0]!;
  publish(t, cluster, node, 'a', 'b', 'c');
  remove(t, cluster, node, null);
  cluster.run(5);
  publish(t, cluster, node, 'x', 'y', 'z', 'a', 'c');
  t.deepEqual(historyIds(cluster, node), ['a', 'c']);
});

test('the id of a deleted message is refused on every node, also once retention has removed the deletion', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, withHistory(2));
  const [first] = cluster.nodes;
  publish(t, cluster, first!, 'a');
  remove(t, cluster, first!, 'a');
  cluster.run(5);
  for (const node of cluster.nodes) t.is(outcomeOf(cluster, node, { explicitId: 'a' }), 'deleted');
  t.is(outcomeOf(cluster, first!, { explicitId: 'a', publisher: 'publisher', seq: 1 }), 'deleted');
  publish(t, cluster, first!, 'x', 'y', 'z');
  t.is(outcomeOf(cluster, first!, { explicitId: 'a' }), 'deleted');
  remove(t, cluster, first!, null);
  cluster.run(5);
  t.is(outcomeOf(cluster, first!, { explicitId: 'a' }), 'stored');
  t.deepEqual(historyIds(cluster, first!), ['a']);
});

test('a number that was used before a clearing is refused', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1);
  const node = cluster.nodes[0]!;
  t.is(outcomeOf(cluster, node, { publisher: 'publisher', seq: 1 }), 'stored');
  remove(t, cluster, node, null);
  cluster.run(5);
  t.is(outcomeOf(cluster, node, { publisher: 'publisher', seq: 1 }), 'deleted');
  t.is(outcomeOf(cluster, node, { publisher: 'publisher', seq: 2 }), 'stored');
});

test('a late retry neither brings a deleted message back nor deletes again', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const node = cluster.nodes[0]!;
  const message = { explicitId: 'a', firstTriedAt: cluster.now };
  const clearing = { explicitId: 'clearing', data: 'null', kind: 'deletion' } as const;
  for (const first of [message, clearing]) outcomeOf(cluster, node, first);
  remove(t, cluster, node, null);
  publish(t, cluster, node, 'b');
  for (const retry of [message, clearing]) t.is(outcomeOf(cluster, node, retry), 'stored');
  t.deepEqual(historyIds(cluster, node), ['b']);
});

test('nor does a slow attempt bring back a cleared message that has left the history since', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { channels: { history: { messages: 100, bytes: 500, ageMs: 3_600_000 } } });
  const node = cluster.nodes[0]!;
  const message = { explicitId: 'a', firstTriedAt: cluster.now };
  outcomeOf(cluster, node, message);
  remove(t, cluster, node, null);
  outcomeOf(cluster, node, { explicitId: 'b', data: JSON.stringify('.'.repeat(400)) });
  t.is(outcomeOf(cluster, node, message), 'stored');
  t.deepEqual(historyIds(cluster, node), ['b']);
  remove(t, cluster, node, null);
  t.is(outcomeOf(cluster, node, message), 'stored');
  t.deepEqual(historyIds(cluster, node), []);
  outcomeOf(cluster, node, { explicitId: 'a' });
  t.is(historyIds(cluster, node).at(-1), 'a');
});

for (const messages of [100, 1])
  test(`a new owner tells a late retry from a reused id after a clearing, with a history of ${messages}`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(3, withHistory(messages));
    const owner = ownerOf(cluster);
    const node = cluster.nodes.find((other) => other !== owner)!;
    const retry = { explicitId: 'a', firstTriedAt: cluster.now };
    publish(t, cluster, node, 'a', 'b');
    cluster.run(2_000);
    const reuse = { explicitId: 'b', firstTriedAt: cluster.now };
    remove(t, cluster, node, null);
    cluster.kill(owner);
    cluster.run(5_000);
    t.is(outcomeOf(cluster, node, retry), 'stored');
    t.deepEqual(historyIds(cluster, node), []);
    t.is(outcomeOf(cluster, node, reuse), 'stored');
    t.deepEqual(historyIds(cluster, node), ['b']);
  });

test('a new owner stores a reused id that has waited behind a slow clearing', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const owner = ownerOf(cluster);
  const node = cluster.nodes.find((other) => other !== owner)!;
  publish(t, cluster, node, 'a');
  cluster.run(2_000);
  const firstTriedAt = cluster.now;
  cluster.run(2_000);
  outcomeOf(cluster, node, { explicitId: 'clearing', data: 'null', kind: 'deletion', firstTriedAt });
  cluster.kill(owner);
  cluster.run(5_000);
  t.is(outcomeOf(cluster, node, { explicitId: 'a', firstTriedAt }), 'stored');
  t.deepEqual(historyIds(cluster, node), ['a']);
});

test('a publish that a deletion of its id overtakes is not taken for a message from before the last clearing', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const node = cluster.nodes[0]!;
  publish(t, cluster, node, 'a');
  remove(t, cluster, node, null);
  cluster.run(100);
  const firstTriedAt = cluster.now;
  cluster.run(100);
  remove(t, cluster, node, 'a');
  t.is(outcomeOf(cluster, node, { explicitId: 'a', firstTriedAt }), 'stored');
  t.deepEqual(historyIds(cluster, node), ['a']);
});

test('the ids that a clearing has freed stay free when a full node evicts the channel', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1, { channels: { ...withHistory(2).channels, historyBytesPerNode: 50_000 } });
  const node = cluster.nodes[0]!;
  publish(t, cluster, node, 'a', 'b', 'c', 'd');
  remove(t, cluster, node, null);
  for (let i = 0; i < 300; i++) outcomeOf(cluster, node, { channel: `other${i}`, explicitId: 'x' });
  t.is(node.core.channels.store.channel(ROOM), undefined);
  publish(t, cluster, node, 'a', 'b');
  t.deepEqual(historyIds(cluster, node), ['a', 'b']);
});

test('a retry is not told `ended` if a clearing that was on its way may have deleted its first attempt', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const node = cluster.nodes[0]!;
  cluster.run(2_000);
  const askedAt = cluster.now;
  cluster.run(100);
  const message = { explicitId: 'a', firstTriedAt: cluster.now };
  outcomeOf(cluster, node, message);
  outcomeOf(cluster, node, { explicitId: 'clearing', data: 'null', kind: 'deletion', firstTriedAt: askedAt });
  outcomeOf(cluster, node, { explicitId: 'last', kind: 'end' });
  t.deepEqual([outcomeOf(cluster, node, message), outcomeOf(cluster, node, { explicitId: 'a' })], ['unknown', 'ended']);
});

test('a node that was away while a channel was cleared and filled again hides no new message and brings back no old one', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, withHistory(3));
  const away = ownerOf(cluster);
  const other = cluster.nodes.find((node) => node !== away)!;
  publish(t, cluster, other, 'a', 'b');
  cutOff(cluster, away);
  cluster.run(10_000);
  remove(t, cluster, other, null);
  cluster.run(5);
  publish(t, cluster, other, 'w', 'x', 'y', 'z', 'a');
  cluster.heal();
  cluster.runUntil(() => cluster.agreed(3), 60_000);
  cluster.run(2_000);
  t.deepEqual(historyIds(cluster, away), ['y', 'z', 'a']);
  publish(t, cluster, other, 'b');
  t.deepEqual(historyIds(cluster, away), ['z', 'a', 'b']);
});

for (const key of [undefined, 'key'])
  test(`a ${key ? 'value' : 'message'} that is stored again across a partition after its deletion leaves all backups`, (t) => {
    const cluster = new KeyedCluster(4, withHistory(100).channels);
    const [left, right] = [cluster.nodes[0]!, cluster.nodes[2]!];
    const fields = { explicitId: 'a', ...(key && { key }) };
    cluster.isolate(left, cluster.nodes[1]!);
    cluster.run(15_000);
    t.true(cluster.send('secret', fields, left).ok);
    remove(t, cluster, left, 'a');
    cluster.run(100);
    t.true(cluster.send('secret', fields, right).ok);
    cluster.rejoin();
    cluster.run(2_000);
    for (const node of cluster.nodes) t.false(Buffer.concat(cluster.backupOf(node)).includes('secret'));
    t.deepEqual(cluster.state(), {});
  });

/** Three sides of a partition delete `a`, clear the channel and reuse the id. Only the side with the clearing stays cut off. */
function reuseDeletedId(t: ExecutionContext, firstNodes: readonly number[]) {
  const cluster = new KeyedCluster(6, { ...withHistory(100).channels, formerHolderMs: 300_000 });
  const [deleting, clearing, reusing] = firstNodes.map((i) => cluster.nodes.slice(i, i + 2));
  cluster.isolate(...deleting!);
  cluster.isolate(...clearing!);
  cluster.run(20_000);
  publish(t, cluster, deleting![0]!, 'a');
  remove(t, cluster, deleting![0]!, 'a');
  cluster.run(100);
  remove(t, cluster, clearing![0]!, null);
  cluster.run(100);
  publish(t, cluster, reusing![0]!, 'a');
  cluster.heal();
  cluster.isolate(...clearing!);
  cluster.run(20_000);
  t.deepEqual(historyIds(cluster, reusing![0]!), []);
  return { cluster, clearing: clearing! };
}

test('a message with a deleted id keeps its data while unreachable nodes have the clearing that freed the id', (t) => {
  const { cluster } = reuseDeletedId(t, [0, 2, 4]);
  cluster.rejoin();
  cluster.run(2_000);
  t.deepEqual(historyIds(cluster, ownerOf(cluster)), ['a']);
});

test('a message with a deleted id keeps its data while connected nodes are slow to send the clearing', (t) => {
  const { cluster, clearing } = reuseDeletedId(t, [2, 4, 0]);
  const delayed: (() => void)[] = [];
  let isSlow = true;
  for (const { core } of cluster.nodes) {
    const receive = core.channels.onMessage.bind(core.channels);
    core.channels.onMessage = (from, message, hasSameTable) => {
      const deliver = () => receive(from, message, hasSameTable, cluster.now);
      if (isSlow && clearing.some((node) => node.core.id === from)) delayed.push(deliver);
      else deliver();
    };
  }
  cluster.rejoin();
  cluster.run(3_000);
  isSlow = false;
  for (const deliver of delayed) deliver();
  cluster.run(2_000);
  t.deepEqual(historyIds(cluster, ownerOf(cluster)), ['a']);
});

test('a message with a deleted id keeps its data on a former holder, which is not sent the clearing', (t) => {
  const { cluster } = reuseDeletedId(t, [2, 4, 0]);
  const former = cluster.nodes[0]!;
  cluster.rejoin();
  cluster.run(3_000);
  const { table } = former.core.placement;
  t.false(table.holdersOf(table.slotOf(ROOM)).includes(former.core.id));
  while (ownerOf(cluster) !== former) {
    cluster.kill(ownerOf(cluster));
    cluster.rejoin();
  }
  t.deepEqual(historyIds(cluster, former), ['a']);
});
