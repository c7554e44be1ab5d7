/**
 * Deduplicates the entries that several nodes send for a backup. Without this, the file would be `copies` times as
 * large as the history.
 */
import { Pieces } from '../../core/runtime/memory/pieces.js';
import { bufferOver } from '../../wire/bytes.js';
import { lengthAt, PART, partAt, sAt } from '../../wire/entry/entry-head.js';
import { EntryReader } from '../../wire/entry/entry-reader.js';
import { readRun } from '../../wire/peer/push.js';

export class BackupMerger {
  /** The highest entry number that the backup has, by slot and log. */
  readonly #ends = new Map<string, number>();
  readonly #keptValues = new Set<string>();
  readonly #entry = new EntryReader();

  /** Returns the parts of the record that the backup does not have yet, which may be none. */
  newPartsOf(record: Uint8Array): Uint8Array {
    const bytes = bufferOver(record);
    const pieces = new Pieces();
    for (let at = 0; at < bytes.length; ) {
      const end = Math.min(bytes.length, at + (lengthAt(bytes, at) || bytes.length));
      const part = partAt(bytes, at);
      if (part !== PART.run && (part !== PART.kept || this.#markValueSeen(bytes, at))) pieces.addBytes(bytes, at, end);
      at = part === PART.run ? this.#addRun(bytes, at, pieces) : end;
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
    const name = `${run.slot} ${run.log}`;
    const known = this.#ends.get(name) ?? 0;
    this.#ends.set(name, Math.max(known, run.upto));
    let [from, count] = [start + lengthAt(bytes, start), run.count];
    for (; count > 0 && sAt(bytes, from) <= known; count--) from += lengthAt(bytes, from);
    let end = from;
    for (let i = 0; i < count; i++) end += lengthAt(bytes, end);
    if (run.upto > known || run.writer !== null || run.evicted !== undefined) pieces.addRun({ ...run, count });
    pieces.addBytes(bytes, from, end);
    return end;
  }
}
