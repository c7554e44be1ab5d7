/**
 * The bytes of a `push`, and of a record of the journal. They contain entries in the same form as in memory (entry-bytes.ts), and
 * between them three other kinds of parts, which begin with the same head.
 *
 *   run       head  slot  log 8  from  upto  count  [writer  generation]  [evicted]
 *             The next `count` entries are all that is left of this log from number `from` to `upto`.
 *             An entry that continues its log without a hole needs no run. In the journal, a run from 1 to 0 begins a log.
 *             `evicted` takes the rest of the part, which readers of wire version 1 ignore.
 *   kept      an entry that retention has removed from its log, and that is still the value of its key
 *   removed   head  slot  channel  logs  (log 8  s)*  producers  (user  publisher  seq  stamp)*
 *             Facts about entries that retention has removed: the channel's last entry in each log where it has none
 *             left, and for each producer (a user's publisher) the highest sequence number and stamp (a time, see
 *             entry-bytes.ts) removed.
 */
import { ByteReader, ByteWriter, malformed } from './bytes.js';
import { PART } from './entry-head.js';
import type { Generation, LogId, NodeId, Slot } from './ids.js';
import { LIMITS } from './limits.js';

const HAS_WRITER = 4;
const HEAD_BYTES = 4;
/** Room for the numbers and the log of a run, and the id of its writer. */
const RUN_BYTES_MAX = 128;
/** Room for the names and numbers of a channel, or of one producer. */
const NAMES_BYTES_MAX = 1_024;
/** A log and the number of its last entry. */
const LOG_BYTES_MAX = 20;
const NOTHING = new Uint8Array(0);

export interface Run {
  readonly slot: Slot;
  readonly log: LogId;
  readonly from: number;
  readonly upto: number;
  readonly count: number;
  /** The node that writes the log. It is sent once on each link, and null after that. */
  readonly writer: { readonly node: NodeId; readonly generation: Generation } | null;
  /** Which channels of the slot have lost messages on a full node: see core/memory/evicted-names.ts. */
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
}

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

  removed({ slot, channel, logs, producers }: Removed): number {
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
    return this.#close(start, PART.removed);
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

/** Reads a `run` or a `removed`. Every call throws an Error if the bytes are malformed. */
class PartReader extends ByteReader {
  run(hasWriter: boolean): Run {
    const slot = this.#slot();
    const log = this.logId();
    const [from, upto, count] = [this.uint(), this.uint(), this.uint()];
    if (from < 1 || upto < from - 1 || count > upto - from + 1) malformed('range');
    const writer = hasWriter ? { node: this.text(64) as NodeId, generation: this.uint() } : null;
    const run = { slot, log, from, upto, count, writer };
    const evicted: number[] = [];
    while (!this.atEnd) evicted.push(this.byte());
    return evicted.length === 0 ? run : { ...run, evicted: Uint8Array.from(evicted) };
  }

  removed(): Removed {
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
    return { slot, channel, logs, producers };
  }

  #slot(): Slot {
    const slot = this.uint();
    // the option `slots` is at most 65,536
    if (slot > 65_535) malformed('slot');
    return slot;
  }
}

export function readRun(bytes: Buffer, start: number, length: number): Run {
  return new PartReader(bytes.subarray(start + HEAD_BYTES, start + length)).run((bytes[start]! & HAS_WRITER) !== 0);
}

export function readRemoved(bytes: Buffer, start: number, length: number): Removed {
  return new PartReader(bytes.subarray(start + HEAD_BYTES, start + length)).removed();
}
