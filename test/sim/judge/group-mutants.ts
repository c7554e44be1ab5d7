/** Deliberate bugs in how groups hand out jobs, and in how their progress is kept. */
import type { Edit } from '../edited.js';
import { inLog, type JudgeMutant } from './mutant.js';

const inGroups = (file: string, find: string, replace: string): Edit => ({
  file: `core/features/groups/${file}`,
  find,
  replace,
});

export const GROUP_MUTANTS: readonly JudgeMutant[] = [
  {
    name: 'copies do not keep the leases of a group',
    edit: inLog('storage/work/work-queues', 'work.mergeJob(log, job);', 'slot.isServed && work.mergeJob(log, job);'),
    profile: 'progress',
    seeds: [8],
  },
  {
    name: 'a renewal does not extend the lease',
    edit: inGroups('leases', 'batch.isRenewable = true; batch.expiresAt = this.#now + batch.durationMs;', ''),
    profile: 'progress',
    rule: 'lease-is-kept',
    seeds: [3],
  },
  {
    name: 'a dead worker keeps its job for the lease of the group',
    edit: inGroups('fetcher', 'leaseMs || settingsOf(this.#hold).leaseMs', 'settingsOf(this.#hold).leaseMs'),
    profile: 'progress',
    seeds: [2],
  },
  {
    name: 'a worker is answered before its progress is committed',
    edit: inGroups('progress-writer', 'if (this.#pending === 0) done(', 'if (true) done('),
    profile: 'progress',
    seeds: [225],
    isRare: true,
  },
  {
    name: 'a finished job takes the open ones before it along',
    edit: inGroups('progress-writer', 'lastOpenBetween(work, log, previous, s, entries))', '0)'),
    profile: 'progress',
    seeds: [6],
  },
  {
    name: 'a new copy gets no progress',
    edit: inLog('replication/slot-copy', 'store.readsProgress(peer.id)', 'false'),
    profile: 'deploy',
    seeds: [1],
  },
  {
    name: 'the limits of a channel apply to waiting work',
    edit: inLog('storage/work/work-queues', "index === 0 && !(isOfDeadLetters && limit === 'age')", 'false'),
    profile: 'progress',
    rule: 'work-is-kept',
    seeds: [1],
  },
  {
    name: 'a job from the other side is dropped if its channel was trimmed past it',
    edit: inLog('storage/store', '!isTrimmed || this.queues.needs(channel, log, entry)', '!isTrimmed'),
    profile: 'partition',
    seeds: [3],
  },
  {
    name: 'a full group refuses no publisher',
    edit: inLog('owner/owner', 'if (group === undefined)', 'if (true)'),
    profile: 'progress',
    rule: 'work-is-kept',
    seeds: [21],
  },
  {
    name: 'a job that waits for a retry holds up its slot',
    edit: inGroups('schedule', 'if (at < nextAt)', 'if (at < NEVER && (next === null || at > nextAt))'),
    profile: 'failing',
    seeds: [1],
  },
  {
    name: 'a failed job comes again without its backoff',
    edit: inGroups('jobs', 'failedAt + waitMsAfter(tries, settings)', 'failedAt'),
    profile: 'failing',
    rule: 'job-waits',
    seeds: [1],
  },
  {
    name: 'a job comes before its delay is over, behind one that is due',
    edit: inGroups('dispatcher', 'dueTimeOf(queue, queued.stamp, record, settings) > time', 'false'),
    profile: 'delayed',
    rule: 'job-waits',
    seeds: [1],
  },
];
