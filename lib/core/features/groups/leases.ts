/**
 * On an owner: the leases that workers have on a group's jobs in this node's slots. Storing every renewal would be too
 * expensive, so a renewable lease is stored with an expiry that is later than its real one. For example, a lease that
 * expires at 8 s is stored as expiring at 32 s.
 *
 * Invariant: a renewal is confirmed only if a committed expiry covers it, so every later owner honours the renewal.
 */

import { remember } from '../../../base/remember.js';
import type { Slot } from '../../../wire/ids.js';
import type { JobReport } from '../../../wire/peer/patterns.js';
import type { JobRecord, StoredLease } from '../../../wire/peer/progress.js';
import type { SlotLog } from '../../log/storage/log.js';
import type { GroupBacklog } from '../../log/storage/work/backlog.js';
import { type SlotWork, slotsOf } from '../../log/storage/work/slot-work.js';
import { NEVER } from '../../runtime/timers.js';
import { changedRecord, isSuspect } from './jobs.js';
import type { GroupParts } from './parts.js';
import { Commits, type ProgressWriter, SlotChange } from './progress-writer.js';

/** How much later the stored expiry is. The lease is stored again when half of this is left, which is still enough for a failover. */
const SLACK_MS = 24_000;
/** If `onRunning` was not called for this long, the node has stalled. */
const STALL_MS = 1_000;
/** A lease that is due in a slot which cannot be written now is tried again after this time. */
const RETRY_EXPIRY_MS = 250;
const EXPIRED_KEPT_MAX = 4_096;

export type LeaseTerms = Pick<StoredLease, 'receipt' | 'id' | 'durationMs' | 'isRenewable'>;

/** The leases of one batch. */
interface RunningBatch {
  readonly receipt: string;
  readonly durationMs: number;
  /** The slots in which it may have jobs. */
  readonly slots: Set<Slot>;
  id: string;
  isRenewable: boolean;
  hasSuspect: boolean;
  /** By the monotonic clock. */
  expiresAt: number;
}

export interface LeasedJob {
  readonly log: SlotLog;
  readonly record: JobRecord;
  readonly lease: StoredLease;
}

export class Leases {
  readonly #parts: GroupParts;
  readonly #backlog: GroupBacklog;
  readonly #writer: ProgressWriter;
  /** By receipt. A batch whose jobs have gone in another way stays until it expires. */
  readonly #batches = new Map<string, RunningBatch>();
  /** The receipts of recently expired batches. Other owners may still renew their parts of such a batch. */
  readonly #expired = new Map<string, true>();
  /** Invariant: no batch expires earlier. */
  #earliestExpiry = NEVER;
  #ranAt = 0;

  constructor(parts: GroupParts, backlog: GroupBacklog, writer: ProgressWriter) {
    this.#parts = parts;
    this.#backlog = backlog;
    this.#writer = writer;
  }

  get #now(): number {
    return this.#parts.slices.now;
  }

  get #time(): number {
    return Math.floor(this.#parts.clock.at(this.#now));
  }

  get isEmpty(): boolean {
    return this.#batches.size === 0;
  }

  /** It may be too early while it is in the future. */
  get nextExpiryAt(): number {
    if (this.#earliestExpiry > this.#now) return this.#earliestExpiry;
    this.#earliestExpiry = NEVER;
    for (const { expiresAt } of this.#batches.values())
      this.#earliestExpiry = Math.min(this.#earliestExpiry, expiresAt);
    return this.#earliestExpiry;
  }

  get hasSuspect(): boolean {
    return this.#batches.values().some(({ hasSuspect }) => hasSuspect);
  }

  isRunning({ receipt }: StoredLease): boolean {
    return (this.#batches.get(receipt)?.expiresAt ?? 0) > this.#now;
  }

  hasExpired(receipt: string): boolean {
    return this.#expired.has(receipt);
  }

  /** A lease that begins now. */
  begin({ receipt, id, durationMs, isRenewable }: LeaseTerms, lane: number, isRepeated = false): StoredLease {
    const expiresAt = this.#time + durationMs + (isRenewable ? SLACK_MS : 0);
    return { receipt, id, lane, durationMs, expiresAt, isRenewable, isRepeated };
  }

  /**
   * Starts the clock of the slot's leases that are new to this node, and returns the lanes of all. A new owner does not
   * know the last renewal, so it assumes one now. That also gives the worker time to find this owner.
   */
  adopt(work: SlotWork): number[] {
    const lanes: number[] = [];
    for (const jobs of work.jobs.values()) {
      for (const record of jobs.values()) {
        const { lease } = record;
        if (lease === null) continue;
        if (lanes.at(-1) !== lease.lane) lanes.push(lease.lane);
        const batch = this.#batches.get(lease.receipt) ?? this.#addBatch(lease);
        if (batch.slots.has(work.slot.number)) continue;
        batch.slots.add(work.slot.number);
        batch.hasSuspect ||= isSuspect(record);
        batch.expiresAt = Math.max(
          batch.expiresAt,
          this.#now + Math.min(lease.durationMs, lease.expiresAt - this.#time),
        );
        this.#earliestExpiry = Math.min(this.#earliestExpiry, batch.expiresAt);
      }
    }
    return lanes;
  }

  #addBatch({ receipt, id, durationMs, isRenewable }: StoredLease): RunningBatch {
    if (this.isEmpty) this.#ranAt = this.#now;
    const slots = new Set<Slot>();
    const batch = { receipt, durationMs, slots, id, isRenewable, hasSuspect: false, expiresAt: -NEVER };
    this.#batches.set(receipt, batch);
    return batch;
  }

  /** Another owner may have renewed the slot's leases, so they have to be adopted again. */
  onServed(work: SlotWork): void {
    for (const { lease } of leasedJobsOf(work)) this.#batches.get(lease.receipt)?.slots.delete(work.slot.number);
  }

  /** Call it several times a second. Renewable leases do not run while this node stalls or cannot serve, because no worker can renew them. */
  onRunning(canServe: boolean): void {
    const passedMs = this.#now - this.#ranAt;
    this.#ranAt = this.#now;
    if (canServe && passedMs <= STALL_MS) return;
    for (const batch of this.#batches.values()) if (batch.isRenewable) batch.expiresAt += passedMs;
  }

  /** Ends the leases whose time is over. Each of their jobs has had one more try. */
  expire(): void {
    this.onRunning(/* canServe */ true);
    if (this.nextExpiryAt > this.#now) return;
    for (const batch of this.#batches.values()) {
      if (batch.expiresAt > this.#now) continue;
      const hasEnded = this.#changeJobs(batch, new Commits(), ({ record }) => {
        remember(this.#expired, batch.receipt, true, EXPIRED_KEPT_MAX);
        return { tries: record.tries + 1, failedAt: 0, hasExpired: true, lease: null };
      });
      if (hasEnded) this.#batches.delete(batch.receipt);
      else batch.expiresAt = this.#now + RETRY_EXPIRY_MS;
    }
  }

  /** Releases the jobs of a batch that follow its first `count`, unless a worker may have got them from another node. */
  giveBack(receipt: string, count: number, commits: Commits): void {
    const batch = this.#batches.get(receipt);
    if (batch === undefined) return;
    this.#changeJobs(batch, commits, ({ record, lease }) =>
      record.number > count && !lease.isRepeated ? { lease: null } : null,
    );
    for (const slot of batch.slots) this.#leaveIfSettled(batch, slot);
  }

  /** The batches that were leased to a call with this id, and that its worker has not mentioned since. */
  batchesOf(id: string): Pick<RunningBatch, 'receipt' | 'durationMs' | 'slots'>[] {
    return [...this.#batches.values().filter((batch) => batch.id === id)];
  }

  /** The batch is sent again, so its lease starts again. */
  repeat(receipt: string, commits: Commits): void {
    const batch = this.#batches.get(receipt)!;
    batch.expiresAt = this.#now + batch.durationMs;
    this.#changeJobs(batch, commits, ({ lease }) => ({ lease: this.begin(lease, lease.lane, /* isRepeated */ true) }));
  }

  /** Applies `changeOf` to each job of the batch. Returns false if it has to be repeated for some slots. */
  #changeJobs(batch: RunningBatch, commits: Commits, changeOf: (job: LeasedJob) => Partial<JobRecord> | null): boolean {
    let isComplete = true;
    for (const slot of batch.slots) {
      const work = slotsOf(this.#backlog).get(slot);
      if (work === undefined || !this.#parts.channels.owns(slot)) continue;
      if (!this.#writer.mayWrite(this.#backlog, slot)) {
        isComplete = false;
        continue;
      }
      const change = new SlotChange();
      for (const job of leasedJobsOf(work, batch.receipt)) {
        const changed = changeOf(job);
        if (changed !== null) change.update(job.log, changedRecord(job.record, this.#time, changed));
      }
      if (!change.isEmpty) isComplete = this.#writer.write(work, change, commits) && isComplete;
    }
    return isComplete;
  }

  /**
   * Adds a worker's reports, which are listed by the numbers of the jobs, to the change of their slot. Returns the
   * duration of the lease if it keeps any job, and otherwise 0.
   */
  settle(work: SlotWork, receipt: string, reports: ReadonlyMap<number, JobReport>, change: SlotChange): number {
    const time = this.#time;
    let durationMs = 0;
    let previous: { readonly lane: number; readonly outcome: JobReport } | null = null;
    for (const { log, record, lease } of leasedJobsOf(work, receipt)) {
      // a job that is not in the receipt was deleted before its batch was repeated
      const report = reports.get(record.number);
      const outcome: JobReport = outcomeOf(
        report ?? 'returned',
        previous?.lane === lease.lane ? previous.outcome : 'done',
      );
      if (report !== undefined) previous = { lane: lease.lane, outcome };
      const update = (changed: Partial<JobRecord>): void => change.update(log, changedRecord(record, time, changed));
      if (outcome === 'done') change.finish(log, record.s);
      else if (outcome === 'failed')
        update({ tries: record.tries + 1, failedAt: time, hasExpired: false, lease: null });
      else if (outcome === 'returned') update({ lease: null });
      else {
        durationMs = lease.durationMs;
        const isCovered = lease.isRenewable && time + durationMs + SLACK_MS / 2 <= lease.expiresAt;
        if (!isCovered) update({ lease: this.begin({ ...lease, id: '', isRenewable: true }, lease.lane) });
      }
    }
    return durationMs;
  }

  /** Call it after the change of `settle` was written. */
  onSettled(receipt: string, slot: Slot): void {
    const batch = this.#batches.get(receipt);
    if (batch === undefined) return;
    batch.id = '';
    batch.isRenewable = true;
    batch.expiresAt = this.#now + batch.durationMs;
    this.#leaveIfSettled(batch, slot);
  }

  #leaveIfSettled(batch: RunningBatch, slot: Slot): void {
    const work = slotsOf(this.#backlog).get(slot);
    if (work === undefined || leasedJobsOf(work, batch.receipt).length === 0) batch.slots.delete(slot);
    if (batch.slots.size === 0) this.#batches.delete(batch.receipt);
  }
}

/** The slot's jobs with this receipt, or with any, in the order of their numbers. */
export function leasedJobsOf(work: SlotWork, receipt?: string): LeasedJob[] {
  const found: LeasedJob[] = [];
  for (const [log, jobs] of work.jobs) {
    for (const record of jobs.values()) {
      const { lease } = record;
      if (lease !== null && (receipt ?? lease.receipt) === lease.receipt) found.push({ log, record, lease });
    }
  }
  return found.sort((a, b) => a.record.number - b.record.number);
}

/** A job cannot overtake the one before it in its channel, whose outcome is `previous`. */
function outcomeOf(report: JobReport, previous: JobReport): JobReport {
  switch (previous) {
    case 'done':
      return report;
    // the job stays leased for as long as the previous one does, even if it is done
    case 'kept':
      return report === 'done' ? 'kept' : report;
    // the previous job will be handed out again, so this one must follow it, even if it is done
    case 'failed':
    case 'returned':
      return report === 'failed' ? 'failed' : 'returned';
    default:
      return previous satisfies never;
  }
}
