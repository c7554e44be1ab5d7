/**
 * Writes the journal of the core to the files of core/log/journal/journal-layout.ts. When `append` returns, the operating system has the
 * record, so it survives a crash of the process. It is on the disk itself within a second, or after `sync`. After a failed `append`
 * nothing more is written, because records after a hole could not be read.
 */

import { mkdirSync } from 'node:fs';
import { LIMITS } from '../../base/limits.js';
import { type NodeOptions, OptionError } from '../../config/options.js';
import type { Core } from '../../core/core.js';
import { DISK_BUDGET_FACTOR, RESERVE_SHARE } from '../../core/log/journal/compaction.js';
import type { DiskPace, JournalPort, Restored } from '../../core/log/ports.js';
import { JournalError } from '../../core/runtime/errors.js';
import { checkFormat, removeUnfinished } from './directory.js';
import { type DiskStats, DiskWatch } from './disk-watch.js';
import { FileSet, type RemovalTime } from './file-set.js';
import type { JournalScope } from './header.js';
import { findFiles, JournalReader, type StoredFile } from './journal-reader.js';
import { type DirectoryLock, lockDirectory } from './lock.js';
import { LogWriter } from './log-writer.js';
import { LossWatch } from './loss-watch.js';
import { Manifest } from './manifest.js';
import { Reserve } from './reserve.js';
import { SnapshotWriter } from './snapshot-writer.js';

const SYNC_INTERVAL_MS = 1_000;
/** Room for a start on a full disk, at which the node must store the last entries that its peers send it. */
const START_RESERVE_BYTES = 512 * 1024;
/** Imports (restored backups, and files of older formats) are converted to snapshots, which take up to this many times their size. */
const CONVERSION_FACTOR = 9 / 8;

export class HistoryError extends JournalError {
  override readonly name = 'HistoryError';
  readonly code = 'history-failed';

  constructor(path: string, why: string) {
    super(`could not write history to ${path}: ${why}`);
  }
}

export interface JournalFilesEvents {
  /** `isAlarm`: the operator has to act, for example because history is at risk. */
  onWarning(text: string, isAlarm: boolean): void;
  /**
   * Called once, before the error is thrown. From then on the node must not send anything, even if the error is caught, because
   * it might confirm messages that are not stored.
   */
  onFailure(error: HistoryError): void;
  /** An fsync that the core has asked for has finished. */
  onSynced(): void;
  /** A record has been appended. `slowWriteMs` is how long that took if writes are slow, and otherwise 0. */
  onAppended?(slowWriteMs: number): void;
}

export type JournalOptions = JournalScope & Pick<NodeOptions, 'historyMemory' | 'fsync'>;

export class JournalFiles implements JournalPort {
  readonly #directory: string;
  readonly #events: JournalFilesEvents;
  readonly #stats: DiskStats;
  readonly #lock: DirectoryLock;
  readonly #watch: DiskWatch;
  readonly #losses: LossWatch;
  readonly #manifest: Manifest;
  readonly #reserve: Reserve;
  /** `Disk.open` may still raise `historyMemory`. */
  readonly #options: JournalOptions;
  readonly #timer: NodeJS.Timeout;
  readonly #files: FileSet;
  readonly #logs: LogWriter;
  readonly #snapshots: SnapshotWriter;
  #isRestored = false;
  #areInitialFilesSynced = false;
  /** The saving of snapshots and the deletion of files that are under way. */
  readonly #jobs = new Set<Promise<void>>();
  #failure: HistoryError | null = null;

  /** @throws OptionError if the directory is not accessible, in use, or belongs to another cluster or a later release */
  static async open(
    directory: string,
    options: JournalOptions,
    events: JournalFilesEvents,
    stats: DiskStats,
  ): Promise<JournalFiles> {
    let lock: DirectoryLock | null = null;
    try {
      checkFormat(directory);
      mkdirSync(directory, { recursive: true });
      lock = await lockDirectory(directory);
      const files = findFiles(directory, options);
      await removeUnfinished(directory);
      const journal = new JournalFiles(directory, options, events, stats, lock, files);
      journal.#watch.check();
      const syncing = journal.#syncInitialFiles();
      const alarm = (error: Error): void => events.onWarning(`could not sync ${directory}: ${error.message}`, true);
      if (options.fsync === 'always') await syncing;
      else journal.#track(syncing.catch(alarm));
      return journal;
    } catch (error) {
      await lock?.release();
      throw new OptionError('--data', `--data: ${(error as Error).message}`);
    }
  }

  private constructor(
    directory: string,
    options: JournalOptions,
    events: JournalFilesEvents,
    stats: DiskStats,
    lock: DirectoryLock,
    files: StoredFile[],
  ) {
    this.#directory = directory;
    this.#events = events;
    this.#stats = stats;
    this.#lock = lock;
    const alarm = (text: string): void => events.onWarning(text, true);
    this.#watch = new DiskWatch(directory, () => this.#neededBytes(), stats, alarm);
    this.#losses = new LossWatch(directory, alarm);
    this.#files = new FileSet(directory, files, stats, this.#watch);
    this.#logs = new LogWriter(this.#files, options, this.#watch, {
      onSynced: () => events.onSynced(),
      onSyncFailed: (error) => this.#recordFailure(error),
    });
    this.#snapshots = new SnapshotWriter(this.#files, options, this.#watch, {
      onSaved: (removal) => this.#removeObsolete(removal),
      onFailed: ({ message }) =>
        events.onWarning(`could not compact the history in ${directory}, so it grows: ${message}`, false),
    });
    this.#manifest = new Manifest(directory, options, options.fsync === 'always');
    this.#reserve = new Reserve(directory, () => this.#watch.measureSpace());
    this.#options = options;
    this.#timer = setInterval(() => this.#everySecond(), SYNC_INTERVAL_MS).unref();
  }

  /** If the previous process was killed, its last records may not be on the disk yet. */
  async #syncInitialFiles(): Promise<void> {
    await this.#files.syncAll();
    this.#areInitialFilesSynced = true;
  }

  #everySecond(): void {
    this.#watch.check();
    void this.#losses.check(this.files.map((file) => [file.number, this.#logs.syncedBytesOf(file)]));
    void this.#writeManifest();
    this.#logs.syncIfIdle();
    this.#growReserve();
  }

  /** What is left of the journal's budget on disk, or the room to convert the imports if that is more. */
  #neededBytes(): number {
    const { historyMemory } = this.#options;
    const { diskBytes } = this.#stats;
    const imported = this.files.reduce((sum, { kind, bytes }) => sum + (kind === 'import' ? bytes : 0), 0);
    const forConversion = Math.min(imported, historyMemory) * CONVERSION_FACTOR - (diskBytes - imported);
    return Math.max(historyMemory * DISK_BUDGET_FACTOR - diskBytes - this.#reserve.bytes, forConversion);
  }

  get #snapshotReserveBytes(): number {
    return Math.floor(Math.min(this.#stats.diskBytes, this.#options.historyMemory) * RESERVE_SHARE);
  }

  #growReserve(): void {
    const bytes = START_RESERVE_BYTES + this.#snapshotReserveBytes;
    // the reserve takes at most half of the free room, and none while imports may need it for their conversion
    if (this.freeBytes >= 2 * bytes && this.files.every(({ kind }) => kind !== 'import')) this.#reserve.growTo(bytes);
  }

  /** The previous process's manifest must stay until `restore` has read it, and until that process's files are synced. */
  async #writeManifest(): Promise<void> {
    if (!this.#isRestored || !this.#areInitialFilesSynced) return;
    const own = this.files.filter(({ kind }) => kind !== 'import');
    await this.#manifest.write(own.map((file) => [file.number, this.#logs.syncedBytesOf(file)]));
  }

  get files(): readonly StoredFile[] {
    return this.#files.all;
  }

  get lastNumber(): number {
    return this.#files.lastNumber;
  }

  get pace(): DiskPace {
    return this.#watch.writes.pace;
  }

  get freeBytes(): number {
    return this.#watch.freeBytes;
  }

  /** Loads the history of the previous process into a core that is starting. `isAlone`: that process had no other members. */
  restore(core: Pick<Core, 'restore'>, now: number, isAlone = false): Restored {
    // if the node has replaced its core, the previous one may have left a snapshot unfinished
    this.#snapshots.discard();
    if (this.freeBytes < START_RESERVE_BYTES) this.#reserve.shrinkTo(this.#snapshotReserveBytes);
    const reader = new JournalReader(this.#directory, this.files, isAlone, this.#events.onWarning);
    const restored = core.restore(reader.records(this.#manifest.read()), now, reader);
    this.#isRestored = true;
    this.#files.markDamaged(reader.unreadable);
    if (restored.damaged > 0) {
      // the core does not say which files have the invalid records
      this.#files.markDamaged(this.files.map(({ path }) => path));
      const kept = 'the files that were read are kept as history-*.log.damaged';
      this.#events.onWarning(`${restored.damaged} records in ${this.#directory} are not valid; ${kept}`, true);
    }
    this.#removeObsolete('in background');
    if (this.files.length === 0) this.#claimDirectory();
    this.#growReserve();
    return { ...restored, damaged: restored.damaged + reader.damagedPlaces };
  }

  /** Begins an empty file, because its header says to which cluster the directory belongs, and which releases can use it. */
  #claimDirectory(): void {
    try {
      this.#logs.beginFile();
    } catch {
      // the first record tries again
    }
  }

  /** Resolves once everything is on the disk, or writing has failed. */
  async close(): Promise<void> {
    clearInterval(this.#timer);
    this.#losses.close();
    const reserveClosed = this.#reserve.close();
    if (this.#snapshots.state === 'writing' || this.#failure !== null) this.#snapshots.discard();
    this.#logs.endFile();
    // after a failure nothing is awaited, because its cause may be an fsync that never ends
    if (this.#failure === null) {
      await this.#logs.syncAll();
      while (this.#jobs.size > 0) await Promise.all(this.#jobs);
      await Promise.all([this.#writeManifest(), reserveClosed]);
    }
    this.#logs.closeAll();
    await this.#lock.release();
  }

  // the log files

  /** @throws HistoryError */
  append(record: Uint8Array): void {
    if (this.#failure !== null) throw this.#failure;
    if (record.length === 0) throw new Error('a record must not be empty');
    if (record.length > LIMITS.diskRecordBytesMax) this.fail(`a record of ${record.length} bytes is too large`);
    try {
      this.#watch.timeWrite(record.length, () => this.#logs.append(record));
      this.#events.onAppended?.(this.#watch.writes.slowWriteMs);
    } catch (error) {
      if (this.#snapshots.state === 'idle') throw this.#recordFailure(error);
      // the snapshot may have taken the room, so try again without it
      this.#snapshots.fail(error);
      this.append(record);
    }
  }

  fail(why: string): never {
    throw this.#recordFailure(why);
  }

  #recordFailure(why: unknown): HistoryError {
    if (this.#failure === null) {
      this.#failure = new HistoryError(this.#logs.path, why instanceof Error ? why.message : String(why));
      this.#logs.stopSyncing();
      this.#snapshots.stop();
      this.#events.onFailure(this.#failure);
    }
    return this.#failure;
  }

  get appended(): number {
    return this.#logs.appended;
  }

  get synced(): number {
    return this.#logs.synced;
  }

  sync(): void {
    this.#logs.requestSync();
  }

  // snapshots

  get isSavingSnapshot(): boolean {
    return this.#snapshots.state === 'saving';
  }

  releaseReserve(): void {
    this.#reserve.shrinkTo(0);
  }

  beginSnapshot(shard: number): boolean {
    this.#logs.endFile();
    return this.#snapshots.begin(shard);
  }

  addToSnapshot(...records: Uint8Array[]): boolean {
    return this.#snapshots.add(...records);
  }

  endSnapshot(): boolean {
    const hasEnded = this.#snapshots.end();
    if (hasEnded) this.#track(this.#snapshots.save());
    return hasEnded;
  }

  saveSnapshotNow(): void {
    this.#snapshots.saveNow();
  }

  #removeObsolete(time: RemovalTime): void {
    const warn = ({ message }: Error): void =>
      this.#events.onWarning(`could not delete old history: ${message}`, false);
    for (const file of this.#files.takeObsolete()) {
      this.#logs.closeFile(file.number);
      this.#track(this.#files.remove(file, time).catch(warn));
    }
  }

  #track(job: Promise<void>): void {
    this.#jobs.add(job);
    void job.then(() => this.#jobs.delete(job));
  }
}
