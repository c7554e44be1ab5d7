/**
 * Two files in `--data` that tell the next process how this one kept its history. `retention.json` has the limits that applied and
 * those of each member, so that the journal is read as it was written. `last-held` has the time at which the node last ran and how
 * many entries it held, so that a start can say what it drops.
 */
import { constants } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { NodeOptions } from '../../config/options.js';
import {
  type MemberPolicies,
  type RetentionPolicy,
  readMemberPolicies,
  readPolicy,
} from '../../wire/peer/announcement.js';
import { list, uint } from '../../wire/peer/fields.js';
import { journalFilesIn, readTextIfThere, setAside, writeAtomically } from './directory.js';
import { policyOf } from './policy.js';

const RETENTION_FILE = 'retention.json';
const LAST_HELD_FILE = 'last-held';
/** The file is overwritten in place with this many bytes, which needs neither an fsync nor room on the disk. */
const LAST_HELD_BYTES = 48;

export interface SavedRetention extends MemberPolicies {
  /** The process kept the longest history that any of these policies asks for. */
  readonly applied: readonly RetentionPolicy[];
  readonly historyMemory: number;
  /** The smaller `historyMemory` that the process was given, if it did not apply it. */
  readonly postponedMemory?: number | undefined;
}

export interface LastHeld {
  /** The cluster's time, in ms since 1970. */
  readonly time: number;
  readonly entries: number;
  readonly bytes: number;
}

export class RetentionFile {
  /** '' without `--data`. */
  readonly #directory: string;
  readonly #warn: (text: string) => void;
  #saved: SavedRetention | null = null;
  #lastHeld: LastHeld | null = null;
  #postponedMemory: number | undefined;
  /** Null until this process has written `retention.json`. */
  #writtenText: string | null = null;
  #writing: Promise<void> | null = null;
  #hasUnwrittenChange = false;

  private constructor(directory: string, warn: (text: string) => void) {
    this.#directory = directory;
    this.#warn = warn;
  }

  /** @throws Error if the file can neither be read nor renamed */
  static async open(options: NodeOptions, warn: (text: string) => void): Promise<RetentionFile> {
    const { data: directory, historyMemory } = options;
    const file = new RetentionFile(directory, warn);
    if (directory === '') return file;
    file.#saved = await readOrSetAside(join(directory, RETENTION_FILE), warn);
    const text = await readTextIfThere(join(directory, LAST_HELD_FILE)).catch(() => null);
    const [, time, entries, bytes] = /^(\d{1,15}) (\d{1,15}) (\d{1,15})\s*$/.exec(text ?? '') ?? [];
    if (time !== undefined) file.#lastHeld = { time: Number(time), entries: Number(entries), bytes: Number(bytes) };
    const wasUsedBefore = file.#saved !== null || journalFilesIn(directory).length > 0;
    if (wasUsedBefore) return file;
    // a new directory must record its limits before it gets its first message
    const applied = [policyOf(options)];
    file.write({ policies: [], members: [], applied, historyMemory }, { time: Date.now(), entries: 0, bytes: 0 });
    await file.#writing;
    return file;
  }

  get saved(): SavedRetention | null {
    return this.#saved;
  }

  get lastHeld(): LastHeld | null {
    return this.#lastHeld;
  }

  /**
   * The `historyMemory` with which a member of a cluster starts. What all members evict is lost, and they usually share
   * their options. So a value that is too small for the stored history is postponed until it is given at two starts in a
   * row. If the machine really lacks the memory, the process is killed, and its restart is that second start.
   */
  async memoryFor(given: number): Promise<number> {
    const [saved, lastHeld] = [this.#saved, this.#lastHeld];
    if (saved === null || lastHeld === null || saved.postponedMemory === given) return given;
    if (given >= Math.min(saved.historyMemory, lastHeld.bytes)) return given;
    this.#postponedMemory = given;
    this.write(saved, lastHeld);
    await this.#writing;
    // if the postponement could not be saved, every start would look like the first, so the value applies now
    return this.#writtenText === null ? given : saved.historyMemory;
  }

  /** A write that fails is tried again at the next call. */
  write(saved: SavedRetention, lastHeld: LastHeld): void {
    if (this.#directory === '') return;
    this.#saved = { ...saved, postponedMemory: this.#postponedMemory };
    this.#lastHeld = lastHeld;
    this.#hasUnwrittenChange = true;
    this.#writing ??= this.#writeLatest();
  }

  /** Resolves when the latest state has been written, or writing it has failed. */
  async close(): Promise<void> {
    await this.#writing;
  }

  async #writeLatest(): Promise<void> {
    while (this.#hasUnwrittenChange) {
      this.#hasUnwrittenChange = false;
      const { time, entries, bytes } = this.#lastHeld!;
      const line = `${time} ${entries} ${bytes}`.padEnd(LAST_HELD_BYTES);
      const flag = constants.O_WRONLY | (this.#writtenText === null ? constants.O_CREAT : 0);
      // a failure is ignored, because a node can start without this file; a smaller memory then applies at once
      await writeFile(join(this.#directory, LAST_HELD_FILE), line, { flag, mode: 0o600 }).catch(() => undefined);
      const [path, text] = [join(this.#directory, RETENTION_FILE), JSON.stringify(this.#saved)];
      try {
        if (text !== this.#writtenText) await writeAtomically(path, text, 0o600);
        this.#writtenText = text;
      } catch (error) {
        this.#warn(`could not write ${path}: ${(error as Error).message}`);
      }
    }
    this.#writing = null;
  }
}

async function readOrSetAside(path: string, warn: (text: string) => void): Promise<SavedRetention | null> {
  try {
    const text = await readTextIfThere(path);
    if (text === null) return null;
    const value = JSON.parse(text);
    const applied = list(value.applied).map(readPolicy);
    const postponedMemory = uint(value.postponedMemory ?? 0);
    return { ...readMemberPolicies(value), applied, historyMemory: uint(value.historyMemory), postponedMemory };
  } catch (error) {
    const aside = await setAside(path);
    warn(`could not read ${path}, starting without it: ${(error as Error).message}; it is kept as ${aside}`);
    return null;
  }
}
