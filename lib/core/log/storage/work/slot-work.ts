/** What a group has left to do in one slot and in its channels. Each node derives it from the entries and the progress that it holds. */

import { STAMPS_PER_MS } from '../../../../wire/entry/entry-bytes.js';
import type { Slot } from '../../../../wire/ids.js';
import type { JobRecord, Loss } from '../../../../wire/peer/progress.js';
import type { Channel } from '../channel.js';
import type { Entries } from '../entries.js';
import type { ParentSlot, SlotLog } from '../log.js';
import { CLOCKS_DIFFER_MS } from '../stamp-clock.js';
import type { GroupBacklog } from './backlog.js';
import { FutureStamps } from './future-stamps.js';

/** Shared by all slots without such records, so it must not be changed. */
const NONE = new Map<never, never>();

/** The slots in which the group has something left to do. Only `WorkQueues` changes them. */
export function slotsOf(backlog: GroupBacklog): Map<Slot, SlotWork> {
  return backlog.slots as Map<Slot, SlotWork>;
}

/** Those of all groups. They may be outdated: see `WorkQueues.of`. */
export function queuesOf(channel: Channel): WorkQueue[] {
  return channel.queues as WorkQueue[];
}

export class SlotWork {
  readonly backlog: GroupBacklog;
  readonly slot: ParentSlot;
  readonly #queues: WorkQueue[] = [];
  /** By log and number. Invariant: no inner map is empty, and no job or loss is done. */
  #jobs: Map<SlotLog, Map<number, JobRecord>> = NONE;
  #losses: Map<SlotLog, Loss> = NONE;
  /** The jobs that this node has removed as a copy. The owner may still have them, so they count only after a takeover. */
  #uncounted = 0;
  #futureStamps: FutureStamps | null = null;

  constructor(backlog: GroupBacklog, slot: ParentSlot) {
    this.backlog = backlog;
    this.slot = slot;
  }

  get isEmpty(): boolean {
    return this.#queues.length + this.#jobs.size + this.#losses.size === 0;
  }

  get queues(): readonly WorkQueue[] {
    return this.#queues;
  }

  addQueue(queue: WorkQueue): void {
    this.#queues.push(queue);
  }

  removeQueue(queue: WorkQueue): void {
    this.#queues.splice(this.#queues.indexOf(queue), 1);
  }

  /** The owner of a group with a delay calls it after each change of the slot's jobs or of the cluster's clock. */
  checkStamps(time: number, delayMs: number): void {
    if (this.slot.lastStamp / STAMPS_PER_MS <= time + CLOCKS_DIFFER_MS) return;
    this.#futureStamps ??= new FutureStamps();
    this.#futureStamps.note(this.slot.lastStamp, time, delayMs);
  }

  /** The cluster's time from which the delay of the job with this stamp counts. */
  delayStartOf(stamp: number): number {
    return Math.min(stamp / STAMPS_PER_MS, this.#futureStamps?.seenBy(stamp) ?? Number.POSITIVE_INFINITY);
  }

  get jobs(): ReadonlyMap<SlotLog, ReadonlyMap<number, JobRecord>> {
    return this.#jobs;
  }

  mergeJob(log: SlotLog, job: JobRecord): void {
    if (this.backlog.isDone(log, job.s)) return;
    if (this.#jobs === NONE) this.#jobs = new Map();
    const jobs = this.#jobs.get(log) ?? new Map<number, JobRecord>();
    if (job.version > (jobs.get(job.s)?.version ?? 0)) this.#jobs.set(log, jobs.set(job.s, job));
  }

  get losses(): ReadonlyMap<SlotLog, Loss> {
    return this.#losses;
  }

  mergeLoss(log: SlotLog, loss: Loss): void {
    if (this.backlog.isDone(log, loss.first, loss.last)) return;
    if (this.#losses === NONE) this.#losses = new Map();
    const known = this.#losses.get(log) ?? loss;
    const channel = known.channel === loss.channel ? loss.channel : '';
    const [first, last] = [Math.min(known.first, loss.first), Math.max(known.last, loss.last)];
    this.#losses.set(log, { first, last, reason: loss.reason, channel });
  }

  /** This node has removed the job of the loss. */
  onLost(log: SlotLog, loss: Loss): void {
    this.mergeLoss(log, loss);
    this.#uncounted++;
    if (this.slot.isServed) this.countLost();
  }

  /** Call it while this node serves the slot. */
  countLost(): void {
    this.backlog.addLost(this.#uncounted);
    this.#uncounted = 0;
  }

  /** Drops the records of the log's jobs that are done, or all of them if `isForgotten`. `reported`: see `LogProgress`. */
  dropRecords(log: SlotLog, reported: number, isForgotten = false): void {
    const jobs = this.#jobs.get(log);
    for (const s of jobs?.keys() ?? []) if (isForgotten || this.backlog.isDone(log, s)) jobs!.delete(s);
    if (jobs?.size === 0) this.#jobs.delete(log);
    const loss = this.#losses.get(log);
    if (loss !== undefined && (isForgotten || loss.last <= reported || this.backlog.isDone(log, loss.first, loss.last)))
      this.#losses.delete(log);
    if (this.#losses.size === 0) this.#uncounted = 0;
  }
}

/** The end of a channel that a group still needs: its first open job or dead letter, and all that follows. */
export class WorkQueue {
  readonly work: SlotWork;
  readonly channel: Channel;
  readonly isOfDeadLetters: boolean;
  /** What the queue counts for in the shares of memory, and whether as work of a `refuse` group. Only `WaitingWork` sets them. */
  chargedBytes = 0;
  isChargedAsRefusing = false;
  /** When a worker last finished a job of it, by the monotonic clock. Only the group's `JobDispatcher` uses it. */
  servedAt = Number.NEGATIVE_INFINITY;
  /** Invariant: at most the channel's length. */
  #length = 0;
  #bytes = 0;
  /** These three describe the first entry, unless the queue is empty. */
  #log: SlotLog | null = null;
  #s = 0;
  #stamp = 0;

  constructor(work: SlotWork, channel: Channel) {
    this.work = work;
    this.channel = channel;
    this.isOfDeadLetters = channel.name === work.backlog.deadLetterChannel;
  }

  get length(): number {
    return this.#length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The index of the first entry in the channel. */
  get index(): number {
    return this.channel.length - this.#length;
  }

  get log(): SlotLog {
    return this.#log!;
  }

  get s(): number {
    return this.#s;
  }

  get stamp(): number {
    return this.#stamp;
  }

  /** An entry was inserted after the first one. */
  grow(bytes: number): void {
    this.#length++;
    this.#bytes += bytes;
  }

  /** Moves the beginning back to this index in the channel. */
  extendTo(index: number, entries: Entries): void {
    while (this.index > index) this.grow(entries.at(this.channel.at(this.index - 1)!).length);
    this.advance(entries);
  }

  clear(): void {
    this.#length = 0;
    this.#bytes = 0;
  }

  /** Drops the first `count` entries, and then those that the group does not need. */
  advance(entries: Entries, count = 0): void {
    const { channel } = this;
    for (let dropped = 0; this.#length > 0; dropped++) {
      const address = channel.at(this.index)!;
      const { log } = entries.partAt(channel, address);
      const entry = entries.at(address);
      if (dropped >= count && this.work.backlog.needs(channel, log, entry)) {
        this.#log = log;
        this.#s = entry.s;
        this.#stamp = entry.stamp;
        return;
      }
      this.#length--;
      this.#bytes -= entry.length;
    }
  }
}
