import test from 'ava';
import * as fc from 'fast-check';
import { bytesOf, NO_PLACE, newEntry, placeEntry, roomFor } from '../../lib/wire/entry/entry-bytes.js';
import { lengthAt } from '../../lib/wire/entry/entry-head.js';
import { EntryReader, readAgain, readDelivered, readForwarded } from '../../lib/wire/entry/entry-reader.js';
import type { LogId } from '../../lib/wire/ids.js';
import { TAGGED_FIELDS } from '../../lib/wire/tagged-fields.js';

const anyName = fc
  .string({ minLength: 1, maxLength: 60, unit: 'grapheme' })
  .filter((text) => Buffer.byteLength(text) <= 255);
const withId = fc.record({
  key: fc.option(anyName, { nil: undefined }),
  replaces: fc.option(anyName, { nil: undefined }),
  channel: anyName,
  user: fc.oneof(fc.constant(''), anyName),
  explicitId: anyName,
  publisher: fc.constant(''),
  seq: fc.constant(0),
  data: fc.oneof(
    fc.json(),
    fc.uint8Array({ maxLength: 200 }).map((bytes) => Buffer.from(bytes)),
  ),
});
const numbered = fc.record({
  key: fc.option(anyName, { nil: undefined }),
  replaces: fc.constant(undefined),
  channel: anyName,
  user: fc.oneof(fc.constant(''), anyName),
  explicitId: fc.constant(''),
  publisher: anyName,
  seq: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  data: fc.json(),
  kind: fc.constantFrom('end' as const, 'failure' as const),
});
/** What the owner adds; `s` is the number in the log. */
const anyPlace = fc.record({
  slot: fc.integer({ min: 0, max: 65_535 }),
  log: fc.constant('aB-_0129' as LogId),
  s: fc.integer({ min: 1, max: 0xffff_ffff }),
  previous: fc.constant(0), // none in this log
  stamp: fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  isFirst: fc.boolean(),
});

test('an entry is read as written, and takes no more space than reserved', async (t) => {
  await fc.assert(
    fc.property(fc.oneof(withId, numbered), anyPlace, (message, place) => {
      // as if another entry came first
      const start = 8;
      const buffer = Buffer.alloc(start + roomFor(newEntry(message)));
      const end = placeEntry(buffer, start, newEntry(message), place);
      const entry = new EntryReader().readChecked(buffer, start, end);
      const { channel, user, explicitId, publisher, seq, data, kind, s, slot, log, stamp, previous, isFirst } = entry;
      t.true(end <= buffer.length && lengthAt(buffer, start) === end - start);
      const read = {
        key: entry.tagged?.key,
        replaces: entry.tagged?.replaces,
        channel,
        user,
        explicitId,
        publisher,
        seq,
        data: typeof data === 'string' ? data : Buffer.from(data),
        ...(kind === undefined ? {} : { kind }),
      };
      t.deepEqual(read, message as typeof read);
      t.deepEqual({ s, slot, log, stamp, previous, isFirst }, place);
    }),
    { numRuns: 300, seed: 1 },
  );
});

test('an erased entry keeps its channel, `seq` and length, but no data', async (t) => {
  await fc.assert(
    fc.property(fc.oneof(withId, numbered), anyPlace, (message, place) => {
      const buffer = Buffer.alloc(roomFor(newEntry(message)));
      const end = placeEntry(buffer, 0, newEntry(message), place);
      new EntryReader().read(buffer, 0).erase();
      const { isErased, length, channel, seq, data } = new EntryReader().readChecked(buffer, 0, end);
      t.deepEqual([isErased, length, channel, seq, data], [true, end, message.channel, message.seq, 'null']);
      t.true(buffer.subarray(end - message.data.length, end).every((byte) => byte === 0));
    }),
    { numRuns: 300, seed: 1 },
  );
});

test('an entry with one changed byte is refused as malformed, or read as a different one', async (t) => {
  let refused = 0;
  await fc.assert(
    fc.property(fc.oneof(withId, numbered), anyPlace, fc.nat(), fc.nat(255), (message, place, index, value) => {
      const buffer = Buffer.alloc(roomFor(newEntry(message)));
      const end = placeEntry(buffer, 0, newEntry(message), place);
      buffer[index % end] = value;
      try {
        const entry = new EntryReader().readChecked(buffer, 0, end);
        return [entry.channel, entry.user, entry.publisher, entry.explicitId].every((text) => typeof text === 'string');
      } catch (error) {
        refused++;
        return (error as Error).message.startsWith('malformed');
      }
    }),
    { numRuns: 2_000, seed: 1 },
  );
  t.true(refused > 50);
});

const MESSAGE = { channel: 'room', user: '', explicitId: 'x', publisher: '', seq: 0, data: '1' };
const PLACE = { ...NO_PLACE, s: 1_000, previous: 1 };

test('tagged fields follow the kind, and an unknown tag is skipped', (t) => {
  const bytes = bytesOf({ ...MESSAGE, key: 'k', replaces: 'é' });
  t.is(bytes.toString('hex', bytes.length - 9), '8081016b0202c3a931');
  bytes[bytes.length - 8] = 0xff;
  t.like(readForwarded({ buffer: bytes, start: 0 }), { key: undefined, replaces: 'é', kind: undefined, data: '1' });
});

test('a peer must not forward an entry that has a place, or names that no node accepts', (t) => {
  for (const bytes of [
    bytesOf(MESSAGE, PLACE),
    bytesOf(MESSAGE, { ...NO_PLACE, isFirst: true }),
    bytesOf({ ...MESSAGE, kind: 'erased' }),
    bytesOf({ ...MESSAGE, user: 'u'.repeat(201) }),
    bytesOf({ ...MESSAGE, explicitId: 'i'.repeat(129) }),
    bytesOf({ ...MESSAGE, publisher: 'a"b', seq: 1 }),
    bytesOf(MESSAGE).subarray(0, -1),
  ]) {
    t.throws(() => readForwarded({ buffer: bytes, start: 0 }), { message: /^malformed/ });
  }
});

test('an entry for readers must be of their channel, and of a log whose name needs no escapes', (t) => {
  t.like(readDelivered(bytesOf(MESSAGE, PLACE), 'room', ''), { id: 'x', s: 1_000 });
  t.throws(() => readDelivered(bytesOf(MESSAGE, PLACE), 'other', ''), { message: /^malformed/ });
  t.throws(() => readDelivered(bytesOf(MESSAGE, { ...PLACE, log: 'a"b"c"d"' as LogId }), 'room', ''));
});

test('an entry for readers must not be followed by other bytes', (t) => {
  const bytes = Buffer.concat([bytesOf(MESSAGE, PLACE), Buffer.alloc(1)]);
  t.throws(() => readDelivered(bytes, 'room', ''), { message: /^malformed/ });
});

test('each tagged field is carried by itself', (t) => {
  for (const { name, parse } of TAGGED_FIELDS) {
    const field = { [name]: parse('1') };
    t.like(readAgain(newEntry({ ...MESSAGE, ...field }), 'room'), field);
  }
});

test('an entry is the same whether it gets its place at once or later, however far back the previous one is', (t) => {
  const unplaced = newEntry(MESSAGE);
  for (const back of [1, 127, 128, 2 ** 14, 2 ** 21, 2 ** 28 - 1, 2 ** 28, 2 ** 32 - 2]) {
    const place = { ...NO_PLACE, s: back + 1, previous: 1 };
    const buffer = Buffer.alloc(roomFor(unplaced));
    t.deepEqual(buffer.subarray(0, placeEntry(buffer, 0, unplaced, place)), bytesOf(MESSAGE, place));
  }
});

test('new entries of any size share buffers without overwriting each other', (t) => {
  const entries = Array.from({ length: 300 }, (_, i) =>
    newEntry({ ...MESSAGE, explicitId: `${i}`, data: `"${'€'.repeat(i * 13)}"`, ...(i % 2 && { key: 'k' }) }),
  );
  for (const entry of entries) t.deepEqual(readAgain(entry, 'room'), entry);
  t.is(entries[0]!.buffer.length, entries[20]!.buffer.length);
});
