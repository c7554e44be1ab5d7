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

const PAIR_SPLITS_AT = 18_000;

/** Callers at both of these nodes claim a key in each of 16 channels, long after the `faults` have parted them. */
function claimsAtBoth(pair: readonly number[], nodes: number, faults: readonly Step[]): JudgeScenario {
  const channels = Array.from({ length: 16 }, (_, i) => `room:${i}`);
  const claims = channels.flatMap((name) => pair.map((node) => ({ ...CLAIM, at: 36_000, channel: name, node })));
  return {
    ...claimsInPartition(nodes, 2, 0),
    channels,
    faults: [...faults, ...claims.map((claim, number) => ({ ...claim, number, id: `${number}` }))],
    endsAt: 46_000,
  };
}

/**
 * Two of four nodes are cut off one after the other. As they return, the other two are parted, and each gets one of them. The
 * `stalled` nodes notice that late.
 */
export function claimsAfterReturns(earlierMs: number, stalled: readonly number[]): JudgeScenario {
  return claimsAtBoth([2, 3], 4, [
    { at: 3_500, kind: 'cut', nodes: [0], forMs: PAIR_SPLITS_AT - 3_500, how: 'silent' },
    { at: 10_000, kind: 'cut', nodes: [1], forMs: PAIR_SPLITS_AT - 10_000, how: 'silent' },
    { at: PAIR_SPLITS_AT - earlierMs, kind: 'cut', nodes: [0, 3], forMs: 24_000, how: 'silent' },
    ...stalled.map((node): Step => ({ at: PAIR_SPLITS_AT + 100, kind: 'stall', nodes: [node], forMs: 4_000 })),
  ]);
}

/** Two nodes begin to join a pair `earlierMs` before it splits, and each half gets one of them. */
export function claimsAfterJoins(earlierMs: number): JudgeScenario {
  return claimsAtBoth([0, 1], 2, [
    { at: PAIR_SPLITS_AT - earlierMs, kind: 'grow', nodes: [2, 3] },
    { at: PAIR_SPLITS_AT, kind: 'cut', nodes: [0, 2], forMs: 24_000, how: 'silent' },
  ]);
}
