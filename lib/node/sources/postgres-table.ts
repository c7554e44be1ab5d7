/** The queries with which postgres.ts reads an outbox. Each is a transaction of its own, so they pass through PgBouncer. */
import type { Client } from 'pg';
import { suggestion } from '../../wire/nearest.js';
import { PUBLIC_LIMITS } from '../../wire/public-limits.js';
import type { ReadIds } from './id-gaps.js';
import { hasField } from './message.js';

export interface OutboxRow {
  readonly id: string;
  /** The transaction that wrote it. */
  readonly xmin: string;
  readonly json: string;
  readonly digest: string;
  readonly fields: Readonly<Record<string, string | null>>;
}

interface TableFacts {
  /** With its schema, and quoted where SQL needs that. */
  readonly name: string;
  readonly sequence: string;
  readonly columns: readonly string[];
}

const DESCRIBE = `
select format('%I.%I', nspname, relname) as name, columns, sequence, seqincrement = 1 and seqcache = 1 as is_in_order,
  pg_is_in_recovery() as is_standby
from pg_class c
join pg_namespace n on n.oid = relnamespace
cross join lateral (
  select array(select attname::text from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped) as columns
) a
cross join lateral (
  select case when 'id' = any(columns) then pg_get_serial_sequence(c.oid::regclass::text, 'id') end as sequence
) s
left join pg_sequence on seqrelid = sequence::regclass
where c.oid = $1::regclass`;

const WRITERS = `
select distinct case when pid is null then 'prepared' else virtualtransaction end as writer
from pg_locks
where relation in ($1::regclass, $2::regclass) and mode = 'RowExclusiveLock'
  and database = (select oid from pg_database where datname = current_database())`;

/** One character more than a message may have is enough to refuse it. */
const JSON_TEXT = `coalesce(left(data::text, ${PUBLIC_LIMITS.dataBytesMax + 1}), 'null')`;
const NO_FIELDS = {};
const DIGEST = `hashtextextended(${JSON_TEXT}, 0)::text`;
/** This many of the newest rows are searched for a field that the next rows lack. */
const SAMPLE_ROWS = 100;

/** @throws Error if the table cannot be read without missing rows */
export async function describeTable(client: Client, table: string): Promise<TableFacts> {
  const [facts] = (await client.query(DESCRIBE, [table])).rows;
  if (facts.is_standby)
    throw new Error('the server is a standby, which does not show open transactions; use the primary');
  if (facts.sequence === null || !facts.columns.includes('data'))
    throw new Error(`${facts.name} needs the columns id (bigserial or an identity) and data (jsonb, json or text)`);
  if (!facts.is_in_order)
    throw new Error(
      `${facts.sequence} hands out ids out of order; run: ALTER SEQUENCE ${facts.sequence} INCREMENT 1 CACHE 1`,
    );
  return facts;
}

export class OutboxTable {
  readonly name: string;
  readonly #client: Client;
  readonly #sequence: string;
  /** The fields of the channel that are columns. */
  readonly #fields: readonly string[];
  readonly #columns: readonly string[];
  readonly #readQuery: string;
  /** The other fields of the channel, until they are found in the data of a row. */
  #unseenFields: readonly string[];

  constructor(client: Client, { name, sequence, columns }: TableFacts, fields: readonly string[]) {
    this.name = name;
    this.#client = client;
    this.#sequence = sequence;
    this.#fields = fields.filter((field) => columns.includes(field));
    this.#columns = columns;
    this.#unseenFields = fields.filter((field) => !columns.includes(field));
    const values = this.#fields.map((field) => `, t.${client.escapeIdentifier(field)}::text`).join('');
    // the outer join returns the first two columns even without rows
    this.#readQuery = `
      select pg_relation_filenode($4::regclass)::text, (select coalesce(max(id), 0) from ${name})::text, page.*
      from (select) one left join (
        select t.id::bigint, t.xmin::text, ${JSON_TEXT}, ${DIGEST}${values}
        from unnest($1::bigint[], $2::bigint[]) wanted (low, high)
        cross join lateral (select xmin, * from ${name} where id between wanted.low and wanted.high order by id limit $3) t
        order by t.id limit $3
      ) page (id) on true
      order by page.id`;
  }

  /** The first rows that were not read, from one snapshot. `file`: that of the sequence. */
  async read({ last, gaps }: ReadIds, limit: number): Promise<{ rows: OutboxRow[]; file: string; newestId: string }> {
    const wanted = [...gaps, [String(BigInt(last) + 1n), String(2n ** 63n - 1n)]];
    const values = [wanted.map(([from]) => from), wanted.map(([, to]) => to), limit, this.#sequence];
    const { rows } = await this.#client.query({ text: this.#readQuery, values, rowMode: 'array' });
    const [file, newestId, firstId] = rows[0]!;
    const rowOf = (row: string[]): OutboxRow => ({
      // an app in this process may have told pg to return numbers for bigint
      id: String(row[2]),
      xmin: row[3]!,
      json: row[4]!,
      digest: row[5]!,
      fields:
        this.#fields.length === 0
          ? NO_FIELDS
          : Object.fromEntries(this.#fields.map((field, i) => [field, row[6 + i]!])),
    });
    return { file, newestId, rows: firstId === null ? [] : rows.map(rowOf) };
  }

  /**
   * A field that is neither a column nor in any data is a mistake in `channel`, for which all rows would be skipped. A row that
   * only lacks the field is skipped as soon as another has it.
   * @throws Error
   */
  async checkFields(rows: readonly OutboxRow[]): Promise<void> {
    if (this.#unseenFields.length === 0 || rows.length === 0) return;
    const unseenIn = (some: readonly { json: string }[]): string[] =>
      this.#unseenFields.filter((field) => !some.some(({ json }) => hasField(json, field)));
    this.#unseenFields = unseenIn(rows);
    if (this.#unseenFields.length === 0) return;
    const newest = `select ${JSON_TEXT} as json from ${this.name} order by id desc limit ${SAMPLE_ROWS}`;
    this.#unseenFields = unseenIn((await this.#client.query(newest)).rows);
    const [field] = this.#unseenFields;
    if (field === undefined) return;
    throw new Error(
      `the channel needs {${field}}, which is neither a column of ${this.name} nor a field of its data${suggestion(field, this.#columns)}`,
    );
  }

  /** The transactions that may have taken an id, and have not ended. */
  async writers(): Promise<string[]> {
    const { rows } = await this.#client.query(WRITERS, [this.name, this.#sequence]);
    return rows.map(({ writer }) => writer);
  }

  async hasRowBefore(id: string): Promise<boolean> {
    const { rows } = await this.#client.query(`select min(id) < $1::bigint as has from ${this.name}`, [id]);
    return rows[0].has === true;
  }

  async digestOf(id: string): Promise<string | undefined> {
    const { rows } = await this.#client.query(`select ${DIGEST} as digest from ${this.name} where id = $1::bigint`, [
      id,
    ]);
    return rows[0]?.digest;
  }

  /** False if the user may not see the sequence, or if it has been restarted and has not handed out an id since. */
  async isSequenceBelow(id: string): Promise<boolean> {
    const query = `
      select case when has_sequence_privilege($1::text, 'select, usage')
        then pg_sequence_last_value($1::text::regclass) < $2::bigint end as is_below`;
    return (await this.#client.query(query, [this.#sequence, id])).rows[0].is_below === true;
  }
}
