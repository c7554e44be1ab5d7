/**
 * Reads a PostgreSQL outbox: a table with a serial `id` and a column `data`. It needs no trigger, extra column or replication slot.
 *
 * Ids commit out of order, so the position lists the ids that were missing when later ones were read (gaps), and each poll looks for them
 * again. A transaction that takes an id holds a lock on the sequence until it ends. So once all holders of that lock
 * have ended, the ids that were missing before, and still are, will never come. An open transaction does not hold up
 * other rows.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Connector, QueueBatch, SourceEntry } from '../../config/source.js';
import { fieldsIn } from '../../config/source-fields.js';
import { checkVersions } from '../../libraries/versions.js';
import { explainMissing } from '../client-library.js';
import { checkParameters, parameterOf, QueueServers, type QueueSettings } from '../connection.js';
import { FieldCheck } from '../field-check.js';
import { PageSize } from '../page-size.js';
import { firstPositionOf } from '../start.js';
import { type IdGap, isWithin, type ReadIds, withId, withoutWidest } from './id-gaps.js';
import { OutboxStore } from './outbox-store.js';
import { findReader, PositionsTable } from './positions-table.js';
import { addressesOf, PARAMETERS, PostgresConnection, SCHEMA_PARAMETERS } from './postgres-connection.js';
import { HistoryCheck, markOf, type OutboxPosition, positionOf, type SavedPosition } from './postgres-history.js';
import {
  isDataException,
  type OutboxPage,
  type OutboxRow,
  OutboxTable,
  type ServerIdentity,
} from './postgres-table.js';

/** An attempt to close gaps. Once the transactions in `writers` have ended, no row can appear in the gaps up to the id `upTo`. */
interface Sweep {
  readonly upTo: bigint;
  /** The gaps that need not be watched after that. */
  readonly closing: readonly IdGap[];
  writers: readonly string[];
}

const POLL_INTERVAL_MS = 15;
/** After `QUIET_MS` without a row, the table is polled less often. */
const QUIET_POLL_INTERVAL_MS = 50;
const QUIET_MS = 1_000;
/** With this many gaps, reading waits until some are closed. 300 gaps of the longest ids take 14 KB of the position. */
const GAPS_MAX = 300;
/** A row with an explicit id leaves a gap that the sequence has yet to fill. This many of the widest such gaps stay open. */
const WATCHED_GAPS = 20;
const SWEEP_INTERVAL_MS = 100;
const TABLE_CHECK_MS = 1_000;
/** With `start: 'now'`, the ids of open transactions are looked for among this many of the newest rows. */
const START_ROWS_MAX = 100_000;
const UNDEFINED_TABLE = '42P01';
const UNDEFINED_SCHEMA = '3F000';

export async function outboxConnector(table: string, settings: QueueSettings): Promise<Connector> {
  const { default: pg } = await import(/* webpackIgnore: true */ 'pg').catch(explainMissing('PostgreSQL', 'pg@8'));
  const { url, channel, messageSize } = settings;
  checkVersions('pg');
  checkParameters(settings, PARAMETERS);
  const servers = new QueueServers(addressesOf(url));
  const [pageSize, fieldCheck] = [new PageSize(messageSize), new FieldCheck(channel)];
  /** The table that the source has read, for the store to find the same one. */
  let formerTable: string | undefined;
  const connect = (signal: AbortSignal) =>
    servers.connect(signal, async (address) => {
      const connection = await PostgresConnection.open(pg, url, address, signal);
      try {
        const name = await nameOf(connection, table, formerTable, settings);
        const outbox = await OutboxTable.open(connection, name, fieldsIn(channel), messageSize);
        return { outbox, positions: new PositionsTable(connection, outbox) };
      } catch (error) {
        connection.close();
        throw error;
      }
    });
  const firstPosition = await firstPositionOf(settings, (signal) =>
    connect(signal).then(({ outbox }) => endOf(outbox), noTableOrThrow),
  );
  return {
    async *read(given, signal) {
      const ofCluster = given as SavedPosition | undefined;
      formerTable = ofCluster?.table;
      const { outbox, positions } = await connect(signal);
      const { readers, access } = await positions.read();
      const stored = findReader(readers, settings)?.position;
      const isKnown = ofCluster?.table === outbox.name;
      // a first position that is chosen now would overwrite the hidden one as soon as the role may write
      if (access === 'unreadable' && !isKnown && settings.needsStore)
        throw new Error(
          `the role may not read the saved position, so the source waits; run: ${await positions.sqlToAllow()}`,
        );
      const position = positionOf(outbox, isKnown ? ofCluster : (stored ?? (await firstPosition(signal))));
      // the position is saved before any row is read, so that other sources leave the rows to this one
      if (!isKnown) yield { entries: [], position };
      // `deleteAfter` spares the rows after the stored position, but may have taken earlier ones, as from a restored cluster
      const sparedAfter = stored === undefined ? await outbox.newestId() : BigInt(stored.last);
      const isCleanedUp = async (id: bigint): Promise<boolean> => {
        const { readers } = await positions.read();
        const isSpared = id > sparedAfter && findReader(readers, settings) !== undefined;
        return isSpared && readers.some(({ readTimes }) => readTimes !== null);
      };
      const reader = new OutboxReader(outbox, position, pageSize, fieldCheck, isCleanedUp);
      for (let batch = await reader.next(); batch !== null; batch = await reader.next()) {
        yield batch;
        await reader.waitForRows(signal);
      }
    },
    needsStore: settings.needsStore,
    async openStore(signal) {
      const { outbox, positions } = await connect(signal);
      return new OutboxStore(outbox, positions, settings);
    },
  };
}

/** The position after the rows that are committed. Open transactions may yet commit rows with lower ids. */
async function endOf(outbox: OutboxTable): Promise<SavedPosition> {
  const { life, newestId } = await outbox.read({ last: '0', gaps: [] }, 0);
  const last = String(newestId);
  const gaps =
    (await outbox.writers()).length > 0 ? await outbox.gapsBelow(newestId, GAPS_MAX / 2, START_ROWS_MAX) : [];
  const digest = (await outbox.fingerprintsOf([last])).get(last)?.digest ?? '';
  return { table: outbox.name, last, gaps, file: life.split(' ')[0]!, digest, skipped: last };
}

/** All rows of a table that is created later are new. */
function noTableOrThrow(error: NodeJS.ErrnoException): undefined {
  if (error.code !== UNDEFINED_TABLE && error.code !== UNDEFINED_SCHEMA) throw error;
}

/** Looks for a table without a schema in the schemas of the URL. */
async function nameOf(
  connection: PostgresConnection,
  table: string,
  formerTable: string | undefined,
  { url, warn }: QueueSettings,
): Promise<string> {
  const schemas = parameterOf(url, ...SCHEMA_PARAMETERS);
  if (schemas === undefined || table.replace(/"[^"]*"/g, '').includes('.')) return table;
  const names = schemas.split(',').map((schema) => `${connection.identifier(schema.trim())}.${table}`);
  const oids = [...names, table, formerTable ?? names[0]!].map(
    (name) => `to_regclass(${connection.literal(name)})::oid`,
  );
  const [found] = await connection.query(`select ${oids}`);
  const name = names.find((_, i) => found![i] !== null);
  const [unqualifiedOid, savedOid] = found!.slice(-2);
  const wasReadWithoutSchema = savedOid !== null && savedOid === unqualifiedOid;
  if (name !== undefined || !wasReadWithoutSchema) return name ?? names[0]!;
  // 1.0.0-rc.2 ignored the parameter
  warn(`the schema of the URL has no table ${table}, so ${formerTable} is read as before`);
  return table;
}

class OutboxReader {
  readonly #table: OutboxTable;
  readonly #pageSize: PageSize;
  readonly #fieldCheck: FieldCheck;
  /** Whether `deleteAfter` explains that no row precedes this missing id. */
  readonly #isCleanedUp: (id: bigint) => Promise<boolean>;
  #position: OutboxPosition;
  /** The server that answered the first read. `life` changes when it or the sequence is restarted or replaced. */
  #firstServer: ({ readonly life: string } & ServerIdentity) | undefined;
  /** The id and transaction that the highest row up to the position should have; undefined until the history is checked. */
  #expectedTop: string | undefined;
  #lastOfSequence: bigint | 'unused' | 'hidden' = 'unused';
  #caveat: string | undefined;
  #sweep: Sweep | null = null;
  #nextSweepAt = 0;
  #nextTableCheckAt = 0;
  #hasMore = false;
  #newestId = 0n;
  #lastRowAt = performance.now();

  constructor(
    table: OutboxTable,
    position: OutboxPosition,
    pageSize: PageSize,
    fieldCheck: FieldCheck,
    isCleanedUp: (id: bigint) => Promise<boolean>,
  ) {
    this.#isCleanedUp = isCleanedUp;
    this.#table = table;
    this.#position = position;
    this.#pageSize = pageSize;
    this.#fieldCheck = fieldCheck;
  }

  /** A quiet table without gaps can only get rows with higher ids, which a much cheaper query than a read shows. */
  async waitForRows(signal: AbortSignal): Promise<void> {
    if (this.#hasMore) return;
    if (performance.now() - this.#lastRowAt < QUIET_MS) return delay(POLL_INTERVAL_MS, undefined, { signal });
    do await delay(QUIET_POLL_INTERVAL_MS, undefined, { signal });
    while (
      this.#position.gaps.length === 0 &&
      performance.now() < this.#nextTableCheckAt &&
      (await this.#table.newestId()) === this.#newestId
    );
  }

  /** Null if the table must be opened again, because a pooler has changed the server or the table was replaced. */
  async next(): Promise<QueueBatch<OutboxPosition> | null> {
    const before = this.#position;
    const sweep = await this.#advanceSweep();
    const { page, isFull } = await this.#read();
    this.#firstServer ??= { life: page.life, ...(await this.#table.identity()) };
    if (page.life !== this.#firstServer.life) return null;
    const life = `${page.life} ${this.#firstServer.statisticsSince}`;
    await this.#checkTable(page.newestId);
    const caveat = this.#caveat;
    this.#hasMore = false;
    this.#newestId = page.newestId;
    if (page.rows.length > 0) this.#lastRowAt = performance.now();
    // only its rows will show whether an empty table is a new one, or is being restored
    if (page.newestId === 0n && before.last !== '0' && before.life !== life) return { entries: [], lag: 0, caveat };
    const forkReport = await this.#checkHistory({ ...page, life }, this.#firstServer.origin);
    if (forkReport !== undefined) return { entries: [], position: this.#position, lost: forkReport, caveat };
    const { rows, newestId } = page;
    await this.#fieldCheck.check(rows, () => this.#table.readNewest(), this.#table.columns);
    const entries: SourceEntry<OutboxPosition>[] = [];
    for (const row of rows) {
      const ids = withId(this.#position, row.id);
      if (ids.gaps.length > GAPS_MAX) break;
      entries.push(this.#advancePast(row, ids));
    }
    const isComplete = entries.length === rows.length && !isFull;
    // the read has shown all rows below the first one that it did not return
    const shownUpTo = BigInt(isComplete ? this.#position.last : (rows[entries.length] ?? rows.at(-1)!).id);
    const lost = sweep === null ? undefined : await this.#closeGaps(sweep, shownUpTo);
    this.#hasMore = !isComplete && entries.length > 0;
    const lag = isComplete ? 0 : Math.max(rows.length - entries.length, Number(newestId - BigInt(this.#position.last)));
    const hasMoved = this.#position !== (entries.at(-1)?.position ?? before);
    return { entries, lag, lost, caveat, ...(hasMoved && { position: this.#position }) };
  }

  /** The server refuses a whole page for one value that it cannot send, so pages shrink until that row is alone. */
  async #read(): Promise<{ page: OutboxPage; isFull: boolean }> {
    const read = async (wanted: number, unreadable?: Error) => {
      const size = Math.min(wanted, this.#table.pageSizeMax);
      const page = await this.#table.read(this.#position, size, unreadable);
      return { page, isFull: page.rows.length === size };
    };
    for (;;) {
      const { size } = this.#pageSize;
      try {
        return await this.#pageSize.read(read, ({ isFull }) => isFull);
      } catch (error) {
        if (!isDataException(error)) throw error;
        if (size > 1) continue;
        const alone = await read(1, error as Error);
        // this read marks its row as unreadable, so check that it is not a good row that has committed meanwhile
        if (alone.isFull && !(await this.#table.canSend(alone.page.rows[0]!.id))) return alone;
      }
    }
  }

  /** Returns a report if the table has gone back in its history. It checks at the first read, and when the highest read row changes. */
  async #checkHistory(page: OutboxPage, origin: string | null): Promise<string | undefined> {
    const top = `${page.top?.id} ${page.top?.xmin}`;
    if (top === this.#expectedTop) return undefined;
    const check = new HistoryCheck(this.#table, this.#position, page, origin);
    const isFirstCheck = this.#expectedTop === undefined;
    const { position, lost } = await check.run(isFirstCheck);
    const compared = ['life', 'origin', 'top', 'marks'] as const;
    if (compared.some((key) => position[key] !== this.#position[key])) this.#position = position;
    if (lost !== undefined) this.#sweep = null;
    this.#expectedTop = lost === undefined ? top : undefined;
    return lost;
  }

  /**
   * Checks for updated rows, and for a sequence that is behind the table. The sequence is read after the table, so an
   * id above it cannot be one that it has just handed out.
   */
  async #checkTable(newestId: bigint): Promise<void> {
    if (performance.now() < this.#nextTableCheckAt) return;
    this.#nextTableCheckAt = performance.now() + TABLE_CHECK_MS;
    if (this.#position.origin && (await this.#table.mayHaveUpdates()))
      this.#position = { ...this.#position, origin: null };
    const { sequence, name } = this.#table;
    const value = await this.#table.lastOfSequence();
    this.#lastOfSequence = value;
    if (value === 'hidden')
      this.#caveat = `cannot check whether the sequence is behind the ids of ${name}; run: GRANT SELECT ON SEQUENCE ${sequence} TO the role of the source`;
    else if (value !== 'unused' && value < newestId)
      this.#caveat = `the sequence ${sequence} is behind the id ${newestId}, so rows may be missed or refused; move it there with setval`;
    else this.#caveat = undefined;
  }

  #advancePast(row: OutboxRow, ids: ReadIds): SourceEntry<OutboxPosition> {
    const { id, xmin, json, digest, fingerprint, fields } = row;
    const before = this.#position;
    const isTop = id === ids.last || BigInt(id) > BigInt(before.top);
    if (isTop) this.#expectedTop = `${id} ${xmin}`;
    this.#position = {
      ...before,
      last: ids.last,
      gaps: ids.gaps,
      digest: id === ids.last ? digest : before.digest,
      top: isTop ? id : before.top,
      marks: before.marks.with(id, markOf(row)),
    };
    // after a failover or a restore the server may reuse the id, and even the transaction id, so the fingerprint is included
    return { id: `${id}-${xmin}-${fingerprint}`, json, fields, position: this.#position };
  }

  /** Returns a sweep once the next read sees every row that will ever commit in its gaps. */
  async #advanceSweep(): Promise<Sweep | null> {
    const { gaps, last, swept } = this.#position;
    if (gaps.length === 0 || this.#expectedTop === undefined) return null;
    if (performance.now() < this.#nextSweepAt && gaps.length < GAPS_MAX) return null;
    this.#nextSweepAt = performance.now() + SWEEP_INTERVAL_MS;
    const isPassedBySequence = ([, to]: IdGap): boolean =>
      typeof this.#lastOfSequence === 'bigint' && BigInt(to) <= this.#lastOfSequence;
    const aheadOfSequence = gaps.filter((gap) => !isPassedBySequence(gap));
    const closing = [...gaps.filter(isPassedBySequence), ...withoutWidest(aheadOfSequence, WATCHED_GAPS)];
    if (closing.length === 0 && BigInt(gaps.at(-1)![1]) <= BigInt(swept)) return null;
    const writers = await this.#table.writers();
    const sweep = this.#sweep ?? { upTo: BigInt(last), closing, writers };
    // wait for all prepared transactions, because a transaction gets another name when it is prepared
    sweep.writers = writers.filter((writer) => writer === 'prepared' || sweep.writers.includes(writer));
    const haveWritersEnded = sweep.writers.length === 0;
    this.#sweep = haveWritersEnded ? null : sweep;
    return haveWritersEnded ? sweep : null;
  }

  /** Returns a report if rows may have been deleted before they were read. */
  async #closeGaps(sweep: Sweep, shownUpTo: bigint): Promise<string | undefined> {
    const { gaps, swept } = this.#position;
    const upTo = sweep.upTo < shownUpTo ? sweep.upTo : shownUpTo;
    const unfillable = gaps.filter(([, to]) => BigInt(to) <= upTo);
    const closed = new Set(unfillable.filter((gap) => isWithin(gap, sweep.closing)));
    const firstUnswept = unfillable.find(([, to]) => BigInt(to) > BigInt(swept));
    if (closed.size === 0 && firstUnswept === undefined) return undefined;
    const open = gaps.filter((gap) => !closed.has(gap));
    this.#position = { ...this.#position, gaps: open, swept: firstUnswept === undefined ? swept : String(upTo) };
    // most gaps are rollbacks; a clean-up removes the oldest rows first, so it leaves no row before its gap
    if (firstUnswept === undefined || firstUnswept[0] === '1' || (await this.#table.hasRowBefore(firstUnswept[0])))
      return undefined;
    if (await this.#isCleanedUp(BigInt(firstUnswept[0]))) return undefined;
    return `the ids ${firstUnswept[0]} to ${firstUnswept[1]} are missing, and so are all earlier rows: they were deleted before they were read, or rolled back`;
  }
}
