/**
 * A node is down while a message is edited, and while retention removes both the message and its edit. An edit leaves no tombstone, and
 * the small message still fits beside the large ones that stay. So only `removedStamp` keeps the node from serving the old text.
 */
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import type { JudgeScenario, Step } from './steps.js';

const CHANNEL = 'room:1';
const NODES = 3;
const SMALL_BYTES = 12;
const LARGE_BYTES = 1_500;
const HISTORY = { ...CHANNELS_DEFAULTS.history, bytes: 3 * LARGE_BYTES };

/** One scenario for each node, because users only see the history of the channel's owner. */
export const MISSED_EDIT: readonly JudgeScenario[] = Array.from({ length: NODES }, (_, absent) => {
  const call = (number: number) => ({ number, id: `${number}`, channel: CHANNEL, user: '', node: absent + 1 });
  return {
    seed: 1,
    profile: 'missed-edit',
    nodes: NODES,
    timing: 'local',
    options: { ...CHANNELS_DEFAULTS, slots: 16, rules: [{ pattern: CHANNEL, ...HISTORY }] },
    channels: [CHANNEL],
    relay: false,
    hasMany: false,
    hasOutbox: false,
    faults: [
      { at: 2_000, kind: 'publish', bytes: SMALL_BYTES, ...call(1) },
      { at: 3_000, kind: 'kill', nodes: [absent], forMs: 8_000 },
      { at: 6_000, kind: 'edit', of: 1, bytes: SMALL_BYTES, ...call(2) },
      ...[3, 4, 5, 6].map((number): Step => ({ at: 7_000, kind: 'publish', bytes: LARGE_BYTES, ...call(number) })),
    ],
    endsAt: 17_000,
    rests: false,
  };
});
