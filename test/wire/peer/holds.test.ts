import test from 'ava';
import { Packr } from 'msgpackr';
import { decodeHolds, encodeHolds, type Hold, type HoldMessage } from '../../../lib/wire/peer/holds.js';
import { PartWriter, readFacts, slotOfPart } from '../../../lib/wire/peer/push.js';

const packr = new Packr({ useRecords: false, largeBigIntToFloat: true });
const hold: Hold = {
  group: 'g',
  version: 9,
  mode: 'refuse',
  choice: { names: ['é*'], isLiteral: false },
  from: 8,
  earlier: [{ slot: 3, from: 5 }],
  lostUpTo: 0,
};

/** One message of each type, and its encoding. Any format change fails here. */
const GOLDEN: readonly [HoldMessage, string][] = [
  [{ type: 'hold', req: 7, hold }, '93ccc80797a16709019291a3c3a92ac2089192030500'],
  [{ type: 'hold-stored', req: 7 }, '92ccc907'],
  [{ type: 'holds-full', groups: ['g'] }, '92ccca91a167'],
];

for (const [message, bytes] of GOLDEN) {
  test(`${message.type} is encoded to the expected bytes, and decoded again`, (t) => {
    const packed = packr.pack(encodeHolds(message));
    t.is(packed.toString('hex'), bytes);
    t.deepEqual(decodeHolds(packr.unpack(packed)), message);
  });
}

test('a hold in the journal belongs to all slots, and is refused if it is damaged', (t) => {
  const writer = new PartWriter();
  writer.hold(hold);
  t.is(slotOfPart(writer.bytes, 0), 'all');
  t.deepEqual(readFacts(writer.bytes, 0, writer.length), { type: 'hold', hold });
  writer.bytes[writer.length - 1] = 0;
  t.throws(() => readFacts(writer.bytes, 0, writer.length), { message: /hold/ });
});

test('a hold is refused if its next version could not be sent', (t) => {
  const message = encodeHolds({ type: 'hold', req: 0, hold: { ...hold, version: Number.MAX_SAFE_INTEGER } });
  t.throws(() => decodeHolds(message), { message: /cannot be raised/ });
});
