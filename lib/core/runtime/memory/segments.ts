/**
 * The bytes of all entries that a node holds, outside V8's heap: the garbage collector neither copies nor visits them.
 * Segments hold entries in the order in which they came. An entry's address says where it is stored: in which segment, and at
 * which offset. It changes only if `clean` moves the entry out of a segment with few entries left.
 */

import {
  clearLocalFlags,
  isRemovedAt,
  lengthAt,
  markDuplicate,
  markRemoved,
  sAt,
  stampAt,
  unmarkDuplicate,
} from '../../../wire/entry/entry-head.js';
import { EntryReader } from '../../../wire/entry/entry-reader.js';
import type { LogId } from '../../../wire/ids.js';
import { assert } from '../errors.js';
import { firstIndex } from './sorted-list.js';

/** An address is the segment's number times this, plus the offset. So this is also the maximum length of a segment. */
const ADDRESSES_PER_SEGMENT = 2 ** 20;
/**
 * Addresses only rise, so they cannot stay within V8's small integers. They begin beyond them, because V8 would otherwise
 * discard the optimised code of the whole store once 512 MiB have been written, which tends to happen under load.
 */
const FIRST_NUMBER = 2 ** 32 / ADDRESSES_PER_SEGMENT;
/** The first segments are small, for a node that holds little. */
const SEGMENT_BYTES_INITIAL = 16 * 1024;
const SEGMENT_BYTES = 256 * 1024;
/**
 * V8 starts a major GC each time a few MB of buffers have been allocated, but does not count a `SharedArrayBuffer`. So
 * only one segment in this many is an ordinary buffer: at 10,000 messages/s a node then pauses for 5 to 20 ms every 10
 * s instead of every 3 s. The number must stay small, because only a major GC frees removed segments.
 */
const SEGMENTS_PER_ORDINARY_BUFFER = 4;
/** Space of removed entries is reclaimed when it is more than this, and more than a quarter of what is held. */
const WASTED_BYTES_MIN = 1024 * 1024;
/** A segment that is closed with more room than this is replaced by a copy without it. */
const UNUSED_BYTES_MAX = 96 * 1024;
/** Up to this length, a loop copies an entry faster than `Buffer.copy`, which allocates an object at each call. */
const SHORT_ENTRY_BYTES = 512;
/** The size of the sample in `stampAtShare`. */
const SAMPLED = { segments: 128, stamps: 8_192 } as const;

export interface Segment {
  buffer: Buffer;
  view: DataView;
  readonly number: number;
  /** Bytes written. */
  end: number;
  /** Bytes of entries that were not removed. */
  heldBytes: number;
  /** No held entry has a lower stamp. */
  oldestStamp: number;
  /** The result of `orderOf`, while no entry has been added since. */
  order: Uint32Array | null;
}

/** A place in the `order` of a segment, and the stamp there. */
interface Cursor {
  readonly number: number;
  stamp: number;
  order: Uint32Array | null;
  index: number;
}

export class Segments {
  /** By segment number minus `#firstNumber`; null if the segment was freed. */
  #segments: (Segment | null)[] = [];
  #firstNumber = FIRST_NUMBER;
  /** The segment for new entries. */
  #open: Segment;
  /** The segment for entries that `clean` moves. */
  #openForMoved: Segment | null = null;
  readonly #reader = new EntryReader();
  /** The buffer from which `copy` has read last. The next entry is usually in it too. */
  #source: Pick<Segment, 'buffer' | 'view'> | null = null;
  #bytes = 0;
  /** Bytes of all entries in the segments, removed ones included. */
  #writtenBytes = 0;
  /** Invariant: 0 ≤ `#heldBytes` ≤ `#writtenBytes` ≤ `#bytes`. */
  #heldBytes = 0;

  constructor() {
    this.#open = this.#addSegment(SEGMENT_BYTES_INITIAL);
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** The number of the segment for new entries. It only rises. */
  get openSegmentNumber(): number {
    return this.#open.number;
  }

  /** Bytes of all segments. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Bytes of removed entries that cannot be freed, because their segments still hold other entries. */
  get wastedBytes(): number {
    const open = this.#open.end - this.#open.heldBytes;
    const openForMoved = (this.#openForMoved?.end ?? 0) - (this.#openForMoved?.heldBytes ?? 0);
    return this.#writtenBytes - this.#heldBytes - open - openForMoved;
  }

  /** Whether `clean` is worth its time. */
  get isWasteful(): boolean {
    return this.wastedBytes > Math.max(WASTED_BYTES_MIN, this.#heldBytes / 4);
  }

  /** A segment with room for `bytes` more after its `end`. */
  segmentWithRoom(bytes: number): Segment {
    if (this.#open.end + bytes > this.#open.buffer.length) {
      const full = this.#open;
      this.#open = this.#addSegment(bytes);
      this.#close(full);
    }
    return this.#open;
  }

  /** The caller has written an entry from `segment.end` up to `end`. Adds it, and returns its address. */
  addWritten(segment: Segment, end: number): number {
    const start = segment.end;
    assert(end <= segment.buffer.length, 'an entry fits into its segment');
    segment.end = end;
    segment.oldestStamp = Math.min(segment.oldestStamp, stampAt(segment.buffer, start));
    segment.order = null;
    segment.heldBytes += end - start;
    this.#heldBytes += end - start;
    this.#writtenBytes += end - start;
    return segment.number * ADDRESSES_PER_SEGMENT + start;
  }

  /** Stores an entry that came from a peer or from disk, and returns its address. */
  copy(bytes: Buffer, start: number, length: number): number {
    const segment = this.segmentWithRoom(length);
    const at = segment.end;
    // a view of the source pays only if it is used for several entries
    if (length > SHORT_ENTRY_BYTES || bytes.length < 2 * length) bytes.copy(segment.buffer, at, start, start + length);
    else {
      if (this.#source?.buffer !== bytes) this.#source = { buffer: bytes, view: dataViewOf(bytes) };
      copyWords(this.#source.view, start, segment.view, at, length);
    }
    clearLocalFlags(segment.buffer, at);
    return this.addWritten(segment, at + length);
  }

  /** Null if the segment was freed, because all its entries were removed. */
  segmentOf(address: number): Segment | null {
    return this.#segments[Math.floor(address / ADDRESSES_PER_SEGMENT) - this.#firstNumber] ?? null;
  }

  stampOf(address: number): number {
    return stampAt(this.segmentOf(address)!.buffer, offsetOf(address));
  }

  lengthOf(address: number): number {
    return lengthAt(this.segmentOf(address)!.buffer, offsetOf(address));
  }

  /** The entry's number in its log. */
  sOf(address: number): number {
    return sAt(this.segmentOf(address)!.buffer, offsetOf(address));
  }

  /** Whether the entry comes before (`stamp`, `log`) in the order of its channel, which is by stamp and then by log. */
  isBefore(address: number, stamp: number, log: LogId): boolean {
    const segment = this.segmentOf(address)!;
    const at = offsetOf(address);
    const entryStamp = stampAt(segment.buffer, at);
    return entryStamp < stamp || (entryStamp === stamp && this.#reader.read(segment.buffer, at).log < log);
  }

  isHeld(address: number): boolean {
    const segment = this.segmentOf(address);
    return segment !== null && !isRemovedAt(segment.buffer, offsetOf(address));
  }

  markDuplicate(address: number): void {
    markDuplicate(this.segmentOf(address)!.buffer, offsetOf(address));
  }

  unmarkDuplicate(address: number): void {
    unmarkDuplicate(this.segmentOf(address)!.buffer, offsetOf(address));
  }

  remove(address: number): void {
    const segment = this.segmentOf(address)!;
    const at = offsetOf(address);
    assert(!isRemovedAt(segment.buffer, at), 'an entry is removed only once');
    markRemoved(segment.buffer, at);
    const length = lengthAt(segment.buffer, at);
    segment.heldBytes -= length;
    this.#heldBytes -= length;
    if (segment.heldBytes === 0 && segment !== this.#open && segment !== this.#openForMoved) this.#free(segment);
  }

  /**
   * Addresses of held entries by rising stamp. Entries may be added and removed meanwhile. The order in memory would not do,
   * because a start or a join stores one slot after the other.
   */
  *oldestFirst(firstSegment = 0): Generator<number> {
    for (let from = firstSegment; ;) {
      const { number, end } = this.#open;
      yield* this.#merged(from);
      // entries that were added meanwhile need another pass
      if (this.#open.number === number && this.#open.end === end) return;
      from = number;
    }
  }

  /** Addresses by rising stamp, merged from the present segments whose number is at least `from`. */
  *#merged(from: number): Generator<number> {
    // the segments' cursors, the oldest last; a segment is sorted only once the stamp of its oldest entry is reached
    const cursors: Cursor[] = [];
    for (const segment of this.#segments)
      if (segment !== null && segment.number >= from && segment.heldBytes > 0)
        cursors.push({ number: segment.number, stamp: segment.oldestStamp, order: null, index: 0 });
    cursors.sort((a, b) => b.stamp - a.stamp || b.number - a.number);
    for (let cursor = cursors.pop(); cursor !== undefined; cursor = cursors.pop()) {
      const upTo = cursors.at(-1)?.stamp ?? Number.POSITIVE_INFINITY;
      let address = this.#seek(cursor);
      for (; address !== null && cursor.stamp <= upTo; address = this.#seek(cursor)) {
        cursor.index++;
        yield address;
      }
      if (address === null) continue;
      const { stamp } = cursor;
      const index = firstIndex(cursors, (other) => other.stamp <= stamp);
      cursors.splice(index, 0, cursor);
    }
  }

  /** Moves the cursor to the next held entry of its segment, and returns that address; null if there is none. */
  #seek(cursor: Cursor): number | null {
    const start = cursor.number * ADDRESSES_PER_SEGMENT;
    const segment = this.segmentOf(start);
    if (segment === null) return null;
    cursor.order ??= orderOf(segment);
    for (const { order } = cursor; cursor.index < order.length; cursor.index++) {
      if (isRemovedAt(segment.buffer, order[cursor.index]!)) continue;
      cursor.stamp = stampAt(segment.buffer, order[cursor.index]!);
      return start + order[cursor.index]!;
    }
    return null;
  }

  /** No held entry has a lower stamp. */
  get oldestStamp(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const segment of this.#segments) if (segment !== null) oldest = Math.min(oldest, segment.oldestStamp);
    return oldest;
  }

  /** Visits the held entries with stamps below `stamp`, one segment after the other. `visit` may remove entries. */
  visitOlderThan(stamp: number, visit: (address: number) => void): void {
    for (const segment of [...this.#segments]) {
      if (segment === null || segment.oldestStamp >= stamp) continue;
      const { buffer, number } = segment;
      for (const at of orderOf(segment)) {
        if (stampAt(buffer, at) >= stamp) break;
        if (!isRemovedAt(buffer, at)) visit(number * ADDRESSES_PER_SEGMENT + at);
      }
    }
  }

  /** About this share of the held bytes have lower stamps than the result, judging by a sample of the segments. */
  stampAtShare(share: number): number {
    const segments = this.#segments.filter((segment) => segment !== null);
    const stride = Math.ceil(segments.length / SAMPLED.segments);
    const sampled = segments.filter((_, i) => i % stride === 0);
    const interval = sampled.reduce((sum, { heldBytes }) => sum + heldBytes, 0) / SAMPLED.stamps;
    const stamps: number[] = [];
    let bytes = 0;
    for (const { buffer, end } of sampled) {
      for (let at = 0; at < end; at += lengthAt(buffer, at)) {
        if (!isRemovedAt(buffer, at)) bytes += lengthAt(buffer, at);
        // takes the stamp at the middle of every `interval` bytes
        while (bytes > (stamps.length + 0.5) * interval) stamps.push(stampAt(buffer, at));
      }
    }
    return stamps.sort((a, b) => a - b)[Math.floor(share * stamps.length)] ?? 0;
  }

  /** Holds no reference to the segment between two entries, so that its memory can be freed. */
  *#addressesIn(number: number): Generator<number> {
    const start = number * ADDRESSES_PER_SEGMENT;
    for (let at = this.#nextHeld(start, 0); at !== null;) {
      const length = this.lengthOf(start + at);
      yield start + at;
      at = this.#nextHeld(start, at + length);
    }
  }

  /** The offset of the first held entry from `from` on, in the segment that begins at this address; null if there is none. */
  #nextHeld(start: number, from: number): number | null {
    const segment = this.segmentOf(start);
    if (segment === null) return null;
    const { buffer, end } = segment;
    for (let at = from; at < end; at += lengthAt(buffer, at)) if (!isRemovedAt(buffer, at)) return at;
    return null;
  }

  /** Frees the emptiest segment by moving its entries to another. Yields after each entry. */
  *clean(onMoved: (from: number, to: number) => void): Generator<void> {
    let emptiest: Segment | null = null;
    for (const segment of this.#segments) {
      if (segment === null || segment === this.#open || segment === this.#openForMoved) continue;
      if (emptiest === null || segment.heldBytes / segment.end < emptiest.heldBytes / emptiest.end) emptiest = segment;
    }
    if (emptiest === null) return;
    for (const from of this.#addressesIn(emptiest.number)) {
      onMoved(from, this.#move(emptiest.buffer, offsetOf(from)));
      this.remove(from);
      yield;
    }
  }

  #move(from: Buffer, start: number): number {
    const length = lengthAt(from, start);
    const full = this.#openForMoved;
    if (full === null || full.end + length > full.buffer.length) {
      this.#openForMoved = this.#addSegment(length);
      if (full !== null) this.#close(full);
    }
    const segment = this.#openForMoved!;
    from.copy(segment.buffer, segment.end, start, start + length);
    return this.addWritten(segment, segment.end + length);
  }

  #addSegment(bytes: number): Segment {
    const number = this.#firstNumber + this.#segments.length;
    const usual = Math.min(SEGMENT_BYTES, SEGMENT_BYTES_INITIAL * 2 ** (number - FIRST_NUMBER));
    const size = Math.max(usual, bytes);
    const isOrdinary = size > SEGMENT_BYTES || number % SEGMENTS_PER_ORDINARY_BUFFER === 0;
    const buffer = isOrdinary ? Buffer.allocUnsafeSlow(size) : Buffer.from(new SharedArrayBuffer(size));
    const view = dataViewOf(buffer);
    const segment = { buffer, view, number, end: 0, heldBytes: 0, oldestStamp: Number.POSITIVE_INFINITY, order: null };
    this.#segments.push(segment);
    this.#bytes += segment.buffer.length;
    return segment;
  }

  /** No more entries will be added. Without the copy, a short entry between two large ones would occupy a whole segment. */
  #close(segment: Segment): void {
    if (segment.heldBytes === 0) return this.#free(segment);
    const { buffer, end } = segment;
    if (buffer.length - end <= UNUSED_BYTES_MAX) return;
    segment.buffer = Buffer.allocUnsafeSlow(end);
    segment.view = dataViewOf(segment.buffer);
    buffer.copy(segment.buffer);
    this.#bytes -= buffer.length - end;
  }

  #free(segment: Segment): void {
    this.#segments[segment.number - this.#firstNumber] = null;
    this.#bytes -= segment.buffer.length;
    this.#writtenBytes -= segment.end;
    while (this.#segments.length > 0 && this.#segments[0] === null) {
      this.#segments.shift();
      this.#firstNumber++;
    }
  }
}

function dataViewOf({ buffer, byteOffset, length }: Buffer): DataView {
  return new DataView(buffer, byteOffset, length);
}

/** Copies four bytes at a time. `length` must be at least four; the last word may overlap the one before it. */
function copyWords(source: DataView, from: number, target: DataView, to: number, length: number): void {
  const last = length - 4;
  for (let i = 0; i < last; i += 4) target.setInt32(to + i, source.getInt32(from + i, true), true);
  target.setInt32(to + last, source.getInt32(from + last, true), true);
}

/** The offsets of the segment's entries by rising stamp, from the first that is held. */
function orderOf(segment: Segment): Uint32Array {
  const { buffer, end } = segment;
  if (segment.order === null) {
    const held: { readonly at: number; readonly stamp: number }[] = [];
    for (let at = 0; at < end; at += lengthAt(buffer, at))
      if (!isRemovedAt(buffer, at)) held.push({ at, stamp: stampAt(buffer, at) });
    segment.order = new Uint32Array(held.sort((a, b) => a.stamp - b.stamp).map(({ at }) => at));
  }
  const first = segment.order.findIndex((at) => !isRemovedAt(buffer, at));
  segment.order = segment.order.subarray(first < 0 ? segment.order.length : first);
  return segment.order;
}

/** The start of an entry in its segment's buffer. A mask gives a small integer, which a subtraction would not. */
export function offsetOf(address: number): number {
  return address & (ADDRESSES_PER_SEGMENT - 1);
}
