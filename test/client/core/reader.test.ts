/** Which ids a reader still knows after a gap. */
import test from 'ava';
import { ChannelReader } from '../../../lib/client/core/reader.js';
import { L1, L2, message } from './script.js';

function afterGap(reason: 'age' | 'reset') {
  const reader = new ChannelReader('room', 'start');
  reader.accept({ ...message('room', 'id', `${L1}.1`), time: 5_000 });
  reader.onGap(`1~${L2}.1`, reason);
  return { reader, check: (time: number) => reader.check({ ...message('room', 'id', `${L2}.2`), time }) };
}

test('after a gap for age, an earlier attempt of a known message is a duplicate', (t) => {
  t.is(afterGap('age').check(4_000), 'duplicate');
});

test('after a gap for age, a later message may have a known id, also after an export', (t) => {
  t.deepEqual(afterGap('age').reader.export().ids, []);
  t.is(afterGap('age').check(5_000), 'new');
});

test('after a reset, no id is known', (t) => {
  t.is(afterGap('reset').check(4_000), 'new');
});
