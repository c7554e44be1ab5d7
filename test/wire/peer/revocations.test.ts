import test from 'ava';
import { Packr } from 'msgpackr';
import { LIMITS } from '../../../lib/base/limits.js';
import { decodeRevocations, encodeRevocations, type RevocationMessage } from '../../../lib/wire/peer/revocations.js';

const packr = new Packr({ useRecords: false, largeBigIntToFloat: true });
const kick = {
  kind: 'kick',
  subject: 'bob',
  channel: 'room',
  version: 1_700_000_000_000,
  before: 1_700_000_000_000,
  until: 0, // no ban of later tokens
  expiresAt: 1_700_086_400_000,
} as const;

/** One message of each type, and its encoding. Any format change fails here. */
const GOLDEN: readonly [RevocationMessage, string][] = [
  [
    { type: 'revocations', req: 7, wantsYours: true, items: [kick] },
    '945007c3919701a3626f62a4726f6f6dcb4278bcfe56800000cb4278bcfe5680000000cb4278bd50bc400000',
  ],
  [{ type: 'revocations-merged', req: 7 }, '925107'],
  [{ type: 'revocations-digest', digest: 4_000_000_000 }, '9252ceee6b2800'],
];

for (const [message, bytes] of GOLDEN) {
  test(`${message.type} is encoded to the expected bytes, and decoded again`, (t) => {
    const packed = packr.pack(encodeRevocations(message));
    t.is(packed.toString('hex'), bytes);
    t.deepEqual(decodeRevocations(packr.unpack(packed)), message);
  });
}

test('a malformed message is refused as a whole', (t) => {
  const revocation = [1, 'bob', 'room', 1, 1, 0, 1];
  // a message is the number of its type, 80 to 82, and its fields
  for (const message of [
    [],
    [79],
    [83, 1],
    [80, 1, false],
    [80, -1, false, []],
    [80, 1, false, [revocation.slice(1)]],
    [80, 1, false, [[9, ...revocation.slice(1)]]],
    [80, 1, false, [[1, 'x'.repeat(LIMITS.revokedNameBytesMax + 1), '', 1, 1, 0, 1]]],
    [80, 1, false, new Array(LIMITS.revocationsMax + 1).fill(revocation)],
    [81, 'text'],
    [82, 1.5],
  ]) {
    t.throws(() => decodeRevocations(message), undefined, JSON.stringify(message).slice(0, 100));
  }
});
