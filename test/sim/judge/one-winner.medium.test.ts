/** Five nodes are partitioned into two and three, and a caller on each side claims the same key. */
import test from 'ava';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { runJudge } from './run.js';
import type { Step } from './steps.js';

const channel = 'room:1';
const CLAIM = { at: 24_000, kind: 'set', channel, user: '', bytes: 12, key: 'seat', ifAbsent: true } as const;
const CASES: [partition: string, acks: number, steps: Step[], winners: number][] = [
  ['a partition', 2, [], 2],
  ['a partition', 3, [], 1],
  ['a partition of over 15 minutes', 3, [{ at: 14_000, kind: 'jump', ms: 17 * 60_000 }], 1],
];

for (const [partition, acks, steps, winners] of CASES) {
  test(`with acks ${acks} of five nodes, ${winners} of two claims win in ${partition}`, (t) => {
    const { history, violations } = runJudge({
      seed: 1,
      profile: 'one-winner',
      nodes: 5,
      timing: 'local',
      options: { ...CHANNELS_DEFAULTS, slots: 16, acks },
      channels: [channel],
      relay: true,
      hasMany: false,
      hasOutbox: false,
      faults: [
        { at: 3_500, kind: 'cut', nodes: [0, 1], forMs: 30_000, how: 'silent' },
        ...steps,
        ...[0, 4].map((node) => ({ ...CLAIM, node, number: node, id: `${node}` })),
      ],
      endsAt: 36_000,
      rests: false,
    });
    t.is(history.writes.filter(({ outcome }) => outcome === 'stored').length, winners);
    t.deepEqual(violations, []);
  });
}
