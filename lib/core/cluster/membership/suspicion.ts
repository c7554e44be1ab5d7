/**
 * The suspicion that a member has failed, until the member refutes it or is declared failed. It starts with a long timeout,
 * which shortens as other nodes confirm the suspicion (Lifeguard). So one node with a bad connection cannot remove another
 * quickly, while a real death is decided in the minimum time.
 */

import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import type { RecordVersion } from './record.js';

const NO_NODES: readonly NodeId[] = [];

export interface SuspicionTimeout {
  readonly minMs: number;
  readonly maxMs: number;
  /** The number of confirmations that shorten the timeout to `minMs`. */
  readonly confirmations: number;
}

/** The timeout after `confirmed` confirmations. By Lifeguard's formula, the first of them shortens it most. */
export function suspicionTimeoutMs(confirmed: number, timeout: SuspicionTimeout): number {
  if (timeout.confirmations <= 0) return timeout.minMs;
  const share = Math.log(confirmed + 1) / Math.log(timeout.confirmations + 1);
  return Math.max(timeout.minMs, timeout.maxMs - (timeout.maxMs - timeout.minMs) * share);
}

export class Suspicion {
  /** The suspected version of the member's record. A newer one refutes the suspicion. */
  readonly version: RecordVersion;
  /** The distinct nodes that suspect the member, earliest first. The array is never modified, so that claims can share it. */
  reporters: readonly NodeId[] = NO_NODES;
  /** Up to `reportersMax` distinct nodes whose connections to the member were refused. */
  refusedBy: readonly NodeId[] = NO_NODES;
  /** Other nodes have already declared the member failed. */
  failedElsewhere = false;
  /** When this node declares the member failed, unless the member refutes the suspicion. */
  deadline = Number.POSITIVE_INFINITY;
  /** This node's own connection to the member was refused. */
  refusedHere = false;
  /** The final probe before the deadline was sent, or was skipped because enough nodes had confirmed the suspicion. */
  finalProbeSent = false;
  /** The suspicion began while this node was joining, so this node agrees at once if others declare the member failed. */
  wasSuspectedAtJoin = false;
  /** The member got more time, because this node had been isolated and then got an answer from some member. */
  restartedAfterIsolation = false;
  /** The deadline has passed, but the fault may lie with this node, so it waits for more evidence. */
  postponed = false;
  /** The member's state after the deadline: `forgotten` if other nodes have already forgotten it. */
  nextState: 'failed' | 'forgotten' = 'failed';
  /** The index of this suspicion in `SuspicionDeadlines`; null until it is scheduled. */
  deadlineIndex: number | null = null;
  startedAt: number;
  /** When a claim of another node last added a reporter. */
  reportedAt: number;

  constructor(version: RecordVersion, now: number) {
    this.version = version;
    this.startedAt = now;
    this.reportedAt = now;
  }

  /** Returns true if the reporter is new and there is still room for it. */
  addReporter(reporter: NodeId): boolean {
    if (this.reporters.length >= LIMITS.reportersMax || this.reporters.includes(reporter)) return false;
    this.reporters = [...this.reporters, reporter];
    return true;
  }

  addRefusal(reporter: NodeId): boolean {
    if (this.refusedBy.length >= LIMITS.reportersMax || this.refusedBy.includes(reporter)) return false;
    this.refusedBy = [...this.refusedBy, reporter];
    return true;
  }

  /**
   * Computes the deadline from the number of confirmations. After each confirmation, the member still has `refuteMs` to
   * answer. This method never moves the deadline later.
   */
  updateDeadline(timeout: SuspicionTimeout, refuteMs: number): void {
    // the first reporter began the suspicion, and only the others confirm it
    const confirmed = this.failedElsewhere ? timeout.confirmations : this.reporters.length - 1;
    const due = Math.max(this.startedAt + suspicionTimeoutMs(confirmed, timeout), this.reportedAt + refuteMs);
    this.deadline = Math.min(this.deadline, due);
  }

  /** From now on, the member has at least `minMs` to answer. */
  restart(now: number, minMs: number): void {
    this.startedAt = now;
    this.finalProbeSent = false;
    this.postponed = false;
    this.deadline = Math.max(this.deadline, now + minMs);
  }

  extend(blockedMs: number): void {
    this.startedAt += blockedMs;
    this.reportedAt += blockedMs;
    this.deadline += blockedMs;
  }
}
