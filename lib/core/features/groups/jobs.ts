/** On an owner: tells which entries of a group's queue are jobs, and when each may be handed out. */

import { DEAD_LETTER_PREFIX } from '../../../wire/client/groups.js';
import type { EntryReader } from '../../../wire/entry/entry-reader.js';
import { entryItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { JobRecord } from '../../../wire/peer/progress.js';
import type { SlotLog } from '../../log/storage/log.js';
import type { ChannelStore } from '../../log/storage/store.js';
import { isRetryChannel } from '../../log/storage/work/group-channels.js';
import type { WorkQueue } from '../../log/storage/work/slot-work.js';
import { hasPassedThrough } from './dead-letters.js';
import { type GroupSettings, waitMsAfter } from './settings.js';

/**
 * After this many tries, a job is handed out without the later ones of its channel. If its last lease has expired, it gets
 * a batch of its own, so that it takes no others with it if it crashes its worker.
 */
const ALONE_FROM_TRIES = 2;
/**
 * A worker that runs many batches at once loses them all in a crash, so being alone in a batch is not enough. A job
 * whose lease expires in this try or a later one is a *suspect*, and the group leases only one suspect at a time.
 */
const SUSPECT_FROM_TRIES = 3;

/** An entry of a queue. `address` is only valid until the store changes. */
export interface QueuedEntry {
  readonly address: number;
  readonly log: SlotLog;
  readonly s: number;
  readonly stamp: number;
}

export function queuedAt({ entries }: ChannelStore, { channel }: WorkQueue, index: number): QueuedEntry {
  const address = channel.at(index)!;
  return {
    address,
    log: entries.partAt(channel, address).log,
    s: entries.sOf(address),
    stamp: entries.stampOf(address),
  };
}

/** The rank of the item is its slot. */
export function itemOf(store: ChannelStore, { channel }: WorkQueue, { address, stamp }: QueuedEntry): PatternItem {
  return entryItem(stamp, channel.slot.number, channel.name, store.entryAt(channel, address));
}

/**
 * Workers get each stored message of users and apps once. The group's own dead letters are left out, even inside those of
 * other groups, because they could circulate forever.
 */
export function isJob(store: ChannelStore, queue: WorkQueue, queued: QueuedEntry): boolean {
  const { channel, work } = queue;
  const entry = store.entryAt(channel, queued.address);
  if (!isMessageForWorkers(entry) || entry.isDuplicate || !work.backlog.start.owes(channel, queued.stamp)) return false;
  if (store.deduplicator.wasRetryRemoved(channel, entry)) return false;
  // an entry may arrive after its message was stored again and done
  const isDone = (other: number): boolean =>
    work.backlog.isDone(store.entries.partAt(channel, other).log, store.entries.sOf(other));
  if (channel.hasDuplicates && channel.otherEntriesOf(queued.address).some(isDone)) return false;
  const isDeadLetter = channel.name.startsWith(DEAD_LETTER_PREFIX);
  return !isDeadLetter || !hasPassedThrough(itemOf(store, queue, queued), work.backlog.deadLetterChannel);
}

function isMessageForWorkers({ kind, isNull, isRepeat }: EntryReader): boolean {
  return !isRepeat && (kind === undefined || (kind === 'end' && !isNull));
}

/** The job's record; a new one if it was never handed out. */
export function recordOf({ work, channel }: WorkQueue, { log, s, stamp }: Omit<QueuedEntry, 'address'>): JobRecord {
  const record = work.jobs.get(log)?.get(s);
  if (record !== undefined) return record;
  const tries = work.backlog.start.inheritedJob(channel, stamp)?.tries ?? 0;
  return { s, version: 0, tries, failedAt: 0, hasExpired: false, lease: null, number: 0 };
}

/**
 * The next version of a record. `time` is the cluster's, so that the later lease wins after a partition. The end of a lease
 * replaces only that lease, and not a newer one from the other side.
 */
export function changedRecord(record: JobRecord, time: number, change: Partial<JobRecord>): JobRecord {
  return { ...record, ...change, version: Math.max(record.version + 1, change.lease ? time : 0) };
}

/** The cluster's time from which the job may be handed out; 0 if it has no reason to wait. */
export function dueTimeOf(queue: WorkQueue, stamp: number, record: JobRecord, settings: GroupSettings): number {
  const { version, failedAt, tries } = record;
  if (version > 0) return failedAt === 0 ? 0 : failedAt + waitMsAfter(tries, settings);
  const { delayMs = 0 } = settings;
  const delayedUntil =
    delayMs === 0 || isRetryChannel(queue.channel.name) ? 0 : queue.work.delayStartOf(stamp) + delayMs;
  return queue.work.backlog.start.inheritedJob(queue.channel, stamp)?.dueAt ?? delayedUntil;
}

export function isOftenTried({ tries }: JobRecord): boolean {
  return tries >= ALONE_FROM_TRIES;
}

export function mustBeAlone(record: JobRecord): boolean {
  return record.hasExpired && isOftenTried(record);
}

export function isSuspect({ hasExpired, tries }: JobRecord): boolean {
  return hasExpired && tries >= SUSPECT_FROM_TRIES;
}
