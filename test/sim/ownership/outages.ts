/**
 * Measures how long a slot has no working owner, in the view of each serving node (the observer). An owner works if its process
 * runs, is not paused, can be reached, and is the owner in its own table too. The times are exact, because the slots are checked
 * whenever a process, a link or a table changes.
 */

import type { MembershipTiming } from '../../../lib/core/cluster/membership/options.js';
import type { Table } from '../../../lib/core/cluster/table/table.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import { type Cause, DIAL_TIMEOUT_MS, ownerlessBoundMs, severalFaultsBoundMs } from './bounds.js';
import type { NodeProgram } from './node-program.js';
import type { GroundTruth } from './truth.js';

/**
 * Slots that lost the same owner at the time `since`, in the view of one node. For fields without a comment, see
 * `Circumstances` in bounds.ts.
 */
export interface SlotOutage {
  /** Host of the node that sees the outage. */
  readonly observer: number;
  /** The owner in the observer's table. */
  readonly owner: NodeId;
  readonly since: number;
  readonly firstSlot: number;
  readonly nodes: number;
  readonly sideSize: number;
  readonly refutations: number;
  readonly afterSilence: boolean;
  readonly hasCutLink: boolean;
  readonly cause: Cause;
  returned: boolean;
  health: number;
  /** The cluster was healthy before the fault that caused this outage, and no fault has begun or ended since. */
  isOnlyFault: boolean;
  /** Number of slots that still lack their owner. */
  slots: number;
  /** When a slot of the outage most recently got an owner again; 0 if none has. */
  endedAt: number;
}

export interface MeasuredOutage {
  readonly outage: SlotOutage;
  readonly ms: number;
  readonly boundMs: number;
}

interface Observer {
  readonly program: NodeProgram;
  /** When the process began to serve, or to serve again after a pause. */
  readonly servesSince: number;
  /** By slot: the current outage. */
  readonly outages: (SlotOutage | undefined)[];
}

/** Why an owner does not serve its slots for an observer, or `served`. `unclear`: some paths between them work only one way. */
type OwnerState = Cause | 'served' | 'unclear';

/** Suspicions refuted longer ago no longer delay the next one (`FLAPPING_WINDOW_MS` in suspicions.ts). */
const REFUTATIONS_COUNT_MS = 60_000;

export class SlotOutages {
  readonly measured: MeasuredOutage[] = [];
  readonly #truth: GroundTruth;
  readonly #timing: MembershipTiming;
  readonly #hosts: number;
  readonly #report: (what: string) => void;
  /** By host. */
  readonly #observers = new Map<number, Observer>();
  /** When suspicions of a node were refuted. */
  readonly #refutedAt = new Map<NodeId, number[]>();
  /** Nodes that left the cluster before their processes ended. */
  readonly #left = new Set<NodeId>();
  /** When dials to a node's address last timed out instead of being refused. */
  readonly #silentAt = new Map<NodeId, number>();
  /** When the cluster was last healthy; −∞ if there were several faults since then. */
  #healthyAt = Number.NEGATIVE_INFINITY;
  #lastFaultAt = 0;

  constructor(truth: GroundTruth, timing: MembershipTiming, hosts: number, report: (what: string) => void) {
    this.#truth = truth;
    this.#timing = timing;
    this.#hosts = hosts;
    this.#report = report;
  }

  /** A fault has just begun or ended. `wasHealthy`: the cluster was healthy until then. */
  onFault(now: number, wasHealthy: boolean): void {
    this.#lastFaultAt = now;
    this.#healthyAt = wasHealthy ? now : Number.NEGATIVE_INFINITY;
    for (const { outages } of this.#observers.values())
      for (const outage of outages) if (outage) outage.isOnlyFault = false;
  }

  /** All nodes have a correct view, so earlier faults no longer count. */
  onHealthy(now: number): void {
    this.#healthyAt = now;
  }

  /** A node received the refutation of a suspicion of node `id`. */
  onRefutation(id: NodeId, now: number): void {
    const times = this.#refutedAt.get(id) ?? [];
    times.push(now);
    this.#refutedAt.set(id, times);
  }

  /** A process ended. `hadLeft`: the node had left the cluster before. */
  onProcessEnd(id: NodeId, hadLeft: boolean): void {
    if (hadLeft) this.#left.add(id);
    else this.#left.delete(id);
  }

  check(now: number): void {
    for (let host = 0; host < this.#hosts; host++) {
      const program = this.#truth.programOn(host);
      const known = this.#observers.get(host);
      if (program === undefined || !this.#isObserver(program)) {
        // an outage only counts while its observer works
        this.#observers.delete(host);
        continue;
      }
      const observer = known?.program === program ? known : { program, servesSince: now, outages: [] };
      this.#observers.set(host, observer);
      this.#checkObserver(observer, now);
    }
  }

  #isObserver({ host, core }: NodeProgram): boolean {
    return this.#truth.awake(host) && (core.state === 'serving' || core.state === 'draining');
  }

  #checkObserver(observer: Observer, now: number): void {
    const { program, outages } = observer;
    const { table } = program.core.placement;
    const states = table.members.map(({ id }) => this.#stateOf(program, id, now));
    /** Outages that begin now, one for each owner. */
    const newOutages = new Map<NodeId, SlotOutage>();
    const { health } = program.core.membership.sizes();
    for (let slot = 0; slot < table.owners.length; slot++) {
      const index = table.owners[slot]!;
      const owner = table.members[index]?.id;
      // only a table without live members lacks owners, and that is not an outage
      const state = owner === undefined ? 'served' : this.#stateOfSlot(states[index]!, owner, slot);
      let outage = outages[slot];
      if (outage !== undefined && (state === 'served' || state === 'unclear' || outage.owner !== owner)) {
        if (this.#isTooLong(outage, now)) return this.#reportViolation(outage, now);
        this.#endForSlot(outage, now, state !== 'unclear');
        outages[slot] = undefined;
        outage = undefined;
      }
      if (state === 'served' || state === 'unclear' || owner === undefined) continue;
      if (outage === undefined) {
        outage = newOutages.get(owner) ?? this.#begin(observer, table, owner, state, slot, now);
        newOutages.set(owner, outage);
        outage.slots++;
        outages[slot] = outage;
      } else if (state === 'handover' && outage.cause !== 'handover') outage.returned = true;
      if (health > outage.health) outage.health = health;
      if (this.#isTooLong(outage, now)) return this.#reportViolation(outage, now);
    }
  }

  /** Whether the member could serve any slots for this observer. */
  #stateOf({ host }: NodeProgram, id: NodeId, now: number): OwnerState {
    const other = this.#truth.hostOf(id);
    if (other === host) return 'served';
    const program = this.#truth.programOn(other);
    if (program === undefined && this.#truth.silent(other)) {
      this.#silentAt.set(id, now);
      return 'silent';
    }
    if (program !== undefined && this.#truth.paused(other)) return 'paused';
    if (this.#truth.isCut(host, other)) this.#silentAt.set(id, now);
    const relation = this.#truth.relation(host, other);
    // If the process on the other side of a partition has ended too, this node cannot notice that, so the partition is the cause.
    if (relation !== 'connected') return relation === 'separated' ? 'cut off' : 'unclear';
    if (program !== undefined) return 'served';
    return this.#left.has(id) ? 'left' : 'killed';
  }

  /** Whether the owner serves this slot. `state`: whether it could serve any. It must also know that it owns the slot. */
  #stateOfSlot(state: OwnerState, owner: NodeId, slot: number): OwnerState {
    if (state !== 'served') return state;
    const { table } = this.#truth.programOn(this.#truth.hostOf(owner))!.core.placement;
    return table.ownerOf(slot) === owner ? 'served' : 'handover';
  }

  #begin(
    { program, servesSince }: Observer,
    table: Table,
    owner: NodeId,
    cause: Cause,
    slot: number,
    now: number,
  ): SlotOutage {
    const refutations = this.#refutedAt.get(owner)?.filter((at) => now - at < REFUTATIONS_COUNT_MS).length ?? 0;
    const sideSize = this.#truth.sideSizeOf(program.host);
    return {
      observer: program.host,
      owner,
      since: now,
      firstSlot: slot,
      // the table lacks nodes that are joining, but they are probed too
      nodes: Math.max(table.members.filter((m) => m.live).length, sideSize + 1),
      sideSize,
      refutations,
      afterSilence: now - (this.#silentAt.get(owner) ?? Number.NEGATIVE_INFINITY) < DIAL_TIMEOUT_MS,
      hasCutLink: this.#truth.hasCutLink(program.host),
      cause,
      returned: false,
      health: 0,
      // a node that started after the fault may still have an old table, so the bound for one fault does not apply
      isOnlyFault: servesSince < this.#healthyAt && !(cause === 'handover' && this.#startedAfterFault(owner)),
      slots: 0,
      endedAt: 0,
    };
  }

  /** The slot is served again or has another owner. `isCertain`: false if that is `unclear`. */
  #endForSlot(outage: SlotOutage, now: number, isCertain: boolean): void {
    outage.slots--;
    if (isCertain) outage.endedAt = now;
    if (outage.slots > 0 || outage.endedAt === 0) return;
    this.measured.push({ outage, ms: outage.endedAt - outage.since, boundMs: this.#boundOf(outage) });
  }

  #startedAfterFault(owner: NodeId): boolean {
    const observer = this.#observers.get(this.#truth.hostOf(owner));
    return observer === undefined || observer.servesSince >= this.#healthyAt;
  }

  /** Whether the outage exceeds its bound, which is counted from the last fault if there were several. */
  #isTooLong(outage: SlotOutage, now: number): boolean {
    const from = outage.isOnlyFault ? outage.since : Math.max(outage.since, this.#lastFaultAt);
    return now - from > this.#boundOf(outage);
  }

  #boundOf(outage: SlotOutage): number {
    return outage.isOnlyFault
      ? ownerlessBoundMs(this.#timing, outage)
      : severalFaultsBoundMs(this.#timing, this.#hosts);
  }

  #reportViolation(outage: SlotOutage, now: number): void {
    const { observer, owner, firstSlot, cause, returned, isOnlyFault, nodes, sideSize, health, refutations } = outage;
    const bound = this.#boundOf(outage).toFixed(0);
    this.#report(
      `in the table of host ${observer}, slot ${firstSlot} and others belong to host ${this.#truth.hostOf(owner)} (${cause}${returned ? ', returned' : ''}), which does not serve them, for ${(now - outage.since).toFixed(0)} ms; bound ${bound} (${isOnlyFault ? 'one fault' : 'several faults'}, ${nodes} nodes, side ${sideSize}, health ${health}, refutations ${refutations})`,
    );
  }
}
