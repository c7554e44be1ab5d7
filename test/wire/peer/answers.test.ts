import test from 'ava';
import * as fc from 'fast-check';
import type { AppendResult } from '../../../lib/wire/entry/entry.js';
import { AnswersReader, AnswersWriter } from '../../../lib/wire/peer/answers.js';

test('answers have the same bytes in every version', (t) => {
  const writer = new AnswersWriter(16);
  const stored: AppendResult = { ok: true, id: 'pub.7', position: '1~AbCdEf01.2', copies: 2 };
  const delegated: AppendResult = { ok: true, id: 'pub.7', position: '1~AbCdEf01.1', copies: 3 };
  const refused: AppendResult = { ok: false, code: 'moved', message: 'the slot is moving' };
  writer.add(9, stored, false);
  // `true`: the publish succeeds once the receiver has stored it too
  writer.add(3, delegated, true);
  writer.add(4, refused, false);
  const bytes = writer.slice(0, writer.length);
  t.is(
    Buffer.from(bytes).toString('hex'),
    '120818317e41624364456630312e320b0e18317e41624364456630312e3102000a6d6f7665642474686520736c6f74206973206d6f76696e67',
  );
  const reader = new AnswersReader(bytes);
  const read: [number, AppendResult, boolean][] = [];
  while (reader.next()) read.push([reader.req, reader.resultFor('pub.7'), reader.isDelegated]);
  t.deepEqual(read, [
    [9, stored, false],
    [3, delegated, true],
    [4, refused, false],
  ]);
});

test('random bytes are refused as malformed, or read as answers', async (t) => {
  const read = (bytes: Uint8Array): boolean => {
    try {
      for (const reader = new AnswersReader(bytes); reader.next();) reader.resultFor('x');
      return true;
    } catch (error) {
      return (error as Error).message.startsWith('malformed bytes');
    }
  };
  await t.notThrowsAsync(fc.assert(fc.property(fc.uint8Array({ maxLength: 60 }), read), { seed: 1 }));
});
