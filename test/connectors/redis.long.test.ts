/** A stream in a real Redis. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, connect } from 'node:net';
import { createServer } from 'node:tls';
import { freePort } from '../../bench/harness/servers.js';
import { QUEUES, RedisQueue } from '../../bench/sources/queues.js';
import { startRedis } from '../../bench/sources/servers.js';
import { until } from '../../bench/torture/harness/cluster.js';
import { Authority } from '../node/process/tls/certificates.js';
import { Embedded } from './embedded.js';
import {
  NO_HISTORY,
  numbers,
  orders,
  Reading,
  shareQueue,
  testAsEverySource,
  testSavedPosition,
  testWithServers,
} from './reading.js';
import { Relay } from './relay.js';

const queue = shareQueue(QUEUES.redis);
const sourceAt = (url: string, stream: string) => ({ name: stream, url, stream, channel: 'to:0' });

testWithServers('the field `data` becomes the message, and without it all fields do', async (t) => {
  const reading = await Reading.start(t, await queue().create('fields'));
  await queue().send('XADD', 'fields', '*', 'to', '0', 'item', 'tea');
  await queue().send('XADD', 'fields', '*', 'to', '0', 'data', 'no JSON');
  await queue().send('XADD', 'fields', '*', 'to', '0', 'data', '{"n":1}');
  await reading.upTo(1);
  t.deepEqual(reading.received as unknown[], [{ to: '0', item: 'tea' }, { n: 1 }]);
  t.like(await reading.statusWhen(({ lag }) => lag === 0), { skipped: 1, losses: 0 });
});

testWithServers('an entry with bytes that are not UTF-8 becomes a dead letter in base64', async (t) => {
  const reading = await Reading.start(t, await queue().create('bytes'));
  await queue().send('EVAL', String.raw`redis.call('XADD', 'bytes', '*', 'to', '0', 'item', '\255')`, '0');
  await queue().write('bytes', orders(1));
  t.deepEqual(await reading.upTo(1), [1]);
  const { skipped, error } = await reading.statusWhen(({ lag }) => lag === 0);
  t.is(skipped, 1);
  t.regex(error!, /not UTF-8/);
  t.like(await reading.deadLetters('bytes', 1), [{ base64: '/w==', fields: { to: '0' } }]);
});

testWithServers('a stream that does not exist is reported, and read once it does', async (t) => {
  const reading = await Reading.start(t, await queue().create('absent'));
  await reading.statusWhen(() => reading.log.includes('the stream absent does not exist'));
  await reading.error(/does not exist/, 'running');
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

for (const [ids, idOf] of [
  ['that Redis chooses', () => '*'],
  ['that the app counts', (i: number) => `${i + 1}-0`],
  ['from a clock that is behind', (i: number) => `2000000000000-${i}`],
] as const) {
  testWithServers(`after a failover, new entries arrive and old ones do not, with ids ${ids}`, async (t) => {
    const stream = `failover-${ids.length}`;
    const add = (to: RedisQueue, first: number, all: number[]) =>
      Promise.all(all.map((n, i) => to.send('XADD', stream, idOf(first + i), 'data', `{"to":0,"n":${n}}`)));
    const reading = await Reading.start(t, await queue().create(stream), NO_HISTORY);
    await add(queue(), 0, numbers(0, 1_000));
    await queue().failOver(stream, async (promoted) => {
      await add(queue(), 1_000, numbers(1_000, 1_100));
      await reading.upTo(1_099);
      await add(promoted, 1_000, numbers(1_100, 1_220));
    });
    t.deepEqual(await reading.upTo(1_219), numbers(0, 1_220));
    t.regex((await reading.statusWhen(({ losses }) => losses === 1)).error!, /gone back in its history/);
  });
}

testWithServers('entries that the app deletes after they were read are no loss', async (t) => {
  const reading = await Reading.start(t, await queue().create('handled'));
  await queue().write('handled', orders(1));
  const id = await queue().send<string>('XADD', 'handled', '*', 'data', '{"to":0,"n":2}');
  await reading.upTo(2);
  await reading.whileStopped(() => queue().send('XDEL', 'handled', id));
  await queue().write('handled', orders(3));
  t.deepEqual(await reading.upTo(3), [1, 2, 3]);
  t.like(await reading.statusWhen(({ lag }) => lag === 0), { losses: 0 });
});

testWithServers('a replica is read until it loses its primary, and then the next server of the URL', async (t) => {
  const replica = await queue().startReplica();
  t.teardown(() => replica.close());
  const relay = await Relay.start(t, queue().server.port);
  await replica.send('REPLICAOF', '127.0.0.1', String(relay.port));
  await replica.send('ACL', 'SETUSER', 'plain', 'on', '>plain', '~*', '+@read');
  const alone = await Reading.start(t, sourceAt(replica.url, 'stale'));
  const both = await Reading.start(t, sourceAt(`${replica.url},127.0.0.1:${queue().server.port}`, 'stale'));
  const plain = await Reading.start(t, sourceAt(`redis://plain:plain@127.0.0.1:${replica.server.port}`, 'stale'));
  await queue().write('stale', orders(1));
  await alone.upTo(1);
  relay.close();
  await alone.error(/replica that has lost its primary/);
  await plain.error(/cannot check whether the server is a replica/, 'running');
  await queue().write('stale', orders(2));
  t.deepEqual(await both.upTo(2), [1, 2]);
});

testWithServers('a node of a Redis Cluster leads to the one that has the stream', async (t) => {
  const start = async () =>
    new RedisQueue(await startRedis([], ['--cluster-enabled', 'yes', '--cluster-port', String(await freePort())]));
  const [owner, other] = [await start(), await start()];
  t.teardown(() => Promise.all([owner.close(), other.close()]).then(() => undefined));
  await Promise.all([owner.connect(), other.connect()]);
  await owner.send('CLUSTER', 'ADDSLOTSRANGE', '0', '16383');
  const [, busPort] = /@(\d+)/.exec(await owner.send<string>('CLUSTER', 'NODES'))!;
  await other.send('CLUSTER', 'MEET', '127.0.0.1', String(owner.server.port), busPort!);
  await until('the cluster', 40_000, async () => (await owner.send<string>('CLUSTER', 'INFO')).includes('state:ok'));
  await owner.write('sharded', orders(1));
  t.deepEqual(await (await Reading.start(t, sourceAt(other.url, 'sharded'))).upTo(1), [1]);
});

testWithServers('a URL may have the database as a parameter, a Unix socket, and a percent sign', async (t) => {
  await queue().write('elsewhere', orders(1));
  await queue().send('MOVE', 'elsewhere', '3');
  await queue().write('elsewhere', orders(0));
  await queue().send('ACL', 'SETUSER', 'app', 'on', '>50%off', '~*', '+@all');
  const { port, directory } = queue().server;
  const urls = {
    tcp: `redis://app:50%off@127.0.0.1:${port}?db=3`,
    unix: `unix://app:50%25off@${directory}/socket?db=3`,
  };
  for (const [name, url] of Object.entries(urls))
    t.deepEqual(await (await Reading.start(t, { ...sourceAt(url, 'elsewhere'), name })).upTo(1), [1]);
});

testWithServers(
  'a source with a read-only user delivers only with a data directory, and names the key that it needs',
  async (t) => {
    await queue().send('ACL', 'SETUSER', 'reader', 'on', '>x', '~guarded', '+@all');
    await queue().write('guarded', orders(1));
    const source = sourceAt(`redis://reader:x@127.0.0.1:${queue().server.port}`, 'guarded');
    const inMemory = await Embedded.start(t, source);
    await inMemory.error(/the source waits/);
    t.deepEqual((await inMemory.node.history('to:0')).messages, []);
    await inMemory.node.close();
    const reading = await Reading.start(t, source);
    t.deepEqual(await reading.upTo(1), [1]);
    const error = await reading.error(
      /publishes all entries again.*HSET on the key halod:positions:\{guarded\}$/,
      'running',
    );
    await queue().send('ACL', 'SETUSER', 'reader', `~${error.split(' ').at(-1)}`);
    await reading.statusWhen((status) => status.error === null);
    t.deepEqual(await queue().send('HKEYS', 'halod:positions:{guarded}'), ['default/guarded']);
  },
);

testWithServers('TLS sends the name of the server, and trusts the authority of the URL', async (t) => {
  const authority = await Authority.make(t);
  const { tlsCert, tlsKey } = await authority.issue('redis');
  const front = createServer({ cert: readFileSync(tlsCert), key: readFileSync(tlsKey) }, (near) => {
    const far = connect(queue().server.port, '127.0.0.1').on('error', () => near.destroy());
    near.on('error', () => undefined).on('close', () => far.destroy());
    if (near.servername === 'localhost') near.pipe(far).pipe(near);
    else near.destroy();
  }).listen(0, '127.0.0.1');
  t.teardown(() => void front.close());
  await once(front, 'listening');
  const url = queue()
    .url.replace('redis:', 'rediss:')
    .replace(/@.*/, `@localhost:${(front.address() as AddressInfo).port}`);
  await queue().write('secure', orders(1));
  await (await Reading.start(t, sourceAt(url, 'secure'))).error(/certificate.*add sslrootcert=FILE/);
  const trusting = await Reading.start(t, sourceAt(`${url}?sslrootcert=${authority.file}`, 'secure'));
  t.deepEqual(await trusting.upTo(1), [1]);
});

testWithServers('a connection that is half open is replaced', async (t) => {
  const relay = await Relay.start(t, queue().server.port);
  const reading = await Reading.start(t, sourceAt(relay.inPlaceOf(queue().url), 'silent'));
  await queue().write('silent', orders(1));
  await reading.upTo(1);
  relay.freeze();
  await queue().write('silent', orders(2));
  t.deepEqual(await reading.upTo(2), [1, 2]);
});

testAsEverySource(queue);
testSavedPosition(queue);
