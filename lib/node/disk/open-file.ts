/** A history file that is being written. Its methods throw the errors of the file system. */
import { closeSync, fdatasync, fdatasyncSync, fstatSync, ftruncateSync, openSync, statSync, writeSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { isMissingFile } from './directory.js';
import { framesOf } from './records.js';

export class OpenFile {
  readonly path: string;
  /** The app may change its working directory. */
  readonly #absolutePath: string;
  readonly #fd: number;
  #bytes = 0;
  #syncedBytes = 0;
  #isSyncing = false;
  #isClosed = false;

  /** The file must not exist. */
  constructor(path: string) {
    this.path = path;
    this.#absolutePath = resolve(path);
    // messages are not encrypted there, so only the node's system user may read them
    this.#fd = openSync(path, 'wx', 0o600);
  }

  get bytes(): number {
    return this.#bytes;
  }

  get syncedBytes(): number {
    return this.#syncedBytes;
  }

  /** Returns the number of bytes. A write that fails leaves no part of the records in the file. */
  write(...records: Uint8Array[]): number {
    const frames = framesOf(records);
    try {
      for (let written = 0; written < frames.length;)
        written += writeSync(this.#fd, frames, written, frames.length - written, this.#bytes + written);
    } catch (error) {
      try {
        ftruncateSync(this.#fd, this.#bytes);
      } catch {
        // the next start skips the partial record
      }
      throw error;
    }
    this.#bytes += frames.length;
    return frames.length;
  }

  /** Only one call may run at a time. Never call it again after a failure, because it may then succeed although data was lost. */
  async sync(): Promise<void> {
    const bytes = this.#bytes;
    if (this.#isClosed || bytes === this.#syncedBytes) return;
    this.#isSyncing = true;
    try {
      await promisify(fdatasync)(this.#fd);
    } finally {
      this.#isSyncing = false;
      if (this.#isClosed) this.#closeDescriptor();
    }
    if (!this.#isClosed && this.#hasLeftPath())
      throw new Error('the file was removed, moved or replaced; is another process using this directory?');
    this.#syncedBytes = bytes;
  }

  #hasLeftPath(): boolean {
    const own = fstatSync(this.#fd);
    if (own.nlink === 0) return true;
    try {
      const named = statSync(this.#absolutePath);
      // Some file systems change inode numbers, and some cache sizes, so neither difference is proof alone.
      // A copy of the same size lacks nothing yet, and is noticed after the next write.
      return (named.ino !== own.ino || named.dev !== own.dev) && named.size !== own.size;
    } catch (error) {
      return isMissingFile(error);
    }
  }

  syncNow(): void {
    fdatasyncSync(this.#fd);
  }

  /** The descriptor stays open until a running `sync` has ended. Until then a deleted file keeps its room on the disk. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!this.#isSyncing) this.#closeDescriptor();
  }

  #closeDescriptor(): void {
    try {
      closeSync(this.#fd);
    } catch {
      // `sync` reports whether the data is on the disk
    }
  }
}
