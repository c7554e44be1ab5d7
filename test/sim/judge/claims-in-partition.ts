import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import type { JudgeScenario, Step } from './steps.js';

const channel = 'room:1';
const CLAIM = { at: 24_000, kind: 'set', channel, user: '', bytes: 12, key: 'seat', ifAbsent: true } as const;

/** Two nodes are cut off from the others, the clocks jump ahead by `jumpMs`, and a caller on each side claims the same key. */
export function claimsInPartition(nodes: number, acks: number, jumpMs: number): JudgeScenario {
  const jumps: Step[] = jumpMs === 0 ? [] : [{ at: 14_000, kind: 'jump', ms: jumpMs }];
  return {
    seed: 1,
    profile: 'one-winner',
    nodes,
    timing: 'local',
    options: { ...CHANNELS_DEFAULTS, slots: 16, acks },
    channels: [channel],
    relay: true,
    hasMany: false,
    hasOutbox: false,
    faults: [
      { at: 3_500, kind: 'cut', nodes: [0, 1], forMs: 50_000, how: 'silent' },
      ...jumps,
      ...[0, nodes - 1].map((node) => ({ ...CLAIM, node, number: node, id: `${node}` })),
    ],
    endsAt: 56_000,
    rests: false,
  };
}
