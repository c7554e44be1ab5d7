/** The file `reserve` only takes up room. A node on a full disk shrinks it to get room for its start and for snapshots. */
import { randomBytes } from 'node:crypto';
import { statSync, truncateSync } from 'node:fs';
import { appendFile } from 'node:fs/promises';
import { join } from 'node:path';

const FILE = 'reserve';
const STEP_BYTES = 128 * 1024;

export class Reserve {
  readonly #path: string;
  readonly #onResized: () => void;
  #bytes: number;
  #growing: Promise<void> | null = null;
  /** Setting it to 0 ends a running `#grow`. */
  #wantedBytes = 0;

  constructor(directory: string, onResized: () => void) {
    this.#onResized = onResized;
    this.#path = join(directory, FILE);
    this.#bytes = statSync(this.#path, { throwIfNoEntry: false })?.size ?? 0;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Grows in the background, up to about this size. */
  growTo(bytes: number): void {
    this.#wantedBytes = bytes;
    this.#growing ??= this.#grow().finally(() => {
      this.#growing = null;
    });
  }

  shrinkTo(bytes: number): void {
    this.#wantedBytes = 0;
    if (this.#bytes <= bytes) return;
    try {
      truncateSync(this.#path, bytes);
    } catch {
      return;
    }
    this.#bytes = bytes;
    this.#onResized();
  }

  async close(): Promise<void> {
    this.#wantedBytes = 0;
    await this.#growing;
  }

  async #grow(): Promise<void> {
    try {
      while (this.#bytes + STEP_BYTES <= this.#wantedBytes) {
        // zeros would take no room on a file system that compresses
        await appendFile(this.#path, randomBytes(STEP_BYTES), { mode: 0o600 });
        this.#bytes += STEP_BYTES;
        this.#onResized();
      }
    } catch {
      // a disk that is full already gets no reserve
    }
  }
}
