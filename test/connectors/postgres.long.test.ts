/** An outbox in a real PostgreSQL. */
import { chownSync, copyFileSync, statSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import pg from 'pg';
import { freePort } from '../../bench/harness/servers.js';
import { insert, QUEUES } from '../../bench/sources/queues.js';
import { startPgBouncer } from '../../bench/sources/servers.js';
import { until } from '../../bench/torture/harness/cluster.js';
import { Authority } from '../node/process/tls/certificates.js';
import {
  numbers,
  orders,
  Reading,
  shareQueue,
  testAsEverySource,
  testSavedPosition,
  testWithServers,
} from './reading.js';
import { Relay } from './relay.js';

const queue = shareQueue(QUEUES.postgres);
const sql = (text: string): Promise<unknown> => queue().pool.query(text);
const sourceAt = (url: string, table: string, name = table) => ({ name, url, table, channel: 'to:0' });

testWithServers(
  'a transaction that commits late is not skipped, holds up no other, and may outlast the node',
  async (t) => {
    const reading = await Reading.start(t, await queue().create('late'));
    const commitFirst = await queue().hold('late', orders(1));
    const rollBack = await queue().hold('late', orders(2), 'rollback');
    const commitThird = await queue().hold('late', orders(3));
    await queue().write('late', orders(4));
    t.deepEqual(await reading.upTo(4), [4]);
    await rollBack();
    // several sweeps pass, none of which may give up the open ids
    await pause(500);
    await commitThird();
    await reading.upTo(3);
    await reading.whileStopped(commitFirst);
    await queue().write('late', orders(5));
    t.deepEqual(await reading.upTo(5), [4, 3, 1, 5]);
    t.like(await reading.statusWhen(({ lag }) => lag === 0), { losses: 0, error: null });
  },
);

testWithServers(
  'an id is waited for while its transaction has written nothing yet, and while it is prepared',
  async (t) => {
    const reading = await Reading.start(t, await queue().create('early'));
    await queue().write('early', orders(1));
    const client = await queue().pool.connect();
    t.teardown(() => client.release());
    await client.query("begin; select nextval('early_id_seq')");
    await queue().write('early', orders(3));
    await reading.upTo(3);
    await pause(400);
    await client.query(`insert into early values (2, '{"to": 0, "n": 2}'); prepare transaction 'later'`);
    await pause(400);
    await client.query("commit prepared 'later'");
    t.deepEqual(await reading.upTo(2), [1, 3, 2]);
  },
);

testWithServers('more open ids than the position can hold only delay the rows after them', async (t) => {
  const reading = await Reading.start(t, await queue().create('many'));
  const client = await queue().pool.connect();
  t.teardown(() => client.release());
  await client.query('begin');
  for (let n = 0; n < 800; n++) await insert(n % 2 === 0 ? client : queue().pool, 'many', orders(n));
  await reading.statusWhen(({ lag }) => lag! > 0 && reading.received.length === 300);
  await client.query('commit');
  t.is(new Set(await reading.upTo(799)).size, 800);
  t.is(reading.received.length, 800);
});

testWithServers('nothing is skipped for a field that is no column, until the data of some row has it', async (t) => {
  await sql(
    `create table typo (id bigserial, "user" int, data jsonb); insert into typo values (default, 0, '{"n": 1}')`,
  );
  const reading = await Reading.start(t, { name: 'typo', url: queue().url, table: 'typo', channel: 'to:{usr}' });
  const { error, skipped } = await reading.statusWhen(({ state }) => state === 'retrying');
  t.regex(error!, /needs \{usr\}.*did you mean user\?/);
  t.is(skipped, 0);
  await sql('alter table typo rename "user" to usr');
  t.deepEqual(await reading.upTo(1), [1]);

  // more rows without the field than one read returns
  const other = await Reading.start(t, await queue().create('lacking'));
  await sql(`insert into lacking (data) select '{}' from generate_series(1, 600)`);
  await other.statusWhen(({ state }) => state === 'retrying');
  await queue().write('lacking', orders(2));
  t.deepEqual(await other.upTo(2), [2]);
});

testWithServers('columns name the channel, and rows that cannot be messages are counted', async (t) => {
  await sql(
    'create schema post; create table post."Mail" (id int generated always as identity, "user" int, data text)',
  );
  const reading = await Reading.start(t, {
    name: 'mail',
    url: queue().url,
    table: 'post."Mail"',
    channel: 'to:{user}',
  });
  await sql(
    `insert into post."Mail" ("user", data) values (null, '1'), (0, 'no JSON'), (0, repeat('1', 5000000)), (0, '{"n": 1}')`,
  );
  t.deepEqual(await reading.upTo(1), [1]);
  t.like(await reading.statusWhen(({ skipped }) => skipped === 3), { state: 'running' });
  t.like(await reading.deadLetters('mail', 3), [
    { reason: 'it has no field user', fields: { user: null }, text: '1', truncated: false },
    { reason: 'its data is not JSON', fields: { user: '0' }, text: 'no JSON', truncated: false },
    { truncated: true },
  ]);
});

testWithServers(
  'rows that were deleted before they were read are reported, and a table whose ids were reset is read again',
  async (t) => {
    const reading = await Reading.start(t, await queue().create('cleaned'));
    await queue().write('cleaned', orders(1));
    await reading.upTo(1);
    await reading.whileStopped(async () => {
      await queue().write('cleaned', orders(2, 3, 4));
      await sql('delete from cleaned where id < 4');
    });
    t.regex((await reading.statusWhen(({ losses }) => losses === 1)).error!, /ids 2 to 3 are missing/);
    await reading.whileStopped(async () => {
      await sql('truncate cleaned restart identity');
      await queue().write('cleaned', orders(5, 6, 7, 8, 9));
    });
    t.deepEqual(await reading.upTo(9), [1, 4, 5, 6, 7, 8, 9]);
    // as after pg_dump and pg_restore: another file for the sequence, but the same rows
    await sql('alter sequence cleaned_id_seq restart 6');
    // long enough for the source to look at the sequence while it is unused
    await sql('select pg_sleep(1.2)');
    await queue().write('cleaned', orders(10));
    t.deepEqual((await reading.upTo(10)).slice(-3), [8, 9, 10]);
    t.like(await reading.statusWhen(({ lag }) => lag === 0), { losses: 2 });
    t.is(reading.received.length, 8);
  },
);

testWithServers('a table that cannot be read safely is refused with the remedy, until it is repaired', async (t) => {
  const reading = await Reading.start(t, { name: 'odd', url: queue().url, table: 'odd', channel: 'to:0' });
  await reading.statusWhen(({ error }) => /"odd" does not exist/.test(error ?? ''));
  await sql('create table odd (id uuid, data jsonb)');
  await reading.statusWhen(({ error }) => /needs the columns id \(bigserial/.test(error ?? ''));
  await sql('drop table odd; create table odd (id bigserial, data jsonb); alter sequence odd_id_seq cache 20');
  const { error } = await reading.statusWhen(({ error }) => /run: ALTER/.test(error ?? ''));
  await sql(error!.split('run: ')[1]!);
  await queue().write('odd', orders(1));
  t.deepEqual(await reading.upTo(1), [1]);
});

testWithServers(
  'row-level security stops the source before it gives up a row, unless a policy shows all',
  async (t) => {
    await queue().create('secured');
    await sql("create role tenant login password 'x'; grant select on secured, secured_id_seq to tenant");
    const reading = await Reading.start(t, sourceAt(queue().url.replace(/\/\/.*@/, '//tenant:x@'), 'secured'));
    await queue().write('secured', orders(1));
    await reading.upTo(1);
    await sql('alter table secured enable row level security; create policy odd on secured using (id % 2 = 1)');
    await queue().write('secured', orders(2, 3));
    await reading.error(/row-level security hides rows/);
    await sql('create policy everything on secured for select to tenant using (true)');
    t.deepEqual(await reading.upTo(3), [1, 2, 3]);
    await sql('create policy few on secured as restrictive using (id < 3)');
    await reading.error(/row-level security hides rows/);
  },
);

for (const way of ['directly', 'through PgBouncer']) {
  testWithServers(`a lock is named, and costs one connection, ${way}`, async (t) => {
    const table = `locked${way.length}`;
    await queue().create(table);
    const pooler = way === 'directly' ? undefined : await startPgBouncer(queue().server);
    t.teardown(() => pooler?.close());
    const url = pooler === undefined ? queue().url : `postgres://app@127.0.0.1:${pooler.port}/postgres`;
    const reading = await Reading.start(t, sourceAt(url, table));
    // once the position is saved, both connections are open
    const saved = `select from halod_public.positions where source = '${table}'`;
    await until('the position', 40_000, () =>
      queue()
        .pool.query(saved)
        .then(
          ({ rowCount }) => rowCount === 1,
          () => false,
        ),
    );
    const migration = await queue().pool.connect();
    t.teardown(() => migration.release());
    await migration.query(`begin; alter table ${table} add note text`);
    const { pid } = (await migration.query('select pg_backend_pid() as pid')).rows[0];
    await reading.error(new RegExp(`is locked by the session with pid ${pid}`));
    const waiting = `select from pg_locks where relation = '${table}'::regclass and not granted`;
    t.is(
      await until('the next attempt', 40_000, async () => (await queue().pool.query(waiting)).rowCount || undefined),
      1,
    );
    await migration.query('commit');
    // the app shares the pooler's only connection
    const app = new pg.Client(url);
    await app.connect();
    t.deepEqual((await app.query('show lock_timeout').finally(() => app.end())).rows, [{ lock_timeout: '0' }]);
    await queue().write(table, orders(1));
    t.deepEqual(await reading.upTo(1), [1]);
  });
}

testWithServers('a page that never arrives whole is asked for in smaller parts', async (t) => {
  await queue().create('large');
  await queue().write(
    'large',
    numbers(0, 60).map((n) => ({ to: 0, n, text: 'x'.repeat(50_000) })),
  );
  let passed = 0;
  const relay = await Relay.start(t, queue().server.port, ({ length }) => {
    passed += length;
    if (passed < 1_000_000) return;
    passed = 0;
    relay.cut();
  });
  const reading = await Reading.start(t, sourceAt(relay.inPlaceOf(queue().url), 'large'), {
    flags: ['--history-bytes', '8MiB'],
  });
  t.deepEqual(await reading.upTo(59), numbers(0, 60));
});

testWithServers('a row that the server cannot send as UTF-8 costs only itself', async (t) => {
  await sql("create database ascii encoding 'SQL_ASCII' template template0");
  const url = queue().url.replace(/postgres$/, 'ascii');
  const app = new pg.Client(url);
  await app.connect();
  await app
    .query(`create table odd (id bigserial primary key, data text);
    insert into odd (data) values ('{"n":1}'), (convert_from('\\x22fc22', 'SQL_ASCII')), ('{"n":2}'),
      ('"' || repeat('ü', 100000) || '"'), ('{"n":3}')`)
    .finally(() => app.end());
  const reading = await Reading.start(t, sourceAt(url, 'odd'));
  t.deepEqual(await reading.upTo(3), [1, 2, 3]);
  await reading.statusWhen(({ skipped }) => skipped === 2);
  t.regex(reading.log, /skipped the entry odd:2-.*invalid byte sequence/);
  t.like(await reading.deadLetters('odd', 2), [{ text: '', truncated: true }]);
});

testWithServers('the sequence need not be owned, and the spaces of jsonb do not count as size', async (t) => {
  await sql("create sequence free; create table loose (id bigint primary key default nextval('free'), data jsonb)");
  const order = { n: 1, text: 'a, "b": c', list: Array(30_000).fill(1) };
  await insert(queue().pool, 'loose', [order]);
  const reading = await Reading.start(t, sourceAt(queue().url, 'loose'));
  await reading.upTo(1);
  t.deepEqual(reading.received as unknown[], [order]);
});

testWithServers('a URL may have a schema, a Unix socket, several hosts, and TLS that is only preferred', async (t) => {
  await queue().create('placed');
  await sql('create schema "Shop"; create table "Shop".placed (id bigserial, data jsonb)');
  await insert(queue().pool, 'placed', orders(0));
  await insert(queue().pool, '"Shop".placed', orders(1));
  const { port, directory } = queue().server;
  for (const [i, url] of [
    queue().url.replace(/@.*/, `@/postgres?host=${directory}&port=${port}&schema=Shop`),
    `${queue().url.replace('@', `@127.0.0.1:${await freePort()},`)}?sslmode=prefer&currentSchema=Shop`,
  ].entries())
    t.deepEqual(await (await Reading.start(t, sourceAt(url, 'placed', `placed${i}`))).upTo(1), [1]);
});

testWithServers('a certificate of a private authority is refused with the remedy, and accepted with it', async (t) => {
  const authority = await Authority.make(t);
  const { tlsCert, tlsKey } = await authority.issue('postgres');
  const { directory } = queue().server;
  const { uid, gid } = statSync(directory);
  for (const [from, to] of [
    [tlsCert, 'crt'],
    [tlsKey, 'key'],
  ] as const) {
    copyFileSync(from, `${directory}/data/server.${to}`);
    chownSync(`${directory}/data/server.${to}`, uid, gid);
  }
  await sql('alter system set ssl = on');
  await sql('select pg_reload_conf()');
  await queue().create('private');
  await queue().write('private', orders(1));
  let count = 0;
  const read = (query: string) => Reading.start(t, sourceAt(`${queue().url}?${query}`, 'private', `private${count++}`));
  await (await read('sslmode=require')).error(/certificate.*add sslrootcert=FILE/);
  for (const query of [`sslmode=verify-full&sslrootcert=${authority.file}`, 'sslmode=no-verify'])
    t.deepEqual(await (await read(query)).upTo(1), [1]);
});

testAsEverySource(queue);
testSavedPosition(queue);
