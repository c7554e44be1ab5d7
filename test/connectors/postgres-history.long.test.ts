/** An outbox in a real PostgreSQL that fails over, is restored, or is changed by hand. */
import { execFileSync } from 'node:child_process';
import { insert, type PostgresQueue, QUEUES } from '../../bench/sources/queues.js';
import { postgresProgram, startPgBouncer } from '../../bench/sources/servers.js';
import { until } from '../../bench/torture/harness/cluster.js';
import { NO_HISTORY, numbers, orders, Reading, shareQueue, testWithServers } from './reading.js';

const queue = shareQueue(QUEUES.postgres);
const sql = (text: string): Promise<unknown> => queue().pool.query(text);

/** A source whose role may only select from the table. */
async function createForPlainRole(table: string) {
  const source = await queue().create(table);
  await sql(`create role ${table} login password 'x'; grant select on ${table} to ${table}`);
  return { ...source, url: queue().url.replace(/\/\/.*@/, `//${table}:x@`) };
}

/** Each row is a transaction of its own. */
function writeSingly({ pool }: PostgresQueue, table: string, from: number, to: number): Promise<unknown> {
  return pool.query(`do $$ begin for n in ${from}..${to - 1} loop
    insert into ${table} (data) values (jsonb_build_object('to', 0, 'n', n)); commit; end loop; end $$`);
}

const writeAtOnce = ({ pool }: PostgresQueue, table: string, from: number, to: number): Promise<unknown> =>
  insert(pool, table, orders(...numbers(from, to)));

testWithServers('after a failover, the new rows arrive and the old ones do not', async (t) => {
  const pooler = await startPgBouncer(queue().server);
  t.teardown(() => pooler.close());
  const pooled = { ...(await queue().create('pooled')), url: `postgres://app@127.0.0.1:${pooler.port}/postgres` };
  // each table has 1,000 rows, loses those up to `lost`, and has those up to `end` when the source is back
  const tables = [
    { source: await queue().create('overtaken'), write: writeSingly, lost: 1_100, end: 1_220 },
    { source: pooled, write: writeAtOnce, lost: 3_000, end: 3_001 },
    { source: await createForPlainRole('plain'), write: writeAtOnce, lost: 3_000, end: 3_010 },
    { source: await createForPlainRole('emptied'), write: writeSingly, lost: 1_100, end: 1_110 },
  ];
  const readings = await Promise.all(tables.map(({ source }) => Reading.start(t, source, NO_HISTORY)));
  for (const { source, write } of tables) await write(queue(), source.name, 0, 1_000);
  await readings[3]!.upTo(999);
  await sql('delete from emptied');
  await queue().failOver('', async (promoted) => {
    for (const [i, { source, write, lost, end }] of tables.entries()) {
      await write(queue(), source.name, 1_000, lost);
      await readings[i]!.upTo(lost - 1);
      await write(promoted, source.name, lost, end);
    }
  });
  for (const [i, { source, end }] of tables.entries()) {
    t.deepEqual(await readings[i]!.upTo(end - 1), numbers(0, end), source.name);
    t.regex((await readings[i]!.statusWhen(({ losses }) => losses > 0)).error!, /gone back in its history/);
  }
});

testWithServers(
  'new rows with the same data as the old ones arrive after a failover, and after TRUNCATE',
  async (t) => {
    const reading = await Reading.start(t, await queue().create('alike'), NO_HISTORY);
    const write = ({ pool }: PostgresQueue, count: number, last: number) =>
      insert(pool, 'alike', orders(...Array(count - 1).fill(0), last));
    await write(queue(), 50, 1);
    await queue().failOver('', async (promoted) => {
      await write(queue(), 100, 0);
      await until('the rows that will be lost', 40_000, () => reading.received.length === 150);
      // only their transaction tells these rows apart, and the old server may have used further ids to save the position
      const { rows } = await queue().pool.query('select pg_current_xact_id() as id');
      const usesId = async () => (await promoted.pool.query('select pg_current_xact_id() as id')).rows[0].id;
      await until('a later transaction', 40_000, async () => BigInt(await usesId()) >= BigInt(rows[0].id));
      await write(promoted, 120, 2);
    });
    t.is((await reading.upTo(2)).length, 270);
    await sql('truncate alike restart identity');
    await write(queue(), 50, 1);
    await write(queue(), 1, 3);
    t.is((await reading.upTo(3)).length, 321);
  },
);

testWithServers('a table that is restored from a dump is read on from the end of the dump', async (t) => {
  const reading = await Reading.start(t, await queue().create('dumped'), NO_HISTORY);
  await writeSingly(queue(), 'dumped', 0, 500);
  const dump = execFileSync(postgresProgram('pg_dump'), ['--clean', '--table=dumped', queue().url]);
  await writeSingly(queue(), 'dumped', 500, 1_500);
  await reading.upTo(1_499);
  execFileSync(postgresProgram('psql'), [queue().url], { input: dump });
  await queue().write('dumped', orders(1_500));
  t.deepEqual(await reading.upTo(1_500), numbers(0, 1_501));
});

testWithServers(
  'the rows of a server that is made again arrive, although their ids and transactions are the same',
  async (t) => {
    const [first, second] = [await QUEUES.postgres(), await QUEUES.postgres()];
    t.teardown(() => Promise.all([first.close(), second.close()]).then(() => undefined));
    const reading = await Reading.start(t, await first.create('again'));
    await first.write('again', orders(1, 2, 3));
    await reading.upTo(3);
    await second.create('again');
    await second.write('again', orders(4, 5, 6));
    await first.server.replaceWith(second.server);
    t.deepEqual(await reading.upTo(6), [1, 2, 3, 4, 5, 6]);
  },
);

testWithServers(
  'rows that the app updates or deletes after they were read are no fork, also after a restart',
  async (t) => {
    const source = await createForPlainRole('handled');
    const reading = await Reading.start(t, source, NO_HISTORY);
    await writeSingly(queue(), 'handled', 0, 300);
    await reading.upTo(299);
    await sql(`update handled set data = '{"to": 0, "n": -1}'`);
    await queue().write('handled', orders(300));
    await reading.upTo(300);
    await sql('delete from handled where id > 7');
    // the source has looked at the table when it shows a caveat that depends on a later grant
    await sql('grant select on handled_id_seq to handled; create schema if not exists halod_public');
    await sql('grant all on schema halod_public to handled; grant all on all tables in schema halod_public to handled');
    await reading.statusWhen(({ state, error }) => state === 'running' && error === null);
    await sql('revoke select on handled_id_seq from handled');
    await queue().server.kill();
    await queue().server.start();
    await queue().connect();
    await queue().write('handled', orders(301));
    t.deepEqual(await reading.upTo(301), numbers(0, 302));
    t.like(await reading.statusWhen(({ lag }) => lag === 0), { losses: 0 });
  },
);

testWithServers('ids that begin again after setval are noticed without a right on the sequence', async (t) => {
  const reading = await Reading.start(t, await createForPlainRole('rewound'));
  const refill = async (...all: number[]): Promise<void> => {
    await sql("delete from rewound; select setval('rewound_id_seq', 1, false)");
    await queue().write('rewound', orders(...all));
  };
  await queue().write('rewound', orders(1, 2, 3));
  await reading.upTo(3);
  await reading.whileStopped(() => refill(4, 5));
  t.deepEqual(await reading.upTo(5), numbers(1, 6));
  // nothing tells these rows from updated ones
  await reading.whileStopped(() => refill(6, 7, 8));
  await reading.error(/if they were replaced rather than updated, the new ones up to the id 2 are missed/, 'running');
  t.deepEqual(await reading.upTo(8), [1, 2, 3, 4, 5, 8]);
});

for (const [role, create, caveat] of [
  ['owner', (table: string) => queue().create(table), /sequence public\.\w+ is behind the id 1000/],
  ['reader', createForPlainRole, /cannot check whether the sequence is behind.*GRANT SELECT ON SEQUENCE/],
] as const) {
  testWithServers(
    `a row with an id above the sequence hides no later ones from the ${role}, and is named`,
    async (t) => {
      const table = `ahead_${role}`;
      const reading = await Reading.start(t, await create(table));
      await sql(`insert into ${table} values (1000, '{"to": 0, "n": 0}')`);
      await queue().write(table, orders(1));
      await reading.error(caveat, 'running');
      // more rollbacks than there may be gaps
      await sql(`do $$ begin for n in 2..400 loop perform nextval('${table}_id_seq');
      insert into ${table} (data) values (jsonb_build_object('to', 0, 'n', n)); commit; end loop; end $$`);
      await reading.upTo(400);
      await queue().write(table, orders(401));
      t.deepEqual(
        (await reading.upTo(401)).toSorted((a, b) => a - b),
        numbers(0, 402),
      );
      t.like(await reading.statusWhen(({ lag }) => lag === 0), { losses: 0 });
    },
  );
}
