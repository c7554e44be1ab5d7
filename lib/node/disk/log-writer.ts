/** Appends records to the log files, and syncs them. One fsync runs at a time, and covers all records appended before it began. */
import { rmSync } from 'node:fs';
import { journalFile, syncDirectory } from './directory.js';
import type { DiskWatch } from './disk-watch.js';
import type { FileSet } from './file-set.js';
import { headerOf, type JournalScope } from './header.js';
import type { StoredFile } from './journal-reader.js';
import { OpenFile } from './open-file.js';

interface LogWriterEvents {
  /** An fsync has finished that covers records for which `requestSync` was called. */
  onSynced(): void;
  onSyncFailed(error: unknown): void;
}

interface CurrentLog {
  readonly file: OpenFile;
  readonly stored: StoredFile;
}

export class LogWriter {
  readonly #files: FileSet;
  readonly #scope: JournalScope;
  readonly #watch: DiskWatch;
  readonly #events: LogWriterEvents;
  /** The file that `append` writes to; null until the next record. */
  #current: CurrentLog | null = null;
  /** The current file, and earlier ones that are not synced yet, by their numbers. */
  readonly #open = new Map<number, OpenFile>();
  /** Counts of records. Neither `#synced` nor `#syncRequested` exceeds `#appended`. */
  #appended = 0;
  #synced = 0;
  #syncRequested = 0;
  #syncing: Promise<void> | null = null;
  #maySync = true;

  constructor(files: FileSet, scope: JournalScope, watch: DiskWatch, events: LogWriterEvents) {
    this.#files = files;
    this.#scope = scope;
    this.#watch = watch;
    this.#events = events;
  }

  get appended(): number {
    return this.#appended;
  }

  get synced(): number {
    return this.#synced;
  }

  /** The file to name in an error. */
  get path(): string {
    return this.#current?.file.path ?? journalFile(this.#files.directory, this.#files.lastNumber).path;
  }

  syncedBytesOf({ number, bytes }: StoredFile): number {
    return this.#open.get(number)?.syncedBytes ?? bytes;
  }

  /** @throws the errors of the file system */
  append(record: Uint8Array): void {
    const { file, stored } = this.#current ?? this.beginFile();
    const bytes = file.write(record);
    stored.bytes += bytes;
    this.#files.onWritten(bytes);
    this.#appended++;
  }

  /** @throws the errors of the file system, and then leaves no file behind */
  beginFile(): CurrentLog {
    const { number, path } = this.#files.takeNextName();
    const file = new OpenFile(path);
    try {
      file.write(headerOf(this.#scope, { role: { kind: 'log' } }));
    } catch (error) {
      file.close();
      rmSync(path, { force: true });
      throw error;
    }
    this.#current = { file, stored: { kind: 'log', number, path, bytes: file.bytes } };
    this.#files.add(this.#current.stored);
    this.#files.onWritten(file.bytes);
    this.#open.set(number, file);
    return this.#current;
  }

  /** The next record begins a new file. */
  endFile(): void {
    this.#current = null;
  }

  closeFile(number: number): void {
    this.#open.get(number)?.close();
    this.#open.delete(number);
  }

  closeAll(): void {
    for (const number of this.#open.keys()) this.closeFile(number);
  }

  /** Syncs all records so far, after the running fsync if there is one. */
  requestSync(): void {
    this.#syncRequested = this.#appended;
    this.syncIfIdle();
  }

  syncIfIdle(): void {
    if (this.#syncing !== null || !this.#maySync || this.#synced === this.#appended) return;
    const covered = this.#appended;
    const isRequested = (): boolean => this.#syncRequested > this.#synced;
    this.#syncing = this.#watch.timeLogSync(this.#syncFiles(), isRequested).then(() => {
      const wasRequested = isRequested();
      this.#synced = covered;
      this.#syncing = null;
      if (this.#syncRequested > covered) this.syncIfIdle();
      if (wasRequested) this.#events.onSynced();
    }, this.#events.onSyncFailed);
  }

  /** Resolves once all records are on the disk, or an fsync has failed. */
  async syncAll(): Promise<void> {
    // the running fsync may not cover the latest records
    await this.#syncing;
    this.syncIfIdle();
    await this.#syncing;
  }

  stopSyncing(): void {
    this.#maySync = false;
  }

  async #syncFiles(): Promise<void> {
    for (const [number, file] of [...this.#open]) {
      const isNew = file.syncedBytes === 0;
      await file.sync();
      if (isNew) await syncDirectory(this.#files.directory);
      if (file !== this.#current?.file && file.syncedBytes === file.bytes) this.closeFile(number);
    }
  }
}
