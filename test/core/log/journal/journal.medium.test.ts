/** Snapshots keep the journal within its budget while new messages arrive, and a restart finds what the node held. */

import test from 'ava';
import { buildTable } from '../../../../lib/core/cluster/table/table.js';
import { Channels } from '../../../../lib/core/log/channels.js';
import { DISK_BUDGET_FACTOR } from '../../../../lib/core/log/journal/compaction.js';
import { SHARDS } from '../../../../lib/core/log/journal/journal-layout.js';
import { CHANNELS_DEFAULTS, type ChannelsOptions } from '../../../../lib/core/log/options.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import { Timers } from '../../../../lib/core/runtime/timers.js';
import { newEntry } from '../../../../lib/wire/entry/entry-bytes.js';
import { lengthAt } from '../../../../lib/wire/entry/entry-head.js';
import type { Generation, NodeId } from '../../../../lib/wire/ids.js';
import { importOf, MemoryJournal } from '../../../sim/memory-journal.js';
import { SeededRandom } from '../../../sim/world-random.js';
import { HEALTHY_PEERS } from '../healthy-peers.js';

const SELF = { id: 'n1' as NodeId, generation: 1 as Generation };
const TABLE = buildTable({ slots: 256, copies: 1, loadTolerance: 0 }, [
  { id: SELF.id, weight: 1, zone: '', live: true },
]);
const MEMORY = 2 * 1024 * 1024;
const OPTIONS = { ...CHANNELS_DEFAULTS, slots: 256, copies: 1, acks: 1, historyBytesPerNode: MEMORY };
const UNLIMITED = { messages: 1e6, bytes: 1e9, ageMs: 1e9 };

/** A single node, which has read this journal. */
function startNode(journal = new MemoryJournal(), options: Partial<ChannelsOptions> = {}, now = 0) {
  const slices = new Slices(() => undefined);
  const timers = new Timers(slices);
  const channels = new Channels({ ...OPTIONS, ...options }, SELF, {
    send: () => undefined,
    slices,
    timers,
    random: new SeededRandom(1 + now),
    journal,
    timeAt: (now) => 1_700_000_000_000 + now,
    isTimeKnown: () => true,
    slotOf: (channel) => TABLE.slotOf(channel),
    hasReaders: () => false,
    presenceOf: () => 'unknown',
    ...HEALTHY_PEERS,
    deliver: () => undefined,
    gapFound: () => undefined,
    positionMoved: () => undefined,
    onServed: () => undefined,
    log: () => undefined,
  });
  slices.setTime(now);
  const restored = channels.restore(journal.records(), now);
  channels.setTable(TABLE, [SELF], now);
  const node = {
    channels,
    journal,
    restored,
    now,
    count: 0,
    turn(ms = 1): void {
      node.now += ms;
      slices.setTime(node.now);
      timers.run();
      channels.flush(node.now);
      slices.run(node.now);
    },
    publish(
      channel: string,
      bytes: number,
      fields: { readonly key?: string; readonly explicitId?: string } = {},
    ): void {
      const from = { user: '', explicitId: `${now}-${node.count++}`, publisher: '', seq: 0 };
      const entry = newEntry({ ...from, channel, data: JSON.stringify('.'.repeat(bytes)), ...fields });
      channels.append({ entry, firstTriedAt: node.now, done: () => undefined }, node.now);
    },
  };
  node.turn();
  return node;
}

type TestNode = ReturnType<typeof startNode>;

/** The next process, after a kill. */
function restart({ journal, now, channels }: TestNode): TestNode {
  return startNode(new MemoryJournal(journal.files), channels.store.options, now + 1);
}

function idsOf({ channels: { store } }: TestNode): string[] {
  const ids: string[] = [];
  for (const channel of store.channels)
    for (let i = 0; i < channel.length; i++) ids.push(store.entries.at(channel.at(i)!).explicitId);
  return ids.sort();
}

/** Each names the channel of a message, given the share of the memory that has been published before it. */
const LOADS: Record<string, (published: number, random: SeededRandom) => string> = {
  'many channels': (_, random) => `room:${random.below(300)}`,
  'one channel': () => 'room',
  'a new channel for each message': (published) => `room:${published}`,
  'one large channel after the other': (published) => `room:${Math.floor(published * 1.5)}`,
};

for (const [load, channelOf] of Object.entries(LOADS)) {
  for (const disk of ['fast', 'never done']) {
    test(`the journal stays within its budget with ${load}, if saving a snapshot is ${disk}`, (t) => {
      const random = new SeededRandom(7);
      const node = startNode(undefined, { history: UNLIMITED });
      node.journal.isSlow = disk !== 'fast';
      for (let bytes = 0; bytes < 6 * MEMORY; bytes += 1_000) {
        node.publish(channelOf(bytes / MEMORY, random), 1_000);
        // bursts leave no time for work in the background
        if (random.chance(0.3)) node.turn(random.chance(0.5) ? 0 : 2);
      }
      t.true(node.channels.store.bytes > 0.95 * MEMORY);
      t.true(node.journal.peakBytes <= DISK_BUDGET_FACTOR * MEMORY, `${node.journal.peakBytes / MEMORY}`);
    });
  }
}

test('on a disk that is smaller than the budget, the journal stays smaller too', (t) => {
  const node = startNode();
  node.journal.diskBytes = 1.5 * MEMORY;
  for (let i = 0; i < 8_000; i++) {
    node.publish(`room:${i % 300}`, 1_000);
    node.turn(2);
  }
  t.true(node.journal.peakBytes <= 1.5 * MEMORY, `${node.journal.peakBytes / MEMORY}`);
});

test('a late snapshot catches up with few writes, because each one blocks a node whose disk is slow', (t) => {
  const node = startNode(undefined, { historyBytesPerNode: 16 * MEMORY });
  const add = node.journal.addToSnapshot.bind(node.journal);
  const turns: { writes: number; records: number }[] = [];
  node.journal.addToSnapshot = (...records) => {
    turns.at(-1)!.writes++;
    turns.at(-1)!.records += records.length;
    return add(...records);
  };
  for (let i = 0; i < 80; i++) {
    turns.push({ writes: 0, records: 0 });
    for (let room = 0; room < 8; room++) node.publish(`room:${room}`, 50_000);
    node.turn(300);
  }
  t.true(Math.max(...turns.map(({ records }) => records)) > 10, 'a snapshot was late');
  const writesMax = Math.max(...turns.map(({ writes }) => writes));
  // one write to catch up, and the two steps of a slice
  t.true(writesMax <= 3, `${writesMax} writes in one turn`);
  t.deepEqual(idsOf(restart(node)), idsOf(node));
});

test('wherever a node is killed, it restores exactly the messages and keys that it held', (t) => {
  const random = new SeededRandom(3);
  let node = startNode(undefined, { history: { ...UNLIMITED, messages: 5 }, journalBytesMin: 20_000 });
  for (let kills = 0; kills < 40; kills++) {
    for (let i = random.below(300); i > 0; i--) {
      node.publish(`room:${random.below(50)}`, random.below(300), random.chance(0.2) ? { key: `k${i % 7}` } : {});
      node.turn(random.below(8));
    }
    const next = restart(node);
    t.deepEqual(idsOf(next), idsOf(node));
    t.is(next.channels.store.keys.count, node.channels.store.keys.count);
    t.is(next.restored.damaged, 0);
    node = next;
  }
  t.true(node.journal.lastNumber > 5 * SHARDS, `${node.journal.lastNumber} files were written`);
  t.true(node.journal.files.length <= 4 * SHARDS, `${node.journal.files.length} files are left`);
});

test('a full node has its newest messages after a restart, and goes on evicting the oldest', (t) => {
  const first = startNode();
  for (let i = 0; i < 7_000; i++) {
    first.publish(`room:${i % 300}`, 1_000);
    first.turn();
  }
  const newest = (count: number): string[] => Array.from({ length: count }, (_, i) => `0-${6_999 - i}`);
  const held = idsOf(first).length;
  const node = restart(first);
  const missingOf = (ids: string[], has = new Set(idsOf(node))): string[] => ids.filter((id) => !has.has(id));
  t.deepEqual(missingOf(newest(held)), []);
  for (let i = 0; i < held / 2; i++) {
    node.publish(`room:${i % 300}`, 1_000);
    node.turn();
  }
  t.deepEqual(missingOf(newest(Math.floor(held * 0.45))), []);
});

test('a start writes nothing', (t) => {
  const first = startNode(undefined, { journalBytesMin: 20_000 });
  for (let i = 0; i < 1_000; i++) {
    first.publish(`room:${i % 50}`, 100);
    first.turn(20);
  }
  const node = restart(first);
  for (let i = 0; i < 100; i++) node.turn(100);
  t.is(node.journal.peakBytes, 0);
});

test('an import is replaced by snapshots, but only once they fit on the disk', (t) => {
  const first = startNode();
  for (let i = 0; i < 200; i++) first.publish(`room:${i}`, 1_000);
  first.turn();
  const journal = new MemoryJournal(importOf(Array.from(first.channels.backup(), (record) => Buffer.from(record))));
  journal.diskBytes = journal.files[0]!.bytes + 100_000;
  const node = startNode(journal);
  for (let i = 0; i < 100; i++) node.turn(100);
  t.is(journal.peakBytes, 0);
  journal.diskBytes += 300_000;
  for (let i = 0; i < 200; i++) node.turn(100);
  t.deepEqual(
    journal.files.map(({ kind }) => kind),
    Array(SHARDS).fill('snapshot'),
  );
  t.deepEqual(idsOf(restart(node)), idsOf(first));
});

test('a conversion with little room is finished before new messages have taken it', (t) => {
  const first = startNode();
  for (let i = 0; i < 2_000; i++) {
    first.publish(`room:${i % 300}`, 1_000);
    first.turn();
  }
  const journal = new MemoryJournal(importOf(Array.from(first.channels.backup(), (record) => Buffer.from(record))));
  const disk = journal.files[0]!.bytes + 1.25 * MEMORY;
  journal.diskBytes = disk;
  journal.isSlow = true;
  const node = startNode(journal);
  for (let i = 0; i < 100; i++) {
    for (let k = 0; k < 40; k++) node.publish(`room:${(i + k) % 300}`, 1_000);
    node.turn(0);
  }
  t.true(journal.peakBytes <= disk, `${journal.peakBytes / disk}`);
});

/** A channel with a key and a later message, as a node holds it that keeps this many messages. */
function copyWithKey(messages: number): Buffer {
  const writer = startNode(undefined, { history: { ...UNLIMITED, messages } });
  writer.publish('room', 1, { key: 'topic' });
  writer.publish('room', 1);
  writer.turn();
  return Buffer.concat([...writer.channels.backup()]);
}

/** The keys that a node restores from its journal. It has got one push before its snapshot came to the slot, and one after. */
function keysAfterSnapshot(held: Buffer[], before: Buffer, after: Buffer = Buffer.alloc(0)): number {
  const node = startNode(new MemoryJournal(importOf(held)));
  const peer = 'n2' as NodeId;
  node.channels.onPeerUp(peer, 1 as Generation, node.now);
  node.channels.onMessage(peer, { type: 'push', batch: 1, bytes: before }, true, node.now);
  for (let i = 0; i < 100; i++) node.turn(10);
  node.channels.onMessage(peer, { type: 'push', batch: 2, bytes: after }, true, node.now);
  node.turn();
  const isReplaced = node.journal.files.every(({ kind }) => kind !== 'import');
  return isReplaced ? restart(node).channels.store.keys.count : Number.NaN;
}

test('a value survives a snapshot before which a peer with a shorter history sends its slot', (t) => {
  t.is(keysAfterSnapshot([copyWithKey(2)], copyWithKey(1)), 1);
});

test('a value survives a snapshot that ends before the logs of its slot have arrived', (t) => {
  const copy = copyWithKey(1);
  const valueEnd = lengthAt(copy, 0);
  t.is(keysAfterSnapshot([copy.subarray(0, valueEnd)], Buffer.alloc(0), copy.subarray(valueEnd)), 1);
});

for (const count of [100, 3_000]) {
  test(`a node that starts from a snapshot knows the ids of ${count} removed messages until they expire`, (t) => {
    const options = { history: { ...UNLIMITED, messages: 1 } };
    const first = startNode(undefined, options);
    for (let i = 0; i <= count; i++) {
      first.publish('room', 1, { explicitId: `id-${i}` });
      first.turn();
    }
    const snapshot = Array.from(first.channels.backup(), (record) => Buffer.from(record));
    const next = startNode(new MemoryJournal(importOf(snapshot)), options, first.now);
    const retry = (): string[] => {
      next.publish('room', 1, { explicitId: 'id-0' });
      next.turn();
      return idsOf(next);
    };
    t.deepEqual(retry(), [`id-${count}`]);
    for (let period = 0; period < 3; period++) next.turn(OPTIONS.idTtlMs);
    t.deepEqual(retry(), ['id-0']);
  });
}
