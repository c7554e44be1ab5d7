/**
 * The unacknowledged messages of a group, as base64 of the numbers below (wire/bytes.ts). A busy group stores thousands of them with
 * each batch, and a JSON array would cause a tenth of its owner's allocations.
 *
 *   (stampDelta rank tries lease)*
 *
 * The times at which failed messages are due are a second text, in whole seconds:
 *
 *   latest  beforeLatest*
 */
import { LIMITS } from '../../../base/limits.js';
import { ByteReader, ByteWriter } from '../../../wire/bytes.js';
import type { PatternPlace } from '../../../wire/position/pattern-position.js';

/** The maximum size of four numbers. */
const RECORD_BYTES_MAX = 4 * 8;

export interface SavedRecord extends PatternPlace {
  readonly tries: number;
  /** The index of the message's lease, counted from 1; 0 if it has none. */
  readonly lease: number;
}

export class RecordsWriter extends ByteWriter {
  #lastStamp = 0;

  /** Call it in the order of the stamps, because only their differences are stored. */
  add({ stamp, rank }: PatternPlace, tries: number, lease: number): void {
    this.reserve(RECORD_BYTES_MAX);
    this.uint(stamp - this.#lastStamp);
    this.uint(rank);
    this.uint(tries);
    this.uint(lease);
    this.#lastStamp = stamp;
  }

  /** Returns the whole text. No record may be waiting for `take`. */
  dueTimes(times: readonly number[]): string {
    const seconds = times.map((time) => Math.ceil(time / 1_000));
    const latest = Math.max(0, ...seconds);
    this.reserve(8 * (1 + times.length));
    this.uint(latest);
    // what is due that long before the latest is due already
    for (const each of seconds) this.uint(Math.min(latest - each, 1 + LIMITS.groupBackoffMsMax / 1_000));
    return this.take();
  }

  take(): string {
    const text = this.buffer.toString('base64', 0, this.length);
    this.clear();
    this.#lastStamp = 0;
    return text;
  }
}

class RecordsReader extends ByteReader {
  *dueTimes(): Generator<number> {
    const latest = this.atEnd ? 0 : this.uint();
    while (!this.atEnd) yield 1_000 * (latest - this.uint());
  }

  *all(): Generator<SavedRecord> {
    for (let stamp = 0; !this.atEnd;) {
      stamp += this.uint();
      yield { stamp, rank: this.uint(), tries: this.uint(), lease: this.uint() };
    }
  }
}

export function readRecords(text: string): Iterable<SavedRecord> {
  return new RecordsReader(Buffer.from(text, 'base64')).all();
}

export function readDueTimes(text: string): Iterator<number> {
  return new RecordsReader(Buffer.from(text, 'base64')).dueTimes();
}
