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

/** `import`: a restored backup, or a file of a format without snapshots. It is read whole, and merged with the others. */
export type JournalFileKind =
  | { readonly kind: 'log' | 'import' }
  | { readonly kind: 'snapshot'; readonly shard: number };

/** Lists of files are sorted by `number`, which rises with each new file. */
export type JournalFile = JournalFileKind & { readonly number: number; readonly bytes: number };

export function shardOf(slot: Slot): number {
  return slot % SHARDS;
}

/** For each shard, the number of its newest snapshot; 0 if it has none. */
export function newestSnapshots(files: readonly JournalFile[]): number[] {
  const numbers = new Array<number>(SHARDS).fill(0);
  for (const file of files) if (file.kind === 'snapshot') numbers[file.shard] = file.number;
  return numbers;
}

/**
 * The files that later ones have replaced. `firstNumber`: that of the first file which this process writes. Only its own snapshots
 * replace an import, because earlier processes may not have read it.
 */
export function obsoleteFiles<F extends JournalFile>(files: readonly F[], firstNumber: number): F[] {
  const snapshots = newestSnapshots(files);
  const oldest = Math.min(...snapshots);
  return files.filter((file) => {
    if (file.kind === 'snapshot') return file.number < snapshots[file.shard]!;
    return (file.kind === 'log' ? file.number : firstNumber - 1) < oldest;
  });
}

/** The records for `Channels.restore`: all but what snapshots have replaced. */
export function* currentRecords<F extends JournalFile>(
  files: readonly F[],
  read: (file: F) => Iterable<Uint8Array>,
): Generator<Uint8Array> {
  const snapshots = newestSnapshots(files);
  const obsolete = new Set(obsoleteFiles(files, Number.POSITIVE_INFINITY));
  for (const file of files) {
    if (obsolete.has(file)) continue;
    const isReplaced = snapshots.map((number) => file.kind === 'log' && number > file.number);
    const isCurrent = (slot: Slot): boolean => !isReplaced[shardOf(slot)];
    const isWhole = !isReplaced.includes(true);
    for (const record of read(file)) {
      const current = isWhole ? record : partsOfSlots(record, isCurrent);
      if (current.length > 0) yield current;
    }
  }
}

/** The parts of the record that belong to the included slots, and its notes. The result may be empty. */
export function partsOfSlots(record: Uint8Array, includes: (slot: Slot) => boolean): Uint8Array {
  const bytes = bufferOver(record);
  const kept = new Pieces();
  for (let at = 0, from = 0; at < bytes.length; ) {
    const slot = slotOfPart(bytes, at);
    // a malformed length is left for `Receiver` to report
    at = Math.min(bytes.length, at + (lengthAt(bytes, at) || bytes.length));
    if (slot === 'next' && at < bytes.length) continue;
    if (typeof slot === 'string' || includes(slot)) kept.addBytes(bytes, from, at);
    from = at;
  }
  return kept.take();
}
