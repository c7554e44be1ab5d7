/** Entries from other nodes may arrive late and in any order. The channel must be the same afterwards. */

import test from 'ava';
import { CHANNELS_DEFAULTS } from '../../../../lib/core/log/options.js';
import type { Channel } from '../../../../lib/core/log/storage/channel.js';
import { ChannelStore } from '../../../../lib/core/log/storage/store.js';
import { offsetOf } from '../../../../lib/core/runtime/memory/segments.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import type { NewMessage } from '../../../../lib/wire/entry/entry.js';
import { newEntry } from '../../../../lib/wire/entry/entry-bytes.js';
import { EntryReader } from '../../../../lib/wire/entry/entry-reader.js';
import type { LogId, NodeId } from '../../../../lib/wire/ids.js';

/** For a message with a number `seq`. Its id is then `publisher.<seq>`. */
const NUMBERED = { publisher: 'publisher', explicitId: '' };

/** An empty store whose clock always shows this time. */
function storeAt(time: number, onGap = (): void => undefined): ChannelStore {
  return new ChannelStore(CHANNELS_DEFAULTS, {
    slotOf: () => 0,
    timeAt: () => time,
    slices: new Slices(() => undefined),
    isServed: () => true,
    isReadable: () => false,
    onGap,
  });
}

/** An entry that an owner wrote at this time, as the first of its log. Names of logs have 8 characters. */
function entryIn(log: string, time: number, message: Partial<NewMessage>): { log: LogId; bytes: Buffer } {
  const store = storeAt(time);
  const slot = store.slot(0);
  const ownLog = store.addLog(log as LogId, slot, { node: 'n' as NodeId, generation: 1 }, 0, true);
  const channel = store.addChannel('room', slot, 0);
  const full = { channel: 'room', user: '', publisher: '', explicitId: `id-${log}`, seq: 0, data: '1', ...message };
  store.append(ownLog, channel, newEntry(full), 0);
  const address = channel.at(0)!;
  const { buffer } = store.entries.segmentOf(address)!;
  const at = offsetOf(address);
  return { log: log as LogId, bytes: buffer.subarray(at, at + store.entries.lengthOf(address)) };
}

type LogEntry = ReturnType<typeof entryIn>;

function receive(store: ChannelStore, { log: id, bytes }: LogEntry): Channel | null {
  const log = store.addLog(id, store.slot(0), { node: 'n' as NodeId, generation: 1 }, 0);
  return store.addReceived(log, bytes, 0, new EntryReader().read(bytes, 0), 0);
}

function channelWith(entries: readonly LogEntry[]): Channel {
  const store = storeAt(5_000);
  let channel: Channel | null = null;
  for (const entry of entries) channel = receive(store, entry);
  return channel!;
}

function* ordersOf<T>(items: readonly T[]): Iterable<T[]> {
  if (items.length === 0) yield [];
  for (const [i, first] of items.entries()) for (const rest of ordersOf(items.toSpliced(i, 1))) yield [first, ...rest];
}

test('a message and its repeat are deleted, in whichever order they and the deletion arrive', (t) => {
  const message = entryIn('message1', 1_000, { ...NUMBERED, seq: 1, data: '"secret"' });
  // the publisher sent it again to another owner, which stored it after the deletion
  const repeat = entryIn('again123', 3_000, { ...NUMBERED, seq: 1, data: '"secret"' });
  const deletion = entryIn('deletion', 2_000, { kind: 'deletion', data: '"publisher.1"' });
  const other = entryIn('other123', 1_500, {});
  for (const order of ordersOf([message, repeat, deletion, other])) {
    // only `other` is left
    t.is(channelWith(order).messages, 1, order.map(({ log }) => log).join());
  }
});

test('a deletion that is stored twice does not count as a message, and hides no other message', (t) => {
  const deletion = { ...NUMBERED, seq: 1, kind: 'deletion', data: '"id-before12"' } as const;
  const [first, repeat] = [entryIn('deletion', 2_000, deletion), entryIn('again123', 3_000, deletion)];
  const [before, after] = [entryIn('before12', 1_000, {}), entryIn('after123', 4_000, {})];
  for (const order of ordersOf([first, repeat, before, after])) t.is(channelWith(order).messages, 1);
});

test('a message that was published after a deletion is kept, whichever of them arrives first', (t) => {
  // `null` instead of an id deletes all earlier messages
  const deletion = entryIn('deletion', 2_000, { kind: 'deletion', data: 'null' });
  const [before, after] = [entryIn('before12', 1_000, {}), entryIn('after123', 3_000, {})];
  for (const order of ordersOf([deletion, before, after])) t.is(channelWith(order).messages, 1);
});

test('a message whose id a clearing has freed is kept, although the deletion of its namesake arrives before the clearing', (t) => {
  const message = entryIn('message1', 1_000, { explicitId: 'order-17' });
  const deletion = entryIn('deletion', 2_000, { kind: 'deletion', data: '"order-17"' });
  const clearing = entryIn('clearing', 3_000, { kind: 'deletion', data: 'null' });
  const later = entryIn('later123', 4_000, { explicitId: 'order-17' });
  for (const order of ordersOf([message, deletion, clearing, later]))
    t.is(channelWith(order).messages, 1, order.map(({ log }) => log).join());
});

for (const [name, id] of Object.entries({
  'a publisher and a number': { ...NUMBERED, seq: 1 },
  'an id of the app': { explicitId: 'order-17' },
})) {
  test(`a message with ${name} that arrives after retention has removed newer ones is dropped, and its duplicate is hidden`, (t) => {
    const store = storeAt(5_000);
    const channel = receive(store, entryIn('other123', 2_000, {}))!;
    receive(store, entryIn('again123', 3_000, id));
    store.removeFirst(channel, 'size', 0);
    t.is(channel.messages, 1);
    t.is(receive(store, entryIn('message1', 1_000, id)), null);
    // history shows only the earlier of two duplicates, even if it was dropped
    store.deduplicator.hideDuplicatesOfRemoved(0);
    t.is(channel.messages, 0);
  });
}

test('a deletion that two owners have stored with the same stamp leaves no memory behind', (t) => {
  const store = storeAt(5_000);
  for (const log of ['AAAAAAAA', 'BBBBBBBB']) receive(store, entryIn(log, 1_000, { kind: 'deletion', data: '"id"' }));
  t.true(store.deletions.count > 0);
  store.removeUpTo(store.channel('room')!, store.stampAt(0), 0);
  t.is(store.deletions.count, 0);
});

test('a value that a peer has erased causes an immediate gap only if retention has removed its deletion', (t) => {
  const value = entryIn('value123', 1_000, { key: 'colour' });
  const deletion = entryIn('deletion', 2_000, { kind: 'deletion', data: '"id-value123"' });
  for (const isRemoved of [false, true]) {
    let gaps = 0;
    const [owner, peer] = [storeAt(5_000, () => void gaps++), storeAt(5_000)];
    for (const store of [owner, peer]) store.removeFirst(receive(store, value)!, 'size', 0);
    const channel = receive(peer, deletion)!;
    if (isRemoved) peer.removeFirst(channel, 'size', 0);
    t.is(owner.keys.count, 1);
    for (const kept of peer.keys.keptIn(0)) owner.addKept(peer.keys.read(kept), 0);
    t.is(owner.keys.count, 0);
    t.is(gaps, isRemoved ? 1 : 0);
  }
});

for (const [what, isSeen, hasValue, expected] of [
  ['no gap if it has expired here', true, false, 0],
  ['a gap if it has expired here, but removes a value that arrived since', true, true, 1],
  ['a gap if this node has missed the removal', false, false, 1],
] as const) {
  test(`a tombstone from a peer causes ${what}`, (t) => {
    const removal = entryIn('removal1', 2_000, { key: 'colour', data: 'null' });
    let gaps = 0;
    const owner = storeAt(5_000, () => void gaps++);
    const receiveKept = ({ bytes }: LogEntry) => owner.addKept(new EntryReader().read(bytes, 0), 0);
    if (isSeen) {
      owner.removeFirst(receive(owner, removal)!, 'size', 0);
      owner.keys.forget(owner.keys.oldestTombstone!);
    }
    if (hasValue) receiveKept(entryIn('value123', 1_000, { key: 'colour' }));
    const gapsBefore = gaps;
    receiveKept(removal);
    t.is(gaps - gapsBefore, expected);
    t.is(owner.keys.count, 0);
    t.is(owner.keys.oldestTombstone?.key, 'colour');
  });
}
