/**
 * Runs one membership scenario. During the faults, the checkers look for what must never happen. Then the faults stop, and the
 * cluster must recover in time. Finally one node is killed and one falls silent, and the others must notice both in time.
 */
import type { MembershipTiming } from '../../../lib/core/cluster/membership/options.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import { LAN } from '../network-options.js';
import { World } from '../world.js';
import { SeededRandom } from '../world-random.js';
import { Checkers, type MembershipRule, type MembershipViolation } from './checkers.js';
import { frameCodec, frameSize, frameType, idOfNumber, MemberProgram } from './member-program.js';
import type { MembershipScenario } from './scenario.js';

export interface MembershipOutcome {
  readonly scenario: MembershipScenario;
  readonly hash: string;
  /** Number of events in the trace. */
  readonly events: number;
  readonly violations: readonly MembershipViolation[];
  /** How often each kind of fault took effect and each kind of event happened. */
  readonly counts: ReadonlyMap<string, number>;
  /** The time from the end of the faults until all nodes agreed; undefined if they did not. */
  readonly convergedMs: number | undefined;
}

/** This file's own stream of random numbers (world-random.ts). */
const RANDOM_STREAM = 4;
const SAMPLE_INTERVAL_MS = 1_000;
const AGREEMENT_CHECK_INTERVAL_MS = 250;
/** For this long, all nodes must stay in agreement. */
const STABLE_MS = 6_000;
/** Nodes may briefly disagree after one forgets a dead member. A disagreement only counts if it outlasts this many checks. */
const FORGETTING_CHECKS = 12;
/** A killed node's host refuses connections, so the others notice its death within this time. */
const KILL_DETECTED_MS = 600;
/** Frames that a node may send each second while nothing changes. */
const FRAMES_PER_SECOND_MAX = 25;

/**
 * The time after the last fault within which all nodes must agree: the longest times to find each other again, to time out a
 * suspicion, to probe and to compare views, and a margin of 5 s.
 */
export function convergenceDeadlineMs(timing: MembershipTiming, hosts: number): number {
  // In each half of a split cluster, a node dials a lost member or an absent seed this often on average (reconnector.ts).
  const dialIntervalMs = Math.max(1_000, 500 * hosts) / timing.reconnectPerSecond;
  // The probability that nobody dials for 14 average intervals is e^−14, about 1e-6. The time is doubled, because half of the
  // dials may go to absent seeds.
  const reconnectMs = 14 * 2 * Math.max(500, dialIntervalMs / Math.max(1, hosts));
  const suspicionMs = timing.suspicionMinMs * timing.suspicionMaxFactor;
  // three probes by a node with the worst local health
  const probeMs = timing.probeIntervalMs * (timing.healthMax + 1) * 3;
  // Differences spread to all nodes in about log2(hosts) comparisons of views. Four more are allowed.
  const compareMs = timing.syncDelayMs * 2 * (4 + Math.ceil(Math.log2(hosts + 1)));
  return 5_000 + reconnectMs + suspicionMs + probeMs + compareMs;
}

export function runMembership(scenario: MembershipScenario, onTraceLine?: (line: string) => void): MembershipOutcome {
  const checkers = new Checkers(
    scenario.faults,
    scenario.baseLoss,
    // the id that the last two hosts share
    scenario.twins ? idOfNumber(scenario.hosts - 2) : undefined,
  );
  const { hosts, timing } = scenario;
  const url = (host: number): string => world.hosts[host]?.url ?? '';
  const world = new World({
    seed: scenario.seed,
    hosts,
    network: {
      ...LAN,
      idleMs: 8_000,
      sizeOf: frameSize,
      typeOf: frameType,
      ...(scenario.codec ? { codec: frameCodec } : {}),
    },
    faults: scenario.faults,
    triggers: scenario.triggers,
    program: (ports) =>
      new MemberProgram(
        {
          timing,
          seeds: () => scenario.seeds.map(url),
          identityOf: (host) => (scenario.twins && host === hosts - 1 ? hosts - 2 : host),
          weightOf: (host) => 1 + (host % 3),
        },
        ports,
        checkers,
      ),
    ...(onTraceLine ? { onTraceLine } : {}),
  });
  checkers.world = world;
  world.conditions.baseLoss = scenario.baseLoss;
  const random = new SeededRandom(scenario.seed, RANDOM_STREAM);
  const hasFailed = () => checkers.violations.length > 0;
  const runUntil = (until: number) => {
    while (world.now < until && !hasFailed()) {
      world.run(Math.min(until, world.now + SAMPLE_INTERVAL_MS), hasFailed);
      checkers.sample();
    }
  };
  runUntil(scenario.faultsEndAt);
  if (!hasFailed()) recover(world, checkers, scenario, random, runUntil);
  const counts = new Map(checkers.counts);
  for (const [kind, times] of world.faultCounts) counts.set(kind, times);
  const { counters } = world.network;
  for (const [name, times] of Object.entries(counters)) counts.set(`network ${name}`, times as number);
  return {
    scenario,
    hash: world.trace.hash,
    events: world.trace.eventCount,
    violations: checkers.violations,
    counts,
    convergedMs: counts.get('converged ms'),
  };
}

/** Ends the faults and restarts most dead nodes. Then all nodes must agree, stay in agreement, and notice a dead node in time. */
function recover(
  world: World,
  checkers: Checkers,
  scenario: MembershipScenario,
  random: SeededRandom,
  runUntil: (until: number) => void,
): void {
  const { timing, hosts } = scenario;
  world.conditions.endAll();
  world.disableTriggers();
  // after the long partition of `heals`, only earlier suspicions may still get running members declared dead
  if (scenario.profile === 'heals') checkers.healedAt = world.now;
  world.conditions.baseLoss = 0;
  for (const host of world.hosts) {
    // All seed nodes restart, because a joining node that reaches no other waits for them instead of founding a cluster.
    const restarts = random.chance(0.7) || scenario.seeds.includes(host.index);
    // With `heals` no node restarts, because the sides must find each other even if a seed node is dead.
    if (scenario.profile === 'heals') break;
    if (!host.process && restarts && !(scenario.twins && host.index === hosts - 1)) world.start(host.index);
  }
  const deadline = world.now + convergenceDeadlineMs(timing, hosts);
  let problem: string | undefined = 'not checked yet';
  while (world.now < deadline && problem !== undefined && checkers.violations.length === 0) {
    world.run(world.now + AGREEMENT_CHECK_INTERVAL_MS, () => checkers.violations.length > 0);
    problem = checkers.findDisagreement();
  }
  if (checkers.violations.length > 0) return;
  if (problem !== undefined) return checkers.addViolation('converges', problem);
  checkers.counts.set('converged ms', world.now - scenario.faultsEndAt);
  const sentBefore = world.network.counters.messages;
  const stableFrom = world.now;
  runUntil(world.now + STABLE_MS);
  problem = checkers.findDisagreement();
  for (let check = 0; check < FORGETTING_CHECKS && problem !== undefined; check++) {
    world.run(world.now + AGREEMENT_CHECK_INTERVAL_MS);
    problem = checkers.findDisagreement();
  }
  if (problem !== undefined) checkers.addViolation('stays converged', problem);
  const framesPerSecond = (world.network.counters.messages - sentBefore) / hosts / ((world.now - stableFrom) / 1_000);
  if (framesPerSecond > FRAMES_PER_SECOND_MAX)
    checkers.addViolation(
      'few messages when nothing changes',
      `each node sends ${framesPerSecond.toFixed(0)} frames a second`,
    );
  if (hosts < 2 || checkers.violations.length > 0) return;
  checkDetection(world, checkers, random, 'kill', KILL_DETECTED_MS, 'a killed node is detected at once');
  // the cluster settles before the next death
  runUntil(world.now + 3_000);
  // A node probes each neighbour within two rounds. As a margin, four probes are added and the time is doubled.
  const probesMs = timing.probeIntervalMs * (2 * Math.min(hosts, 2 * timing.neighbours) + 4) * 2;
  const silentMs = timing.suspicionMinMs + probesMs + 2_000;
  checkDetection(world, checkers, random, 'silence', silentMs, 'a silent node is detected in time');
}

/** Stops a random node. All others must notice within `withinMs`. */
function checkDetection(
  world: World,
  checkers: Checkers,
  random: SeededRandom,
  how: 'kill' | 'silence',
  withinMs: number,
  rule: MembershipRule,
): void {
  const running = world.hosts.filter((host) => host.process);
  if (running.length < 2 || checkers.violations.length > 0) return;
  const victim = random.pick(running);
  const id = victim.process?.program.id as NodeId;
  world.stop(victim.index, how);
  const until = world.now + withinMs;
  const unaware = () =>
    running.filter((host) => {
      const state = checkers.program(host.index)?.membership.get(id)?.state;
      return host !== victim && state !== undefined && state !== 'failed' && state !== 'left';
    });
  while (world.now < until && unaware().length > 0) world.run(world.now + 50);
  const late = unaware();
  if (late.length > 0) checkers.addViolation(rule, `${late.length} nodes still see host ${victim.index} as live`);
}
