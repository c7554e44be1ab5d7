/**
 * Deduplicates the entries that several nodes send for a backup. Without this, the file would be `copies` times as
 * large as the history. A record consists of parts, as in wire/peer/push.ts: runs of entries, kept values and others.
 */
import { Pieces } from '../../core/runtime/memory/pieces.js';
import { bufferOver } from '../../wire/bytes.js';
import { lengthAt, PART, partAt, sAt } from '../../wire/entry/entry-head.js';
import { EntryReader } from '../../wire/entry/entry-reader.js';
import type { LogId, Slot } from '../../wire/ids.js';
import { readRun } from '../../wire/peer/push.js';

export class BackupMerger {
  /** The highest entry number that the backup has, by slot and log. */
  readonly #lastEntries = new Map<string, number>();
  readonly #keptValues = new Set<string>();
  readonly #entry = new EntryReader();

  /** The number of the log's last entry that the backup has or knows to be removed; 0 if there is none. */
  lastEntryOf(slot: Slot, log: LogId): number {
    return this.#lastEntries.get(`${slot} ${log}`) ?? 0;
  }

  /** Returns the parts of the record that the backup does not have yet, which may be none. */
  newPartsOf(record: Uint8Array): Uint8Array {
    const bytes = bufferOver(record);
    const pieces = new Pieces();
    for (let at = 0; at < bytes.length;) {
      const part = partAt(bytes, at);
      if (part === PART.run) {
        at = this.#addRun(bytes, at, pieces);
        continue;
      }
      // a length of 0 would loop forever, so such a part takes the rest of the record
      const end = Math.min(bytes.length, at + (lengthAt(bytes, at) || bytes.length));
      const isNew = part === PART.kept ? this.#markValueSeen(bytes, at) : true;
      if (isNew) pieces.addBytes(bytes, at, end);
      at = end;
    }
    return pieces.take();
  }

  /** Returns false if the backup already has this value of a key. */
  #markValueSeen(bytes: Buffer, at: number): boolean {
    const { slot, log, s, isErased } = this.#entry.read(bytes, at);
    const name = `${slot} ${log} ${s} ${isErased}`;
    if (this.#keptValues.has(name)) return false;
    this.#keptValues.add(name);
    return true;
  }

  /** Adds the new entries of the run (consecutive entries of one log) at `start`. Returns the offset after the run. */
  #addRun(bytes: Buffer, start: number, pieces: Pieces): number {
    const run = readRun(bytes, start, lengthAt(bytes, start));
    const knownUpTo = this.lastEntryOf(run.slot, run.log);
    this.#lastEntries.set(`${run.slot} ${run.log}`, Math.max(knownUpTo, run.upto));
    let [from, count] = [start + lengthAt(bytes, start), run.count];
    // skip the entries whose number in the log (`sAt`) the backup already has
    for (; count > 0 && sAt(bytes, from) <= knownUpTo; count--) from += lengthAt(bytes, from);
    let end = from;
    for (let i = 0; i < count; i++) end += lengthAt(bytes, end);
    // even without new entries, the head of a run may name the log's writer or evicted channels
    if (run.upto > knownUpTo || run.writer !== null || run.evicted !== undefined) pieces.addRun({ ...run, count });
    pieces.addBytes(bytes, from, end);
    return end;
  }
}
