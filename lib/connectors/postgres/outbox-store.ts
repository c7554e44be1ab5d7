/** Saves a source's position in PostgreSQL, and deletes the rows that all sources have read ("Deleting rows" in docs/design/sources.md). */
import type { PositionStore } from '../../config/source.js';
import type { QueueSettings } from '../connection.js';
import { riskWithoutPosition } from '../start.js';
import {
  findReader,
  type PositionsTable,
  type ReadTime,
  type StoredReader,
  type StoredReaders,
} from './positions-table.js';
import type { SavedPosition } from './postgres-history.js';
import type { OutboxTable } from './postgres-table.js';

const DELETE_ROWS_MAX = 1_000;
const DELETE_INTERVAL_MS = 1_000;
/** The time at which a row was read is rounded up to this fraction of `deleteAfter`, which bounds the list of times. */
const READ_TIMES = 20;
/** A node that hands the source over may write once more, so only repeated writes show another cluster. */
const FOREIGN_WRITES_TO_REPORT = 3;
const FOREIGN_WRITES_REMEMBERED_MS = 60_000;

export class OutboxStore implements PositionStore {
  readonly #outbox: OutboxTable;
  readonly #positions: PositionsTable;
  readonly #settings: QueueSettings;
  /** The last position that this store has written, and the transaction that it has seen last in the source's row. */
  #last: { readonly position: unknown; readonly xmin: string } | undefined;
  #foreignWritesAt: number[] = [];
  #nextDeleteAt = 0;
  #saveCaveat: string | undefined;
  #deleteCaveat: string | undefined;

  constructor(outbox: OutboxTable, positions: PositionsTable, settings: QueueSettings) {
    this.#outbox = outbox;
    this.#positions = positions;
    this.#settings = settings;
  }

  get caveat(): string | undefined {
    return this.#saveCaveat ?? this.#deleteCaveat;
  }

  async save(given: unknown): Promise<boolean> {
    const position = given as SavedPosition;
    // the cluster's position is of another table if the option has changed
    if (position.table !== this.#outbox.name) return true;
    const { cluster, source, deleteAfterMs } = this.#settings;
    const { readers, nowMs, access } = await this.#positions.read();
    if (access !== 'writable' && access !== 'creatable') {
      const deletion = deleteAfterMs === undefined ? '' : ', and deleteAfter deletes nothing';
      this.#saveCaveat = `the role may not save the position, so ${riskWithoutPosition(this.#settings)}${deletion}; run: ${await this.#positions.sqlToAllow()}`;
      return false;
    }
    if (access === 'creatable') await this.#positions.create();
    const stored = findReader(readers, this.#settings);
    this.#saveCaveat = this.#checkOtherWriters(stored);
    const readTimes = deleteAfterMs === undefined ? null : readTimesOf(stored, position, nowMs, deleteAfterMs);
    const isStored =
      this.#last?.position === position &&
      JSON.stringify(stored?.position) === JSON.stringify(position) &&
      (stored!.readTimes === null) === (readTimes === null);
    const xmin = isStored ? stored!.xmin : await this.#positions.write({ cluster, source, position, readTimes });
    this.#last = { position, xmin };
    return true;
  }

  async deleteDue(): Promise<boolean> {
    const { deleteAfterMs } = this.#settings;
    if (deleteAfterMs === undefined || this.#last === undefined || performance.now() < this.#nextDeleteAt) return false;
    const { count = 0, caveat } = await this.#deleteBatch(await this.#positions.read(), deleteAfterMs);
    this.#deleteCaveat = caveat;
    if (count < DELETE_ROWS_MAX) this.#nextDeleteAt = performance.now() + DELETE_INTERVAL_MS;
    return count === DELETE_ROWS_MAX;
  }

  async #deleteBatch({ readers, nowMs }: StoredReaders, afterMs: number): Promise<{ count?: number; caveat?: string }> {
    const { cluster, siblings } = this.#settings;
    const { name, role } = this.#outbox;
    if (!(await this.#outbox.mayDelete()))
      return { caveat: `deleteAfter deletes nothing; run: GRANT DELETE ON ${name} TO ${role}` };
    const own = findReader(readers, this.#settings);
    const dueId = own?.readTimes?.findLast(([timeMs]) => timeMs <= nowMs - afterMs)?.[1];
    if (own === undefined || dueId === undefined) return {};
    const [after, due] = [BigInt(own.position.skipped ?? 0), BigInt(dueId)];
    if (!(await this.#outbox.hasRowBetween(after + 1n, due))) return {};
    const unsaved = siblings.find((source) => findReader(readers, { cluster, source }) === undefined);
    if (unsaved !== undefined)
      return { caveat: `deleteAfter waits for the source ${unsaved}, which has saved no position` };

    // a position says nothing about these rows unless it was checked since the server and the sequence last started
    const life = lifeOf(own);
    const readUpTo = (reader: StoredReader): bigint => (lifeOf(reader) === life ? BigInt(reader.position.last) : 0n);
    const slowest = readers.reduce((a, b) => (readUpTo(b) < readUpTo(a) ? b : a));
    const isHeldUp = readUpTo(slowest) < due;
    const count = await this.#outbox.deleteRead(DELETE_ROWS_MAX, {
      after,
      upTo: isHeldUp ? readUpTo(slowest) : due,
      gaps: readers.flatMap(({ position }) => position.gaps),
      life,
      writtenBefore: readers.map(({ xmin }) => xmin),
    });
    if (!isHeldUp) return { count };
    const waitsFor = `deleteAfter waits for the source ${slowest.source} of the cluster ${slowest.cluster}`;
    return { count, caveat: `${waitsFor}; if it is gone for good, run: ${this.#positions.sqlToRemove(slowest)}` };
  }

  /** Returns a warning if another cluster keeps writing this source's row. */
  #checkOtherWriters(stored: StoredReader | undefined): string | undefined {
    const now = performance.now();
    if (stored !== undefined && this.#last !== undefined && stored.xmin !== this.#last.xmin)
      this.#foreignWritesAt = [...this.#foreignWritesAt, now].slice(-FOREIGN_WRITES_TO_REPORT);
    const recent = this.#foreignWritesAt.filter((time) => now - time < FOREIGN_WRITES_REMEMBERED_MS);
    if (recent.length < FOREIGN_WRITES_TO_REPORT) return undefined;
    return `another cluster named ${this.#settings.cluster} shares the saved position in ${this.#outbox.name}, so either may miss rows while it is down; unless one replaces the other, set another --cluster name`;
  }
}

/** The part of the position's `life` that a page has too. */
function lifeOf({ position }: StoredReader): string {
  return position.life?.split(' ', 2).join(' ') ?? '';
}

/** Adds the position to the stored times. Of the times that are due, only the newest is kept. */
function readTimesOf(
  stored: StoredReader | undefined,
  position: SavedPosition,
  nowMs: number,
  afterMs: number,
): ReadTime[] {
  const stepMs = Math.ceil(afterMs / READ_TIMES);
  const roundedMs = Math.ceil(nowMs / stepMs) * stepMs;
  // after a fork, the same ids name other rows
  const former = stored?.position.forks === position.forks ? (stored?.readTimes ?? []) : [];
  const valid = former.filter(([timeMs, id]) => timeMs < roundedMs && BigInt(id) <= BigInt(position.last));
  const newestDue = valid.findLastIndex(([timeMs]) => timeMs <= nowMs - afterMs);
  return [...valid.slice(Math.max(0, newestDue)), [roundedMs, position.last]];
}
