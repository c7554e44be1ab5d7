/**
 * One message as bytes: the same when it is forwarded, copied, streamed to the nodes of its readers, kept in memory and on disk.
 * The node that receives a publish writes the body, and leaves the place empty. The owner of the channel fills that in.
 *
 *   place   head u32   stamp u56   s u32   back varint   slot u16   log 8
 *   body    channel   [user]   [publisher  seq varint]   [id]   [kind u8   (tag u8  value)*]   data
 *
 * The lowest 12 bits of `head` are flags, the others the total length. Numbers are little-endian. `stamp` is the time, `s` the
 * entry's number in the log, and `back` is `s` minus the number of the channel's previous entry, or 0 if none. A name or value is
 * one byte of length and its UTF-8. The top bit of the kind and of a tag says that a tagged field follows (tagged-fields.ts).
 * `data` takes the rest.
 */
import { type BufferWithSlices, isLogId, isPublisher, malformed } from './bytes.js';
import type { Data } from './client.js';
import { type Entry, messageIdOf, type NewMessage, withoutData } from './entry.js';
import {
  DATA_IS_ASCII,
  DATA_IS_BYTES,
  type EntryBytes,
  HAS_EXPLICIT_ID,
  HAS_KIND,
  HAS_USER,
  IS_DUPLICATE,
  IS_ERASED,
  IS_FIRST,
  IS_NUMBERED,
  LOCAL_FLAGS,
  lengthOf,
  NAMES_ARE_ASCII,
  PART,
  readStamp,
  readUint32,
  S_AT,
  STAMP_AT,
  stampOfVersion,
  versionOf,
  writeStamp,
  writeUint32,
} from './entry-head.js';
import type { LogId, Slot } from './ids.js';
import { isData } from './json.js';
import { LIMITS } from './limits.js';
import { isEnd, MESSAGE_KINDS, type MessageKind } from './message-kind.js';
import { isLongerThan } from './names.js';
import { TAGGED_FIELDS, type TaggedFields, taggedFieldsOf } from './tagged-fields.js';

const BACK_AT = 15;
/** The length of a place whose `back` takes one byte, like the empty one. It may take four more. */
const PLACE_BYTES = 4 + 7 + 4 + 1 + 2 + 8;
const BACK_EXTRA_BYTES = 4;
/** At most: the lengths of four names, `seq`, and the kind. */
const OTHER_BYTES = 4 + 8 + 1;
const TAGGED_BYTES_MAX = TAGGED_FIELDS.length * (2 + 255);
const TAG_FOLLOWS = 0x80;
/** Flags that only a stored entry may have. With the bit of `PART.run`, it would not be an entry at all. */
const NOT_FOR_BODIES = LOCAL_FLAGS | IS_FIRST | PART.run;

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

export const NO_PLACE: EntryPlace = { slot: 0, log: '--------' as LogId, s: 0, previous: 0, stamp: 0, isFirst: false };

/** New entries are written one after the other into buffers of this size, unless they may take more than a quarter of it. */
const POOL_BYTES = 32 * 1024;
let pool = Buffer.alloc(0);
let poolAt = 0;

/** Writes a message that enters the cluster here. */
export function newEntry(message: NewMessage): Entry {
  const tagged = taggedFieldsOf(message);
  const room = fieldsBytesMax(message, tagged) + message.data.length * 3;
  if (room > POOL_BYTES / 4)
    return createEntry(message, tagged, message.channel, bytesOf(message), 0, NO_PLACE.log, 0, 0, '');
  if (poolAt + room > pool.length) [pool, poolAt] = [Buffer.allocUnsafeSlow(POOL_BYTES), 0];
  const start = poolAt;
  poolAt = writeEntry(pool, start, message, tagged, NO_PLACE);
  return createEntry(message, tagged, message.channel, pool, start, NO_PLACE.log, 0, 0, '');
}

export function bytesOf(message: NewMessage, place = NO_PLACE): Buffer {
  const tagged = taggedFieldsOf(message);
  const buffer = Buffer.allocUnsafe(fieldsBytesMax(message, tagged) + Buffer.byteLength(message.data));
  return buffer.subarray(0, writeEntry(buffer, 0, message, tagged, place));
}

/** The most bytes that all but the data can take. */
function fieldsBytesMax({ channel, user, publisher, explicitId }: NewMessage, tagged: TaggedFields | null): number {
  // a character takes up to three bytes
  const names = (channel.length + user.length + publisher.length + explicitId.length) * 3;
  return PLACE_BYTES + BACK_EXTRA_BYTES + OTHER_BYTES + names + (tagged === null ? 0 : TAGGED_BYTES_MAX);
}

/** The most bytes that `placeEntry` can need. */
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

/** An ephemeral message gets only a time for its place. */
export function withTime(entry: Entry, time: number): Entry {
  writeStamp(entry.buffer, entry.start + STAMP_AT, time * STAMPS_PER_MS);
  return { ...entry, time };
}

/** Returns where the body starts. */
function writePlace(buffer: Buffer, start: number, place: EntryPlace): number {
  const { stamp, s, slot, log } = place;
  writeStamp(buffer, start + STAMP_AT, stamp);
  writeUint32(buffer, start + S_AT, s);
  let at = writeVarint(buffer, start + BACK_AT, backOf(place));
  buffer[at++] = slot & 0xff;
  buffer[at++] = slot >> 8;
  for (let i = 0; i < 8; i++) buffer[at++] = log.charCodeAt(i);
  return at;
}

function backOf({ s, previous }: EntryPlace): number {
  return previous === 0 ? 0 : s - previous;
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

/** `start` is after the kind. */
function writeTagged(buffer: Buffer, start: number, tagged: TaggedFields): number {
  let at = start;
  let previousAt = start - 1;
  for (const { tag, name } of TAGGED_FIELDS) {
    if (tagged[name] === undefined) continue;
    buffer[previousAt]! |= TAG_FOLLOWS;
    previousAt = at;
    buffer[at++] = tag;
    at = writeName(buffer, at, String(tagged[name]));
  }
  return at;
}

/** All entries are created here, so that V8 gives them one class. */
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

const EMPTY = Buffer.alloc(0) as BufferWithSlices;

/** Reads entries in place, without copying. All fields refer to the entry of the last `read`. */
export class EntryReader implements EntryBytes {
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
  #kindAt = 0;
  #dataAt = 0;
  /** Entries in a row mostly have the same publisher, and then share one string. */
  #lastPublisher = '';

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
    this.#kindAt = at;
    let tag = this.#flags & HAS_KIND ? buffer[at++]! : 0;
    for (; tag & TAG_FOLLOWS; at += 2 + buffer[at + 1]!) tag = buffer[at]!;
    this.#dataAt = at;
    return this;
  }

  /**
   * For a stored entry from a peer or from disk. Flags of the sender's memory may still be set: see `clearLocalFlags`.
   * @throws Error if the bytes are malformed
   */
  readChecked(buffer: Buffer, start: number, end: number): this {
    this.readCheckedBody(buffer, start, end);
    if (this.s === 0 || this.previous < 0 || this.previous >= this.s) malformed('order');
    if (this.#storedKind === 'ephemeral' || this.#storedKind === 'erased') malformed('kind');
    return this;
  }

  /** The same, but the place may be anything. */
  readCheckedBody(buffer: Buffer, start: number, end: number): this {
    if (start + PLACE_BYTES > end) malformed('end');
    this.read(buffer, start);
    const flags = this.#flags;
    const isNumbered = (flags & IS_NUMBERED) !== 0;
    // `#dataAt` is NaN if a name would end beyond the buffer, so the comparison must be negated
    if (!(this.#dataAt <= start + this.length) || start + this.length > end) malformed('length');
    if (buffer[this.#channelAt] === 0 || (isNumbered && (this.seq === 0 || buffer[this.#publisherAt] === 0)))
      malformed('names');
    if (!isNumbered && !(flags & HAS_EXPLICIT_ID)) malformed('id');
    if (flags & HAS_KIND && this.#storedKind === undefined && buffer[this.#kindAt] !== TAG_FOLLOWS) malformed('kind');
    if (start + this.length - this.#dataAt > LIMITS.entryDataBytesMax) malformed('data');
    return this;
  }

  get buffer(): Buffer {
    return this.#buffer;
  }

  get start(): number {
    return this.#start;
  }

  get time(): number {
    return Math.floor(this.stamp / STAMPS_PER_MS);
  }

  get version(): string {
    return this.tagged?.version ?? versionOf(this.stamp, this.log);
  }

  /** The stamp of the entry, or of the earlier value that it hides, shows again or removes. */
  get valueStamp(): number {
    const version = this.tagged?.version;
    return version === undefined ? this.stamp : stampOfVersion(version);
  }

  /** The id whose deletion deletes the entry. An edit goes only with its message, because readers could not go back to earlier data. */
  get deletedAs(): string {
    const { tagged } = this;
    return tagged?.replaces ?? tagged?.repeats ?? messageIdOf(this);
  }

  get lengthWithoutData(): number {
    return this.#dataAt - this.#start;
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
    if (!(this.#flags & IS_NUMBERED)) return '';
    if (!this.#nameIs(this.#publisherAt, this.#lastPublisher)) this.#lastPublisher = this.#name(this.#publisherAt);
    return this.#lastPublisher;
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
    return this.isErased ? 'erased' : this.#storedKind;
  }

  get #storedKind(): MessageKind | undefined {
    return this.#flags & HAS_KIND ? MESSAGE_KINDS[(this.#buffer[this.#kindAt]! & ~TAG_FOLLOWS) - 1] : undefined;
  }

  get hasTags(): boolean {
    return this.#dataAt > this.#kindAt + 1;
  }

  /** Null if it has none. Tags of later releases are skipped. */
  get tagged(): TaggedFields | null {
    if (!this.hasTags) return null;
    const buffer = this.#buffer;
    const fields: Record<string, unknown> = {};
    for (let at = this.#kindAt + 1; at < this.#dataAt; at += 2 + buffer[at + 1]!) {
      const field = TAGGED_FIELDS.find(({ tag }) => tag === (buffer[at]! & ~TAG_FOLLOWS));
      if (field !== undefined) fields[field.name] = field.parse(buffer.utf8Slice(at + 2, at + 2 + buffer[at + 1]!));
    }
    return fields;
  }

  /** The last message of its channel. */
  get isEnd(): boolean {
    return isEnd(this.#storedKind);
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

  /** It replaces the data of an earlier message. */
  get isEdit(): boolean {
    return this.tagged?.replaces !== undefined;
  }

  /** The owner has published an earlier value again, to hide it or to show it. */
  get isRepeat(): boolean {
    return this.tagged?.repeats !== undefined;
  }

  /** History lists it, unless it is a duplicate. */
  get isMessage(): boolean {
    return !this.isErased && ((this.#flags & HAS_KIND) === 0 || !(this.isDeletion || this.isEdit || this.isRepeat));
  }

  /** Readers do not get it: it was deleted, and they need neither its `seq`, to detect holes, nor its key, to remove that. */
  get isVoid(): boolean {
    return this.isErased && this.seq === 0 && this.tagged?.key === undefined;
  }

  /** Its data is `null`, or was erased. */
  get isNull(): boolean {
    return this.isErased || (this.#start + this.length - this.#dataAt === 4 && this.data === 'null');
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

  /**
   * Creates the object that is delivered. `others`: see `Entry`. Data is checked here and not when a copy arrives, so that copies
   * and files keep the entry as it was stored.
   */
  toEntry(log: LogId, channel: string, others: string): Entry {
    const entry = createEntry(this, this.tagged, channel, this.#buffer, this.#start, log, this.s, this.time, others);
    const isValid =
      (this.#flags & DATA_IS_BYTES) !== 0 || isData(this.#buffer, this.#dataAt, this.#start + this.length);
    if (!isValid) return withoutData(entry);
    return entry.hidden ? { ...entry, data: 'null' } : entry;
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

const reader = new EntryReader();

/** For an entry from `newEntry` or `readForwarded` of which only the bytes were kept. */
export function readAgain({ buffer, start }: EntryBytes, channel: string): Entry {
  return createEntry(reader.read(buffer, start), reader.tagged, channel, buffer, start, NO_PLACE.log, 0, 0, '');
}

/**
 * Reads a publish that a peer has forwarded. Null if its data is not valid, which older nodes have let through.
 * @throws Error if the bytes are malformed
 */
export function readForwarded({ buffer, start }: EntryBytes): Entry | null {
  reader.readCheckedBody(buffer, start, buffer.length);
  if (buffer[start + BACK_AT] !== 0 || reader.kind === 'erased' || readUint32(buffer, start) & NOT_FOR_BODIES)
    malformed('place');
  const entry = checkNames(reader.toEntry(NO_PLACE.log, reader.channel, ''));
  // `toEntry` has replaced invalid data
  return entry.data === 'null' && reader.data !== 'null' ? null : entry;
}

/** Reads an entry that a peer has sent for the readers of this channel. @throws Error if the bytes are malformed */
export function readDelivered(bytes: Buffer, channel: string, others: string): Entry {
  if (reader.readCheckedBody(bytes, 0, bytes.length).length !== bytes.length) malformed('length');
  const { log } = reader;
  if (!isLogId(log) || !reader.isOfChannel(channel)) malformed('place');
  return checkNames(reader.toEntry(log, channel, others));
}

let checkedPublisher = '';

function checkNames(entry: Entry): Entry {
  const { channel, user, explicitId, publisher, seq } = entry;
  if (isLongerThan(channel, LIMITS.channelBytesMax) || isLongerThan(user, LIMITS.userBytesMax)) malformed('names');
  if (isLongerThan(explicitId, LIMITS.messageIdBytesMax) || !Number.isSafeInteger(seq)) malformed('id');
  if (publisher === checkedPublisher) return entry;
  if (isLongerThan(publisher, LIMITS.publisherBytesMax) || !isPublisher(publisher)) malformed('publisher');
  checkedPublisher = publisher;
  return entry;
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
