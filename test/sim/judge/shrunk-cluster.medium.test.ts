/** Once a cluster of three has shrunk to two, each node goes on alone. If one then dies, its readers have entries that the other lacks. */
import test from 'ava';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { Timeline } from '../model/timeline.js';
import { USERS } from '../model/workload.js';
import { runJudge } from './run.js';
import type { Step } from './steps.js';

const channel = 'room:1';
const KILL: Step = { at: 3_500, kind: 'kill', nodes: [2], forMs: 23_000 };
const CASES: [absence: string, steps: Step[], goesOn: boolean][] = [
  ['has just failed', [KILL], false],
  ['is forgotten', [KILL, { at: 8_000, kind: 'jump', ms: 17 * 60_000 }], true],
  ['has left', [{ at: 3_500, kind: 'drain', nodes: [2], forMs: 23_000 }], true],
];

for (const [absence, steps, goesOn] of CASES) {
  test(`the model knows whether a node goes on alone while the third one ${absence}`, (t) => {
    const { history, violations } = runJudge({
      seed: 1,
      profile: 'shrunk-cluster',
      nodes: 3,
      timing: 'local',
      options: {
        ...CHANNELS_DEFAULTS,
        slots: 16,
        rules: [{ pattern: channel, ...CHANNELS_DEFAULTS.history }],
      },
      channels: [channel, 'other'],
      relay: true,
      hasMany: false,
      hasOutbox: false,
      faults: [
        ...USERS.flatMap((user, number): Step[] => [
          { at: 1_500, kind: 'join', user, channel, after: 'now' },
          { at: 2_500, kind: 'set', number, user, channel, bytes: 12, key: user, isBound: true },
        ]),
        ...steps,
        { at: 18_000, kind: 'cut', nodes: [0], forMs: 8_000, how: 'silent' },
        // a node that goes on removes the bound keys of the other node's users
        { at: 21_000, kind: 'jump', ms: 180_000 },
        { at: 23_000, kind: 'publish', number: 9, id: '9', channel: 'other', user: '', node: 0, bytes: 12 },
        { at: 25_000, kind: 'kill', nodes: [0], forMs: 20_000 },
      ],
      endsAt: 50_000,
      rests: false,
    });
    const { outcome, calledAt, returnedAt } = history.writes.find((write) => write.channel === 'other')!;
    const settings = { acks: 2, copies: 3, nodes: 3, memoryBytes: 0, noticeMs: 0, meetMs: 0 };
    const timeline = new Timeline(history.outages, { ...settings, limitsOf: () => CHANNELS_DEFAULTS.history });
    const killedAt = history.outages.at(-1)!.from;
    t.is(outcome === 'stored' && returnedAt < killedAt, goesOn);
    t.is(timeline.wentOnDivided(calledAt, calledAt), goesOn);
    t.deepEqual(violations, []);
  });
}
