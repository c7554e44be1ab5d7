/**
 * The disk of one node, which can become full or slow, and can lose power. It is a small file system of its own if this process
 * may mount one. The node runs with disk-preload.ts, which keeps a ledger of its fsyncs.
 */
import { spawnSync } from 'node:child_process';
import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  type Stats,
  statfsSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';

export interface Delays {
  readonly syncMs: number;
  /** A write blocks the process for this long. */
  readonly writeMs: number;
}

/** An fsync in memory takes no time, so a node that does not wait for it would hardly ever be caught. */
export const USUAL_DELAYS: Delays = { syncMs: 5, writeMs: 0 };
export const FOLDER_VARIABLE = 'TORTURE_DISK';
/** Linux writes a file back by itself after this time. */
const WRITEBACK_MS = 30_000;
const PRELOAD = new URL('./disk-preload.js', import.meta.url).href;

export const delaysFile = (folder: string): string => join(folder, 'delays.json');
export const ledgerFile = (folder: string): string => join(folder, 'ledger');
/** It stays the same when a file is renamed, and differs when an inode is used again. */
export const fileIdOf = ({ ino, birthtimeMs }: Stats): string => `${ino}-${birthtimeMs}`;
/** Says that this many bytes of a file are on the disk, or that its name is. */
export const ledgerLine = (what: 'size' | 'name', id: string, bytes: number): string => `${what}:${id} ${bytes}\n`;

const mounted = new Set<string>();

function unmount(volume: string): void {
  if (mounted.delete(volume)) spawnSync('umount', ['--lazy', volume]);
}

// before the temporary directories are removed
process.prependListener('exit', () => mounted.forEach(unmount));

export class TortureDisk {
  /** For `--data`. */
  readonly data: string;
  /** Whether it is a file system of its own, which needs root. Only then can it be filled. */
  readonly isMounted: boolean;
  /** For the processes that use it. */
  readonly environment: Readonly<Record<string, string>>;
  readonly #folder: string;
  readonly #volume: string;
  readonly #filler: string;

  constructor(folder: string, bytes: number) {
    this.#folder = folder;
    this.#volume = join(folder, 'volume');
    this.#filler = join(this.#volume, 'filler');
    this.data = join(this.#volume, 'data');
    this.environment = { [FOLDER_VARIABLE]: folder, NODE_OPTIONS: `--import=${PRELOAD}` };
    mkdirSync(this.#volume, { recursive: true });
    this.isMounted = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${bytes}`, 'tmpfs', this.#volume]).status === 0;
    if (this.isMounted) mounted.add(this.#volume);
    mkdirSync(this.data);
    this.setDelays(USUAL_DELAYS);
    this.syncAll();
  }

  /** The names of the files in `data`, without the sockets of locks. */
  get files(): string[] {
    return readdirSync(this.data, { withFileTypes: true }).flatMap((entry) => (entry.isFile() ? entry.name : []));
  }

  setDelays(delays: Delays): void {
    const file = delaysFile(this.#folder);
    writeFileSync(`${file}.new`, JSON.stringify(delays));
    renameSync(`${file}.new`, file);
  }

  /** Another program takes all space that is free now. */
  fill(): void {
    if (!this.isMounted) throw new Error('only a file system of its own may be filled');
    const { bavail, bsize } = statfsSync(this.#volume);
    try {
      appendFileSync(this.#filler, Buffer.alloc(bavail * bsize));
    } catch (error) {
      // the node has taken some of it meanwhile
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
    }
  }

  /** That program gives back this much, or all. */
  free(bytes = Number.POSITIVE_INFINITY): void {
    truncateSync(this.#filler, Math.max(0, statSync(this.#filler).size - bytes));
  }

  /** Deletes all files but these. The node must not run. */
  empty(...kept: readonly string[]): void {
    for (const name of this.files) if (!kept.includes(name)) rmSync(join(this.data, name));
  }

  /** From now on, all that is in the files survives a power failure. The node must not run. */
  syncAll(): void {
    const lines = this.files.map((name) => {
      const stats = statSync(join(this.data, name));
      return ledgerLine('name', fileIdOf(stats), 0) + ledgerLine('size', fileIdOf(stats), stats.size);
    });
    writeFileSync(ledgerFile(this.#folder), lines.join(''));
  }

  /**
   * Cuts each history file back to its last fsync, plus `keptShare` of the rest, and removes those whose directory was not synced.
   * Returns how many bytes are lost. The node must not run.
   */
  losePower(keptShare: number): number {
    const lines = readFileSync(ledgerFile(this.#folder), 'utf8').split('\n');
    const ledger = new Map(lines.map((line) => line.split(' ') as [string, string]));
    let lostBytes = 0;
    for (const name of this.files.filter((file) => /^history-\d+\.log$/.test(file))) {
      const path = join(this.data, name);
      const stats = statSync(path);
      if (stats.mtimeMs < Date.now() - WRITEBACK_MS) continue;
      const unsynced = Math.max(0, stats.size - Number(ledger.get(`size:${fileIdOf(stats)}`) ?? 0));
      const hasName = ledger.has(`name:${fileIdOf(stats)}`);
      const lost = hasName ? Math.ceil(unsynced * (1 - keptShare)) : stats.size;
      if (!hasName) rmSync(path);
      else if (lost > 0) truncateSync(path, stats.size - lost);
      lostBytes += lost;
    }
    this.syncAll();
    return lostBytes;
  }

  close(): void {
    unmount(this.#volume);
  }
}
