import test from 'ava';
import { Producers } from '../../../../lib/core/log/storage/producers.js';

test('after all producers have been forgotten, new ones can be added and found', (t) => {
  const producers = new Producers();
  for (const name of ['a', 'b']) producers.add('', name, 1);
  for (const producer of [...producers.values()]) producers.forget(producer);
  t.is(producers.size, 0);
  const added = ['c', 'd'].map((name) => producers.add('', name, 2));
  t.deepEqual([...producers.values()], added);
  t.is(producers.find('', 'c', 3), added[0]);
});
