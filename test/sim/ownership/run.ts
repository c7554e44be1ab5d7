/**
 * Runs one ownership scenario. During the faults, no node may own slots too early and no slot may lack an owner for too long.
 * Then the faults stop. By a deadline that is derived from the timing, all nodes must have the same table, and keep it.
 */

import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { LIFECYCLE_TIMES } from '../../../lib/core/lifecycle.js';
import { convergenceDeadlineMs } from '../membership/run.js';
import { LAN } from '../network-options.js';
import { World } from '../world.js';
import { endOf, type Fault } from '../world-faults.js';
import { SeededRandom } from '../world-random.js';
import { findDisagreement } from './agreement.js';
import { NodeProgram } from './node-program.js';
import { type MeasuredOutage, SlotOutages } from './outages.js';
import { type OwnershipRule, OwnershipRules } from './ownership-rules.js';
import type { OwnershipScenario } from './scenario.js';
import { GroundTruth } from './truth.js';

export interface OwnershipViolation {
  readonly rule: OwnershipRule;
  readonly time: number;
  readonly what: string;
}

export interface OwnershipOutcome {
  readonly scenario: OwnershipScenario;
  readonly hash: string;
  readonly events: number;
  readonly violations: readonly OwnershipViolation[];
  readonly outages: readonly MeasuredOutage[];
  /** How often each kind of fault took effect and each kind of event happened. */
  readonly counts: ReadonlyMap<string, number>;
  /** The time from the end of the faults until all nodes agreed; undefined if they did not. */
  readonly convergedMs: number | undefined;
}

/** This file's own stream of random numbers (world-random.ts). */
const RANDOM_STREAM = 7;
const CHECK_INTERVAL_MS = 250;
/** For this long, the table must stay the same at the end. */
const TABLE_STABLE_MS = 1_500;
/** Tables may briefly differ after a node forgets a dead member. So a difference only counts if it outlasts this many checks. */
const FORGETTING_CHECKS = 8;
/** The cluster is checked this long before and after each moment at which a fault begins or ends. */
const FAULT_MARGIN_MS = 1e-4;

export interface OwnershipRunOptions {
  /** Called with each line of the trace. */
  readonly onTraceLine?: (line: string) => void;
  /** Report only violations of this rule. */
  readonly onlyRule?: OwnershipRule;
}

export function runOwnership(
  scenario: OwnershipScenario,
  { onTraceLine, onlyRule }: OwnershipRunOptions = {},
): OwnershipOutcome {
  const violations: OwnershipViolation[] = [];
  const report = (rule: OwnershipRule, what: string): void => {
    if (violations.length < 20 && (onlyRule === undefined || onlyRule === rule))
      violations.push({ rule, time: world.now, what });
  };
  const { hosts } = scenario;
  const world: World = new World({
    seed: scenario.seed,
    hosts,
    network: { ...LAN, lossMode: 'break', killLosesSuffix: true, typeOf: () => 'frame' },
    faults: scenario.faults,
    ...(onTraceLine === undefined ? {} : { onTraceLine: onTraceLine }),
    program: (ports) =>
      new NodeProgram(
        {
          table: scenario.table,
          channels: scenario.channels,
          timing: scenario.timing,
          seeds: scenario.seeds.map((seed) => world.hosts[seed]!.url),
          drainTimeoutMs: scenario.drainTimeoutMs,
          listener: rules,
        },
        ports,
      ),
  });
  const truth = new GroundTruth(world);
  const outages = new SlotOutages(truth, scenario.timing, hosts, (what) => report('every slot has an owner', what));
  const rules = new OwnershipRules(world, truth, outages, scenario.seeds, report);
  const run = new CheckedRun(world, truth, outages, rules, scenario, () => violations.length > 0);
  let convergedMs: number | undefined;
  try {
    run.runFaults();
    if (violations.length === 0) convergedMs = recover(world, truth, run, scenario, report);
  } catch (error) {
    report('no crash', error instanceof Error ? (error.stack ?? error.message) : String(error));
  }
  const counts = new Map<string, number>(rules.counts);
  for (const [kind, times] of world.faultCounts) counts.set(kind, times);
  return {
    scenario,
    hash: world.trace.hash,
    events: world.trace.eventCount,
    violations,
    outages: outages.measured,
    counts,
    convergedMs,
  };
}

/** Runs the world and checks the rules after every event that matters to them. */
class CheckedRun {
  readonly #world: World;
  readonly #truth: GroundTruth;
  readonly #outages: SlotOutages;
  readonly #rules: OwnershipRules;
  readonly #scenario: OwnershipScenario;
  readonly #hasFailed: () => boolean;

  constructor(
    world: World,
    truth: GroundTruth,
    outages: SlotOutages,
    rules: OwnershipRules,
    scenario: OwnershipScenario,
    hasFailed: () => boolean,
  ) {
    this.#world = world;
    this.#truth = truth;
    this.#outages = outages;
    this.#rules = rules;
    this.#scenario = scenario;
    this.#hasFailed = hasFailed;
  }

  runFaults(): void {
    const { faults, faultsEndAt } = this.#scenario;
    const beginningsAndEnds = faults.flatMap((fault) => [
      { at: fault.at, fault },
      ...(endOf(fault) > fault.at ? [{ at: endOf(fault), fault }] : []),
    ]);
    beginningsAndEnds.sort((a, b) => a.at - b.at);
    for (const { at, fault } of beginningsAndEnds) {
      if (at > faultsEndAt) break;
      if (!this.runUntil(at - FAULT_MARGIN_MS)) return;
      const wasHealthy = this.#isHealthy();
      const onFault = this.#disturbs(fault) ? () => this.#rules.onFault(this.#world.now, wasHealthy) : undefined;
      if (!this.runUntil(at + FAULT_MARGIN_MS, onFault)) return;
    }
    this.runUntil(faultsEndAt);
    this.#rules.onFaultsEnd(this.#world.now);
  }

  /** Returns false if a rule was broken. `beforeNextCheck` is called once, just before the rules are checked again. */
  runUntil(at: number, beforeNextCheck?: () => void): boolean {
    const world = this.#world;
    let callFirst = beforeNextCheck;
    const check = (): boolean => {
      if (this.#rules.hasChanged || callFirst) {
        this.#rules.hasChanged = false;
        callFirst?.();
        callFirst = undefined;
        this.#truth.refresh();
        this.#outages.check(world.now);
      }
      return this.#hasFailed();
    };
    while (world.now < at) {
      world.run(Math.min(at, (Math.floor(world.now / CHECK_INTERVAL_MS) + 1) * CHECK_INTERVAL_MS), check);
      if (this.#hasFailed()) return false;
      this.#truth.refresh();
      this.#outages.check(world.now);
      if (this.#isHealthy()) this.#outages.onHealthy(world.now);
    }
    callFirst?.();
    return !this.#hasFailed();
  }

  /** Whether the fault disturbs a running node. The start of a node that did not run, and a drain, do not. */
  #disturbs(fault: Fault): boolean {
    if (fault.kind === 'command') return false;
    return fault.kind !== 'restart' || this.#truth.programOn(fault.host) !== undefined;
  }

  /** Whether every serving node sees every member in its true state, suspects none, and has full local health (0). */
  #isHealthy(): boolean {
    const truth = this.#truth;
    truth.refresh();
    if (!truth.isUndisturbed) return false;
    const { programs } = truth;
    return programs.every(({ core }) => {
      if (core.state !== 'serving' && core.state !== 'draining') return true;
      const { health, suspects } = core.membership.sizes();
      if (health > 0 || suspects > 0) return false;
      const members = core.membership.members();
      return (
        members.every(({ id, state, record }) => {
          const other = truth.programOn(truth.hostOf(id));
          const isDead = state === 'failed' || state === 'left';
          return other === undefined ? isDead : !isDead && record.generation === other.generation;
        }) && programs.every((other) => other.core.state === 'joining' || core.membership.get(other.id) !== undefined)
      );
    });
  }
}

/** Repairs the network and restarts most dead nodes. Returns the time until all nodes agreed; undefined if they did not. */
function recover(
  world: World,
  truth: GroundTruth,
  run: CheckedRun,
  { seed, hosts, timing, drainTimeoutMs, table }: OwnershipScenario,
  report: (rule: OwnershipRule, what: string) => void,
): number | undefined {
  const random = new SeededRandom(seed, RANDOM_STREAM);
  world.conditions.endAll();
  const restarts = world.hosts.map(({ index }) => index === 0 || random.chance(0.6));
  // at least two nodes must run, because a single one would wait for the others forever
  if (hosts > 1 && !world.hosts.some(({ index, process }) => index > 0 && (restarts[index] || process)))
    restarts[1] = true;
  const from = world.now;
  const startMissing = (): void => {
    for (const host of world.hosts) if (host.process === undefined && restarts[host.index]) world.start(host.index);
  };
  startMissing();
  const leavingMs = drainTimeoutMs + TIMEOUTS.lingerMs + TIMEOUTS.extraLingerMs;
  const deadline =
    from + convergenceDeadlineMs(timing, hosts) + leavingMs + LIFECYCLE_TIMES.prepareMs + LIFECYCLE_TIMES.adoptionMs;
  let problem: string | undefined = 'not checked yet';
  while (world.now < deadline && problem !== undefined) {
    if (!run.runUntil(world.now + CHECK_INTERVAL_MS)) return undefined;
    // a node that was draining may have exited meanwhile
    startMissing();
    problem = findDisagreement(truth, table);
  }
  if (problem !== undefined) {
    report('one table in the end', problem);
    return undefined;
  }
  const convergedMs = world.now - from;
  if (!run.runUntil(world.now + TABLE_STABLE_MS)) return undefined;
  problem = findDisagreement(truth, table);
  for (let step = 0; step < FORGETTING_CHECKS && problem !== undefined; step++) {
    if (!run.runUntil(world.now + CHECK_INTERVAL_MS)) return undefined;
    problem = findDisagreement(truth, table);
  }
  if (problem !== undefined) report('the table stays', problem);
  return convergedMs;
}
