/** A run of the presence simulation as data, generated from its seed: nodes, clients, faults, and who leaves at the end. */
import type { BatchOutcome } from '../../../lib/core/features/presence/types.js';
import type { ClientPlan } from '../delivery/client-program.js';
import { noise } from '../delivery/random-faults.js';
import type { Fault } from '../world-faults.js';
import { SeededRandom } from '../world-random.js';

/**
 * `moves`: nodes leave and return. `deaths`: nodes die and return. `trouble`: faults of all kinds, while clients come and go.
 * `outages`: several nodes die together, or all.
 */
export const PRESENCE_PROFILES = ['moves', 'deaths', 'trouble', 'outages'] as const;
export type PresenceProfile = (typeof PRESENCE_PROFILES)[number];

/** The clients in this channel stay, unless `clientsMayLeave`. */
export const ROOM = 'room';
/** The clients in these channels always come and go. */
const LOBBIES = ['lobby:1', 'lobby:2'];

/** A time in which the app does not accept events. */
export interface AppOutage {
  readonly at: number;
  readonly forMs: number;
  readonly outcome: Exclude<BatchOutcome, 'accepted'>;
  /** It applies the events, and only its answers get lost. */
  readonly handlesRequests: boolean;
}

/** A client that asks a node who is in the room, or begins to watch it there. */
export interface LateReader {
  readonly at: number;
  readonly host: number;
  readonly does: 'ask' | 'watch';
}

export interface PresenceScenario {
  readonly seed: number;
  readonly nodes: number;
  readonly clients: readonly Pick<ClientPlan, 'user' | 'presence' | 'reads'>[];
  readonly faults: readonly Fault[];
  readonly appOutages: readonly AppOutage[];
  readonly newcomers: readonly LateReader[];
  /** Commands that clients receive after the last fault. */
  readonly finalCommands: readonly (readonly [client: number, command: string])[];
  readonly faultsEndAt: number;
  readonly recoveryMs: number;
  /** During the faults, clients may leave, or be unable to reach any node for so long that they count as gone. */
  readonly clientsMayLeave: boolean;
  /** The faults may leave no node that knows what the app was told, so only an app that applies snapshots must be right. */
  readonly needsSnapshots: boolean;
}

/** Faults begin after all clients are connected and see each other. */
const FAULTS_START_MS = 7_000;
const FAULTS_END_MS = 30_000;
const RECOVERY_MS = 30_000;
const FOREVER_MS = 1e9;
const VISITORS = 6;
const NEWCOMERS = 60;
const RANDOM_STREAM = 7;

export function makePresenceScenario(seed: number, profile: PresenceProfile): PresenceScenario {
  const random = new SeededRandom(seed, RANDOM_STREAM);
  const nodes = random.pick([3, 3, 4, 5]);
  // ann has two tabs, two clients are anonymous, and dot does not subscribe with presence
  const users = ['ann', 'bob', 'cid', 'ann', 'dot', '', '', 'eve'];
  const clients = users.map((user) => ({ user, presence: user !== 'dot', reads: [ROOM] }));
  const nodeFaults = faultsOf(profile, nodes, clients.length, random);
  const faults = [...nodeFaults];
  // things go wrong most easily around a fault
  const nearFault = (fromMs: number, toMs: number): number => random.pick(nodeFaults).at + random.between(fromMs, toMs);
  for (let i = 0; i < VISITORS; i++) {
    const host = nodes + clients.length;
    clients.push({ user: `visitor${i}`, presence: false, reads: [random.pick(LOBBIES)] });
    const awayMs = random.chance(0.5) ? FOREVER_MS : Math.round(random.between(2_000, 7_000));
    faults.push({ at: nearFault(-4_000, 0), kind: 'command', host, command: `away ${awayMs}` });
  }
  const appOutages = Array.from({ length: 3 }, (): AppOutage => {
    const outcome = random.pick(['failed', 'failed', 'refused'] as const);
    const handlesRequests = outcome === 'failed' && random.chance(0.3);
    return { at: nearFault(-5_000, 0), forMs: random.between(500, 8_000), outcome, handlesRequests };
  });
  // in a partition, each side rightly answers without the users of the other
  const newcomers = Array.from({ length: profile === 'trouble' ? 0 : NEWCOMERS }, (): LateReader => {
    const at = nearFault(0, random.pick([20, 300, 4_000]));
    return { at, host: random.below(nodes), does: random.pick(['ask', 'watch'] as const) };
  });
  // of bob, cid, dot and eve, two go away and two set a state
  const finalCommands = random.shuffled([1, 2, 4, 7]).map((client, i): [number, string] => {
    return [client, i < 2 ? `away ${FOREVER_MS}` : `state ${random.below(1_000)}`];
  });
  // ann sets a state in both tabs, and the newer one counts
  finalCommands.push([3, 'state 1'], [0, 'state 2']);
  // ann's second tab and an anonymous client may go away too
  for (const client of [3, 5]) if (random.chance(0.5)) finalCommands.push([client, `away ${FOREVER_MS}`]);
  return {
    seed,
    nodes,
    clients,
    faults: faults.sort((a, b) => a.at - b.at),
    appOutages,
    newcomers,
    finalCommands,
    faultsEndAt: FAULTS_END_MS,
    recoveryMs: RECOVERY_MS,
    clientsMayLeave: profile === 'trouble' || profile === 'outages',
    needsSnapshots: profile === 'outages' || (profile === 'trouble' && faults.some(({ kind }) => kind === 'kill')),
  };
}

function faultsOf(profile: PresenceProfile, nodes: number, clients: number, random: SeededRandom): Fault[] {
  const faults: Fault[] = [];
  if (profile === 'trouble') {
    faults.push(
      ...noise(nodes, FAULTS_END_MS - FAULTS_START_MS, random).map((fault) => ({
        ...fault,
        at: fault.at + FAULTS_START_MS,
      })),
    );
    for (let i = 0; i < 8; i++) {
      const at = random.between(FAULTS_START_MS, FAULTS_END_MS - 2_000);
      // the first hosts are nodes, and those after them are clients
      const host = nodes + random.below(clients);
      const command = random.chance(0.6) ? `away ${Math.round(random.between(50, 6_000))}` : `state ${i}`;
      faults.push({ at, kind: 'command', host, command });
    }
    return faults.sort((a, b) => a.at - b.at);
  }
  // each node is restarted at most 6 s after it goes down, so the last one at least a second before the faults end
  for (
    let at = FAULTS_START_MS + random.between(0, 2_000);
    at < FAULTS_END_MS - 7_000;
    at += random.between(9_000, 11_000)
  ) {
    const hosts = random.shuffled(Array.from({ length: nodes }, (_, i) => i));
    for (const host of hosts.slice(0, profile === 'outages' ? random.pick([2, nodes]) : 1)) {
      faults.push(profile === 'moves' ? { at, kind: 'command', host, command: 'drain' } : { at, kind: 'kill', host });
      // a node that has died may be back before the others have settled
      const downMs = random.between(profile === 'moves' || random.chance(0.5) ? 4_500 : 100, 6_000);
      faults.push({ at: at + downMs, kind: 'restart', host, keepsDisk: true });
    }
  }
  return faults;
}
