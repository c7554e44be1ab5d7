/** The profile `deploy`: all nodes are replaced, one to three times in a row, at new addresses and while users keep writing. */
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { OperationMix, USERS } from '../model/workload.js';
import { SeededRandom } from '../world-random.js';
import { type JudgeScenario, NOTICE_MS, type Step, USERS_START_MS } from './steps.js';

const PULSE_MS = 250;
/** No other write has such a number. */
const PULSES_FROM = 6_000_000;

export function makeDeployScenario(seed: number): JudgeScenario {
  const random = new SeededRandom(seed, 14);
  const nodes = random.pick([1, 2, 3, 3, 4]);
  const timing = random.pick(['local', 'lan'] as const);
  const channels = [0, 1, 2, 3, 4].map((i) => `room${i}:${random.below(100)}`);
  const rules = channels.map((pattern) => ({ pattern, history: CHANNELS_DEFAULTS.history, hasPresence: true }));
  const steps: Step[] = USERS.flatMap((user) =>
    channels.map((channel) => ({ at: USERS_START_MS, kind: 'join', user, channel, after: 'now' }) as const),
  );
  const noticeMs = random.pick([0, 0, 20, 10_000, 10_000]);
  let endsAt = USERS_START_MS + 3_000;
  for (let left = 1 + random.below(3); left > 0; left--) {
    const how = random.pick(['blue-green', 'blue-green', 'rolling', 'aborted'] as const);
    steps.push({ at: endsAt, kind: 'deploy', how, noticeMs, isSilent: random.chance(0.7) });
    endsAt += (how === 'rolling' ? nodes : 1) * NOTICE_MS[timing];
  }
  const mix = new OperationMix(new SeededRandom(seed, 6), channels.slice(0, 2), 100);
  for (let at = USERS_START_MS + 200; at < endsAt; at += 1 + random.below(PULSE_MS)) {
    const number = PULSES_FROM + steps.length;
    const caller = random.chance(0.5)
      ? { user: random.pick(USERS) }
      : { user: '', node: random.below(60), id: `${number}` };
    steps.push({ at, kind: 'publish', number, channel: random.pick(channels), bytes: 16, ...caller });
    if (random.chance(0.2)) steps.push(...mix.next().map((operation) => ({ at, ...operation })));
  }
  return {
    seed,
    profile: 'deploy',
    nodes,
    timing,
    // with two copies, more slots have all their holders among the old nodes
    options: { ...CHANNELS_DEFAULTS, slots: 16, copies: random.pick([2, 3]), rules },
    channels,
    relay: random.chance(0.7),
    hasMany: true,
    hasOutbox: false,
    faults: steps.sort((a, b) => a.at - b.at),
    endsAt,
    rests: false,
  };
}
