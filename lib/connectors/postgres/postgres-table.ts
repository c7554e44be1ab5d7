/** The queries with which postgres.ts reads an outbox. */
import { PUBLIC_LIMITS } from '../../base/public-limits.js';
import { parseWithoutRounding, Unreadable } from '../../config/source-fields.js';
import { type EntryContent, SAMPLE_ENTRIES } from '../field-check.js';
import { fingerprintOf } from '../marks.js';
import type { IdGap, ReadIds } from './id-gaps.js';
import type { PostgresConnection, Row } from './postgres-connection.js';

export interface RowFingerprints {
  /** The digest of the data. */
  readonly digest: string;
  /** The fingerprint of the data and of the columns that name the channel. */
  readonly fingerprint: string;
  /** The transaction that wrote the row, or updated it last. */
  readonly xmin: string;
}

export interface OutboxRow extends RowFingerprints, Required<EntryContent> {
  readonly id: string;
}

/** The result of one read. All fields come from the same snapshot. */
export interface OutboxPage {
  /** The next unread rows, in the order of their ids. */
  readonly rows: readonly OutboxRow[];
  /** `<filenode of the sequence> <start time of the server>`. It changes when the server or the sequence is restarted or replaced. */
  readonly life: string;
  /** 0 if the table is empty. */
  readonly newestId: bigint;
  /** The row with the highest id that is not beyond the position. */
  readonly top: Pick<OutboxRow, 'id' | 'xmin'> | undefined;
}

export interface ServerIdentity {
  /** Changes when the server recovers from the crash of one of its processes, which does not count as a restart. */
  readonly statisticsSince: string;
  /** Identifies the table: the same in a standby or a copy of the files, but not in a restored dump. Null without the privilege. */
  readonly origin: string | null;
}

/** Which rows may be deleted. */
export interface ReadRows {
  /** The rows' ids are above `after`, at most `upTo`, and in none of the `gaps`. */
  readonly after: bigint;
  readonly upTo: bigint;
  readonly gaps: readonly IdGap[];
  /** The `life` of a page, in which the ids mean these rows. */
  readonly life: string;
  /** Transactions that saved a position. A row that was written after one of them has reused its id. */
  readonly writtenBefore: readonly string[];
}

interface TableFacts {
  /** With its schema, and quoted where SQL needs that. */
  readonly name: string;
  readonly own_schema: string;
  readonly role: string;
  readonly sequence: string | null;
  readonly columns: readonly string[];
  readonly array_columns: readonly string[];
  readonly json_columns: readonly string[];
  readonly is_jsonb: boolean;
  readonly is_in_order: boolean;
  readonly is_standby: boolean;
}

const columnsOf = (type: string): string =>
  `array(select attname::text from pg_attribute join pg_type t on t.oid = atttypid where attrelid = c.oid and attnum > 0 and ${type})`;

/** The sequence is the one in the default of `id`, which the column need not own, or else the one of its identity. */
const describe = (table: string): string => `
select to_json(facts) from (
  select format('%I.%I', nspname, relname) as name, columns, sequence, seqincrement = 1 and seqcache = 1 as is_in_order,
    quote_ident(('halod_' || nspname)::name) as own_schema, quote_ident(current_user) as role, pg_is_in_recovery() as is_standby,
    ${columnsOf("typcategory = 'A'")} as array_columns, ${columnsOf("typname in ('json', 'jsonb')")} as json_columns,
    exists (select from pg_attribute where attrelid = c.oid and attname = 'data' and atttypid = 'jsonb'::regtype) as is_jsonb
  from pg_class c
  join pg_namespace n on n.oid = relnamespace
  cross join lateral (
    select array(select attname::text from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped) as columns
  ) a
  cross join lateral (
    select case when 'id' = any(columns) then coalesce((
      select format('%s.%I', s.relnamespace::regnamespace, s.relname)
      from pg_attribute join pg_attrdef d on adrelid = attrelid and adnum = attnum
      join pg_depend on classid = 'pg_attrdef'::regclass and objid = d.oid and refclassid = 'pg_class'::regclass
      join pg_class s on s.oid = refobjid and s.relkind = 'S'
      where attrelid = c.oid and attname = 'id' and pg_get_expr(adbin, adrelid) ~ '^nextval\\([^()]*\\)$'
    ), pg_get_serial_sequence(c.oid::regclass::text, 'id')) end as sequence
  ) s
  left join pg_sequence on seqrelid = sequence::regclass
  where c.oid = ${table}::regclass
) facts`;

/** Whether a policy shows this role all rows, and no other policy restricts that. */
export const seesAllRows = (table: string): string => `
select coalesce(bool_or(polpermissive and is_open) and bool_and(polpermissive or is_open), false)
from (
  select polpermissive, coalesce(pg_get_expr(polqual, polrelid) = 'true', not polpermissive) as is_open from pg_policy
  where polrelid = ${table}::regclass and polcmd in ('r', '*')
    and exists (select from unnest(polroles) role where case when role = 0 then true else pg_has_role(role, 'usage') end)
) policies`;

const IN_THIS_DATABASE = 'database = (select oid from pg_database where datname = current_database())';
const ID_MAX = String(2n ** 63n - 1n);
/** The closing quote is optional, because the query may have cut the text within a string. */
const STRING_OR_SPACE = /("[^"\\]*(?:\\.[^"\\]*)*"?)| /g;
/** Stored positions have digests, so this must never change. */
const DIGEST = `hashtextextended(coalesce(left(data::text, 65537), 'null'), 0)`;
const NO_FIELDS = {};
const FACT_COLUMNS = 4;
const HASH_COLUMNS = 3;
/** An array may name thousands of channels, so a page of such rows is smaller. */
const ARRAY_ROWS_MAX = 64;
const LOCK_NOT_AVAILABLE = '55P03';
/** The class of errors that a value causes, such as bytes that are not valid in UTF-8. */
const DATA_EXCEPTION = '22';

export function isDataException(error: unknown): boolean {
  return String((error as NodeJS.ErrnoException).code).startsWith(DATA_EXCEPTION);
}

export class OutboxTable {
  readonly name: string;
  /** The schema for the positions in this table, and the source's role, quoted where SQL needs that. */
  readonly ownSchema: string;
  readonly role: string;
  readonly sequence: string;
  readonly columns: readonly string[];
  /** The `{field}` placeholders of the source's `channel` that are columns. */
  readonly fields: readonly string[];
  readonly pageSizeMax: number;
  readonly #connection: PostgresConnection;
  /** The fields that arrive as JSON, and may be arrays. */
  readonly #jsonFields: readonly string[];
  readonly #lifeSql: string;
  readonly #isJsonb: boolean;
  readonly #literals: { readonly table: string; readonly sequence: string };
  readonly #jsonSql: string;
  /** Longer data is cut. */
  readonly #lengthMax: number;
  readonly #placeholders: readonly string[];
  readonly #fieldsSql: readonly string[];
  readonly #hashesSql: string;

  /** @throws Error if the table cannot be read without missing rows */
  static async open(
    connection: PostgresConnection,
    table: string,
    fields: readonly string[],
    messageSize: number,
  ): Promise<OutboxTable> {
    const [row] = await queryTable(connection, table, describe(connection.literal(table)));
    const facts = JSON.parse(row![0]!) as TableFacts;
    const { name, sequence } = facts;
    if (facts.is_standby)
      throw new Error('the server is a standby, which does not show open transactions; use the primary');
    if (sequence === null || !facts.columns.includes('data'))
      throw new Error(`${name} needs the columns id (bigserial or an identity) and data (jsonb, json or text)`);
    if (!facts.is_in_order)
      throw new Error(`${sequence} hands out ids out of order; run: ALTER SEQUENCE ${sequence} INCREMENT 1 CACHE 1`);
    return new OutboxTable(connection, facts, fields, messageSize);
  }

  private constructor(
    connection: PostgresConnection,
    facts: TableFacts,
    fields: readonly string[],
    messageSize: number,
  ) {
    this.name = facts.name;
    this.ownSchema = facts.own_schema;
    this.role = facts.role;
    this.sequence = facts.sequence!;
    this.columns = facts.columns;
    this.fields = fields.filter((field) => facts.columns.includes(field));
    this.#connection = connection;
    this.#isJsonb = facts.is_jsonb;
    this.#literals = { table: connection.literal(this.name), sequence: connection.literal(this.sequence) };
    // the text of jsonb has a space after each comma and colon, so it may be half again as long as what the app wrote
    this.#lengthMax = 2 * messageSize;
    this.#jsonSql = `coalesce(left(data::text, ${this.#lengthMax}), 'null')`;
    this.#placeholders = fields;
    this.#lifeSql = `concat(pg_relation_filenode(${this.#literals.sequence}), ' ', extract(epoch from pg_postmaster_start_time()))`;
    this.#jsonFields = this.fields.filter((field) => [...facts.array_columns, ...facts.json_columns].includes(field));
    this.pageSizeMax = this.#jsonFields.length > 0 ? ARRAY_ROWS_MAX : Number.POSITIVE_INFINITY;
    const texts = this.fields.map((field) => `t.${connection.identifier(field)}::text`);
    this.#fieldsSql = this.fields.map((field, i) =>
      facts.array_columns.includes(field) ? `to_json(t.${connection.identifier(field)}::text[])::text` : texts[i]!,
    );
    this.#hashesSql = `t.xmin, ${DIGEST}, ${this.fields.length === 0 ? "''" : `hashtext(row(${texts})::text)`}`;
  }

  /**
   * With `unreadable`, the values of the rows are left out, and the rows are skipped with that error.
   * @throws Error if row-level security may hide rows
   */
  async read({ last, gaps }: ReadIds, limit: number, unreadable?: Error): Promise<OutboxPage> {
    const { table } = this.#literals;
    const wanted = last === ID_MAX ? gaps : [...gaps, [String(BigInt(last) + 1n), ID_MAX]];
    const values = unreadable === undefined ? [this.#jsonSql, ...this.#fieldsSql] : [];
    // the outer join returns the facts even without rows, and `offset 0` keeps the planner from inlining their subquery
    const rows = await this.#query(`
      select facts.*, page.* from (
        select ${this.#lifeSql},
          row_security_active(${table}), (select coalesce(max(id), 0) from ${this.name}),
          (select concat(id, ' ', xmin) from ${this.name} where id <= ${BigInt(last)} order by id desc limit 1)
        offset 0
      ) facts left join (
        select ${['t.id::bigint', this.#hashesSql, ...values]}
        from (
          select t.* from ${rangesOf(wanted)} wanted (low, high) cross join lateral (
            select xmin, * from ${this.name} where id between wanted.low and wanted.high order by id limit ${limit}
          ) t order by t.id limit ${limit}
        ) t
      ) page (id) on true
      order by page.id`);
    const [life, hasPolicies, newestId, top, firstId] = rows[0]!;
    if (hasPolicies === 't' && (await this.#queryValue(seesAllRows(table))) !== 't')
      throw new Error(
        `row-level security hides rows of ${this.name}; give the role BYPASSRLS, or a policy FOR SELECT USING (true)`,
      );
    const [id, xmin] = top?.split(' ') ?? [];
    const read: OutboxRow[] = [];
    for (const values of firstId === null ? [] : rows) {
      const row = this.#rowOf(values.slice(FACT_COLUMNS), unreadable);
      const isCut = (values[FACT_COLUMNS + HASH_COLUMNS + 1]?.length ?? 0) >= this.#lengthMax;
      read.push(isCut ? await this.#withFieldsOfData(row) : row);
    }
    return {
      rows: read,
      life: life!,
      newestId: BigInt(newestId!),
      top: id === undefined ? undefined : { id, xmin: xmin! },
    };
  }

  /** False if the row has a value that the server cannot send, such as text in an invalid encoding. */
  async canSend(id: string): Promise<boolean> {
    try {
      await this.#query(`select ${[this.#jsonSql, ...this.#fieldsSql]} from ${this.name} t where id = ${BigInt(id)}`);
      return true;
    } catch (error) {
      if (isDataException(error)) return false;
      throw error;
    }
  }

  /** Reads the data as bytes, so that one row with an invalid encoding cannot fail the others. */
  async readNewest(): Promise<EntryContent[]> {
    const bytes = `encode(convert_to(${this.#jsonSql}, getdatabaseencoding()), 'base64')`;
    const rows = await this.#query(`select ${bytes} from ${this.name} order by id desc limit ${SAMPLE_ENTRIES}`);
    return rows.map(([text]) => ({ json: Buffer.from(text!, 'base64').toString() }));
  }

  /** The transactions that may have taken an id, and have not ended. */
  async writers(): Promise<string[]> {
    const { table, sequence } = this.#literals;
    const rows = await this.#query(`
      select distinct case when pid is null then 'prepared' else virtualtransaction end from pg_locks
      where relation in (${table}::regclass, ${sequence}::regclass) and mode = 'RowExclusiveLock' and ${IN_THIS_DATABASE}`);
    return rows.map(([writer]) => writer!);
  }

  /** 0 if the table is empty. */
  async newestId(): Promise<bigint> {
    return BigInt((await this.#queryValue(`select max(id) from ${this.name}`)) ?? 0);
  }

  async hasRowBefore(id: string): Promise<boolean> {
    return (await this.#queryValue(`select min(id) < ${BigInt(id)} from ${this.name}`)) === 't';
  }

  async hasRowBetween(from: bigint, to: bigint): Promise<boolean> {
    const query = `select min(id) <= ${to} from ${this.name} where id >= ${from}`;
    return (await this.#queryValue(query)) === 't';
  }

  /** The newest ranges of missing ids below `id`, in rising order. It looks at `rowsMax` rows. */
  async gapsBelow(id: bigint, gapsMax: number, rowsMax: number): Promise<IdGap[]> {
    const rows = await this.#query(`
      select before + 1, id - 1 from (
        select id, coalesce(lead(id) over (order by id desc), 0) as before
        from ${this.name} where id between 1 and ${id} order by id desc limit ${rowsMax}
      ) newest where before + 1 < id order by id desc limit ${gapsMax}`);
    return rows.map(([from, to]): IdGap => [from!, to!]).reverse();
  }

  async mayDelete(): Promise<boolean> {
    return (await this.#queryValue(`select has_table_privilege(${this.#literals.table}::text, 'delete')`)) === 't';
  }

  /** Deletes at most `limit` rows, oldest first. Returns how many. @throws Error if a policy keeps them */
  async deleteRead(limit: number, { after, upTo, gaps, life, writtenBefore }: ReadRows): Promise<number> {
    const [counts] = await this.#query(`
      with due as (
        select id from ${this.name} t
        where id > ${after} and id <= ${upTo} and ${this.#lifeSql} = ${this.#connection.literal(life)}
          and not exists (select from ${rangesOf(gaps)} gap (low, high) where t.id between low and high)
          and age(t.xmin) not between 0 and greatest(${writtenBefore.map((xmin) => `age('${BigInt(xmin)}'::xid)`)}) - 1
        order by id limit ${limit}
      ), deleted as (delete from ${this.name} where id = any(array(select id from due)) returning 1)
      select (select count(*) from due), (select count(*) from deleted), row_security_active(${this.#literals.table})`);
    const [due, deleted, hasPolicies] = counts!;
    if (hasPolicies === 't' && due !== '0' && deleted === '0')
      throw new Error(`row-level security keeps the rows of ${this.name}; add a policy FOR DELETE USING (true)`);
    return Number(deleted);
  }

  /** The fingerprints of those rows that exist, in the order of their ids. */
  async fingerprintsOf(ids: readonly string[]): Promise<Map<string, RowFingerprints>> {
    const query = `select id, ${this.#hashesSql} from ${this.name} t where id = any(${bigints(ids)}) order by id`;
    const rows = await this.#query(query);
    return new Map(rows.map(([id, ...fingerprints]) => [id!, fingerprintsOf(fingerprints)]));
  }

  /** The highest id below `before` that was written by the same transaction as the row `id`. */
  async endOfTransaction(id: string, before: string): Promise<string | null> {
    return this.#queryValue(`
      select max(id) from ${this.name}
      where id >= ${BigInt(id)} and id < ${BigInt(before)} and xmin = (select xmin from ${this.name} where id = ${BigInt(id)} limit 1)`);
  }

  /** The last id that the sequence handed out. `unused`: none since it was created or restarted. `hidden`: no privilege to read it. */
  async lastOfSequence(): Promise<bigint | 'unused' | 'hidden'> {
    const { sequence } = this.#literals;
    const value = await this.#queryValue(`
      select case when has_sequence_privilege(${sequence}::text, 'select, usage')
        then pg_sequence_last_value(${sequence})::text else 'hidden' end`);
    if (value === null) return 'unused';
    return value === 'hidden' ? value : BigInt(value);
  }

  async identity(): Promise<ServerIdentity> {
    const [row] = await this.#query(`
      select extract(epoch from pg_stat_get_bgwriter_stat_reset_time()), has_function_privilege('pg_control_system()', 'execute')`);
    const origin = `
      select concat_ws(' ', system_identifier, d.oid, ${this.#literals.table}::regclass::oid)
      from pg_control_system(), pg_database d where datname = current_database()`;
    const [resetTime, hasPrivilege] = row!;
    return { statisticsSince: resetTime ?? '', origin: hasPrivilege === 't' ? await this.#queryValue(origin) : null };
  }

  /** Always true for a partitioned table, whose statistics omit the updates of its partitions. */
  async mayHaveUpdates(): Promise<boolean> {
    const query = `
      select relhassubclass or pg_stat_get_tuples_updated(oid) > 0 from pg_class where oid = ${this.#literals.table}::regclass`;
    return (await this.#queryValue(query)) === 't';
  }

  #rowOf([id, xmin, digest, fieldsHash, text, ...values]: Row, unreadable: Error | undefined): OutboxRow {
    const row = { id: id!, ...fingerprintsOf([xmin!, digest!, fieldsHash!]), json: text!, fields: NO_FIELDS };
    if (unreadable !== undefined) return { ...row, json: new Unreadable(unreadable.message) };
    if (this.fields.length > 0)
      row.fields = Object.fromEntries(this.fields.map((field, i) => [field, this.#fieldOf(field, values[i]!)]));
    if (this.#isJsonb && Buffer.byteLength(row.json) > PUBLIC_LIMITS.dataBytesMax)
      row.json = row.json.replace(STRING_OR_SPACE, '$1');
    return row;
  }

  /** Data that was cut cannot be parsed, so the server looks up the fields of it that name the row's channels. */
  async #withFieldsOfData(row: OutboxRow): Promise<OutboxRow> {
    const names = this.#placeholders.filter((name) => !Object.hasOwn(row.fields, name) || row.fields[name] === null);
    if (names.length === 0) return row;
    try {
      const found = await this.#queryValue(`
        select json_object_agg(field.key, field.value) from ${this.name} t, json_each(t.data::text::json) field
        where t.id = ${BigInt(row.id)} and field.key in (${names.map((name) => this.#connection.literal(name))})
          and length(field.value::text) <= ${this.#lengthMax}`);
      return { ...row, fields: { ...row.fields, ...(parseWithoutRounding(found ?? '{}') as object) } };
    } catch (error) {
      // the data is not a JSON object
      if (isDataException(error)) return row;
      throw error;
    }
  }

  #fieldOf(field: string, text: string | null): unknown {
    return this.#jsonFields.includes(field) && text?.trimStart().startsWith('[') ? parseWithoutRounding(text) : text;
  }

  async #queryValue(query: string): Promise<string | null> {
    return (await this.#query(query))[0]![0]!;
  }

  #query(text: string): Promise<Row[]> {
    return queryTable(this.#connection, this.name, text);
  }
}

/** If the table is locked, the error names the session that holds the lock. */
async function queryTable(connection: PostgresConnection, table: string, text: string): Promise<Row[]> {
  try {
    return await connection.query(text);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== LOCK_NOT_AVAILABLE) throw error;
    // a migration that waits for the lock blocks later readers too
    const [holder] = await connection.query(`
      select pid from pg_locks where relation = to_regclass(${connection.literal(table)}) and mode = 'AccessExclusiveLock'
        and ${IN_THIS_DATABASE} order by granted desc`);
    throw new Error(`${table} is locked${holder?.[0] ? ` by the session with pid ${holder[0]}` : ''}`);
  }
}

function fingerprintsOf([xmin, digest, fieldsHash]: Row): RowFingerprints {
  return { xmin: xmin!, digest: digest!, fingerprint: fingerprintOf([digest! + fieldsHash]) };
}

function rangesOf(ranges: readonly (readonly string[])[]): string {
  return `unnest(${[0, 1].map((end) => bigints(ranges.map((range) => range[end]!)))})`;
}

function bigints(ids: readonly string[]): string {
  return `'{${ids.map(BigInt)}}'::bigint[]`;
}
