/**
 * The profile `deploy`: all nodes are replaced, one to three times in a row, at new addresses and while users keep writing. Failed
 * deploys, slow canaries and partitions between two deployments come in between. The profile `unlabelled` is the same without labels.
 */
import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { OperationMix, USERS } from '../model/workload.js';
import { SeededRandom } from '../world-random.js';
import { type FailedDeploy, type JudgeScenario, NOTICE_MS, STALLS, type Step, USERS_START_MS } from './steps.js';

const PULSE_MS = 250;
/** No other write has such a number. */
const PULSES_FROM = 6_000_000;

export function makeDeployScenario(seed: number): JudgeScenario {
  const random = new SeededRandom(seed, 14);
  const nodes = random.pick([1, 2, 3, 3, 4]);
  const timing = random.pick(['local', 'lan'] as const);
  const channels = [0, 1, 2, 3, 4].map((i) => `room${i}:${random.below(100)}`);
  const rules = channels.map((pattern) => ({ pattern, ...CHANNELS_DEFAULTS.history }));
  const steps: Step[] = USERS.flatMap((user) =>
    channels.map((channel) => ({ at: USERS_START_MS, kind: 'join', user, channel, after: 'now' }) as const),
  );
  const noticeMs = random.pick([0, 0, 20, 10_000, 10_000]);
  let endsAt = USERS_START_MS + 3_000;
  // a node that stalls for this long is suspected, but not declared failed
  const stallMs = TIMINGS[timing].suspicionMinMs / 3;
  for (let left = 1 + random.below(3); left > 0; left--) {
    for (let failures = random.pick([0, 0, 0, 1, 2, 3]); failures > 0; failures--) {
      steps.push({ at: endsAt, ...makeFailedDeploy(random) });
      endsAt += random.pick([0, 1, 3]) * NOTICE_MS[timing];
    }
    if (random.chance(0.2)) {
      steps.push({ at: endsAt, kind: 'deploy', how: 'canary', hasOwnLabel: random.chance(0.5), stallMs });
      endsAt += STALLS * stallMs + NOTICE_MS[timing];
    }
    if (random.chance(0.15)) {
      steps.push({
        at: endsAt,
        kind: 'deploy',
        how: 'split',
        count: 2 + random.below(2),
        forMs: 3 * NOTICE_MS[timing],
      });
      endsAt += 6 * NOTICE_MS[timing];
    }
    const how = random.pick(['blue-green', 'blue-green', 'rolling', 'aborted'] as const);
    const isSlow = how === 'blue-green' && random.chance(0.4);
    // slow nodes may miss that a link was closed, so only the refusals tell them that the old nodes have ended
    const isSilent = random.chance(0.7) && !isSlow;
    steps.push({ at: endsAt, kind: 'deploy', how, noticeMs, isSilent, ...(isSlow && { stallMs }) });
    endsAt += (how === 'rolling' ? nodes : 1) * NOTICE_MS[timing] + (isSlow ? STALLS * stallMs : 0);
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

function makeFailedDeploy(random: SeededRandom): FailedDeploy {
  return {
    kind: 'deploy',
    how: 'failed',
    count: 1 + random.below(3),
    ending: random.pick(['kill', 'silence', 'silence'] as const),
    ...(random.chance(0.4) && { lastsMs: random.below(random.pick([50, 500])) }),
  };
}
