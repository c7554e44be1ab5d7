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

/** Two of four nodes are cut off one after the other. As they return, the other two are parted, and each gets one of them. */
export function claimsAfterReturns(earlierMs: number): JudgeScenario {
  const channels = Array.from({ length: 16 }, (_, i) => `room:${i}`);
  const claims = channels.flatMap((name) => [2, 3].map((node) => ({ ...CLAIM, channel: name, node })));
  return {
    ...claimsInPartition(4, 2, 0),
    channels,
    faults: [
      { at: 3_500, kind: 'cut', nodes: [0], forMs: 14_500, how: 'silent' },
      { at: 10_000, kind: 'cut', nodes: [1], forMs: 8_000, how: 'silent' },
      { at: 18_000 - earlierMs, kind: 'cut', nodes: [0, 3], forMs: 12_000, how: 'silent' },
      ...claims.map((claim, number) => ({ ...claim, number, id: `${number}` })),
    ],
    endsAt: 33_000,
  };
}
