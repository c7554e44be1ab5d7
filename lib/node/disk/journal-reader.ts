/** Finds the history files of a directory, reads the records that no snapshot has replaced, and notices what is damaged or missing. */
import { statSync } from 'node:fs';
import { currentRecords, type JournalFile, newestSnapshots } from '../../core/log/journal/journal-layout.js';
import { journalFile, journalFilesIn } from './directory.js';
import type { Header, JournalScope } from './header.js';
import { Format1Converter } from './legacy.js';
import type { ManifestContent } from './manifest.js';
import { type Damage, readHeader, recordsOf } from './records.js';

/** The last record of a snapshot. It cannot be taken for history, because its first bytes would state a length beyond its own. */
export const SNAPSHOT_END = Buffer.from('end of the snapshot');

/** A write that is interrupted, because the process is killed or the disk is full, ends at a multiple of this. */
const PAGE_BYTES = 4_096;

const DAMAGE_TEXTS: Readonly<Record<Damage['kind'], string>> = {
  torn: 'ends within a record that begins',
  damaged: 'is unreadable from the record that begins',
  invalid: 'has an invalid record',
};

export type StoredFile = JournalFile & { readonly path: string; bytes: number };

/** @throws Error if a file cannot be read, or belongs to another cluster or a later release */
export function findFiles(directory: string, scope: JournalScope): StoredFile[] {
  return journalFilesIn(directory).map(({ number, path }) => {
    // a file whose header is unreadable or has no role counts as an import; damage is reported when it is read
    const header = readHeader(path);
    const why = header === null ? null : mismatchOf(header, scope);
    if (why !== null)
      throw new Error(`${path} ${why}; use another directory, or move the history-*.log files out of this one`);
    return { kind: 'import', ...header?.role, number, path, bytes: statSync(path).size };
  });
}

/** Why the history in a file cannot be used by this node; null if it can. */
function mismatchOf(found: Header, scope: JournalScope): string | null {
  if (found.cluster !== scope.cluster)
    return `belongs to the cluster ${JSON.stringify(found.cluster)}, and this node to ${JSON.stringify(scope.cluster)}`;
  if (found.slots !== scope.slots)
    return `was written with --slots ${found.slots}, and this node has --slots ${scope.slots}`;
  return null;
}

/** One pass over the files. */
export class JournalReader {
  /** Files with bytes that could not be read. */
  readonly unreadable = new Set<string>();
  readonly #directory: string;
  readonly #files: readonly StoredFile[];
  readonly #warn: (text: string, isAlarm: boolean) => void;
  readonly #converter = new Format1Converter();
  /** Reading goes on after a damaged record. In a cluster it must not, because peers only send what follows the end of a log, and would never fill the hole. */
  readonly #skipsDamaged: boolean;
  /** The previous process ran with `--fsync always`, so it acknowledged no record that is not whole on the disk. */
  #wasFsyncAlways = false;
  #damagedPlaces = 0;
  #hasLostRecords = false;

  /** `isAlone`: the node has no other members. */
  constructor(
    directory: string,
    files: readonly StoredFile[],
    isAlone: boolean,
    warn: (text: string, isAlarm: boolean) => void,
  ) {
    this.#directory = directory;
    this.#files = files;
    this.#warn = warn;
    // an import (a restored backup or an older format) may have records out of order, which would look like a skipped record
    this.#skipsDamaged = isAlone && files.every(({ kind }) => kind !== 'import');
  }

  get damagedPlaces(): number {
    return this.#damagedPlaces;
  }

  /** Records are missing that may have been acknowledged. */
  get hasLostRecords(): boolean {
    return this.#hasLostRecords;
  }

  get acceptsHoles(): boolean {
    return this.#skipsDamaged && this.#hasLostRecords;
  }

  /** The oldest file first. Warns about damage. */
  *records(manifest: ManifestContent): Generator<Uint8Array> {
    this.#wasFsyncAlways = manifest.awaitedSync;
    this.#checkNothingIsMissing(manifest);
    const read = (file: StoredFile) => (file.kind === 'snapshot' ? this.#readSnapshot(file) : this.#read(file));
    yield* currentRecords(this.#files, read);
  }

  #checkNothingIsMissing({ files: expected }: ManifestContent): void {
    const firstNeededNumber = Math.min(...newestSnapshots(this.#files));
    const sizes = new Map(this.#files.map(({ number, bytes }) => [number, bytes]));
    for (const [number, bytes] of expected) {
      const size = sizes.get(number);
      if (number < firstNeededNumber || (size ?? 0) >= bytes) continue;
      const { path } = journalFile(this.#directory, number);
      this.#onLoss(size === undefined ? `${path} is missing` : `${path} has ${size} bytes, but had ${bytes}`);
    }
  }

  *#readSnapshot(file: StoredFile): Generator<Uint8Array> {
    const placesBefore = this.#damagedPlaces;
    for (const record of this.#read(file)) {
      if (record.length === SNAPSHOT_END.length && SNAPSHOT_END.equals(record)) return;
      yield record;
    }
    if (this.#damagedPlaces === placesBefore) this.#onLoss(`${file.path} lacks its end`);
  }

  #read(file: StoredFile): Generator<Uint8Array> {
    return recordsOf(file.path, (damage) => this.#onDamage(file, damage), this.#converter, this.#skipsDamaged);
  }

  #onDamage(file: StoredFile, { path, offset, skippedBytes, kind }: Damage): void {
    const text = `${path} ${DAMAGE_TEXTS[kind]} at byte ${offset}: skipping ${skippedBytes} bytes`;
    // an interrupted write was never acknowledged, so it is no loss; if the file has lost more, the manifest shows that
    const mayBeInterrupted = (this.#wasFsyncAlways && file.kind === 'log') || file.bytes % PAGE_BYTES === 0;
    const wasInterrupted = kind === 'torn' && file.kind !== 'snapshot' && mayBeInterrupted;
    this.#damagedPlaces++;
    this.#hasLostRecords ||= !wasInterrupted;
    if (!wasInterrupted) this.unreadable.add(path);
    this.#warn(text, /* isAlarm */ kind !== 'torn');
  }

  #onLoss(text: string): void {
    this.#damagedPlaces++;
    this.#hasLostRecords = true;
    this.#warn(text, true);
  }
}
