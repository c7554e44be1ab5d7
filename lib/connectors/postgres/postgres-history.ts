/** Detects with marks (fingerprints of rows, see marks.ts) whether an outbox still has the history that was read. */

import { agesOfMarks, type Fork, fingerprintOf, type Mark, type MarkFinding, Marks, reportOfFork } from '../marks.js';
import { isWithin, type ReadIds } from './id-gaps.js';
import type { OutboxPage, OutboxTable, RowFingerprints } from './postgres-table.js';

/** The positions of 1.0.0-rc.2 have only the first five fields. */
export interface OutboxPosition extends ReadIds {
  readonly table: string;
  /** The filenode of the sequence, which changes when the sequence is restarted, and when the database is dumped and restored. */
  readonly file: string;
  /** The digest of the data in the row `last`. */
  readonly digest: string;
  /** The server's run at the last check of the marks: `<file> <start time of the server> <time of its last statistics reset>`. */
  readonly life: string | undefined;
  /**
   * Identifies the table across failovers. While it is unchanged, a row from another transaction is a new row, even if its data is
   * the same. Null forever once the app has updated a row, because an update changes the row's transaction too.
   */
  readonly origin: string | null | undefined;
  /** The highest id up to `last` that the table still had. */
  readonly top: string;
  /** All transactions that could fill a gap up to this id have ended. */
  readonly swept: string;
  /** The columns that are part of the fingerprints; undefined if the marks have yet to be created. */
  readonly fields: string | undefined;
  readonly marks: Marks;
  /** The rows up to this id were not read, because of `start: 'now'`. */
  readonly skipped?: string;
  /** How often the table has gone back in its history. */
  readonly forks?: number;
}

export type SavedPosition = Pick<OutboxPosition, 'table' | 'last' | 'gaps' | 'file' | 'digest'> &
  Partial<OutboxPosition>;

/** Caps the distance between two marks, so that the count of entries stays a safe integer. */
const STEP_MAX = 1e9;
const XMIN_DIGITS = 2;

/** The fingerprint for a row's mark. It ends with the last digits of the row's transaction id. */
export function markOf({ fingerprint, xmin }: RowFingerprints): string {
  return fingerprint + Number(xmin).toString(36).padStart(XMIN_DIGITS, '0').slice(-XMIN_DIGITS);
}

export function positionOf(table: OutboxTable, saved?: SavedPosition): OutboxPosition {
  const fields = String(table.fields);
  const nothingRead = { last: '0', gaps: [], file: '', digest: '' };
  const beginning = { ...nothingRead, life: undefined, origin: undefined, top: '0', swept: '0' };
  if (saved === undefined || saved.last === '0')
    return { ...beginning, table: table.name, fields, marks: Marks.empty(), forks: saved?.forks ?? 0 };
  const position = { ...beginning, top: saved.last, ...saved };
  if (saved.fields === fields) return { ...position, fields, marks: Marks.from(saved.marks!) };
  // the marks are missing or cover other columns, so only the data of the last row can be checked
  return { ...position, fields: undefined, marks: Marks.empty(1).with(saved.last, fingerprintOf([saved.digest])) };
}

/** Compares a position with a page that was read from it. Rows that the app has deleted or updated are not a fork of the history. */
export class HistoryCheck {
  readonly #table: OutboxTable;
  readonly #position: OutboxPosition;
  readonly #page: OutboxPage;
  readonly #origin: string | null;
  readonly #filenode: string;
  readonly #topId: bigint;
  readonly #isSameServerRun: boolean;
  /** A row has appeared among ids that were already read and deleted. */
  readonly #hasReusedIds: boolean;
  /** A marked row has the same content as before, but another transaction has written it. */
  #hasRewrittenRows = false;
  #hasUpdatedRows = false;
  /** No marked row is unchanged, so the app may have replaced the rows instead of updating them. */
  #mayBeReplaced = false;

  constructor(table: OutboxTable, position: OutboxPosition, page: OutboxPage, origin: string | null) {
    const top = page.top?.id ?? '0';
    this.#table = table;
    this.#position = position;
    this.#page = page;
    this.#origin = origin;
    this.#filenode = page.life.split(' ')[0]!;
    this.#topId = BigInt(top);
    this.#isSameServerRun =
      position.life === undefined ? position.file === this.#filenode : position.life === page.life;
    this.#hasReusedIds = this.#topId > BigInt(position.top) && !isWithin([top, top], position.gaps);
  }

  /** `isFirstCheck`: the table was not watched since the position was saved. If the result has `lost`, the read must be repeated. */
  async run(isFirstCheck: boolean): Promise<{ position: OutboxPosition; lost?: string }> {
    const { marks: formerMarks, origin: formerOrigin } = this.#position;
    // without rows up to the position, there is nothing that could be new
    const fork = this.#topId === 0n ? null : await formerMarks.findFork((marks) => this.#lookUp(marks));
    const appUpdatesRows =
      formerOrigin === null || (this.#isSameServerRun && !this.#hasReusedIds && this.#hasRewrittenRows);
    const origin = appUpdatesRows ? null : this.#origin;
    const checked = {
      ...this.#position,
      file: this.#filenode,
      life: this.#page.life,
      origin,
      top: String(this.#topId),
    };
    if (fork === null) {
      const position = await this.#withMarks(checked);
      if (!this.#mayBeReplaced || !isFirstCheck) return { position };
      const report = `all rows of ${this.#table.name} that were checked have changed; if they were replaced rather than updated, the new ones up to the id ${checked.last} are missed`;
      return { position, lost: report };
    }
    const { last, repeated } = await this.#resumptionAt(fork);
    const lost = reportOfFork(this.#table.name, last === '0' ? undefined : `the id ${last}`, repeated);
    const gaps = checked.gaps.filter(([, to]) => BigInt(to) < BigInt(last));
    const digest = (await this.#table.fingerprintsOf([last])).get(last)?.digest ?? '';
    const marks = last === '0' ? Marks.empty() : fork.validMarks;
    const skipped = BigInt(checked.skipped ?? 0) < BigInt(last) ? (checked.skipped ?? '0') : last;
    const forks = (checked.forks ?? 0) + 1;
    const resumed = { ...checked, last, gaps, digest, top: last, swept: last, marks, skipped, forks };
    return { position: await this.#withMarks(resumed), lost };
  }

  async #lookUp(marks: readonly Mark[]): Promise<MarkFinding[]> {
    const rows = await this.#table.fingerprintsOf(marks.map(({ place }) => place));
    const sequence = await this.#table.lastOfSequence();
    const isLostByFork = (id: bigint): boolean => {
      if (id <= this.#topId) return false;
      if (this.#hasReusedIds) return true;
      if (typeof sequence === 'bigint') return id > sequence;
      // a clean-up is unlikely to remove the newest rows, leave older ones, and coincide with a restart
      return !this.#isSameServerRun && id <= BigInt(this.#position.top);
    };
    const findings = marks.map(({ place, fingerprint }): MarkFinding => {
      const row = rows.get(place);
      if (row === undefined) return isLostByFork(BigInt(place)) ? 'other' : 'gone';
      if (this.#position.fields === undefined) return fingerprint === fingerprintOf([row.digest]) ? 'same' : 'other';
      if (fingerprint === markOf(row)) return 'same';
      if (fingerprint.slice(0, -XMIN_DIGITS) !== row.fingerprint) return 'other';
      this.#hasRewrittenRows = true;
      const isSameOrigin = this.#origin !== null && this.#origin === this.#position.origin;
      return !this.#isSameServerRun && isSameOrigin ? 'other' : 'same';
    });
    const last = BigInt(this.#position.last);
    const isSequenceBehind = typeof sequence === 'bigint' && sequence < last;
    if (!this.#isSameServerRun || this.#hasReusedIds || isSequenceBehind) return findings;
    // a server that has not restarted loses no rows, so rows that differ were updated, unless all were replaced after a `setval`
    this.#hasUpdatedRows = findings.includes('other');
    this.#mayBeReplaced = this.#hasUpdatedRows && !findings.includes('same');
    if (this.#mayBeReplaced && this.#topId < BigInt(this.#position.top)) return findings;
    return findings.map((finding) => (finding === 'other' ? 'gone' : finding));
  }

  /** The id after which to read on after a fork, and how many rows may then be delivered twice. */
  async #resumptionAt(fork: Fork): Promise<{ last: string; repeated: number }> {
    const { validMarks, after: lastValid, firstInvalid, unsure } = fork;
    const { last, file, top } = this.#position;
    if (lastValid === undefined && unsure > 0) {
      // No mark lies before the fork, so this is a guess: if the sequence is the same, and the table reaches beyond
      // half of the ids read, its rows are taken as read.
      const isSameTable = file === this.#filenode && 2n * this.#topId > BigInt(last);
      return isSameTable ? { last: String(this.#topId), repeated: 0 } : { last: '0', repeated: Number(this.#topId) };
    }
    const validIds = validMarks.all.map(({ place }) => BigInt(place));
    if (this.#isSameServerRun && this.#hasReusedIds) validIds.push(BigInt(top));
    // a failover keeps or loses a transaction as a whole, so the rest of the last valid mark's transaction is valid too
    if (lastValid !== undefined && unsure > 0)
      validIds.push(BigInt((await this.#table.endOfTransaction(lastValid.place, firstInvalid.place)) ?? 0));
    const resumed = validIds.toSorted((a, b) => Number(a - b)).at(-1) ?? 0n;
    const unknownUpTo = this.#topId < BigInt(firstInvalid.place) ? this.#topId : BigInt(firstInvalid.place) - 1n;
    return { last: String(resumed), repeated: Math.min(unsure, Number(unknownUpTo - resumed)) };
  }

  /** If the position has no marks, or some are outdated, creates them from the table's current rows. */
  async #withMarks(position: OutboxPosition): Promise<OutboxPosition> {
    const isOutdated = this.#hasUpdatedRows || (this.#hasRewrittenRows && position.origin !== null);
    if (position.fields !== undefined && !isOutdated) return position;
    const top = BigInt(position.top);
    const ids = Array.from(agesOfMarks(Number(top) - 1), (age) => String(top - BigInt(age)));
    // if all rows that were read are deleted, a mark that matches no row shows when the last id is used again
    let marks = top === 0n && position.last !== '0' ? Marks.empty().with(position.last, '') : Marks.empty();
    for (const [id, row] of await this.#table.fingerprintsOf(ids)) {
      const step = marks.newest === undefined ? 1 : Number(BigInt(id) - BigInt(marks.newest.place));
      marks = marks.with(id, markOf(row), Math.min(step, STEP_MAX));
    }
    return { ...position, fields: String(this.#table.fields), marks };
  }
}
