/**
 * The profile `progress`: one fault at a time, most of them longer than anybody may wait, while a publisher writes steadily. So every
 * reader has something to wait for, and few of the model's excuses apply.
 */
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { OperationMix, USERS } from '../model/workload.js';
import { SeededRandom } from '../world-random.js';
import { type JudgeFault, type JudgeScenario, NOTICE_MS, type Step, USERS_START_MS } from './steps.js';

const KINDS = [
  'cut',
  'link',
  'split',
  'stall',
  'kill',
  'kill-many',
  'restart-all',
  'drain',
  'grow',
  'clock',
  'rollback',
] as const;
const CLOCK_STEPS_MS = [-300_000, -300_000, -3_000, 3_000, 300_000];
const PULSE_MS = 500;
/** While nodes join or drain, so that a short history is soon gone. */
const QUICK_PULSE = { everyMs: 20, forMs: 800 } as const;
/** No other write has such a number. */
const PULSES_FROM = 6_000_000;
/** The work of an idle group fills this memory at about the time of the first fault. */
const FULL = { memoryBytes: 512 * 1024, messageBytes: 24_000 } as const;
const USUAL = CHANNELS_DEFAULTS.history;

export function makeProgressScenario(seed: number): JudgeScenario {
  const random = new SeededRandom(seed, 13);
  const nodes = random.pick([3, 3, 4, 5]);
  const timing = random.chance(0.5) ? 'local' : 'lan';
  const channels = [0, 1, 2].map((i) => `room${i}:${random.below(100)}`);
  const lengths = [USUAL.messages, USUAL.messages, random.pick([1, 3])];
  const rules = channels.map((pattern, i) => ({
    pattern,
    ...USUAL,
    messages: lengths[i]!,
  }));
  const whenFull = seed % 7 === 0 ? random.pick(['refuse', 'refuse', 'drop'] as const) : undefined;
  const bytes = whenFull === undefined ? 16 : FULL.messageBytes;
  const steps: Step[] = USERS.flatMap((user) =>
    channels.map((channel) => ({ at: USERS_START_MS, kind: 'join', user, channel, after: 'now' }) as const),
  );
  const pulse = (from: number, to: number, everyMs: number, among: readonly string[]): void => {
    for (let at = from; at < to; at += everyMs) {
      const number = PULSES_FROM + steps.length;
      // the library would repeat a refused message until there is room
      const caller =
        whenFull === undefined && random.chance(0.5)
          ? { user: random.pick(USERS) }
          : { user: '', node: random.below(60), id: `${number}` };
      steps.push({ at, kind: 'publish', number, channel: random.pick(among), bytes, ...caller });
    }
  };
  const mix = new OperationMix(new SeededRandom(seed, 6), channels.slice(0, 1), 100);
  let endsAt = USERS_START_MS + 200;
  for (const kind of random.shuffled(KINDS).slice(0, 1 + random.below(2))) {
    const at = endsAt + 3_000;
    pulse(endsAt, at - PULSE_MS, PULSE_MS / 2, channels);
    const faults = faultsOf(kind, at, nodes, random);
    steps.push(...faults);
    endsAt = Math.max(...faults.map((f) => f.at + ('forMs' in f ? f.forMs : 0))) + NOTICE_MS[timing];
    // without writes, nothing can be missed
    if (random.chance(kind === 'restart-all' ? 0.7 : 0.1)) continue;
    pulse(at - random.below(3), endsAt, PULSE_MS, channels);
    if (kind === 'drain' || kind === 'grow') pulse(at, at + QUICK_PULSE.forMs, QUICK_PULSE.everyMs, channels.slice(-1));
    for (let left = whenFull === undefined ? random.pick([0, 10]) : 0; left > 0; left--) {
      const mixedAt = Math.round(random.between(at, endsAt));
      steps.push(...mix.next().map((operation) => ({ at: mixedAt, ...operation })));
    }
  }
  return {
    seed,
    profile: 'progress',
    nodes,
    timing,
    options: { ...CHANNELS_DEFAULTS, slots: 16, rules, ...(whenFull && { historyBytesPerNode: FULL.memoryBytes }) },
    ...(whenFull && { whenFull }),
    channels,
    relay: random.chance(0.3),
    hasMany: true,
    hasOutbox: false,
    faults: steps.sort((a, b) => a.at - b.at),
    endsAt,
    rests: false,
  };
}

function faultsOf(
  kind: (typeof KINDS)[number],
  at: number,
  count: number,
  random: SeededRandom,
): (JudgeFault & Step)[] {
  const all = random.shuffled(Array.from({ length: count }, (_, i) => i));
  const one = all.slice(0, 1);
  const forMs = random.pick([13_000, 13_000, 22_000]);
  const how = random.pick(['reset', 'reset', 'silent', 'silent', 'in', 'out'] as const);
  switch (kind) {
    case 'cut':
      return [{ at, kind, nodes: one, forMs, how }];
    case 'link':
      return [{ at, kind, nodes: all.slice(0, 2), forMs, how }];
    case 'split':
      return [{ at, kind: 'cut', nodes: all.slice(0, count >> 1), forMs, how }];
    case 'stall':
    case 'kill':
      return [{ at, kind, nodes: one, forMs }];
    case 'kill-many':
      return [{ at, kind: 'kill', nodes: all.slice(0, 2), forMs }];
    case 'restart-all':
      return all.map((node, i) => ({
        at: at + i * 1_000,
        kind: 'kill',
        nodes: [node],
        forMs: (count - i) * 1_000,
        partOf: kind,
      }));
    case 'drain':
      return [{ at, kind, nodes: one, forMs: 1_200 }];
    case 'grow':
      return [{ at, kind, nodes: [count] }];
    case 'clock': {
      const nodes = random.pick([one, all]);
      const step = { at, kind, nodes, ms: random.pick(CLOCK_STEPS_MS) };
      // a node follows a step of its clock only when it starts
      return random.chance(0.8) ? [step, { at: at + 1_000, kind: 'kill', nodes, forMs: 200 }] : [step];
    }
    case 'rollback':
      return [{ at, kind, forMs: 2_000, to: random.pick(['backup', 'journals'] as const) }];
  }
}
