/** A PostgreSQL table as a source. The CPU time includes PostgreSQL's. */
import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import pg from 'pg';
import { newChannels, stamped } from '../../harness/load.js';
import { pidsOf } from '../../harness/servers.js';
import { versionOf } from '../../peers/system.js';
import { PASSWORD, POSTGRES, postgresProgram, startPostgres } from '../../sources/servers.js';
import { until } from '../../torture/harness/cluster.js';
import type { Contender, FeatureRow, MeasuredWork, Trial } from '../row.js';
import { socketAt, socketIoApp } from '../socket-io.js';
import { nodes, publishInApp, readerAt } from '../systems.js';
import { appOf } from '../tasks.js';

async function startDatabase() {
  const program = existsSync(POSTGRES) ? postgresProgram('postgres') : POSTGRES;
  const versions = versionOf('postgresql', [program, '--version'], /\) ([\d.]+)/, 'apt-get install postgresql');
  const server = await startPostgres();
  const url = `postgres://app:${encodeURIComponent(PASSWORD)}@127.0.0.1:${server.port}/postgres`;
  const pool = new pg.Pool({ connectionString: url, max: 1, idleTimeoutMillis: 0 });
  // the server accepts connections a moment before it accepts logins
  await until('PostgreSQL answers', 10_000, () => pool.query('select 1').catch(() => undefined));
  await pool.query('create table outbox (id bigserial primary key, room text, data jsonb)');
  const insert = (rooms: string[], count: number) =>
    pool.query('insert into outbox (room, data) select ($1::text[])[1 + i % $2], $3 from generate_series(1, $4) as i', [
      rooms,
      rooms.length,
      stamped(),
      count,
    ]);
  return { url, pool, insert, versions, pids: () => pidsOf(server.process) };
}

async function withSource() {
  const database = await startDatabase();
  const cluster = await nodes(0, {
    sources: [{ name: 'outbox', url: database.url, table: 'outbox', channel: '{room}' }],
  });
  return { ...database, urls: cluster.urls, pids: () => [...database.pids(), ...cluster.pids()] };
}

const startRelay = appOf(async (server, url: string) => {
  const [{ emit }, listener] = [socketIoApp(server, {}), new pg.Client(url)];
  await listener.connect();
  listener.on('notification', ({ payload }) => {
    const { room, data } = JSON.parse(payload!);
    emit(room, data);
  });
  await listener.query('listen outbox');
});

/** Three Socket.IO servers, each of which listens to a trigger. They lose what is sent while they are disconnected. */
async function withRelays() {
  const database = await startDatabase();
  await database.pool.query(`
    create function announce() returns trigger language plpgsql
      as $$ begin perform pg_notify('outbox', row_to_json(new)::text); return null; end $$;
    create trigger announce after insert on outbox for each row execute function announce()`);
  const apps = await Promise.all([startRelay(database.url), startRelay(database.url), startRelay(database.url)]);
  return { ...database, apps, pids: () => [...database.pids(), ...apps.map(({ pid }) => pid)] };
}

/** `insert` resolves with the delays, once a page has all the rows. */
type Inserts = (trial: Trial, insert: (count: number) => Promise<number[]>) => Promise<MeasuredWork>;

function toSource(prepare: Inserts): Contender {
  return async (trial) => {
    const [{ urls, insert }, rooms] = [await trial.use(withSource), newChannels()];
    await readerAt(trial, urls[1]!, rooms);
    return prepare(trial, (count) => trial.inbox.until(count, insert(rooms, count)));
  };
}

function forBoth(prepare: Inserts) {
  const relayed: Contender = async (trial) => {
    const [{ apps, insert }, rooms] = [await trial.use(withRelays), newChannels()];
    await socketAt(trial, apps[1].url, rooms);
    return prepare(trial, (count) => trial.inbox.until(count, insert(rooms, count)));
  };
  return { unit: 'a row', halod: toSource(prepare), peer: ['NOTIFY + Socket.IO', relayed] } as const;
}

const IDLE_SECOND: MeasuredWork = { units: 1, step: () => pause(1_000, []) };

export const ROWS: readonly FeatureRow[] = [
  {
    name: 'postgres-idle',
    unit: 'a second',
    input: 'earlier rows',
    sizes: [100, 10_000],
    halod: toSource(({ size }, insert) => insert(size).then(() => IDLE_SECOND)),
    peer: [
      'halod without a source (floor)',
      async (trial) => {
        await publishInApp((await trial.use(nodes)).apps[0], newChannels(), trial.size, 100);
        return IDLE_SECOND;
      },
    ],
  },
  {
    name: 'postgres-rows',
    input: 'in a transaction',
    sizes: [100, 10_000],
    ...forBoth(async ({ size }, insert) => ({ units: size, step: () => insert(size) })),
  },
  {
    name: 'postgres-paced',
    input: 'a second',
    sizes: [5, 50],
    ...forBoth(async ({ size }, insert) => ({
      units: 1,
      step: async () => (await Promise.all([insert(1), pause(1_000 / size)]))[0],
    })),
  },
];
