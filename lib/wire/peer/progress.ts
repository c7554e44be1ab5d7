/**
 * What a group has done in one slot. The same bytes (bytes.ts) are the data of an entry, which records a change, and a
 * part of a push, which brings a copy up to date. Records can be merged in any order, and any number of times.
 *
 *   group  choiceHash  (log 8  ranges (first  last)*  jobs (job)*  loss  reported)*
 *
 *   job    s  version  tries  failedAt  flags  [number  [receipt  id  lane  durationMs  expiresAt]]
 *   loss   last  [first  reason  channel]
 */

import { LIMITS } from '../../base/limits.js';
import { ByteReader, ByteWriter, malformed, NAME_LENGTH_BYTES_MAX, UINT_BYTES_MAX } from '../bytes.js';
import type { LogId } from '../ids.js';
import type { GapReason } from '../messages.js';
import { GAP_REASONS } from './routing.js';

export const RECEIPT_BYTES_MAX = 64;
export const CALL_ID_BYTES_MAX = 36;

/** A leased job without `newLease` has the same lease as the leased job before it. */
const FLAGS = { hasExpired: 1, isLeased: 2, newLease: 4, isRenewable: 8, isRepeated: 16 } as const;
const JOB_BYTES_MAX = 9 * UINT_BYTES_MAX + 2 * NAME_LENGTH_BYTES_MAX + RECEIPT_BYTES_MAX + CALL_ID_BYTES_MAX;
const NAMED_BYTES_MAX = 2 * UINT_BYTES_MAX + NAME_LENGTH_BYTES_MAX + LIMITS.channelBytesMax;

/** A worker's lease on jobs of one channel. The leases of one batch have the same receipt. */
export interface StoredLease {
  readonly receipt: string;
  /** The idempotency key of the worker's call; '' if it has none, or once the worker has shown that it has the batch. */
  readonly id: string;
  /** A hash of the channel, which its retried dead letters share. */
  readonly lane: number;
  readonly durationMs: number;
  /** By the cluster's clock. A renewable lease is stored with a later time than its real one. */
  readonly expiresAt: number;
  readonly isRenewable: boolean;
  /** The batch was sent in answer to several calls, so a worker may have it although one answer was not delivered. */
  readonly isRepeated: boolean;
}

/** A job that was handed out, and is not done. Of two records of a job, the one with the higher version wins. */
export interface JobRecord {
  readonly s: number;
  readonly version: number;
  /** The attempts that have failed. */
  readonly tries: number;
  /** When the backoff began, by the cluster's clock; 0 if there is none. */
  readonly failedAt: number;
  /** The last attempt failed because its lease expired, so the job may have crashed its worker. */
  readonly hasExpired: boolean;
  readonly lease: StoredLease | null;
  /** The job's number in its batch, while it has a lease. */
  readonly number: number;
}

/** Some jobs of a log from `first` to `last` were removed before they were done. `channel` is '' if they had several. */
export interface Loss {
  readonly first: number;
  readonly last: number;
  readonly reason: GapReason;
  readonly channel: string;
}

export interface LogProgress {
  readonly log: LogId;
  /** Pairs of the first and the last number of a range in which no job is left. */
  readonly done: readonly number[];
  readonly jobs: readonly JobRecord[];
  readonly loss: Loss | null;
  /** A worker has acknowledged the gap for the loss up to this number; otherwise 0. */
  readonly reported: number;
}

export interface SlotProgress {
  readonly group: string;
  /** A range says nothing of other channels, so it does not apply to a later group that has only the same name. */
  readonly choiceHash: number;
  readonly logs: readonly LogProgress[];
}

class ProgressWriter extends ByteWriter {
  write({ group, choiceHash, logs }: SlotProgress): Uint8Array {
    this.clear();
    this.reserve(NAMED_BYTES_MAX);
    this.text(group);
    this.uint(choiceHash);
    for (const { log, done, jobs, loss, reported } of logs) {
      this.reserve((done.length + 5) * UINT_BYTES_MAX + jobs.length * JOB_BYTES_MAX + NAMED_BYTES_MAX);
      this.logId(log);
      this.uint(done.length / 2);
      for (const s of done) this.uint(s);
      this.#jobs(jobs);
      this.#loss(loss);
      this.uint(reported);
    }
    return this.slice(0, this.length);
  }

  #loss(loss: Loss | null): void {
    this.uint(loss?.last ?? 0);
    if (loss === null) return;
    this.uint(loss.first);
    this.uint(GAP_REASONS.indexOf(loss.reason));
    this.text(loss.channel);
  }

  #jobs(jobs: readonly JobRecord[]): void {
    this.uint(jobs.length);
    let previous: StoredLease | null = null;
    for (const { s, version, tries, failedAt, hasExpired, lease, number } of jobs) {
      this.uint(s);
      this.uint(version);
      this.uint(tries);
      this.uint(failedAt);
      this.uint((hasExpired ? FLAGS.hasExpired : 0) | flagsOf(lease, previous));
      if (lease === null) continue;
      this.uint(number);
      if (lease === previous) continue;
      previous = lease;
      this.text(lease.receipt);
      this.text(lease.id);
      this.uint(lease.lane);
      this.uint(lease.durationMs);
      this.uint(lease.expiresAt);
    }
  }
}

function flagsOf(lease: StoredLease | null, previous: StoredLease | null): number {
  if (lease === null) return 0;
  if (lease === previous) return FLAGS.isLeased;
  const terms = (lease.isRenewable ? FLAGS.isRenewable : 0) | (lease.isRepeated ? FLAGS.isRepeated : 0);
  return FLAGS.isLeased | FLAGS.newLease | terms;
}

class ProgressReader extends ByteReader {
  read(): SlotProgress {
    const [group, choiceHash] = [this.text(LIMITS.groupNameBytesMax), this.uint()];
    const logs: LogProgress[] = [];
    while (!this.atEnd)
      logs.push({
        log: this.logId(),
        done: this.#ranges(),
        jobs: this.#jobs(),
        loss: this.#loss(),
        reported: this.uint(),
      });
    return { group, choiceHash, logs };
  }

  #ranges(): number[] {
    const done: number[] = [];
    for (let left = this.uint(); left > 0; left--) {
      const first = this.uint();
      const last = this.uint();
      if (first < 1 || last < first) malformed('range');
      done.push(first, last);
    }
    return done;
  }

  #jobs(): JobRecord[] {
    const jobs: JobRecord[] = [];
    let previous: StoredLease | null = null;
    for (let left = this.uint(); left > 0; left--) {
      const s = this.uint();
      const version = this.uint();
      const tries = this.uint();
      const failedAt = this.uint();
      const flags = this.uint();
      const number = flags & FLAGS.isLeased ? this.uint() : 0;
      if (flags & FLAGS.newLease) previous = this.#lease(flags);
      const lease = flags & FLAGS.isLeased ? (previous ?? malformed('lease')) : null;
      jobs.push({ s, version, tries, failedAt, hasExpired: (flags & FLAGS.hasExpired) !== 0, lease, number });
    }
    return jobs;
  }

  #lease(flags: number): StoredLease {
    return {
      receipt: this.text(RECEIPT_BYTES_MAX),
      id: this.text(CALL_ID_BYTES_MAX),
      lane: this.uint(),
      durationMs: this.uint(),
      expiresAt: this.uint(),
      isRenewable: (flags & FLAGS.isRenewable) !== 0,
      isRepeated: (flags & FLAGS.isRepeated) !== 0,
    };
  }

  #loss(): Loss | null {
    const last = this.uint();
    if (last === 0) return null;
    return {
      last,
      first: this.uint(),
      reason: GAP_REASONS[this.uint()] ?? malformed('reason'),
      channel: this.text(LIMITS.channelBytesMax),
    };
  }
}

const writer = new ProgressWriter(1_024);

export function packProgress(progress: SlotProgress): Uint8Array {
  return writer.write(progress);
}

/** @throws Error if the bytes are malformed */
export function unpackProgress(bytes: Uint8Array): SlotProgress {
  return new ProgressReader(bytes).read();
}
