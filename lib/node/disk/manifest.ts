/**
 * The file `manifest` lists the history files with the bytes of each that are on the disk, so that the next start notices one that
 * was deleted or cut short. It may be a second old. It is overwritten in place, which needs neither an fsync nor room on the disk.
 */
import { constants, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { JournalScope } from './header.js';

const FILE = 'manifest';
/** One block of the disk, which has room for `FILES_MAX` files. */
const FILE_BYTES = 4_096;
const FILES_MAX = 100;

export type FileSize = readonly [number: number, bytes: number];

export interface ManifestContent {
  readonly files: readonly FileSize[];
  /** The process ran with `--fsync always`, so it has acknowledged nothing that was not on the disk. */
  readonly awaitedSync: boolean;
}

const NOTHING: ManifestContent = { files: [], awaitedSync: false };

export class Manifest {
  readonly #path: string;
  readonly #scope: JournalScope;
  readonly #awaitedSync: boolean;
  #text = '';
  #writing: Promise<void> = Promise.resolve();

  constructor(directory: string, { cluster, slots }: JournalScope, awaitsSync: boolean) {
    this.#awaitedSync = awaitsSync;
    this.#path = join(directory, FILE);
    this.#scope = { cluster, slots };
  }

  /** Empty if the file is missing or unreadable, or was left by another cluster. */
  read(): ManifestContent {
    try {
      const { cluster, slots, files, awaitedSync } = JSON.parse(readFileSync(this.#path, 'utf8').trim());
      if (cluster !== this.#scope.cluster || slots !== this.#scope.slots) return NOTHING;
      return {
        files: files.map(([number, bytes]: FileSize) => [Number(number), Number(bytes)]),
        awaitedSync: awaitedSync === true,
      };
    } catch {
      return NOTHING;
    }
  }

  /** Ignores errors, because an outdated manifest only lets the next start detect fewer losses. */
  write(files: readonly FileSize[]): Promise<void> {
    const content = { ...this.#scope, awaitedSync: this.#awaitedSync, files: files.slice(-FILES_MAX) };
    const text = JSON.stringify(content).padEnd(FILE_BYTES);
    if (text === this.#text) return this.#writing;
    this.#text = text;
    const options = { flag: constants.O_WRONLY | constants.O_CREAT, mode: 0o600 };
    this.#writing = this.#writing
      .then(() => writeFile(this.#path, text, options))
      .catch(() => {
        // makes the next call try again
        this.#text = '';
      });
    return this.#writing;
  }
}
