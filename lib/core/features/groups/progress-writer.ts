/**
 * On an owner: appends changes of a group's progress to the log of their slot. The store applies a change as it appends
 * it, as each copy does when it arrives, so an owner has no state that its successor would lack.
 */

import { newEntry } from '../../../wire/entry/entry-bytes.js';
import type { Slot } from '../../../wire/ids.js';
import { type JobRecord, type LogProgress, packProgress } from '../../../wire/peer/progress.js';
import { SlotNames } from '../../../wire/slot-names.js';
import type { Entries } from '../../log/storage/entries.js';
import type { SlotLog } from '../../log/storage/log.js';
import type { GroupBacklog } from '../../log/storage/work/backlog.js';
import { PROGRESS_PREFIX } from '../../log/storage/work/group-channels.js';
import type { SlotWork } from '../../log/storage/work/slot-work.js';
import type { GroupParts } from './parts.js';

/** The writes for which an answer has to wait. */
export class Commits {
  #pending = 0;
  #hasFailed = false;
  #done: ((isCommitted: boolean) => void) | null = null;

  /** A write that has failed may still be committed. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Returns the callback for one more write. */
  add(): (result: { readonly ok: boolean }) => void {
    this.#pending++;
    return ({ ok }) => {
      this.#hasFailed ||= !ok;
      if (--this.#pending === 0) this.#done?.(!this.#hasFailed);
    };
  }

  /** Call it after the last write. */
  whenDone(done: (isCommitted: boolean) => void): void {
    if (this.#pending === 0) done(!this.#hasFailed);
    else this.#done = done;
  }
}

interface LogChange {
  readonly log: SlotLog;
  readonly finished: number[];
  readonly jobs: JobRecord[];
  reported: number;
}

/** What one write changes in a slot. */
export class SlotChange {
  readonly #logs: LogChange[] = [];

  get isEmpty(): boolean {
    return this.#logs.length === 0;
  }

  finish(log: SlotLog, s: number): void {
    this.#of(log).finished.push(s);
  }

  update(log: SlotLog, job: JobRecord): void {
    this.#of(log).jobs.push(job);
  }

  /** A worker has acknowledged the gap for the log's loss, which ends at this number. */
  report(log: SlotLog, last: number): void {
    this.finish(log, last);
    this.#of(log).reported = last;
  }

  #of(log: SlotLog): LogChange {
    for (const change of this.#logs) if (change.log === log) return change;
    this.#logs.push({ log, finished: [], jobs: [], reported: 0 });
    return this.#logs.at(-1)!;
  }

  toLogs(work: SlotWork, entries: Entries): LogProgress[] {
    return this.#logs.map((change) => {
      const { log, jobs, reported } = change;
      return { log: log.id, done: rangesOf(work, change, entries), jobs, loss: null, reported };
    });
  }
}

export class ProgressWriter {
  readonly #parts: GroupParts;
  /** Created when it is first needed, because most nodes have no groups. */
  #names: SlotNames | null = null;

  constructor(parts: GroupParts) {
    this.#parts = parts;
  }

  #channelOf(slot: Slot): string {
    this.#names ??= new SlotNames(PROGRESS_PREFIX, this.#parts.options.table.slots);
    return this.#names.of(slot);
  }

  /** This node serves the slot, and has all the progress that earlier owners have stored. */
  mayWrite(backlog: GroupBacklog, slot: Slot): boolean {
    const { channels, slices } = this.#parts;
    return backlog.isIndexed && channels.isReadable(this.#channelOf(slot)) && channels.lease.isValid(slices.now);
  }

  /** Requires `mayWrite`. Returns false if the write was refused at once, and so has changed nothing. */
  write(work: SlotWork, change: SlotChange, commits = new Commits()): boolean {
    const logs = change.toLogs(work, this.#parts.channels.store.entries);
    return this.#append(work.backlog, work.slot.number, logs, commits);
  }

  /** Waits for the slot's earlier writes, because a repeated call changes nothing, but its first attempt may be among them. */
  awaitEarlier(backlog: GroupBacklog, slot: Slot, commits: Commits): void {
    const channel = this.#parts.channels.store.channel(this.#channelOf(slot));
    if (channel !== undefined && channel.deliveredStamp < channel.lastStamp) this.#append(backlog, slot, [], commits);
  }

  #append({ group, choiceHash }: GroupBacklog, slot: Slot, logs: readonly LogProgress[], commits: Commits): boolean {
    const { channels, core, slices } = this.#parts;
    const [channel, data] = [this.#channelOf(slot), packProgress({ group, choiceHash, logs })];
    const entry = newEntry({ channel, user: '', explicitId: core.newId(), publisher: '', seq: 0, data });
    channels.append({ entry, firstTriedAt: slices.now, done: commits.add() }, slices.now);
    core.requestFlush();
    return !commits.hasFailed;
  }
}

/**
 * Each finished number is extended back to the open job before it, over the entries that are no jobs of this group. The
 * ranges of a log therefore join as soon as no job is left between them. They never reach before the group's first job in
 * the log, because a merge of two holds may move the group's beginning back.
 */
function rangesOf(work: SlotWork, { log, finished, reported }: LogChange, entries: Entries): number[] {
  const loss = reported === 0 ? work.losses.get(log) : undefined;
  const ranges: number[] = [];
  const [lowestDone = Number.POSITIVE_INFINITY] = work.backlog.doneIn(log);
  for (const s of finished.sort((a, b) => a - b)) {
    const previous = ranges.at(-1) ?? Math.min(lowestDone, s) - 1;
    // nothing is known of the entries that have not arrived
    const isAlone = s === previous + 1 || s > log.end;
    const lastLost = loss !== undefined && loss.first < s ? Math.min(loss.last, s - 1) : 0;
    const first = isAlone ? s : Math.max(lastLost, lastOpenBetween(work, log, previous, s, entries)) + 1;
    if (ranges.length > 0 && first <= previous + 1) ranges[ranges.length - 1] = s;
    else ranges.push(first, s);
  }
  return ranges;
}

/** The highest number between `after` and `before` of an entry or a lease that is not done; `after` if there is none. */
function lastOpenBetween(work: SlotWork, log: SlotLog, after: number, before: number, entries: Entries): number {
  let last = after;
  for (const queue of work.queues) {
    if (queue.isOfDeadLetters || (queue.log === log && queue.s >= before)) continue;
    for (let i = entries.around(queue.channel, log, before - 1).upTo; i >= queue.index; i--) {
      const entry = entries.at(queue.channel.at(i)!);
      if (!entry.isOfLog(log.id)) continue;
      if (entry.s > last && !work.backlog.isDone(log, entry.s)) last = entry.s;
      if (entry.s <= last) break;
    }
  }
  for (const { s, lease } of work.jobs.get(log)?.values() ?? []) if (lease !== null && s > last && s < before) last = s;
  return last;
}
