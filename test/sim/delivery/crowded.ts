/**
 * Scenarios in which many clients write to the same few channels, which are usually at the limit of their history. Half of all
 * messages have an id chosen by the application. Each profile has its own kind of fault.
 */

import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import type { Fault } from '../world-faults.js';
import { SeededRandom } from '../world-random.js';
import type { ClientPlan } from './client-program.js';
import { FAULTS_START_MS, noise } from './random-faults.js';
import type { DeliveryScenario } from './types.js';

export const CROWDED_PROFILES = [
  'crowded',
  'late-copies',
  'one-node',
  'small-side',
  'wrong-date',
  'cut-link',
  'remount',
] as const;
export type CrowdedProfile = (typeof CROWDED_PROFILES)[number];

/** What a profile adds to a scenario. */
interface ProfilePart {
  readonly nodes: number;
  readonly faults: readonly Fault[];
  readonly faultsEndAt: number;
  readonly journal?: boolean;
  /** Messages kept for each channel. By default this is so small that all channels are at the limit. */
  readonly historyMessages?: number;
  readonly clients?: readonly ClientPlan[];
  readonly answerWithinMs?: number;
}

const ROOMS = ['room:1', 'room:2'];
/** How long the late nodes are down: longer than the others search for a missing log (`lostLogSearchMs`). */
const LATE_RETURN_MS = 25_000;
/** Longer than the small side of a partition waits before it declares the others failed. */
const PARTITION_MS = 20_000;
/** Enough for a restarted node to get the messages of the other node on the small side. */
const RESTARTS_APART_MS = 20;
const TWO_HOURS_MS = 7_200_000;

export function isCrowded(profile: string): profile is CrowdedProfile {
  return CROWDED_PROFILES.some((name) => name === profile);
}

export function makeCrowded(seed: number, profile: CrowdedProfile): DeliveryScenario {
  const random = new SeededRandom(seed, 8); // a stream that nothing else uses
  const { nodes, historyMessages = 5 + random.below(46), ...more } = makeProfilePart(profile, random);
  return {
    seed,
    profile,
    slots: 16,
    channels: {
      ...CHANNELS_DEFAULTS,
      copies: random.chance(0.5) ? 2 : 3,
      acks: 2,
      // Without a journal, a restarted node has forgotten its peers. With `auto`, which lets a cluster of one or two nodes
      // acknowledge messages with fewer copies, it would acknowledge what only it holds.
      whenShort: more.journal ? 'auto' : 'refuse',
      history: { messages: historyMessages, bytes: 1 << 24, ageMs: 3_600_000 },
    },
    clients: makeCrowd(random),
    triggers: [],
    recoveryMs: 25_000,
    expectsGaps: true,
    ...more,
    nodes,
  };
}

/** Four publishers and two readers with halod's client library, and one of each that uses plain HTTP instead. */
function makeCrowd(random: SeededRandom): ClientPlan[] {
  const author = (i: number): ClientPlan => {
    return {
      user: `author${i}`,
      reads: [],
      writes: ROOMS,
      everyMs: random.between(150, 400),
      window: 1 + random.below(4),
      idShare: 0.5,
    };
  };
  const reader = { reads: ROOMS, writes: [], everyMs: 1_000, window: 1 };
  return [
    ...[0, 1, 2, 3].map(author),
    { user: '', reads: [], writes: ROOMS, everyMs: 200, window: 4, idShare: 0.5, withoutLibrary: 'redirected' },
    { user: 'reader0', ...reader },
    { user: 'reader1', ...reader },
    { user: '', ...reader, withoutLibrary: 'stream' },
  ];
}

function makeProfilePart(profile: CrowdedProfile, random: SeededRandom): ProfilePart {
  const at = FAULTS_START_MS + random.between(500, 2_000);
  switch (profile) {
    case 'crowded': {
      const nodes = random.pick([3, 4, 5]);
      const faultsEndAt = FAULTS_START_MS + random.between(5_000, 9_000);
      return { nodes, faultsEndAt, faults: noise(nodes, faultsEndAt, random) };
    }
    case 'late-copies':
      return lateCopies(at, random);
    case 'one-node':
      return oneNode(at, random);
    case 'small-side':
      return smallSide(at, random);
    case 'wrong-date':
      return wrongDate(at, random);
    case 'cut-link':
      return cutLink(at, random);
    case 'remount':
      return remount(random);
  }
}

/** All nodes die together and restart with their journals, some of them much later. */
function lateCopies(at: number, random: SeededRandom): ProfilePart {
  const nodes = random.pick([3, 4, 5]);
  const backSoonCount = 1 + random.below(nodes - 1);
  const faults = random.shuffled(Array.from({ length: nodes }, (_, host) => host)).flatMap((host, i): Fault[] => {
    const downMs = i < backSoonCount ? random.between(100, 2_000) : LATE_RETURN_MS + random.between(0, 500);
    return [
      { at, kind: 'kill', host },
      { at: at + downMs, kind: 'restart', host, keepsDisk: true },
    ];
  });
  return { nodes, faults, journal: true, faultsEndAt: at + LATE_RETURN_MS + 1_000 };
}

/** The only node of a cluster is killed or drained repeatedly, and restarted with its journal, while its publishers continue. */
function oneNode(from: number, random: SeededRandom): ProfilePart {
  const faults: Fault[] = [];
  let at = from;
  for (let i = 1 + random.below(4); i > 0; i--) {
    faults.push(
      random.chance(0.6) ? { at, kind: 'kill', host: 0 } : { at, kind: 'command', host: 0, command: 'drain' },
    );
    at += random.between(500, 2_000);
    faults.push({ at, kind: 'restart', host: 0, keepsDisk: true });
    at += random.between(500, 2_500);
  }
  return { nodes: 1, faults, journal: true, faultsEndAt: at };
}

/** Two of five nodes are cut off with some of the clients. Both restart during the partition, and then get new messages. */
function smallSide(at: number, random: SeededRandom): ProfilePart {
  const nodes = 5;
  const shuffled = random.shuffled(Array.from({ length: nodes }, (_, host) => host));
  const smallSide = shuffled.slice(0, 2);
  // the hosts of the eight clients from `makeCrowd`
  const clients = Array.from({ length: 8 }, (_, i) => nodes + i);
  const smallSideClients = clients.filter(() => random.chance(0.4));
  const otherClients = clients.filter((client) => !smallSideClients.includes(client));
  const journal = random.chance(0.3);
  const delay0Ms = random.between(200, 3_000);
  let delay1Ms = random.between(200, 3_000);
  // if both restarted together, messages that only they had would be lost
  if (Math.abs(delay1Ms - delay0Ms) < RESTARTS_APART_MS) delay1Ms = delay0Ms + RESTARTS_APART_MS;
  return {
    nodes,
    journal,
    faults: [
      {
        at,
        kind: 'partition',
        groups: [
          [...smallSide, ...smallSideClients],
          [...shuffled.slice(2), ...otherClients],
        ],
        forMs: PARTITION_MS,
      },
      { at: at + delay0Ms, kind: 'restart', host: smallSide[0]!, keepsDisk: true },
      { at: at + delay1Ms, kind: 'restart', host: smallSide[1]!, keepsDisk: true },
    ],
    // soon after the partition, so that some messages published during it are still held when publishing ends
    faultsEndAt: at + PARTITION_MS + 500,
  };
}

/** One node is restarted with its wall clock two hours ahead, and later perhaps another one with a correct clock. */
function wrongDate(at: number, random: SeededRandom): ProfilePart {
  const nodes = 3;
  const host = random.below(nodes);
  const faults: Fault[] = [
    { at, kind: 'skew', host, ms: TWO_HOURS_MS },
    { at, kind: 'restart', host, keepsDisk: true },
  ];
  if (random.chance(0.5))
    faults.push({ at: at + random.between(4_000, 6_000), kind: 'restart', host: (host + 1) % nodes, keepsDisk: true });
  return { nodes, historyMessages: 1_000, journal: random.chance(0.7), faults, faultsEndAt: at + 8_000 };
}

/** Two nodes cannot reach each other, but the third reaches both, so publishes get through. */
function cutLink(at: number, random: SeededRandom): ProfilePart {
  const [a, b] = random.shuffled([0, 1, 2]) as [number, number];
  return {
    nodes: 3,
    faults: [{ at, kind: 'partition', groups: [[a], [b]], forMs: 10_000 }],
    answerWithinMs: 5_000,
    faultsEndAt: at + 11_000,
  };
}

/** Readers unsubscribe and resubscribe in one turn. Each channel has one reader, often on a node that does not own it. */
function remount(random: SeededRandom): ProfilePart {
  const nodes = 3;
  const channels = Array.from({ length: 6 }, (_, i) => `room:${i}`);
  const clients = [0, 1, 2].flatMap((i): ClientPlan[] => [
    { user: `author${i}`, reads: [], writes: channels, everyMs: 100, window: 4, idShare: 0.5 },
    { user: `reader${i}`, reads: channels.slice(2 * i, 2 * i + 2), writes: [], everyMs: 1_000, window: 1 },
  ]);
  const faults = Array.from({ length: 6 }, (): Fault => {
    // every second client is a reader
    const host = nodes + 1 + 2 * random.below(3);
    return { at: random.between(FAULTS_START_MS, 5_000), kind: 'command', host, command: 'remount' };
  });
  return { nodes, clients, faults, faultsEndAt: 6_000 };
}
