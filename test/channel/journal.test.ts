/** The journal is rewritten from time to time, while new messages arrive. */

import test from 'ava';
import { Channels } from '../../lib/core/channel/channels.js';
import { CHANNELS_DEFAULTS } from '../../lib/core/channel/options.js';
import { Slices } from '../../lib/core/slices.js';
import { buildTable } from '../../lib/core/table/table.js';
import { newEntry } from '../../lib/wire/entry-bytes.js';
import { lengthAt } from '../../lib/wire/entry-head.js';
import type { Generation, NodeId } from '../../lib/wire/ids.js';
import { SeededRandom } from '../sim/world-random.js';

const SELF = { id: 'n1' as NodeId, generation: 1 as Generation };
const TABLE = buildTable({ slots: 16, copies: 1, loadTolerance: 0 }, [
  { id: SELF.id, weight: 1, zone: '', live: true },
]);
const OPTIONS = { ...CHANNELS_DEFAULTS, copies: 1, acks: 1, journalBytesMin: 1024 * 1024 };

/** A single node, and the records in its journal. */
function startNode(messages = OPTIONS.history.messages) {
  // during a rewrite, `former` has the records of the old journal, which is deleted when the new one is complete
  let [former, current]: Uint8Array[][] = [[], []];
  let rewrites = 0;
  const slices = new Slices(() => undefined);
  const channels = new Channels({ ...OPTIONS, history: { ...OPTIONS.history, messages } }, SELF, {
    send: () => undefined,
    slices,
    random: new SeededRandom(1),
    journal: {
      append: (record) => void current!.push(record.slice()),
      begin: () => {
        former = [...former!, ...current!];
        current = [];
      },
      complete: () => {
        former = [];
        rewrites++;
      },
    },
    timeAt: (now) => 1_700_000_000_000 + now,
    isTimeKnown: () => true,
    slotOf: (channel) => TABLE.slotOf(channel),
    hasReaders: () => false,
    presenceOf: () => 'unknown',
    wasTroubledWithin: () => false,
    isRefusing: () => false,
    isSuspected: () => false,
    deliver: () => undefined,
    gapFound: () => undefined,
    positionMoved: () => undefined,
    onServed: () => undefined,
    log: () => undefined,
  });
  return { channels, slices, records: () => [...former!, ...current!], rewrites: () => rewrites };
}

test('messages that arrived while the journal was rewritten are restored, and no record counts as damaged', (t) => {
  const { channels, slices, records, rewrites } = startNode();
  channels.restore([], 0);
  channels.setTable(TABLE, [SELF], 0);
  let acknowledged = 0;
  // 4 MB of messages, because the journal is rewritten only when it is longer than `journalBytesMin`
  for (let i = 0; i < 4_000; i++) {
    const now = i * 5;
    channels.tick(now);
    const done = ({ ok }: { readonly ok: boolean }): void => {
      if (ok) acknowledged++;
    };
    const from = { user: '', explicitId: `id-${i}`, publisher: '', seq: 0 };
    const entry = newEntry({ ...from, channel: `room:${i % 20}`, data: JSON.stringify('.'.repeat(1_000)) });
    channels.append({ entry, firstTriedAt: now, done }, now);
    channels.flush(now);
    slices.run(now);
  }
  t.true(rewrites() > 0);
  const { messages, damaged } = startNode().channels.restore(records(), 20_000);
  t.deepEqual({ messages, damaged }, { messages: acknowledged, damaged: 0 });
});

/** A channel with a key and a later message, as a node holds it that keeps this many messages. */
function copyWithKey(messages: number): Buffer {
  const writer = startNode().channels;
  writer.setTable(TABLE, [SELF], 0);
  writer.tick(0);
  for (const fields of [{ explicitId: 'a', key: 'topic' }, { explicitId: 'b' }]) {
    const entry = newEntry({ user: '', publisher: '', seq: 0, channel: 'room', data: '1', ...fields });
    writer.append({ entry, firstTriedAt: 0, done: () => undefined }, 0);
  }
  const { channels } = startNode(messages);
  channels.restore([...writer.backup()], 2_000);
  return Buffer.concat([...channels.backup()]);
}

/** The keys that a node restores from its journal. It has got one push before its rewrite came to the slot, and one after. */
function keysAfterRewrite(held: Buffer[], before: Buffer, after: Buffer = Buffer.alloc(0)): number {
  const { channels, slices, records, rewrites } = startNode();
  const peer = 'n2' as NodeId;
  channels.restore(held, 0);
  channels.setTable(TABLE, [SELF], 0);
  channels.onPeerUp(peer, 1 as Generation, 0);
  channels.onMessage(peer, { type: 'push', batch: 1, bytes: before }, true, 0);
  for (let now = 0; now < 1_000 && rewrites() === 0; now += 10) {
    channels.tick(now);
    slices.run(now);
  }
  channels.onMessage(peer, { type: 'push', batch: 2, bytes: after }, true, 1_000);
  channels.flush(1_000);
  const restarted = startNode().channels;
  restarted.restore(records(), 2_000);
  return rewrites() === 1 ? restarted.store.keys.count : Number.NaN;
}

test('a value survives a rewrite during which a peer with a shorter history sends its slot', (t) => {
  t.is(keysAfterRewrite([copyWithKey(2)], copyWithKey(1)), 1);
});

test('a value survives a rewrite that ends before the logs of its slot have arrived', (t) => {
  const copy = copyWithKey(1);
  const valueEnd = lengthAt(copy, 0);
  t.is(keysAfterRewrite([copy.subarray(0, valueEnd)], Buffer.alloc(0), copy.subarray(valueEnd)), 1);
});
