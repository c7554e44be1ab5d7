/** The memory of a pattern's window, and what its deletions hide. */
import test from 'ava';
import * as fc from 'fast-check';
import { bytesOfItem } from '../../../../lib/core/features/patterns/items.js';
import { ItemWindow } from '../../../../lib/core/features/patterns/window.js';
import { bytesOf } from '../../../../lib/wire/entry/entry-bytes.js';
import type { LogId } from '../../../../lib/wire/ids.js';
import {
  entryItem,
  gapItem,
  type PatternItem,
  packItems,
  unpackItems,
} from '../../../../lib/wire/peer/pattern-items.js';
import { placeAfter } from '../../../../lib/wire/position/pattern-position.js';

/** An item from this node's own scan, or from another owner's page. */
function itemAt(stamp: number, length: number | 'gap', isRemote: boolean): PatternItem {
  if (length === 'gap') return gapItem(stamp, 3, 'room', 'size');
  const message = {
    channel: 'room',
    user: '',
    explicitId: '',
    publisher: 'p',
    seq: 1,
    data: `"${'x'.repeat(length)}"`,
  };
  const place = { slot: 3, log: 'AbCdEf01' as LogId, s: stamp, previous: 0, stamp, isFirst: false };
  const item = entryItem(stamp, 3, 'room', { buffer: bytesOf(message, place), start: 0 });
  return isRemote ? unpackItems(packItems([item]))[0]! : { ...item, via: 'stream' };
}

const shown = ({ buffer, start, ...fields }: PatternItem) => ({
  ...fields,
  bytes: buffer.toString('latin1', start, start + fields.length),
});

const LENGTHS = [0, 200, 9_000, 17_000, 40_000, 'gap'] as const;
const ROUNDS = fc.array(fc.array(fc.tuple(fc.constantFrom(...LENGTHS), fc.boolean())));

test('a window keeps its items unchanged, and holds no more memory than it counts for them', async (t) => {
  const check = fc.property(ROUNDS, (rounds) => {
    const window = new ItemWindow(0);
    const appended: PatternItem[] = [];
    let stamp = 0;
    for (const round of rounds) {
      const items = round.map(([length, isRemote]) => itemAt(++stamp, length, isRemote));
      window.append(items, ++stamp);
      appended.push(...items);
    }
    const kept = window.page(placeAfter(0), Number.POSITIVE_INFINITY, (item) => item).items;
    t.deepEqual(kept.map(shown), appended.map(shown));
    const heldBuffers = new Set(kept.map(({ buffer }) => buffer.buffer));
    const heldBytes = [...heldBuffers].reduce((sum, { byteLength }) => sum + byteLength, 0);
    return heldBytes <= kept.reduce((sum, item) => sum + bytesOfItem(item), 0);
  });
  await fc.assert(check, { seed: 1 });
});

test('a late clearing hides the messages before its own stamp, but not those before its later place', (t) => {
  const fields = { channel: 'room', user: '', explicitId: '', publisher: 'p', seq: 2, data: 'null' };
  const own = { slot: 3, log: 'AbCdEf02' as LogId, s: 1, previous: 0, stamp: 20, isFirst: false };
  const clearing = entryItem(50, 3, 'room', { buffer: bytesOf({ ...fields, kind: 'deletion' }, own), start: 0 });
  const window = new ItemWindow(0);
  window.append([itemAt(10, 0, false), itemAt(30, 0, false), clearing], 60);

  window.addDeletion(clearing);

  const stamps = window.page(placeAfter(0), 10, (item) => item).items.map(({ stamp }) => stamp);
  t.deepEqual(stamps, [30, 50]);
});
