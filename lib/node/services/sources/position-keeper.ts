/**
 * Keeps a copy of a source's position in the queue itself, from which a cluster continues if it has lost its checkpoints. The copy
 * is written after the entries are published, so it may be behind, but is never ahead.
 */
import { EventEmitter, once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import type { PositionStore, Source } from '../../../config/source.js';

/** A busy source writes its position this often. */
const SAVE_INTERVAL_MS = 100;
/** An idle source checks this often that its position is still stored, and whether entries are due for deletion. */
const IDLE_INTERVAL_MS = 1_000;
/** Fewer failures in a row are not reported, because they may only show that the server has restarted. */
const FAILURES_TO_REPORT = 3;

interface KeeperListener {
  /** Whether the source cannot read the queue, which is reported in another way. */
  isQueueFailing(): boolean;
  describe(error: unknown): string;
  warn(text: string): void;
}

export class PositionKeeper {
  readonly #openStore: NonNullable<Source['openStore']>;
  readonly #listener: KeeperListener;
  readonly #changes = new EventEmitter<{ changed: [] }>();
  #connection: { readonly store: Promise<PositionStore>; readonly closer: AbortController } | undefined;
  #position: unknown;
  #saved: unknown;
  #hasSaved = false;
  #isFinishing = false;
  #failures = 0;
  #caveat: string | undefined;

  constructor(openStore: NonNullable<Source['openStore']>, listener: KeeperListener) {
    this.#openStore = openStore;
    this.#listener = listener;
  }

  /** Why the position is not saved, or entries are not deleted. */
  get caveat(): string | undefined {
    return this.#caveat;
  }

  /** Whether the queue has accepted a position in this run. */
  get hasSaved(): boolean {
    return this.#hasSaved;
  }

  /** All entries up to `position` are published. */
  onPublished(position: unknown): void {
    this.#position = position;
    this.#changes.emit('changed');
  }

  /** Resolves after `finish`, once the last position is saved, or that has failed. Never rejects. */
  async run(): Promise<void> {
    while (!this.#isFinishing) {
      const hasMore = this.#position !== undefined && (await this.#sync());
      if (this.#isFinishing) break;
      await delay(SAVE_INTERVAL_MS);
      const isIdle = !hasMore && (this.#position === this.#saved || this.#failures > 0);
      if (isIdle && !this.#isFinishing) await this.#nextChange();
    }
    // the second attempt has a new connection
    for (let tries = 0; tries < 2 && this.#position !== this.#saved; tries++) await this.#sync();
    this.#disconnect();
  }

  finish(): void {
    this.#isFinishing = true;
    this.#changes.emit('changed');
  }

  /** Leaves the last position unsaved. */
  giveUp(): void {
    this.#position = this.#saved;
    this.#disconnect();
  }

  #disconnect(): void {
    this.#connection?.closer.abort();
    this.#connection = undefined;
  }

  async #nextChange(): Promise<void> {
    const timer = setTimeout(() => this.#changes.emit('changed'), IDLE_INTERVAL_MS);
    await once(this.#changes, 'changed');
    clearTimeout(timer);
  }

  /** Returns whether more entries are due for deletion. */
  async #sync(): Promise<boolean> {
    try {
      const store = await this.#connect();
      const position = this.#position;
      if (await store.save(position)) this.#hasSaved = true;
      this.#saved = position;
      const hasMore = !this.#isFinishing && (await store.deleteDue?.()) === true;
      this.#failures = 0;
      this.#report(store.caveat);
      return hasMore;
    } catch (error) {
      this.#disconnect();
      this.#failures = this.#listener.isQueueFailing() ? 1 : this.#failures + 1;
      const what = this.#position === this.#saved ? 'check the saved position, or delete entries' : 'save the position';
      this.#report(
        this.#failures < FAILURES_TO_REPORT ? undefined : `cannot ${what}: ${this.#listener.describe(error)}`,
      );
      return false;
    }
  }

  #connect(): Promise<PositionStore> {
    if (this.#connection === undefined) {
      const closer = new AbortController();
      this.#connection = { store: this.#openStore(closer.signal), closer };
    }
    return this.#connection.store;
  }

  #report(caveat: string | undefined): void {
    if (caveat !== undefined && caveat !== this.#caveat) this.#listener.warn(caveat);
    this.#caveat = caveat;
  }
}
