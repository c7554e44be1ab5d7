/**
 * One message as bytes. The format is the same when it is forwarded, replicated, sent to the nodes of its readers, and
 * kept in memory or on disk. The node that receives a publish writes the body. It leaves the header, called the place
 * (where the entry is in its log), empty for the channel's owner to fill in.
 *
 *   place   head u32   stamp u56   s u32   back varint   slot u16   log 8
 *   body    channel   [user]   [publisher  seq varint]   [id]   [kind u8   (tag u8  value)*]   data
 *
 * The lowest 12 bits of `head` are flags, the others the total length. Numbers are little-endian. `stamp` is the time, `s` the
 * entry's number in the log, and `back` is `s` minus the number of the channel's previous entry, or 0 if none. A name or value is
 * one byte of length and its UTF-8. The top bit of the kind and of a tag says that a tagged field follows (tagged-fields.ts).
 * `data` takes the rest. This file writes entries, and entry-reader.ts reads them.
 */

import type { LogId, Slot } from '../ids.js';
import { MESSAGE_KINDS } from '../message-kind.js';
import { TAGGED_FIELDS, type TaggedFields, taggedFieldsOf } from '../tagged-fields.js';
import { type Entry, messageIdOf, type NewMessage } from './entry.js';
import {
  DATA_IS_ASCII,
  DATA_IS_BYTES,
  type EntryBytes,
  HAS_EXPLICIT_ID,
  HAS_KIND,
  HAS_USER,
  IS_FIRST,
  IS_NUMBERED,
  lengthOf,
  NAMES_ARE_ASCII,
  PART,
  readUint32,
  S_AT,
  STAMP_AT,
  viewOf,
  writeStamp,
  writeUint32,
} from './entry-head.js';

export const BACK_AT = 15;
/** The length of a place whose `back` takes one byte, as in an empty place. `back` may take up to four more. */
export const PLACE_BYTES = 4 + 7 + 4 + 1 + 2 + 8;
const BACK_EXTRA_BYTES = 4;
/** The maximum size of the other fields: the lengths of four names, `seq`, and the kind. */
const OTHER_BYTES = 4 + 8 + 1;
/** Each field has a tag, a length and a value. */
const TAGGED_BYTES_MAX = TAGGED_FIELDS.length * (2 + 255);
export const TAG_FOLLOWS = 0x80;

/** A stamp is a time in 1/4096 ms since 1970, so that messages of one millisecond have an order. */
export const STAMPS_PER_MS = 4_096;
export const S_MAX = 0xffff_ffff;

export interface EntryPlace {
  readonly slot: Slot;
  readonly log: LogId;
  readonly s: number;
  /** The number of the channel's previous entry in this log; 0 if none. */
  readonly previous: number;
  readonly stamp: number;
  /** The owner knows of no earlier entry in the channel. */
  readonly isFirst: boolean;
}

export const NO_PLACE: EntryPlace = { slot: 0, log: '--------' as LogId, s: 0, previous: 0, stamp: 0, isFirst: false };

/** New entries are written consecutively into shared buffers of this size, unless they may need more than a quarter of one. */
const POOL_BYTES = 32 * 1024;
let pool = Buffer.alloc(0);
let poolAt = 0;

/** Writes a message that enters the cluster here. */
export function newEntry(message: NewMessage): Entry {
  const tagged = taggedFieldsOf(message);
  // a character takes up to three bytes
  const room = fieldsBytesMax(message, tagged) + message.data.length * 3;
  if (room > POOL_BYTES / 4) return unplacedEntry(message, tagged, bytesOf(message), 0);
  const start = makeRoomInPool(room);
  poolAt = writeEntry(pool, start, message, tagged, NO_PLACE);
  return unplacedEntry(message, tagged, pool, start);
}

function unplacedEntry(message: NewMessage, tagged: TaggedFields | null, buffer: Buffer, start: number): Entry {
  return createEntry(message, tagged, message.channel, buffer, start, NO_PLACE.log, 0, /* time */ 0, /* others */ '');
}

export function pooledCopyOf(entry: EntryBytes): EntryBytes {
  const length = lengthOf(entry);
  if (length > POOL_BYTES / 4) return { buffer: Buffer.from(viewOf(entry)), start: 0 };
  const start = makeRoomInPool(length);
  poolAt += entry.buffer.copy(pool, start, entry.start, entry.start + length);
  return { buffer: pool, start };
}

/** May replace `pool`. Returns where the room starts; the caller then advances `poolAt`. */
function makeRoomInPool(bytes: number): number {
  if (poolAt + bytes > pool.length) [pool, poolAt] = [Buffer.allocUnsafeSlow(POOL_BYTES), 0];
  return poolAt;
}

export function bytesOf(message: NewMessage, place = NO_PLACE): Buffer {
  const tagged = taggedFieldsOf(message);
  const buffer = Buffer.allocUnsafe(fieldsBytesMax(message, tagged) + Buffer.byteLength(message.data));
  return buffer.subarray(0, writeEntry(buffer, 0, message, tagged, place));
}

/** An upper bound for the size of everything but the data. */
function fieldsBytesMax({ channel, user, publisher, explicitId }: NewMessage, tagged: TaggedFields | null): number {
  // a character takes up to three bytes
  const names = (channel.length + user.length + publisher.length + explicitId.length) * 3;
  return PLACE_BYTES + BACK_EXTRA_BYTES + OTHER_BYTES + names + (tagged === null ? 0 : TAGGED_BYTES_MAX);
}

/** An upper bound for the bytes that `placeEntry` writes. */
export function roomFor(unplaced: EntryBytes): number {
  return lengthOf(unplaced) + BACK_EXTRA_BYTES;
}

/** Copies an entry whose place is empty to `start`, and gives it this place. Returns where it ends. */
export function placeEntry(buffer: Buffer, start: number, unplaced: EntryBytes, place: EntryPlace): number {
  const head = readUint32(unplaced.buffer, unplaced.start);
  const bodyAt = writePlace(buffer, start, place);
  const end =
    bodyAt + unplaced.buffer.copy(buffer, bodyAt, unplaced.start + PLACE_BYTES, unplaced.start + (head >>> 12));
  writeHead(buffer, start, end, head & 4095, place);
  return end;
}

/** Sets the time of an ephemeral message, whose place otherwise stays empty. */
export function withTime(entry: Entry, time: number): Entry {
  writeStamp(entry.buffer, entry.start + STAMP_AT, time * STAMPS_PER_MS);
  return { ...entry, time };
}

/** Returns where the body starts. */
function writePlace(buffer: Buffer, start: number, place: EntryPlace): number {
  const { stamp, s, previous, slot, log } = place;
  writeStamp(buffer, start + STAMP_AT, stamp);
  writeUint32(buffer, start + S_AT, s);
  const back = previous === 0 ? 0 : s - previous;
  let at = writeVarint(buffer, start + BACK_AT, back);
  buffer[at++] = slot & 0xff;
  buffer[at++] = slot >> 8;
  for (let i = 0; i < 8; i++) buffer[at++] = log.charCodeAt(i);
  return at;
}

function writeHead(buffer: Buffer, start: number, end: number, flags: number, { isFirst }: EntryPlace): void {
  writeUint32(buffer, start, (end - start) * 4096 + (flags | PART.entry | (isFirst ? IS_FIRST : 0)));
}

/** Returns where the entry ends. */
function writeEntry(
  buffer: Buffer,
  start: number,
  m: NewMessage,
  tagged: TaggedFields | null,
  place: EntryPlace,
): number {
  const { user, publisher, explicitId, kind, data } = m;
  const bodyAt = writePlace(buffer, start, place);
  let flags = 0;
  let at = writeName(buffer, bodyAt, m.channel);
  let bytesIfAscii = 1 + m.channel.length;
  if (user !== '') {
    flags |= HAS_USER;
    at = writeName(buffer, at, user);
    bytesIfAscii += 1 + user.length;
  }
  if (publisher !== '') {
    flags |= IS_NUMBERED;
    at = writeName(buffer, at, publisher);
    const seqAt = at;
    at = writeVarint(buffer, at, m.seq);
    bytesIfAscii += 1 + publisher.length + at - seqAt;
  }
  if (explicitId !== '') {
    flags |= HAS_EXPLICIT_ID;
    at = writeName(buffer, at, explicitId);
    bytesIfAscii += 1 + explicitId.length;
  }
  // other characters take more than one byte
  if (at - bodyAt === bytesIfAscii) flags |= NAMES_ARE_ASCII;
  if (kind !== undefined || tagged !== null) {
    flags |= HAS_KIND;
    buffer[at++] = kind === undefined ? 0 : MESSAGE_KINDS.indexOf(kind) + 1;
    if (tagged !== null) at = writeTagged(buffer, at, tagged);
  }
  if (typeof data === 'string') {
    const length = buffer.write(data, at);
    if (length === data.length) flags |= DATA_IS_ASCII;
    at += length;
  } else {
    flags |= DATA_IS_BYTES;
    buffer.set(data, at);
    at += data.length;
  }
  writeHead(buffer, start, at, flags, place);
  return at;
}

/** `start` is the offset just after the kind, which gets `TAG_FOLLOWS` as if it were the first tag. */
function writeTagged(buffer: Buffer, start: number, tagged: TaggedFields): number {
  let at = start;
  let previousTagAt = start - 1;
  for (const { tag, name } of TAGGED_FIELDS) {
    if (tagged[name] === undefined) continue;
    buffer[previousTagAt]! |= TAG_FOLLOWS;
    previousTagAt = at;
    buffer[at++] = tag;
    at = writeName(buffer, at, String(tagged[name]));
  }
  return at;
}

/** All entries are created here, so that they share one hidden class in V8. */
export function createEntry(
  message: Omit<NewMessage, 'channel'>,
  tagged: TaggedFields | null,
  channel: string,
  buffer: Buffer,
  start: number,
  logId: LogId,
  s: number,
  time: number,
  others: string,
  knownId?: string,
): Entry {
  const { user, explicitId, publisher, seq, data, kind } = message;
  const id = knownId ?? messageIdOf({ explicitId, publisher, seq });
  const entry = { channel, user, explicitId, publisher, seq, data, kind, id, buffer, start, logId, s, time, others };
  return tagged === null ? entry : Object.assign(entry, tagged);
}

function writeName(buffer: Buffer, start: number, name: string): number {
  const { length } = name;
  // short names are nearly always ASCII, for which a loop is faster than a call into the runtime
  for (let i = 0; i < length; i++) {
    const code = name.charCodeAt(i);
    if (code >= 0x80) {
      const bytes = buffer.write(name, start + 1, Math.min(255, buffer.length - start - 1));
      buffer[start] = bytes;
      return start + 1 + bytes;
    }
    buffer[start + 1 + i] = code;
  }
  buffer[start] = length;
  return start + 1 + length;
}

function writeVarint(buffer: Buffer, start: number, value: number): number {
  let at = start;
  let rest = value;
  while (rest >= 0x80) {
    buffer[at++] = (rest & 0x7f) | 0x80;
    // a shift would cut the number to 32 bits
    rest = rest > 0x7fff_ffff ? Math.floor(rest / 128) : rest >>> 7;
  }
  buffer[at++] = rest;
  return at;
}
