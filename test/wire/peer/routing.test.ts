import test from 'ava';
import { Packr } from 'msgpackr';
import { LIMITS } from '../../../lib/base/limits.js';
import type { Entry, NewMessage } from '../../../lib/wire/entry/entry.js';
import { bytesOf, NO_PLACE } from '../../../lib/wire/entry/entry-bytes.js';
import { lengthOf, viewOf } from '../../../lib/wire/entry/entry-head.js';
import { readDelivered } from '../../../lib/wire/entry/entry-reader.js';
import type { LogId, NodeId } from '../../../lib/wire/ids.js';
import { decodeRouting, encodeRouting, type RoutingMessage } from '../../../lib/wire/peer/routing.js';

const packr = new Packr({ useRecords: false });
const MESSAGE = { channel: 'room:1', user: '', explicitId: '', publisher: 'pub', seq: 7, data: '{"a":1}' };
const PLACE = { ...NO_PLACE, log: 'AbCdEf01' as LogId, s: 300, stamp: 1_700_000_000_000_000 };

function entryWith(fields: Partial<NewMessage>, place = PLACE): Entry {
  return readDelivered(bytesOf({ ...MESSAGE, ...fields }, place), MESSAGE.channel, '');
}

const entry = entryWith({});
const ephemeral = entryWith({ explicitId: 'x', publisher: '', kind: 'ephemeral' }, NO_PLACE);
const hexOf = (of: Entry): string => `c4${lengthOf(of).toString(16)}${viewOf(of).toString('hex')}a0`;

/** Messages of each type, and their encoding. Any format change fails here. */
const GOLDEN: readonly [RoutingMessage, string][] = [
  [{ type: 'interest', channel: 'c', streamId: 3, after: 'now' }, '942ba16303a36e6f77'],
  [{ type: 'interest-drop', channel: 'c', streamId: 3 }, '932ca16303'],
  [{ type: 'interest-renew', items: [{ channel: 'c', streamId: 3 }] }, '922d9192a16303'],
  [{ type: 'feed-start', channel: 'c', streamId: 3, position: '1~', recovered: true }, '952ea16303a2317ec3'],
  [
    { type: 'feed-entries', channel: 'room:1', streamId: 3, at: 5, entries: [entry] },
    `953aa6726f6f6d3a31030592${hexOf(entry)}`,
  ],
  [
    { type: 'feed-start', channel: 'c', streamId: 3, position: '1~', recovered: true, hasEnded: true },
    '962ea16303a2317ec3c3',
  ],
  [
    { type: 'feed-entries', channel: 'room:1', streamId: 3, at: 6, entries: [entryWith({ kind: 'end' }), ephemeral] },
    `953aa6726f6f6d3a31030694${hexOf(entryWith({ kind: 'end' }))}${hexOf(ephemeral)}`,
  ],
  [{ type: 'feed-gap', channel: 'c', streamId: 3, reason: 'size', position: '1~' }, '9530a16303a473697a65a2317e'],
  [{ type: 'feed-position', channel: 'c', streamId: 3, position: '1~' }, '9431a16303a2317e'],
  [{ type: 'copies-ask', iteration: 'ab', isJoining: true }, '9346a26162c3'],
  [{ type: 'copies-done', iteration: 'ab' }, '9247a26162'],
  [{ type: 'gone', id: 'a'.repeat(20) as NodeId, generation: 5, incarnation: 1 }, `9448b4${'61'.repeat(20)}0501`],
  [{ type: 'feed-end', channel: 'c', streamId: 3 }, '9332a16303'],
  [{ type: 'read', req: 2, channel: 'c', after: '1~', limit: 512 }, '953302a163a2317ecd0200'],
  [
    {
      type: 'read-answer',
      req: 2,
      channel: 'c',
      owner: true,
      gap: { reason: 'age', position: '1~' },
      entries: [],
      position: '1~',
      complete: true,
      isSearching: false,
    },
    '993b02a163c392a3616765a2317e90a2317ec3c2',
  ],
  [
    { type: 'read', req: 2, channel: 'c', after: '1~', limit: 1, waitedMs: 0, isEdited: true, isContinued: true },
    '983302a163a2317e0100c3c3',
  ],
  [{ type: 'receipt-ask', req: 2, hasWaiting: true }, '934102c3'],
  [{ type: 'receipt', req: 2 }, '924202'],
  [{ type: 'withdraw', req: 2 }, '924302'],
  [{ type: 'forwards', bytes: Buffer.from('ab', 'hex') }, '9239c401ab'],
  [{ type: 'answers', bytes: Buffer.from('ab', 'hex') }, '9238c401ab'],
  [{ type: 'move-ask', waiting: 7 }, '923c07'],
  [{ type: 'move-grant', count: 7, spreadMs: 250 }, '933d07ccfa'],
  [{ type: 'fault' }, '9140'],
  [
    {
      type: 'load',
      connections: 7,
      report: {
        use: { clients: 0.5, cpu: 1.25, traffic: 0, history: 0.001 },
        nodesNeeded: 3,
        nodesEnough: 4,
        clients: { clients: 8, room: 9, crowds: ['a'] },
      },
    },
    '9b3e07cd01f4cd04e2000103040809a161',
  ],
  [{ type: 'time', sentAt: 7, time: 9, echo: { sentAt: 5, heldMs: 3, beganAt: 5 } }, '963f0709050305'],
  [
    { type: 'time', sentAt: 7, time: 9, echo: { sentAt: 5, heldMs: 3, beganAt: 5, isConfirmed: false } },
    '973f0709050305c2',
  ],
];

for (const [i, [message, bytes]] of GOLDEN.entries()) {
  test(`message ${i + 1}, ${message.type}, is encoded to the expected bytes, and decoded again`, (t) => {
    t.is(Buffer.from(packr.pack(encodeRouting(message))).toString('hex'), bytes);
    t.deepEqual(decodeRouting(packr.unpack(packr.pack(encodeRouting(message)))), message);
  });
}

test('a malformed message is refused as a whole', (t) => {
  // a message is the number of its type and its fields; 39, 40, 54 and 99 are not types of routing messages
  for (const message of [
    [],
    [39],
    [99, 1],
    [40],
    [50, 'c'.repeat(LIMITS.channelBytesMax + 1), 1],
    [50, 'c', -1],
    [50, 'c', 1.5],
    [57, 'text'],
    [45, [['c']]],
    [58, 'c', 1, 0, [Buffer.alloc(3), '']],
    [58, 'room:1', 1, 0, [viewOf(entry)]],
    [58, 'room:1', 1, 0, [viewOf(entry), '"']],
    [62, 7, 500],
    [62, 7, 500, 0, 0, 0, 1, 1e6],
    [48, 'c', 1, 'no-such-reason', '1~'],
    [59, 1, 'c', 1, null, [], '1~', true, false],
    [54, 1, []],
    [62, '7'],
  ]) {
    t.throws(() => decodeRouting(message), undefined, JSON.stringify(message));
  }
});

test('binary data is copied, so that it does not keep the whole frame in memory', (t) => {
  const entries = [entryWith({ data: new Uint8Array(8) })];
  const frame = packr.pack(encodeRouting({ type: 'feed-entries', channel: 'room:1', streamId: 3, at: 5, entries }));
  const message = decodeRouting(packr.unpack(frame)) as Extract<RoutingMessage, { type: 'feed-entries' }>;
  t.is((message.entries[0]!.data as Uint8Array).buffer.byteLength, 8);
});
