/**
 * The profile `partition`: the cluster is split for minutes, which outlasts every delay in which nodes wait for absent ones. Both
 * sides publish far more jobs to the same channels than those keep. The workers are on one side, or on both.
 */
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { USERS } from '../model/workload.js';
import { SeededRandom } from '../world-random.js';
import { type JudgeScenario, NOTICE_MS, type Step, USERS_START_MS } from './steps.js';

const SPLIT_AT = USERS_START_MS + 5_000;
/** No other write has such a number. */
const JOBS_FROM = 6_000_000;

export function makePartitionScenario(seed: number): JudgeScenario {
  const random = new SeededRandom(seed, 16);
  const nodes = random.pick([4, 5, 5, 5, 7, 8, 9]);
  const timing = random.pick(['local', 'lan'] as const);
  const channels = [0, 1, 2].map((i) => `room${i}:${random.below(100)}`);
  const rules = channels.map((pattern) => ({ pattern, ...CHANNELS_DEFAULTS.history, messages: random.pick([3, 8]) }));
  const all = random.shuffled(Array.from({ length: nodes }, (_, i) => i));
  // each side has enough nodes to commit
  const smaller = all.slice(0, random.pick([2, nodes >> 1]));
  const sides = random.shuffled([smaller, all.slice(smaller.length)]);
  const forMs = Math.round(random.between(110_000, 200_000));
  const endsAt = SPLIT_AT + forMs + NOTICE_MS[timing] + 2_000;
  const steps: Step[] = [
    { at: SPLIT_AT, kind: 'cut', nodes: smaller, forMs, how: random.pick(['reset', 'silent'] as const) },
    ...channels.map((channel): Step => ({ at: USERS_START_MS, kind: 'join', user: USERS[0], channel, after: 'now' })),
  ];
  for (const side of sides) {
    // the faster side trims the channels beyond what the slower one still keeps
    const pauseMaxMs = random.pick([800, 3_000]);
    for (let at = USERS_START_MS + 500; at < endsAt; at += 1 + random.below(pauseMaxMs)) {
      const number = JOBS_FROM + steps.length;
      const caller = { user: '', node: random.pick(side), id: `${number}` };
      steps.push({ at, kind: 'publish', number, channel: random.pick(channels), bytes: 16, ...caller });
    }
  }
  return {
    seed,
    profile: 'partition',
    nodes,
    timing,
    options: { ...CHANNELS_DEFAULTS, slots: 16, copies: random.pick([2, 3, 3, 3]), rules },
    channels,
    relay: random.chance(0.3),
    hasMany: true,
    nodesOfWorkers: random.chance(0.6) ? [sides[0]!, sides[0]!] : sides,
    hasOutbox: false,
    faults: steps.sort((a, b) => a.at - b.at),
    endsAt,
    rests: false,
  };
}
