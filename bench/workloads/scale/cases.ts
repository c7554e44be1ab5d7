/** All cases of the workload `scale`, in the order in which they run. */
import type { ScaleCase } from './case.js';
import { crowd, followedUsers, users } from './cases/crowd.js';
import { events } from './cases/events.js';
import { burst, fanout } from './cases/fanout.js';
import { compaction, eviction, smallChannels } from './cases/full-node.js';
import { inspection } from './cases/inspection.js';
import { clearedKeys, fewKeys, manyKeys } from './cases/keys.js';
import { leaving } from './cases/leaving.js';
import { catchUp, clearing, deletion, expiry, page } from './cases/long-channel.js';
import { backup, handover, joining, newChannels, slowJoining } from './cases/moving-history.js';
import { patternDeliveries, resumedPattern } from './cases/patterns.js';
import { presence } from './cases/presence.js';

/** The case on fewer nodes, so that each can have a core of its own. Each node has as many readers as before. */
export function onAtMost(nodesMax: number, scaleCase: ScaleCase): ScaleCase {
  const { usualSize, nodes, isSpread } = scaleCase;
  if (nodes <= nodesMax) return scaleCase;
  return { ...scaleCase, nodes: nodesMax, usualSize: isSpread ? (usualSize * nodesMax) / nodes : usualSize };
}

export const SCALE_CASES: readonly ScaleCase[] = [
  crowd,
  users,
  followedUsers,
  fanout,
  burst,
  leaving,
  presence,
  events,
  eviction,
  smallChannels,
  compaction,
  expiry,
  page,
  catchUp,
  deletion,
  clearing,
  fewKeys,
  manyKeys,
  clearedKeys,
  backup,
  newChannels,
  handover,
  joining,
  slowJoining,
  inspection,
  patternDeliveries,
  resumedPattern,
];
