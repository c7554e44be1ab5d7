/**
 * One message in one log, as bytes, the same on the network, in memory and on disk. So a message is encoded once, by its owner,
 * and becomes an object only when it is delivered.
 *
 *   head u32   stamp u56   s u32   back varint   slot u16   log 8   channel   [user]   [publisher  seq varint]   [id]
 *   [kind u8]   data
 *
 * The lowest 12 bits of `head` are flags, the others the total length. Numbers are little-endian. `stamp` is the time, `s` the
 * entry's number in the log, and `back` is `s` minus the number of the channel's previous entry, or 0 if none. A name is one
 * byte of length and its UTF-8. `data` takes the rest.
 */
import { type BufferWithSlices, malformed } from './bytes.js';
import type { Data } from './client.js';
import { type Entry, type NewMessage, withoutData } from './entry.js';
import {
  DATA_IS_ASCII,
  DATA_IS_BYTES,
  HAS_EXPLICIT_ID,
  HAS_KIND,
  HAS_USER,
  IS_DUPLICATE,
  IS_ERASED,
  IS_FIRST,
  IS_NUMBERED,
  IS_REMOVED,
  NAMES_ARE_ASCII,
  PART,
  S_AT,
  STAMP_AT,
} from './entry-head.js';
import type { LogId, Slot } from './ids.js';
import { endOfData } from './json-bytes.js';
import { isDataText } from './json-check.js';
import { LIMITS } from './limits.js';
import { MESSAGE_KINDS, type MessageKind } from './message-kind.js';
import { readStamp, readUint32, writeStamp, writeUint32 } from './numbers.js';

const BACK_AT = 15;
/** head, stamp, s, back, slot and log. */
const FIXED_BYTES = 4 + 7 + 4 + 5 + 2 + 8;
/** At most: the lengths of four names, `seq`, and the kind. */
const OTHER_BYTES = 4 + 8 + 1;
/** Up to this length, `roomFor` reserves three bytes per character, the most that UTF-8 needs, instead of counting them. */
const SHORT_TEXT = 4_096;

/** A stamp is a time in 1/4096 ms since 1970, so that messages of one millisecond have an order. */
export const STAMPS_PER_MS = 4_096;
export const S_MAX = 0xffff_ffff;

/** The place that the owner gives to an entry. */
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

/** The most bytes that `writeEntry` can need. A higher estimate would waste memory at the end of each block of entries. */
export function roomFor({ channel, user, publisher, explicitId, data }: NewMessage): number {
  const names = (channel.length + user.length + publisher.length + explicitId.length) * 3;
  const head = FIXED_BYTES + OTHER_BYTES + names;
  if (typeof data !== 'string') return head + data.length;
  return head + (data.length <= SHORT_TEXT ? data.length * 3 : Buffer.byteLength(data));
}

/** Writes an entry at `start`; returns where it ends. */
export function writeEntry(buffer: Buffer, start: number, message: NewMessage, place: EntryPlace): number {
  const { user, publisher, explicitId, data } = message;
  const { s, previous, slot, log } = place;
  let flags = PART.entry | (place.isFirst ? IS_FIRST : 0);
  writeStamp(buffer, start + STAMP_AT, place.stamp);
  writeUint32(buffer, start + S_AT, s);
  let at = writeVarint(buffer, start + BACK_AT, previous === 0 ? 0 : s - previous);
  buffer[at++] = slot & 0xff;
  buffer[at++] = slot >> 8;
  for (let i = 0; i < 8; i++) buffer[at++] = log.charCodeAt(i);
  const namesAt = at;
  at = writeName(buffer, at, message.channel);
  let bytesIfAscii = 1 + message.channel.length;
  if (user !== '') {
    flags |= HAS_USER;
    at = writeName(buffer, at, user);
    bytesIfAscii += 1 + user.length;
  }
  if (publisher !== '') {
    flags |= IS_NUMBERED;
    at = writeName(buffer, at, publisher);
    const seqAt = at;
    at = writeVarint(buffer, at, message.seq);
    bytesIfAscii += 1 + publisher.length + at - seqAt;
  }
  if (explicitId !== '') {
    flags |= HAS_EXPLICIT_ID;
    at = writeName(buffer, at, explicitId);
    bytesIfAscii += 1 + explicitId.length;
  }
  // other characters take more than one byte
  if (at - namesAt === bytesIfAscii) flags |= NAMES_ARE_ASCII;
  if (message.kind !== undefined) {
    flags |= HAS_KIND;
    buffer[at++] = MESSAGE_KINDS.indexOf(message.kind) + 1;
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
  writeUint32(buffer, start, (at - start) * 4096 + flags);
  return at;
}

const EMPTY = Buffer.alloc(0) as BufferWithSlices;

/** Reads entries in place, without copying. All fields refer to the entry of the last `read`. */
export class EntryReader {
  #buffer: BufferWithSlices = EMPTY;
  #start = 0;
  #flags = 0;
  length = 0;
  s = 0;
  stamp = 0;
  /** The number of the channel's previous entry in this log; 0 if none. */
  previous = 0;
  slot: Slot = 0;
  seq = 0;
  #logAt = 0;
  #channelAt = 0;
  #userAt = 0;
  #publisherAt = 0;
  #idAt = 0;
  #dataAt = 0;

  /** For bytes that this node wrote: checks nothing. */
  read(buffer: Buffer, start: number): this {
    this.#buffer = buffer as BufferWithSlices;
    this.#start = start;
    const head = readUint32(buffer, start);
    this.#flags = head & 4095;
    this.length = head >>> 12;
    this.stamp = readStamp(buffer, start + STAMP_AT);
    this.s = readUint32(buffer, start + S_AT);
    let at = start + BACK_AT;
    let back = buffer[at++]!;
    if (back >= 0x80) {
      back = readVarint(buffer, at - 1);
      at = varintEnd;
    }
    this.previous = back === 0 ? 0 : this.s - back;
    this.slot = buffer[at]! | (buffer[at + 1]! << 8);
    this.#logAt = at + 2;
    at += 10;
    this.#channelAt = at;
    at += 1 + buffer[at]!;
    this.#userAt = at;
    if (this.#flags & HAS_USER) at += 1 + buffer[at]!;
    this.#publisherAt = at;
    this.seq = 0;
    if (this.#flags & IS_NUMBERED) {
      at += 1 + buffer[at]!;
      this.seq = readVarint(buffer, at);
      at = varintEnd;
    }
    this.#idAt = at;
    if (this.#flags & HAS_EXPLICIT_ID) at += 1 + buffer[at]!;
    if (this.#flags & HAS_KIND) at++;
    this.#dataAt = at;
    return this;
  }

  /**
   * For bytes from a peer or from disk. Flags of the sender's memory may still be set: see `clearLocalFlags`.
   * @throws Error if the bytes are malformed
   */
  readChecked(buffer: Buffer, start: number, end: number): this {
    if (start + FIXED_BYTES > end) malformed('end');
    this.read(buffer, start);
    const flags = this.#flags;
    const isNumbered = (flags & IS_NUMBERED) !== 0;
    // `#dataAt` is NaN if a name would end beyond the buffer, so the comparison must be negated
    if (!(this.#dataAt <= start + this.length) || start + this.length > end) malformed('length');
    if (this.s === 0 || this.previous < 0 || this.previous >= this.s) malformed('order');
    if (buffer[this.#channelAt] === 0 || (isNumbered && (this.seq === 0 || buffer[this.#publisherAt] === 0)))
      malformed('names');
    if (!isNumbered && !(flags & HAS_EXPLICIT_ID)) malformed('id');
    if (flags & HAS_KIND && !this.isEnd && !this.isDeletion) malformed('kind');
    if (start + this.length - this.#dataAt > LIMITS.dataBytesMax * 2) malformed('data');
    return this;
  }

  get time(): number {
    return Math.floor(this.stamp / STAMPS_PER_MS);
  }

  get log(): LogId {
    return this.#buffer.latin1Slice(this.#logAt, this.#logAt + 8) as LogId;
  }

  get channel(): string {
    return this.#name(this.#channelAt);
  }

  get user(): string {
    return this.#flags & HAS_USER ? this.#name(this.#userAt) : '';
  }

  get publisher(): string {
    return this.#flags & IS_NUMBERED ? this.#name(this.#publisherAt) : '';
  }

  get explicitId(): string {
    return this.#flags & HAS_EXPLICIT_ID ? this.#name(this.#idAt) : '';
  }

  get hasUser(): boolean {
    return (this.#flags & HAS_USER) !== 0;
  }

  get hasExplicitId(): boolean {
    return (this.#flags & HAS_EXPLICIT_ID) !== 0;
  }

  get data(): Data {
    const [from, to] = [this.#dataAt, this.#start + this.length];
    if (this.isErased) return 'null';
    if (this.#flags & DATA_IS_ASCII) return this.#buffer.latin1Slice(from, to);
    if (this.#flags & DATA_IS_BYTES) return Uint8Array.prototype.slice.call(this.#buffer, from, to);
    return this.#buffer.utf8Slice(from, to);
  }

  get kind(): MessageKind | undefined {
    return this.#flags & HAS_KIND ? MESSAGE_KINDS[this.#buffer[this.#dataAt - 1]! - 1] : undefined;
  }

  /** The last message of its channel. */
  get isEnd(): boolean {
    const { kind } = this;
    return kind === 'end' || kind === 'failure';
  }

  /** It ends its channel, and the app gets no message for it: see `hasContent`. */
  get isEndWithoutContent(): boolean {
    const { kind } = this;
    return kind === 'failure' || (kind === 'end' && this.data === 'null');
  }

  /** This message deletes earlier ones. */
  get isDeletion(): boolean {
    return (this.#flags & HAS_KIND) !== 0 && this.kind === 'deletion';
  }

  /** It was deleted, and its data is gone. */
  get isErased(): boolean {
    return (this.#flags & IS_ERASED) === IS_ERASED;
  }

  /** Overwrites the data, but keeps the length, by which copies of an entry are compared. */
  erase(): void {
    this.#buffer.fill(0, this.#dataAt, this.#start + this.length);
    this.#buffer[this.#start]! |= IS_ERASED;
    this.#flags |= IS_ERASED;
  }

  get isFirst(): boolean {
    return (this.#flags & IS_FIRST) !== 0;
  }

  /** Retention removed it. */
  get isRemoved(): boolean {
    return (this.#flags & IS_REMOVED) !== 0;
  }

  /** Hidden: another log has or had the same message. */
  get isDuplicate(): boolean {
    return (this.#flags & IS_DUPLICATE) !== 0;
  }

  // Callers nearly always know the names, and comparing them costs less than creating strings.

  isOfLog(log: LogId): boolean {
    const from = this.#logAt;
    for (let i = 0; i < 8; i++) if (this.#buffer[from + i] !== log.charCodeAt(i)) return false;
    return true;
  }

  isOfChannel(channel: string): boolean {
    return this.#nameIs(this.#channelAt, channel);
  }

  isOfUser(user: string): boolean {
    return this.#flags & HAS_USER ? this.#nameIs(this.#userAt, user) : user === '';
  }

  isOfPublisher(publisher: string): boolean {
    return this.#flags & IS_NUMBERED ? this.#nameIs(this.#publisherAt, publisher) : publisher === '';
  }

  isFrom(user: string, publisher: string): boolean {
    return this.isOfPublisher(publisher) && this.isOfUser(user);
  }

  hasId(user: string, explicitId: string): boolean {
    return this.hasExplicitId && this.#nameIs(this.#idAt, explicitId) && this.isOfUser(user);
  }

  /** Creates the object that is delivered. `others`: see `Entry`. */
  toEntry(log: LogId, channel: string, others: string): Entry {
    const { s, seq, time, user, publisher, explicitId, data } = this;
    const kind = this.isErased ? 'erased' : this.kind;
    const id = explicitId === '' ? `${publisher}.${seq}` : explicitId;
    const entry = { logId: log, s, channel, id, user, publisher, seq, time, data, others };
    const withKind = kind === undefined ? entry : { ...entry, kind };
    return this.#isValid(data) ? withKind : withoutData(withKind);
  }

  /** Checked on the way out and not on arrival, so that copies and files keep the entry as it was stored. */
  #isValid(data: Data): boolean {
    if (typeof data !== 'string') return true;
    return endOfData(this.#buffer, this.#dataAt) === this.#start + this.length || isDataText(data);
  }

  #name(at: number): string {
    const from = at + 1;
    const to = from + this.#buffer[at]!;
    return this.#flags & NAMES_ARE_ASCII ? this.#buffer.latin1Slice(from, to) : this.#buffer.utf8Slice(from, to);
  }

  #nameIs(at: number, name: string): boolean {
    if (!(this.#flags & NAMES_ARE_ASCII)) return this.#name(at) === name;
    const { length } = name;
    if (this.#buffer[at] !== length) return false;
    for (let i = 0; i < length; i++) if (this.#buffer[at + 1 + i] !== name.charCodeAt(i)) return false;
    return true;
  }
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
    rest = rest > 0x7fff_ffff ? Math.floor(rest / 128) : rest >>> 7;
  }
  buffer[at++] = rest;
  return at;
}

/** Where the number last read by `readVarint` ends. */
let varintEnd = 0;

function readVarint(buffer: Buffer, start: number): number {
  let at = start;
  let byte = buffer[at++] ?? 0;
  let value = byte & 0x7f;
  for (let scale = 128; byte >= 0x80 && scale <= 2 ** 49; scale *= 128) {
    byte = buffer[at++] ?? 0;
    value += (byte & 0x7f) * scale;
  }
  varintEnd = at;
  return value;
}
