/**
 * The file `members` in the directory of `--data`: the members of the cluster, and whether this node has left it. From it, the
 * first node that is back after an outage knows which others to wait for. Without `--data` this is lost when the process ends.
 */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  decodeSavedMembership,
  encodeSavedMembership,
  type SavedMembership,
} from '../../core/cluster/membership/memory.js';
import { readIfThere, setAside, writeAtomically } from './directory.js';
import { WriteRetry } from './write-retry.js';

export const MEMBERS_FILE = 'members';
/** 1.0.0 has stored the members that were leaving in a second file with this suffix. */
const LEAVING_SUFFIX = '-leaving';

export class MembersFile {
  /** Null without `--data`. */
  readonly #path: string | null;
  readonly #warn: (text: string) => void;
  #saved: SavedMembership | null;
  #writing: Promise<void> | null = null;
  readonly #retry = new WriteRetry(() => this.write(this.#saved!));

  private constructor(path: string | null, saved: SavedMembership | null, warn: (text: string) => void) {
    this.#path = path;
    this.#saved = saved;
    this.#warn = warn;
  }

  /** `directory` is '' without `--data`. @throws Error if the file can neither be read nor set aside */
  static async open(directory: string, warn: (text: string) => void): Promise<MembersFile> {
    if (directory === '') return new MembersFile(null, null, warn);
    const path = join(directory, MEMBERS_FILE);
    const saved = await readOrSetAside(path, warn);
    const leaving = (await readOrSetAside(path + LEAVING_SUFFIX, warn))?.members ?? [];
    return new MembersFile(path, saved && { ...saved, members: [...saved.members, ...leaving] }, warn);
  }

  read(): SavedMembership | null {
    return this.#saved;
  }

  /** If the file is being written, the latest state is written after that. */
  write(saved: SavedMembership): void {
    this.#saved = saved;
    if (this.#path !== null) this.#writing ??= this.#writeLatest(this.#path);
  }

  /** Resolves when the latest state has been written, or writing it has failed. */
  async close(): Promise<void> {
    await this.#writing;
    this.#retry.close();
    await this.#writing;
  }

  async #writeLatest(path: string): Promise<void> {
    for (let written: SavedMembership | null = null; written !== this.#saved;) {
      written = this.#saved;
      try {
        await writeAtomically(path, encodeSavedMembership(written!), 0o600);
        await rm(path + LEAVING_SUFFIX, { force: true });
      } catch (error) {
        this.#warn(`could not write ${path}: ${(error as Error).message}`);
        this.#retry.schedule();
      }
    }
    this.#writing = null;
  }
}

async function readOrSetAside(path: string, warn: (text: string) => void): Promise<SavedMembership | null> {
  try {
    const bytes = await readIfThere(path);
    return bytes && decodeSavedMembership(bytes);
  } catch (error) {
    const aside = await setAside(path);
    warn(`could not read ${path}, starting without it: ${(error as Error).message}; it is kept as ${aside}`);
    return null;
  }
}
