/** Repeats a write that has failed, for example on a full disk, because no later change may come to write the file again. */
const RETRY_MS = 1_000;

export class WriteRetry {
  readonly #write: () => void;
  #timer: NodeJS.Timeout | null = null;
  #isClosed = false;

  /** `write` begins to write the latest content, and calls `schedule` if that fails. */
  constructor(write: () => void) {
    this.#write = write;
  }

  schedule(): void {
    if (!this.#isClosed) this.#timer ??= setTimeout(() => this.#runIfScheduled(), RETRY_MS).unref();
  }

  /** Begins a scheduled write at once. None follows it, because another process may then own the directory. */
  close(): void {
    this.#isClosed = true;
    this.#runIfScheduled();
  }

  #runIfScheduled(): void {
    if (this.#timer === null) return;
    clearTimeout(this.#timer);
    this.#timer = null;
    this.#write();
  }
}
