/** The first fields of an entry (entry-bytes.ts), at fixed offsets: flags, length, time (`stamp`) and number in its log (`s`). */

/** The head begins an entry, and every other part of a push. Its lower 12 bits are flags, and the upper 20 the length. */
export const HEAD_BYTES = 4;
/** The two lowest bits of a head say what follows: an entry, or one of the parts in push.ts. */
export const PART = { kept: 0, entry: 1, run: 2, removed: 3 } as const;
const PART_MASK = 3;
export const HAS_USER = 4;
/** The entry has a publisher and a `seq`. */
export const IS_NUMBERED = 8;
export const HAS_EXPLICIT_ID = 16;
export const NAMES_ARE_ASCII = 32;
export const DATA_IS_ASCII = 64;
export const DATA_IS_BYTES = 128;
/** Data never has both flags, so together they mean that the data was erased. */
export const IS_ERASED = DATA_IS_ASCII | DATA_IS_BYTES;
/** Used only in this node's memory: retention removed the entry. */
const IS_REMOVED = 256;
/** Used only in this node's memory: another log has or had the same message. */
export const IS_DUPLICATE = 512;
export const HAS_KIND = 1024;
/** The entry's owner knew of no earlier one in the channel, not even a removed one. */
export const IS_FIRST = 2048;
export const LOCAL_FLAGS = IS_REMOVED | IS_DUPLICATE;

export const STAMP_AT = 4;
export const S_AT = 11;
/** The length of the stamp in the text that `versionOf` returns. */
const STAMP_CHARS = 11;
const CHANGES = ['show', 'hide', 'remove'] as const;

/** Where an entry's bytes are. A `Buffer` per entry would be the largest object that each message leaves to the garbage collector. */
export interface EntryBytes {
  readonly buffer: Buffer;
  readonly start: number;
}

export function lengthOf({ buffer, start }: EntryBytes): number {
  return lengthAt(buffer, start);
}

export function stampOf({ buffer, start }: EntryBytes): number {
  return stampAt(buffer, start);
}

/** The entry's bytes alone, without a copy. */
export function viewOf({ buffer, start }: EntryBytes): Buffer {
  return buffer.subarray(start, start + lengthAt(buffer, start));
}

export function lengthAt(buffer: Buffer, start: number): number {
  return readUint32(buffer, start) >>> 12;
}

export function partAt(buffer: Buffer, start: number): number {
  return buffer[start]! & PART_MASK;
}

export function stampAt(buffer: Buffer, start: number): number {
  return readStamp(buffer, start + STAMP_AT);
}

export function sAt(buffer: Buffer, start: number): number {
  return readUint32(buffer, start + S_AT);
}

/** Text that sorts like the entries of a channel: by stamp, then by log. */
export function versionOf(stamp: number, log: string): string {
  return stamp.toString(36).padStart(STAMP_CHARS, '0') + log;
}

export function laterVersion(a: string, b = ''): string {
  return a > b ? a : b;
}

export function stampOfVersion(version: string): number {
  return Number.parseInt(version.slice(0, STAMP_CHARS), 36);
}

/**
 * A version that is greater than `version`, but smaller than that of any later entry. So an owner's own change to a
 * value (removing, hiding or showing it) cannot overwrite a newer value that it did not know. Of two such changes the
 * later one wins, by `time` in ms since 1970. Different changes never get the same version, even on two sides of a partition.
 */
export function versionAfter(version: string, time: number, change: (typeof CHANGES)[number]): string {
  // `~` sorts after the names of all logs, and seven digits hold tenths of a second until the year 2218
  const previous = version[STAMP_CHARS] === '~' ? Number.parseInt(version.slice(STAMP_CHARS + 1), 36) : 0;
  const least = Math.max(previous + 1, Math.floor(time / 100));
  // round up until `count % 3` is the index of the change; modulo 3, adding `2 * least` subtracts `least`
  const count = least + ((CHANGES.indexOf(change) + 2 * least) % 3);
  return `${version.slice(0, STAMP_CHARS)}~${count.toString(36).padStart(7, '0')}`;
}

/** Copies the entry as a `kept` part (push.ts), whose kind is 0. With `erasedLength`, the copy is marked as erased and cut to that length. */
export function keptCopyOf(entry: EntryBytes, erasedLength?: number): Buffer {
  // an unpooled buffer, because a small slice of a shared buffer would keep all of it alive
  const copy = Buffer.allocUnsafeSlow(erasedLength ?? lengthOf(entry));
  viewOf(entry).copy(copy);
  const flags = readUint32(copy, 0) & 4095 & ~PART_MASK & ~LOCAL_FLAGS;
  writeUint32(copy, 0, copy.length * 4096 + (erasedLength === undefined ? flags : flags | IS_ERASED));
  return copy;
}

// the flags from 256 on are in the second byte of the head

export function isRemovedAt(buffer: Buffer, start: number): boolean {
  return (buffer[start + 1]! & (IS_REMOVED >> 8)) !== 0;
}

export function markRemoved(buffer: Buffer, start: number): void {
  buffer[start + 1]! |= IS_REMOVED >> 8;
}

export function markDuplicate(buffer: Buffer, start: number): void {
  buffer[start + 1]! |= IS_DUPLICATE >> 8;
}

export function unmarkDuplicate(buffer: Buffer, start: number): void {
  buffer[start + 1]! &= ~(IS_DUPLICATE >> 8);
}

/** Clears the flags that only concern the sender's memory. */
export function clearLocalFlags(buffer: Buffer, start: number): void {
  buffer[start + 1]! &= ~(LOCAL_FLAGS >> 8);
}

// numbers are little-endian; these are faster than the methods of Buffer, which check their arguments

export function writeUint32(buffer: Buffer, at: number, value: number): void {
  buffer[at] = value;
  buffer[at + 1] = value >>> 8;
  buffer[at + 2] = value >>> 16;
  buffer[at + 3] = value >>> 24;
}

export function readUint32(buffer: Buffer, at: number): number {
  return (buffer[at]! | (buffer[at + 1]! << 8) | (buffer[at + 2]! << 16) | (buffer[at + 3]! << 24)) >>> 0;
}

export function writeStamp(buffer: Buffer, at: number, stamp: number): void {
  const high = Math.floor(stamp / 2 ** 32);
  writeUint32(buffer, at, stamp - high * 2 ** 32);
  buffer[at + 4] = high;
  buffer[at + 5] = high >>> 8;
  buffer[at + 6] = high >>> 16;
}

export function readStamp(buffer: Buffer, at: number): number {
  const high = buffer[at + 4]! | (buffer[at + 5]! << 8) | (buffer[at + 6]! << 16);
  return high * 2 ** 32 + readUint32(buffer, at);
}
