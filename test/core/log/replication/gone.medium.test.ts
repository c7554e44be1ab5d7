/** What was deleted does not come back, however much the cluster has forgotten meanwhile, and it gives its memory back. */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import type { ChannelsOptions } from '../../../../lib/core/log/options.js';
import type { TestNode } from '../../cluster.js';
import { codeOf, KeyedCluster } from '../keyed-cluster.js';

const HOUR_MS = 3_600_000;
const ROOMY = { history: { messages: 100, bytes: 5_000, ageMs: HOUR_MS } };
const DELETION = { kind: 'deletion' } as const;

const DELETIONS: Record<string, (cluster: KeyedCluster) => unknown> = {
  deleted: (cluster) => [cluster.send('message', DELETION), cluster.send('value', DELETION)],
  cleared: (cluster) => cluster.send(null, DELETION),
  'edited and removed': (cluster) => [cluster.send('new', { replaces: 'message' }), cluster.set('key', null)],
};

/** Each makes the cluster forget more than the one before. */
const FORGETTING: Record<string, [Partial<ChannelsOptions>, (cluster: KeyedCluster) => void]> = {
  'retention has removed the deletion': [{}, () => undefined],
  'tombstones are forgotten': [{ removedKeyTtlMs: 5_000 }, (cluster) => cluster.run(10_000)],
  'the channel is evicted': [
    { historyBytesPerNode: 60_000, removedKeyTtlMs: 5_000 },
    (cluster) => {
      for (let i = 0; i < 100; i++) cluster.send('.'.repeat(2_000), { channel: `other${i}` });
      cluster.run(10_000);
    },
  ],
};

function assertIsGone(t: { false(actual: unknown, message?: string): void }, cluster: KeyedCluster): void {
  for (const node of cluster.live) {
    const history = cluster.page(node, '', 'room', 100).entries.map(({ data }) => data);
    t.false(`${history}${JSON.stringify(cluster.state(node))}`.includes('secret'), `read at node ${node.index}`);
    t.false(Buffer.concat(cluster.backupOf(node)).includes('secret'), `backup of node ${node.index}`);
  }
}

for (const [how, deleteBoth] of Object.entries(DELETIONS)) {
  for (const [when, [options, forget]] of Object.entries(FORGETTING)) {
    test(`${how} text does not return with an owner that was cut off until ${when}`, (t) => {
      const cluster = new KeyedCluster(3, { ...ROOMY, ...options });
      cluster.set('stays', 1);
      cluster.send('secret', { explicitId: 'message' });
      cluster.set('key', 'secret', { explicitId: 'value' });
      cluster.run(100);
      const away = cluster.ownerOf('room');
      cluster.isolate(away);
      cluster.run(5_000);
      // so that the calls go to the others
      away.alive = false;
      deleteBoth(cluster);
      for (let i = 0; i < 4; i++) cluster.send('.'.repeat(2_000));
      forget(cluster);
      away.alive = true;
      cluster.rejoin();
      t.is(cluster.ownerOf('room'), away);
      assertIsGone(t, cluster);
      t.deepEqual(cluster.state(), how === 'cleared' ? {} : { stays: 1 });
    });
  }
}

test('a removed key does not return with an old backup, after its log has been forgotten even by name', (t) => {
  const cluster = new KeyedCluster(3, { removedKeyTtlMs: 1_000, emptyChannelTtlMs: 1_000, syncIntervalMs: 1_000 });
  cluster.set('stays', 1);
  cluster.set('key', 'secret');
  cluster.run(7_000);
  const old = cluster.backupOf(cluster.live[0]!);
  cluster.set('key', null);
  const slotOf = ({ core }: TestNode) => core.channels.store.slot(core.placement.slotOf('room'));
  for (let i = 0; slotOf(cluster.ownerOf('room')).unlistedUpTo === 0; i++) {
    t.true(i < 3 * LIMITS.forgottenLogsMax);
    cluster.kill(cluster.ownerOf('room'));
    cluster.add();
    cluster.run(1_000);
    cluster.send('hello');
    cluster.run(8_000);
  }
  cluster.add(old);
  cluster.run(3_000);
  assertIsGone(t, cluster);
  t.deepEqual(cluster.state(), { stays: 1 });
});

test('a removed key does not return although its value came from a release that kept no record of forgotten logs', (t) => {
  const cluster = new KeyedCluster(1, { removedKeyTtlMs: 1_000 });
  cluster.set('key', 'secret');
  cluster.run(20_000);
  const { keys } = cluster.nodes[0]!.core.channels.store;
  const value = keys.of('room')!.kept.get('key')!.bytes;
  cluster.kill(cluster.nodes[0]!);
  const second = cluster.add();
  cluster.set('stays', 1);
  const records = [value, ...cluster.backupOf(second)];
  cluster.kill(second);
  const third = cluster.add(records);
  t.deepEqual(cluster.state(), { key: 'secret', stays: 1 });
  cluster.set('key', null);
  cluster.run(10_000);
  cluster.add(records);
  cluster.run(2_000);
  cluster.kill(third);
  cluster.run(5_000);
  t.deepEqual(cluster.state(), { stays: 1 });
});

test('a value that only absent nodes have is not taken for a removed one', (t) => {
  const cluster = new KeyedCluster(4, { removedKeyTtlMs: 1_000 });
  const [here, there] = [cluster.nodes[0]!, cluster.nodes[3]!];
  cluster.set('both', 1);
  cluster.isolate(cluster.nodes[2]!, there);
  cluster.run(10_000);
  cluster.set('there', 1, {}, there);
  cluster.set('here', 1, {}, here);
  cluster.set('both', null, {}, here);
  cluster.run(60_000);
  cluster.rejoin();
  t.deepEqual(cluster.state(), { here: 1, there: 1 });
});

test('a deletion reaches a value that only the other side of a split has', (t) => {
  const cluster = new KeyedCluster(4);
  const [here, there] = [cluster.nodes[0]!, cluster.nodes[3]!];
  cluster.isolate(cluster.nodes[2]!, there);
  cluster.run(10_000);
  cluster.set('key', 'secret', { explicitId: 'value' }, there);
  cluster.send('value', DELETION, here);
  cluster.run(10_000);
  cluster.rejoin();
  assertIsGone(t, cluster);
});

test('a known id is not taken for a repeat while the other side of a split, which may have freed it, is only suspected', (t) => {
  const cluster = new KeyedCluster(4, ROOMY);
  const owner = cluster.ownerOf('room');
  cluster.set('key', 'old', { explicitId: 'a' });
  cluster.isolate(owner, cluster.live.find((node) => node !== owner)!);
  const { channels } = owner.core;
  cluster.runUntil(() => channels.health.mayBeSplitting && channels.lease.isValid(cluster.now), 10_000);
  t.false(channels.health.mayLackEntries);
  t.like(cluster.set('key', 'new', { explicitId: 'a' }, owner), { code: 'copies' });
});

test('a message that both sides of a split have stored is shown once, although both have forgotten its publisher', (t) => {
  const cluster = new KeyedCluster(4, { ...ROOMY, publisherTtlMs: 5_000 });
  const [here, there] = [cluster.nodes[0]!, cluster.nodes[3]!];
  cluster.isolate(cluster.nodes[2]!, there);
  cluster.run(10_000);
  for (const node of [here, there]) cluster.send('once', { explicitId: '', publisher: 'publisher', seq: 1 }, node);
  cluster.run(90_000);
  cluster.rejoin();
  t.is(cluster.page(here, '', 'room', 10).entries.length, 1);
});

test('a slow attempt of a refused claim does not get the key that has become free, but a new call does', (t) => {
  const cluster = new KeyedCluster(3, ROOMY);
  cluster.set('lock', 'ann');
  const claim = { key: 'lock', ifAbsent: true, explicitId: 'claim' };
  const attempt = { ...claim, firstTriedAt: cluster.now };
  cluster.run(100);
  t.like(cluster.send('bob', attempt), { code: 'exists' });
  cluster.set('lock', null);
  t.like(cluster.send('bob', attempt), { code: 'exists' });
  t.true(cluster.send('bob', claim).ok);
});

test('backups of an old and a new node give the same in either order', (t) => {
  const cluster = new KeyedCluster(1, { removedKeyTtlMs: 1_000 });
  const [node] = cluster.nodes as [TestNode];
  for (const key of ['stays', 'removed', 'changed']) cluster.set(key, 1);
  cluster.run(7_000);
  const old = cluster.backupOf(node);
  cluster.set('removed', null);
  cluster.set('changed', 2);
  cluster.run(10_000);
  const recent = cluster.backupOf(node);
  for (const records of [old.concat(recent), recent.concat(old)]) {
    cluster.kill(cluster.live[0]!);
    t.deepEqual(cluster.state(cluster.add(records)), { stays: 1, changed: 2 });
  }
});

test('after the cluster has grown, former holders leave deleted text out of backups, and then give it up', (t) => {
  const cluster = new KeyedCluster(3, ROOMY);
  const rooms = Array.from({ length: 20 }, (_, i) => `room${i}`);
  for (const channel of rooms) cluster.send('secret', { channel, explicitId: 'message' });
  cluster.add();
  cluster.add();
  cluster.run(15_000);
  for (const channel of rooms) cluster.send('message', { channel, ...DELETION });
  cluster.run(100);
  assertIsGone(t, cluster);
  cluster.run(60_000);
  const entries = cluster.live.reduce((sum, { core }) => sum + core.channels.store.sizes.entries, 0);
  t.is(entries, 3 * 2 * rooms.length);
});

test('a former holder that has given up a slot gets it again, even if the owner has just counted on its copy', (t) => {
  const cluster = new KeyedCluster(1, { ...ROOMY, copies: 1, acks: 1 });
  const rooms = Array.from({ length: 20 }, (_, i) => `room${i}`);
  for (const channel of rooms) cluster.set('key', 1, { channel });
  const [former, owner] = [cluster.nodes[0]!, cluster.add()];
  const { store } = former.core.channels;
  // each stall makes the owner ask again what the others hold
  while (store.keys.count === rooms.length) {
    owner.alive = false;
    cluster.run(1_200);
    owner.alive = true;
    cluster.run(1_500);
  }
  owner.core.drain(cluster.now);
  cluster.runUntil(() => owner.core.state === 'left', 20_000);
  cluster.kill(owner);
  for (const channel of rooms) t.deepEqual(cluster.state(former, channel), { key: 1 }, channel);
});

test('a removed key does not return, however many other tombstones arrive with its own', (t) => {
  for (let others = 0; others <= 30; others += 2) {
    const cluster = new KeyedCluster(3, { ...ROOMY, historyBytesPerNode: 160_000 });
    cluster.set('key', 'secret');
    cluster.run(100);
    const away = cluster.ownerOf('room');
    cluster.isolate(away);
    away.alive = false;
    cluster.run(3_000);
    cluster.set('key', null);
    for (let i = 0; i < others; i++) for (const value of [1, null]) cluster.set(`k${i}`, value);
    for (let i = 0; i < 4; i++) cluster.send('.'.repeat(2_000));
    away.alive = true;
    cluster.rejoin();
    t.deepEqual(cluster.state(), {}, `${others} others`);
  }
});

test('a node that has missed a message and its removal still knows its id', (t) => {
  const cluster = new KeyedCluster(1, { history: { messages: 1, bytes: 5_000, ageMs: HOUR_MS } });
  for (const value of [1, 2]) cluster.set('price', value, { explicitId: `v${value}` });
  cluster.add();
  cluster.kill(cluster.nodes[0]!);
  cluster.run(5_000);
  t.is(codeOf(cluster.set('price', 1, { explicitId: 'v1' })), 'ok');
  t.deepEqual(cluster.state(), { price: 2 });
});

test('a node that starts from a backup knows the ids that were removed just before, and has the right time', (t) => {
  const cluster = new KeyedCluster(1, { history: { messages: 1, bytes: 5_000, ageMs: HOUR_MS } });
  for (const value of [1, 2]) cluster.set('price', value, { explicitId: `v${value}` });
  const records = cluster.backupOf(cluster.nodes[0]!);
  cluster.kill(cluster.nodes[0]!);
  const node = cluster.add(records);
  cluster.set('price', 1, { explicitId: 'v1' });
  t.deepEqual(cluster.state(), { price: 2 });
  cluster.send('hello');
  t.true(cluster.page(node, '').entries[0]!.time <= cluster.wallNow);
});

test('a merge of trimmed logs does not free the ids of a channel that was never cleared', (t) => {
  const cluster = new KeyedCluster(2, { history: { messages: 3, bytes: 5_000, ageMs: HOUR_MS } });
  const sides = [cluster.ownerOf('room'), cluster.live.find((node) => node !== cluster.ownerOf('room'))!].reverse();
  cluster.cut(sides[0]!, sides[1]!);
  cluster.run(15_000);
  for (const [side, node] of sides.entries()) {
    for (let i = 0; i < 5; i++) cluster.send(`${side}.${i}`, { explicitId: `${side}.${i}` }, node);
    cluster.run(10);
  }
  cluster.rejoin();
  cluster.send('next');
  cluster.send('again', { explicitId: '1.4' });
  const history = cluster.page(cluster.live[0]!, '', 'room', 100).entries.map(({ data }) => JSON.parse(data as string));
  t.deepEqual(history, ['1.3', '1.4', 'next']);
});

test('while only absent nodes may know of a clearing, a key or an end with a known id is refused', (t) => {
  const cluster = new KeyedCluster(5, ROOMY);
  cluster.set('key', 1, { explicitId: 'value' });
  cluster.send(1, { explicitId: 'message' });
  cluster.run(100);
  const first = cluster.ownerOf('room');
  const { store } = first.core.channels;
  const others = cluster.live.filter((node) => node !== first);
  const second = others.find(({ core }) => core.channels.store.sizes.entries === store.sizes.entries)!;
  for (const node of [first, second]) cluster.kill(node);
  cluster.run(5_000);
  t.is(codeOf(cluster.set('key', 2, { explicitId: 'value' })), 'copies');
  t.is(codeOf(cluster.send(2, { explicitId: 'message', kind: 'end' })), 'copies');
  t.is(codeOf(cluster.set('key', 2, { explicitId: 'fresh' })), 'ok');
});

for (const [how, empty] of Object.entries({
  removed: (cluster: KeyedCluster, channel: string) => cluster.set('key', null, { channel }),
  cleared: (cluster: KeyedCluster, channel: string) => cluster.send(null, { channel, ...DELETION }),
  deleted: (cluster: KeyedCluster, channel: string) => cluster.send('value', { channel, ...DELETION }),
})) {
  test(`keys that are ${how} never use up a node`, (t) => {
    const historyBytesPerNode = 200_000;
    const cluster = new KeyedCluster(1, { historyBytesPerNode });
    const { store } = cluster.nodes[0]!.core.channels;
    const codes = new Set<string>();
    let bytesMax = 0;
    for (let i = 0; i < 2_000; i++) {
      codes.add(codeOf(cluster.set('key', '.'.repeat(2_000), { channel: `room${i}`, explicitId: 'value' })));
      empty(cluster, `room${i}`);
      cluster.run(20);
      bytesMax = Math.max(bytesMax, store.bytes);
    }
    t.deepEqual([...codes], ['ok']);
    t.true(bytesMax <= historyBytesPerNode, `${bytesMax} bytes`);
    cluster.run(180_000);
    t.deepEqual([store.keys.bytes, store.bytes], [0, 0]);
  });
}

test('a full node evicts what is cleared before any message', (t) => {
  const cluster = new KeyedCluster(1, { historyBytesPerNode: 100_000, ...ROOMY });
  cluster.send('old');
  for (let i = 0; i < 40; i++) {
    cluster.send('.'.repeat(4_000), { channel: `board${i}` });
    cluster.send(null, { channel: `board${i}`, ...DELETION });
  }
  t.is(cluster.page(cluster.nodes[0]!, '').entries.length, 1);
  t.deepEqual(cluster.nodes[0]!.warnings, []);
});

test('a reader that has missed a clearing gets the gap `reset`, and one that has missed only messages gets `size`', (t) => {
  const cluster = new KeyedCluster(1, { history: { messages: 1, bytes: 5_000, ageMs: HOUR_MS } });
  const reasonAfter = (change: () => unknown) => {
    const { position } = cluster.send('read') as { position: string };
    change();
    for (const text of ['missed', 'missed', 'kept']) cluster.send(text);
    const { sink, session } = cluster.connect(cluster.nodes[0]!, 'ann');
    session.onMessage({ type: 'subscribe', channel: 'room', after: position }, cluster.now);
    cluster.run(100);
    return sink.ofType('gap')[0]?.reason;
  };
  t.is(
    reasonAfter(() => undefined),
    'size',
  );
  t.is(
    reasonAfter(() => cluster.send(null, DELETION)),
    'reset',
  );
});

test('an owner knows that nodes are away although its next table is from before they were members', (t) => {
  const cluster = new KeyedCluster(2);
  const { copies, health } = cluster.live[0]!.core.channels;
  const outdated = copies.table!;
  for (const node of [cluster.add(), cluster.add()]) cluster.kill(node);
  cluster.run(10_000);
  cluster.live[0]!.core.channels.setNextTable(outdated, cluster.now);
  t.true(health.mayLackEntries);
});
