/** Measures the free space and the duration of writes and fsyncs, and warns before they stop the node. */
import { rmSync, type StatsFs, statfsSync } from 'node:fs';
import { MiB } from '../../config/kinds.js';
import { StallClock } from '../../core/runtime/stall-clock.js';
import type { Stats } from '../process/stats.js';
import { journalFile } from './directory.js';
import { OpenFile } from './open-file.js';
import { WritePace } from './write-pace.js';

const SLOW_SYNC_MS = 2_000;
/** Checks are a second apart. Beyond this time the process was blocked, and could not see an fsync end. */
const PAUSE_MS_MAX = 1_250;
const TEST_RECORD_BYTES = 4_096;
const REPEAT_WARNING_AFTER_MS = { space: 10 * 60_000, sync: 60_000, write: 60_000 } as const;

export type DiskStats = Pick<Stats, 'diskBytes' | 'diskWritten' | 'diskSyncMs' | 'diskFreeBytes'>;

interface RunningSync {
  readonly since: number;
  readonly snapshotBytes?: number;
  readonly report?: ReturnType<WritePace['beginSync']>;
}

export class DiskWatch {
  readonly writes = new WritePace();
  readonly #directory: string;
  readonly #neededBytes: () => number;
  readonly #stats: DiskStats;
  readonly #warn: (text: string) => void;
  /** The free bytes and the history files together, at the last measurement. Infinity if the file system does not say. */
  #usableBytes = Number.POSITIVE_INFINITY;
  /** The running fsyncs, the oldest first. They are objects because two may begin at the same time. */
  readonly #syncs = new Set<RunningSync>();
  readonly #stalls = new StallClock();
  readonly #timeWithoutStalls = this.#stalls.withoutStalls(PAUSE_MS_MAX);
  #writtenAtLastSync = 0;
  #isTesting = false;
  readonly #mayWarnAt = { space: 0, sync: 0, write: 0 };

  /** `neededBytes` returns how much more room the history may need. */
  constructor(directory: string, neededBytes: () => number, stats: DiskStats, warn: (text: string) => void) {
    this.#directory = directory;
    this.#neededBytes = neededBytes;
    this.#stats = stats;
    this.#warn = warn;
  }

  get freeBytes(): number {
    return Math.max(0, this.#usableBytes - this.#stats.diskBytes);
  }

  /** Call it about once a second. */
  check(): void {
    const [oldest] = this.#syncs;
    if (oldest !== undefined) {
      const ms = this.#now() - oldest.since;
      // a running fsync counts once it has taken longer than the last one
      this.#stats.diskSyncMs = Math.max(this.#stats.diskSyncMs, ms);
      this.#warnIfSlow(ms, 'has not finished after');
    }
    this.measureSpace();
    for (const { report } of this.#syncs) report?.('running');
    if (this.writes.needsTestWrite && !this.#isTesting)
      this.writes.measure(TEST_RECORD_BYTES, () => void this.#writeTestFile());
  }

  /** Only the fsync runs in the background. */
  async #writeTestFile(): Promise<void> {
    this.#isTesting = true;
    // no history file has the number 0, and after a crash the next start removes the file as an unfinished one
    const path = `${journalFile(this.#directory, 0).path}.new`;
    let file: OpenFile | undefined;
    try {
      try {
        file = new OpenFile(path);
        file.write(new Uint8Array(TEST_RECORD_BYTES));
        if (this.writes.needsTestSync) await this.timeLogSync(file.sync(), () => false);
      } finally {
        this.#isTesting = false;
        file?.close();
        rmSync(path, { force: true });
      }
    } catch {
      // only the duration matters here; the journal's own writes report a full or broken disk
    }
  }

  timeWrite(bytes: number, write: () => void): void {
    this.writes.measure(bytes, write);
    if (!this.writes.deservesWarning) return;
    this.#warnOf(
      'write',
      `each write to ${this.#directory} blocks this node for about ${Math.round(this.writes.slowWriteMs)} ms, which delays its channels and all patterns and groups; check the disk, or drain the node`,
    );
  }

  timeLogSync(sync: Promise<void>, isAwaited: () => boolean): Promise<void> {
    // the fsync shares the disk with all that was written since the last one, and with a snapshot that is being saved
    let bytes = this.#stats.diskWritten - this.#writtenAtLastSync;
    for (const { snapshotBytes = 0 } of this.#syncs) bytes += snapshotBytes;
    this.#writtenAtLastSync = this.#stats.diskWritten;
    return this.timeSync(sync, { report: this.writes.beginSync(bytes, isAwaited) });
  }

  async timeSync(sync: Promise<void>, details: Omit<RunningSync, 'since'> = {}): Promise<void> {
    const running = { since: this.#now(), ...details };
    this.#syncs.add(running);
    try {
      await sync;
    } finally {
      this.#syncs.delete(running);
      running.report?.('ended');
    }
    this.#stats.diskSyncMs = this.#now() - running.since;
    this.#warnIfSlow(this.#stats.diskSyncMs, 'has taken');
  }

  /** The clock that times fsyncs, so that a blocked app is not taken for a slow disk. */
  #now(): number {
    this.#stalls.onRunning(performance.now());
    return this.#timeWithoutStalls();
  }

  #warnIfSlow(ms: number, verb: string): void {
    if (ms < SLOW_SYNC_MS) return;
    this.#warnOf(
      'sync',
      `fsync in ${this.#directory} ${verb} ${Math.floor(ms / 1_000)} s; what is written meanwhile would not survive a power failure, so check the disk`,
    );
  }

  /** `check` calls this. Also call it after a file was deleted, or the reserve was resized. */
  measureSpace(): void {
    const space = spaceOf(this.#directory);
    // a file system that does not know its size reports no blocks
    if (space === null || space.blocks === 0) return;
    // blocks are counted in `frsize`, which older versions of Node.js do not report; on most file systems it equals `bsize`
    const free = space.bavail * (space.frsize || space.bsize);
    this.#stats.diskFreeBytes = free;
    this.#usableBytes = free + this.#stats.diskBytes;
    const needed = this.#neededBytes();
    if (free >= needed) return;
    const [has, needs] = [Math.floor(free / MiB), Math.ceil(needed / MiB)];
    this.#warnOf(
      'space',
      `the disk of ${this.#directory} has ${has} MiB free, but history may need ${needs} MiB more, and a node that cannot write stops; make room, or lower --history-memory`,
    );
  }

  #warnOf(topic: keyof typeof REPEAT_WARNING_AFTER_MS, text: string): void {
    if (performance.now() < this.#mayWarnAt[topic]) return;
    this.#mayWarnAt[topic] = performance.now() + REPEAT_WARNING_AFTER_MS[topic];
    this.#warn(text);
  }
}

function spaceOf(directory: string): (StatsFs & { readonly frsize?: number }) | null {
  try {
    return statfsSync(directory);
  } catch {
    return null;
  }
}
