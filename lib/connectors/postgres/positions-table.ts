/**
 * The table `positions`, which has a row for each source that reads an outbox, in any cluster. It is in a schema of its own
 * ("The copy of the position" in docs/design/sources.md).
 */
import type { PostgresConnection } from './postgres-connection.js';
import type { SavedPosition } from './postgres-history.js';
import { type OutboxTable, seesAllRows } from './postgres-table.js';

export interface ReaderName {
  readonly cluster: string;
  readonly source: string;
}

/** By this time, in milliseconds of the server's clock, the rows up to the id were published. */
export type ReadTime = readonly [timeMs: number, id: string];

export interface StoredReader extends ReaderName {
  readonly position: SavedPosition;
  /** Oldest first. Null if the source deletes no rows. */
  readonly readTimes: readonly ReadTime[] | null;
  /** The transaction that wrote this row. */
  readonly xmin: string;
}

export interface StoredReaders {
  /** Empty if the table is missing or unreadable. */
  readonly readers: readonly StoredReader[];
  readonly nowMs: number;
  /**
   * `creatable`: the table is missing, and the role may create it. `unreadable`: the table may have positions, but a
   * missing grant or row-level security hides them.
   */
  readonly access: 'writable' | 'readable' | 'unreadable' | 'creatable' | 'missing';
}

/** Whether row-level security may hide rows of the table `t` from this role. */
const HIDES_ROWS = `(row_security_active(t) and not (${seesAllRows('t')}))`;
const COLUMNS =
  'outbox text, cluster text, source text, position json not null, read_times json, primary key (outbox, cluster, source)';

export class PositionsTable {
  readonly name: string;
  readonly #connection: PostgresConnection;
  readonly #outbox: OutboxTable;

  constructor(connection: PostgresConnection, outbox: OutboxTable) {
    this.name = `${outbox.ownSchema}.positions`;
    this.#connection = connection;
    this.#outbox = outbox;
  }

  /** Asks for the privileges first, because each refused query would be an error in the server's log. */
  async read(): Promise<StoredReaders> {
    const connection = this.#connection;
    const [facts] = await connection.query(`
      select floor(extract(epoch from now()) * 1000), case
        when s is null and has_database_privilege(current_database(), 'create') then 'creatable'
        when t is null and has_schema_privilege(s, 'create') and has_schema_privilege(s, 'usage') then 'creatable'
        when t is null then 'missing'
        when not has_schema_privilege(s, 'usage') or not has_table_privilege(t, 'select') or ${HIDES_ROWS} then 'unreadable'
        when has_table_privilege(t, 'insert') and has_table_privilege(t, 'update') then 'writable'
        else 'readable' end
      from ${this.#oids}`);
    const [nowMs, access] = facts!;
    const query = `
      select cluster, source, position, read_times, xmin from ${this.name}
      where outbox = ${connection.literal(this.#outbox.name)} order by cluster, source`;
    const readers = (access === 'writable' || access === 'readable' ? await connection.query(query) : []).map(
      ([cluster, source, position, readTimes, xmin]): StoredReader => ({
        cluster: cluster!,
        source: source!,
        position: JSON.parse(position!),
        readTimes: JSON.parse(readTimes ?? 'null'),
        xmin: xmin!,
      }),
    );
    return { readers, nowMs: Number(nowMs), access: access as StoredReaders['access'] };
  }

  async create(): Promise<void> {
    await this.#connection.query((await this.#facts()).toCreate.join('; '));
  }

  /** Returns the transaction that has written the row. */
  async write({ cluster, source, position, readTimes }: Omit<StoredReader, 'xmin'>): Promise<string> {
    const values = [this.#outbox.name, cluster, source, JSON.stringify(position), JSON.stringify(readTimes)];
    const [row] = await this.#connection.query(`
      insert into ${this.name} (outbox, cluster, source, position, read_times)
      values (${values.map((value) => this.#connection.literal(value))})
      on conflict (outbox, cluster, source) do update set position = excluded.position, read_times = excluded.read_times
      returning xmin`);
    return row![0]!;
  }

  /** The SQL with which an operator lets the role save its position. */
  async sqlToAllow(): Promise<string> {
    const { role, ownSchema } = this.#outbox;
    const { toCreate, needsPolicy } = await this.#facts();
    const statements = [
      ...toCreate,
      `GRANT USAGE ON SCHEMA ${ownSchema} TO ${role}`,
      `GRANT SELECT, INSERT, UPDATE ON ${this.name} TO ${role}`,
    ];
    if (needsPolicy) statements.push(`CREATE POLICY ${role} ON ${this.name} TO ${role} USING (true)`);
    return statements.join('; ');
  }

  /** The SQL with which an operator removes a source that no longer exists. */
  sqlToRemove({ cluster, source }: ReaderName): string {
    const key = [this.#outbox.name, cluster, source].map((value) => this.#connection.literal(value));
    return `DELETE FROM ${this.name} WHERE (outbox, cluster, source) = (${key.join(', ')})`;
  }

  /** Selects the schema as `s` and the table as `t`. `to_regclass` would fail for a role that may not use the schema. */
  get #oids(): string {
    return `(
      select s::oid, (select oid from pg_class where relnamespace = s and relname = 'positions') t
      from to_regnamespace(${this.#connection.literal(this.#outbox.ownSchema)}) s) oids`;
  }

  /** `toCreate` names only what is missing, because even `IF NOT EXISTS` needs the right to create. */
  async #facts(): Promise<{ toCreate: string[]; needsPolicy: boolean }> {
    const [facts] = await this.#connection.query(`select s is null, t is null, ${HIDES_ROWS} from ${this.#oids}`);
    const [lacksSchema, lacksTable, needsPolicy] = facts!.map((fact) => fact === 't');
    const toCreate = [
      ...(lacksSchema ? [`CREATE SCHEMA IF NOT EXISTS ${this.#outbox.ownSchema}`] : []),
      ...(lacksTable ? [`CREATE TABLE IF NOT EXISTS ${this.name} (${COLUMNS})`] : []),
    ];
    return { toCreate, needsPolicy: needsPolicy! };
  }
}

export function findReader(
  readers: readonly StoredReader[],
  { cluster, source }: ReaderName,
): StoredReader | undefined {
  return readers.find((reader) => reader.cluster === cluster && reader.source === source);
}
