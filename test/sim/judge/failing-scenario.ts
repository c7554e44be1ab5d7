/**
 * The profile `failing`: a customer's endpoint is down, so thousands of jobs fail, each in its own channel. They wait for their retry
 * until the run ends, while healthy jobs keep coming. In some seeds a node then fails or leaves, and others take over what waits.
 */
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { SeededRandom } from '../world-random.js';
import { type JudgeScenario, NOTICE_MS, type Step, USERS_START_MS } from './steps.js';

const FAILING_AT = USERS_START_MS + 2_000;
const FAULT_AT = FAILING_AT + 15_000;
const FAULT_MS = 6_000;
const PULSE_MS = 400;
/** No other write has such a number. */
const PULSES_FROM = 6_000_000;

export function makeFailingScenario(seed: number): JudgeScenario {
  const random = new SeededRandom(seed, 17);
  const nodes = random.pick([3, 3, 4, 5]);
  const timing = random.pick(['local', 'lan'] as const);
  const channels = [0, 1, 2].map((i) => `room${i}:${random.below(100)}`);
  const endsAt = FAULT_AT + FAULT_MS + NOTICE_MS[timing] + 2_000;
  const steps: Step[] = [{ at: FAILING_AT, kind: 'failing-jobs', count: 4_200 + random.below(800) }];
  const kind = random.pick([undefined, 'kill', 'drain'] as const);
  if (kind !== undefined) steps.push({ at: FAULT_AT, kind, nodes: [random.below(nodes)], forMs: FAULT_MS });
  for (let at = USERS_START_MS + 500; at < endsAt; at += PULSE_MS) {
    const number = PULSES_FROM + steps.length;
    const caller = { user: '', node: random.below(60), id: `${number}` };
    steps.push({ at, kind: 'publish', number, channel: random.pick(channels), bytes: 16, ...caller });
  }
  return {
    seed,
    profile: 'failing',
    nodes,
    timing,
    options: { ...CHANNELS_DEFAULTS, slots: 16 },
    channels,
    relay: false,
    hasMany: true,
    backoffMs: 600_000,
    hasOutbox: false,
    faults: steps.sort((a, b) => a.at - b.at),
    endsAt,
    rests: false,
  };
}
