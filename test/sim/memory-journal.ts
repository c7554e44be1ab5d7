/** A journal whose files are lists in memory. They outlive it, like a disk outlives a process. */
import { currentRecords, type JournalFileKind, obsoleteFiles } from '../../lib/core/log/journal/journal-layout.js';
import type { JournalPort } from '../../lib/core/log/ports.js';
import { JournalError } from '../../lib/core/runtime/errors.js';

export type MemoryFile = JournalFileKind & { readonly number: number; bytes: number; readonly records: Uint8Array[] };

/** The files of a directory into which these records were restored. */
export function importOf(records: Uint8Array[]): MemoryFile[] {
  return [{ kind: 'import', number: 1, bytes: records.reduce((sum, { length }) => sum + length, 0), records }];
}

export class MemoryJournal implements JournalPort {
  readonly files: MemoryFile[];
  lastNumber: number;
  /** The size of the disk. Writes beyond it succeed, and show in `peakBytes`. */
  diskBytes = Number.POSITIVE_INFINITY;
  appended = 0;
  synced = 0;
  /** With a slow disk, only `finishSync` and `saveSnapshotNow` get anything onto it. */
  isSlow = false;
  pace: JournalPort['pace'] = 'quick';
  isSavingSnapshot = false;
  /** The most that the files have taken, with unsaved snapshots. */
  peakBytes = 0;
  onAppend: ((record: Uint8Array) => void) | undefined;
  readonly #firstNumber: number;
  #log: MemoryFile | null = null;
  #snapshot: MemoryFile | null = null;
  /** The file of each record that is not on the disk yet. */
  #unsynced: MemoryFile[] = [];
  #awaited = 0;

  constructor(files: MemoryFile[] = []) {
    this.files = files;
    this.lastNumber = files.at(-1)?.number ?? 0;
    this.#firstNumber = this.lastNumber + 1;
  }

  records(): Uint8Array[] {
    return [...currentRecords(this.files, ({ records }) => records)];
  }

  append(record: Uint8Array): void {
    this.onAppend?.(record);
    if (this.#log === null) {
      this.#log = { kind: 'log', number: ++this.lastNumber, bytes: 0, records: [] };
      this.files.push(this.#log);
    }
    this.#write(this.#log, record);
    this.appended++;
    if (this.isSlow) this.#unsynced.push(this.#log);
    else this.synced = this.appended;
  }

  #write(file: MemoryFile, record: Uint8Array): void {
    file.records.push(Uint8Array.from(record));
    file.bytes += record.length;
    this.peakBytes = Math.max(this.peakBytes, this.#usedBytes);
  }

  get #usedBytes(): number {
    return this.files.reduce((sum, { bytes }) => sum + bytes, this.#snapshot?.bytes ?? 0);
  }

  get freeBytes(): number {
    return Math.max(0, this.diskBytes - this.#usedBytes);
  }

  sync(): void {
    this.#awaited = this.appended;
  }

  /** Gets onto the disk what `sync` has asked for. Returns whether that was anything. */
  finishSync(): boolean {
    const count = this.#awaited - this.synced;
    if (count <= 0) return false;
    this.#unsynced.splice(0, count);
    this.synced = this.#awaited;
    return true;
  }

  /** The power fails. */
  loseUnsynced(): void {
    for (const file of this.#unsynced.splice(0)) file.bytes -= file.records.pop()!.length;
  }

  fail(why: string): never {
    throw new JournalError(why);
  }

  releaseReserve(): void {}

  beginSnapshot(shard: number): boolean {
    this.#log = null;
    this.#snapshot = { kind: 'snapshot', shard, number: ++this.lastNumber, bytes: 0, records: [] };
    return true;
  }

  addToSnapshot(...records: Uint8Array[]): boolean {
    for (const record of records) this.#write(this.#snapshot!, record);
    return true;
  }

  endSnapshot(): boolean {
    this.isSavingSnapshot = true;
    if (!this.isSlow) this.saveSnapshotNow();
    return true;
  }

  saveSnapshotNow(): void {
    if (!this.isSavingSnapshot) return;
    this.files.push(this.#snapshot!);
    this.files.sort((a, b) => a.number - b.number);
    this.#snapshot = null;
    this.isSavingSnapshot = false;
    for (const file of obsoleteFiles(this.files, this.#firstNumber)) this.files.splice(this.files.indexOf(file), 1);
  }
}
