import test from 'ava';
import * as fc from 'fast-check';
import { offsetOf, Segments } from '../../../../lib/core/runtime/memory/segments.js';
import { newEntry, placeEntry, roomFor } from '../../../../lib/wire/entry/entry-bytes.js';
import { EntryReader } from '../../../../lib/wire/entry/entry-reader.js';
import type { LogId } from '../../../../lib/wire/ids.js';

const LOG = 'AAAAAAAA' as LogId;

/** Adds entry `s` of the log, and returns its address in the segments. */
function write(segments: Segments, s: number, data: string): number {
  const message = newEntry({ channel: 'room', user: '', explicitId: 'x', publisher: '', seq: 0, data });
  const segment = segments.segmentWithRoom(roomFor(message));
  const place = { slot: 1, log: LOG, s, previous: s - 1, stamp: s, isFirst: false };
  return segments.addWritten(segment, placeEntry(segment.buffer, segment.end, message, place));
}

function dataAt(segments: Segments, address: number): unknown {
  return new EntryReader().read(segments.segmentOf(address)!.buffer, offsetOf(address)).data;
}

test('entries are found at their addresses, whatever was added, removed and moved before', async (t) => {
  const steps = fc.array(
    fc.record({ bytes: fc.integer({ min: 0, max: 60_000 }), random: fc.double({ min: 0, max: 1, noNaN: true }) }),
    {
      minLength: 50,
      maxLength: 200,
    },
  );
  await fc.assert(
    fc.property(steps, (all) => {
      const segments = new Segments();
      const held = new Map<number, string>();
      all.forEach(({ bytes, random }, i) => {
        const data = `"${String(i).padEnd(bytes, '.')}"`;
        held.set(write(segments, i + 1, data), data);
        // after seven of ten writes, an entry is removed
        if (random > 0.3) {
          // the factor keeps the index in range if `random` is 1
          const address = [...held.keys()][Math.floor(random * held.size * 0.999)]!;
          segments.remove(address);
          held.delete(address);
        }
        const onMoved = (from: number, to: number): void => {
          held.set(to, held.get(from)!);
          held.delete(from);
        };
        if (segments.isWasteful) Array.from(segments.clean(onMoved));
      });
      for (const [address, data] of held) {
        if (!segments.isHeld(address) || dataAt(segments, address) !== data) return false;
      }
      return [...segments.oldestFirst()].length === held.size;
    }),
    { numRuns: 30, seed: 1 },
  );
  t.pass();
});

test('the first address is too large for 32 bits, like those of a node that has run for long', (t) => {
  const segments = new Segments();
  const address = write(segments, 1, '"first"');
  t.true(address >= 2 ** 32);
  t.is(dataAt(segments, address), '"first"');
});

test('the memory of removed entries is reclaimed', (t) => {
  const segments = new Segments();
  const kept: number[] = [];
  for (let s = 1; s <= 20_000; s++) {
    const address = write(segments, s, `"${'x'.repeat(1_000)}"`);
    if (s % 10 === 0) kept.push(address);
    else segments.remove(address);
  }
  const wastedBefore = segments.bytes - segments.heldBytes;
  const onMoved = (from: number, to: number): void => {
    kept[kept.indexOf(from)] = to;
  };
  while (segments.isWasteful) Array.from(segments.clean(onMoved));
  // every segment still held entries, so none was freed
  t.true(wastedBefore > 10_000_000);
  // `clean` stops when less than 1 MiB is wasted
  t.true(segments.bytes - segments.heldBytes < 2_000_000, `${segments.bytes} bytes for ${segments.heldBytes}`);
  t.true(kept.every((address) => segments.isHeld(address)));
});
