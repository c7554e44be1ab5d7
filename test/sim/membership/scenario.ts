/**
 * A run of the membership simulation as data, generated from its seed: how many nodes there are, which faults happen, and when.
 * There are several profiles, because many faults at once hide bugs that a single kind of fault exposes.
 */
import type { MembershipTiming } from '../../../lib/core/cluster/membership/options.js';
import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import type { Fault, Trigger } from '../world-faults.js';
import { SeededRandom } from '../world-random.js';

export const MEMBERSHIP_PROFILES = [
  'stalls',
  'deaths',
  /** Only network faults. */
  'wires',
  'everything',
  /** Two processes have the same key. */
  'twins',
  /** Faults happen right after certain messages. */
  'triggered',
  /** Many nodes join at the same time. */
  'growth',
  /** One long partition. */
  'heals',
  /** Sixty nodes, and no faults. */
  'crowd',
] as const;
export type MembershipProfile = (typeof MEMBERSHIP_PROFILES)[number];
/** The last profile takes as long as all others together, so a sweep leaves it out unless it is requested. */
const PROFILES_IN_SWEEP = MEMBERSHIP_PROFILES.length - 1;

export interface MembershipScenario {
  readonly seed: number;
  readonly profile: MembershipProfile;
  readonly hosts: number;
  readonly timing: MembershipTiming;
  /** Hosts that all nodes get as seeds. */
  readonly seeds: readonly number[];
  readonly faults: readonly Fault[];
  readonly triggers: readonly Trigger[];
  /** The time at which all faults end. */
  readonly faultsEndAt: number;
  /** Whether the last two hosts have the same key. */
  readonly twins: boolean;
  /** Whether messages are really encoded and decoded. */
  readonly codec: boolean;
  /** The probability that a message is lost, on every path, until all faults end. */
  readonly baseLoss: number;
}

/** This file's own stream of random numbers (world-random.ts). */
const RANDOM_STREAM = 3;
/** Numbers of hosts to choose from. */
const SIZES = [1, 2, 2, 3, 3, 4, 5, 6, 8, 10, 12, 16];

export function makeMembershipScenario(
  seed: number,
  profile: MembershipProfile = MEMBERSHIP_PROFILES[seed % PROFILES_IN_SWEEP] as MembershipProfile,
): MembershipScenario {
  const random = new SeededRandom(seed, RANDOM_STREAM);
  const hosts = sizeFor(profile, random);
  const faultsEndAt = 20_000 + random.below(30_000);
  const forgetsSoon = random.chance(0.3);
  const timing: MembershipTiming = {
    ...TIMINGS.lan,
    // A node probes only its neighbours. With few of them, it does not probe all members even in a small cluster.
    neighbours: random.chance(0.5) ? 2 + random.below(3) : TIMINGS.lan.neighbours,
    ...(forgetsSoon ? { forgetAfterMs: 8_000 + random.below(10_000), forgetLeftAfterMs: 5_000 } : {}),
  };
  const seeds = random.chance(0.5) || hosts < 2 || profile === 'twins' ? [0] : [0, 1];
  return {
    seed,
    profile,
    hosts,
    timing,
    seeds,
    faults: makeFaults(profile, hosts, faultsEndAt, random),
    triggers: profile === 'triggered' ? makeTriggers(random) : [],
    faultsEndAt,
    twins: profile === 'twins',
    codec: random.chance(0.05),
    baseLoss: profile === 'wires' && random.chance(0.3) ? random.between(0.01, 0.2) : 0,
  };
}

function sizeFor(profile: MembershipProfile, random: SeededRandom): number {
  if (profile === 'crowd') return 60;
  if (profile === 'twins' || profile === 'growth' || profile === 'heals') return 4 + random.below(5);
  return random.pick(SIZES);
}

function makeFaults(profile: MembershipProfile, hosts: number, faultsEndAt: number, random: SeededRandom): Fault[] {
  const faults: Fault[] = [];
  // Most nodes start together, and some join later. A first start is a `restart` too.
  for (let host = 0; host < hosts; host++) {
    const joinsLate =
      host > 0 && profile !== 'heals' && profile !== 'crowd' && random.chance(profile === 'growth' ? 0.8 : 0.15);
    const at = joinsLate
      ? random.between(3_000, faultsEndAt * 0.7)
      : random.between(0, profile === 'growth' ? 50 : 500);
    faults.push({
      // with `growth`, all late nodes join within the same 60 ms
      at: profile === 'growth' && joinsLate ? 6_000 + random.between(0, 60) : at,
      kind: 'restart',
      host,
      keepsDisk: true,
    });
  }
  const count = profile === 'growth' || profile === 'crowd' ? 0 : 2 + random.below(hosts + 6);
  for (let i = 0; i < count; i++) {
    const at = random.between(4_000, faultsEndAt - 1_000);
    const maxMs = faultsEndAt - at;
    if (profile === 'heals' && i > 0) break;
    const kind = random.pick(FAULTS_OF[profile]);
    faults.push(...makeFault(kind, at, maxMs, hosts, random));
  }
  return faults.sort((a, b) => a.at - b.at);
}

/** What may go wrong. `makeFault` turns it into one or more faults of the simulated world (world-faults.ts). */
type PlannedFault =
  | 'short-stall'
  | 'long-stall'
  | 'kill'
  | 'silence'
  | 'stop-and-return'
  | 'leave'
  | 'cut'
  | 'one-way'
  | 'partition'
  | 'long-partition'
  | 'loss'
  | 'clog'
  | 'staggered-clogs'
  | 'muffle'
  | 'duplicate'
  | 'delay'
  | 'break'
  | 'skew';

/** A fault that is listed twice is twice as likely. */
const DEATHS: readonly PlannedFault[] = ['kill', 'silence', 'stop-and-return', 'stop-and-return', 'leave', 'skew'];
const WIRES: readonly PlannedFault[] = [
  'cut',
  'one-way',
  'partition',
  'loss',
  'clog',
  'staggered-clogs',
  'muffle',
  'duplicate',
  'delay',
  'break',
];
const STALLS: readonly PlannedFault[] = ['short-stall', 'short-stall', 'long-stall'];

const FAULTS_OF: Record<MembershipProfile, readonly PlannedFault[]> = {
  stalls: STALLS,
  deaths: DEATHS,
  wires: WIRES,
  everything: [...STALLS, ...DEATHS, ...WIRES],
  twins: ['short-stall', 'break', 'stop-and-return'],
  triggered: [...DEATHS, 'break', 'duplicate'],
  growth: [],
  heals: ['long-partition'],
  crowd: [],
};

/** `maxMs`: the longest time that the fault may last, so that it is over when all faults end. */
function makeFault(planned: PlannedFault, at: number, maxMs: number, hosts: number, random: SeededRandom): Fault[] {
  const host = random.below(hosts);
  const other = hosts > 1 ? (host + 1 + random.below(hosts - 1)) % hosts : host;
  const forMs = Math.min(maxMs, random.between(500, 15_000));
  switch (planned) {
    case 'short-stall':
      return [{ at, kind: 'stall', host, forMs: Math.min(maxMs, random.between(100, 2_900)) }];
    case 'long-stall':
      return [{ at, kind: 'stall', host, forMs: Math.min(maxMs, random.between(3_000, 32_000)) }];
    case 'kill':
    case 'silence':
      return [{ at, kind: planned, host }];
    case 'stop-and-return': {
      const kind = random.chance(0.7) ? 'kill' : 'silence';
      const backAt = at + Math.min(maxMs, random.chance(0.5) ? random.between(20, 500) : random.between(500, 12_000));
      return [
        { at, kind, host },
        { at: backAt, kind: 'restart', host, keepsDisk: random.chance(0.5) },
      ];
    }
    case 'leave':
      return [
        { at, kind: 'command', host, command: 'leave' },
        ...(random.chance(0.6)
          ? [
              {
                at: at + Math.min(maxMs, random.between(2_000, 9_000)),
                kind: 'restart',
                host,
                keepsDisk: true,
              } as const,
            ]
          : []),
      ];
    case 'skew':
      // The node restarts, because it uses the wall clock only when it starts, for its generation.
      return [
        { at, kind: 'skew', host, ms: random.between(-3_600_000, 3_600_000) },
        { at: at + 100, kind: 'kill', host },
        {
          at: at + 100 + Math.min(maxMs, random.between(50, 4_000)),
          kind: 'restart',
          host,
          keepsDisk: random.chance(0.5),
        },
      ];
    case 'cut':
      return [
        { at, kind: 'cut', from: [host], to: [other], forMs },
        { at, kind: 'cut', from: [other], to: [host], forMs },
      ];
    case 'one-way':
      return [{ at, kind: 'cut', from: [host], to: [other], forMs }];
    case 'partition':
    case 'long-partition': {
      const shuffled = random.shuffled(Array.from({ length: hosts }, (_, i) => i));
      const sizeOfFirst = 1 + random.below(Math.max(1, hosts - 1));
      const groups = [shuffled.slice(0, sizeOfFirst), shuffled.slice(sizeOfFirst)];
      if (planned === 'partition') return [{ at, kind: 'partition', groups, forMs }];
      // A long partition lasts until all faults end, long after each side has declared the other dead. In half of the runs the
      // first seed node is dead, so that the sides must find each other without it.
      return [
        ...(random.chance(0.5) ? [{ at: 4_000, kind: 'kill', host: 0 } as const] : []),
        { at: 5_000, kind: 'partition', groups, forMs: at + maxMs - 5_000 },
      ];
    }
    case 'loss':
      return [{ at, kind: 'loss', host, in: random.between(0, 0.9), out: random.between(0, 0.9), forMs }];
    case 'clog':
      return [{ at, kind: 'clog', from: host, to: other, forMs }];
    case 'staggered-clogs':
      // One after another, half of the hosts get a clogged path to another host. The paths are freed in random order.
      return random
        .shuffled(Array.from({ length: hosts }, (_, i) => i))
        .slice(0, Math.ceil(hosts / 2))
        .map((from, i) => ({
          at: Math.min(at + i * 200, at + maxMs),
          kind: 'clog' as const,
          from,
          to: (from + 1 + random.below(Math.max(1, hosts - 1))) % hosts,
          forMs: Math.max(1, Math.min(maxMs - i * 200, random.between(500, 8_000))),
        }));
    case 'muffle':
      return [{ at, kind: 'muffle', host, forMs }];
    case 'duplicate':
      return [{ at, kind: 'duplicate', share: random.between(0.05, 0.5), forMs }];
    case 'delay':
      return [{ at, kind: 'delay', host, addMs: random.between(1, 100), forMs }];
    case 'break':
      return [{ at, kind: 'break', a: host, b: other }];
  }
}

function makeTriggers(random: SeededRandom): Trigger[] {
  return Array.from({ length: 1 + random.below(3) }, () => ({
    on: random.pick(['news', 'ping', 'ack', 'ping-request', 'nack', 'indirect-ack', 'sync', 'want']),
    nth: 20 + random.below(300),
    do: random.pick(['kill', 'silence', 'stall'] as const),
    forMs: random.between(200, 5_000),
  }));
}
