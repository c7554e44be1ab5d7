/**
 * A run of the delivery simulation as data, generated from its seed: the cluster, its clients, and the faults. Each profile has
 * its own kind of random faults, because many faults at once hide bugs: partitions and pauses create additional copies, which
 * mask a loss. Nodes without a journal get time to restore all copies between two kills, so no acknowledged message may be lost.
 */

import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import type { Fault, Trigger } from '../world-faults.js';
import { SeededRandom } from '../world-random.js';
import type { ClientPlan } from './client-program.js';
import { CROWDED_PROFILES, isCrowded, makeCrowded } from './crowded.js';
import { EDITED_CHANNEL, KEYED_PREFIX, STATE_CHANNELS } from './key-users.js';
import {
  awayTimes,
  cutOff,
  FAULTS_START_MS,
  frameLosses,
  kills,
  noise,
  outages,
  plannedRestarts,
  slotMoves,
  splits,
} from './random-faults.js';
import type { DeliveryScenario } from './types.js';
import { ZONE_FAULTS_END_AT, ZONE_LAYOUTS, zoneFaults } from './zones.js';

export const DELIVERY_PROFILES = [
  ...CROWDED_PROFILES,
  'noisy',
  'quiet',
  'triggered',
  'short-history',
  'planned',
  'split',
  'cut-off',
  'leaky',
  'outage',
  'arrivals',
  'keys',
  'zones',
] as const;
export type DeliveryProfile = (typeof DELIVERY_PROFILES)[number];

/** Clients start one after the other from this time on, when all nodes have started. */
export const CLIENTS_START_MS = 400;

/** Limits so small that the journal is rewritten several times in a run. */
const SMALL_JOURNAL = { journalGrowth: 1.2, journalBytesMin: 4_000 } as const;

/** The number of nodes is picked from these. A repeated number is picked more often. */
const NODE_COUNTS: Partial<Record<DeliveryProfile, readonly number[]>> = {
  quiet: [3, 3, 4, 5],
  split: [4, 5, 5],
  'cut-off': [3, 3, 4],
};
/** Profiles in which faults happen over a longer time. */
const LONG_PROFILES: ReadonlySet<DeliveryProfile> = new Set(['quiet', 'planned', 'split', 'cut-off', 'outage']);

export function makeDeliveryScenario(seed: number, profile: DeliveryProfile): DeliveryScenario {
  if (isCrowded(profile)) return makeCrowded(seed, profile);
  if (profile === 'arrivals') return withArrivals(seed);
  if (profile === 'keys') return withKeys(seed);
  if (profile === 'zones') return withZones(seed);
  // streams 5 and 6 of random numbers are independent, so a change to the HTTP clients does not affect the rest
  const random = new SeededRandom(seed, 5);
  const nodes = random.pick(NODE_COUNTS[profile] ?? [2, 3, 3, 3, 5, 5]);
  // a third copy can mask a loss, because only two (`acks`) must hold a message
  const hasMinimalCopies = profile === 'quiet' || profile === 'cut-off' || random.chance(0.4);
  const copies = hasMinimalCopies ? 2 : 3;
  const faultsEndAt = FAULTS_START_MS + (LONG_PROFILES.has(profile) ? 8_000 : 5_000) + random.below(5_000);
  const smallHistory = profile === 'short-history' || (profile === 'outage' && random.chance(0.4));
  return {
    seed,
    profile,
    nodes,
    slots: 16,
    channels: {
      ...CHANNELS_DEFAULTS,
      copies,
      acks: 2,
      whenShort: 'refuse',
      history: { messages: smallHistory ? 10 + random.below(30) : 100_000, bytes: 1 << 24, ageMs: 3_600_000 },
      lostLogSearchMs: 8_000,
      ...(profile === 'outage' ? SMALL_JOURNAL : {}),
    },
    clients: [...makeClients(nodes, random), ...makeHttpClients(new SeededRandom(seed, 6))],
    faults: makeFaults(profile, nodes, faultsEndAt, random),
    triggers: makeTriggers(profile, random),
    ...(profile === 'leaky' ? { losesFrames: true } : {}),
    ...(profile === 'outage' ? { journal: true } : {}),
    faultsEndAt,
    // if the answer to `connect` is lost, a client only tries again after its connect timeout
    recoveryMs: profile === 'leaky' ? TIMEOUTS.connectMs + 15_000 : 25_000,
    expectsGaps: smallHistory,
  };
}

/** The faults of another profile, with clients that set keys and edit messages. Most values soon leave the history. */
function withKeys(seed: number): DeliveryScenario {
  const profiles = ['quiet', 'planned', 'outage', 'noisy', 'split', 'cut-off', 'triggered'] as const;
  const base = makeDeliveryScenario(seed, profiles[seed % profiles.length]!);
  const rules = STATE_CHANNELS.map((pattern) => {
    const history = { messages: Number(pattern.slice(KEYED_PREFIX.length)), bytes: 1 << 24, ageMs: 3_600_000 };
    return { pattern, ...history };
  });
  const reads = [...STATE_CHANNELS, EDITED_CHANNEL];
  const plan = { reads, writes: reads, last: 1_000, usesKeys: true };
  return {
    ...base,
    profile: 'keys',
    channels: { ...base.channels, history: CHANNELS_DEFAULTS.history, rules, formerHolderMs: 1_000 },
    clients: Array.from({ length: 7 }, (_, i) => ({
      ...plan,
      user: `keeper${i}`,
      everyMs: 60 + 40 * i,
      window: 1 + i,
    })),
    expectsGaps: true,
  };
}

/** A cluster in several zones, of which one is lost. */
function withZones(seed: number): DeliveryScenario {
  const base = makeDeliveryScenario(seed, 'quiet');
  const random = new SeededRandom(seed, 7);
  const zones = random.pick(ZONE_LAYOUTS);
  const copies = random.pick([2, 3]);
  const acks = copies === 3 && zones.length > 4 && random.chance(0.5) ? 3 : 2;
  return {
    ...base,
    profile: 'zones',
    nodes: zones.length,
    zones,
    channels: { ...base.channels, copies, acks },
    faults: zoneFaults(zones, random),
    faultsEndAt: ZONE_FAULTS_END_AT,
  };
}

/** A run of another profile, with readers that arrive besides those that stay. */
function withArrivals(seed: number): DeliveryScenario {
  const base = makeDeliveryScenario(seed, (['quiet', 'planned', 'outage', 'noisy'] as const)[seed % 4]!);
  const maySplit = base.profile === 'noisy' || base.profile === 'outage';
  return {
    ...base,
    profile: 'arrivals',
    faults: base.faults.map((fault) =>
      fault.kind === 'restart' && base.journal ? { ...fault, keepsDisk: true } : fault,
    ),
    // a part of a cluster knows only what it holds: so all nodes hold everything, and it is written before the faults
    channels: { ...base.channels, history: CHANNELS_DEFAULTS.history, ...(maySplit ? { copies: base.nodes } : {}) },
    visitorsWriteUntil: maySplit ? 0 : base.faultsEndAt,
    expectsGaps: false,
  };
}

/** Three publishers, three readers, and an anonymous client that does both. */
function makeClients(nodes: number, random: SeededRandom): ClientPlan[] {
  const channels = ['room:1', 'room:2', 'room:3'];
  const plans: ClientPlan[] = [];
  for (let i = 0; i < 3; i++) {
    const writes = i === 0 ? ['room:1'] : random.shuffled(channels).slice(0, 2);
    plans.push({
      user: `writer${i}`,
      reads: [],
      writes,
      everyMs: random.between(80, 300),
      window: 1 + random.below(6),
    });
  }
  for (let i = 0; i < 3; i++) {
    const reads = i === 0 ? channels : random.shuffled(channels).slice(0, 1 + random.below(3));
    plans.push({ user: `reader${i}`, reads, writes: [], everyMs: 1_000, window: 1 });
  }
  // any `window` would do
  plans.push({ user: '', reads: ['room:1'], writes: ['room:1'], everyMs: 400, window: nodes });
  return plans;
}

/** Clients with plain HTTP: one publishes, and two poll. The last one polls any node, even one that does not own the channel. */
function makeHttpClients(random: SeededRandom): ClientPlan[] {
  const everyMs = random.between(80, 300);
  return [
    { user: '', reads: [], writes: ['room:1', 'room:2'], everyMs, window: 4, withoutLibrary: 'redirected' },
    { user: '', reads: ['room:1'], writes: [], everyMs: 1_000, window: 1, withoutLibrary: 'redirected' },
    { user: '', reads: ['room:1', 'room:2'], writes: [], everyMs: 1_000, window: 1, withoutLibrary: 'relayed' },
  ];
}

function makeFaults(profile: DeliveryProfile, nodes: number, faultsEndAt: number, random: SeededRandom): Fault[] {
  switch (profile) {
    case 'quiet':
      return kills(nodes, faultsEndAt, random);
    case 'planned':
      return plannedRestarts(nodes, faultsEndAt, random);
    case 'triggered':
      // half of the runs move slots, because `RARE_TRIGGERS` hardly occur otherwise
      return [
        ...(random.chance(0.5) ? slotMoves(nodes, faultsEndAt, random) : []),
        ...awayTimes(nodes, faultsEndAt, random, 2),
      ];
    case 'split':
      return [...splits(nodes, faultsEndAt, random), ...awayTimes(nodes, faultsEndAt, random, 2)];
    case 'cut-off':
      return cutOff(nodes, faultsEndAt, random);
    case 'outage':
      return [...outages(nodes, faultsEndAt, random), ...awayTimes(nodes, faultsEndAt, random, 3)];
    case 'leaky':
      return [...frameLosses(nodes, faultsEndAt, random), ...noise(nodes, faultsEndAt, random).slice(0, 3)];
    default: // 'noisy' and 'short-history'
      return [
        ...noise(nodes, faultsEndAt, random),
        ...awayTimes(nodes, faultsEndAt, random, profile === 'noisy' ? 3 : 6),
      ];
  }
}

/** What can trigger a fault: a message (names as in `typeOf`, run.ts), or `fence`, the event that a node stops serving slots. */
const TRIGGERS = ['published', 'push', 'confirm', 'ask', 'inventory', 'message', 'forwarded', 'offer', 'fence'];
const RARE_TRIGGERS: ReadonlySet<string> = new Set(['ask', 'inventory', 'offer', 'fence']);

/** Once in a run, kills or pauses a node right after one of `TRIGGERS`. */
function makeTriggers(profile: DeliveryProfile, random: SeededRandom): Trigger[] {
  if (profile !== 'triggered' && profile !== 'split') return [];
  const on = profile === 'split' ? random.pick(['fence', 'fence', 'published']) : random.pick(TRIGGERS);
  const nth = 1 + random.below(RARE_TRIGGERS.has(on) ? 8 : 160);
  return [
    { on, nth, after: FAULTS_START_MS, do: random.chance(0.8) ? 'kill' : 'stall', forMs: random.between(300, 4_000) },
  ];
}
