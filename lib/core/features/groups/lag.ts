/** On an owner: counts a group's unacknowledged jobs in this node's slots. */

import type { GroupBacklog } from '../../log/storage/work/backlog.js';
import { slotsOf, type WorkQueue } from '../../log/storage/work/slot-work.js';
import { COST } from '../../runtime/slices.js';
import { dueTimeOf, isJob, queuedAt, recordOf } from './jobs.js';
import type { Leases } from './leases.js';
import type { GroupParts } from './parts.js';
import { settingsOf } from './settings.js';

const ENTRIES_PER_STEP = 256;

export interface Lag {
  lag: number;
  leased: number;
  /** Jobs whose delay is not over. */
  delayed: number;
  /** Channels whose next job waits only for a worker. */
  ready: number;
}

/** A job does not count before its delay is over, but does while it waits for a retry. */
export function* countLag(parts: GroupParts, backlog: GroupBacklog, leases: Leases): Generator<number, Lag> {
  const total = { lag: 0, leased: 0, delayed: 0, ready: 0 };
  for (const work of [...slotsOf(backlog).values()]) {
    for (const queue of work.slot.isServed ? [...work.queues] : [])
      if (!queue.isOfDeadLetters) yield* countQueue(parts, queue, leases, total);
    yield COST.glance;
  }
  return total;
}

function* countQueue(parts: GroupParts, queue: WorkQueue, leases: Leases, total: Lag): Generator<number, void> {
  const { store } = parts.channels;
  const { channel, work } = queue;
  const settings = settingsOf(work.backlog.hold);
  let isFirst = true;
  for (let from = 0, hasMore = true; hasMore;) {
    // look the index up again in each step, because the channel may have changed meanwhile
    const first = Math.max(queue.index, store.entries.indexOfStamp(channel, from));
    const end = Math.min(channel.length, first + ENTRIES_PER_STEP);
    const time = parts.clock.at(parts.slices.now);
    for (let i = first; i < end; i++) {
      const queued = queuedAt(store, queue, i);
      from = queued.stamp + 1;
      if (work.backlog.isDone(queued.log, queued.s) || !isJob(store, queue, queued)) continue;
      const record = recordOf(queue, queued);
      const isDue = dueTimeOf(queue, queued.stamp, record, settings) <= time;
      if (isDue || !settings.delayMs || record.tries > 0) total.lag++;
      else total.delayed++;
      if (record.lease !== null && leases.isRunning(record.lease)) total.leased++;
      else if (isDue && isFirst) total.ready++;
      isFirst = false;
    }
    hasMore = end < channel.length;
    yield COST.check + (end - first) * COST.glance;
  }
}
