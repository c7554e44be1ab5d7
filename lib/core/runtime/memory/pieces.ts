/**
 * Collects the byte ranges that make up one push (a frame with entries that a peer lacks), or one record of the journal. Entries
 * stay where they are stored, and adjacent ranges are merged, so usually nothing is copied.
 */

import type { Slot } from '../../../wire/ids.js';
import type { Hold } from '../../../wire/peer/holds.js';
import type { SlotProgress } from '../../../wire/peer/progress.js';
import {
  PartWriter,
  PRODUCERS_PER_PART,
  type Removed,
  type Run,
  type Shortfall,
  SURVIVORS_PER_PART,
  type SummaryPart,
  type Survivor,
} from '../../../wire/peer/push.js';
import { offsetOf, type Segments } from './segments.js';

export class Pieces {
  #buffers: Buffer[] = [];
  /** The start and the end in each of these buffers. */
  #ranges: number[] = [];
  #length = 0;
  #parts: PartWriter | null = null;

  get length(): number {
    return this.#length;
  }

  addEntry(segments: Segments, address: number): void {
    const segment = segments.segmentOf(address)!;
    const start = offsetOf(address);
    this.addBytes(segment.buffer, start, start + segments.lengthOf(address));
  }

  /** Adds the header that says which entries of a log follow (push.ts). */
  addRun(run: Run): void {
    this.#addPart((parts) => parts.run(run));
  }

  /** Adds what must be known about entries that retention has removed (push.ts). */
  addRemoved(removed: Removed): void {
    for (let i = 0; i === 0 || i < removed.producers.length; i += PRODUCERS_PER_PART) {
      const producers = removed.producers.slice(i, i + PRODUCERS_PER_PART);
      this.#addPart((parts) => parts.removed({ ...removed, producers }));
    }
  }

  addSummary(summary: SummaryPart, survivors: readonly Survivor[]): void {
    for (let i = 0; i < survivors.length; i += SURVIVORS_PER_PART)
      this.#addPart((parts) => parts.survivors(survivors.slice(i, i + SURVIVORS_PER_PART)));
    this.#addPart((parts) => parts.summary(summary));
  }

  addIds(slot: Slot, stamp: number, hashes: readonly number[]): void {
    if (hashes.length > 0) this.#addPart((parts) => parts.ids(slot, stamp, hashes));
  }

  addNotes(notes: ReadonlyMap<string, number>): void {
    if (notes.size > 0) this.#addPart((parts) => parts.notes(notes));
  }

  addShortfall(shortfall: Shortfall): void {
    this.#addPart((parts) => parts.shortfall(shortfall));
  }

  addHold(hold: Hold): void {
    this.#addPart((parts) => parts.hold(hold));
  }

  addProgress(slot: Slot, progress: SlotProgress): void {
    this.#addPart((parts) => parts.progress(slot, progress));
  }

  /** `write` returns where its part starts. */
  #addPart(write: (parts: PartWriter) => number): void {
    this.#parts ??= new PartWriter();
    const start = write(this.#parts);
    this.addBytes(this.#parts.bytes, start, this.#parts.length);
  }

  addBytes(buffer: Buffer, start: number, end: number): void {
    const last = this.#buffers.length - 1;
    this.#length += end - start;
    if (last >= 0 && this.#buffers[last] === buffer && this.#ranges[last * 2 + 1] === start) {
      this.#ranges[last * 2 + 1] = end;
      return;
    }
    this.#buffers.push(buffer);
    this.#ranges.push(start, end);
  }

  /** Like `take`, but the result stays valid. */
  takeCopy(): Uint8Array {
    return this.#buffers.length === 1 ? Buffer.from(this.take()) : this.take();
  }

  /** Removes and returns all bytes. A single range is not copied, so use the result in this turn, before its entries change. */
  take(): Uint8Array {
    const [buffers, ranges, length] = [this.#buffers, this.#ranges, this.#length];
    this.#buffers = [];
    this.#ranges = [];
    this.#length = 0;
    this.#parts = null;
    if (buffers.length === 1) return buffers[0]!.subarray(ranges[0], ranges[1]);
    const bytes = Buffer.allocUnsafe(length);
    let at = 0;
    for (let i = 0; i < buffers.length; i++) {
      buffers[i]!.copy(bytes, at, ranges[i * 2]!, ranges[i * 2 + 1]!);
      at += ranges[i * 2 + 1]! - ranges[i * 2]!;
    }
    return bytes;
  }
}
