/** The limit on what all scans of a node buffer together. */
import test from 'ava';
import { bytesOfItem } from '../../../../lib/core/features/patterns/items.js';
import { ScanBuffer, ScanMemory } from '../../../../lib/core/features/patterns/scan-buffer.js';
import type { Channels } from '../../../../lib/core/log/channels.js';
import { gapItem } from '../../../../lib/wire/peer/pattern-items.js';

const MiB = 2 ** 20;
/** It counts for a little over 1 MiB. */
const LARGE = { ...gapItem(2, 0, 'a', 'size'), length: MiB / 2 };

/** Buffers that may hold 8 MiB together. They use their channels only after a change of the table. */
function buffersOf(count: number): ScanBuffer[] {
  const memory = new ScanMemory(32 * MiB);
  const buffers = Array.from({ length: count }, () => new ScanBuffer({} as Channels, memory));
  for (const buffer of buffers) buffer.begin(1);
  return buffers;
}

function fill(buffer: ScanBuffer, items: number): void {
  for (let i = 0; i < items; i++) buffer.add(LARGE);
}

test('many buffers overflow long before each is full, but a small one beside them does not', (t) => {
  const [small, ...others] = buffersOf(41) as [ScanBuffer, ...ScanBuffer[]];
  for (const buffer of others) fill(buffer, 3);
  small.add(gapItem(2, 0, 'a', 'size'));
  const held = others.flatMap(({ items }) => items).length * bytesOfItem(LARGE);
  t.true(held > 0 && held <= 8 * MiB, `${held} bytes`);
  t.is(small.items.length, 1);
});

test('what a buffer has trimmed or cleared is free for the others', (t) => {
  const [first, second, ...later] = buffersOf(4) as [ScanBuffer, ScanBuffer, ...ScanBuffer[]];
  for (const buffer of [first, second]) fill(buffer, 3);
  first.trim(2);
  second.clear();
  for (const buffer of later) fill(buffer, 3);
  t.deepEqual(
    later.map(({ items }) => items.length),
    [3, 3],
  );
});
