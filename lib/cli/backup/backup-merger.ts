/**
 * Leaves out of a backup the entries that it already has from another node, so that the file is about as large as the history and
 * not `copies` times that. A node that restores the file would ignore them anyway.
 */
import { Pieces } from '../../core/runtime/memory/pieces.js';
import { bufferOver } from '../../wire/bytes.js';
import { lengthAt, PART, partAt, sAt } from '../../wire/entry/entry-head.js';
import { EntryReader } from '../../wire/entry/entry-reader.js';
import { readRun } from '../../wire/peer/push.js';

export class BackupMerger {
  /** For each slot and log, the number up to which the backup has it. */
  readonly #ends = new Map<string, number>();
  readonly #keptValues = new Set<string>();
  readonly #entry = new EntryReader();

  /** What is new in the record; it may be empty. */
  newPartsOf(record: Uint8Array): Uint8Array {
    const bytes = bufferOver(record);
    const pieces = new Pieces();
    for (let at = 0; at < bytes.length; ) {
      const end = Math.min(bytes.length, at + (lengthAt(bytes, at) || bytes.length));
      const part = partAt(bytes, at);
      if (part !== PART.run && (part !== PART.kept || this.#isNewValue(bytes, at))) pieces.addBytes(bytes, at, end);
      at = part === PART.run ? this.#addRun(bytes, at, pieces) : end;
    }
    return pieces.take();
  }

  #isNewValue(bytes: Buffer, at: number): boolean {
    const { slot, log, s, isErased } = this.#entry.read(bytes, at);
    const { size } = this.#keptValues;
    return this.#keptValues.add(`${slot} ${log} ${s} ${isErased}`).size > size;
  }

  /** Adds the run that begins at `start`, without the entries that the backup has. Returns where its last entry ends. */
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
