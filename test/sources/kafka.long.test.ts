/** A topic in a real Kafka. */
import { KAFKA_PARTITIONS, QUEUES } from '../../bench/sources/queues.js';
import { orders, Reading, shareQueue, testAsEverySource, testWithServers } from './reading.js';

const queue = shareQueue(QUEUES.kafka);

testWithServers(
  'records of aborted transactions are never delivered, and those of open ones only after the commit',
  async (t) => {
    const reading = await Reading.start(t, await queue().create('transactions'));
    await queue().write('transactions', orders(1));
    const abort = await queue().hold('transactions', orders(2, 3), 'abort');
    const commit = await queue().hold('transactions', orders(4));
    await queue().write('transactions', orders(5));
    t.deepEqual(await reading.upTo(1), [1]);
    await reading.whileStopped(abort);
    await commit();
    t.deepEqual(await reading.upTo(5), [1, 4, 5]);
    t.like(await reading.statusWhen(({ state, lag }) => state === 'running' && lag === 0), { losses: 0, skipped: 0 });
  },
);

testWithServers(
  'keys and headers name the channel, in compressed batches and in a partition that is added later',
  async (t) => {
    const reading = await Reading.start(t, { ...(await queue().create('keys')), channel: '{kind}:{key}' });
    const send = (partition: number, n: number, compression: 'gzip' | 'snappy' | 'lz4') => {
      const headers = new Map([[Buffer.from('kind'), Buffer.from('to')]]);
      const record = { topic: 'keys', partition, headers, key: Buffer.from('0'), value: Buffer.from(`{"n":${n}}`) };
      return queue().producer.send({ messages: [record], compression });
    };
    await send(0, 1, 'gzip');
    await send(0, 2, 'snappy');
    await reading.upTo(2);
    await queue().admin.createPartitions({
      topics: [{ name: 'keys', count: KAFKA_PARTITIONS + 1, assignments: null }],
    });
    await queue().connect();
    await send(KAFKA_PARTITIONS, 3, 'lz4');
    t.deepEqual(await reading.upTo(3), [1, 2, 3]);
  },
);

testWithServers(
  'records that were deleted before they were read are reported, and a new topic of the same name is read',
  async (t) => {
    const reading = await Reading.start(t, await queue().create('dropped'));
    await queue().write('dropped', orders(0));
    await reading.upTo(0);
    await reading.whileStopped(async () => {
      await queue().write('dropped', orders(1, 2, 3));
      await queue().admin.deleteRecords({ topics: [{ name: 'dropped', partitions: [{ partition: 0, offset: 3n }] }] });
    });
    t.deepEqual(await reading.upTo(3), [0, 3]);
    t.is(
      (await reading.statusWhen(({ losses }) => losses === 1)).error,
      'partition 0 dropped the unread offsets 1 to 2',
    );
    await queue().admin.deleteTopics({ topics: ['dropped'] });
    await reading.statusWhen(({ state }) => state === 'retrying');
    await queue().create('dropped');
    await queue().write('dropped', orders(4));
    t.deepEqual(await reading.upTo(4), [0, 3, 4]);
    t.regex((await reading.statusWhen(({ losses }) => losses === 2)).error!, /topic was replaced/);
  },
);

testAsEverySource(queue);
