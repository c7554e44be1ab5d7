/** Stores history and the members of the cluster in the directory of `--data`. Without that option, both are only in memory. */

import { MiB } from '../../config/kinds.js';
import { DEFAULTS, type NodeOptions } from '../../config/options.js';
import type { Core } from '../../core/core.js';
import type { NodePorts } from '../../core/host/ports.js';
import type { Restored } from '../../core/log/ports.js';
import type { Stats } from '../process/stats.js';
import type { BackupContent } from './backup-content.js';
import { hasEndMark } from './backup-file.js';
import { describePostponedMemory, describeRaisedMemory } from './drop-reports.js';
import { JournalFiles, type JournalFilesEvents } from './journal-files.js';
import type { StoredFile } from './journal-reader.js';
import { MembersFile } from './members-file.js';
import { checkInheritedLimits } from './policy.js';
import { readHeader } from './records.js';
import { RetentionFile } from './retention-file.js';

/** Stored history gets this much room, so that even jobs alone are within a group's share of three quarters. */
const STORED_MARGIN = 1.5;

export class Disk {
  /** How much history `restore` found on disk; null before that, and without `--data`. */
  restored: Restored | null = null;
  readonly retention: RetentionFile;
  readonly #journal: JournalFiles | null;
  readonly #members: MembersFile;

  private constructor(journal: JournalFiles | null, members: MembersFile, retention: RetentionFile) {
    this.retention = retention;
    this.#journal = journal;
    this.#members = members;
  }

  /** May raise `options.historyMemory` for the stored history. @throws Error if the directory cannot be used */
  static async open(
    options: NodeOptions,
    stats: Stats,
    events: JournalFilesEvents,
    hasDefaultMemory = false,
  ): Promise<Disk> {
    const journal = options.data === '' ? null : await JournalFiles.open(options.data, options, events, stats);
    try {
      const warn = (text: string): void => events.onWarning(text, /* isAlarm */ false);
      const members = await MembersFile.open(options.data, warn);
      const retention = await RetentionFile.open(options, warn);
      checkInheritedLimits(options, retention.saved?.applied[0]?.rules ?? []);
      await checkBackups(journal?.files ?? [], options);
      const fitted = options.historyMemory;
      const given = hasDefaultMemory && journal ? await memoryToKeep(fitted, journal, retention) : fitted;
      if (given > fitted) events.onWarning(describeRaisedMemory(fitted, given), true);
      const hasPeers = options.seeds.length > 0 || (members.read()?.members.length ?? 0) > 0;
      // A `--history-memory` that is too small for the stored history applies only at the second start in a row,
      // because a rolling restart with it would evict the same messages from every copy. Without peers it applies at
      // once. The options are changed in place, because the journal already has this object.
      Object.assign(options, { historyMemory: hasPeers ? await retention.memoryFor(given) : given });
      if (options.historyMemory !== given)
        events.onWarning(describePostponedMemory(given, options.historyMemory), true);
      return new Disk(journal, members, retention);
    } catch (error) {
      await journal?.close();
      throw error;
    }
  }

  get ports(): Pick<NodePorts, 'journal' | 'savedMembership'> {
    return { savedMembership: this.#members, ...(this.#journal === null ? {} : { journal: this.#journal }) };
  }

  restore(core: Core, now: number): void {
    const isAlone = this.#members.read()?.members.length === 0;
    if (this.#journal !== null) this.restored = this.#journal.restore(core, now, isAlone);
  }

  /** Corrects `restored` after shorter limits have removed some of the restored history. */
  recount(core: Core): void {
    const { entries: messages, channels, bytes } = core.channels.store.sizes;
    this.restored &&= { ...this.restored, messages, channels, bytes };
  }

  async close(): Promise<void> {
    await this.retention.close();
    await this.#members.close();
    // last, because it releases the lock on the directory
    await this.#journal?.close();
  }
}

/** The `historyMemory` that keeps the stored history, but no more than the previous process or a large machine has by default. */
async function memoryToKeep(
  fitted: number,
  { files }: JournalFiles,
  { saved, lastHeld }: RetentionFile,
): Promise<number> {
  if (fitted >= DEFAULTS.historyMemory) return fitted;
  // `lastHeld` does not cover imported files, such as a restored backup
  const uncounted = files.filter(({ kind }) => lastHeld === null || kind === 'import');
  const bytes = (lastHeld?.bytes ?? 0) + (uncounted.length === 0 ? 0 : (await contentOf(uncounted)).memoryBytes);
  if (bytes <= fitted) return fitted;
  const before = uncounted.length === 0 && saved !== null ? saved.historyMemory : Number.POSITIVE_INFINITY;
  return Math.max(fitted, Math.min(DEFAULTS.historyMemory, before, Math.ceil((bytes * STORED_MARGIN) / MiB) * MiB));
}

/** The imports of formats without an end mark may be old journals, which also have messages that were removed long ago. */
async function checkBackups(files: readonly StoredFile[], options: NodeOptions): Promise<void> {
  const backups = files.filter(({ kind, path }) => {
    const header = kind === 'import' ? readHeader(path) : null;
    return header !== null && hasEndMark(header);
  });
  if (backups.length === 0) return;
  const { checkRestoredAge } = await import('./restore-options.js');
  checkRestoredAge(await contentOf(backups), options, Date.now());
}

async function contentOf(files: readonly StoredFile[]): Promise<BackupContent> {
  const { BackupContent } = await import('./backup-content.js');
  const content = new BackupContent();
  content.addFiles(files);
  return content;
}
