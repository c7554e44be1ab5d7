/**
 * The bytes of a `push`, and of a record of the journal. They contain entries in the same form as in memory (entry-bytes.ts), and
 * between them other kinds of parts, which begin with the same head.
 *
 *   run       head  slot  log 8  from  upto  count  [writer  generation]  [evicted]
 *             The next `count` entries are all that is left of this log from number `from` to `upto`.
 *             An entry that continues its log without a hole needs no run. In the journal, a run from 1 to 0 begins a log.
 *             `evicted` takes the rest of the part.
 *   kept      an entry that retention has removed from its log, and that is still the value of its key; or, since wire
 *             version 3, the deletion of a message
 *   removed   head  slot  channel  logs  (log 8  s)*  producers  (user  publisher  seq  stamp)*  removedStamp  clearedStamp
 *             Facts about entries that retention has removed: the channel's last such entry in each log, and for each producer
 *             (a user's publisher) the highest sequence number and stamp (a time, see entry-bytes.ts). Before disk format 4,
 *             the last two numbers are absent. A channel with many producers has
 *             several such parts, which differ only in their producers. `(log 8  s)*` may follow for
 *             the channel's past logs.
 *
 * Since disk format 4, four more parts share the kind `removed`, each with a flag of its own:
 *
 *   survivors head  (name  stamp)*
 *   summary   head  slot  followsAllValues  unlistedUpTo  (log 8  end  purgedUpTo  forgottenStamp)*
 *             What the sender has received of a slot. The `survivors` before it list what it still holds (slot-summary.ts).
 *   ids       head  slot  stamp  hash*
 *             Ids of messages that retention has just removed. `stamp` was the slot's highest at that time.
 *   notes     head  (name  stamp)*
 *             Only in journals and backups: what readers of patterns may have missed (core/features/patterns/notes.ts).
 *
 * Since disk format 5, and only in journals and backups:
 *
 *   hold      head  text
 *             A group of workers: the JSON of the array that nodes send each other (holds.ts).
 *
 * Optional since disk format 5:
 *
 *   shortfall head  slot  0  forgottenStamp  log 8  s  0  stamp
 *             The sender's copy of the slot is incomplete.
 *
 * Since disk format 7:
 *
 *   progress  head  slot  record
 *             What a group has done in the slot (progress.ts).
 *
 * `log 8` is a log's id in eight bytes, `s` the number of an entry in its log, and `*` marks what repeats.
 */

import { LIMITS } from '../../base/limits.js';
import { ByteReader, ByteWriter, bufferOver, malformed, UINT_BYTES_MAX } from '../bytes.js';
import { BACK_AT } from '../entry/entry-bytes.js';
import { HEAD_BYTES, lengthAt, PART, partAt } from '../entry/entry-head.js';
import type { Generation, LogId, NodeId, Slot } from '../ids.js';
import { HOLD, type Hold } from './holds.js';
import { packProgress, type SlotProgress, unpackProgress } from './progress.js';

const HAS_WRITER = 4;
/** The flags that distinguish the parts of the kind `removed`. */
const FACTS = {
  removed: 0,
  survivors: 4,
  summary: 8,
  ids: 12,
  notes: 16,
  hold: 20,
  shortfall: 24,
  progress: 28,
} as const;
const FACTS_MASK = 28;
export const NOTE_NAME_BYTES_MAX = 96;
/** These keep a part below its maximum size of 1 MiB. */
export const SURVIVORS_PER_PART = 50_000;
export const PRODUCERS_PER_PART = 3_000;
/** Room for the numbers and the log of a run, and the id of its writer. */
const RUN_BYTES_MAX = 128;
/** Room for the names and numbers of a channel, or of one producer. */
const NAMES_BYTES_MAX = 1_024;
/** A log and the number of its last entry. */
const LOG_BYTES_MAX = 20;
const NODE_ID_BYTES_MAX = 64;
const NOTHING = new Uint8Array(0);

export interface Run {
  readonly slot: Slot;
  readonly log: LogId;
  readonly from: number;
  readonly upto: number;
  readonly count: number;
  /** The node that writes the log. It is sent once on each link, and null after that. */
  readonly writer: { readonly node: NodeId; readonly generation: Generation } | null;
  /** Which channels of the slot have lost messages on a full node: see core/runtime/memory/evicted-names.ts. */
  readonly evicted?: Uint8Array | undefined;
}

/** Retention has removed this publisher's messages up to this number, and all of the channel up to this stamp. */
export interface RemovedUpTo {
  readonly user: string;
  readonly publisher: string;
  readonly seq: number;
  readonly stamp: number;
}

export interface Removed {
  readonly slot: Slot;
  readonly channel: string;
  readonly logs: readonly (readonly [LogId, number])[];
  readonly producers: readonly RemovedUpTo[];
  /** All entries of the channel up to this stamp are removed. */
  readonly removedStamp: number;
  /** The stamp of the newest removed entry that deleted the whole history; 0 if there is none. */
  readonly clearedStamp: number;
  /** See core/log/storage/past-logs.ts. */
  readonly pastLogs?: readonly (readonly [LogId, number])[];
}

/** The hash of a channel's name and the stamp of its oldest entry; or the hash of a key that has a kept entry, and 0. */
export type Survivor = readonly [name: number, stamp: number];

export type Note = readonly [name: string, stamp: number];

export interface SeenLog {
  readonly id: LogId;
  /** The sender has received all entries up to this number. */
  readonly end: number;
  /** Deletions among the entries up to this number may have left no trace on the sender. */
  readonly purgedUpTo: number;
  /** If the sender has forgotten the log itself: a stamp that none of its entries exceeds. Otherwise 0. */
  readonly forgottenStamp: number;
}

export interface SummaryPart {
  readonly slot: Slot;
  /** All kept entries of the slot were sent before this part. */
  readonly followsAllValues: boolean;
  /** Of the logs that are not listed, the sender has received all entries up to this stamp. */
  readonly unlistedUpTo: number;
  readonly logs: readonly SeenLog[];
}

/** A copy of the slot lacks entries that a full node has evicted. `log`, `s` and `stamp` are those of the newest. */
export interface Shortfall {
  readonly slot: Slot;
  readonly log: LogId;
  readonly s: number;
  readonly stamp: number;
  /** The stamp of the newest such entry that was the last of its channel, which was then forgotten; 0 if none was. */
  readonly forgottenStamp: number;
}

/** A part that describes what was removed. */
export type Facts =
  | ({ readonly type: 'removed' } & Removed)
  | { readonly type: 'survivors'; readonly survivors: readonly Survivor[] }
  | ({ readonly type: 'summary' } & SummaryPart)
  | { readonly type: 'ids'; readonly slot: Slot; readonly stamp: number; readonly hashes: readonly number[] }
  | { readonly type: 'notes'; readonly notes: readonly Note[] }
  | { readonly type: 'shortfall'; readonly shortfall: Shortfall }
  | { readonly type: 'hold'; readonly hold: Hold }
  | { readonly type: 'progress'; readonly slot: Slot; readonly progress: SlotProgress };

/** Writes the parts that are not entries; each call returns where its part starts, and `length` is where it ends. */
export class PartWriter extends ByteWriter {
  constructor() {
    super(1_024);
  }

  /** The buffer with the part that was written last. */
  get bytes(): Buffer {
    return this.buffer;
  }

  run({ slot, log, from, upto, count, writer, evicted = NOTHING }: Run): number {
    const start = this.#open(RUN_BYTES_MAX + evicted.length);
    this.uint(slot);
    this.logId(log);
    this.uint(from);
    this.uint(upto);
    this.uint(count);
    if (writer !== null) {
      this.text(writer.node);
      this.uint(writer.generation);
    }
    this.buffer.set(evicted, this.at);
    this.at += evicted.length;
    return this.#close(start, PART.run | (writer === null ? 0 : HAS_WRITER));
  }

  removed({ slot, channel, logs, producers, removedStamp, clearedStamp, pastLogs = [] }: Removed): number {
    const start = this.#open(NAMES_BYTES_MAX + logs.length * LOG_BYTES_MAX);
    this.uint(slot);
    this.text(channel);
    this.uint(logs.length);
    for (const [log, s] of logs) {
      this.logId(log);
      this.uint(s);
    }
    this.uint(producers.length);
    for (const { user, publisher, seq, stamp } of producers) {
      this.reserve(NAMES_BYTES_MAX);
      this.text(user);
      this.text(publisher);
      this.uint(seq);
      this.uint(stamp);
    }
    this.#numbers([removedStamp, clearedStamp]);
    this.reserve(pastLogs.length * LOG_BYTES_MAX);
    for (const [log, s] of pastLogs) {
      this.logId(log);
      this.uint(s);
    }
    return this.#close(start, PART.removed);
  }

  survivors(survivors: readonly Survivor[]): number {
    const start = this.#open(0);
    for (const survivor of survivors) this.#numbers(survivor);
    return this.#close(start, PART.removed | FACTS.survivors);
  }

  summary({ slot, followsAllValues, unlistedUpTo, logs }: SummaryPart): number {
    const start = this.#open(0);
    this.#numbers([slot, Number(followsAllValues), unlistedUpTo]);
    for (const { id, end, purgedUpTo, forgottenStamp } of logs) {
      this.reserve(LOG_BYTES_MAX);
      this.logId(id);
      this.#numbers([end, purgedUpTo, forgottenStamp]);
    }
    return this.#close(start, PART.removed | FACTS.summary);
  }

  ids(slot: Slot, stamp: number, hashes: readonly number[]): number {
    const start = this.#open(0);
    this.#numbers([slot, stamp, ...hashes]);
    return this.#close(start, PART.removed | FACTS.ids);
  }

  notes(notes: Iterable<Note>): number {
    const start = this.#open(0);
    for (const [name, stamp] of notes) {
      this.reserve(NAMES_BYTES_MAX);
      this.text(name);
      this.uint(stamp);
    }
    return this.#close(start, PART.removed | FACTS.notes);
  }

  hold(hold: Hold): number {
    const json = JSON.stringify(HOLD.write(hold));
    const start = this.#open(UINT_BYTES_MAX + Buffer.byteLength(json));
    this.text(json);
    return this.#close(start, PART.removed | FACTS.hold);
  }

  progress(slot: Slot, progress: SlotProgress): number {
    const record = packProgress(progress);
    const start = this.#open(UINT_BYTES_MAX + record.length);
    this.uint(slot);
    this.buffer.set(record, this.at);
    this.at += record.length;
    return this.#close(start, PART.removed | FACTS.progress);
  }

  shortfall({ slot, log, s, stamp, forgottenStamp }: Shortfall): number {
    const start = this.#open(0);
    this.#numbers([slot, 0, forgottenStamp]);
    this.reserve(LOG_BYTES_MAX);
    this.logId(log);
    this.#numbers([s, 0, stamp]);
    return this.#close(start, PART.removed | FACTS.shortfall);
  }

  #numbers(numbers: readonly number[]): void {
    this.reserve(numbers.length * UINT_BYTES_MAX);
    for (const number of numbers) this.uint(number);
  }

  /** Leaves room for the head, which `#close` writes. */
  #open(bytes: number): number {
    this.reserve(HEAD_BYTES + bytes);
    const start = this.at;
    this.at += HEAD_BYTES;
    return start;
  }

  #close(start: number, flags: number): number {
    // the head has the length in its upper 20 bits, and the flags in the lower 12
    this.buffer.writeUInt32LE((this.at - start) * 4096 + flags, start);
    return start;
  }
}

/** Reads a part that is not an entry. Every call throws an Error if the bytes are malformed. */
class PartReader extends ByteReader {
  run(hasWriter: boolean): Run {
    const slot = this.#slot();
    const log = this.logId();
    const [from, upto, count] = [this.uint(), this.uint(), this.uint()];
    if (from < 1 || upto < from - 1 || count > upto - from + 1) malformed('range');
    const writer = hasWriter ? { node: this.text(NODE_ID_BYTES_MAX) as NodeId, generation: this.uint() } : null;
    if (this.atEnd) return { slot, log, from, upto, count, writer };
    return { slot, log, from, upto, count, writer, evicted: this.remainder() };
  }

  #removed(): Facts {
    const slot = this.#slot();
    const channel = this.text(LIMITS.channelBytesMax);
    if (channel === '') malformed('channel');
    const logs: [LogId, number][] = [];
    for (let i = this.uint(); i > 0; i--) logs.push([this.logId(), this.uint()]);
    const producers: RemovedUpTo[] = [];
    for (let i = this.uint(); i > 0; i--) {
      const [user, publisher] = [this.text(LIMITS.userBytesMax), this.text(LIMITS.publisherBytesMax)];
      producers.push({ user, publisher, seq: this.uint(), stamp: this.uint() });
    }
    const hasStamps = !this.atEnd;
    const removedStamp = hasStamps ? this.uint() : 0;
    const clearedStamp = hasStamps ? this.uint() : 0;
    const facts = { type: 'removed', slot, channel, logs, producers, removedStamp, clearedStamp } as const;
    return this.atEnd ? facts : { ...facts, pastLogs: this.#rest(() => [this.logId(), this.uint()] as const) };
  }

  facts(flags: number): Facts {
    if (flags === FACTS.removed) return this.#removed();
    if (flags === FACTS.survivors)
      return { type: 'survivors', survivors: this.#rest(() => [this.uint(), this.uint()]) };
    if (flags === FACTS.notes)
      return { type: 'notes', notes: this.#rest(() => [this.text(NOTE_NAME_BYTES_MAX), this.uint()]) };
    if (flags === FACTS.hold) return { type: 'hold', hold: this.#hold() };
    const slot = this.#slot();
    if (flags === FACTS.progress) return { type: 'progress', slot, progress: unpackProgress(this.remainder()) };
    // no hash is 0, which marks a free bucket (known-ids.ts)
    if (flags === FACTS.ids)
      return { type: 'ids', slot, stamp: this.uint(), hashes: this.#rest(() => this.uint() || malformed('hash')) };
    const [followsAllValues, unlistedUpTo] = [this.uint() > 0, this.uint()];
    const logs = this.#rest(() => ({
      id: this.logId(),
      end: this.uint(),
      purgedUpTo: this.uint(),
      forgottenStamp: this.uint(),
    }));
    if (flags !== FACTS.shortfall) return { type: 'summary', slot, followsAllValues, unlistedUpTo, logs };
    const { id: log, end: s, forgottenStamp: stamp } = logs[0] ?? malformed('shortfall');
    return { type: 'shortfall', shortfall: { slot, log, s, stamp, forgottenStamp: unlistedUpTo } };
  }

  #hold(): Hold {
    try {
      return HOLD.read(JSON.parse(this.text(this.buffer.length)));
    } catch {
      return malformed('hold');
    }
  }

  /** The items that fill the rest of the part. */
  #rest<T>(read: () => T): T[] {
    const items: T[] = [];
    while (!this.atEnd) items.push(read());
    return items;
  }

  #slot(): Slot {
    const slot = this.uint();
    // the option `slots` is at most 65,536
    if (slot > 65_535) malformed('slot');
    return slot;
  }
}

/** The slot that a part belongs to. Survivors belong to the slot of the `next` part, and notes and holds to `all`. Malformed bytes give an arbitrary slot. */
export function slotOfPart(bytes: Buffer, start: number): Slot | 'next' | 'all' {
  const part = partAt(bytes, start);
  if (part === PART.entry || part === PART.kept) {
    // the slot follows the varint `back`
    let at = start + BACK_AT;
    while (bytes[at++]! >= 0x80);
    return bytes[at]! | (bytes[at + 1]! << 8);
  }
  const facts = part === PART.removed ? bytes[start]! & FACTS_MASK : FACTS.removed;
  if (facts === FACTS.survivors) return 'next';
  if (facts === FACTS.notes || facts === FACTS.hold) return 'all';
  // the other parts begin with their slot, as a varint of up to three bytes
  let slot = 0;
  for (let at = start + HEAD_BYTES, shift = 0; shift <= 14; at++, shift += 7) {
    slot |= (bytes[at]! & 0x7f) << shift;
    if ((bytes[at]! & 0x80) === 0) break;
  }
  return slot;
}

export function readRun(bytes: Buffer, start: number, length: number): Run {
  return new PartReader(bytes.subarray(start + HEAD_BYTES, start + length)).run((bytes[start]! & HAS_WRITER) !== 0);
}

export function readFacts(bytes: Buffer, start: number, length: number): Facts {
  return new PartReader(bytes.subarray(start + HEAD_BYTES, start + length)).facts(bytes[start]! & FACTS_MASK);
}

/**
 * Splits a push or a record that might not fit into a frame, and leaves any other whole. It cuts only after `removed`
 * parts, of which a slot can have any number. So a run stays with its entries, and a summary with its survivors.
 */
export function splitIfOversized(push: Uint8Array): Uint8Array[] {
  if (push.length <= LIMITS.peerFrameBytesMax / 2) return [push];
  const bytes = bufferOver(push);
  const pushes: Uint8Array[] = [];
  for (let at = 0, start = 0; at < bytes.length;) {
    const mayCut = partAt(bytes, at) === PART.removed && (bytes[at]! & FACTS_MASK) === FACTS.removed;
    at += lengthAt(bytes, at);
    if (at >= bytes.length || (mayCut && at - start >= LIMITS.pushBytes)) {
      pushes.push(bytes.subarray(start, at));
      start = at;
    }
  }
  return pushes;
}
