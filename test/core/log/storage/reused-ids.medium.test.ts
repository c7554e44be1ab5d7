/** An id that retention or a deletion has freed is used again, while a journal or another node still remembers its first message. */
import test from 'ava';
import type { NewMessage } from '../../../../lib/wire/entry/entry.js';
import { TestCluster, type TestNode } from '../../cluster.js';
import { KeyedCluster } from '../keyed-cluster.js';

const ID_TTL_MS = 2_000;
const LIMITS = {
  age: { messages: 100, bytes: 1 << 20, ageMs: 5_000 },
  count: { messages: 1, bytes: 1 << 20, ageMs: 3_600_000 },
};

function listed(cluster: TestCluster, node: TestNode): unknown[] {
  let data: unknown[] | undefined;
  const answer: Parameters<typeof node.core.history>[3] = (result) => {
    if (result.ok) data = result.value.entries.map((entry) => JSON.parse(entry.data as string));
  };
  node.core.history('room', '', 100, answer, cluster.now);
  cluster.runUntil(() => data !== undefined, 5_000);
  return data!;
}

for (const [limit, history] of Object.entries(LIMITS)) {
  test(`a message whose id was freed by ${limit} is still there after a restart`, (t) => {
    const cluster = new TestCluster();
    const records: Uint8Array[] = [];
    cluster.onWriting = (index, record) => void (index === 0 && records.push(Uint8Array.from(record)));
    const channels = { history, idTtlMs: ID_TTL_MS };
    cluster.startAll(1, { channels });
    const first = cluster.nodes[0]!;
    cluster.publish(first, 'room', 'first', 'id');
    cluster.publish(first, 'room', 'other');
    cluster.run(12_000);
    cluster.publish(first, 'room', 'second', 'id');
    cluster.run(100);
    t.deepEqual(listed(cluster, first), ['second']);
    cluster.kill(first);
    const restarted = cluster.start({ channels, records });
    t.deepEqual(listed(cluster, restarted), ['second']);
    cluster.run(2 * ID_TTL_MS + 200);
    cluster.publish(restarted, 'room', 'third', 'id');
    cluster.run(100);
    t.deepEqual(listed(cluster, restarted), ['second'], 'the id is still taken');
  });
}

/** Three owners in turn, none of which knows what the others stored: a message, a clearing, and a message with the same id. */
function mergeInOrder(order: readonly number[], fields: Partial<NewMessage>) {
  const cluster = new TestCluster();
  const backups = ['first', null, 'second'].map((data) => {
    const node = cluster.start();
    cluster.runUntil(() => cluster.agreed(1), 5_000);
    if (data === null) cluster.publish(node, 'room', null, undefined, 'deletion');
    else cluster.publish(node, 'room', data, 'id', undefined, fields);
    cluster.run(100);
    const records = Array.from(node.core.channels.backup(), (record) => Uint8Array.from(record));
    cluster.kill(node);
    return records;
  });
  const node = cluster.start({ records: order.flatMap((i) => backups[i]!) });
  cluster.run(100);
  return { data: listed(cluster, node).filter((data) => data !== null), store: node.core.channels.store };
}

for (const name of ['012', '021', '102', '120', '201', '210']) {
  const order = [...name].map(Number);
  test(`a message with an id that a clearing has freed is kept, if the logs arrive in the order ${name}`, (t) => {
    t.deepEqual(mergeInOrder(order, {}).data, ['second']);
    const { store } = mergeInOrder(order, { key: 'k' });
    const value = store.keys.of('room')!.newestOf('k')!;
    t.deepEqual([value.stamp, value.length > 0], [store.entries.stampOf(store.channel('room')!.at(2)!), true]);
  });
}

test('a numbered message that was stored before and after a clearing stays deleted', (t) => {
  t.deepEqual(mergeInOrder([0, 2, 1], { publisher: 'p', seq: 1 }).data, []);
});

for (const isCleared of [true, false]) {
  test(`an id is used again while two nodes are away, which ${isCleared ? 'hold a' : 'hold no'} clearing`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(5);
    const holders = cluster.nodes[0]!.core.placement.table.holdersOf(
      cluster.nodes[0]!.core.placement.table.slotOf('room'),
    );
    const away = holders.slice(0, 2).map((id) => cluster.nodes.find((node) => node.core.id === id)!);
    const others = cluster.nodes.filter((node) => !away.includes(node));
    cluster.publish(away[0]!, 'room', 'first', 'id');
    cluster.run(1_000);
    for (const one of away) for (const other of others) cluster.cut(one, other);
    const clearing = isCleared ? cluster.publish(away[0]!, 'room', null, undefined, 'deletion') : undefined;
    cluster.run(10_000);
    const again = cluster.publish(others[0]!, 'room', 'second', 'id');
    cluster.run(1_000);
    t.deepEqual([clearing?.result?.ok ?? true, again.result?.ok], [true, true]);
    cluster.heal();
    cluster.runUntil(() => cluster.agreed(5), 60_000);
    cluster.run(5_000);
    t.deepEqual(
      listed(cluster, others[0]!).filter((data) => data !== null),
      [isCleared ? 'second' : 'first'],
    );
  });
}

test('duplicates from both sides of a partition stay hidden after their original has expired', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(5, { channels: { history: { ...LIMITS.age, ageMs: 30_000 } } });
  const { table } = cluster.nodes[0]!.core.placement;
  const holders = table.holdersOf(table.slotOf('room')).map((id) => cluster.nodes.find((node) => node.core.id === id)!);
  cluster.publish(holders[0]!, 'room', 'first', 'id');
  cluster.run(1_000);
  // each side gets a new owner, which stores the known id as a duplicate because it may have missed a clearing
  cluster.kill(holders[0]!);
  const rest = cluster.nodes.filter((node) => !holders.includes(node));
  const sides = rest.map((node, i) => [node, holders[i + 1]!]);
  for (const one of sides[0]!) for (const other of sides[1]!) cluster.cut(one, other);
  cluster.run(25_000);
  const retries = rest.map((node) => cluster.publish(node, 'room', 'again', 'id'));
  cluster.run(10_000);
  for (const retry of retries) t.true(retry.result?.ok);
  cluster.heal();
  cluster.runUntil(() => cluster.agreed(4), 15_000);
  cluster.run(2_000);
  t.is(holders[1]!.core.channels.store.channel('room')!.length, 2);
  t.deepEqual(listed(cluster, rest[0]!), []);
});

test('a node that is suspended soon after its start frees the ids of removed messages when it wakes', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1, { channels: { history: LIMITS.count } });
  const node = cluster.nodes[0]!;
  cluster.publish(node, 'room', 'first', 'id');
  cluster.publish(node, 'room', 'other');
  cluster.run(100);
  cluster.now += 600_000;
  cluster.run(100);
  cluster.publish(node, 'room', 'second', 'id');
  cluster.run(100);
  t.deepEqual(listed(cluster, node), ['second']);
});

/** A single node whose retention has removed the message with the id `id`. */
function startWithRemovedId() {
  const cluster = new TestCluster();
  const journal: Uint8Array[] = [];
  cluster.onWriting = (index, record) => void (index === 0 && journal.push(Uint8Array.from(record)));
  const channels = { history: LIMITS.count };
  cluster.startAll(1, { channels });
  const first = cluster.nodes[0]!;
  cluster.publish(first, 'room', 'first', 'id');
  cluster.publish(first, 'room', 'other');
  cluster.run(100);
  return { cluster, journal, channels, first };
}

test('a node that starts from an old journal does not take the ids of its long expired messages for recent ones', (t) => {
  const { cluster, journal: records, channels, first } = startWithRemovedId();
  cluster.kill(first);
  cluster.now += 2 * LIMITS.count.ageMs;
  const restarted = cluster.start({ channels, records });
  cluster.run(100);
  cluster.publish(restarted, 'room', 'second', 'id');
  cluster.run(100);
  t.deepEqual(listed(cluster, restarted), ['second']);
});

for (const source of ['journal', 'backup']) {
  for (const isSuspended of [true, false]) {
    test(`the removed ids of a ${source} ${isSuspended ? 'expire during a suspension right after' : 'stay taken after'} the start`, (t) => {
      const { cluster, journal, channels, first } = startWithRemovedId();
      const backup = Array.from(first.core.channels.backup(), (record) => Uint8Array.from(record));
      cluster.kill(first);
      const restarted = cluster.start({ channels, records: source === 'journal' ? journal : backup });
      if (isSuspended) cluster.now += 600_000;
      cluster.run(100);
      cluster.publish(restarted, 'room', 'second', 'id');
      cluster.run(100);
      t.deepEqual(listed(cluster, restarted), [isSuspended ? 'second' : 'other']);
    });
  }
}

for (const count of [1, 3]) {
  test(`a cluster of ${count} frees the id of a message that expired long before its restart`, (t) => {
    const cluster = new TestCluster();
    const channels = { history: LIMITS.age };
    cluster.startAll(count, { channels });
    cluster.publish(cluster.nodes[0]!, 'room', 'first', 'id');
    cluster.run(1_000);
    const records = Array.from(cluster.nodes[0]!.core.channels.backup(), (record) => Uint8Array.from(record));
    for (const node of cluster.nodes) cluster.kill(node);
    cluster.now += 600_000;
    const node = cluster.start({ channels, records });
    for (let i = 1; i < count; i++) cluster.start({ channels, records, seeds: [node.index] });
    cluster.run(5_000);
    cluster.publish(node, 'room', 'second', 'id');
    cluster.run(100);
    t.deepEqual(listed(cluster, node), ['second']);
  });
}

test('a suspended node frees the ids of long expired messages in more channels than one sweep checks', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1, { channels: { history: LIMITS.age } });
  const node = cluster.nodes[0]!;
  const publishToAll = (): void => {
    for (let i = 0; i < 1_500; i++) cluster.publish(node, `room${i}`, 'text', 'id');
    cluster.run(100);
  };
  publishToAll();
  cluster.now += 600_000;
  cluster.run(5_000);
  t.is(node.core.channels.store.sizes.entries, 0);
  publishToAll();
  t.is(node.core.channels.store.sizes.entries, 1_500);
});

test('a key with an id that the other side has freed is stored, although the clearing is still on its way', (t) => {
  const cluster = new KeyedCluster(4, { history: { messages: 10_000, bytes: 1 << 26, ageMs: 3_600_000 } });
  const owner = cluster.ownerOf('room');
  const far = cluster.live.filter((node) => node !== owner).slice(0, 2);
  cluster.set('key', 'first', { explicitId: 'id' });
  cluster.isolate(...far);
  cluster.run(10_000);
  for (let i = 0; i < 100; i++) cluster.send('x'.repeat(60_000), {}, far[0]);
  cluster.publish(far[0]!, 'room', null, undefined, 'deletion');
  cluster.run(100);
  cluster.dropsFramesSilently = false;
  cluster.heal();
  cluster.runUntil(() => !owner.core.channels.health.mayBeSplitting, 60_000);
  t.true(cluster.set('key', 'second', { explicitId: 'id' }, owner).ok);
  cluster.run(2_000);
  t.deepEqual(cluster.state(), { key: 'second' });
});
