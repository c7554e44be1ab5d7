/** The metrics of groups. One node reports the figures that all have to count for a group. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { Core } from '../../../core/core.js';
import type { GroupStatus } from '../../../core/features/groups/calls.js';
import { waitAtMost } from '../../../reader/consumer.js';
import { GROUP_PREFIX } from '../../../wire/client/groups.js';
import type { GroupService } from './group-service.js';

/** The lag is counted by all nodes. While one is silent, a scrape gets the last figures, so that it does not time out. */
const WAIT_MS = 2_000;

/** Only the node that the group's `node` names reports these. */
const OF_OWNER = [
  ['halod_group_lag', 'Messages that are due, and that the group has not acknowledged', 'lag'],
  ['halod_group_leased', "Messages that the group's workers are processing", 'leased'],
  ['halod_group_ready_channels', 'Channels whose next job waits only for a worker', 'ready'],
  ['halod_group_set_aside_total', "Messages moved to the group's dead-letter channel", 'setAside'],
] as const;
/** Every node reports these, for all groups. */
const LOST = ['halod_group_lost_total', 'Messages that this node removed before the group acknowledged them'] as const;
const DROPPED = [
  'halod_group_dead_letters_dropped_total',
  'Dead letters that this node removed because of their age or for lack of room',
] as const;
const MEMORY = [
  'halod_group_memory_ratio',
  "Fraction of the group's memory on this node that its jobs and dead letters use",
] as const;

export const GROUP_METRICS = [...OF_OWNER, LOST, DROPPED, MEMORY] as const;

export interface GroupMetricsContext {
  readonly core: Core;
  readonly groups: GroupService;
}

/** Returns a function that updates the metrics. */
export function addGroupMetrics(context: GroupMetricsContext, registry: Registry) {
  const create = (name: string, help: string): Counter | Gauge => {
    const options = { name, help, registers: [registry], labelNames: ['group'] };
    return name.endsWith('_total') ? new Counter(options) : new Gauge(options);
  };
  const metrics = OF_OWNER.map(([name, help, field]) => ({ metric: create(name, help), field }));
  const [lost, dropped, memory] = [create(...LOST), create(...DROPPED), create(...MEMORY)];
  const latest = new Map<string, GroupStatus>();
  return async (): Promise<void> => {
    const { channels, placement } = context.core;
    const groups = [...channels.store.holds.backlogs].map(({ group }) => group);
    const names = new Set(groups.filter((group) => channels.serves(placement.slotOf(GROUP_PREFIX + group))));
    const asked = [...names].map(async (name) => latest.set(name, await context.groups.status(name)));
    await waitAtMost(WAIT_MS, Promise.allSettled(asked));
    for (const name of latest.keys()) if (!names.has(name)) latest.delete(name);
    for (const { metric, field } of metrics) {
      metric.reset();
      for (const [group, info] of latest) metric.inc({ group }, info[field]);
    }
    lost.reset();
    dropped.reset();
    memory.reset();
    for (const backlog of channels.store.holds.backlogs) {
      lost.inc({ group: backlog.group }, backlog.lost);
      dropped.inc({ group: backlog.group }, backlog.droppedDeadLetters);
      memory.inc({ group: backlog.group }, channels.store.work.usedShareOf(backlog));
    }
  };
}
