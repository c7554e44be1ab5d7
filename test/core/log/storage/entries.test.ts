/** The searches in a channel find what a scan of all its entries would. */
import test from 'ava';
import * as fc from 'fast-check';
import { CHANNELS_DEFAULTS } from '../../../../lib/core/log/options.js';
import { ChannelStore } from '../../../../lib/core/log/storage/store.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import { bytesOf } from '../../../../lib/wire/entry/entry-bytes.js';
import { EntryReader } from '../../../../lib/wire/entry/entry-reader.js';
import type { LogId, NodeId } from '../../../../lib/wire/ids.js';

const OPTIONS = { ...CHANNELS_DEFAULTS, history: { messages: 1e6, bytes: 1e9, ageMs: 1e9 } };

/** A channel with entries from three logs, whose stamps may overlap or be equal. They arrive one log after the other. */
function channelOf(writers: readonly (readonly [log: number, step: number])[], removed: number) {
  const slices = new Slices(() => undefined);
  const ports = {
    slotOf: () => 0,
    timeAt: () => 0,
    slices,
    isServed: () => false,
    isReadable: () => false,
    onGap: () => undefined,
  };
  const store = new ChannelStore(OPTIONS, ports);
  const logs = ['A', 'B', 'C'].map((letter) =>
    store.addLog(letter.repeat(8) as LogId, store.slot(0), { node: 'n' as NodeId, generation: 1 }, 0),
  );
  for (const [number, log] of logs.entries()) {
    for (const [i, [writer, step]] of writers.entries()) {
      if (writer !== number) continue;
      const stamp = Math.max(log.lastStamp + 1, 1 + (i >> 1));
      const place = { slot: 0, log: log.id, s: log.end + step, previous: log.end, stamp, isFirst: false };
      const message = { channel: 'c', user: `u${i % 3}`, explicitId: `m${Math.floor(i / 3)}`, data: `${i}` };
      const bytes = bytesOf({ ...message, publisher: `p${writer}`, seq: i + 1 }, place);
      store.addReceived(log, bytes, 0, new EntryReader().read(bytes, 0), 0);
    }
  }
  const channel = store.channel('c')!;
  for (let i = 0; i < removed && channel.length > 1; i++) store.removeFirst(channel, 'size', 0);
  const all = Array.from({ length: channel.length }, (_, i) => {
    const { log, s, user, explicitId, publisher, seq } = store.entries.at(channel.at(i)!);
    return { address: channel.at(i)!, log, s, user, explicitId, publisher, seq };
  });
  return { store, entries: store.entries, channel, logs, all };
}

const writer = fc.tuple(fc.nat(2), fc.integer({ min: 1, max: 3 }));

test('entries are found by their numbers, however logs overlap', async (t) => {
  await fc.assert(
    fc.property(fc.array(writer, { minLength: 1, maxLength: 40, size: 'max' }), fc.nat(10), (writers, removed) => {
      const { entries, channel, logs, all } = channelOf(writers, removed);
      for (const log of logs) {
        for (let s = 0; s <= log.end + 1; s++) {
          const upTo = all.findLastIndex((entry) => entry.log === log.id && entry.s <= s);
          const after = all.findIndex((entry) => entry.log === log.id && entry.s > s);
          t.deepEqual(entries.around(channel, log, s), { upTo, after: after < 0 ? all.length : after });
        }
        for (let i = 0; i <= all.length; i++)
          t.is(entries.firstOf(channel, log, i), all.slice(i).find((entry) => entry.log === log.id)?.address);
      }
    }),
    { seed: 1, numRuns: 40 },
  );
});

test('the number of an entry of another channel finds nothing', (t) => {
  const { store, entries, channel, logs, all } = channelOf([[0, 1]], 0);
  const [log] = logs;
  const place = { slot: 0, log: log!.id, s: 2, previous: 0, stamp: 2, isFirst: false };
  const bytes = bytesOf({ channel: 'd', user: '', explicitId: 'm', data: '0', publisher: '', seq: 0 }, place);
  store.addReceived(log!, bytes, 0, new EntryReader().read(bytes, 0), 0);

  t.is(entries.addressOf(channel, log!, 1), all[0]!.address);
  t.is(entries.addressOf(channel, log!, 2), undefined);
  t.is(entries.addressOf(store.channel('d')!, log!, 2), store.channel('d')!.at(0));
});

test('a long channel finds each message by its user and id, and by its publisher and number', async (t) => {
  const [writers] = await fc.sample(fc.array(writer, { minLength: 3_000, maxLength: 3_000 }), { seed: 1, numRuns: 1 });
  const { entries, channel, all } = channelOf(writers!, 1_000);
  t.not(channel.ids, null);
  const isFound = ({ address, ...names }: (typeof all)[number]): boolean =>
    entries.find(channel, { ...names, seq: 0 }) === address &&
    entries.find(channel, { ...names, explicitId: '' }) === address;
  t.true(all.every(isFound));
  t.is(entries.find(channel, { user: 'u0', explicitId: 'm0', publisher: '', seq: 0 }), undefined);
});
