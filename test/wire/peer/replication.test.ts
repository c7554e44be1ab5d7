/**
 * The bytes with which nodes replicate logs. During an upgrade two releases run in one cluster, so changing them needs a
 * higher `WIRE_VERSIONS.wire`.
 */
import test from 'ava';
import { Packr } from 'msgpackr';
import { summaryName } from '../../../lib/core/log/storage/keys/slot-summary.js';
import { newEntry, placeEntry, roomFor } from '../../../lib/wire/entry/entry-bytes.js';
import { EntryReader } from '../../../lib/wire/entry/entry-reader.js';
import type { LogId, NodeId } from '../../../lib/wire/ids.js';
import { PartWriter, readFacts, readRun } from '../../../lib/wire/peer/push.js';
import { decodeReplication, encodeReplication, type ReplicationMessage } from '../../../lib/wire/peer/replication.js';

const packr = new Packr({ useRecords: false });
const log = 'AbCdEf01' as LogId;
/** −1: the sender does not know the log. */
const held = [{ slot: 300, logId: log, heldUpTo: -1 }];

const MESSAGES: readonly [ReplicationMessage, string][] = [
  [{ type: 'push', batch: 7, bytes: Buffer.from('ab', 'hex') }, '931407c401ab'],
  [{ type: 'push', batch: 7, bytes: Buffer.from('ab', 'hex'), slackMs: 100 }, '941407c401ab64'],
  [{ type: 'confirm', batch: 7, refused: held }, '93150793cd012ca84162436445663031ff'],
  [{ type: 'offer', held }, '921693cd012ca84162436445663031ff'],
  [{ type: 'ask', request: 1, slots: [300], held }, '94170191cd012c93cd012ca84162436445663031ff'],
  [{ type: 'inventory', request: 1, slots: [300], held }, '94180191cd012c93cd012ca84162436445663031ff'],
  [{ type: 'cover-ask' }, '9119'],
  [{ type: 'cover-ask', withdrawnIn: 0 }, '921900'],
  [{ type: 'cover-grant' }, '911a'],
  [{ type: 'incomplete', added: [300], removed: [] }, '931e91cd012c90'],
  [
    { type: 'refill-ask', request: 1, slot: 300, evicted: held, stamp: 2, count: 3, bytesMax: 4 },
    '971f01cd012c93cd012ca84162436445663031ff020304',
  ],
  [{ type: 'refill-next', request: 1 }, '922001'],
  [{ type: 'refill-part', request: 1, bytes: Buffer.from('ab', 'hex') }, '932101c401ab'],
  [{ type: 'refill-step', request: 1, outcome: 'done', sent: held }, '9422010393cd012ca84162436445663031ff'],
];

for (const [message, hex] of MESSAGES) {
  test(`${message.type} is still encoded as ${hex}`, (t) => {
    t.is(packr.pack(encodeReplication(message)).toString('hex'), hex);
    t.deepEqual(decodeReplication(packr.unpack(Buffer.from(hex, 'hex')) as unknown[]), message);
  });
}

test('a peer cannot make a confirmation wait for longer than 100 ms', (t) => {
  t.like(decodeReplication([20, 7, Buffer.alloc(0), Number.MAX_SAFE_INTEGER]), { slackMs: 100 });
});

const published = { channel: 'room:1', user: 'bob', explicitId: '', publisher: 'pub', seq: 300, data: '"é"' };
const place = { slot: 300, log, s: 7, previous: 0, stamp: 1_700_000_000_000_000, isFirst: true };

test('the encoding of an entry is unchanged', (t) => {
  const hex = '2df8020000401e18240a0607000000002c01416243644566303106726f6f6d3a3103626f6203707562ac0222c3a922';
  const unplaced = newEntry(published);
  const buffer = Buffer.alloc(roomFor(unplaced));
  t.is(buffer.toString('hex', 0, placeEntry(buffer, 0, unplaced, place)), hex);
  const bytes = Buffer.from(hex, 'hex');
  const { channel, user, publisher, seq, data, s, slot, stamp } = new EntryReader().readChecked(bytes, 0, bytes.length);
  t.deepEqual(
    { channel, user, explicitId: '', publisher, seq, data, s, slot, stamp },
    { ...published, s: 7, slot: 300, stamp: place.stamp },
  );
});

test('the encoding of the parts of a push that are not entries is unchanged', (t) => {
  const writer = { node: 'aaaaaaaaaaaaaaaaaaaa' as NodeId, generation: 1_700_000_000_000 };
  // retention has left 2 of the entries 1 to 300
  const run = { slot: 300, log, from: 1, upto: 300, count: 2, writer };
  const removed = {
    slot: 300,
    channel: 'é',
    logs: [[log, 7] as const],
    producers: [{ user: 'bob', publisher: 'pub', seq: 7, stamp: 8 }],
    removedStamp: 9,
    clearedStamp: 5,
  };
  const parts = new PartWriter();
  const runAt = parts.run(run);
  const removedAt = parts.removed(removed);
  const hex = parts.bytes.toString('hex', 0, parts.length);
  t.is(
    hex,
    '06d00200ac02416243644566303101ac020228616161616161616161616161616161616161616180d095ffbc3103000200ac0205c3a9014162436445663031070106626f620670756207080905',
  );
  const bytes = Buffer.from(hex, 'hex');
  t.deepEqual(readRun(bytes, runAt, removedAt - runAt), run);
  t.deepEqual(readFacts(bytes, removedAt, bytes.length - removedAt), { type: 'removed', ...removed });
  const earlier = readFacts(bytes, removedAt, bytes.length - removedAt - 2);
  t.like(earlier, { producers: removed.producers, removedStamp: 0, clearedStamp: 0 }, 'without the last two numbers');
});

test('apart from its flag, a shortfall is a summary that removes nothing, which is how earlier releases read it', (t) => {
  const shortfall = { slot: 300, log, s: 7, stamp: 9, forgottenStamp: 8 };
  const logs = [{ id: log, end: 7, purgedUpTo: 0, forgottenStamp: 9 }];
  const parts = new PartWriter();
  parts.shortfall(shortfall);
  const end = parts.summary({ slot: 300, followsAllValues: false, unlistedUpTo: 8, logs });
  t.deepEqual(readFacts(parts.bytes, 0, end), { type: 'shortfall', shortfall });
  t.deepEqual(parts.bytes.subarray(1, end), parts.bytes.subarray(end + 1, parts.length));
});

test('the encoding of a slot summary and of removed ids is unchanged', (t) => {
  const logs = [{ id: log, end: 300, purgedUpTo: 7, forgottenStamp: 0 }];
  const summary = { slot: 300, followsAllValues: true, unlistedUpTo: 9, logs };
  const parts = new PartWriter();
  const starts = [parts.survivors([[1_000, 8]]), parts.summary(summary), parts.ids(300, 9, [1, 2]), parts.length];
  t.is(
    parts.bytes.toString('hex', 0, parts.length),
    '07700000e807080b400100ac0201094162436445663031ac0207000f900000ac02090102',
  );
  t.deepEqual(
    starts.slice(0, -1).map((start, i) => readFacts(parts.bytes, start, starts[i + 1]! - start)),
    [
      { type: 'survivors', survivors: [[1_000, 8]] },
      { type: 'summary', ...summary },
      { type: 'ids', slot: 300, stamp: 9, hashes: [1, 2] },
    ],
  );
  t.is(summaryName('room', 'topic'), 1_074_776_812_361_981);
});
