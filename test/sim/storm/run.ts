/** Kills one of three nodes that open connections slowly, and checks that its users come back at close to the nodes' rate. */
import assert from 'node:assert';
import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import type { SimOutcome, SimScenario, SimViolation } from '../family.js';
import { LAN } from '../network-options.js';
import { World } from '../world.js';
import { SeededRandom } from '../world-random.js';
import { LimitedNodeProgram, ReturningUser } from './programs.js';

/**
 * `measured`: the nodes are always slow, so they know their rate. `surprised`: they become slow with the kill. `impatient`: besides,
 * the users give up each attempt after 5 s, as other clients do.
 */
export const STORM_PROFILES = ['measured', 'surprised', 'impatient'] as const;

export interface StormScenario extends SimScenario {
  readonly profile: (typeof STORM_PROFILES)[number];
  readonly users: number;
  /** Of one node. */
  readonly handshakesPerSecond: number;
  /** From the node's part of a handshake until the user's socket is open. */
  readonly roundTripsMs: number;
}

export interface StormOutcome extends SimOutcome {
  readonly returning: number;
  readonly tookMs: number;
  /** How long the two other nodes need to open one connection for each. */
  readonly leastMs: number;
  readonly attempts: number;
  readonly handshakes: number;
}

const NODES = 3;
const VICTIM = 2;
const USERS_START_MS = 3_000;
/** By then the other nodes have taken over. */
const PUBLISH_AFTER_MS = 3_000;
/** A storm may last this much longer than `leastMs`. The constant covers noticing a silent node, and a last timeout and backoff. */
const SLACK = { factor: 1.25, ms: 30_000 } as const;
/** Of the handshakes, this share may be for users that give up before their last round trip ends. */
const WASTED_SHARE_MAX = 0.2;
/** Time in which users that were admitted by another node than their home have moved there. */
const MOVING_MS_PER_LEAST_MS = 4;

export function makeStormScenario(seed: number, profile: StormScenario['profile']): StormScenario {
  const random = new SeededRandom(seed, 3);
  const [users, handshakesPerSecond] = [600 + random.below(600), 4 + random.below(8)];
  return { seed, profile, faults: [], users, handshakesPerSecond, roundTripsMs: 100 + random.below(400) };
}

export function runStorm(scenario: StormScenario, onTraceLine?: (line: string) => void): StormOutcome {
  const state = { isSlow: scenario.profile === 'measured', handshakes: 0 };
  const world = createWorld(scenario, state, onTraceLine);
  const programOf = (host: number) => world.hosts[host]!.process!.program;
  const users = world.hosts.slice(NODES).map(({ index }) => programOf(index) as ReturningUser);
  const returning = users.filter(({ node }) => node === programOf(VICTIM).id);
  for (const user of users) [user.attempts, user.opened, user.subscriptions] = [0, 0, 0];
  [state.isSlow, state.handshakes] = [true, 0];

  const killedAt = world.now;
  // users notice a silent node one by one, so they come and give up all the time, instead of in waves
  world.stop(VICTIM, scenario.seed % 2 === 0 ? 'silence' : 'kill');
  world.run(killedAt + PUBLISH_AFTER_MS);
  const survivor = programOf(0) as LimitedNodeProgram;
  world.call(world.hosts[0]!.process!, () => publishToEach(survivor, returning));
  const leastMs = (1_000 * returning.length) / (NODES - 1) / scenario.handshakesPerSecond;
  const limitMs = SLACK.factor * leastMs + SLACK.ms;
  const missing = (): number => returning.filter(({ subscriptions }) => subscriptions === 0).length;
  while (missing() > 0 && world.now < killedAt + limitMs) world.run(world.now + 250);

  const [tookMs, { handshakes }] = [world.now - killedAt, state];
  const attempts = returning.reduce((sum, user) => sum + user.attempts, 0);
  const violations: SimViolation[] = [];
  const check = (rule: string, holds: boolean, what: string) => holds || violations.push({ rule, what });
  check('a storm ends', missing() === 0, `${missing()} of ${returning.length} users are not back after ${tookMs} ms`);
  const wasted = handshakes - users.reduce((sum, user) => sum + user.opened, 0);
  check(
    'no work for users that have left',
    wasted <= WASTED_SHARE_MAX * handshakes,
    `${wasted} of ${handshakes} handshakes`,
  );

  const { table } = survivor.core.placement;
  const away = (): number =>
    returning.filter(({ user, node }) => node !== table.ownerOf(table.slotOf(`@${user}`))).length;
  const movedBy = world.now + MOVING_MS_PER_LEAST_MS * limitMs;
  do world.run(world.now + 2_000);
  while (violations.length === 0 && away() > 0 && world.now < movedBy);
  if (violations.length === 0) {
    check('users end up at home', away() === 0, `${away()} users are not served by their homes`);
    const wrong = returning.filter(({ user, received }) => String(received) !== user);
    check('each message once', wrong.length === 0, `${wrong[0]?.user} has received [${wrong[0]?.received}]`);
  }
  return { violations, hash: world.trace.hash, returning: returning.length, tookMs, leastMs, attempts, handshakes };
}

/** Returns a world in which all users have been connected for a while. */
function createWorld(
  { seed, profile, users, handshakesPerSecond, roundTripsMs }: StormScenario,
  state: { isSlow: boolean; handshakes: number },
  onTraceLine?: (line: string) => void,
): World {
  const urls = Array.from({ length: NODES }, (_, i) => `http://10.0.0.${i}:7400`);
  const options = {
    slots: 64,
    channels: CHANNELS_DEFAULTS,
    timing: TIMINGS.local,
    seeds: urls,
    sessionsPerSecond: 6_000,
    log: (_host: number, topic: string, text: string) => assert(topic !== 'misbehaved', text),
  };
  const capacity = {
    handshakeMs: () => (state.isSlow ? 1_000 / handshakesPerSecond : 0.1),
    onHandshake: () => void state.handshakes++,
  };
  const world = new World({
    seed,
    hosts: NODES + users,
    network: { ...LAN, lossMode: 'break', dialTimeoutMs: 5_000, idleMs: 120_000 },
    ...(onTraceLine && { onTraceLine }),
    program: (ports) =>
      ports.host < NODES
        ? new LimitedNodeProgram(options, capacity, ports)
        : new ReturningUser(`user${ports.host}`, { urls, roundTripsMs, isImpatient: profile === 'impatient' }, ports),
  });
  const pauseMs = state.isSlow ? 1_000 / handshakesPerSecond : 2;
  for (const { index: host } of world.hosts) {
    world.at(host < NODES ? 20 * host : USERS_START_MS + host * pauseMs, () => world.start(host));
  }
  world.run(USERS_START_MS + users * pauseMs + 10_000);
  return world;
}

/** Sends each user its own name. */
function publishToEach(node: LimitedNodeProgram, users: readonly ReturningUser[]): void {
  node.withCore((core, now) => {
    for (const { user } of users) {
      const message = { channel: `@${user}`, user: '', explicitId: user, publisher: '', seq: 0, data: `"${user}"` };
      core.publish({ ...message, firstTriedAt: now, done: () => undefined }, now);
    }
  }, node.core.slices.now);
}
