/** An outbox in a real PostgreSQL, whose nodes keep nothing on disk: its saved position, its clean-up, and its arrays. */
import { execFileSync } from 'node:child_process';
import { cpSync } from 'node:fs';
import type { ExecutionContext } from 'ava';
import { QUEUES } from '../../bench/sources/queues.js';
import { ARE_INSTALLED, HOW_TO_INSTALL, postgresProgram, startPgBouncer } from '../../bench/sources/servers.js';
import { until as eventually } from '../../bench/torture/harness/cluster.js';
import type * as current from '../../lib/index.js';
import type { SourceOptions } from '../../lib/index.js';
import { isInCheckout, LAST_RELEASE, loadRelease } from '../compat/releases.js';
import { testsThatNeed } from '../needs.js';
import { startCluster, startNode, until, untilSettled } from '../node/running.js';
import { collect, onDisk, statusWhen, warningsOf } from '../node/services/sources/list.js';
import { Embedded } from './embedded.js';
import { numbers, orders, shareQueue, testWithServers } from './reading.js';

const PATIENCE_MS = 40_000;
const queue = shareQueue(QUEUES.postgres);
const sql = async (text: string) => (await queue().pool.query(text)).rows;
const write = (table: string, ...all: number[]) => queue().write(table, orders(...all));
const create = async (table: string, options: object = {}) =>
  ({ ...(await queue().create(table)), ...options }) as SourceOptions;
const idsIn = async (table: string) => (await sql(`select id::int from ${table} order by id`)).map(({ id }) => id);

function untilIds(table: string, ids: readonly number[]): Promise<unknown> {
  let found: number[] = [];
  const isReached = async (): Promise<boolean> => {
    found = await idsIn(table);
    return String(found) === String(ids);
  };
  return eventually(`the ids of ${table}`, PATIENCE_MS, isReached, () => String(found));
}

/** Runs the SQL that the source's status recommends. */
async function followAdvice(reader: Embedded, pattern: RegExp): Promise<void> {
  await sql((await reader.error(pattern)).split('run: ')[1]!);
}

async function withRole(table: string, source: SourceOptions): Promise<SourceOptions> {
  await sql(`create role ${table} login password 'x'; grant select on ${table}, ${table}_id_seq to ${table}`);
  return { ...source, url: queue().url.replace(/\/\/.*@/, `//${table}:x@`) } as SourceOptions;
}

/** Creates the table `outbox` in a new schema, and a role with the schema's name that may only read that table. */
async function createInSchema(name: string): Promise<{ source: SourceOptions; asRole: SourceOptions }> {
  await sql(`create schema ${name}; grant usage on schema ${name} to public; create role ${name} login password 'x'`);
  const source = await create(`${name}.outbox`, { name });
  await sql(`grant select on ${name}.outbox, ${name}.outbox_id_seq to ${name}`);
  return { source, asRole: { ...source, url: queue().url.replace(/\/\/.*@/, `//${name}:x@`) } as SourceOptions };
}

/** Starts a node, and closes it once it has the order `n`. Resolves with all orders that it has published. */
async function readUpTo(t: ExecutionContext, n: number, ...args: [SourceOptions, object?]): Promise<number[]> {
  const reader = await Embedded.start(t, ...args);
  await reader.upTo(n);
  await reader.node.close();
  return reader.upTo(n);
}

testWithServers('a transaction that is open during a restart is published once it commits', async (t) => {
  const source = await create('open');
  const commit = await queue().hold('open', orders(1));
  await write('open', 2);
  t.deepEqual(await readUpTo(t, 2, source), [2]);
  await commit();
  t.deepEqual(await readUpTo(t, 1, source), [1]);
});

testWithServers('restarts in the middle of a backlog publish each row once', async (t) => {
  const source = await create('backlog');
  await write('backlog', ...numbers(0, 60_000));
  const published: number[] = [];
  while (published.length < 60_000 && !published.includes(59_999)) {
    const node = await startNode(t, { sources: [source] });
    const publish = node.core.publish.bind(node.core);
    const before = published.length;
    node.core.publish = (request, now) => {
      published.push(JSON.parse(request.data as string).n);
      publish(request, now);
    };
    await until(() => published.length > before + 5_000 || published.at(-1) === 59_999);
    await node.close();
  }
  t.is(published.length, 60_000);
  t.true(published.every((n, i) => n === i));
});

testWithServers('three nodes that all stop leave new rows to their successor', async (t) => {
  const source = await create('three');
  const nodes = await startCluster(t, 3, { slots: 64, sources: [source] });
  nodes.map(warningsOf);
  const received = collect(nodes[0]!, 'to:0');
  await write('three', 1, 2);
  await until(() => received.length === 2);
  const closed = Promise.all(nodes.map((node) => node.close()));
  await until(() => nodes.every(({ core }) => core.cluster().nodes.every(({ state }) => state !== 'alive')));
  await write('three', 3);
  await closed;
  t.deepEqual(await readUpTo(t, 3, source), [3]);
});

testWithServers('the position is saved through PgBouncer, and again if its table is dropped', async (t) => {
  const pooler = await startPgBouncer(queue().server);
  t.teardown(() => pooler.close());
  await sql('create schema "My shop"');
  const url = `postgres://app@127.0.0.1:${pooler.port}/postgres`;
  const source = await create('"My shop".pooled', { name: 'pooled', url });
  const reader = await Embedded.start(t, source);
  await write('"My shop".pooled', 1);
  const isSaved = () =>
    sql(`select from "halod_My shop".positions where position->>'last' = '1'`).then(
      (rows) => rows.length === 1,
      () => false,
    );
  await eventually('the position', PATIENCE_MS, isSaved);
  await sql('drop table "halod_My shop".positions');
  await eventually('the position', PATIENCE_MS, isSaved);
  await reader.node.close();
  await write('"My shop".pooled', 2);
  t.deepEqual(await readUpTo(t, 2, source), [2]);
});

testWithServers('a source with a read-only role waits, and logs the SQL for each missing grant', async (t) => {
  await sql("create schema strict; grant usage on schema strict to public; create role strict login password 'x'");
  const url = queue().url.replace(/\/\/.*@/, '//strict:x@');
  const source = await create('strict.outbox', { name: 'strict', url, deleteAfter: '1s' });
  await sql('grant select on strict.outbox, strict.outbox_id_seq to strict');
  await write('strict.outbox', 1);
  const reader = await Embedded.start(t, source);
  await statusWhen(reader.node, ({ state }) => state === 'waiting');
  t.deepEqual((await reader.node.history('to:0')).messages, []);
  await followAdvice(reader, /may not save the position, so the source waits.*; run: CREATE SCHEMA/);
  t.deepEqual(await reader.upTo(1), [1]);
  await followAdvice(reader, /run: GRANT DELETE/);
  await untilIds('strict.outbox', []);
  await sql('revoke update on halod_strict.positions from strict');
  await followAdvice(reader, /run: .*GRANT SELECT, INSERT, UPDATE/);
  await statusWhen(reader.node, ({ error }) => error === null);
  t.is(reader.warnings.length, 3);
});

for (const [schema, obstacle, hide] of [
  ['ungranted', 'a missing grant', ''],
  [
    'hidden',
    'row-level security',
    `grant usage on schema halod_hidden to hidden; grant all on halod_hidden.positions to hidden;
    alter table halod_hidden.positions enable row level security`,
  ],
] as const) {
  testWithServers(`a source waits for a position that ${obstacle} hides, and then continues there`, async (t) => {
    const { source, asRole } = await createInSchema(schema);
    await write(`${schema}.outbox`, 1, 2);
    await readUpTo(t, 2, source);
    await write(`${schema}.outbox`, 3);
    await sql(hide);
    const reader = await Embedded.start(t, asRole);
    await followAdvice(reader, /the source waits.*; run: /);
    t.deepEqual(await reader.upTo(3), [3]);
  });
}

testWithServers('a tool that manages the schema of the outbox finds no table to drop', async (t) => {
  const { source } = await createInSchema('managed');
  await write('managed.outbox', 1);
  await readUpTo(t, 1, source);
  t.deepEqual(await sql(`select tablename from pg_tables where schemaname = 'managed'`), [{ tablename: 'outbox' }]);
});

testWithServers('a position that outlives the schema of its outbox skips no row of the new one', async (t) => {
  const { source } = await createInSchema('reset');
  await write('reset.outbox', 1, 2);
  await readUpTo(t, 2, source);
  await sql('drop schema reset cascade; create schema reset');
  await create('reset.outbox');
  await write('reset.outbox', 3, 4, 5);
  t.deepEqual(await readUpTo(t, 5, source), [3, 4, 5]);
});

testWithServers('default grants on tables do not open the position to other roles', async (t) => {
  const { source } = await createInSchema('visitor');
  await sql('alter default privileges grant all on tables to visitor');
  await write('visitor.outbox', 1);
  await readUpTo(t, 1, source);
  await t.throwsAsync(sql('set local role visitor; delete from halod_visitor.positions'), { code: '42501' });
});

testWithServers('a role that may not create schemas saves its position in one that it was given', async (t) => {
  const { asRole } = await createInSchema('given');
  await sql('create schema halod_given authorization given');
  await write('given.outbox', 1);
  await readUpTo(t, 1, asRole);
  await write('given.outbox', 2);
  t.deepEqual(await readUpTo(t, 2, asRole), [2]);
});

testWithServers('a read-only role is enough with a data directory, or with start: now', async (t) => {
  const source = await withRole('visited', await create('visited'));
  await write('visited', 1);
  t.deepEqual(await readUpTo(t, 1, source, onDisk(t, {})), [1]);
  const reader = await Embedded.start(t, { ...source, start: 'now' } as SourceOptions);
  await write('visited', 2);
  t.deepEqual(await reader.upTo(2), [2]);
});

testWithServers('a quiet table is asked for its newest id, and its next row arrives', async (t) => {
  const reader = await Embedded.start(t, await create('quiet'));
  const isProbing = async () =>
    (await sql("select from pg_stat_activity where query like '%;select max(id) from public.quiet'")).length > 0;
  await eventually('the cheap query', PATIENCE_MS, isProbing);
  await write('quiet', 1);
  t.deepEqual(await reader.upTo(1), [1]);
});

testWithServers('a table that is truncated or created again during a restart is read from its beginning', async (t) => {
  const source = await create('renewed', { start: 'now' });
  const first = await Embedded.start(t, source);
  await write('renewed', 1, 2, 3);
  await first.upTo(3);
  await first.node.close();
  await sql('truncate renewed restart identity');
  await write('renewed', 1, 2, 3, 4);
  t.deepEqual(await readUpTo(t, 4, source), [1, 2, 3, 4]);
  await sql('drop table renewed');
  await create('renewed');
  await write('renewed', 5, 6);
  t.deepEqual(await readUpTo(t, 6, source), [5, 6]);
  await sql('truncate renewed');
  await write('renewed', 7);
  t.deepEqual(await readUpTo(t, 7, source), [7]);
});

for (const [what, tables] of [
  ['the outbox', 'outbox'],
  ['the outbox and the position', '*'],
]) {
  testWithServers(`after a restore of ${what}, only the new rows are published`, async (t) => {
    const schema = `restored${tables!.length}`;
    await sql(`create schema ${schema}`);
    const table = `${schema}.outbox`;
    const source = await create(table, { name: 'restored' });
    await write(table, 1, 2);
    await readUpTo(t, 2, source);
    const dump = execFileSync(postgresProgram('pg_dump'), ['--clean', `--table=${schema}.${tables}`, queue().url]);
    await write(table, 3, 4);
    await readUpTo(t, 4, source);
    execFileSync(postgresProgram('psql'), [queue().url], { input: dump });
    await write(table, 5, 6, 7);
    t.deepEqual(await readUpTo(t, 7, source), [5, 6, 7]);
  });
}

testWithServers('a cluster that is restored publishes again what it has lost, and reports deleted rows', async (t) => {
  const source = await create('behind', { deleteAfter: '1s' });
  const [original, backup] = [onDisk(t, {}), onDisk(t, {})];
  await write('behind', 1);
  await readUpTo(t, 1, source, original);
  cpSync(original.data as string, backup.data as string, { recursive: true });
  const reader = await Embedded.start(t, source, original);
  await write('behind', 2);
  await untilIds('behind', []);
  await reader.node.close();
  await write('behind', 3);
  const restored = await Embedded.start(t, source, backup);
  t.deepEqual(await restored.upTo(3), [1, 3]);
  await restored.error(/ids 2 to 2 are missing/);
});

testsThatNeed(ARE_INSTALLED && isInCheckout(LAST_RELEASE), `${HOW_TO_INSTALL}, in a full clone`)(
  'the position of the last release is saved after a roll, and start does not move it',
  async (t) => {
    const old = await loadRelease<typeof current>(LAST_RELEASE, 'index.js');
    const source = await create('rolled');
    const options = { port: 0, slots: 64, insecure: true };
    const first = await old.createNode({ ...options, sources: [source] });
    t.teardown(() => first.close({ drain: false }));
    const received = collect(first, 'to:0');
    await write('rolled', 1);
    await until(() => received.length === 1);
    const second = await Embedded.start(t, { ...source, start: 'now' } as SourceOptions, {
      ...options,
      seeds: [first.url],
    });
    await untilSettled([first, second.node]);
    await first.close();
    await statusWhen(second.node, ({ state, lag }) => state === 'running' && lag === 0);
    await second.node.close();
    await write('rolled', 2);
    t.deepEqual(await readUpTo(t, 2, source), [2]);
  },
);

testWithServers('each cluster and each source has a position of its own', async (t) => {
  const source = await create('shared');
  await write('shared', 1);
  t.deepEqual(await readUpTo(t, 1, source, { cluster: 'staging' }), [1]);
  await write('shared', 2);
  t.deepEqual(await readUpTo(t, 2, source, { cluster: 'production' }), [1, 2]);
  t.deepEqual(await readUpTo(t, 2, { ...source, name: 'other' }, { cluster: 'production' }), [1, 2]);
  t.deepEqual(await readUpTo(t, 2, source, { cluster: 'staging' }), [2]);
});

testWithServers('a second cluster of the same name continues, both get all new rows, and one warns', async (t) => {
  const source = await create('twins');
  await write('twins', 0);
  await readUpTo(t, 0, source);
  const twins = [await Embedded.start(t, source), await Embedded.start(t, source)];
  let last = 0;
  await eventually('the warning', PATIENCE_MS, async () => {
    await write('twins', ++last);
    await Promise.all(twins.map((twin) => twin.upTo(last)));
    return twins.some(({ warnings }) => /another cluster named default shares/.test(String(warnings)));
  });
  for (const twin of twins) t.deepEqual(await twin.upTo(last), numbers(1, last + 1));
});

testWithServers('start: now delivers the transactions that were open, and keeps what it has skipped', async (t) => {
  const source = await create('late', { start: 'now', deleteAfter: '1s' });
  const commitFirst = await queue().hold('late', orders(1));
  await write('late', 2);
  const commitThird = await queue().hold('late', orders(3));
  await write('late', 4);
  const reader = await Embedded.start(t, source);
  await commitFirst();
  await commitThird();
  await write('late', 5);
  t.deepEqual(await reader.upTo(5), [1, 3, 5]);
  await untilIds('late', [1, 2, 3, 4]);
});

testWithServers('rows are deleted in batches once they are due, and a rollback after that is no loss', async (t) => {
  const source = await create('tidy', { deleteAfter: '1h' });
  await sql(`create table batches (size int);
    create function count_batch() returns trigger language plpgsql as
      $$ begin insert into batches select count(*) from deleted; return null; end $$;
    create trigger batch after delete on tidy referencing old table as deleted execute function count_batch()`);
  await write('tidy', ...numbers(0, 2_500));
  await readUpTo(t, 2_499, source);
  await sql(`update halod_public.positions set read_times = json_build_array(json_build_array(
    (read_times->-1->>0)::bigint - 4e6, read_times->-1->>1)) where source = 'tidy'`);
  const reader = await Embedded.start(t, source);
  await write('tidy', 2_500);
  await untilIds('tidy', [2_501]);
  t.deepEqual(await sql('select max(size), sum(size)::int from batches'), [{ max: 1_000, sum: 2_500 }]);

  await sql(`delete from tidy; select nextval('tidy_id_seq')`);
  await write('tidy', 2_501);
  const isSwept = `select from halod_public.positions where source = 'tidy' and position->>'swept' = '2503'`;
  await eventually('the sweep', PATIENCE_MS, async () => (await sql(isSwept)).length === 1);
  t.like(await statusWhen(reader.node, () => true), { losses: 0, error: null });
});

testWithServers('deleteAfter spares what another cluster has not read, until that one is removed', async (t) => {
  const source = await create('spared');
  await write('spared', 1);
  const commit = await queue().hold('spared', orders(2));
  await write('spared', 3);
  await readUpTo(t, 3, source, { cluster: 'staging' });
  await commit();
  await write('spared', 4);
  const cleaner = await Embedded.start(t, { ...source, deleteAfter: '1s' } as SourceOptions);
  await cleaner.error(/waits for the source spared of the cluster staging/);
  await untilIds('spared', [2, 4]);
  t.deepEqual(await readUpTo(t, 4, source, { cluster: 'staging' }), [2, 4]);
  await untilIds('spared', []);
  await write('spared', 5);
  await followAdvice(cleaner, /if it is gone for good, run: DELETE/);
  await untilIds('spared', []);
});

for (const [table, reset] of [
  ['truncated', 'truncate truncated restart identity'],
  ['rewound', `delete from rewound; select setval('rewound_id_seq', 1, false)`],
] as const) {
  testWithServers(`deleteAfter spares new rows with ids that a stopped source had read, if ${table}`, async (t) => {
    const source = await create(table);
    await write(table, 1, 2, 3);
    await readUpTo(t, 3, source, { cluster: 'staging' });
    await sql(reset);
    await write(table, 4, 5);
    await sql(`create table ${table}_tried (); create function ${table}_try() returns trigger language plpgsql as
        $$ begin insert into ${table}_tried default values; return null; end $$;
      create trigger try after delete on ${table} execute function ${table}_try()`);
    await Embedded.start(t, { ...source, deleteAfter: '1s' } as SourceOptions);
    await eventually('a deletion', PATIENCE_MS, async () => (await sql(`table ${table}_tried`)).length > 0);
    t.deepEqual(await idsIn(table), [1, 2]);
    t.deepEqual(await readUpTo(t, 5, source, { cluster: 'staging' }), [4, 5]);
    await untilIds(table, []);
  });
}

testWithServers('deleteAfter waits for a source of the same cluster that has never connected', async (t) => {
  const source = await create('waiting', { deleteAfter: '1s' });
  const url = queue().url.replace(/\/\/.*@/, '//waiting:x@');
  const other = { name: 'other', url, table: 'waiting', channel: 'other' };
  await write('waiting', 1);
  const reader = await Embedded.start(t, source, { sources: [source, other] });
  const received = collect(reader.node, 'other');
  await reader.error(/waits for the source other, which has saved no position/);
  t.deepEqual(await idsIn('waiting'), [1]);
  await withRole('waiting', source);
  await sql('grant usage on schema halod_public to waiting; grant all on halod_public.positions to waiting');
  await untilIds('waiting', []);
  t.is(received.length, 1);
});

testWithServers('a policy that keeps due rows is named', async (t) => {
  const source = await withRole('kept', await create('kept', { deleteAfter: '1s' }));
  await readUpTo(t, 0, await create('kept_first').finally(() => write('kept_first', 0)));
  await sql(`grant usage on schema halod_public to kept; grant all on halod_public.positions, kept to kept;
    alter table kept enable row level security; create policy reads on kept for select using (true)`);
  await write('kept', 1);
  t.regex(await (await Embedded.start(t, source)).error(/row-level/), /add a policy FOR DELETE/);
});

for (const [type, value, names] of [
  ['text[]', `array['a,b', '"{c}"', 'NULL']`, ['a,b', '"{c}"', 'NULL']],
  ['bigint[]', 'array[1, 9007199254740993]', ['1', '9007199254740993']],
  ['jsonb', `'["a", 9007199254740993]'`, ['a', '9007199254740993']],
  ['text', `'["a"]'`, ['["a"]']],
] as const) {
  testWithServers(`a column of the type ${type} gives the channels ${names.join(' and ')}`, async (t) => {
    const table = `list_${type.replace('[]', 's')}`;
    await sql(`create table ${table} (id bigserial, users ${type}, data jsonb);
      insert into ${table} (users, data) values (${value}, '1')`);
    const node = await startNode(t, { sources: [{ name: 'list', url: queue().url, table, channel: 'to:{users}' }] });
    const received = names.map((name) => collect(node, `to:${name}`));
    await until(() => received.every(({ length }) => length > 0));
    t.deepEqual(received.flat(), Array(names.length).fill(1));
  });
}

testWithServers('a row for 5,000 users reaches each once, before the next row', async (t) => {
  await sql(`create table crowd (id bigserial, users uuid[], data jsonb);
    insert into crowd (users, data) select array_agg(gen_random_uuid()), to_jsonb(repeat('x', 300)) from generate_series(1, 5000);
    insert into crowd (users, data) values ('{}', '1'), ('{NULL}', '1');
    insert into crowd (users, data) select users[5000:], '2' from crowd where id = 1`);
  const [{ users }] = (await sql('select users from crowd where id = 1')) as [{ users: string[] }];
  const source = { name: 'crowd', url: queue().url, table: 'crowd', channel: '@{users}' };
  const [node] = await startCluster(t, 3, { slots: 64, sources: [source] });
  const received = collect(node!, `@${users.at(-1)}`);
  await until(() => received.includes(2));
  t.deepEqual(received, ['x'.repeat(300), 2]);
  const histories = await Promise.all(users.slice(0, -1).map((user) => node!.history(`@${user}`)));
  t.true(histories.every(({ messages }) => messages.length === 1));
  t.like((await node!.history('#failed:source:crowd')).messages, [{ data: { fields: { users: '[null]' } } }]);
});
