import { readFile } from 'node:fs/promises';
import pg from 'pg';

export const url = process.env['DATABASE_URL'] ?? '';
if (!url) throw new Error('set DATABASE_URL to an empty database, such as postgres://app@127.0.0.1/team');

export const db = new pg.Pool({ connectionString: url }).on('error', (error) => console.error(error.message));
await db.query(await readFile(new URL('../../../examples/team/schema.sql', import.meta.url), 'utf8'));

export async function transaction<T>(change: (tx: pg.PoolClient) => Promise<T>): Promise<T> {
  const tx = await db.connect();
  // a lost connection also fails the query, but would end the process without a listener
  tx.on('error', console.error);
  try {
    await tx.query('begin');
    const result = await change(tx);
    await tx.query('commit');
    return result;
  } catch (error) {
    await tx.query('rollback');
    throw error;
  } finally {
    tx.off('error', console.error).release();
  }
}

/** Call this after the change, whose lock on the row then puts the row's messages into the order of its commits. */
export async function announce(tx: pg.PoolClient, channels: string[], data: object): Promise<void> {
  await tx.query('insert into outbox (channels, data) values ($1, $2)', [channels, data]);
}

export async function isMember(user: string, project: string): Promise<boolean> {
  if (!/^\d{1,9}$/.test(project)) return false;
  const { rowCount } = await db.query('select from members where project = $1 and name = $2', [project, user]);
  return rowCount === 1;
}
