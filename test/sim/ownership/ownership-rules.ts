/**
 * Checks which nodes own slots whenever a node adopts a table or changes its own state. A newcomer owns nothing before it
 * declares itself `alive`, and it may only do that once it has fetched the entries of its slots, or has tried for `prepareMs`. A
 * leaving node owns its slots until it declares itself `left`. Every node uses the table that follows from its own view.
 */

import type { ClusterEvent } from '../../../lib/core/cluster/events.js';
import type { NodeState } from '../../../lib/core/host/ports.js';
import { LIFECYCLE_TIMES } from '../../../lib/core/lifecycle.js';
import type { Generation, NodeId } from '../../../lib/wire/ids.js';
import type { World } from '../world.js';
import { tableMembers } from './agreement.js';
import { DIAL_TIMEOUT_MS } from './bounds.js';
import type { NodeProgram, NodeProgramListener } from './node-program.js';
import type { SlotOutages } from './outages.js';
import type { GroundTruth } from './truth.js';

export type OwnershipRule =
  | 'a newcomer owns nothing'
  | 'a newcomer knows the dead'
  | 'alive only when prepared'
  | 'one cluster is founded'
  | 'a leaving node owns its slots'
  | 'the table follows the view'
  | 'every slot has an owner'
  | 'one table in the end'
  | 'the table stays'
  | 'no frame is refused'
  | 'no crash';

/** Once the other nodes have known of a death for this long, a newcomer must know of it too. */
const DEATH_KNOWN_AFTER_MS = 1_000;
/** A node that lost all others has dialed their last known addresses within this time. */
const REDIAL_MS = 3_000;
/** A node has dialed its seeds again this long after a fault, even if a dial from before must time out first. */
const SEED_REDIAL_MS = DIAL_TIMEOUT_MS + 250;

export class OwnershipRules implements NodeProgramListener {
  readonly counts = new Map<string, number>();
  /** Whether an event since the last check may have changed which node serves which slot. */
  hasChanged = false;
  readonly #world: World;
  readonly #truth: GroundTruth;
  readonly #outages: SlotOutages;
  readonly #seeds: readonly number[];
  #lastFaultAt = 0;
  readonly #report: (rule: OwnershipRule, what: string) => void;
  /** The processes that declared themselves `alive`, each as `<id> <generation>`. */
  readonly #alive = new Set<string>();
  /** The same for `left`. */
  readonly #left = new Set<string>();
  /** Programs that were `joining` first. The others founded a cluster when they started. */
  readonly #joined = new WeakSet<NodeProgram>();

  constructor(
    world: World,
    truth: GroundTruth,
    outages: SlotOutages,
    seeds: readonly number[],
    report: (rule: OwnershipRule, what: string) => void,
  ) {
    this.#seeds = seeds;
    this.#world = world;
    this.#truth = truth;
    this.#outages = outages;
    this.#report = report;
  }

  /** A fault has just begun or ended. `wasHealthy`: the cluster was healthy until then. */
  onFault(now: number, wasHealthy: boolean): void {
    this.#lastFaultAt = now;
    this.#outages.onFault(now, wasHealthy);
  }

  /** All faults end, so hosts still cut off are connected again. */
  onFaultsEnd(now: number): void {
    this.#lastFaultAt = now;
  }

  onMemberChange(program: NodeProgram, { id, from, to }: Extract<ClusterEvent, { type: 'member' }>): void {
    this.#count(`${from ?? 'new'}→${to}`);
    if (id !== program.id) {
      if (from === 'suspect' && to !== 'failed') this.#outages.onRefutation(id, this.#world.now);
      return;
    }
    this.hasChanged = true;
    const idAndGeneration = `${id} ${program.generation}`;
    if (to === 'alive') {
      if (from === 'joining') {
        this.#checkFounding(program);
        this.#checkPrepared(program);
        this.#checkKnowsDead(program);
      }
      this.#alive.add(idAndGeneration);
    }
    if (to === 'draining' && !this.#alive.has(idAndGeneration))
      this.#report('a newcomer owns nothing', `host ${program.host} drains but was never alive`);
    if (to === 'left') this.#left.add(idAndGeneration);
  }

  onTableChange(program: NodeProgram): void {
    this.hasChanged = true;
    this.#count('table');
    const { host, core } = program;
    const { members } = core.placement.table;
    for (const { id, live } of members) {
      const record = core.membership.get(id)?.record;
      if (record === undefined || !this.#alive.has(`${id} ${record.generation}`))
        this.#report(
          'a newcomer owns nothing',
          `host ${host} has ${id} in its table (live: ${live}), which was never alive`,
        );
    }
    for (const { id, record, state, met } of core.membership.members()) {
      if (record.state !== 'draining' || state === 'failed' || !met) continue;
      if (!members.some((m) => m.id === id && m.live))
        this.#report('a leaving node owns its slots', `host ${host} removed ${id} from its table before it had left`);
    }
    const expected = tableMembers(program).map((m) => `${m.id} ${m.live}`);
    const actual = members.map((m) => `${m.id} ${m.live}`);
    if (expected.join() !== actual.join())
      this.#report('the table follows the view', `host ${host} has ${actual.join()} instead of ${expected.join()}`);
  }

  onStateChange(program: NodeProgram, state: NodeState): void {
    this.hasChanged = true;
    this.#count(state);
    if (state === 'joining') this.#joined.add(program);
    if (state !== 'serving' || this.#joined.has(program)) return;
    // The node founded a cluster. If there is another one, the two must find each other and merge, which counts as a fault.
    this.#count('founded');
    this.#outages.onFault(this.#world.now, false);
  }

  onMisbehaved(program: NodeProgram, why: string): void {
    this.#report('no frame is refused', `host ${program.host}: ${why}`);
  }

  onStop(program: NodeProgram): void {
    this.hasChanged = true;
    this.#outages.onProcessEnd(program.id, this.#left.has(`${program.id} ${program.generation}`));
  }

  /** A newcomer that knows no serving node founds a cluster. There must be no other cluster that it could have joined. */
  #checkFounding(founder: NodeProgram): void {
    const { host, id, core } = founder;
    const isServing = (state: string) => state === 'alive' || state === 'draining' || state === 'suspect';
    const known = core.membership.members();
    if (known.some((m) => m.id !== id && m.record.state !== 'joining' && isServing(m.state))) return;
    this.#count('new cluster');
    if (known.every((m) => m.id === id || m.state === 'failed')) this.#count('new cluster of one');
    const founders = this.#truth.programs.filter((p) => known.some((m) => m.id === p.id && m.state !== 'failed'));
    const youngestAgeMs = Math.min(...founders.map((p) => this.#ageOf(p)));
    // The end of a pause counts as a fault too. `onFault` is not called for it if it comes after `faultsEndAt`.
    const pauseEnds = this.#world.stalls.map(({ until }) => until).filter((until) => until <= this.#world.now);
    const sinceFaultMs = this.#world.now - Math.max(this.#lastFaultAt, ...pauseEnds);
    for (const other of this.#truth.programs) {
      if (other.host === host || other.core.membership.self.state === 'joining' || core.membership.get(other.id))
        continue;
      // the founders dial a seed themselves, but any other node has to dial one of them, which may take longer
      if (
        sinceFaultMs < SEED_REDIAL_MS ||
        (!this.#seeds.includes(other.host) && Math.min(youngestAgeMs, sinceFaultMs) < REDIAL_MS)
      )
        continue;
      if (this.#truth.awake(other.host) && this.#truth.relation(host, other.host) === 'connected')
        this.#report('one cluster is founded', `host ${host} does not know host ${other.host}, which serves`);
    }
  }

  #ageOf({ host, startedAt }: NodeProgram): number {
    return this.#world.now + this.#world.hosts[host]!.process!.clockOffset - startedAt;
  }

  /** If all other nodes declared a member dead a while ago, a newcomer must know that before it owns slots. */
  #checkKnowsDead(newcomer: NodeProgram): void {
    const others = this.#truth.programs.filter(
      ({ host, core }) =>
        host !== newcomer.host &&
        core.state === 'serving' &&
        this.#truth.awake(host) &&
        this.#truth.relation(host, newcomer.host) === 'connected',
    );
    // after a pause, a process runs its due timers before it reads what arrived meanwhile, so it may not know of the death yet
    const hasJustWoken = this.#world.stalls.some(
      ({ host, until }) => host === newcomer.host && this.#world.now - until < DEATH_KNOWN_AFTER_MS,
    );
    if (others.length === 0 || hasJustWoken) return;
    for (const { id, state, record } of newcomer.core.membership.members()) {
      const isViewRight =
        state === 'failed' || state === 'left' || this.#truth.programOn(this.#truth.hostOf(id)) !== undefined;
      if (!isViewRight && others.every((other) => this.#hasDeclaredDead(other, id, record.generation)))
        this.#report('a newcomer knows the dead', `host ${newcomer.host} became alive and sees ${id} as ${state}`);
    }
  }

  /** False if only an earlier process of the member was declared dead. */
  #hasDeclaredDead({ host, core }: NodeProgram, id: NodeId, generation: Generation): boolean {
    const member = core.membership.get(id);
    const now = this.#world.now + this.#world.hosts[host]!.process!.clockOffset;
    if (member === undefined || member.record.generation < generation) return false;
    return member.state === 'failed' && now - member.stateSince >= DEATH_KNOWN_AFTER_MS;
  }

  /** A newcomer must have fetched its entries, or have tried for `prepareMs`, unless no live member could have sent any. */
  #checkPrepared(program: NodeProgram): void {
    const { core, host, id } = program;
    if (core.handover.isPrepared) return;
    const ageMs = this.#ageOf(program);
    const others = core.membership.members().filter((m) => m.id !== id && m.state !== 'failed' && m.state !== 'left');
    if (others.length > 0 && ageMs < LIFECYCLE_TIMES.prepareMs)
      this.#report('alive only when prepared', `host ${host} became alive unprepared after ${ageMs.toFixed(0)} ms`);
    this.#count('alive unprepared');
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }
}
