/**
 * What a reader of a pattern gets: entries and gaps. Each has a place, which is its (stamp, rank) in the order of all
 * channels. Between nodes, the items of one page are packed together (bytes.ts):
 *
 *   (stamp  rank  reason  (entry | channel))*
 */

import { LIMITS } from '../../base/limits.js';
import { ByteReader, ByteWriter, malformed, NAME_LENGTH_BYTES_MAX, UINT_BYTES_MAX } from '../bytes.js';
import { pooledCopyOf } from '../entry/entry-bytes.js';
import { type EntryBytes, lengthAt, lengthOf } from '../entry/entry-head.js';
import { checkDelivered } from '../entry/entry-reader.js';
import type { GapReason } from '../messages.js';
import type { PatternPlace } from '../position/pattern-position.js';
import { GAP_REASONS } from './routing.js';

/** The `reason` of an entry. That of a gap is its index in `GAP_REASONS` + 1. */
const NO_GAP = 0;
/** Entries are copied out of a frame in pieces of this size, so that an item which waits long does not keep the frame. */
const COPY_BYTES = 32 * 1024;
const NO_ENTRY: EntryBytes = { buffer: Buffer.alloc(0), start: 0 };

/** Thousands of items wait at a time, so an entry stays in its bytes, which cost the garbage collector far less than its fields. */
export interface PatternItem extends PatternPlace, EntryBytes {
  /** '' for a gap that may concern any of the channels. */
  readonly channel: string;
  /** Undefined for an entry. */
  readonly gap: GapReason | undefined;
  /** The entry's length in bytes; 0 for a gap. */
  readonly length: number;
}

/** The item has its own copy of the bytes, because those in the history may change. */
export function entryItem(stamp: number, rank: number, channel: string, entry: EntryBytes): PatternItem {
  return newItem(stamp, rank, channel, undefined, pooledCopyOf(entry));
}

export function gapItem(stamp: number, rank: number, channel: string, reason: GapReason): PatternItem {
  return newItem(stamp, rank, channel, reason, NO_ENTRY);
}

/**
 * Copies the entries into buffers that hold nothing else. An item's bytes are usually in a shared pool, so an item that
 * is kept for long would otherwise keep 8 KiB or more alive, however small it is.
 */
export function unpooledCopiesOf(items: readonly PatternItem[]): PatternItem[] {
  let bytesLeft = items.reduce((sum, { length }) => sum + length, 0);
  let [buffer, at] = [NO_ENTRY.buffer, 0];
  return items.map((item) => {
    const { stamp, rank, via, channel, gap, start, length } = item;
    if (gap !== undefined) return item;
    if (at + length > buffer.length)
      [buffer, at] = [Buffer.allocUnsafeSlow(Math.max(length, Math.min(bytesLeft, COPY_BYTES))), 0];
    item.buffer.copy(buffer, at, start, start + length);
    const copy = newItem(stamp, rank, channel, undefined, { buffer, start: at }, via);
    at += length;
    bytesLeft -= length;
    return copy;
  });
}

/** The same as `comparePlaces`, which is slower because it sees objects of many classes. */
export function compareItems(a: PatternItem, b: PatternItem): number {
  return a.stamp - b.stamp || a.rank - b.rank;
}

/** All items are created here, so that they share one hidden class in V8. */
function newItem(
  stamp: number,
  rank: number,
  channel: string,
  gap: GapReason | undefined,
  { buffer, start }: EntryBytes,
  via?: string,
): PatternItem {
  const length = gap === undefined ? lengthAt(buffer, start) : 0;
  return { stamp, rank, via, channel, gap, buffer, start, length };
}

class ItemsWriter extends ByteWriter {
  add(item: PatternItem): void {
    const { stamp, gap, start } = item;
    const length = gap === undefined ? item.length : NAME_LENGTH_BYTES_MAX + LIMITS.channelBytesMax;
    this.reserve(3 * UINT_BYTES_MAX + length);
    this.uint(stamp);
    this.uint(item.rank);
    this.uint(gap === undefined ? NO_GAP : 1 + GAP_REASONS.indexOf(gap));
    if (gap === undefined) this.at += item.buffer.copy(this.buffer, this.at, start, start + length);
    else this.text(item.channel);
  }
}

class ItemsReader extends ByteReader {
  readAll(): PatternItem[] {
    const items: PatternItem[] = [];
    // the piece of the frame that was copied last (see `COPY_BYTES`), and its offset in the frame
    let [copy, copiedFrom] = [NO_ENTRY.buffer, 0];
    while (!this.atEnd) {
      const stamp = this.uint();
      const rank = this.uint();
      const reason = this.uint();
      if (reason === NO_GAP) {
        const entry = { buffer: this.buffer, start: this.readOffset };
        this.skip(lengthOf(entry));
        const end = this.readOffset;
        if (end > copiedFrom + copy.length) {
          copiedFrom = entry.start;
          copy = Buffer.from(this.buffer.subarray(copiedFrom, Math.max(end, copiedFrom + COPY_BYTES)));
        }
        const copied = { buffer: copy, start: entry.start - copiedFrom };
        const channel = checkDelivered(entry);
        items.push(newItem(stamp, rank, channel, undefined, copied));
      } else {
        const gap = GAP_REASONS[reason - 1] ?? malformed('reason');
        items.push(gapItem(stamp, rank, this.text(LIMITS.channelBytesMax), gap));
      }
    }
    return items;
  }
}

const writer = new ItemsWriter(1_024);

export function packItems(items: readonly PatternItem[]): Uint8Array {
  writer.clear();
  for (const item of items) writer.add(item);
  return writer.slice(0, writer.length);
}

/** @throws Error if the bytes are malformed */
export function unpackItems(bytes: Uint8Array): readonly PatternItem[] {
  return new ItemsReader(bytes).readAll();
}
