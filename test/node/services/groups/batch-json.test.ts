/** The JSON of a worker's batch, which is written from the bytes of its entries. */
import test from 'ava';
import * as fc from 'fast-check';
import { batchJson } from '../../../../lib/node/services/groups/batch-json.js';
import { entryJson } from '../../../../lib/wire/client/codec-json.js';
import { ANONYMOUS, type NewMessage } from '../../../../lib/wire/entry/entry.js';
import { bytesOf, type EntryPlace } from '../../../../lib/wire/entry/entry-bytes.js';
import { EntryReader } from '../../../../lib/wire/entry/entry-reader.js';
import type { LogId } from '../../../../lib/wire/ids.js';

const PLACE: EntryPlace = { slot: 3, log: 'aB-_0129' as LogId, s: 9, previous: 0, stamp: 2 ** 52, isFirst: false };
const MESSAGE = { channel: 'jobs', user: '', explicitId: '', publisher: 'p', seq: 7, data: '{"n":1}' };

const oftenPlain = (plain: string) =>
  fc.oneof(
    { weight: 4, arbitrary: fc.constantFrom(plain, plain.repeat(8)) },
    fc.constantFrom('a"b', 'a\\b', 'a\tb', 'a b', 'é', '\x7f'),
  );
const rarely = <T>(value: T) => fc.oneof({ weight: 8, arbitrary: fc.constant(undefined) }, fc.constant(value));
const NUMBER = fc.oneof(fc.constantFrom(1, 9, 10, 35, 36, 100, 1_296), fc.integer({ min: 1, max: 0xffff_ffff }));
const NUMBERED = fc.record({
  publisher: fc.constantFrom('p', 'P'.repeat(64), 'é'),
  seq: fc.oneof(NUMBER, fc.constant(Number.MAX_SAFE_INTEGER)),
});
const IDENTITY = fc.oneof(
  fc.tuple(NUMBERED, fc.oneof(fc.constant(''), oftenPlain('order-17'))),
  fc.tuple(fc.constant({ publisher: '', seq: 0 }), oftenPlain('order-17')),
);
const BODY = fc.record({
  channel: oftenPlain('order:17'),
  user: fc.oneof(fc.constantFrom('', ANONYMOUS), oftenPlain('ann')),
  data: fc.oneof(
    fc.json(),
    fc.constantFrom<NewMessage['data']>('"é€"', '{"cut":', `"${'x'.repeat(9_000)}"`, Buffer.of(0, 255)),
  ),
  key: rarely('key'),
  kind: rarely('end' as const),
});
const ENTRY = fc
  .tuple(BODY, IDENTITY, NUMBER, fc.constantFrom(0, 2 ** 52, 2 ** 52 + 4_096))
  .map(([body, [numbers, explicitId], s, stamp]) => ({
    buffer: bytesOf({ ...body, ...numbers, explicitId }, { ...PLACE, s, stamp }),
    start: 0,
  }));

test('a worker gets each message in the same text as any other reader', async (t) => {
  const reader = new EntryReader();
  let ordinary = 0;
  const check = fc.property(fc.array(ENTRY), (entries) => {
    const texts = entries.map(({ buffer }) => {
      if (reader.read(buffer, 0).isOrdinary) ordinary++;
      return entryJson(reader.toEntry(reader.log, reader.channel, ''));
    });
    t.is(String(batchJson(entries, { receipt: 'r' })), `{"messages":[${texts.join()}],"receipt":"r"}`);
  });
  await fc.assert(check, { seed: 1, numRuns: 300 });
  t.true(ordinary > 100);
});

test('data that is not UTF-8 does not make the batch unreadable', (t) => {
  const buffer = bytesOf({ ...MESSAGE, data: '"é"' }, PLACE);
  buffer[buffer.length - 2] = 0xff;
  const text = new TextDecoder('utf-8', { fatal: true }).decode(batchJson([{ buffer, start: 0 }], { receipt: 'r' }));
  t.is(JSON.parse(text).messages[0].data, '\ufffd\ufffd');
});
