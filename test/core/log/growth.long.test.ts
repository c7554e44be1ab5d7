/** Ten times as much history makes neither a request nor a turn of the event loop cost more. */
import test, { type ExecutionContext } from 'ava';
import type { ChannelsOptions } from '../../../lib/core/log/options.js';
import { TestCluster } from '../cluster.js';
import { historyOf, publishMany, WorkMeter } from './work-meter.js';

const LONG = { messages: 1e6, bytes: 1e9, ageMs: 3_600_000 };

/** Nodes that hold `size` messages, by default in the channel `long`. */
function filled(size: number, channels: Partial<ChannelsOptions> = {}, nodes = 1, channelOf = (_: number) => 'long') {
  const cluster = new TestCluster();
  const options = { channels: { history: LONG, ...channels }, slots: 16 };
  cluster.startAll(nodes, options);
  const positions = publishMany(cluster, size, channelOf);
  const node = cluster.nodes[0]!;
  return { cluster, options, node, store: node.core.channels.store, positions };
}

function doesNotGrow(t: ExecutionContext, workAt: (size: number) => number, size = 1_500): void {
  const [usual, large] = [workAt(size), workAt(10 * size)];
  t.true(usual > 0 && large <= 1.5 * usual, `${usual} at the usual size, ${large} at ten times that`);
}

test('a page, a step of catching up, a retry and a deletion cost the same in a long channel', (t) => {
  const [usual, large] = [1_500, 15_000].map((size) => {
    const { cluster, node, positions } = filled(size);
    const meter = new WorkMeter(node);
    const requests = [
      () => t.is(historyOf(cluster, node, 'long', `before-${positions[100]}`).entries.at(-1)!.id, 'm99'),
      () => t.is(historyOf(cluster, node, 'long', positions[100]!).entries[0]!.id, 'm101'),
      () => cluster.publish(node, 'long', 'again', 'm7'),
      () => cluster.publish(node, 'long', 'm5', undefined, 'deletion'),
    ];
    const costs = requests.map((request) => {
      const before = meter.total;
      request();
      cluster.run(1);
      return meter.total - before;
    });
    const first = historyOf(cluster, node, 'long', 'start', 7).entries.map(({ id }) => id);
    t.deepEqual(first, ['m0', 'm1', 'm2', 'm3', 'm4', 'm6', 'm7']);
    t.is(historyOf(cluster, node, 'long', '', 1).entries[0]!.id, `m${size - 1}`);
    return costs;
  });
  for (const [i, cost] of large!.entries())
    t.true(cost <= 1.5 * usual![i]!, `request ${i}: ${usual![i]}, then ${cost}`);
});

test('a long channel is cleared in slices, and so is read afterwards', (t) => {
  doesNotGrow(
    t,
    (size) => {
      const { cluster, node, store } = filled(size);
      const meter = new WorkMeter(node);
      cluster.publish(node, 'long', null, undefined, 'deletion');
      cluster.run(1_000);
      t.deepEqual([store.channel('long')!.messages, store.deduplicator.heldIds], [0, 1]);
      for (const after of ['', 'start', 'last-50']) {
        const kinds = historyOf(cluster, node, 'long', after).entries.map(({ kind }) => kind);
        t.deepEqual(kinds, ['deletion']);
        cluster.run(1);
      }
      return meter.longestTurn;
    },
    3_000,
  );
});

test('while a channel is being cleared, its messages are gone for readers and backups, and their ids are free', (t) => {
  const { cluster, node, store, positions } = filled(5_000);
  cluster.publish(node, 'long', null, undefined, 'deletion');
  const again = cluster.publish(node, 'long', 'new', 'm4999');
  node.core.channels.flush(cluster.now);
  t.true(store.channel('long')!.messages > 1_000);
  t.true(again.result!.ok);
  const read = historyOf(cluster, node, 'long', positions[4_900]!).entries.map(({ data }) => data);
  t.deepEqual(read, ['null', '"new"']);
  t.false(Buffer.concat([...node.core.channels.backup()]).includes('"text"'));
});

test('messages expire in slices', (t) => {
  doesNotGrow(
    t,
    (size) => {
      const { cluster, node, store } = filled(size, { history: { ...LONG, ageMs: 5_000 } });
      const meter = new WorkMeter(node);
      cluster.run(8_000);
      t.deepEqual([store.sizes.entries, store.entries.idIndexBytes], [0, 0]);
      return meter.longestTurn;
    },
    2_500,
  );
});

test('a full node evicts in each turn as much as the turn has added', (t) => {
  doesNotGrow(t, (size) => {
    const channelOf = (i: number): string => `room:${i % 20}`;
    const { cluster, node, store } = filled(size, { historyBytesPerNode: size * 60 }, 1, channelOf);
    const meter = new WorkMeter(node);
    for (let turn = 0; turn < 20; turn++) {
      publishMany(cluster, 100, channelOf, { from: size + turn * 100 });
      t.true(store.bytes <= size * 60 && store.bytes > size * 55, `${store.bytes} bytes`);
      cluster.run(100);
    }
    return meter.longestTurn;
  });
});

test('a joining node gets its history in steps with pauses, and a new owner does not scan it', (t) => {
  doesNotGrow(
    t,
    (size) => {
      const { cluster, options } = filled(size, { copies: 2 }, 2, (i) => `room:${i % 4}`);
      // either node may send most of it
      const meters = cluster.nodes.map((node) => new WorkMeter(node));
      const joiner = cluster.start({ ...options, seeds: [0] });
      const bytesAt = new Map<number, number>();
      cluster.onOutput = (from, frame) => {
        if (from !== joiner) bytesAt.set(cluster.now, (bytesAt.get(cluster.now) ?? 0) + (frame?.length ?? 0));
      };
      cluster.runUntil(() => cluster.agreed(3), 20_000);
      t.true(Math.max(...bytesAt.values()) < 100_000);
      cluster.kill(cluster.nodes[1]!);
      cluster.runUntil(() => cluster.agreed(2), 20_000);
      cluster.run(1_000);
      t.is(joiner.core.channels.store.sizes.entries, size);
      t.is(historyOf(cluster, joiner, 'room:3', '', 1).entries[0]!.id, `m${size - 1}`);
      return Math.max(...meters.map(({ longestTurn }) => longestTurn));
    },
    3_000,
  );
});

/** Rooms with `size` keys each, of which `node` has just stopped being a holder of some. */
function givingUp(size: number) {
  const keyLimits = [{ pattern: '*', keys: size }];
  const { cluster, options } = filled(0, { copies: 2, formerHolderMs: 20_000, keyLimits }, 2);
  const node = cluster.nodes[0]!;
  const setKeys = (room: string, count: number) => {
    for (let i = 0; i < count; i++) {
      cluster.publish(node, room, i, undefined, undefined, { key: `k${i}` });
      if (i % 100 === 99) cluster.run(5);
    }
    cluster.run(1_000);
  };
  const { store, copies } = node.core.channels;
  const rooms = Array.from({ length: 6 }, (_, i) => `room:${i}`);
  for (const room of rooms) setKeys(room, size);
  for (const count of [3, 4]) {
    cluster.start({ ...options, seeds: [0] });
    cluster.runUntil(() => cluster.agreed(count), 20_000);
  }
  const lost = rooms.filter((room) => !copies.table!.holdersOf(store.keys.of(room)!.slot).includes(node.core.id));
  return { cluster, node, store, lost, kept: rooms.length - lost.length };
}

test('a former holder gives up a slot with keys in slices', (t) => {
  doesNotGrow(
    t,
    (size) => {
      const { cluster, node, store, lost, kept } = givingUp(size);
      const meter = new WorkMeter(node);
      cluster.run(60_000);
      t.true(lost.length > 0);
      t.deepEqual([store.keys.count, store.sizes.entries], [kept * size, kept * size]);
      return meter.longestTurn;
    },
    600,
  );
});

test('before another table comes, the rest of a slot that is half given up goes at once', (t) => {
  const size = 6_000;
  const { cluster, node, store, lost } = givingUp(size);
  const findHalfGone = () => lost.find((room) => (store.channel(room)?.length ?? size) < size);
  cluster.runUntil(() => findHalfGone() !== undefined, 60_000);
  const room = findHalfGone()!;
  const slot = store.slot(store.channel(room)!.slot.number);
  node.core.channels.setNextTable(node.core.placement.table, cluster.now);
  t.deepEqual([slot.logs, store.channel(room), store.keys.of(room)], [[], undefined, undefined]);
});

test('each record of a backup costs the same, and together they have every message', (t) => {
  doesNotGrow(
    t,
    (size) => {
      const { cluster, options, node } = filled(size, {}, 1, (i) => `room:${i % 40}`);
      const meter = new WorkMeter(node);
      const records = Array.from(node.core.channels.backup(), (record) => Buffer.from(record));
      t.is(cluster.start({ ...options, records }).core.channels.store.sizes.entries, size);
      return meter.total / size;
    },
    3_000,
  );
});
