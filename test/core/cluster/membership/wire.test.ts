/** The encoding of membership messages does not change, and malformed ones are refused. */
import test from 'ava';
import { Packr } from 'msgpackr';
import { LIMITS } from '../../../../lib/base/limits.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import {
  decodeMembership,
  encodeMembership,
  type MemberRecord,
  type MembershipMessage,
} from '../../../../lib/wire/peer/membership.js';
import { encodeFrame } from '../../../../lib/wire/peer/peer-frame.js';
import { FRAME_HEADER_BYTES, sizeOfMessage } from '../../../sim/membership/codec-size.js';
import { idOfNumber } from '../../../sim/membership/member-program.js';

const packr = new Packr({ useRecords: false });
const a = 'aaaaaaaaaaaaaaaaaaaa' as NodeId;
const b = 'bbbbbbbbbbbbbbbbbbb7' as NodeId;
const record: MemberRecord = {
  id: a,
  key: new Uint8Array(32).fill(1),
  generation: 1_700_000_000_000,
  incarnation: 3,
  state: 'draining',
  url: 'http://n:7400',
  weight: 2,
  zone: 'z',
  version: '1.0.0',
  signature: new Uint8Array(64).fill(2),
};
const recordHex =
  `9ab4${'61'.repeat(20)}c420${'01'.repeat(32)}cb4278bcfe56800000` +
  `0302ad687474703a2f2f6e3a3734303002a17aa5312e302e30c440${'02'.repeat(64)}`;
/** The digests 0 to 15, with 32 bits each. */
const digestsHex = Array.from({ length: 16 }, (_, i) => i.toString(16).padStart(8, '0')).join('');

/** The bytes of each message in hex. A change here is a change of the protocol. */
const GOLDEN: readonly [MembershipMessage, string][] = [
  [{ type: 'ping', seq: 7 }, '920107'],
  [{ type: 'ack', seq: 300 }, '9202cd012c'],
  [{ type: 'ping-request', seq: 1, target: a }, `930301b4${'61'.repeat(20)}`],
  [{ type: 'indirect-ack', seq: 1 }, '920401'],
  [{ type: 'nack', seq: 1 }, '920501'],
  [
    {
      type: 'news',
      records: [record],
      claims: [{ kind: 'refused', id: b, generation: 5, incarnation: 0, reporters: [a] }],
    },
    `930691${recordHex}919501b4${'62'.repeat(19)}370500b4${'61'.repeat(20)}`,
  ],
  [
    {
      type: 'sync',
      count: 2,
      parts: [{ bits: 4, prefix: 0x10000000, digests: Array.from({ length: 16 }, (_, i) => i) }],
      lists: [{ bits: 8, prefix: 0, entries: [[a, 0xffffffff]] }],
    },
    `940702919304ce10000000c440${digestsHex}91940800b4${'61'.repeat(20)}c404ffffffff`,
  ],
  [{ type: 'want', ids: [b] }, `920891b4${'62'.repeat(19)}37`],
];

for (const [message, hex] of GOLDEN) {
  test(`the encoding of ${message.type} does not change`, (t) => {
    const bytes = packr.pack(encodeMembership(message));
    t.is(bytes.toString('hex'), hex);
    t.deepEqual(decodeMembership(packr.unpack(Buffer.from(hex, 'hex')) as unknown[]), message);
  });
}

test('the simulator computes exactly the size of an encoded message', (t) => {
  const ids = Array.from({ length: 40 }, (_, i) => idOfNumber(i));
  const more: MembershipMessage[] = [
    { type: 'ping', seq: 200 },
    { type: 'ping', seq: 70_000 },
    { type: 'want', ids },
    { type: 'news', records: Array.from({ length: 30 }, () => record), claims: [] },
    {
      type: 'sync',
      count: 1_000,
      parts: [],
      lists: [{ bits: 4, prefix: 0xf0000000, entries: ids.map((id) => [id, 5] as const) }],
    },
  ];
  for (const message of [...GOLDEN.map(([m]) => m), ...more])
    t.is(sizeOfMessage(message), packr.pack(encodeMembership(message)).length, JSON.stringify(message).slice(0, 80));
  t.is(FRAME_HEADER_BYTES, encodeFrame('0123456789abcdef', '0123456789abcdef', []).length);
});

const packed = encodeMembership({ type: 'news', records: [record], claims: [] });
const fields = (packed[1] as unknown[][])[0] as unknown[];
/** A `news` message with one record, in which the field at this index has another value. */
const withField = (at: number, value: unknown) => [6, [fields.map((f, i) => (i === at ? value : f))], []];

/** Encoded as by `encodeMembership`: [number of the type, …fields]. 6 is `news`, 7 `sync`, 8 `want`. */
const MALFORMED: Readonly<Record<string, unknown[]>> = {
  'an unknown type of message': [9, 1],
  'an empty message': [],
  'a negative sequence number': [1, -1],
  'text as a sequence number': [1, '1'],
  'a target that is not an id': [3, 1, 'AAAAAAAAAAAAAAAAAAAA'],
  'records that are not a list': [6, 5, []],
  'a record of nine fields': [6, [fields.slice(0, 9)], []],
  'an id with digits that are not base32': withField(0, '00000000000000000000'),
  'a key of 31 bytes': withField(1, new Uint8Array(31)),
  'a generation that is not an integer': withField(2, 1.5),
  'an incarnation beyond 32 bits': withField(3, 2 ** 32),
  'a state that does not exist': withField(4, 4),
  'a URL that is too long': withField(5, 'x'.repeat(5_000)),
  'a weight of zero': withField(6, 0),
  'a weight beyond its limit': withField(6, 1_001),
  'a zone that is a list': withField(7, []),
  'a version that is too long': withField(8, 'x'.repeat(500)),
  'a signature of 63 bytes': withField(9, new Uint8Array(63)),
  'too many records': [6, Array.from({ length: LIMITS.newsRecordsMax + 1 }, () => fields), []],
  'a claim without reporters': [6, [], [[0, a, 1, 0]]],
  'a claim with too many reporters': [6, [], [[0, a, 1, 0, a, a, a, a, a]]],
  'a claim of an unknown kind': [6, [], [[7, a, 1, 0, a]]],
  'a part of 15 digests': [7, 1, [[0, 0, new Uint8Array(60)]], []],
  'a part with a prefix of 3 bits': [7, 1, [[3, 0, new Uint8Array(64)]], []],
  'two hashes for one id': [7, 1, [], [[0, 0, a, new Uint8Array(8)]]],
  'too many ids': [8, Array.from({ length: LIMITS.syncEntriesMax + 1 }, () => a)],
};

for (const [name, element] of Object.entries(MALFORMED))
  test(`refuses ${name}`, (t) => {
    t.throws(() => decodeMembership(element));
  });
