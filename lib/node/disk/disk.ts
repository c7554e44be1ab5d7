/** Stores history and the members of the cluster in the directory of `--data`. Without that option, both are only in memory. */

import type { NodeOptions } from '../../config/options.js';
import type { Core } from '../../core/core.js';
import type { NodePorts } from '../../core/host/ports.js';
import type { Restored } from '../../core/log/ports.js';
import type { Stats } from '../process/stats.js';
import { describePostponedMemory } from './drop-reports.js';
import { JournalFiles, type JournalFilesEvents } from './journal-files.js';
import { MembersFile } from './members-file.js';
import { RetentionFile } from './retention-file.js';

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

  /** May raise `options.historyMemory` to that of the previous process. @throws Error if the directory cannot be used */
  static async open(options: NodeOptions, stats: Stats, events: JournalFilesEvents): Promise<Disk> {
    const journal = options.data === '' ? null : await JournalFiles.open(options.data, options, events, stats);
    try {
      const warn = (text: string): void => events.onWarning(text, /* isAlarm */ false);
      const members = await MembersFile.open(options.data, warn);
      const retention = await RetentionFile.open(options, warn);
      const given = options.historyMemory;
      const hasPeers = options.seeds.length > 0 || (members.read()?.members.length ?? 0) > 0;
      // A `--history-memory` that is too small for the stored history applies only at the second start in a row,
      // because a rolling restart with it would evict the same messages from every copy. Without peers it applies at
      // once. The options are changed in place, because the journal already has this object.
      if (hasPeers) Object.assign(options, { historyMemory: await retention.memoryFor(given) });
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

  get hasLargeMessages(): boolean {
    return this.#journal?.hasLargeMessages ?? false;
  }

  allowLargeMessages(): void {
    this.#journal?.allowLargeMessages();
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
