/**
 * Writes the journal of the core to the files of core/log/journal/journal-layout.ts. When `append` returns, the operating system has the
 * record, so it survives a crash of the process. It is on the disk itself within a second, or after `sync`. After a failed `append`
 * nothing more is written, because records after a hole could not be read.
 */

import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { LIMITS } from '../../base/limits.js';
import { type NodeOptions, OptionError } from '../../config/options.js';
import type { Core } from '../../core/core.js';
import { DISK_BUDGET_FACTOR, RESERVE_SHARE } from '../../core/log/journal/compaction.js';
import { obsoleteFiles } from '../../core/log/journal/journal-layout.js';
import type { JournalPort, Restored } from '../../core/log/ports.js';
import { JournalError } from '../../core/runtime/errors.js';
import {
  checkFormat,
  journalFile,
  removeAndFree,
  removeUnfinished,
  setAside,
  syncDirectory,
  syncToDisk,
} from './directory.js';
import { type DiskStats, DiskWatch } from './disk-watch.js';
import { headerOf, type JournalScope } from './header.js';
import { findFiles, JournalReader, type StoredFile } from './journal-reader.js';
import { type DirectoryLock, lockDirectory } from './lock.js';
import { Manifest } from './manifest.js';
import { OpenFile } from './open-file.js';
import { Reserve } from './reserve.js';
import { SnapshotFile } from './snapshot-file.js';

const SYNC_INTERVAL_MS = 1_000;
/** Room for the last entries that nodes send each other when they start on full disks. */
const START_RESERVE_BYTES = 512 * 1024;
/** Converting imports takes this many times their size: a snapshot of each shard, and a margin. */
const CONVERSION_FACTOR = 9 / 8;
/** With less free room than this share of the files, new records could fill the disk before a deletion in the background ends. */
const SCARCE_ROOM_SHARE = 1 / 2;

/** Writing has failed. */
export class HistoryError extends JournalError {
  override readonly name = 'HistoryError';
  readonly code = 'history-failed';

  constructor(path: string, why: string) {
    super(`could not write history to ${path}: ${why}`);
  }
}

export interface JournalFilesEvents {
  onWarning(text: string, isAlarm: boolean): void;
  /**
   * Called once, before the error is thrown. From then on the node must not send anything, even if the error is caught, because
   * it might confirm messages that are not stored.
   */
  onFailure(error: HistoryError): void;
  /** An fsync that the core has asked for has finished. */
  onSynced(): void;
}

export type JournalOptions = JournalScope & Pick<NodeOptions, 'historyMemory' | 'fsync'>;

export class JournalFiles implements JournalPort {
  readonly #directory: string;
  readonly #scope: JournalScope;
  readonly #events: JournalFilesEvents;
  readonly #stats: DiskStats;
  readonly #lock: DirectoryLock;
  readonly #watch: DiskWatch;
  readonly #manifest: Manifest;
  readonly #reserve: Reserve;
  readonly #historyMemory: number;
  readonly #timer: NodeJS.Timeout;
  readonly #firstNumber: number;
  /** The files that this process found at its start, or has written. A file that is copied in later is left for the next start. */
  #files: StoredFile[];
  #lastNumber: number;
  /** Files that could not be read whole. They are set aside instead of deleted. */
  #unreadable = new Set<string>();
  /** The log file that `append` writes to; null until the next record. */
  #log: { readonly file: OpenFile; readonly stored: StoredFile } | null = null;
  /** That one, and earlier ones that are not on the disk yet, by their numbers. */
  readonly #openLogs = new Map<number, OpenFile>();
  #snapshot: SnapshotFile | null = null;
  #isRestored = false;
  #areFoundSynced = false;
  #appended = 0;
  #synced = 0;
  /** The highest `appended` for which the core waits. */
  #awaited = 0;
  #syncing: Promise<void> | null = null;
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
      const syncing = journal.#syncFound();
      if (options.fsync === 'always') await syncing;
      else
        journal.#track(
          syncing.catch((error: Error) => events.onWarning(`could not sync ${directory}: ${error.message}`, true)),
        );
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
    this.#scope = options;
    this.#events = events;
    this.#stats = stats;
    this.#lock = lock;
    this.#files = files;
    this.#lastNumber = files.at(-1)?.number ?? 0;
    this.#firstNumber = this.#lastNumber + 1;
    for (const { bytes } of files) stats.diskBytes += bytes;
    this.#watch = new DiskWatch(
      directory,
      () => this.#neededBytes(),
      stats,
      (text) => events.onWarning(text, true),
    );
    this.#manifest = new Manifest(directory, options, options.fsync === 'always');
    this.#reserve = new Reserve(directory, () => this.#watch.measureSpace());
    this.#historyMemory = options.historyMemory;
    this.#timer = setInterval(() => this.#everySecond(), SYNC_INTERVAL_MS).unref();
  }

  /** A process that was killed has left its last records to the operating system. */
  async #syncFound(): Promise<void> {
    for (const { path } of [...this.#files]) {
      // a snapshot may have replaced the file meanwhile
      await syncToDisk(path).catch((error: NodeJS.ErrnoException) => error.code === 'ENOENT' || Promise.reject(error));
    }
    if (this.#files.length > 0) await syncDirectory(this.#directory);
    this.#areFoundSynced = true;
  }

  #everySecond(): void {
    this.#watch.check();
    void this.#writeManifest();
    this.#startSync();
    this.#growReserve();
  }

  /** The rest of the budget, or room to convert the imports if that is more. */
  #neededBytes(): number {
    const imported = this.#files.reduce((sum, { kind, bytes }) => sum + (kind === 'import' ? bytes : 0), 0);
    const toConvert = Math.min(imported, this.#historyMemory) * CONVERSION_FACTOR - (this.#stats.diskBytes - imported);
    return Math.max(this.#historyMemory * DISK_BUDGET_FACTOR - this.#stats.diskBytes - this.#reserve.bytes, toConvert);
  }

  get #snapshotReserveBytes(): number {
    return Math.floor(Math.min(this.#stats.diskBytes, this.#historyMemory) * RESERVE_SHARE);
  }

  #growReserve(): void {
    const bytes = START_RESERVE_BYTES + this.#snapshotReserveBytes;
    // a conversion may need all the room
    if (this.freeBytes >= 2 * bytes && this.#files.every(({ kind }) => kind !== 'import')) this.#reserve.growTo(bytes);
  }

  /** Before `restore`, the manifest of the previous process must stay. */
  async #writeManifest(): Promise<void> {
    if (!this.#isRestored || !this.#areFoundSynced) return;
    const own = this.#files.filter(({ kind }) => kind !== 'import');
    await this.#manifest.write(
      own.map(({ number, bytes }) => [number, this.#openLogs.get(number)?.syncedBytes ?? bytes]),
    );
  }

  get files(): readonly StoredFile[] {
    return this.#files;
  }

  get lastNumber(): number {
    return this.#lastNumber;
  }

  get freeBytes(): number {
    return this.#watch.freeBytes;
  }

  /** Loads the history of the previous process into a core that is starting. `isAlone`: it had no other members. */
  restore(core: Pick<Core, 'restore'>, now: number, isAlone = false): Restored {
    // a node that starts over has had a core before
    this.#discardSnapshot();
    if (this.freeBytes < START_RESERVE_BYTES) this.#reserve.shrinkTo(this.#snapshotReserveBytes);
    const reader = new JournalReader(this.#directory, this.#files, isAlone, this.#events.onWarning);
    const restored = core.restore(reader.records(this.#manifest.read()), now, reader);
    this.#isRestored = true;
    this.#unreadable = reader.unreadable;
    if (restored.damaged > 0) {
      // the core does not say in which files they are
      for (const { path } of this.#files) this.#unreadable.add(path);
      const kept = 'the files that were read are kept as history-*.log.damaged';
      this.#events.onWarning(`${restored.damaged} records in ${this.#directory} are not valid; ${kept}`, true);
    }
    this.#removeObsolete();
    if (this.#files.length === 0) this.#claimDirectory();
    this.#growReserve();
    return { ...restored, damaged: restored.damaged + reader.damagedPlaces };
  }

  /** The header of a file says to which cluster the directory belongs, and which releases can use it. */
  #claimDirectory(): void {
    try {
      this.#beginLog();
    } catch {
      // the first record tries again
    }
  }

  /** Resolves once everything is on the disk, or writing has failed. */
  async close(): Promise<void> {
    clearInterval(this.#timer);
    const reserveClosed = this.#reserve.close();
    if (this.#snapshot?.isWriting || this.#failure !== null) this.#discardSnapshot();
    this.#log = null;
    // the failure may be an fsync that never ends
    if (this.#failure === null) {
      await this.#syncing;
      this.#startSync();
      await this.#syncing;
      while (this.#jobs.size > 0) await Promise.all(this.#jobs);
      await Promise.all([this.#writeManifest(), reserveClosed]);
    }
    for (const file of this.#openLogs.values()) file.close();
    this.#openLogs.clear();
    await this.#lock.release();
  }

  // the log files

  /** @throws HistoryError */
  append(record: Uint8Array): void {
    if (this.#failure !== null) throw this.#failure;
    if (record.length === 0) throw new Error('a record must not be empty');
    if (record.length > LIMITS.diskRecordBytesMax) this.fail(`a record of ${record.length} bytes is too large`);
    try {
      const { file, stored } = this.#log ?? this.#beginLog();
      stored.bytes += this.#count(file.write(record));
      this.#appended++;
    } catch (error) {
      if (this.#snapshot === null) throw this.#fail(this.#logPath, error);
      // the snapshot may have taken the room
      this.#onSnapshotFailed(error);
      this.append(record);
    }
  }

  get #logPath(): string {
    return this.#log?.file.path ?? journalFile(this.#directory, this.#lastNumber).path;
  }

  #beginLog(): { readonly file: OpenFile; readonly stored: StoredFile } {
    const { number, path } = this.#nextFile();
    const file = new OpenFile(path);
    try {
      this.#count(file.write(headerOf(this.#scope, { role: { kind: 'log' } })));
    } catch (error) {
      file.close();
      rmSync(path, { force: true });
      throw error;
    }
    this.#log = { file, stored: { kind: 'log', number, path, bytes: file.bytes } };
    this.#files.push(this.#log.stored);
    this.#openLogs.set(number, file);
    return this.#log;
  }

  #nextFile(): { readonly number: number; readonly path: string } {
    for (;;) {
      const file = journalFile(this.#directory, ++this.#lastNumber);
      if (!existsSync(file.path)) return file;
    }
  }

  #count(bytes: number): number {
    this.#stats.diskWritten += bytes;
    this.#stats.diskBytes += bytes;
    return bytes;
  }

  /** @throws HistoryError */
  fail(why: string): never {
    throw this.#fail(this.#logPath, why);
  }

  #fail(path: string, why: unknown): HistoryError {
    if (this.#failure === null) {
      this.#failure = new HistoryError(path, why instanceof Error ? why.message : String(why));
      this.#events.onFailure(this.#failure);
    }
    return this.#failure;
  }

  // fsync

  get appended(): number {
    return this.#appended;
  }

  get synced(): number {
    return this.#synced;
  }

  sync(): void {
    this.#awaited = this.#appended;
    this.#startSync();
  }

  #startSync(): void {
    if (this.#syncing !== null || this.#failure !== null || this.#synced === this.#appended) return;
    const appended = this.#appended;
    this.#syncing = this.#watch.timeSync(this.#syncLogs()).then(
      () => {
        const wasAwaited = this.#awaited > this.#synced;
        this.#synced = appended;
        this.#syncing = null;
        if (this.#awaited > appended) this.#startSync();
        if (wasAwaited) this.#events.onSynced();
      },
      (error: unknown) => void this.#fail(this.#logPath, error),
    );
  }

  async #syncLogs(): Promise<void> {
    for (const [number, file] of [...this.#openLogs]) {
      const isNew = file.syncedBytes === 0;
      await file.sync();
      if (isNew) await syncDirectory(this.#directory);
      if (file !== this.#log?.file && file.syncedBytes === file.bytes) this.#closeLog(number);
    }
  }

  #closeLog(number: number): void {
    this.#openLogs.get(number)?.close();
    this.#openLogs.delete(number);
  }

  // snapshots

  get isSavingSnapshot(): boolean {
    return this.#snapshot?.isWriting === false;
  }

  releaseReserve(): void {
    this.#reserve.shrinkTo(0);
  }

  beginSnapshot(shard: number): boolean {
    this.#log = null;
    return this.#attempt(() => {
      const { number, path } = this.#nextFile();
      this.#snapshot = new SnapshotFile(path, number, shard);
      this.#count(this.#snapshot.write(headerOf(this.#scope, { role: { kind: 'snapshot', shard } })));
    });
  }

  addToSnapshot(record: Uint8Array): boolean {
    const snapshot = this.#snapshot;
    return snapshot !== null && this.#attempt(() => this.#count(snapshot.write(record)));
  }

  endSnapshot(): boolean {
    const snapshot = this.#snapshot;
    if (snapshot === null || !this.#attempt(() => this.#count(snapshot.end()))) return false;
    // `saveSnapshotNow` or a failure may come first
    const ifCurrent = (act: (error?: unknown) => void) => (error?: unknown) =>
      snapshot === this.#snapshot ? act(error) : undefined;
    const saving = this.#watch.timeSync(snapshot.save(this.#directory));
    this.#track(
      saving.then(
        ifCurrent(() => this.#onSaved(snapshot)),
        ifCurrent((error) => this.#onSnapshotFailed(error)),
      ),
    );
    return true;
  }

  saveSnapshotNow(): void {
    const snapshot = this.#snapshot;
    if (snapshot !== null && this.#attempt(() => snapshot.saveNow(this.#directory))) this.#onSaved(snapshot, true);
  }

  #attempt(step: () => void): boolean {
    if (this.#failure !== null) return false;
    try {
      step();
      return true;
    } catch (error) {
      this.#onSnapshotFailed(error);
      return false;
    }
  }

  #onSnapshotFailed(error: unknown): void {
    this.#discardSnapshot();
    const text = `could not compact the history in ${this.#directory}, so it grows: ${(error as Error).message}`;
    this.#events.onWarning(text, false);
  }

  #discardSnapshot(): void {
    this.#stats.diskBytes -= this.#snapshot?.bytes ?? 0;
    this.#snapshot?.discard();
    this.#snapshot = null;
  }

  #onSaved({ number, shard, path, bytes }: SnapshotFile, isUrgent = false): void {
    this.#snapshot = null;
    this.#files = [...this.#files, { kind: 'snapshot' as const, shard, number, path, bytes }];
    this.#files.sort((a, b) => a.number - b.number);
    this.#removeObsolete(isUrgent);
  }

  /** `isUrgent`: the room is needed in this turn. */
  #removeObsolete(isUrgent = false): void {
    const obsolete = obsoleteFiles(this.#files, this.#firstNumber);
    this.#files = this.#files.filter((file) => !obsolete.includes(file));
    for (const file of obsolete) this.#track(this.#remove(file, isUrgent));
  }

  async #remove({ number, path, bytes }: StoredFile, isUrgent: boolean): Promise<void> {
    this.#closeLog(number);
    try {
      if (this.#unreadable.delete(path)) await setAside(path);
      else if (this.freeBytes < this.#stats.diskBytes * SCARCE_ROOM_SHARE) removeAndFree(path);
      else if (isUrgent) rmSync(path, { force: true });
      else await rm(path, { force: true });
    } catch (error) {
      return this.#events.onWarning(`could not delete old history: ${(error as Error).message}`, false);
    }
    this.#stats.diskBytes -= bytes;
    this.#watch.measureSpace();
  }

  #track(job: Promise<void>): void {
    this.#jobs.add(job);
    void job.then(() => this.#jobs.delete(job));
  }
}
