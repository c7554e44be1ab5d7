/** Keys outlive retention and faults, and removed keys stay removed. */
import test from 'ava';
import { statePage } from '../../../../../lib/core/delivery/history/state-pages.js';
import type { NewMessage } from '../../../../../lib/wire/entry/entry.js';
import type { TestNode } from '../../../cluster.js';
import { codeOf, KeyedCluster } from '../../keyed-cluster.js';

test('values outlive the count and the age of history, and then every node that first held them', (t) => {
  const cluster = new KeyedCluster(3);
  for (const [key, value] of [
    ['a', 1],
    ['b', 2],
    ['a', 3],
    ['c', 4],
    ['b', null],
  ] as const)
    cluster.set(key, value);
  cluster.run(90_000);
  t.is(cluster.ownerOf('room').core.channels.store.channel('room')!.length, 0);
  for (const first of cluster.live) {
    cluster.add();
    cluster.kill(first);
    cluster.runUntil(() => cluster.agreed(3), 20_000);
    cluster.run(2_000);
    t.deepEqual(cluster.state(), { a: 3, c: 4 });
  }
});

test('a state that needs many pushes and pages reaches a new node, and comes back from a backup', (t) => {
  const cluster = new KeyedCluster(1);
  const wanted = Object.fromEntries(Array.from({ length: 2_500 }, (_, i) => [`k${i}`, `${i}`.padEnd(400, '.')]));
  const [first] = cluster.nodes;
  for (const [key, value] of Object.entries(wanted)) cluster.publish(first!, 'room', value, key, undefined, { key });
  cluster.run(7_000);
  const backup = Array.from(first!.core.channels.backup(), (record) => Buffer.from(record));
  t.true(backup.every(({ length }) => length < 300_000));
  const second = cluster.add();
  cluster.kill(first!);
  cluster.run(5_000);
  t.deepEqual(cluster.state(second), wanted);
  cluster.kill(second);
  t.deepEqual(cluster.state(cluster.add(backup)), wanted);
});

test('a node that comes back with old values brings back no removed key', (t) => {
  const cluster = new KeyedCluster(3);
  cluster.set('gone', 1);
  cluster.set('changed', 1);
  cluster.run(7_000);
  const old = Array.from(cluster.live[0]!.core.channels.backup(), (record) => Buffer.from(record));
  cluster.set('gone', null);
  cluster.set('changed', 2);
  cluster.run(90_000);
  const returned = cluster.add(old);
  t.deepEqual(cluster.state(), { changed: 2 });
  cluster.run(2_000);
  t.true(returned.alive);
  for (const { core } of cluster.live) t.falsy(core.channels.store.keys.of('room')?.newestOf('gone')?.length);
});

test('both sides of a split keep their values, and the later one of a key wins', (t) => {
  const cluster = new KeyedCluster(2);
  const [a, b] = cluster.nodes as [TestNode, TestNode];
  cluster.set('removed', 0);
  cluster.cut(a, b);
  cluster.run(15_000);
  for (const [node, side] of [
    [a, 'a'],
    [b, 'b'],
  ] as const) {
    for (const key of ['both', side, 'x', 'y']) t.is(codeOf(cluster.set(key, side, {}, node)), 'ok');
    // a node alone answers without any time passing
    cluster.run(10);
  }
  cluster.set('removed', null, {}, a);
  cluster.run(70_000);
  cluster.heal();
  cluster.runUntil(() => cluster.agreed(2), 60_000);
  cluster.run(2_000);
  const wanted = { both: 'b', a: 'a', b: 'b', x: 'b', y: 'b' };
  t.deepEqual(cluster.state(a), wanted);
  cluster.kill(cluster.ownerOf('room'));
  cluster.run(5_000);
  t.deepEqual(cluster.state(), wanted);
});

test('a former holder gives up its values, and gets the present ones when it is a holder again', (t) => {
  const cluster = new KeyedCluster(2, { copies: 2 });
  const rooms = Array.from({ length: 24 }, (_, i) => `room${i}`);
  const setAll = (data: number) => {
    for (const room of rooms) cluster.publish(cluster.nodes[0]!, room, data, undefined, undefined, { key: `k${data}` });
    cluster.run(7_000);
  };
  setAll(1);
  const added = [cluster.add(), cluster.add()];
  setAll(2);
  cluster.run(60_000);
  t.is(
    cluster.live.reduce((sum, { core }) => sum + core.channels.store.keys.count, 0),
    2 * 2 * rooms.length,
  );
  for (const node of [...added, cluster.nodes[0]!]) {
    cluster.kill(node);
    cluster.run(15_000);
  }
  for (const room of rooms) t.deepEqual(cluster.state(cluster.nodes[1], room), { k1: 1, k2: 2 }, room);
});

test('at the limit a new key is refused, but a key may change or make room', (t) => {
  const cluster = new KeyedCluster(1, { keyLimits: [{ pattern: '*', keys: 2 }] });
  const codes = [
    ['a', 1],
    ['b', 1],
    ['c', 1],
    ['a', 2],
    ['b', null],
    ['c', 3],
  ] as const;
  t.deepEqual(
    codes.map(([key, value]) => codeOf(cluster.set(key, value))),
    ['ok', 'ok', 'keys-full', 'ok', 'ok', 'ok'],
  );
  t.deepEqual(cluster.state(), { a: 2, c: 3 });
});

test('a full node evicts messages but no value, and refuses keys beyond half its memory', (t) => {
  const cluster = new KeyedCluster(1, {
    historyBytesPerNode: 400_000,
    history: { messages: 1_000, bytes: 1e6, ageMs: 1e6 },
  });
  const value = 'x'.repeat(10_000);
  const stored = Array.from({ length: 30 }, (_, i) => `k${i}`).filter((key) => cluster.set(key, value).ok);
  t.is(stored.length, 18);
  for (let i = 0; i < 100; i++) cluster.publish(cluster.nodes[0]!, `other${i}`, value);
  cluster.run(3_000);
  t.true(cluster.nodes[0]!.core.channels.store.bytes <= 400_000);
  t.deepEqual(Object.keys(cluster.state()), stored);
});

test('of two publishes with ifAbsent one is stored, and its retry succeeds too', (t) => {
  const cluster = new KeyedCluster(3);
  const claim = (user: string) => codeOf(cluster.set('editor', user, { ifAbsent: true, user, explicitId: user }));
  t.deepEqual(['ann', 'bob', 'ann'].map(claim), ['ok', 'exists', 'ok']);
  cluster.set('editor', null);
  t.is(claim('bob'), 'ok');
});

test('a key that lasts while its user is connected survives the owner, and goes with the last connection', (t) => {
  const cluster = new KeyedCluster(3);
  const owner = cluster.ownerOf('room');
  const other = cluster.live.find((node) => node !== owner)!;
  const tabs = [0, 1].map(() => cluster.connect(other, 'ann', { relay: true }).session);
  for (const tab of tabs) tab.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
  cluster.set('cursor', 1, { while: 'connected', user: 'ann' });
  cluster.set('name', 'Ann', { user: 'ann' });
  cluster.run(7_000);
  cluster.kill(owner);
  tabs[0]!.onClosed(cluster.now);
  cluster.run(30_000);
  t.deepEqual(cluster.state(), { cursor: 1, name: 'Ann' });
  tabs[1]!.onClosed(cluster.now);
  cluster.run(4_000);
  t.deepEqual(cluster.state(), { name: 'Ann' });
  t.is(codeOf(cluster.set('cursor', 1, { while: 'connected' })), 'bad-request');
});

test('deleting a message removes its key, and deleting all clears the state, even if they have left the history', (t) => {
  const cluster = new KeyedCluster(3);
  const remove = (id: string | null) => {
    cluster.publish(cluster.live[0]!, 'room', id, undefined, 'deletion');
    cluster.run(100);
  };
  for (const key of ['a', 'b', 'c', 'd', 'e']) cluster.set(key, 'secret', { explicitId: key });
  remove('a');
  remove('e');
  t.deepEqual(Object.keys(cluster.state()), ['b', 'c', 'd']);
  remove(null);
  t.deepEqual(cluster.state(), {});
  for (const { core } of cluster.live)
    t.false(Buffer.concat(Array.from(core.channels.backup(), (r) => Buffer.from(r))).includes('secret'));
});

/** One node with a channel of this many keys, nearly all of which have left the history. */
function withManyKeys(count: number) {
  const cluster = new KeyedCluster(1, { keyLimits: [{ pattern: '*', keys: count }] });
  const { core } = cluster.live[0]!;
  const send = (data: unknown, id?: string, kind?: 'deletion', fields?: Partial<NewMessage>) =>
    cluster.publish(cluster.live[0]!, 'room', data, id, kind, fields);
  for (let i = 0; i < count; i++) send('secret', `id${i}`, undefined, { key: `k${i}` });
  cluster.run(2_000);
  return { cluster, core, keys: core.channels.store.keys, send };
}

test('clearing many keys takes effect at once for every call', (t) => {
  const { cluster, core, keys, send } = withManyKeys(3_000);
  send(null, undefined, 'deletion');
  t.deepEqual(
    statePage(core.channels.store, 'room', '')!.entries.filter(({ data }) => data !== 'null'),
    [],
  );
  const newKeys = Array.from({ length: 200 }, (_, i) => send(1, undefined, undefined, { key: `new${i}` }));
  const again = send(1, undefined, undefined, { key: 'k2000', ifAbsent: true });
  t.false(Buffer.concat(Array.from(core.channels.backup(), (r) => Buffer.from(r))).includes('secret'));
  cluster.run(1_000);
  t.true([...newKeys, again].every(({ result }) => result?.ok));
  t.is(Object.keys(cluster.state()).length, 201);
  t.is(keys.count, 201);
});

test('among many keys, a deletion finds the one with its id, unless that was set again', (t) => {
  const { cluster, send } = withManyKeys(1_500);
  send(2, 'later', undefined, { key: 'k8' });
  // other users may use the same ids
  for (const i of [20, 21, 22]) send(3, 'id7', undefined, { key: `k${i}`, user: `user${i}` });
  for (const i of [22, 30, 31, 32]) send(4, `again${i}`, undefined, { key: `k${i}` });
  cluster.run(1_000);
  for (const user of ['user20', 'user21', 'user22']) send('id7', undefined, 'deletion', { user });
  for (const id of ['id7', 'id8', 'id1400']) send(id, undefined, 'deletion');
  cluster.run(1_000);
  const state = cluster.state();
  t.deepEqual([Object.keys(state).length, state.k7, state.k8, state.k22], [1_496, undefined, 2, 4]);
});

test('the state shows the committed value while a newer one waits for its copies', (t) => {
  const cluster = new KeyedCluster(3);
  cluster.set('a', 1);
  cluster.run(100);
  const owner = cluster.ownerOf('room');
  for (const other of cluster.live) if (other !== owner) cluster.kill(other);
  for (const key of ['a', 'b']) cluster.publish(owner, 'room', 2, undefined, undefined, { key });
  t.deepEqual(owner.core.channels.store.keys.count, 2);
  t.deepEqual(cluster.state(owner), { a: 1 });
});

test('old removals are forgotten, and with the last one the channel', (t) => {
  const cluster = new KeyedCluster(1, { removedKeyTtlMs: 20_000 });
  cluster.set('a', 1);
  cluster.set('a', null);
  cluster.run(120_000);
  t.is(cluster.nodes[0]!.core.channels.store.bytes, 0);
});

for (const [what, isPartial, ageMs] of [
  ['all of a lost log', false, 3_600_000],
  ['a part of a lost log', true, 3_600_000],
  ['a lost log with only kept values', false, 1_000],
] as const) {
  test(`when ${what} comes back, readers load the state again, and other channels have no new gap`, (t) => {
    // channels without values are forgotten after seven of these periods, and so before the backup
    const retention = { history: { messages: 10, bytes: 1_000_000, ageMs }, emptyChannelTtlMs: 1_000 };
    const cluster = new KeyedCluster(3, { ...retention, copies: 1, acks: 1 });
    const [first, second, lost] = cluster.nodes as [TestNode, TestNode, TestNode];
    const names = Array.from({ length: 60 }, (_, i) => `room${i}`).filter((name) => cluster.ownerOf(name) === lost);
    const readers = names.flatMap((channel, i) =>
      [first, second].map((node) => {
        const { sink, session } = cluster.connect(node, '', { relay: true });
        session.onMessage({ type: 'subscribe', channel, after: 'now' }, cluster.now);
        return { channel, sink, hasKeys: i % 3 > 0 };
      }),
    );
    const write = (key: string): void => {
      cluster.run(100);
      for (const [i, name] of names.entries())
        cluster.publish(first, name, 1, key, undefined, i % 3 > 0 ? { key } : {});
      cluster.run(ageMs > 1_000 ? 100 : 15_000);
    };
    const newGaps = (): number[] =>
      readers.map(({ sink }) => sink.sent.splice(0).filter(({ type }) => type === 'gap').length);
    write('a');
    write('b');
    const backup = Array.from(lost.core.channels.backup(), (record) => Buffer.from(record));
    if (isPartial) write('c');
    cluster.kill(lost);
    cluster.run(20_000);
    const afterLoss = readers.map(({ sink }) => sink.ofType('gap').at(-1)!.position);
    t.true(newGaps().every((count) => count > 0));

    cluster.add(backup);
    cluster.run(15_000);
    t.deepEqual(
      newGaps().map((count) => count > 0),
      readers.map(({ hasKeys }) => hasKeys),
    );
    for (const { channel, sink, hasKeys } of readers) {
      t.deepEqual(cluster.state(first, channel), hasKeys ? { a: 1, b: 1 } : {});
      t.is(sink.entries.length, isPartial ? 3 : 2);
    }
    for (const [i, { channel, hasKeys }] of readers.entries()) {
      const { sink, session } = cluster.connect(first, '', { relay: true });
      session.onMessage({ type: 'subscribe', channel, after: afterLoss[i]! }, cluster.now);
      cluster.run(100);
      t.deepEqual([sink.ofType('gap').length, sink.entries], [hasKeys ? 1 : 0, []], 'a reader that was away meanwhile');
      const again = cluster.connect(first, '', { relay: true });
      const after = sink.ofType('gap')[0]?.position ?? afterLoss[i]!;
      again.session.onMessage({ type: 'subscribe', channel, after }, cluster.now);
      cluster.run(100);
      t.deepEqual(again.sink.ofType('gap'), [], 'it gets that gap only once');
    }
    cluster.add();
    cluster.run(3_000);
    t.true(
      newGaps().every((count) => count === 0),
      'another owner brings no further gap',
    );
  });
}

test('a copy that falls behind the history gets the values that it lacks, and not all again', (t) => {
  const cluster = new KeyedCluster(3, { history: { messages: 50, bytes: 1_000_000, ageMs: 3_600_000 } });
  const owner = cluster.ownerOf('room');
  const setAtOnce = (from: number, count: number): void => {
    for (let i = from; i < from + count; i++) cluster.publish(owner, 'room', i, undefined, undefined, { key: `k${i}` });
    cluster.run(50);
  };
  for (let from = 0; from < 800; from += 20) setAtOnce(from, 20);
  let bytes = 0;
  cluster.onOutput = (from, frame) => {
    if (from === owner) bytes += frame?.length ?? 0;
  };
  // the third copy is deferred, so retention removes half of these before their turn
  setAtOnce(800, 100);
  const bytesOfAll = owner.core.channels.store.keys.of('room')!.kept.get('k1')!.bytes.length * 900;
  t.true(bytes < bytesOfAll / 2, `${bytes} bytes were sent, and all values have ${bytesOfAll}`);
  t.deepEqual(
    cluster.nodes.map(({ core }) => core.channels.store.keys.count),
    [900, 900, 900],
  );
});

test('a channel with keys counts as memory itself, and all of it is freed with its last key', (t) => {
  const bytesOf = (channelOf: (i: number) => string) => {
    const cluster = new KeyedCluster(1, { removedKeyTtlMs: 20_000 });
    const [node] = cluster.nodes;
    const setAll = (data: unknown, waitMs: number) => {
      for (let i = 10; i < 60; i++) cluster.publish(node!, channelOf(i), data, undefined, undefined, { key: `k${i}` });
      cluster.run(waitMs);
      return node!.core.channels.store.keys.bytes;
    };
    const bytes = setAll(1, 10_000);
    t.is(setAll(null, 60_000), 0);
    return bytes;
  };
  t.is(bytesOf((i) => `job${i}`) - bytesOf(() => 'job00'), 49 * 600);
});

test('on a node whose keys take all they may, cleared values make room at once for another channel', (t) => {
  const cluster = new KeyedCluster(1, { historyBytesPerNode: 2_000_000 });
  const [node] = cluster.nodes;
  const set = (channel: string, key: string) => cluster.publish(node!, channel, 1, undefined, undefined, { key });
  const first = Array.from({ length: 2_000 }, (_, i) => set('room', `k${i}`));
  cluster.run(2_000);
  t.is(codeOf(first.at(-1)!.result!), 'keys-full');
  cluster.publish(node!, 'room', null, undefined, 'deletion');
  const later = Array.from({ length: 50 }, (_, i) => set('other', `k${i}`));
  cluster.runUntil(() => later.every(({ result }) => result !== undefined), 1_000);
  t.deepEqual(new Set(later.map(({ result }) => codeOf(result!))), new Set(['ok']));
});
