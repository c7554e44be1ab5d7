/**
 * Writes everything that this node holds to a journal on disk: each entry before it is confirmed, delivered or acknowledged.
 * The records are the bytes that nodes push to each other, so after a restart `Receiver` reads them like messages from a peer.
 * If the journal has grown much, a new one is written slot by slot, without removed messages. New entries go into it meanwhile.
 */
import { Pieces } from '../memory/pieces.js';
import type { Slices } from '../slices.js';
import type { SlotLog } from './log.js';
import type { JournalPort } from './ports.js';
import { COPY_STEP_COST, copyStore } from './slot-copy.js';
import type { ChannelStore } from './store.js';

/** A rewrite rests for this long after this many steps, which keeps it below 50 MB/s. The disk also has new entries to write. */
const REWRITE_REST_MS = 10;
const REWRITE_STEPS_AT_ONCE = 16;
/** A journal that contains deleted messages is rewritten once it is this old. */
const DELETED_KEPT_MS = 10 * 60_000;

export class Journal {
  readonly #store: ChannelStore;
  readonly #port: JournalPort;
  readonly #pieces = new Pieces();
  /** Yields what the new journal still lacks; null if no rewrite is under way. */
  #rewriting: Generator<Uint8Array> | null = null;
  readonly #continueRewrite: () => void;
  #stepAt = Number.POSITIVE_INFINITY;
  #bytes = 0;
  #rewrittenAt = 0;
  /** `Deletions.discarded` at the start of the last rewrite. */
  #discardedAtRewrite = 0;
  /** Infinity until a rewrite is complete, so that growth does not start another. */
  #bytesAfterRewrite = Number.POSITIVE_INFINITY;
  #hasBegun = false;
  #failure: Error | null = null;

  constructor(store: ChannelStore, port: JournalPort, slices: Slices) {
    this.#continueRewrite = slices.job(() => this.#rewriteSome(slices));
    this.#store = store;
    this.#port = port;
  }

  get hasWork(): boolean {
    return this.#pieces.length > 0 || this.#failure !== null;
  }

  nextWakeAt(): number {
    return this.#stepAt;
  }

  /** This process has begun a log. Records its writer first, or its entries could not be read back. */
  onLogBegun(log: SlotLog): void {
    this.#pieces.addRun({ slot: log.slot.number, log: log.id, from: 1, upto: 0, count: 0, writer: log.writer });
  }

  onAppended(address: number): void {
    this.#pieces.addEntry(this.#store.entries, address);
  }

  onNotesChanged(): void {
    this.#pieces.addNotes(this.#store.closed.notes);
  }

  /** Adds a push from a peer, or a record from `copyStore`. */
  onReceived(pushed: Uint8Array): void {
    this.#pieces.addBytes(Buffer.from(pushed.buffer, pushed.byteOffset, pushed.byteLength), 0, pushed.byteLength);
  }

  /** @throws JournalError if writing fails; then nothing that this turn or a later one produces may leave the node */
  flush(): void {
    if (this.#failure !== null) throw this.#failure;
    if (this.#pieces.length === 0) return;
    if (!this.#hasBegun) this.#beginFile();
    const record = this.#pieces.take();
    this.#bytes += record.length;
    try {
      this.#port.append(record);
    } catch (error) {
      this.#failure = error as Error;
      throw error;
    }
  }

  /** Begins a new journal. `tick` then copies everything that is held into it, step by step. */
  startRewrite(now: number): void {
    this.#rewrittenAt = now;
    this.#discardedAtRewrite = this.#store.deletions.discarded;
    this.flush();
    this.#beginFile();
    this.#bytesAfterRewrite = Number.POSITIVE_INFINITY;
    this.#rewriting?.return(undefined);
    this.#rewriting = copyStore(this.#store);
    this.#stepAt = now;
  }

  #beginFile(): void {
    this.#port.begin();
    this.#hasBegun = true;
    this.#bytes = 0;
  }

  tick(now: number): void {
    if (now < this.#stepAt) return;
    this.#stepAt = Number.POSITIVE_INFINITY;
    this.#continueRewrite();
  }

  *#rewriteSome(slices: Slices): Generator<number, void> {
    for (let i = 0; i < REWRITE_STEPS_AT_ONCE; i++) {
      const step = this.#rewriting!.next();
      if (step.done === true && i === 0) return this.#complete();
      if (step.done === true) break;
      this.onReceived(step.value);
      this.flush();
      yield COPY_STEP_COST;
    }
    this.#stepAt = slices.now + REWRITE_REST_MS;
  }

  /** The new journal is complete, so the old one can be deleted. */
  #complete(): void {
    this.#rewriting = null;
    this.flush();
    this.#port.complete();
    this.#bytesAfterRewrite = this.#bytes;
    this.#stepAt = Number.POSITIVE_INFINITY;
  }

  /** For text that may have been deleted minutes ago, on other nodes. */
  rewriteSoon(): void {
    this.#rewrittenAt = Number.NEGATIVE_INFINITY;
  }

  /** Whether the journal has grown much since the last rewrite, or contains deleted messages and is `DELETED_KEPT_MS` old. */
  needsRewrite(now: number): boolean {
    const { journalGrowth, journalBytesMin } = this.#store.options;
    const hasDeleted =
      this.#store.deletions.discarded > this.#discardedAtRewrite && now - this.#rewrittenAt >= DELETED_KEPT_MS;
    return hasDeleted || this.#bytes > Math.max(journalBytesMin, this.#bytesAfterRewrite * journalGrowth);
  }
}
