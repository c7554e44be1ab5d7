/**
 * When to evaluate each suspicion again, that is, to probe its member once more or declare it failed. Normally only those that
 * are due are evaluated. All are evaluated if the number of confirmations needed has changed, because their timeouts depend on
 * it. The times are in one array, because scanning it is much cheaper than visiting each suspicion in memory.
 */

import { assert } from '../../runtime/errors.js';
import { NEVER } from '../../runtime/timers.js';
import type { Suspicion } from './suspicion.js';
import type { MemberEntry } from './view.js';

/** The arrays are compacted once more than this many suspicions, and more than half of all, have ended. */
const COMPACT_ABOVE_ENDED = 32;

export class SuspicionDeadlines {
  /**
   * Three arrays with one item for each suspicion, oldest first. Invariant: an open suspicion is at its `deadlineIndex` in all
   * three. A suspicion that has ended stays until `#compact`, with the time `NEVER`.
   */
  #entries: MemberEntry[] = [];
  #suspicions: Suspicion[] = [];
  #dueAt: number[] = [];
  /** Index and time of the suspicion that is due next. Invariant: while `#isCurrent`, no open suspicion is due before `#nextAt`. */
  #nextIndex: number | null = null;
  #nextAt = NEVER;
  /** The number of confirmations for which the times were computed. */
  #confirmationsNeeded = 0;
  /** False if all suspicions must be evaluated at the next check. */
  #isCurrent = false;
  /**
   * True if a verdict (declaring a member failed) is postponed because the fault may lie with this node. That can change at any
   * time, so all suspicions are then evaluated at each check.
   */
  hasPostponed = false;

  schedule(entry: MemberEntry, suspicion: Suspicion, dueAt: number, confirmationsNeeded: number): void {
    if (suspicion.postponed || confirmationsNeeded !== this.#confirmationsNeeded) this.#isCurrent = false;
    if (suspicion.deadlineIndex === null) {
      suspicion.deadlineIndex = this.#dueAt.length;
      this.#entries.push(entry);
      this.#suspicions.push(suspicion);
    }
    assert(this.#suspicions[suspicion.deadlineIndex] === suspicion, 'an open suspicion is at its deadline index');
    this.#dueAt[suspicion.deadlineIndex] = dueAt;
    this.#updateNext(suspicion.deadlineIndex, dueAt);
  }

  /** Whether the times are still right: they were computed for this number of confirmations, and no suspicion is postponed. */
  isCurrent(confirmationsNeeded: number): boolean {
    return this.#isCurrent && this.#confirmationsNeeded === confirmationsNeeded;
  }

  /** Deadlines have moved without a call of `schedule`, so all suspicions must be evaluated at the next check. */
  invalidate(): void {
    this.#isCurrent = false;
  }

  /**
   * Calls `check` for the suspicions that are due, or for all if the times are not current. `check` returns when to call it again
   * for this suspicion. Returns when the next suspicion is due.
   */
  checkDue(
    now: number,
    confirmationsNeeded: () => number,
    check: (entry: MemberEntry, suspicion: Suspicion) => number,
  ): number {
    let mustCheckAll = !this.isCurrent(confirmationsNeeded());
    if (!mustCheckAll && now < this.#nextAt && !this.#hasNextEnded) return this.#nextAt;
    if (mustCheckAll) this.hasPostponed = false;
    this.#isCurrent = true;
    this.#confirmationsNeeded = confirmationsNeeded();
    this.#nextIndex = null;
    this.#nextAt = NEVER;
    let ended = 0;
    for (let i = 0; i < this.#dueAt.length; i++) {
      let at = this.#dueAt[i] as number;
      if (at === NEVER) ended += 1;
      else if (mustCheckAll || at <= now || at < this.#nextAt) {
        // The suspicion is due, or would be the next one that is due, unless it has ended meanwhile.
        const suspicion = this.#suspicions[i] as Suspicion;
        const entry = this.#entries[i] as MemberEntry;
        const hasEnded = entry.suspicion !== suspicion;
        if (hasEnded) at = NEVER;
        else if (mustCheckAll || at <= now) {
          at = check(entry, suspicion);
          if (suspicion.postponed) this.hasPostponed = true;
          // A verdict can change the confirmations needed. Then newer suspicions are evaluated now, and older ones next time.
          if (this.#confirmationsNeeded !== confirmationsNeeded()) mustCheckAll = true;
        }
        this.#dueAt[i] = at;
        this.#updateNext(i, at);
      }
    }
    if (this.hasPostponed || this.#confirmationsNeeded !== confirmationsNeeded()) this.#isCurrent = false;
    if (ended > COMPACT_ABOVE_ENDED && ended > this.#dueAt.length / 2) this.#compact();
    return this.#nextAt;
  }

  #updateNext(index: number, dueAt: number): void {
    if (dueAt >= this.#nextAt) return;
    this.#nextIndex = index;
    this.#nextAt = dueAt;
  }

  /** Whether the suspicion that was due next has ended, so that another one is due next. */
  get #hasNextEnded(): boolean {
    return this.#nextIndex !== null && this.#entries[this.#nextIndex]?.suspicion !== this.#suspicions[this.#nextIndex];
  }

  #compact(): void {
    const entries = this.#entries;
    const suspicions = this.#suspicions;
    const dueAt = this.#dueAt;
    this.#entries = [];
    this.#suspicions = [];
    this.#dueAt = [];
    this.#nextAt = NEVER;
    for (const [i, suspicion] of suspicions.entries()) {
      const entry = entries[i] as MemberEntry;
      if (entry.suspicion !== suspicion) continue;
      suspicion.deadlineIndex = null;
      this.schedule(entry, suspicion, dueAt[i] as number, this.#confirmationsNeeded);
    }
  }
}
