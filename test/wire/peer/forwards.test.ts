import test from 'ava';
import { bytesOf, newEntry } from '../../../lib/wire/entry/entry-bytes.js';
import { readForwarded } from '../../../lib/wire/entry/entry-reader.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import { decodeForwards, encodeForwards } from './forwards-of.js';

const MESSAGE = { channel: 'room', user: '', explicitId: 'x', publisher: '', seq: 0, data: '12' };
const FORWARDS = [
  { req: 300, hops: 1, ageMs: 9, toNode: null, entry: newEntry(MESSAGE) },
  { req: 0, hops: 2, ageMs: 0, toNode: 'n' as NodeId, entry: newEntry(MESSAGE) },
];
const read = (bytes: Uint8Array) =>
  decodeForwards(bytes).map((forward) => ({ ...forward, entry: readForwarded(forward.entry)?.data }));

test('forwards are encoded to the expected bytes, and decoded again', (t) => {
  const entry = bytesOf(MESSAGE).toString('hex');
  const bytes = encodeForwards(...FORWARDS);
  t.is(Buffer.from(bytes).toString('hex'), `d804010900${entry}d7040200026e${entry}`);
  t.deepEqual(
    read(bytes),
    FORWARDS.map((forward) => ({ ...forward, entry: '12' })),
  );
});

test('a forward that follows a stall has a flag in its hops', (t) => {
  const forward = { ...FORWARDS[0]!, followsStall: true };
  const bytes = encodeForwards(forward);
  t.is(Buffer.from(bytes).toString('hex'), `d804410900${bytesOf(MESSAGE).toString('hex')}`);
  t.deepEqual(read(bytes), [{ ...forward, entry: '12' }]);
});

test('a forward that is cut off anywhere is refused', (t) => {
  const bytes = encodeForwards(FORWARDS[0]!);
  for (let length = 1; length < bytes.length; length++)
    t.throws(() => read(bytes.subarray(0, length)), { message: /^malformed/ });
});
