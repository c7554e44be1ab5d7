/**
 * Converts records of format 1, which halod 0.1.0 wrote, into those of format 2. Numbers, texts and data are as in
 * wire/bytes.ts. An entry leaves out what it shares with the one before it.
 *
 *   record   1  time of writing  part*
 *   run      1|flags  slot  log 8  [writer  generation]  from  upto  count  time  entry*
 *   entry    flags  [s − last s]  [s − previous, 0: none]  [channel]  [publisher]  [seq]  [id]  time − last time  age  data
 *   removed  2|flags  slot  channel  logs  (log 8  s)*  producers  (publisher  seq)*
 */
import { ByteReader, isPublisher, malformed } from '../../wire/bytes.js';
import type { NewMessage } from '../../wire/entry/entry.js';
import { bytesOf, STAMPS_PER_MS } from '../../wire/entry/entry-bytes.js';
import type { LogId, NodeId } from '../../wire/ids.js';
import { PartWriter, type Removed, type RemovedUpTo, type Run } from '../../wire/peer/push.js';

const FIRST_BYTE = 1;
/** No name or id in format 1 is longer. */
const TEXT_BYTES_MAX = 255;

const PART = { run: 1, removed: 2 } as const;
const PART_MASK = 15;
const HAS_WRITER = 16;
/** Marks a run without entries that only says that a node has forgotten channels or the log. Format 2 does not store that. */
const IS_FORGOTTEN = 32;

const SAME_CHANNEL = 1;
const SAME_PUBLISHER = 2;
const ID_IS_DERIVED = 4;
const DATA_IS_BYTES = 8;
const S_IS_NEXT = 32;
const PREVIOUS_IS_LAST = 64;

/** Entries start in the first half of their millisecond's stamps, which leaves room to count up into the second half. */
const FIRST_STAMPS = STAMPS_PER_MS / 2;

interface OldEntry extends NewMessage {
  readonly s: number;
  readonly previous: number;
  readonly time: number;
}

type Part =
  | { readonly type: 'run'; readonly run: Run; readonly entries: readonly OldEntry[] }
  | { readonly type: 'removed'; readonly removed: Removed };

/** No record of format 2 begins with this byte: it would be an entry with neither a number nor an id. */
export function isFormat1(record: Uint8Array): boolean {
  return record[0] === FIRST_BYTE;
}

/** One object converts all files of a directory, the oldest first, because a later file repeats entries of an earlier one. */
export class Format1Converter {
  readonly #writer = new PartWriter();
  /** For each log: up to which number it is converted, and the last stamp of each channel. */
  readonly #logs = new Map<LogId, { end: number; readonly stamps: Map<string, number> }>();
  /** The newest message of each publisher in each channel. */
  readonly #producers = new Map<string, { readonly seq: number; readonly stamp: number }>();

  /** `isWhole` is false if parts are missing from `converted`, because they are malformed or follow a hole in their log. */
  convert(record: Uint8Array): { readonly converted: Uint8Array; readonly isWhole: boolean } {
    const pieces: Uint8Array[] = [];
    let isWhole = true;
    try {
      for (const part of new Format1Reader(record).parts()) {
        if (part.type === 'removed') pieces.push(this.#takeWritten(this.#writer.removed(part.removed)));
        else if (!this.#convertRun(part.run, part.entries, pieces)) isWhole = false;
      }
    } catch {
      isWhole = false;
    }
    return { converted: Buffer.concat(pieces), isWhole };
  }

  #convertRun(run: Run, entries: readonly OldEntry[], pieces: Uint8Array[]): boolean {
    const log = this.#logs.get(run.log) ?? (run.writer === null ? null : { end: 0, stamps: new Map() });
    if (log === null || run.from > log.end + 1) return false;
    this.#logs.set(run.log, log);
    const unseen = entries.filter(({ s }) => s > log.end);
    log.end = Math.max(log.end, run.upto);
    pieces.push(this.#takeWritten(this.#writer.run({ ...run, count: unseen.length })));
    for (const entry of unseen) {
      const { s, previous } = entry;
      const stamp = this.#stamp(entry, log.stamps);
      pieces.push(bytesOf(entry, { slot: run.slot, log: run.log, s, previous, stamp, isFirst: false }));
    }
    return true;
  }

  /**
   * Format 1 has only milliseconds, but stamps now decide the order. Each node converts its own copy, and all must
   * compute the same stamp even if retention has removed more on some. So the fraction comes from `s` instead of from
   * counting entries. If a clock went back, the order of the log and of the publisher wins over the time.
   */
  #stamp({ channel, publisher, seq, s, time }: OldEntry, stamps: Map<string, number>): number {
    let stamp = Math.max(time * STAMPS_PER_MS + (s % FIRST_STAMPS), (stamps.get(channel) ?? 0) + 1);
    const key = `${publisher} ${channel}`;
    const newest = this.#producers.get(key) ?? { seq: 0, stamp: 0 };
    if (seq > newest.seq) {
      stamp = Math.max(stamp, newest.stamp + 1);
      this.#producers.set(key, { seq, stamp });
    }
    stamps.set(channel, stamp);
    return stamp;
  }

  #takeWritten(start: number): Uint8Array {
    const part = this.#writer.slice(start, this.#writer.length);
    this.#writer.clear();
    return part;
  }
}

/** Every method throws an Error if the bytes are malformed. */
class Format1Reader extends ByteReader {
  *parts(): Generator<Part> {
    // skips `FIRST_BYTE`
    this.byte();
    const writtenAt = this.uint();
    while (!this.atEnd) {
      const tag = this.byte();
      if ((tag & PART_MASK) === PART.removed) yield { type: 'removed', removed: this.#removed(writtenAt) };
      else if ((tag & PART_MASK) === PART.run) {
        const run = this.#run((tag & HAS_WRITER) !== 0);
        const entries = this.#entries(run);
        if (run.count > 0 || !(tag & IS_FORGOTTEN)) yield { type: 'run', run, entries };
      } else malformed('kind of a part');
    }
  }

  #run(hasWriter: boolean): Run {
    const [slot, log] = [this.uint(), this.logId()];
    const writer = hasWriter ? { node: this.text(TEXT_BYTES_MAX) as NodeId, generation: this.uint() } : null;
    return { slot, log, writer, from: this.uint(), upto: this.uint(), count: this.uint() };
  }

  #entries({ from, upto, count }: Run): OldEntry[] {
    const entries: OldEntry[] = [];
    let last = { s: from - 1, channel: '', publisher: '', time: this.uint() };
    while (entries.length < count) {
      const flags = this.byte();
      const s = last.s + (flags & S_IS_NEXT ? 1 : this.uint());
      const back = flags & PREVIOUS_IS_LAST ? s - last.s : this.uint();
      if (s <= last.s || s > upto || back > s) malformed('order');
      const channel = flags & SAME_CHANNEL ? last.channel : this.text(TEXT_BYTES_MAX);
      const publisher = flags & SAME_PUBLISHER ? last.publisher : this.#publisher();
      const seq = publisher === '' ? 0 : this.uint();
      const explicitId = flags & ID_IS_DERIVED ? '' : this.text(TEXT_BYTES_MAX);
      const time = last.time + this.zigzag();
      // skips the age, because retention now goes by the time
      this.uint();
      const raw = this.take(this.take(4).readUInt32LE());
      const data = flags & DATA_IS_BYTES ? raw : raw.toString();
      const previous = back === 0 ? 0 : s - back;
      entries.push({ s, previous, channel, user: '', publisher, seq, explicitId, time, data });
      last = entries.at(-1)!;
    }
    return entries;
  }

  #publisher(): string {
    const name = this.text(TEXT_BYTES_MAX);
    return isPublisher(name) ? name : malformed('publisher');
  }

  #removed(writtenAt: number): Removed {
    const [slot, channel] = [this.uint(), this.text(TEXT_BYTES_MAX)];
    const logs: [LogId, number][] = [];
    for (let i = this.uint(); i > 0; i--) logs.push([this.logId(), this.uint()]);
    // format 1 has no stamps of removed messages, so use a late one, which cannot make a message look like a duplicate
    const stamp = (writtenAt + 1) * STAMPS_PER_MS;
    const producers: RemovedUpTo[] = [];
    for (let i = this.uint(); i > 0; i--)
      producers.push({ user: '', publisher: this.#publisher(), seq: this.uint(), stamp });
    return { slot, channel, logs, producers, removedStamp: 0, clearedStamp: 0 };
  }
}
