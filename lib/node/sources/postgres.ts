/**
 * Reads a PostgreSQL outbox: a table with a serial `id` and a column `data`. It needs no trigger, extra column or replication slot.
 *
 * Ids commit out of order, so the position lists the ids that were missing when later ones were read, and each poll looks for them
 * again. A transaction that takes an id holds a lock on the sequence until it ends. So once all that held such a lock have ended,
 * the ids that were missing before, and still are, will never come. An open transaction holds up no other rows.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from 'pg';
import type { SourceBatch, SourceEntry } from '../../config/source.js';
import { ANSWER_TIMEOUT_MS, loadLibrary } from './client-library.js';
import { type ReadIds, withId } from './id-gaps.js';
import { fieldsIn } from './message.js';
import { describeTable, type OutboxRow, OutboxTable } from './postgres-table.js';
import type { Source } from './read-ahead.js';

interface OutboxPosition extends ReadIds {
  readonly table: string;
  /** The file of the sequence, which changes when the sequence is restarted, and when the database is copied. */
  readonly file: string;
  /** A digest of the row `last`, which distinguishes a copy of the database from a table whose ids were reset. */
  readonly digest: string;
}

/** The gaps up to `upTo` are final once these transactions have ended. */
interface Sweep {
  readonly upTo: bigint;
  writers: readonly string[];
}

const POLL_INTERVAL_MS = 15;
const PAGE_ROWS = 500;
/** With this many gaps, reading waits until some are closed. 300 gaps of the longest ids take 14 KB of the position. */
const GAPS_MAX = 300;
const SWEEP_INTERVAL_MS = 100;
const SEQUENCE_CHECK_MS = 1_000;

export async function outboxReader(url: string, table: string, channel: string): Promise<Source['read']> {
  const { default: pg } = await loadLibrary('PostgreSQL', 'pg@8', () => import('pg'));
  return async function* (saved, signal) {
    const timeouts = { connectionTimeoutMillis: ANSWER_TIMEOUT_MS, query_timeout: ANSWER_TIMEOUT_MS };
    const client: Client = new pg.Client({ connectionString: url, application_name: 'halod', ...timeouts });
    // the next query fails too
    client.on('error', () => undefined);
    const close = (): void => void client.end().catch(() => undefined);
    signal.addEventListener('abort', close);
    try {
      await client.connect();
      const outbox = new OutboxTable(client, await describeTable(client, table), fieldsIn(channel));
      const reader = new OutboxReader(outbox, saved as OutboxPosition | undefined);
      for (;;) {
        yield await reader.next();
        if (!reader.hasMore) await delay(POLL_INTERVAL_MS, undefined, { signal });
      }
    } finally {
      close();
    }
  };
}

class OutboxReader {
  readonly #table: OutboxTable;
  #position: OutboxPosition;
  #sweep: Sweep | null = null;
  #sweepAt = 0;
  #checkAt = 0;
  #hasMore = false;

  constructor(table: OutboxTable, saved: OutboxPosition | undefined) {
    this.#table = table;
    this.#position = saved?.table === table.name ? saved : this.#beginning('');
  }

  /** Whether the next call need not wait. */
  get hasMore(): boolean {
    return this.#hasMore;
  }

  async next(): Promise<SourceBatch<OutboxPosition>> {
    const before = this.#position;
    const finalUpTo = await this.#advanceSweep();
    const { rows, file, newestId } = await this.#table.read(before, PAGE_ROWS);
    if (await this.#wasReset(file)) {
      this.#position = this.#beginning(file);
      this.#sweep = null;
      const lost = `the ids of ${this.#table.name} have begun again, so it is read from its first row; rows that were not read before are gone`;
      return { entries: [], position: this.#position, lost };
    }
    await this.#table.checkFields(rows);
    if (file !== before.file) this.#position = { ...before, file };
    const entries: SourceEntry<OutboxPosition>[] = [];
    for (const row of rows) {
      const ids = withId(this.#position, row.id);
      if (ids.gaps.length > GAPS_MAX) break;
      entries.push(this.#entryOf(row, ids));
    }
    const isComplete = entries.length === rows.length && rows.length < PAGE_ROWS;
    // the read has shown all rows below the first one that it did not return
    const shownUpTo = isComplete ? finalUpTo : BigInt((rows[entries.length] ?? rows.at(-1)!).id);
    const lost = finalUpTo === null ? undefined : await this.#closeGaps(min(finalUpTo, shownUpTo!));
    this.#hasMore = !isComplete && entries.length > 0;
    const lag = isComplete
      ? 0
      : Math.max(rows.length - entries.length, Number(BigInt(newestId) - BigInt(this.#position.last)));
    const hasMoved = this.#position !== (entries.at(-1)?.position ?? before);
    return { entries, lag, lost, ...(hasMoved && { position: this.#position }) };
  }

  #beginning(file: string): OutboxPosition {
    return { table: this.#table.name, last: '0', gaps: [], file, digest: '' };
  }

  #entryOf({ id, xmin, json, digest, fields }: OutboxRow, ids: ReadIds): SourceEntry<OutboxPosition> {
    const { table, file, digest: before } = this.#position;
    this.#position = { table, last: ids.last, gaps: ids.gaps, file, digest: id === ids.last ? digest : before };
    // with the transaction, an id that is used again makes another message
    return { id: `${id}-${xmin}`, json, fields, position: this.#position };
  }

  /** Returns the id up to which the next read sees every row that will ever commit; null if that is not known. */
  async #advanceSweep(): Promise<bigint | null> {
    const { gaps, last } = this.#position;
    if (gaps.length === 0 || (performance.now() < this.#sweepAt && gaps.length < GAPS_MAX)) return null;
    this.#sweepAt = performance.now() + SWEEP_INTERVAL_MS;
    const writers = await this.#table.writers();
    const sweep = this.#sweep ?? { upTo: BigInt(last), writers };
    // a transaction gets another name when it is prepared, so all prepared ones are waited for
    sweep.writers = writers.filter((writer) => writer === 'prepared' || sweep.writers.includes(writer));
    this.#sweep = sweep.writers.length > 0 ? sweep : null;
    return this.#sweep === null ? sweep.upTo : null;
  }

  /** Gives up the gaps up to this id. Returns a report if rows may have been deleted before they were read. */
  async #closeGaps(upTo: bigint): Promise<string | undefined> {
    const { gaps } = this.#position;
    const closed = gaps.filter(([, to]) => BigInt(to) <= upTo);
    if (closed.length === 0) return undefined;
    this.#position = { ...this.#position, gaps: gaps.slice(closed.length) };
    // most gaps are rollbacks; a clean-up removes the oldest rows first, so it leaves no row before its gap
    const [from, to] = closed[0]!;
    if (from === '1' || (await this.#table.hasRowBefore(from))) return undefined;
    return `the ids ${from} to ${to} are missing, and so are all earlier rows: they were deleted before they were read, or rolled back`;
  }

  /** After TRUNCATE … RESTART IDENTITY, a new table of the same name, or a return to a backup. */
  async #wasReset(file: string): Promise<boolean> {
    const { last, digest, file: formerFile } = this.#position;
    if (last === '0') return false;
    if (file !== formerFile && (await this.#table.digestOf(last)) !== digest) return true;
    if (performance.now() < this.#checkAt) return false;
    this.#checkAt = performance.now() + SEQUENCE_CHECK_MS;
    return this.#table.isSequenceBelow(last);
  }
}

function min(a: bigint, b: bigint): bigint {
  return a < b ? a : b;
}
