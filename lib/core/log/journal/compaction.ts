/**
 * Keeps the journal within its budget on disk. The slots are divided into shards, and a snapshot of a shard replaces
 * its earlier records (journal-layout.ts). Snapshots are written one at a time, so the disk needs spare room for only
 * one. A *round* is one snapshot of every shard.
 *
 * Each new record adds its bytes to the *debt*, and each snapshot pays off a share of it. The next snapshot is due when
 * the debt reaches that share, which spreads the work evenly.
 */

import { assert } from '../../runtime/errors.js';
import type { Slices } from '../../runtime/slices.js';
import type { Timer } from '../../runtime/timer-queue.js';
import type { ChannelsPorts, JournalPort } from '../ports.js';
import { COPY_STEP_BYTES, COPY_STEP_COST, copyStore } from '../replication/slot-copy.js';
import type { ChannelStore } from '../storage/store.js';
import { type JournalFile, NO_SNAPSHOT, newestSnapshots, SHARDS, shardOf } from './journal-layout.js';

/** The journal never needs more than this many times the memory for history. */
export const DISK_BUDGET_FACTOR = 2.5;
/**
 * The reserve is a file that takes this share of the history, within the budget, and is given up when the disk is full. It has room
 * for three average snapshots, because it must hold the largest one, and the new records that arrive during a round.
 */
export const RESERVE_SHARE = 3 / SHARDS;
/** Files are worth rewriting for their size if that frees this share of them. */
const WASTE_SHARE = 1 / 8;

/**
 * All shards get a snapshot before the log files grow to this share of the memory. More would save writes, but a start has to
 * read half of the log files, and that takes longer than reading snapshots.
 */
const LOGS_SHARE_MAX = 1 / 3;
/** In all snapshots together, the ids of removed messages take at most this share of the memory. */
const IDS_SHARE = 1 / 16;
const ID_BYTES = 8;
/** If the journal might grow beyond this share of its budget, snapshots come early. */
const EARLY_SHARE = 0.88;
/** Beyond this share, they block the node until they are on the disk. */
const BLOCKING_SHARE = 0.96;
/** An early snapshot still waits for a debt of this share of the budget, in case the snapshots alone nearly fill the budget. */
const EARLY_DEBT_SHARE = 1 / 640;
/**
 * A snapshot is late if it is still being written when the next one is due. To catch up, the node then writes this many
 * bytes of it for each byte of new records.
 */
const LATE_BYTES_PER_BYTE = 16;
/**
 * A snapshot catches up in writes of about this size. It is often late because the disk is slow, and a write for each
 * record would then block the node for many times the disk's latency.
 */
const BATCH_BYTES = 4 * 1024 * 1024;
/** A snapshot that is on time rests for `REST_MS` after every `STEPS_AT_ONCE` steps, which keeps it below 50 MB/s. The disk also has new entries to write. */
const REST_MS = 10;
const STEPS_AT_ONCE = 16;
/** After a snapshot has failed, the next one waits this long. */
const RETRY_MS = 10_000;
/** All files are rewritten to erase deleted messages, but at most once in this time. */
const DELETED_KEPT_MS = 10 * 60_000;
/** Files that are too large are replaced at most this often, because snapshots may take more than the history in memory. */
const SHRINK_INTERVAL_MS = 60_000;
/** Even empty snapshots take a block each. */
const FREE_BYTES_MIN = 128 * 1024;
/** History that takes this share of its memory has stopped growing, because new messages evict old ones. */
const FULL_HISTORY_SHARE = 0.98;
/** On a nearly full disk, a round of snapshots is worthwhile once log files take this share of the journal. */
const LOGS_SHARE_MIN = 1 / 64;
/** Each start adds a file. Above this number, snapshots replace them. */
const FILES_MAX = 4 * SHARDS;

export class Compaction {
  readonly #store: ChannelStore;
  readonly #port: JournalPort;
  readonly #slices: Pick<Slices, 'now'>;
  readonly #flushLog: () => void;
  readonly #continueInSlices: () => void;
  /** Yields what the snapshot still lacks; null if none is being written. */
  #snapshot: Generator<Uint8Array> | null = null;
  /** Bytes of new records for which no snapshot has been begun yet. */
  #debt = 0;
  /** The debt at which `onWritten` next checks whether a snapshot is due. */
  #checkAtDebt = 0;
  /** `ChannelStore.addedBytes` at the last record. */
  #addedBytes = 0;
  /** All files with lower numbers are to be replaced as soon as possible. */
  #replaceBelow = 0;
  readonly #nextStep: Timer;
  #retryAt = 0;
  #nextShrinkAt = 0;
  #hasStartedOnFullDisk = false;
  /** When the last rewrite of all files was requested. */
  #replacedAt = 0;
  /** `Deletions.staleMarks` at that time. */
  #staleMarks = 0;
  /** The files have records that the start did not read, because snapshots replace them. They may contain deleted messages. */
  #hasUnreadRecords = false;

  /** `flushLog` writes the records that wait, which must come before a snapshot that includes them. */
  constructor(
    store: ChannelStore,
    port: JournalPort,
    { slices, timers }: Pick<ChannelsPorts, 'slices' | 'timers'>,
    flushLog: () => void,
  ) {
    this.#store = store;
    this.#port = port;
    this.#slices = slices;
    this.#flushLog = flushLog;
    this.#continueInSlices = slices.job(() => this.#writeSome());
    this.#nextStep = timers.create((now) => this.#step(now));
  }

  onRestored(isDamaged: boolean, now: number): void {
    const { files } = this.#port;
    const newest = Math.max(...newestSnapshots(files));
    this.#debt = bytesOf(files.filter(({ kind, number }) => kind === 'log' && number > newest));
    this.#addedBytes = this.#store.addedBytes;
    this.#hasStartedOnFullDisk = this.#lacksRoom;
    // a new record may need room on the disk before the first snapshot would release the reserve
    this.#releaseReserveIfUseful();
    const hasDeleted = this.#store.deletions.staleMarks > 0;
    if (isDamaged || hasDeleted || files.some(({ kind }) => kind === 'import')) return this.#replaceAll(now);
    this.#replacedAt = now;
    this.#hasUnreadRecords = files.some(({ kind, number }) => kind === 'log' && number < newest);
  }

  /** Skips the wait of `DELETED_KEPT_MS`, because other nodes may have deleted the messages minutes ago. */
  eraseSoon(): void {
    this.#replacedAt = Number.NEGATIVE_INFINITY;
  }

  /** Call it about once a second. */
  check(now: number): void {
    const mayHoldDeleted = this.#hasUnreadRecords || this.#store.deletions.staleMarks > this.#staleMarks;
    const hasDeleted = mayHoldDeleted && now - this.#replacedAt >= DELETED_KEPT_MS;
    // a start would trim the entries before it reads the hold that needs them
    const hasOutdatedHold = this.#store.holds.takeHasReclaimed();
    if (hasDeleted || hasOutdatedHold || (!this.#isReplacing && this.#takeShrinkIfDue(now))) this.#replaceAll(now);
    this.#nextStep.setAtLatest(now);
  }

  /**
   * Whether to rewrite the files because they are too many or too large. Snapshots are normally driven by new records,
   * so an idle node would otherwise never free the space of expired messages, or adapt to a lower `--history-memory`.
   */
  #takeShrinkIfDue(now: number): boolean {
    const { files, freeBytes } = this.#port;
    if (files.length > FILES_MAX) return true;
    const limit = Math.min(this.#budget, (bytesOf(files) + freeBytes) * EARLY_SHARE);
    if (now < this.#nextShrinkAt || !this.#hasWaste || this.#peakOf(files) <= limit) return false;
    this.#nextShrinkAt = now + SHRINK_INTERVAL_MS;
    return true;
  }

  #replaceAll(now: number): void {
    this.#flushLog();
    this.#replacedAt = now;
    this.#staleMarks = this.#store.deletions.staleMarks;
    this.#hasUnreadRecords = false;
    this.#replaceBelow = this.#port.lastNumber + 1;
    this.#nextStep.setAt(now);
  }

  get #isReplacing(): boolean {
    return Math.min(...newestSnapshots(this.#port.files)) < this.#replaceBelow;
  }

  #step(now: number): void {
    if (this.#snapshot !== null) return this.#continueInSlices();
    if (now < this.#retryAt || !this.#isDue()) return;
    if (this.#port.isSavingSnapshot) this.#nextStep.setAt(now + REST_MS);
    else if (this.#tryToBegin()) this.#continueInSlices();
  }

  /** A record has been appended to the log file. */
  onWritten(bytes: number): void {
    // the growth in memory counts if it is larger, because a new channel takes few bytes on disk, but long to restore
    const added = Math.max(bytes, this.#store.addedBytes - this.#addedBytes);
    this.#addedBytes = this.#store.addedBytes;
    this.#debt += added;
    if (this.#debt < this.#checkAtDebt) return;
    const debtMin = Math.min(this.#debtPerSnapshot, this.#budget * EARLY_DEBT_SHARE);
    if (this.#debt < debtMin) this.#checkAtDebt = debtMin;
    else this.#keepUp(added);
  }

  #keepUp(added: number): void {
    const { now } = this.#slices;
    if (now >= this.#retryAt) {
      const peak = this.#peakOf(this.#port.files.filter(({ kind }) => kind !== 'import'));
      if (peak > this.#budget * BLOCKING_SHARE) this.#saveOneNow();
      for (let i = 0; i < SHARDS && this.#mustMakeRoom && now >= this.#retryAt; i++) {
        const hasBegun = this.#saveOneNow();
        if (!hasBegun) break;
      }
    }
    if (!this.#isDueEarly && this.#debt < this.#debtPerSnapshot) {
      // no check is needed until the journal has grown noticeably
      this.#checkAtDebt = this.#debt + Math.min(this.#debtPerSnapshot, this.#usableBytes * EARLY_DEBT_SHARE) / 4;
    } else if (this.#snapshot === null) this.#nextStep.setAtLatest(now);
    else this.#write(added * LATE_BYTES_PER_BYTE);
  }

  /** Blocks until the present snapshot, or a new one, is on the disk. Returns false if none could be begun. */
  #saveOneNow(): boolean {
    if (this.#snapshot === null && !this.#port.isSavingSnapshot && !this.#tryToBegin()) return false;
    this.#write(Number.POSITIVE_INFINITY);
    this.#port.saveSnapshotNow();
    return true;
  }

  // when a snapshot is due

  get #budget(): number {
    return this.#store.options.historyBytesPerNode * (DISK_BUDGET_FACTOR - RESERVE_SHARE);
  }

  /** The budget, or less if the disk is too small for it. */
  get #usableBytes(): number {
    return Math.min(this.#budget, bytesOf(this.#port.files) + this.#port.freeBytes);
  }

  get #debtPerSnapshot(): number {
    const { journalBytesMin, journalGrowth, historyBytesPerNode } = this.#store.options;
    const logBytes = Math.max(journalBytesMin, this.#store.bytes * (journalGrowth - 1));
    return Math.min(logBytes, historyBytesPerNode * LOGS_SHARE_MAX) / SHARDS;
  }

  /**
   * The most that these files would take, if all shards got a snapshot now. A new snapshot lies beside the old one for a moment, and
   * all of them together cannot have grown by more than the other files contain.
   */
  #peakOf(files: readonly JournalFile[]): number {
    const snapshots = files.filter(({ kind }) => kind === 'snapshot');
    const total = bytesOf(files);
    return total + Math.min(this.#store.bytes, largestSnapshotBytes(files) + total - bytesOf(snapshots));
  }

  get #averageSnapshotBytesMax(): number {
    return Math.min(this.#store.bytes, bytesOf(this.#port.files)) / SHARDS;
  }

  /** The room that snapshots take before they free any. Nothing can be deleted until every shard has one. */
  get #neededBytes(): number {
    const shardsWithoutSnapshot = newestSnapshots(this.#port.files).filter((number) => number === NO_SNAPSHOT).length;
    return this.#averageSnapshotBytesMax * Math.max(1, shardsWithoutSnapshot);
  }

  /**
   * The disk lacks the room for a round of snapshots, plus a margin for new records and for shards that have grown. No log file can be
   * deleted without a new snapshot of the largest shard, so its size counts, up to that of the reserve.
   */
  get #lacksRoom(): boolean {
    const largest = Math.min(largestSnapshotBytes(this.#port.files), this.#store.bytes * RESERVE_SHARE);
    const margin = Math.max(this.#averageSnapshotBytesMax, FREE_BYTES_MIN);
    return this.#port.freeBytes < Math.max(this.#neededBytes, largest) + margin;
  }

  /** The disk is nearly full, and snapshots would help. */
  get #mustMakeRoom(): boolean {
    if (!this.#lacksRoom) return false;
    const { files } = this.#port;
    // the first round of snapshots frees little, but later there would be no room for it
    if (this.#hasWaste || newestSnapshots(files).includes(NO_SNAPSHOT)) return true;
    // the snapshots of a full history do not grow, so a round of them frees as much as the log files take
    const logBytes = bytesOf(files.filter(({ kind }) => kind === 'log'));
    return this.#isHistoryFull && logBytes >= bytesOf(files) * LOGS_SHARE_MIN;
  }

  /**
   * A history that is still growing would only fill the reserve too. Such a node must stop with its reserve intact, so that it can
   * start again with less memory for history.
   */
  #releaseReserveIfUseful(): void {
    if (this.#hasStartedOnFullDisk && this.#lacksRoom && (this.#hasWaste || this.#isHistoryFull))
      this.#port.releaseReserve();
  }

  get #isHistoryFull(): boolean {
    return this.#store.bytes >= this.#store.options.historyBytesPerNode * FULL_HISTORY_SHARE;
  }

  get #hasWaste(): boolean {
    return this.#store.bytes < bytesOf(this.#port.files) * (1 - WASTE_SHARE);
  }

  get #isDueEarly(): boolean {
    const usable = this.#usableBytes;
    return this.#debt >= usable * EARLY_DEBT_SHARE && this.#peakOf(this.#port.files) > usable * EARLY_SHARE;
  }

  #isDue(): boolean {
    return this.#isReplacing || this.#debt >= this.#debtPerSnapshot || this.#isDueEarly;
  }

  // writing a snapshot

  /** Begins with the shard whose snapshot is oldest. Returns false if snapshots would only use up the room that new records need. */
  #tryToBegin(): boolean {
    this.#releaseReserveIfUseful();
    // unlike a failure, this does not wait for `RETRY_MS`: the next record may find room, or a reason to release the reserve
    if (this.#port.freeBytes < this.#neededBytes) return false;
    const snapshots = newestSnapshots(this.#port.files);
    const shard = snapshots.indexOf(Math.min(...snapshots));
    this.#flushLog();
    assert(this.#snapshot === null, 'one snapshot is written at a time');
    if (!this.#port.beginSnapshot(shard)) return this.#giveUp();
    const idsMax = Math.floor((this.#store.options.historyBytesPerNode * IDS_SHARE) / SHARDS / ID_BYTES);
    this.#snapshot = copyStore(this.#store, (slot) => shardOf(slot.number) === shard, idsMax);
    // after a long delay, one round of snapshots is enough to catch up
    this.#debt = Math.max(0, Math.min(this.#debt, SHARDS * this.#debtPerSnapshot) - this.#debtPerSnapshot);
    this.#checkAtDebt = 0;
    return true;
  }

  *#writeSome(): Generator<number, void> {
    for (let i = 0; i < STEPS_AT_ONCE && this.#snapshot !== null; i++) {
      this.#write(COPY_STEP_BYTES);
      yield COPY_STEP_COST;
    }
    this.#nextStep.setAt(this.#slices.now + REST_MS);
  }

  /** Adds about this many bytes to the snapshot, and ends it once it is complete. */
  #write(bytes: number): void {
    for (let left = bytes; left > 0 && this.#snapshot !== null;) {
      const batch = takeBatch(this.#snapshot, Math.min(left, BATCH_BYTES));
      left -= batch.bytes;
      if (batch.bytes > 0 && !this.#port.addToSnapshot(...batch.records)) this.#giveUp();
      else if (batch.isLast) {
        this.#snapshot = null;
        if (!this.#port.endSnapshot()) this.#giveUp();
      }
    }
  }

  #giveUp(): false {
    this.#snapshot?.return(undefined);
    this.#snapshot = null;
    this.#retryAt = this.#slices.now + RETRY_MS;
    return false;
  }
}

/** Takes records until they have `bytesMin` bytes, or the snapshot has no more. */
function takeBatch(
  snapshot: Iterator<Uint8Array>,
  bytesMin: number,
): { readonly records: Uint8Array[]; readonly bytes: number; readonly isLast: boolean } {
  const records: Uint8Array[] = [];
  let bytes = 0;
  while (bytes < bytesMin) {
    const step = snapshot.next();
    if (step.done === true) return { records, bytes, isLast: true };
    bytes += step.value.length;
    // a record may point into the store, so it is copied if another step follows
    records.push(bytes < bytesMin ? Buffer.from(step.value) : step.value);
  }
  return { records, bytes, isLast: false };
}

function largestSnapshotBytes(files: readonly JournalFile[]): number {
  return Math.max(0, ...files.filter(({ kind }) => kind === 'snapshot').map(({ bytes }) => bytes));
}

function bytesOf(files: readonly JournalFile[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}
