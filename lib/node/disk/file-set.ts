/**
 * The history files that this process found at its start or has written: their numbers, their sizes and their deletion. A file that
 * is copied into the directory later is left for the next start.
 */
import { existsSync, rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { obsoleteFiles } from '../../core/log/journal/journal-layout.js';
import { journalFile, type NumberedFile, removeAndFree, setAside, syncDirectory, syncToDisk } from './directory.js';
import type { DiskStats, DiskWatch } from './disk-watch.js';
import type { StoredFile } from './journal-reader.js';

/** With less free room than this share of the files, new records could fill the disk before a deletion in the background ends. */
const SCARCE_ROOM_SHARE = 1 / 2;

/** `now` if the room of the file is needed in this turn. */
export type RemovalTime = 'now' | 'in background';

export class FileSet {
  readonly directory: string;
  readonly #stats: DiskStats;
  readonly #watch: DiskWatch;
  /** The number of the first file that this process writes. */
  readonly #firstNumber: number;
  #lastNumber: number;
  #all: readonly StoredFile[];
  /** Files that could not be read whole. They are renamed instead of deleted. */
  readonly #damagedPaths = new Set<string>();

  constructor(directory: string, found: readonly StoredFile[], stats: DiskStats, watch: DiskWatch) {
    this.directory = directory;
    this.#stats = stats;
    this.#watch = watch;
    this.#all = found;
    this.#lastNumber = found.at(-1)?.number ?? 0;
    this.#firstNumber = this.#lastNumber + 1;
    for (const { bytes } of found) stats.diskBytes += bytes;
  }

  /** Sorted by number. */
  get all(): readonly StoredFile[] {
    return this.#all;
  }

  get lastNumber(): number {
    return this.#lastNumber;
  }

  takeNextName(): NumberedFile {
    for (;;) {
      const file = journalFile(this.directory, ++this.#lastNumber);
      if (!existsSync(file.path)) return file;
    }
  }

  add(file: StoredFile): void {
    this.#all = [...this.#all, file].sort((a, b) => a.number - b.number);
  }

  onWritten(bytes: number): void {
    this.#stats.diskWritten += bytes;
    this.#stats.diskBytes += bytes;
  }

  onFreed(bytes: number): void {
    this.#stats.diskBytes -= bytes;
  }

  markDamaged(paths: Iterable<string>): void {
    for (const path of paths) this.#damagedPaths.add(path);
  }

  async syncAll(): Promise<void> {
    for (const { path } of this.#all) {
      // a snapshot may have replaced the file meanwhile
      await syncToDisk(path).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== 'ENOENT') throw error;
      });
    }
    if (this.#all.length > 0) await syncDirectory(this.directory);
  }

  /** Takes the files that snapshots have replaced out of `all`. Pass each to `remove`. */
  takeObsolete(): StoredFile[] {
    const obsolete = obsoleteFiles(this.#all, this.#firstNumber);
    this.#all = this.#all.filter((file) => !obsolete.includes(file));
    return obsolete;
  }

  async remove({ path, bytes }: StoredFile, time: RemovalTime): Promise<void> {
    const isDamaged = this.#damagedPaths.delete(path);
    if (isDamaged) await setAside(path);
    else if (this.#watch.freeBytes < this.#stats.diskBytes * SCARCE_ROOM_SHARE) removeAndFree(path);
    else if (time === 'now') rmSync(path, { force: true });
    else await rm(path, { force: true });
    this.onFreed(bytes);
    this.#watch.measureSpace();
  }
}
