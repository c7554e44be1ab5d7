/** An outbox in a real PostgreSQL. */
import { setTimeout as pause } from 'node:timers/promises';
import { insert, QUEUES } from '../../bench/sources/queues.js';
import { orders, Reading, shareQueue, testAsEverySource, testWithServers } from './reading.js';

const queue = shareQueue(QUEUES.postgres);
const sql = (text: string): Promise<unknown> => queue().pool.query(text);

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
  await sql('create schema app; create table app."Mail" (id int generated always as identity, "user" int, data text)');
  const reading = await Reading.start(t, { name: 'mail', url: queue().url, table: 'app."Mail"', channel: 'to:{user}' });
  await sql(
    `insert into app."Mail" ("user", data) values (null, '1'), (0, 'no JSON'), (0, repeat('1', 5000000)), (0, '{"n": 1}')`,
  );
  t.deepEqual(await reading.upTo(1), [1]);
  t.like(await reading.statusWhen(({ skipped }) => skipped === 3), { state: 'running' });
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

testAsEverySource(queue);
