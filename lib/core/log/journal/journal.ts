/**
 * Writes everything that this node holds to a journal on disk: each entry before it is confirmed, delivered or acknowledged.
 * The records are the bytes that nodes push to each other, so after a restart `Receiver` reads them like messages from a peer.
 */
import type { Hold } from '../../../wire/peer/holds.js';
import { Pieces } from '../../runtime/memory/pieces.js';
import type { ChannelsPorts, JournalPort } from '../ports.js';
import { SyncBarrier } from '../replication/sync-barrier.js';
import type { SlotLog } from '../storage/log.js';
import type { ChannelStore } from '../storage/store.js';
import { Compaction } from './compaction.js';

/** With less free space, notes (faults/notes.ts) and holds wait for their next change or a snapshot, so that a node can start on a full disk. */
const NOTES_ROOM_BYTES = 256 * 1024;

export class Journal {
  readonly compaction: Compaction;
  readonly barrier: SyncBarrier;
  readonly #store: ChannelStore;
  readonly #port: JournalPort;
  readonly #pieces = new Pieces();
  /** Invariant: once it is set, nothing more is written, because records after a hole could not be restored. */
  #failure: Error | null = null;

  constructor(store: ChannelStore, port: JournalPort, ports: Pick<ChannelsPorts, 'slices' | 'timers' | 'send'>) {
    this.#store = store;
    this.#port = port;
    this.compaction = new Compaction(store, port, ports, () => this.#write());
    this.barrier = new SyncBarrier(() => this.flush(), port, ports.send);
  }

  get hasWork(): boolean {
    return this.#pieces.length > 0 || this.#failure !== null || this.barrier.hasWork;
  }

  /** Records the writer of a new log in a run without entries (push.ts). Without it, the log's entries could not be read back. */
  onLogBegun(log: SlotLog): void {
    this.#pieces.addRun({ slot: log.slot.number, log: log.id, from: 1, upto: 0, count: 0, writer: log.writer });
  }

  onAppended(address: number): void {
    this.#pieces.addEntry(this.#store.entries, address);
  }

  onNotesChanged(notes: ReadonlyMap<string, number>): void {
    if (this.#port.freeBytes >= NOTES_ROOM_BYTES) this.#pieces.addNotes(notes);
  }

  onHoldChanged(hold: Hold): void {
    if (this.#port.freeBytes >= NOTES_ROOM_BYTES) this.#pieces.addHold(hold);
  }

  onReceived(pushed: Uint8Array): void {
    this.#pieces.addBytes(Buffer.from(pushed.buffer, pushed.byteOffset, pushed.byteLength), 0, pushed.byteLength);
  }

  /** @throws JournalError if writing fails; then nothing that this turn or a later one produces may leave the node */
  flush(): void {
    const bytes = this.#write();
    if (bytes > 0) this.compaction.onWritten(bytes);
  }

  /** Appends all waiting pieces as one record, and returns its length. */
  #write(): number {
    if (this.#failure !== null) throw this.#failure;
    if (this.#pieces.length === 0) return 0;
    const record = this.#pieces.take();
    try {
      this.#port.append(record);
    } catch (error) {
      this.#failure = error as Error;
      throw error;
    }
    return record.length;
  }
}
