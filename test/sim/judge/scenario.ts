/**
 * Each seed picks its own cluster, limits, kinds of faults and kinds of operations (swarm testing).
 * Operations crowd around the moments at which faults begin and end. In the profile `chain`, each fault begins as the last one ends,
 * while users hold bound keys in one more channel. The profile `large` is either of the two with seven to nine nodes and a group.
 */
import { CHANNELS_DEFAULTS, type ChannelsOptions, type HistoryLimits } from '../../../lib/core/log/options.js';
import { OperationMix, USERS } from '../model/workload.js';
import { SeededRandom } from '../world-random.js';
import { makeDeployScenario } from './deploy-scenario.js';
import { makeFailingScenario } from './failing-scenario.js';
import { makePartitionScenario } from './partition-scenario.js';
import { makeProgressScenario } from './progress-scenario.js';
import { type JudgeFault, type JudgeScenario, NOTICE_MS, nodesMaxOf, type Step, USERS_START_MS } from './steps.js';

const FAULT_KINDS = ['kill', 'kill', 'wipe', 'drain', 'stall', 'cut', 'split', 'outage', 'grow', 'restore'] as const;
const DURATIONS_MS = [200, 1_200, 3_000, 6_000, 6_000, 10_000, 10_000, 16_000, 22_000, 35_000];
const JUMPS_MS = [3 * 60_000, 17 * 60_000, 2 * 3_600_000, 8 * 86_400_000];
/** No other write has such a number. */
const HOLDERS_FROM = 7_000_000;
const LARGE_BYTES = 1_500;
const SMALL_MEMORY_BYTES = 512 * 1024;
const USUAL = CHANNELS_DEFAULTS.history;
const HISTORIES: readonly HistoryLimits[] = [
  USUAL,
  USUAL,
  ...[0, 1, 3, 8].map((messages) => ({ ...USUAL, messages })),
  ...[2, 3].map((times) => ({ ...USUAL, bytes: times * LARGE_BYTES })),
];

export function profileOf(seed: number): string {
  if (seed % 16 === 7) return 'deploy';
  if (seed % 16 === 15) return 'unlabelled';
  if (seed % 16 === 11) return 'large';
  if (seed % 32 === 18) return 'partition';
  if (seed % 128 === 66) return 'failing';
  if (seed % 16 === 13) return 'delayed';
  return ['chain', 'swarm', 'progress', 'swarm'][seed % 4]!;
}

export function makeJudgeScenario(seed: number, profile = profileOf(seed)): JudgeScenario {
  if (profile === 'progress') return makeProgressScenario(seed);
  if (profile === 'partition') return makePartitionScenario(seed);
  if (profile === 'failing') return makeFailingScenario(seed);
  if (profile === 'delayed') return makeDelayedScenario(seed);
  if (profile === 'deploy') return makeDeployScenario(seed);
  if (profile === 'unlabelled') return { ...makeDeployScenario(seed), profile, basedOn: 'deploy', isUnlabelled: true };
  return makeSwarmScenario(seed, profile);
}

/** A scenario of another profile, with a group whose delay ends within a fault, or outlasts it. */
function makeDelayedScenario(seed: number): JudgeScenario {
  const random = new SeededRandom(seed, 18);
  const basedOn = random.pick(['progress', 'progress', 'progress', 'swarm', 'chain', 'deploy']);
  const delayMs = random.pick([1_000, 5_000, 15_000, 40_000]);
  return { ...makeJudgeScenario(seed, basedOn), profile: 'delayed', basedOn, hasMany: true, delayMs };
}

function makeSwarmScenario(seed: number, profile: string): JudgeScenario {
  const random = new SeededRandom(seed, 5);
  const isLarge = profile === 'large';
  const isChain = profile === 'chain' || (isLarge && random.chance(0.3));
  const nodes = random.pick(isLarge ? [7, 8, 9, 9] : [3, 3, 3, 4, 4, 5]);
  const timing = random.chance(0.8) ? 'local' : 'lan';
  const busy = Array.from({ length: random.pick([1, 2, 3]) }, (_, i) => `room${i}:${random.below(100)}`);
  const channels = isChain ? [...busy, `room3:${random.below(100)}`] : busy;
  const isFull = random.chance(0.08);
  const rules = channels.map((pattern) => ({ pattern, ...random.pick(HISTORIES) }));
  const keyAge = random.pick([2_000, 20_000, 3_600_000]);
  const expiring = channels.filter(() => random.chance(0.1)).map((pattern) => ({ pattern, keys: 10_000, keyAge }));
  const options: ChannelsOptions = {
    ...CHANNELS_DEFAULTS,
    slots: 16,
    ...random.pick([{}, {}, {}, { copies: 2 }, nodes >= 5 ? { acks: 3 } : {}]),
    rules: [...rules, { pattern: 'board:*', ...USUAL, messages: 0, ageMs: 60_000 }],
    keyLimits: [...expiring, ...CHANNELS_DEFAULTS.keyLimits],
    ...(isFull && { historyBytesPerNode: SMALL_MEMORY_BYTES }),
    ...(random.chance(0.5) && { journalGrowth: 1.2, journalBytesMin: 4_000 }),
  };
  const { faults, endsAt } = makeFaults(random, nodes, NOTICE_MS[timing], isChain);
  const workload = new OperationMix(new SeededRandom(seed, 6), busy, LARGE_BYTES);
  const steps: Step[] = [...faults, ...workload.opening().map((operation) => ({ at: USERS_START_MS, ...operation }))];
  for (const at of timesOfOperations(random, faults, endsAt)) {
    steps.push(...workload.next().map((operation) => ({ at, ...operation })));
    if (random.chance(0.03)) steps.push({ at, kind: 'backup' });
  }
  if (isFull) steps.push(...boards(random, workload, endsAt));
  if (isChain) steps.push(...holders(channels.at(-1)!));
  steps.sort((a, b) => a.at - b.at);
  const rests = random.chance(isFull ? 0.4 : 0.03) && (!isLarge || random.chance(0.3));
  const [relay, hasMany] = [random.chance(0.3), random.chance(0.25) || isLarge];
  return {
    seed,
    profile,
    nodes,
    timing,
    options,
    channels,
    relay,
    hasMany,
    hasOutbox: seed % 5 === 0,
    faults: steps,
    endsAt,
    rests,
  };
}

function makeFaults(
  random: SeededRandom,
  nodes: number,
  noticeMs: number,
  isChain: boolean,
): { faults: Step[]; endsAt: number } {
  const overlap = isChain || random.chance(0.35);
  // an empty disk beside another fault may lose what was acknowledged
  const possible = FAULT_KINDS.filter((kind) => !overlap || (kind !== 'wipe' && kind !== 'restore'));
  const jumps = random.chance(0.4);
  const kinds = [random.pick(possible), ...possible.filter(() => random.chance(0.3))];
  const hookMs = random.pick([0, 0, 0, 0, 100, 3_000]);
  const faults: Step[] = [];
  let members = nodes;
  let at = USERS_START_MS + 2_000;
  let endsAt = at;
  for (let left = (isChain ? 4 : 1) + random.below(3); left > 0; left--) {
    const kind = random.pick(kinds);
    const forMs = Math.round(
      random.pick(isChain ? DURATIONS_MS.slice(0, -2) : DURATIONS_MS) * random.between(0.8, 1.2),
    );
    const all = random.shuffled(Array.from({ length: members }, (_, i) => i));
    const how = random.pick(['reset', 'reset', 'silent', 'silent', 'in', 'out'] as const);
    let fault: JudgeFault;
    if (kind === 'restore') fault = { kind };
    else if (kind === 'grow') {
      const added = Array.from({ length: Math.min(nodesMaxOf(nodes) - members, 1 + random.below(3)) }, () => members++);
      fault = { kind, nodes: added };
    } else if (kind === 'outage') fault = { kind: 'kill', nodes: all.slice(0, 2 + random.below(members - 1)), forMs };
    else if (kind === 'split') fault = { kind: 'cut', nodes: all.slice(0, members >> 1), forMs, how };
    else fault = { kind, nodes: all.slice(0, 1), forMs, ...(kind === 'cut' && { how }) } as JudgeFault;
    faults.push({ at, ...fault });
    if (hookMs > 0) faults.push({ at: at - 1_000, kind: 'hook', ms: hookMs, forMs: 2_000 });
    const lengthMs = 'forMs' in fault ? forMs : 0;
    if (jumps && random.chance(0.7)) {
      const jumpAt = at + Math.round(random.pick([-20, -500, random.between(0, lengthMs), lengthMs - 1_500]));
      faults.push({ at: jumpAt, kind: 'jump', ms: random.pick(JUMPS_MS) });
    }
    endsAt = Math.max(endsAt, at + lengthMs + noticeMs + 2_000);
    if (isChain) at += lengthMs + Math.round(random.next() * random.pick([10, 300, 3_000]));
    else at = overlap ? at + Math.round(random.between(0, lengthMs + 3_000)) : endsAt;
  }
  return { faults, endsAt };
}

function timesOfOperations(random: SeededRandom, faults: readonly Step[], endsAt: number): number[] {
  const firstAt = USERS_START_MS + 200;
  const edges = faults.flatMap((fault) => [fault.at, fault.at + ('forMs' in fault ? fault.forMs : 0)]);
  const times = Array.from({ length: random.pick([30, 60, 120, 240]) }, () => {
    if (random.chance(0.1)) return random.between(firstAt, firstAt + 1_500);
    if (random.chance(0.5)) return random.between(firstAt, endsAt);
    return random.pick(edges) + random.between(-0.5, 1) * random.pick([10, 300, 3_000]);
  });
  return times.map((at) => Math.round(Math.min(endsAt, Math.max(firstAt, at)))).sort((a, b) => a - b);
}

function holders(channel: string): Step[] {
  return USERS.flatMap((user, i): Step[] => [
    { at: USERS_START_MS, kind: 'join', user, channel, after: 'now' },
    {
      at: USERS_START_MS + 1_000,
      kind: 'set',
      number: HOLDERS_FROM + i,
      user,
      channel,
      bytes: 12,
      key: user,
      isBound: true,
    },
  ]);
}

/** Channels that are filled with keys and emptied again, one after the other: a few large ones, or many small ones. */
function boards(random: SeededRandom, workload: OperationMix, endsAt: number): Step[] {
  const [count, keys, bytes] = random.pick([[20, 4, 12_000] as const, [300, 1, 12] as const]);
  const how = random.pick(['remove', 'clear'] as const);
  const everyMs = (endsAt - USERS_START_MS) / count;
  return Array.from({ length: count }, (_, i) => {
    const at = Math.round(USERS_START_MS + i * everyMs);
    const [filling, emptying] = workload.board(`board:${i}`, keys, bytes, how);
    return [...filling.map((step) => ({ at, ...step })), ...emptying.map((step) => ({ at: at + 100, ...step }))];
  }).flat();
}
