/**
 * Which files make up a journal, and which of their records still count. New records are appended to a log file. The slots are
 * divided into `SHARDS` shards, and from time to time one shard is written to a snapshot file, which replaces that shard's records
 * in all earlier files. A log file is obsolete once every shard has a later snapshot.
 */
import { bufferOver } from '../../../wire/bytes.js';
import { lengthAt } from '../../../wire/entry/entry-head.js';
import type { Slot } from '../../../wire/ids.js';
import { slotOfPart } from '../../../wire/peer/push.js';
import { Pieces } from '../../runtime/memory/pieces.js';

/** This number is a part of the format on disk. */
export const SHARDS = 16;
/** Lower than the number of any file. */
export const NO_SNAPSHOT = 0;
/** A start collects up to this many bytes of log files before it restores them shard by shard. */
const COLLECTED_BYTES_MAX = 32 * 1024 * 1024;

/** `import`: a restored backup, or a file of a format without snapshots. It is read whole, and merged with the others. */
export type JournalFileKind =
  { readonly kind: 'log' | 'import' } | { readonly kind: 'snapshot'; readonly shard: number };

/** Lists of files are sorted by `number`, which rises with each new file. */
export type JournalFile = JournalFileKind & { readonly number: number; readonly bytes: number };

export function shardOf(slot: Slot): number {
  return slot % SHARDS;
}

/** For each shard, the file number of its newest snapshot. */
export function newestSnapshots(files: readonly JournalFile[]): number[] {
  const numbers = new Array<number>(SHARDS).fill(NO_SNAPSHOT);
  for (const file of files) if (file.kind === 'snapshot') numbers[file.shard] = file.number;
  return numbers;
}

/**
 * The files that later ones have replaced. `firstNumber` is the number of the first file that this process writes. Only the snapshots
 * of this process replace an import, because earlier processes may not have read the import.
 */
export function obsoleteFiles<F extends JournalFile>(files: readonly F[], firstNumber: number): F[] {
  const snapshots = newestSnapshots(files);
  const oldest = Math.min(...snapshots);
  return files.filter((file) => {
    if (file.kind === 'snapshot') return file.number < snapshots[file.shard]!;
    return file.kind === 'log' ? file.number < oldest : firstNumber <= oldest;
  });
}

/** The records for `Channels.restore`, without what snapshots have replaced. Those of each slot keep their order. */
export function* currentRecords<F extends JournalFile>(
  files: readonly F[],
  read: (file: F) => Iterable<Uint8Array>,
): Generator<Uint8Array> {
  const snapshots = newestSnapshots(files);
  // no file counts as written by this process, so all imports are read
  const obsolete = new Set(obsoleteFiles(files, Number.POSITIVE_INFINITY));
  const collected = new RecordsByShard();
  for (const file of files) {
    if (obsolete.has(file)) continue;
    const isReplaced = snapshots.map((number) => file.kind === 'log' && number > file.number);
    if (isReplaced.includes(true)) {
      for (const record of read(file)) {
        collected.add(record, isReplaced);
        if (collected.bytes >= COLLECTED_BYTES_MAX) yield* collected.take();
      }
    } else {
      // a snapshot need not wait, because nothing of its shard has been collected
      if (file.kind !== 'snapshot') yield* collected.take();
      yield* read(file);
    }
  }
  yield* collected.take();
}

/**
 * Splits records by shard. In a log file each entry is in another slot than the one before it, which causes a dozen cache misses.
 * The slots of one shard fit into the processor's cache, so restoring them together takes half the time.
 */
class RecordsByShard {
  readonly #shards = Array.from({ length: SHARDS }, () => ({ pieces: new Pieces(), records: [] as Uint8Array[] }));
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** Copies the record's parts (push.ts), except those of replaced shards. Parts without a slot go with the first shard. */
  add(record: Uint8Array, isReplaced: readonly boolean[]): void {
    const bytes = bufferOver(record);
    visitParts(bytes, (slot, start, end) => {
      if (slot === null || !isReplaced[shardOf(slot)])
        this.#shards[shardOf(slot ?? 0)]!.pieces.addBytes(bytes, start, end);
    });
    for (const { pieces, records } of this.#shards) {
      this.#bytes += pieces.length;
      if (pieces.length > 0) records.push(pieces.takeCopy());
    }
  }

  *take(): Generator<Uint8Array> {
    this.#bytes = 0;
    for (const { records } of this.#shards) yield* records.splice(0);
  }
}

/** The parts of the record that belong to the included slots, and its notes and holds. The result may be empty. */
export function partsOfSlots(record: Uint8Array, includes: (slot: Slot) => boolean): Uint8Array {
  const bytes = bufferOver(record);
  const kept = new Pieces();
  visitParts(bytes, (slot, start, end) => {
    if (slot === null || includes(slot)) kept.addBytes(bytes, start, end);
  });
  return kept.take();
}

/**
 * Calls `visit` for each part of a record. `slot` is null for notes and holds, which belong to no slot. A list of
 * survivors (slot-summary.ts) belongs to the summary that follows it, so `slotOfPart` returns 'next', and both are
 * visited as one part.
 */
function visitParts(bytes: Buffer, visit: (slot: Slot | null, start: number, end: number) => void): void {
  for (let at = 0, start = 0; at < bytes.length;) {
    const slot = slotOfPart(bytes, at);
    // a malformed length is left for `Receiver` to report
    at = Math.min(bytes.length, at + (lengthAt(bytes, at) || bytes.length));
    if (slot === 'next' && at < bytes.length) continue;
    visit(typeof slot === 'string' ? null : slot, start, at);
    start = at;
  }
}
