/** A stream in a real Redis. */
import { QUEUES } from '../../bench/sources/queues.js';
import { orders, Reading, shareQueue, testAsEverySource, testWithServers } from './reading.js';

const queue = shareQueue(QUEUES.redis);
const numbers = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

testWithServers('the field `data` becomes the message, and without it all fields do', async (t) => {
  const reading = await Reading.start(t, await queue().create('fields'));
  await queue().send('XADD', 'fields', '*', 'to', '0', 'item', 'tea');
  await queue().send('XADD', 'fields', '*', 'to', '0', 'data', 'no JSON');
  await queue().send('XADD', 'fields', '*', 'to', '0', 'data', '{"n":1}');
  await reading.upTo(1);
  t.deepEqual(reading.received as unknown[], [{ to: '0', item: 'tea' }, { n: 1 }]);
  t.like(await reading.statusWhen(({ lag }) => lag === 0), { skipped: 1, losses: 0 });
});

testWithServers('an entry with bytes that are not UTF-8 is skipped and reported', async (t) => {
  const reading = await Reading.start(t, await queue().create('bytes'));
  await queue().send('EVAL', String.raw`redis.call('XADD', 'bytes', '*', 'to', '0', 'item', '\255')`, '0');
  await queue().write('bytes', orders(1));
  t.deepEqual(await reading.upTo(1), [1]);
  const { skipped, error } = await reading.statusWhen(({ lag }) => lag === 0);
  t.is(skipped, 1);
  t.regex(error!, /not UTF-8/);
});

testWithServers('a stream that does not exist is reported, and read once it does', async (t) => {
  const reading = await Reading.start(t, await queue().create('absent'));
  await reading.statusWhen(() => reading.log.includes('the stream absent does not exist'));
  await queue().write('absent', orders(1));
  t.deepEqual(await reading.upTo(1), [1]);
});

testWithServers('trimming is reported only if it drops entries that were not read', async (t) => {
  const reading = await Reading.start(t, await queue().create('trimmed'));
  await queue().write('trimmed', orders(0, 1));
  await reading.upTo(1);
  await reading.whileStopped(async () => {
    await queue().send('XTRIM', 'trimmed', 'MAXLEN', '0');
    await queue().write('trimmed', orders(2));
  });
  await reading.upTo(2);
  t.like(await reading.statusWhen(({ lag }) => lag === 0), { losses: 0 });
  await reading.whileStopped(async () => {
    await queue().write('trimmed', orders(...numbers(3, 610)));
    await queue().send('XTRIM', 'trimmed', 'MAXLEN', '600');
  });
  t.deepEqual(await reading.upTo(609), [0, 1, 2, ...numbers(10, 610)]);
  const { losses, error } = await reading.statusWhen(({ lag }) => lag === 0);
  t.is(losses, 1);
  t.regex(error!, /dropped 7 unread entries/);
});

testWithServers(
  'a stream that is deleted and created again is read, with ids from the app or from Redis',
  async (t) => {
    const reading = await Reading.start(t, await queue().create('again'));
    const add = (id: string, n: number) => queue().send('XADD', 'again', id, 'data', JSON.stringify({ to: 0, n }));
    await Promise.all([add('1-1', 1), add('2-1', 2)]);
    await reading.upTo(2);
    await Promise.all([queue().send('DEL', 'again'), add('1-1', 3)]);
    await reading.upTo(3);
    await add('*', 5);
    await reading.upTo(5);
    await Promise.all([queue().send('DEL', 'again'), add('*', 6)]);
    t.deepEqual(await reading.upTo(6), [1, 2, 3, 5, 6]);
    t.like(await reading.statusWhen(({ lag }) => lag === 0), { losses: 2 });
  },
);

testWithServers('a stream that returns to an older state is not read twice', async (t) => {
  const reading = await Reading.start(t, await queue().create('older'));
  await queue().write('older', orders(1));
  await queue().send('COPY', 'older', 'saved');
  await queue().write('older', orders(2, 3));
  await reading.upTo(3);
  await queue().send('RENAME', 'saved', 'older');
  await reading.statusWhen(({ losses }) => losses === 1);
  await queue().write('older', orders(4));
  t.deepEqual(await reading.upTo(4), [1, 2, 3, 4]);
});

testAsEverySource(queue);
