/** A topic in a real Kafka. */
import { cp, rename, rm } from 'node:fs/promises';
import { freePort } from '../../bench/harness/servers.js';
import { KAFKA_PARTITIONS, QUEUES } from '../../bench/sources/queues.js';
import type { SourceOptions } from '../../lib/index.js';
import { Embedded } from './embedded.js';
import { numbers, orders, Reading, shareQueue, testAsEverySource, testWithServers } from './reading.js';
import { Relay } from './relay.js';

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

testWithServers('a key that is not UTF-8 names no channel', async (t) => {
  const reading = await Reading.start(t, { ...(await queue().create('latin')), channel: 'to:{key}' });
  const record = (key: string) => ({
    topic: 'latin',
    partition: 0,
    key: Buffer.from(key, 'latin1'),
    value: Buffer.from('{"n":1}'),
  });
  await queue().producer.send({ messages: ['Müller', 'Möller', '0'].map(record) });
  await reading.upTo(1);
  t.regex((await reading.statusWhen(({ skipped }) => skipped === 2)).error!, /key has bytes that are not UTF-8/);
  t.like(await reading.deadLetters('latin', 2), [{ fields: { key: { base64: 'TfxsbGVy' } } }]);
});

testWithServers(
  'a broker that fetches by name is read, and a list of brokers may begin with one that is down',
  async (t) => {
    const [FETCH, VERSION_BY_NAME] = [1, 12];
    // the answer to ApiVersions lists each request with its lowest and highest version
    const range = Buffer.of(0, FETCH, 0, 4, 0);
    let isLowered = false;
    const relay = await Relay.start(t, queue().server.port, (bytes) => {
      const at = isLowered ? -1 : bytes.indexOf(range);
      if (at >= 0) bytes[at + range.length] = VERSION_BY_NAME;
      isLowered ||= at >= 0;
    });
    const url = relay.inPlaceOf(queue().url).replace('@', `@127.0.0.1:${await freePort()},`);
    const reading = await Reading.start(t, { ...(await queue().create('older')), url });
    await queue().write('older', orders(1));
    t.deepEqual(await reading.upTo(1), [1]);
    t.true(isLowered);
  },
);

testWithServers(
  'when the broker of the URL stops, the others are read, also beside a partition without a leader',
  async (t) => {
    const source = await queue().create('moved');
    const readings: Reading[] = [];
    await queue().failOver('moved', async (url) => {
      const assignments = [[1], [2]].map((brokers, partition) => ({ partition, brokers }));
      await queue().admin.createTopics({ topics: ['halved'], assignments });
      for (const topic of ['moved', 'halved'])
        readings.push(await Reading.start(t, { ...source, topic, url } as SourceOptions));
      await queue().write('moved', orders(1));
      await readings[0]!.upTo(1);
      await readings[1]!.statusWhen(({ state }) => state === 'running');
    });
    await queue().write('moved', orders(2));
    t.deepEqual(await readings[0]!.upTo(2), [1, 2]);
    await readings[1]!.error(/partition 1 has no leader/, 'running');
    await queue().admin.deleteTopics({ topics: ['halved'] });
  },
);

testWithServers('a log that was cut back and has grown past the position is read from where it forked', async (t) => {
  const reading = await Reading.start(t, await queue().create('forked'), { flags: ['--history', '400'] });
  const { server } = queue();
  const [log, saved] = [`${server.directory}/data/forked-0`, `${server.directory}/saved`];
  await queue().write('forked', orders(...numbers(0, 300)));
  await cp(log, saved, { recursive: true });
  await queue().write('forked', orders(...numbers(300, 601)));
  await reading.upTo(600);
  await reading.whileStopped(async () => {
    await server.kill();
    await rm(log, { recursive: true });
    await rename(saved, log);
    await server.start();
    await queue().connect();
    await queue().write('forked', orders(...numbers(601, 950)));
  });
  t.deepEqual(await reading.upTo(949), numbers(0, 950));
  t.regex((await reading.statusWhen(({ losses }) => losses === 1)).error!, /read on after the offset 299;/);
});

testAsEverySource(queue);

testWithServers('a topic needs a data directory, or start: now', async (t) => {
  await t.throwsAsync(Embedded.start(t, await queue().create('unkept')), {
    code: 'bad-option',
    message: /unkept: .*give the nodes a data directory.*start to "now"/,
  });
});
