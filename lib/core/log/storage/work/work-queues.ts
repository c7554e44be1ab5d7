/**
 * Keeps the queues of all groups in step with the entries and the progress that this node holds, as an owner or as a copy.
 * Retention asks here what it has to spare. See docs/design/waiting-work.md.
 */

import type { EntryReader } from '../../../../wire/entry/entry-reader.js';
import type { LogId, Slot } from '../../../../wire/ids.js';
import type { GapReason } from '../../../../wire/messages.js';
import type { Loss, SlotProgress } from '../../../../wire/peer/progress.js';
import { appended } from '../../../runtime/memory/appended.js';
import type { Channel } from '../channel.js';
import type { Entries } from '../entries.js';
import type { ParentSlot, SlotLog } from '../log.js';
import type { SlotState } from '../slot.js';
import type { GroupBacklog } from './backlog.js';
import { isRetryChannel } from './group-channels.js';
import type { Holds } from './holds.js';
import { queuesOf, SlotWork, slotsOf, WorkQueue } from './slot-work.js';
import type { WaitingWork } from './waiting-work.js';

/** A part of a push has room for about three times as many ranges and jobs together. */
const ITEMS_PER_RECORD = 1_000;

export interface QueuePorts {
  readonly holds: Holds;
  readonly entries: Entries;
  readonly work: WaitingWork;
  /** The log, which is created if it is new here; undefined if it was forgotten. */
  logOf(slot: SlotState, id: LogId): SlotLog | undefined;
  /** Retention may remove more of the channel than before. */
  onReleased(channel: Channel): void;
}

export class WorkQueues {
  readonly #ports: QueuePorts;
  readonly #holds: Holds;
  readonly #entries: Entries;
  #onChanged: (work: SlotWork) => void = () => {};

  constructor(ports: QueuePorts) {
    this.#ports = ports;
    this.#holds = ports.holds;
    this.#entries = ports.entries;
  }

  /** The listener learns of each change in a slot that this node serves. It must not change the store. */
  setOnChanged(listener: (work: SlotWork) => void): void {
    this.#onChanged = listener;
  }

  /** The channel's queues, which are first brought up to date if groups have changed. */
  of(channel: Channel): readonly WorkQueue[] {
    if (channel.groups?.epoch !== this.#holds.epoch) this.#index(channel);
    return queuesOf(channel);
  }

  #index(channel: Channel): void {
    const indexedAt = channel.groups?.epoch ?? 0;
    channel.groups = this.#holds.groupsOf(channel.name);
    if (channel.length === 0 && queuesOf(channel).length === 0) return;
    const { backlogs } = channel.groups;
    for (const queue of queuesOf(channel)) if (!backlogs.includes(queue.work.backlog)) queue.clear();
    for (const backlog of backlogs) if (backlog.changedAt > indexedAt) this.#findFirst(channel, backlog);
    this.#afterChange(channel);
  }

  #findFirst(channel: Channel, backlog: GroupBacklog): void {
    const from = channel.name === backlog.deadLetterChannel ? 0 : backlog.start.oldestIn(channel);
    const index = this.#entries.indexOfStamp(channel, Math.max(from, channel.clearedStamp));
    const queue = index < channel.length ? this.#queueFor(channel, backlog) : queueOf(channel, backlog);
    queue?.extendTo(index, this.#entries);
  }

  /** The channel's entries from this stamp on are spared by eviction; infinity if none are. */
  keptFrom(channel: Channel): number {
    if (channel.isProgress) return 0;
    let from = Number.POSITIVE_INFINITY;
    if (this.#holds.hasGroups) for (const { stamp } of this.of(channel)) from = Math.min(from, stamp);
    return from;
  }

  /** Whether the oldest entry, which must exist, is exempt from the channel's limits. Dead letters are, except from its age. */
  sparesFirst(channel: Channel, limit: 'size' | 'age'): boolean {
    if (channel.isProgress) return true;
    if (this.#holds.areIncomplete) return this.#entries.stampOf(channel.at(0)!) >= channel.clearedStamp;
    if (!this.#holds.hasGroups) return false;
    return this.of(channel).some(({ index, isOfDeadLetters }) => index === 0 && !(isOfDeadLetters && limit === 'age'));
  }

  /** Whether a group needs this entry, which is not in its channel yet. */
  needs(channel: Channel, log: SlotLog, entry: EntryReader): boolean {
    if (channel.isProgress) return true;
    return this.#holds.groupsOf(channel.name).backlogs.some((backlog) => backlog.needs(channel, log, entry));
  }

  // entries

  /** `of` must have been called before the entry was inserted. */
  onAdded(channel: Channel, address: number, log: SlotLog): void {
    const { backlogs } = channel.groups!;
    if (backlogs.length === 0) return;
    const entries = this.#entries;
    let index = channel.length - 1;
    if (channel.at(index) !== address) index = entries.indexOfStamp(channel, entries.stampOf(address));
    while (channel.at(index) !== address) index++;
    for (const backlog of backlogs) {
      const entry = entries.at(address);
      const queue = queueOf(channel, backlog);
      if (log.isOwn && channel.name === backlog.deadLetterChannel && entry.isMessage)
        this.#holds.countDeadLetter(backlog);
      if (queue !== undefined && index >= queue.index) queue.grow(entry.length);
      else if (backlog.needs(channel, log, entry)) this.#queueFor(channel, backlog).extendTo(index, entries);
    }
    this.#afterChange(channel);
  }

  /** Call it when a deletion or a clearing has been applied. */
  onDeletion(channel: Channel): void {
    if (!this.#holds.hasGroups) return;
    for (const queue of this.of(channel)) {
      if (queue.stamp >= channel.clearedStamp) queue.advance(this.#entries);
      else {
        // counting what follows a clearing is quick, however much it has deleted
        queue.clear();
        this.#findFirst(channel, queue.work.backlog);
      }
    }
    this.#afterChange(channel);
  }

  /** Call it before the channel's first entry is removed. */
  onRemoving(channel: Channel, reason: GapReason): void {
    const queues = this.of(channel);
    if (!queues.some(({ index }) => index === 0)) return;
    for (const queue of queues.filter(({ index }) => index === 0)) {
      const { work, log, s, stamp } = queue;
      const { isDeletion, isErased, isDuplicate } = this.#entries.at(channel.at(0)!);
      const isMessage = !isDeletion && !isErased && !isDuplicate;
      if (queue.isOfDeadLetters) {
        if (isMessage && channel.slot.isServed) work.backlog.onDeadLetterDropped();
      } else if (isMessage && work.backlog.start.owes(channel, stamp)) work.onLost(log, lossOf(channel, s, reason));
      queue.advance(this.#entries, 1);
    }
    this.#afterChange(channel, /* isReleased */ false);
  }

  /** Notes a loss if retention has removed jobs of the channel before this node knew that the group needs them. */
  checkRemoved(channel: Channel, backlog: GroupBacklog): void {
    const from = Math.max(backlog.start.oldestIn(channel), channel.clearedStamp + 1);
    if (channel.removedStamp < from || !this.#holds.readersOf(channel.name).includes(backlog)) return;
    for (const { log, removedUpTo } of channel.parts) {
      if (removedUpTo === 0 || log.lastStamp < from || backlog.isDone(log, removedUpTo)) continue;
      const work = this.#workIn(channel.slot, backlog);
      work.mergeLoss(log, lossOf(channel, removedUpTo, channel.removalReason));
      this.#afterChangeIn(work);
    }
  }

  // progress

  /** Merges a record. One of an unknown group is dropped, because a hold always arrives before the group's progress. */
  onProgress(slot: SlotState, { group, choiceHash, logs }: SlotProgress): void {
    const backlog = this.#holds.backlogOf(group);
    if (backlog?.choiceHash !== choiceHash) return;
    const work = this.#workIn(slot, backlog);
    for (const { log: id, done, jobs, loss, reported } of logs) {
      const log = this.#ports.logOf(slot, id);
      if (log === undefined) continue;
      for (let i = 0; i < done.length; i += 2) backlog.addDone(log, done[i]!, done[i + 1]!);
      if (done.length > 0) work.dropRecords(log, reported);
      for (const job of jobs) work.mergeJob(log, job);
      // a node that has had the entry either still holds it, or has noted its loss itself
      if (loss !== null && loss.last > log.end) work.mergeLoss(log, loss);
    }
    for (const { channel } of work.queues.filter(({ log, s }) => backlog.isDone(log, s))) {
      for (const queue of this.of(channel)) queue.advance(this.#entries);
      this.#afterChange(channel);
    }
    this.#afterChangeIn(work);
  }

  /** All that groups have done in the slot, as records of a limited size. */
  *progressOf(slot: SlotState): Iterable<SlotProgress> {
    for (const backlog of this.#holds.backlogs) {
      const work = slotsOf(backlog).get(slot.number);
      for (const log of slot.logs) {
        const [allDone, allJobs] = [backlog.doneIn(log), [...(work?.jobs.get(log)?.values() ?? [])]];
        const loss = work?.losses.get(log) ?? null;
        for (let at = 0; at < Math.max(allDone.length, allJobs.length, loss ? 1 : 0); at += ITEMS_PER_RECORD) {
          const [done, jobs] = [allDone.slice(at, at + ITEMS_PER_RECORD), allJobs.slice(at, at + ITEMS_PER_RECORD)];
          yield {
            group: backlog.group,
            choiceHash: backlog.choiceHash,
            logs: [{ log: log.id, done, jobs, loss, reported: 0 }],
          };
        }
      }
    }
  }

  /** A node has forgotten the log up to `end`, and its progress with it. It does that only once no group needs any of it. */
  onForgotten(slot: SlotState, log: SlotLog, end: number): void {
    const logs = [{ log: log.id, done: [1, end], jobs: [], loss: null, reported: 0 }];
    for (const { group, choiceHash } of this.#holds.backlogs) this.onProgress(slot, { group, choiceHash, logs });
  }

  forgetLog(log: SlotLog): void {
    for (const backlog of this.#holds.backlogs) {
      backlog.forgetLog(log);
      const work = slotsOf(backlog).get(log.slot.number);
      if (work === undefined) continue;
      work.dropRecords(log, /* reported */ 0, /* isForgotten */ true);
      this.#afterChangeIn(work);
    }
  }

  /** Whether a group has lost jobs in the slot, and no worker has acknowledged the gap. */
  hasLossIn(slot: Slot): boolean {
    return [...this.#holds.backlogs].some((backlog) => slotsOf(backlog).get(slot)?.losses.size);
  }

  // bookkeeping

  #workIn(slot: ParentSlot, backlog: GroupBacklog): SlotWork {
    let work = slotsOf(backlog).get(slot.number);
    if (work === undefined) {
      work = new SlotWork(backlog, slot);
      slotsOf(backlog).set(slot.number, work);
    }
    return work;
  }

  #queueFor(channel: Channel, backlog: GroupBacklog): WorkQueue {
    let queue = queueOf(channel, backlog);
    if (queue === undefined) {
      queue = new WorkQueue(this.#workIn(channel.slot, backlog), channel);
      queue.work.addQueue(queue);
      channel.queues = appended(queuesOf(channel), queue);
    }
    return queue;
  }

  /** Restores the invariant that no queue is empty. */
  #afterChange(channel: Channel, isReleased = true): void {
    const queues = queuesOf(channel);
    this.#ports.work.charge(channel);
    if (queues.some(({ length }) => length === 0)) channel.queues = queues.filter(({ length }) => length > 0);
    for (const queue of queues) {
      if (queue.length === 0) queue.work.removeQueue(queue);
      this.#afterChangeIn(queue.work);
    }
    if (isReleased) this.#ports.onReleased(channel);
  }

  #afterChangeIn(work: SlotWork): void {
    const slots = slotsOf(work.backlog);
    if (work.isEmpty && slots.get(work.slot.number) === work) slots.delete(work.slot.number);
    if (work.slot.isServed) this.#onChanged(work);
  }
}

function queueOf(channel: Channel, backlog: GroupBacklog): WorkQueue | undefined {
  for (const queue of queuesOf(channel)) if (queue.work.backlog === backlog) return queue;
  return undefined;
}

/** Workers do not know the names of retry channels. */
function lossOf({ name }: Channel, s: number, reason: GapReason): Loss {
  return { first: s, last: s, reason, channel: isRetryChannel(name) ? '' : name };
}
