/**
 * Decides whether this node can know that a key is free, which it must before it grants a claim (a publish with `ifAbsent`).
 * It cannot while absent members may hold a value that no other node has, or may be granting claims themselves. See "One
 * winner" in docs/design/keys.md.
 */

import type { NodeId } from '../../wire/ids.js';
import type { MemberRecord } from '../../wire/peer/membership.js';
import { NOT_URGENT, type Timers } from '../runtime/timers.js';
import type { Membership } from './membership/membership.js';
import type { MemberMemory } from './membership/memory.js';
import { hasSuccessor } from './membership/successor.js';
import type { Member, MemberState } from './membership/types.js';
import type { PeerNetwork } from './peer-network.js';
import { RecentArrivals } from './recent-arrivals.js';

const REVIEW_INTERVAL_MS = 1_000;
/** A suspicion that other nodes confirm ends after 1.33 lease periods, and a deploy then forgets the nodes that it has killed. */
const PASSING_LEASES = 1.5;
/** The members behind a partition are noticed one by one. A claim must get its answer before the last one is. */
const PASSING_LEASES_MAX = 3.5;

/** `passing`: the members have just changed, so the doubt may be over in a moment. */
export type ClaimDoubt = 'none' | 'passing' | 'lasting';

interface Absence {
  readonly record: MemberRecord;
  /** A member that is `joining`, `alive` or `draining` is on its way back. */
  readonly state: MemberState;
  readonly changedAt: number;
  readonly forgottenAt?: number;
  /** It has had slots, so it may hold values. */
  readonly hasJoined: boolean;
  /** Its address has refused a connection, or it has restarted. A closed link proves nothing, because firewalls close links too. */
  hasEnded: boolean;
  /** Its link closed while it still answered. */
  readonly hasHungUp: boolean;
  /**
   * When it fell silent, neither side had enough nodes to stop the other, as in a pair. It may have found new or returning peers
   * too, so those on this side prove nothing.
   */
  isOtherHalf: boolean;
  /**
   * It fell silent along with enough others to form a side. If those return, it may find new peers, and its side may have repaired
   * the absence of this one. So its own repair proves nothing.
   */
  wasInOtherSide: boolean;
  /** This node was still joining, so only the repair of the absence shows that the member is not the other half of a pair. */
  readonly precedesJoin: boolean;
  /** It was stopped together with this node's previous process, and may have gone on to acknowledge writes alone. */
  readonly mayHaveStoppedLast: boolean;
}

interface AbsenceParts {
  readonly ports: { warn?(text: string): void };
  readonly timers: Timers;
  readonly membership: Pick<Membership, 'self' | 'members' | 'recordOf' | 'isGone'>;
  readonly memberMemory: Pick<MemberMemory, 'hasStoppedWithPreviousProcess' | 'isRejoining'>;
  readonly network: Pick<PeerNetwork, 'isRefusing'>;
  readonly deploys: { hasHungUp(id: NodeId): boolean };
  readonly repairs: { isRepaired(id: NodeId): boolean };
}

export class AbsentMembers {
  readonly #parts: AbsenceParts;
  /** This many nodes may hold the only copies of a value. With `acks` 1, the loss of a single node's values is accepted. */
  readonly #holdersMin: number;
  readonly #areAbsencesRepaired: boolean;
  readonly #leaseMs: number;
  readonly #absences = new Map<NodeId, Absence>();
  readonly #arrivals: RecentArrivals;
  /** When the latest series of suspicions and failures began. A pause or a member's return ends a series. */
  #seriesBeganAt = 0;
  #hasWarned = false;

  constructor(parts: AbsenceParts, acks: number, leaseMs: number) {
    this.#parts = parts;
    this.#holdersMin = Math.max(2, acks);
    this.#areAbsencesRepaired = acks > 1;
    this.#leaseMs = leaseMs;
    this.#arrivals = new RecentArrivals(parts.membership, parts.timers.stalls, leaseMs);
    parts.timers.every(REVIEW_INTERVAL_MS, (now) => this.#review(now), NOT_URGENT);
  }

  /** Call it only to decide on a claim, because it logs a lasting doubt. */
  claimDoubt(now: number): ClaimDoubt {
    this.#review(now);
    if (!this.#isInDoubt) return 'none';
    if (this.#hasJustChanged(now) && now - this.#seriesBeganAt < PASSING_LEASES_MAX * this.#leaseMs) return 'passing';
    if (!this.#hasWarned)
      this.#parts.ports.warn?.(
        'publishes with ifAbsent are refused, because absent nodes may have given the key away; ' +
          `if they have stopped and will never return, run: halod forget ${[...this.#absences.keys()].join(' ')}`,
      );
    this.#hasWarned = true;
    return 'lasting';
  }

  #hasJustChanged(now: number): boolean {
    return [...this.#absences.values()].some(({ changedAt }) => now - changedAt < PASSING_LEASES * this.#leaseMs);
  }

  has(id: NodeId): boolean {
    return this.#absences.has(id);
  }

  /** The absent members that may have acknowledged writes alone, at the end of a stop of all nodes. */
  get mayHaveStoppedLast(): MemberRecord[] {
    return this.#holders.flatMap((absence) => (absence.mayHaveStoppedLast ? absence.record : []));
  }

  /** Whether the member may be running as the other half of a pair. Its absence is then not repaired, which is how joiners know. */
  mayBeOtherHalf(id: NodeId): boolean {
    const absence = this.#absences.get(id);
    return absence?.isOtherHalf === true && this.#mayBeRunning(absence);
  }

  /** Another member has a new state. */
  onTransition(record: MemberRecord, from: MemberState | undefined, to: MemberState, now: number): void {
    const { id } = record;
    const earlier = this.#absences.get(id);
    if (to === 'forgotten') {
      // if the member is not missed now, this side has taken its place, and every other side refuses claims
      if (earlier !== undefined && this.#isInDoubt) this.#absences.set(id, { ...earlier, state: to, forgottenAt: now });
      else this.#absences.delete(id);
      return;
    }
    const isSilent = to === 'suspect' || to === 'failed';
    const hasRestarted = to === 'joining' && from !== undefined && record.generation !== earlier?.record.generation;
    const isReturning = earlier !== undefined && earlier.state !== 'suspect' && to !== 'left';
    const { deploys, membership, memberMemory, network } = this.#parts;
    // after a long suspicion, it is this node that may have been away
    const wasAway =
      from === 'suspect' ? now - (earlier?.changedAt ?? now) >= this.#leaseMs : from === 'failed' || !from;
    if (to === 'alive' && wasAway && membership.self.state !== 'joining') this.#arrivals.onReturned(id);
    // after a restart of all nodes, this process has only seen the others joining, but they have their values
    const isRejoining = memberMemory.isRejoining(record);
    if (!isSilent && !hasRestarted && !isReturning && !isRejoining) return void this.#absences.delete(id);
    if (!isSilent || !this.#hasJustChanged(now)) this.#seriesBeganAt = now;
    const keepsEnd = earlier?.hasEnded === true && (!isSilent || earlier.state === 'suspect');
    const absence: Absence = {
      record,
      state: to,
      changedAt: now,
      hasJoined:
        record.state !== 'joining' || isRejoining || (earlier?.hasJoined ?? (from === 'alive' || from === 'draining')),
      hasEnded: hasRestarted || keepsEnd || network.isRefusing(id),
      hasHungUp: deploys.hasHungUp(id),
      mayHaveStoppedLast: memberMemory.hasStoppedWithPreviousProcess(record) || earlier?.mayHaveStoppedLast === true,
      isOtherHalf: earlier?.isOtherHalf ?? false,
      wasInOtherSide: isSilent && earlier?.wasInOtherSide === true,
      precedesJoin:
        isSilent && this.#areAbsencesRepaired && (earlier?.precedesJoin ?? membership.self.state === 'joining'),
    };
    this.#absences.set(id, absence);
    if (isSilent && absence.hasJoined && membership.self.state !== 'joining')
      absence.isOtherHalf ||= this.#areSidesTooSmall;
    if (to === 'failed') this.#markOtherSide();
  }

  /** A member has finished joining. It may be this node. */
  onJoined(id: NodeId): void {
    this.#arrivals.onJoined(id);
  }

  /** The silent members are too few to stop this side, and at least as many as they will miss on it. */
  get #areSidesTooSmall(): boolean {
    const silent = this.#silentHolders.length;
    const missed = this.#arrivals.withoutRecent(this.#present).length;
    return silent >= missed && silent < this.#holdersMin;
  }

  #markOtherSide(): void {
    const side = this.#silentHolders.filter((absence) => this.#mayBeRunning(absence));
    if (side.length >= this.#holdersMin) for (const absence of side) absence.wasInOtherSide = true;
  }

  /** The member's address has refused a connection. It may fall silent afterwards, as that of a deleted container does. */
  onRefused(id: NodeId): void {
    const absence = this.#absences.get(id);
    if (absence !== undefined) absence.hasEnded = true;
  }

  onForgottenByOperator(ids: readonly NodeId[]): void {
    for (const id of ids) this.#absences.delete(id);
  }

  /** A deploy announces that a member is gone only as it forgets the member, so a later announcement is an operator's. */
  onAnnouncedGone(id: NodeId, now: number): void {
    if (now - (this.#absences.get(id)?.forgottenAt ?? now) > this.#leaseMs) this.#absences.delete(id);
  }

  #review(now: number): void {
    for (const [id, absence] of this.#absences) if (this.#isOver(absence, now)) this.#absences.delete(id);
    if (this.#absences.size === 0) this.#hasWarned = false;
    if (![...this.#absences.values()].some(({ state }) => state === 'suspect')) this.#arrivals.dropKnown();
  }

  #isOver(absence: Absence, now: number): boolean {
    const { membership, repairs } = this.#parts;
    const { record, state } = absence;
    // for one lease, the owners of both sides may still have different tables
    if (state === 'alive' || state === 'draining') return now - absence.changedAt >= this.#leaseMs;
    if (state === 'suspect' || state === 'joining') return false;
    if (membership.recordOf(record.id) === undefined || hasSuccessor(record, membership.members())) return true;
    if (state === 'failed') {
      const mayBeRival = (absence.isOtherHalf || absence.wasInOtherSide) && this.#mayBeRunning(absence);
      return !absence.mayHaveStoppedLast && !mayBeRival && repairs.isRepaired(record.id);
    }
    if (!membership.isGone(record.id)) return false;
    // The old and the new nodes of a deploy may forget each other in a partition. The old ones then leave the claims to the new
    // ones, which grant them if they have seen their links close, or outnumber a single old node.
    if (record.generation < membership.self.generation || !this.#mayBeRunning(absence)) return true;
    const mayHaveMajority = this.#present.length === 1 && this.#absences.size > 1;
    return !(absence.hasHungUp || mayHaveMajority) || !this.#isInDoubt;
  }

  get #isInDoubt(): boolean {
    if (this.#absences.size === 0) return false;
    const absences = [...this.#absences.values()];
    const holders = this.#holders;
    if (holders.length >= this.#holdersMin || holders.some((absence) => absence.mayHaveStoppedLast)) return true;
    if (holders.some((one) => (one.isOtherHalf || one.precedesJoin) && this.#mayBeRunning(one))) return true;
    // by the same rule, another side refuses claims if it misses this many nodes
    const present = this.#present.length;
    if (present >= this.#holdersMin) return false;
    // nodes that were joining may have finished on the other side, but they grant no claims unless they are the majority
    const rivals = absences.filter((absence) => this.#mayBeRunning(absence));
    return rivals.length > present || (rivals.length === present && rivals.some(({ hasJoined }) => hasJoined));
  }

  get #holders(): Absence[] {
    return [...this.#absences.values()].filter(({ hasJoined }) => hasJoined);
  }

  get #silentHolders(): Absence[] {
    return this.#holders.filter(({ state }) => state === 'suspect' || state === 'failed');
  }

  /** A node that drains is about to end, and leaves the claims to one that stays. */
  #mayBeRunning({ record, hasEnded }: Absence): boolean {
    return !hasEnded && (record.state !== 'draining' || this.#parts.membership.self.state === 'draining');
  }

  /** The members on this side, including this node. */
  get #present(): Member[] {
    const members = this.#parts.membership.members();
    return members.filter(({ id, state }) => (state === 'alive' || state === 'draining') && !this.has(id));
  }
}
