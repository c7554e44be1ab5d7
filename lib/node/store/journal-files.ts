/**
 * Writes the journal of the core, which contains history, to files. When `append` returns, the operating system has the
 * record, so it survives a crash of the process. Within a second it is on the disk itself, so a power failure can lose only
 * the last second. After a failed write nothing more is written, because records after a hole could not be read.
 */

import { close as closeFile, fdatasync, fstat, mkdirSync, openSync, statSync, writeSync } from 'node:fs';
import { stat, unlink } from 'node:fs/promises';
import { promisify } from 'node:util';
import { OptionError } from '../../config/options.js';
import type { JournalPort, Restored } from '../../core/channel/ports.js';
import { JournalError } from '../../core/errors.js';
import type { Core } from '../../core/node.js';
import { LIMITS } from '../../wire/limits.js';
import type { Stats } from '../stats.js';
import { checkFormat, type JournalFile, journalFile, journalFilesIn, setAside, syncToDisk } from './directory.js';
import { headerOf, type JournalScope } from './header.js';
import { Format1Converter } from './legacy.js';
import { type DirectoryLock, lockDirectory } from './lock.js';
import { type Damage, frameOf, readHeader, recordsOf } from './records.js';

const SYNC_INTERVAL_MS = 1_000;

const DAMAGE_TEXTS: Readonly<Record<Damage['kind'], string>> = {
  torn: 'ends within a record that begins',
  damaged: 'is unreadable from the record that begins',
  invalid: 'has an invalid record',
};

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
}

type JournalFilesStats = Pick<Stats, 'diskBytes' | 'diskWritten' | 'diskSyncMs'>;

interface OpenFile extends JournalFile {
  readonly fd: number;
  /** Something was written since the last fsync. */
  needsSync: boolean;
  /** Its directory entry may not be on the disk yet. */
  isNew: boolean;
}

export class JournalFiles implements JournalPort {
  readonly #directory: string;
  readonly #scope: JournalScope;
  readonly #events: JournalFilesEvents;
  readonly #stats: JournalFilesStats;
  readonly #lock: DirectoryLock;
  readonly #timer: NodeJS.Timeout;
  #lastNumber: number;
  #currentFile: OpenFile | null = null;
  #failure: HistoryError | null = null;
  /** Background jobs, which run one after the other. */
  #jobs: Promise<void> = Promise.resolve();
  /** Number of damaged places found when the files were last read. */
  #damagedPlaces = 0;
  /** Files that could not be read whole. When history has been copied to a new file, they are set aside instead of deleted. */
  readonly #damagedFiles = new Set<string>();
  /**
   * The files that this process found at its start, or has written. A file that is copied in later is left for the next start.
   */
  readonly #knownFiles: Set<string>;

  /** @throws OptionError if the directory is not accessible, in use, or belongs to another cluster or a later release */
  static async open(
    directory: string,
    scope: JournalScope,
    events: JournalFilesEvents,
    stats: JournalFilesStats,
  ): Promise<JournalFiles> {
    let lock: DirectoryLock | null = null;
    try {
      checkFormat(directory);
      mkdirSync(directory, { recursive: true });
      lock = await lockDirectory(directory);
      const files = journalFilesIn(directory);
      for (const { path } of files) {
        const why = mismatchOf(path, scope);
        if (why !== '')
          throw new Error(`${path} ${why}; use another directory, or move the history-*.log files out of this one`);
        stats.diskBytes += statSync(path).size;
      }
      return new JournalFiles(directory, scope, events, stats, lock, files);
    } catch (error) {
      await lock?.release();
      throw new OptionError('--data', `--data: ${(error as Error).message}`);
    }
  }

  private constructor(
    directory: string,
    scope: JournalScope,
    events: JournalFilesEvents,
    stats: JournalFilesStats,
    lock: DirectoryLock,
    files: readonly JournalFile[],
  ) {
    this.#directory = directory;
    this.#scope = scope;
    this.#events = events;
    this.#stats = stats;
    this.#lock = lock;
    this.#lastNumber = files.at(-1)?.number ?? 0;
    this.#knownFiles = new Set(files.map(({ path }) => path));
    this.#timer = setInterval(() => this.#syncIfNeeded(), SYNC_INTERVAL_MS);
    this.#timer.unref();
  }

  /** All records, the oldest file first. Warns about a damaged record, and skips the rest of its file. */
  *records(): Generator<Uint8Array> {
    this.#damagedPlaces = 0;
    const converter = new Format1Converter();
    for (const { path } of journalFilesIn(this.#directory))
      yield* recordsOf(path, (damage) => this.#onDamage(damage), converter);
  }

  /** Loads the history of the previous process into a core that is starting. */
  restore(core: Pick<Core, 'restore'>, now: number): Restored {
    const restored = core.restore(this.records(), now);
    if (restored.damaged > 0) {
      // the core does not say in which files they are
      for (const path of this.#knownFiles) this.#damagedFiles.add(path);
      const kept = 'the files that were read are kept as history-*.log.damaged';
      this.#events.onWarning(`${restored.damaged} records in ${this.#directory} are not valid; ${kept}`, true);
    }
    return { ...restored, damaged: restored.damaged + this.#damagedPlaces };
  }

  /** @throws HistoryError */
  append(record: Uint8Array): void {
    const current = this.#currentFile;
    if (current === null) throw new Error('append was called before begin');
    if (record.length === 0) throw new Error('a record must not be empty');
    if (record.length > LIMITS.diskRecordBytesMax)
      throw this.#fail(current.path, `a record of ${record.length} bytes is too large`);
    this.#write(current, record);
  }

  /** Starts a new file. The core then writes all its history to it and calls `complete`. @throws HistoryError */
  begin(): void {
    if (this.#failure !== null) throw this.#failure;
    const previous = this.#currentFile;
    if (previous !== null) this.#enqueue(() => this.#syncAndClose(previous));
    this.#currentFile = this.#create();
    this.#knownFiles.add(this.#currentFile.path);
    this.#write(this.#currentFile, headerOf(this.#scope));
  }

  /** Deletes the older files, because the core has written all its history to the new one. */
  complete(): void {
    const current = this.#currentFile;
    if (current === null) return;
    this.#enqueue(async () => {
      await this.#sync(current);
      await this.#removeOlderThan(current);
    });
  }

  /** Resolves once everything is on the disk, or writing has failed. */
  async close(): Promise<void> {
    clearInterval(this.#timer);
    const current = this.#currentFile;
    this.#currentFile = null;
    if (current !== null) this.#enqueue(() => this.#syncAndClose(current));
    await this.#jobs;
    await this.#lock.release();
  }

  // writing

  #create(): OpenFile {
    for (;;) {
      const file = journalFile(this.#directory, ++this.#lastNumber);
      try {
        // messages are not encrypted there, so only the node's system user may read them
        return { ...file, fd: openSync(file.path, 'wx', 0o600), needsSync: false, isNew: true };
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw this.#fail(file.path, error);
      }
    }
  }

  #write(file: OpenFile, record: Uint8Array): void {
    if (this.#failure !== null) throw this.#failure;
    const frame = frameOf(record);
    file.needsSync = true;
    try {
      for (let written = 0; written < frame.length; ) written += writeSync(file.fd, frame, written);
    } catch (error) {
      throw this.#fail(file.path, error);
    }
    this.#stats.diskWritten += frame.length;
    this.#stats.diskBytes += frame.length;
  }

  #fail(path: string, why: unknown): HistoryError {
    if (this.#failure === null) {
      this.#failure = new HistoryError(path, why instanceof Error ? why.message : String(why));
      this.#events.onFailure(this.#failure);
    }
    return this.#failure;
  }

  // in the background

  #enqueue(job: () => Promise<void>): void {
    this.#jobs = this.#jobs.then(job).catch((error: unknown) => {
      if (!(error instanceof HistoryError)) throw error;
    });
  }

  #syncIfNeeded(): void {
    const current = this.#currentFile;
    if (current?.needsSync) this.#enqueue(() => this.#sync(current));
  }

  async #sync(file: OpenFile): Promise<void> {
    // never sync again after a failed fsync, because the next one may succeed although data was lost
    if (this.#failure !== null || !file.needsSync) return;
    const startedAt = performance.now();
    file.needsSync = false;
    try {
      await promisify(fdatasync)(file.fd);
      if (file.isNew) await syncToDisk(this.#directory);
      file.isNew = false;
      if ((await promisify(fstat)(file.fd)).nlink === 0)
        throw new Error('the file was removed; is another process using this directory?');
    } catch (error) {
      throw this.#fail(file.path, error);
    }
    this.#stats.diskSyncMs = performance.now() - startedAt;
  }

  async #syncAndClose(file: OpenFile): Promise<void> {
    try {
      await this.#sync(file);
    } finally {
      await promisify(closeFile)(file.fd).catch(() => undefined);
    }
  }

  async #removeOlderThan({ number }: JournalFile): Promise<void> {
    if (this.#failure !== null) return;
    try {
      const older = journalFilesIn(this.#directory).filter(
        (file) => file.number < number && this.#knownFiles.has(file.path),
      );
      for (const { path } of older) {
        const { size } = await stat(path);
        if (this.#damagedFiles.delete(path)) await setAside(path);
        else await unlink(path);
        this.#knownFiles.delete(path);
        this.#stats.diskBytes -= size;
      }
    } catch (error) {
      this.#events.onWarning(`could not delete old history: ${(error as Error).message}`, false);
    }
  }

  // reading

  #onDamage({ path, offset, skippedBytes, kind }: Damage): void {
    this.#damagedPlaces++;
    this.#damagedFiles.add(path);
    const text = `${path} ${DAMAGE_TEXTS[kind]} at byte ${offset}: skipping ${skippedBytes} bytes`;
    this.#events.onWarning(text, kind !== 'torn');
  }
}

/** Why the history in a file cannot be used by this node; '' if it can. */
function mismatchOf(path: string, scope: JournalScope): string {
  const found = readHeader(path);
  // a file without a readable header is reported when it is read
  if (found === null) return '';
  if (found.cluster !== scope.cluster)
    return `belongs to the cluster ${JSON.stringify(found.cluster)}, and this node to ${JSON.stringify(scope.cluster)}`;
  if (found.slots !== scope.slots)
    return `was written with --slots ${found.slots}, and this node has --slots ${scope.slots}`;
  return '';
}
