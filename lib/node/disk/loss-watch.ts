/** Notices history files that are lost while the node runs. It only raises an alarm, because memory may hold the last copy. */
import { stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { isMissingFile, journalFile } from './directory.js';
import type { FileSize } from './manifest.js';

export class LossWatch {
  readonly #directory: string;
  readonly #alarm: (text: string) => void;
  /** The number of checks in a row that found each file missing or too short. */
  #misses = new Map<number, number>();
  #isChecking = false;
  #isClosed = false;

  constructor(directory: string, alarm: (text: string) => void) {
    this.#directory = resolve(directory);
    this.#alarm = alarm;
  }

  /** Call it about once a second, with the synced bytes of each file. */
  async check(files: readonly FileSize[]): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    const misses = new Map<number, number>();
    for (const [number, bytes] of files) {
      const { path } = journalFile(this.#directory, number);
      const isLost = await stat(path).then(({ size }) => size < bytes, isMissingFile);
      if (isLost) misses.set(number, (this.#misses.get(number) ?? 0) + 1);
    }
    this.#misses = misses;
    this.#isChecking = false;
    // one miss is not enough, because compaction may just have deleted the file, or the app may be about to close the node
    if (this.#isClosed || ![...misses.values()].includes(2)) return;
    this.#alarm(
      `history files in ${this.#directory} were removed or cut short, so this node would lose their messages in a restart; run halod backup now`,
    );
  }

  close(): void {
    this.#isClosed = true;
  }
}
