/** The fast path for frames between nodes gives the same results as msgpackr, or none. */
import test from 'ava';
import * as fc from 'fast-check';
import { Packr } from 'msgpackr';
import { readFlatFrame, writeFlatFrame } from '../../../lib/wire/peer/flat-frame.js';

const RUNS = { seed: 1, numRuns: 1_000 };
const packr = new Packr({ useRecords: false });
const HEAD = { viewDigest: 'view', iteration: 'table', bytes: packr.pack(['view', 'table']).subarray(1) };
const pack = (messages: unknown[][]) => Buffer.from(packr.pack(['view', 'table', ...messages]));

const aroundLimits = fc.constantFrom(0, 1, 127, 128, 255, 256, 65_535, 65_536);
const flatField = fc.oneof(
  { weight: 4, arbitrary: fc.oneof(aroundLimits, fc.integer({ min: 0, max: 2 ** 32 - 1 })) },
  { weight: 4, arbitrary: fc.uint8Array().map((bytes) => Buffer.from(bytes)) },
  { weight: 1, arbitrary: aroundLimits.map((length) => Buffer.alloc(length, length)) },
  { weight: 1, arbitrary: fc.constant([]) },
);
const flatMessages = fc.array(fc.array(flatField, { maxLength: 4 }), { maxLength: 4 });

test('flat frames are written and read as msgpackr does it', async (t) => {
  const longest = [Array(13).fill(Array(15).fill(1))] as [unknown[][]];
  await fc.assert(
    fc.property(flatMessages, (messages) => {
      const frame = pack(messages);
      t.true(frame.equals(writeFlatFrame(HEAD, messages)!));
      t.true(frame.equals(packr.pack(readFlatFrame(HEAD, frame))));
    }),
    { ...RUNS, examples: [longest as never] },
  );
});

test('all other frames are left to msgpackr', (t) => {
  const fields = [-1, 0.5, 2 ** 32, Number.NaN, '', 'text', true, null, undefined, [1], {}];
  for (const messages of [...fields.map((field) => [[1, field, 2]]), [Array(16).fill(1)], Array(14).fill([1])]) {
    t.is(writeFlatFrame(HEAD, messages), null);
    t.is(readFlatFrame(HEAD, pack(messages)), null);
  }
  for (const frame of [[], ['view'], ['view', 'other', [1]], ['view', 'table', 1]])
    t.is(readFlatFrame(HEAD, packr.pack(frame)), null);
});

test('a damaged frame is either not read, or read as msgpackr reads it', async (t) => {
  await fc.assert(
    fc.property(flatMessages, fc.nat(40), fc.nat(255), (messages, at, byte) => {
      const frame = pack(messages);
      t.is(readFlatFrame(HEAD, frame.subarray(0, at % frame.length)), null);
      t.is(readFlatFrame(HEAD, Buffer.concat([frame, Buffer.of(byte)])), null);
      frame[at % frame.length] = byte;
      const read = readFlatFrame(HEAD, frame);
      if (read !== null) t.deepEqual(read, packr.unpack(frame));
    }),
    RUNS,
  );
});
