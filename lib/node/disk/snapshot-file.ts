/** A snapshot that is being written. It gets its final name only once it is whole and on the disk, so a failure leaves nothing behind. */
import { renameSync, rmSync } from 'node:fs';
import { syncDirectory, syncDirectoryNow } from './directory.js';
import { SNAPSHOT_END } from './journal-reader.js';
import { OpenFile } from './open-file.js';

export class SnapshotFile {
  readonly number: number;
  readonly shard: number;
  readonly path: string;
  readonly #file: OpenFile;
  #state: 'writing' | 'ended' | 'renamed' | 'discarded' = 'writing';

  /** This and all methods throw the errors of the file system. */
  constructor(path: string, number: number, shard: number) {
    this.number = number;
    this.shard = shard;
    this.path = path;
    this.#file = new OpenFile(`${path}.new`);
  }

  get bytes(): number {
    return this.#file.bytes;
  }

  get isWriting(): boolean {
    return this.#state === 'writing';
  }

  /** This and `end` return the number of bytes written. */
  write(...records: Uint8Array[]): number {
    return this.#file.write(...records);
  }

  end(): number {
    this.#state = 'ended';
    return this.write(SNAPSHOT_END);
  }

  async save(directory: string): Promise<void> {
    await this.#file.sync();
    this.#rename();
    await syncDirectory(directory);
  }

  /** Like `save`, but blocks. It may be called while `save` is running. */
  saveNow(directory: string): void {
    if (this.#state === 'ended') this.#file.syncNow();
    this.#rename();
    syncDirectoryNow(directory);
  }

  #rename(): void {
    if (this.#state !== 'ended') return;
    renameSync(this.#file.path, this.path);
    this.#state = 'renamed';
    this.#file.close();
  }

  /** Does not throw. */
  discard(): void {
    const isRenamed = this.#state === 'renamed';
    this.#state = 'discarded';
    if (!isRenamed) this.#file.close();
    try {
      rmSync(isRenamed ? this.path : this.#file.path, { force: true });
    } catch {
      // the next start deletes it, or uses it if it is whole
    }
  }
}
