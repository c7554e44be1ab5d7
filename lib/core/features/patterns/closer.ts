/**
 * On the owner: closes stamps. Closing a stamp promises readers that no more entries will appear at or before it. This
 * class first records whatever could break that promise: a rollback (rollbacks.ts), absent nodes (absences.ts) and late
 * entries (late-entries.ts).
 */

import type { NodeId } from '../../../wire/ids.js';
import type { StampedNote } from '../../log/faults/notes.js';
import { RETRY_MS } from '../../runtime/peer-requests.js';
import type { Timer } from '../../runtime/timer-queue.js';
import { Absences } from './absences.js';
import { LateEntries } from './late-entries.js';
import type { NoteParts } from './parts.js';
import type { PatternRequests } from './requests.js';
import { Rollbacks } from './rollbacks.js';

export class StampCloser {
  readonly late: LateEntries;
  readonly rollbacks: Rollbacks;
  readonly #parts: NoteParts;
  readonly #requests: PatternRequests;
  readonly #absences: Absences;
  readonly #recheck: Timer;
  /** The table or the notes have changed since the last `#check`. */
  #needsCheck = true;
  #hasClosedUnderTable = false;
  #hasClosedSinceMerge = false;
  /** The nodes that were down when this node's previous process ended. */
  #failedBeforeRestart: readonly NodeId[] = [];

  constructor(parts: NoteParts, requests: PatternRequests) {
    this.#parts = parts;
    this.#requests = requests;
    this.late = new LateEntries(parts, requests);
    this.rollbacks = new Rollbacks(parts);
    this.#absences = new Absences(parts);
    this.#recheck = parts.timers.create(() => {
      this.#needsCheck = true;
    });
  }

  /** Call it after the journal has been read. */
  onRestored(): void {
    const closedUpTo = this.rollbacks.onRestored();
    this.late.adoptNotes();
    this.#absences.onRestored();
    this.#failedBeforeRestart = this.#absences.lastFailed;
    if (this.#failedBeforeRestart.length > 0) this.#parts.channels.store.closed.assumeClosed(closedUpTo);
  }

  onNotes(merged: readonly StampedNote[], isPeerStarting: boolean): void {
    this.rollbacks.onNewNotes(merged, isPeerStarting);
    if (merged.length > 0) this.late.adoptNotes();
    this.#needsCheck = true;
  }

  onTable(): void {
    this.#absences.onTable();
    this.#needsCheck = true;
    this.#hasClosedUnderTable = false;
  }

  /** Call it in each flush. `isRead` says whether a reader is waiting. Returns whether a stamp may be closed for that reader now. */
  prepare(isRead: boolean, now: number): boolean {
    if (!isRead && (!this.#needsCheck || this.#parts.channels.store.faults.hasOnlyRepairs)) return false;
    if (!this.#parts.channels.areAllReadable(now)) return false;
    if (this.#needsCheck || !this.#hasClosedUnderTable) this.#check(isRead, now);
    return isRead && this.#hasClosedUnderTable;
  }

  /**
   * Journals the stamp that `close` is about to return, so that `close` has nothing to write. New entries get higher stamps from
   * now on, but no entry counts as late yet.
   */
  journalAhead(stamp: number, now: number): void {
    const { channels } = this.#parts;
    if (this.#needsCheck || !this.#hasClosedUnderTable || !channels.areAllReadable(now)) return;
    const closing = channels.stampToClose(stamp, now);
    channels.store.closed.raiseFloor(closing);
    this.rollbacks.onClosed(closing);
  }

  /** Closes `stamp` or a higher one, and returns it. */
  close(stamp: number, now: number): number {
    this.#absences.onRead();
    this.late.onRead();
    const closed = this.#parts.channels.closeStamps(stamp, now);
    this.rollbacks.onClosed(closed);
    return closed;
  }

  #check(isRead: boolean, now: number): void {
    const { channels, self } = this.#parts;
    const owners = this.#requests.owners();
    this.#needsCheck = false;
    if (!owners.includes(self)) return;
    if (channels.copies.refusesPublishes && !isRead) return this.#absences.onOutage();
    if (this.rollbacks.isStarting) this.rollbacks.check(owners, now);
    if (this.rollbacks.isStarting) return void this.#recheck.setAt(now + RETRY_MS);
    this.#absences.checkOwnReturn(owners);
    if (!this.#hasClosedUnderTable) this.#closeFirstStamp(owners, now);
  }

  /**
   * Closes a stamp under each new table, even without readers, because earlier owners may have closed stamps for a
   * reader that is disconnected now.
   */
  #closeFirstStamp(owners: readonly NodeId[], now: number): void {
    const { channels } = this.#parts;
    this.#hasClosedUnderTable = true;
    if (channels.store.closed.isAssumed) {
      channels.store.closed.confirmAssumed(this.#absences.slotsInheritedFrom(this.#failedBeforeRestart));
      this.late.placeUndecided();
    }
    const stamp = channels.closeStamps(0, now);
    this.rollbacks.onNewOwners(owners, stamp);
    this.#absences.onNewOwners(owners, stamp);
    if (!channels.store.lone.hasMerged || this.#hasClosedSinceMerge) return;
    this.#hasClosedSinceMerge = true;
    this.late.onMerged((id) => this.rollbacks.closedBy(id));
  }
}
