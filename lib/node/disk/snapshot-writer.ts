/** Writes one snapshot at a time. No method throws: a step that fails discards the snapshot, and returns false. */
import type { DiskWatch } from './disk-watch.js';
import type { FileSet, RemovalTime } from './file-set.js';
import { headerOf, type JournalScope } from './header.js';
import { SnapshotFile } from './snapshot-file.js';

interface SnapshotWriterEvents {
  /** A snapshot is on the disk. `removal`: when to delete the files that it replaces. */
  onSaved(removal: RemovalTime): void;
  onFailed(error: Error): void;
}

export class SnapshotWriter {
  readonly #files: FileSet;
  readonly #scope: JournalScope;
  readonly #watch: DiskWatch;
  readonly #events: SnapshotWriterEvents;
  #current: SnapshotFile | null = null;
  #isStopped = false;

  constructor(files: FileSet, scope: JournalScope, watch: DiskWatch, events: SnapshotWriterEvents) {
    this.#files = files;
    this.#scope = scope;
    this.#watch = watch;
    this.#events = events;
  }

  get state(): 'idle' | 'writing' | 'saving' {
    if (this.#current === null) return 'idle';
    return this.#current.isWriting ? 'writing' : 'saving';
  }

  begin(shard: number): boolean {
    return this.#attempt(() => {
      const { number, path } = this.#files.takeNextName();
      this.#current = new SnapshotFile(path, number, shard);
      this.#files.onWritten(this.#current.write(headerOf(this.#scope, { role: { kind: 'snapshot', shard } })));
    });
  }

  add(...records: Uint8Array[]): boolean {
    const snapshot = this.#current;
    return snapshot !== null && this.#attempt(() => this.#files.onWritten(snapshot.write(...records)));
  }

  end(): boolean {
    const snapshot = this.#current;
    return snapshot !== null && this.#attempt(() => this.#files.onWritten(snapshot.end()));
  }

  /** Call it after `end` has succeeded. `saveNow` or `discard` may overtake it. */
  async save(): Promise<void> {
    const snapshot = this.#current!;
    try {
      await this.#watch.timeSync(snapshot.save(this.#files.directory), { snapshotBytes: snapshot.bytes });
    } catch (error) {
      if (snapshot === this.#current) this.fail(error);
    }
    if (snapshot === this.#current) this.#onSaved(snapshot, 'in background');
  }

  saveNow(): void {
    const snapshot = this.#current;
    if (snapshot === null) return;
    const isSaved = this.#attempt(() => snapshot.saveNow(this.#files.directory));
    if (isSaved) this.#onSaved(snapshot, 'now');
  }

  /** All later steps return false. */
  stop(): void {
    this.#isStopped = true;
  }

  fail(error: unknown): void {
    this.discard();
    this.#events.onFailed(error as Error);
  }

  discard(): void {
    if (this.#current === null) return;
    this.#current.discard();
    this.#files.onFreed(this.#current.bytes);
    this.#current = null;
  }

  #attempt(step: () => void): boolean {
    if (this.#isStopped) return false;
    try {
      step();
      return true;
    } catch (error) {
      this.fail(error);
      return false;
    }
  }

  #onSaved({ number, shard, path, bytes }: SnapshotFile, removal: RemovalTime): void {
    this.#current = null;
    this.#files.add({ kind: 'snapshot', shard, number, path, bytes });
    this.#events.onSaved(removal);
  }
}
