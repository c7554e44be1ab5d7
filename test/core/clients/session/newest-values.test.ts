/** The ephemeral messages that wait for a slow reader. */

import test from 'ava';
import { NewestValues } from '../../../../lib/core/clients/session/newest-values.js';
import { type Entry, ephemeralEntry } from '../../../../lib/wire/entry/entry.js';
import { newEntry } from '../../../../lib/wire/entry/entry-bytes.js';
import { EMPTY_POSITION } from '../../../../lib/wire/position/position.js';

function message(data: string, key?: string): Entry {
  const fields = { channel: 'room', user: '', explicitId: 'id', publisher: '', seq: 0, data, key };
  return ephemeralEntry(newEntry({ ...fields, kind: 'ephemeral' }), EMPTY_POSITION);
}

test('every key gets its turn, however often it changes', (t) => {
  const values = new NewestValues();
  const keys = ['a', 'b', 'c'];
  const taken = keys.map((_, round) => {
    for (const key of keys) values.hold(message(`${round}`, key), 0);
    const { key, data } = values.take()!;
    return `${key}${data}`;
  });
  t.deepEqual(taken, ['a0', 'b1', 'c2']);
});

test('messages without a key expire and make room, whereas the value of a key stays', (t) => {
  const values = new NewestValues();
  values.hold(message('"last"', 'cursor'), 0);
  for (let i = 0; i < 10_000; i++) values.hold(message('"old"'), 0);
  values.hold(message('"recent"'), 2_000);
  t.deepEqual(
    [1, 2, 3].map(() => values.take()?.data),
    ['"last"', '"recent"', undefined],
  );
  t.is(values.bytes, 0);
});
