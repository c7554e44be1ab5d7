/** Reads entries, and checks those that come from peers or from disk. entry-bytes.ts has their layout, and writes them. */

import { LIMITS } from '../../base/limits.js';
import { type BufferWithSlices, isLogId, isPublisher, malformed } from '../bytes.js';
import type { LogId, Slot } from '../ids.js';
import { isData } from '../json.js';
import { isEnd, MESSAGE_KINDS, type MessageKind } from '../message-kind.js';
import type { Data } from '../messages.js';
import { CHUNK_ID_PREFIX, isLongerThan } from '../names.js';
import { TAGGED_FIELDS, type TaggedFields } from '../tagged-fields.js';
import { ANONYMOUS, type Entry, messageIdOf, type NewMessage, withoutData } from './entry.js';
import { BACK_AT, createEntry, NO_PLACE, PLACE_BYTES, STAMPS_PER_MS, TAG_FOLLOWS } from './entry-bytes.js';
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
  NAMES_ARE_ASCII,
  PART,
  readStamp,
  readUint32,
  S_AT,
  STAMP_AT,
  stampOfVersion,
  versionOf,
} from './entry-head.js';

/** Flags that a forwarded entry must not have. With the bit of `PART.run`, it would not be an entry at all. */
const FORBIDDEN_IF_FORWARDED = LOCAL_FLAGS | IS_FIRST | PART.run;

/** For each ASCII code, 1 if it may be part of a log's id. */
const IS_OF_LOG_ID = Uint8Array.from({ length: 128 }, (_, byte) => +isLogId(String.fromCharCode(byte).repeat(8)));
/** The same for a plain name: one that needs no escapes in JSON. */
const IS_PLAIN = Uint8Array.from({ length: 128 }, (_, byte) => +isPublisher(String.fromCharCode(byte)));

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
  /** Where the fields begin. A name begins with its length. */
  logAt = 0;
  channelAt = 0;
  userAt = 0;
  publisherAt = 0;
  idAt = 0;
  #kindAt = 0;
  dataAt = 0;
  /** Consecutive entries usually have the same publisher, and then share this string. */
  #lastPublisher = '';

  /** Reads without any checks, so use it only for bytes that this node wrote. */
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
    this.logAt = at + 2;
    at = this.logAt + 8;
    this.channelAt = at;
    at += 1 + buffer[at]!;
    this.userAt = at;
    if (this.#flags & HAS_USER) at += 1 + buffer[at]!;
    this.publisherAt = at;
    this.seq = 0;
    if (this.#flags & IS_NUMBERED) {
      at += 1 + buffer[at]!;
      this.seq = readVarint(buffer, at);
      at = varintEnd;
    }
    this.idAt = at;
    if (this.#flags & HAS_EXPLICIT_ID) at += 1 + buffer[at]!;
    this.#kindAt = at;
    let tag = this.#flags & HAS_KIND ? buffer[at++]! : 0;
    // skips the tagged fields, each of which has a tag, a length and a value
    for (; tag & TAG_FOLLOWS; at += 2 + buffer[at + 1]!) tag = buffer[at]!;
    this.dataAt = at;
    return this;
  }

  /**
   * Reads and checks a stored entry from a peer or from disk. The sender's local flags may still be set (`clearLocalFlags`).
   * @throws Error if the bytes are malformed
   */
  readChecked(buffer: Buffer, start: number, end: number): this {
    this.readCheckedBody(buffer, start, end);
    if (this.s === 0 || this.previous < 0 || this.previous >= this.s) malformed('order');
    if (this.#storedKind() === 'ephemeral' || this.#storedKind() === 'erased') malformed('kind');
    return this;
  }

  /** Like `readChecked`, but does not check the place: the fields that the owner fills in. */
  readCheckedBody(buffer: Buffer, start: number, end: number): this {
    if (start + PLACE_BYTES > end) malformed('end');
    this.read(buffer, start);
    const flags = this.#flags;
    const isNumbered = (flags & IS_NUMBERED) !== 0;
    // `dataAt` is NaN if a name would end beyond the buffer, so the comparison must be negated
    if (!(this.dataAt <= start + this.length) || start + this.length > end) malformed('length');
    if (buffer[this.channelAt] === 0 || (isNumbered && (this.seq === 0 || buffer[this.publisherAt] === 0)))
      malformed('names');
    if (!isNumbered && !(flags & HAS_EXPLICIT_ID)) malformed('id');
    // the kind may be 0 only if tagged fields follow
    if (flags & HAS_KIND && this.#storedKind() === undefined && buffer[this.#kindAt] !== TAG_FOLLOWS) malformed('kind');
    if (start + this.length - this.dataAt > LIMITS.entryDataBytesMax) malformed('data');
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

  /** The entry's own stamp or, if it hides, shows again or removes an earlier value, that value's stamp. */
  get valueStamp(): number {
    const version = this.tagged?.version;
    return version === undefined ? this.stamp : stampOfVersion(version);
  }

  /** A later deletion erases the entry's data. It is `valueStamp` or, if the entry settles a dispute, the winner's stamp. */
  get dataStamp(): number {
    const settles = this.tagged?.settles;
    return settles === undefined ? this.valueStamp : stampOfVersion(settles);
  }

  /** The id whose deletion also deletes this entry. An edit is only deleted with its message, because readers cannot undo an edit. */
  get deletedAs(): string {
    const { tagged } = this;
    return tagged?.replaces ?? tagged?.repeats ?? messageIdOf(this);
  }

  get lengthWithoutData(): number {
    return this.dataAt - this.#start;
  }

  get log(): LogId {
    return this.#buffer.latin1Slice(this.logAt, this.logAt + 8) as LogId;
  }

  get channel(): string {
    return this.#name(this.channelAt);
  }

  get user(): string {
    return this.#flags & HAS_USER ? this.#name(this.userAt) : '';
  }

  get publisher(): string {
    if (!(this.#flags & IS_NUMBERED)) return '';
    if (!this.#nameIs(this.publisherAt, this.#lastPublisher)) this.#lastPublisher = this.#name(this.publisherAt);
    return this.#lastPublisher;
  }

  get explicitId(): string {
    return this.#flags & HAS_EXPLICIT_ID ? this.#name(this.idAt) : '';
  }

  get hasUser(): boolean {
    return (this.#flags & HAS_USER) !== 0;
  }

  get hasExplicitId(): boolean {
    return (this.#flags & HAS_EXPLICIT_ID) !== 0;
  }

  get data(): Data {
    const [from, to] = [this.dataAt, this.#start + this.length];
    if (this.isErased) return 'null';
    if (this.#flags & DATA_IS_ASCII) return this.#buffer.latin1Slice(from, to);
    // this copies, unlike `Buffer.slice`
    if (this.#flags & DATA_IS_BYTES) return Uint8Array.prototype.slice.call(this.#buffer, from, to);
    return this.#buffer.utf8Slice(from, to);
  }

  get kind(): MessageKind | undefined {
    return this.isErased ? 'erased' : this.#storedKind();
  }

  #storedKind(): MessageKind | undefined {
    return this.#flags & HAS_KIND ? MESSAGE_KINDS[(this.#buffer[this.#kindAt]! & ~TAG_FOLLOWS) - 1] : undefined;
  }

  get hasTags(): boolean {
    return this.dataAt > this.#kindAt + 1;
  }

  /** The tagged fields; null if there are none. Tags of later releases are skipped. */
  get tagged(): TaggedFields | null {
    return this.hasTags ? this.#readTagged() : null;
  }

  /** Not inlined in `tagged`, because V8 would allocate the scope of the closure below even for entries without tags. */
  #readTagged(): TaggedFields {
    const buffer = this.#buffer;
    const fields: Record<string, unknown> = {};
    for (let at = this.#kindAt + 1; at < this.dataAt; at += 2 + buffer[at + 1]!) {
      const field = TAGGED_FIELDS.find(({ tag }) => tag === (buffer[at]! & ~TAG_FOLLOWS));
      if (field !== undefined) fields[field.name] = field.parse(buffer.utf8Slice(at + 2, at + 2 + buffer[at + 1]!));
    }
    return fields;
  }

  get isEnd(): boolean {
    return isEnd(this.#storedKind());
  }

  /** Whether it ends its channel without being delivered to the app as a message. */
  get isEndWithoutContent(): boolean {
    const { kind } = this;
    return kind === 'failure' || (kind === 'end' && this.data === 'null');
  }

  /** Whether it is a chunk of a stream. It stays one when it is deleted. */
  get isChunk(): boolean {
    const { length } = CHUNK_ID_PREFIX;
    if (!this.hasExplicitId || this.#buffer[this.idAt]! < length) return false;
    for (let i = 0; i < length; i++)
      if (this.#buffer[this.idAt + 1 + i] !== CHUNK_ID_PREFIX.charCodeAt(i)) return false;
    return true;
  }

  get isDeletion(): boolean {
    return (this.#flags & HAS_KIND) !== 0 && this.kind === 'deletion';
  }

  get isEdit(): boolean {
    return this.tagged?.replaces !== undefined;
  }

  /** Whether it is an earlier value that the owner has republished, to hide that value or to show it again. */
  get isRepeat(): boolean {
    return this.tagged?.repeats !== undefined;
  }

  /** Whether history lists it as a message, provided that it is not a duplicate. */
  get isMessage(): boolean {
    return !this.isErased && ((this.#flags & HAS_KIND) === 0 || !(this.isDeletion || this.isEdit || this.isRepeat));
  }

  /** Readers can skip it, because it was deleted, and has neither a `seq` (to detect holes) nor a key (to remove). */
  get isVoid(): boolean {
    return this.isErased && this.seq === 0 && this.tagged?.key === undefined;
  }

  get isNull(): boolean {
    return this.isErased || (this.#start + this.length - this.dataAt === 'null'.length && this.data === 'null');
  }

  /** Whether it was deleted, so that its data is gone. */
  get isErased(): boolean {
    return (this.#flags & IS_ERASED) === IS_ERASED;
  }

  /** Overwrites the data with zeros. The length stays the same, because copies of an entry are compared by length. */
  erase(): void {
    this.#buffer.fill(0, this.dataAt, this.#start + this.length);
    this.#buffer[this.#start]! |= IS_ERASED;
    this.#flags |= IS_ERASED;
  }

  get isFirst(): boolean {
    return (this.#flags & IS_FIRST) !== 0;
  }

  /** Whether it is hidden because another log has or had the same message. */
  get isDuplicate(): boolean {
    return (this.#flags & IS_DUPLICATE) !== 0;
  }

  /** Whether it is a stored message with JSON as its data, plain names and no further fields. */
  get isOrdinary(): boolean {
    if (this.#flags & (HAS_KIND | DATA_IS_BYTES) || this.s === 0 || !this.hasPlainNames) return false;
    return isData(this.#buffer, this.dataAt, this.#start + this.length);
  }

  /** Whether its log and its names are within their limits, and have only ASCII characters that need no escapes in JSON. */
  get hasPlainNames(): boolean {
    for (let i = 0; i < 8; i++) if (!IS_OF_LOG_ID[this.#buffer[this.logAt + i]!]) return false;
    return (
      this.#isPlain(this.channelAt, LIMITS.channelBytesMax) &&
      (!this.hasUser || this.#isPlain(this.userAt, LIMITS.userBytesMax) || this.isOfUser(ANONYMOUS)) &&
      (this.seq === 0 ||
        (this.#isPlain(this.publisherAt, LIMITS.publisherBytesMax) && Number.isSafeInteger(this.seq))) &&
      (!this.hasExplicitId || this.#isPlain(this.idAt, LIMITS.messageIdBytesMax))
    );
  }

  #isPlain(at: number, bytesMax: number): boolean {
    const buffer = this.#buffer;
    const length = buffer[at]!;
    for (let i = at + 1; i <= at + length; i++) if (!IS_PLAIN[buffer[i]!]) return false;
    return length > 0 && length <= bytesMax;
  }

  // Callers nearly always know which names to expect, and comparing bytes costs less than creating strings.

  isOfLog(log: LogId): boolean {
    const from = this.logAt;
    for (let i = 0; i < 8; i++) if (this.#buffer[from + i] !== log.charCodeAt(i)) return false;
    return true;
  }

  isOfChannel(channel: string): boolean {
    return this.#nameIs(this.channelAt, channel);
  }

  isOfUser(user: string): boolean {
    return this.#flags & HAS_USER ? this.#nameIs(this.userAt, user) : user === '';
  }

  isOfPublisher(publisher: string): boolean {
    return this.#flags & IS_NUMBERED ? this.#nameIs(this.publisherAt, publisher) : publisher === '';
  }

  isFrom(user: string, publisher: string): boolean {
    return this.isOfPublisher(publisher) && this.isOfUser(user);
  }

  hasId(user: string, explicitId: string): boolean {
    return this.hasExplicitId && this.#nameIs(this.idAt, explicitId) && this.isOfUser(user);
  }

  /**
   * Creates the object that is delivered. `others`: see `Entry`. Invalid data becomes null here, and not when a copy arrives,
   * so that copies and files keep the entry as it was stored.
   */
  toEntry(log: LogId, channel: string, others: string): Entry {
    const entry = createEntry(this, this.tagged, channel, this.#buffer, this.#start, log, this.s, this.time, others);
    const isValid = (this.#flags & DATA_IS_BYTES) !== 0 || isData(this.#buffer, this.dataAt, this.#start + this.length);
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

/** Recreates an entry from `newEntry` or `readForwarded`, of which only the bytes were kept. */
export function readAgain({ buffer, start }: EntryBytes, channel: string): Entry {
  return createEntry(reader.read(buffer, start), reader.tagged, channel, buffer, start, NO_PLACE.log, 0, 0, '');
}

/**
 * Reads a publish that a peer has forwarded. Returns null if its data is not valid.
 * @throws Error if the bytes are malformed
 */
export function readForwarded({ buffer, start }: EntryBytes): Entry | null {
  reader.readCheckedBody(buffer, start, buffer.length);
  const hasPrevious = buffer[start + BACK_AT] !== 0;
  if (hasPrevious || reader.kind === 'erased' || readUint32(buffer, start) & FORBIDDEN_IF_FORWARDED) malformed('place');
  const entry = checkNames(reader.toEntry(NO_PLACE.log, reader.channel, ''));
  const wasDataReplaced = entry.data === 'null' && reader.data !== 'null';
  return wasDataReplaced ? null : entry;
}

/** Reads an entry that a peer has sent for the readers of this channel. @throws Error if the bytes are malformed */
export function readDelivered(bytes: Buffer, channel: string, others: string): Entry {
  if (reader.readCheckedBody(bytes, 0, bytes.length).length !== bytes.length) malformed('length');
  if (!reader.isOfChannel(channel)) malformed('place');
  return checkNames(reader.toEntry(checkLogOfLastRead(), channel, others));
}

/** Like `readDelivered`, for an entry that is kept as bytes. Returns its channel. */
export function checkDelivered({ buffer, start }: EntryBytes): string {
  if (reader.readCheckedBody(buffer, start, buffer.length).hasPlainNames) return reader.channel;
  checkLogOfLastRead();
  const { channel, user, explicitId, publisher, seq } = reader;
  return checkNames({ channel, user, explicitId, publisher, seq }).channel;
}

function checkLogOfLastRead(): LogId {
  const { log } = reader;
  return isLogId(log) ? log : malformed('place');
}

/** The last name that passed the check. The next entry usually has it too. */
let checkedPublisher = '';

function checkNames<E extends Omit<NewMessage, 'data'>>(entry: E): E {
  const { channel, user, explicitId, publisher, seq } = entry;
  if (isLongerThan(channel, LIMITS.channelBytesMax) || isLongerThan(user, LIMITS.userBytesMax)) malformed('names');
  if (isLongerThan(explicitId, LIMITS.messageIdBytesMax) || !Number.isSafeInteger(seq)) malformed('id');
  if (publisher === checkedPublisher) return entry;
  if (isLongerThan(publisher, LIMITS.publisherBytesMax) || !isPublisher(publisher)) malformed('publisher');
  checkedPublisher = publisher;
  return entry;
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
