/** The items of a page, packed for another node. */
import test from 'ava';
import * as fc from 'fast-check';
import { MalformedFrame } from '../../../lib/base/errors.js';
import { bytesOf } from '../../../lib/wire/entry/entry-bytes.js';
import { viewOf } from '../../../lib/wire/entry/entry-head.js';
import type { LogId } from '../../../lib/wire/ids.js';
import { entryItem, gapItem, type PatternItem, packItems, unpackItems } from '../../../lib/wire/peer/pattern-items.js';

function message(stamp: number, channel: string, length: number): PatternItem {
  const body = { channel, user: 'ann', explicitId: '', publisher: 'p', seq: 7, data: `"${'x'.repeat(length)}"` };
  const place = { slot: 3, log: 'AbCdEf01' as LogId, s: 9, previous: 2, stamp, isFirst: false };
  return entryItem(stamp, 3, channel, { buffer: bytesOf(body, place), start: 0 });
}

const shown = ({ buffer, start, ...fields }: PatternItem) => ({
  ...fields,
  bytes: fields.gap ? '' : viewOf({ buffer, start }).toString('hex'),
});

const stamp = fc.integer({ min: 1, max: 2 ** 30 }).map((n) => n * 2 ** 22);
const channel = fc.constantFrom('order:1', 'é'.repeat(60));
const ITEM = fc.oneof(
  fc.tuple(stamp, channel, fc.constantFrom(0, 100, 20_000)).map((args) => message(...args)),
  fc.tuple(stamp, fc.constantFrom('', 'order:é')).map(([at, name]) => gapItem(at, 70_000, name, 'size')),
);

test('entries and gaps arrive as they were sent, and do not depend on their frame', async (t) => {
  const check = fc.property(fc.array(ITEM), (items) => {
    const packed = packItems(items);
    const received = unpackItems(packed);
    packed.fill(0);
    t.deepEqual(received.map(shown), items.map(shown));
  });
  await fc.assert(check, { seed: 1, numRuns: 50 });
});

test('a page that ends within an item is refused', (t) => {
  for (const item of [message(5, 'order:1', 10), gapItem(5, 1, 'order:1', 'age')]) {
    const packed = packItems([item]);
    for (let length = 1; length < packed.length; length++)
      t.throws(() => unpackItems(packed.subarray(0, length)), { instanceOf: MalformedFrame });
  }
});

test('an entry with a log or a name that no node would have accepted is refused', (t) => {
  const body = { channel: 'order:1', user: '', explicitId: '', publisher: 'p', seq: 7, data: '1' };
  const place = { slot: 3, log: 'AbCdEf01' as LogId, s: 9, previous: 2, stamp: 5, isFirst: false };
  const faulty = [
    bytesOf(body, { ...place, log: 'AbCd"f01' as LogId }),
    bytesOf({ ...body, publisher: 'a"b' }, place),
    bytesOf({ ...body, publisher: 'p'.repeat(65) }, place),
    bytesOf({ ...body, user: 'u'.repeat(201) }, place),
    bytesOf({ ...body, explicitId: 'i'.repeat(129) }, place),
    bytesOf({ ...body, seq: 2 ** 53 }, place),
  ];
  for (const buffer of faulty) {
    const packed = packItems([entryItem(5, 3, body.channel, { buffer, start: 0 })]);
    t.throws(() => unpackItems(packed), { instanceOf: MalformedFrame });
  }
});
