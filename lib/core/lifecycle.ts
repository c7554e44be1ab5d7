/**
 * How a node joins, serves and leaves. It joins once it has copied the slots that it will hold. It leaves once other nodes have
 * copies of its slots and its clients have moved. The node announces each step itself, with a signed record.
 */

import { TIMEOUTS } from '../base/timeouts.js';
import type { SessionMoves } from './clients/session/session-moves.js';
import type { Sessions } from './clients/session/sessions.js';
import { expectsNoOthers, leavingMembers, type SavedMembership } from './cluster/membership/memory.js';
import { isLive, type Member } from './cluster/membership/types.js';
import type { DeliveryParts } from './delivery/parts.js';
import type { Deploys } from './deploys.js';
import type { GroupCalls } from './features/groups/calls.js';
import type { ChannelPresence } from './features/presence/presence.js';
import type { DrainProgress, NodeState } from './host/ports.js';
import type { Repairs } from './log/faults/repairs.js';
import type { Handover, Unconfirmed } from './log/replication/handover.js';
import { assert } from './runtime/errors.js';
import type { Timer } from './runtime/timer-queue.js';

export const LIFECYCLE_TIMES = {
  /** A joiner that has not copied everything, and has made no progress for this long, joins anyway and gets the rest later. */
  prepareMs: 15_000,
  /** How long a joiner with a damaged journal waits, at most, for the owners to confirm the repair. */
  repairMs: 5_000,
  /** How long a joiner waits, at most, for another node to adopt a table that includes it. */
  adoptionMs: 1_000,
  joinStepMs: 20,
  drainStepMs: 100,
  /** Entries younger than this need not be copied before a node leaves, because the node still sends them while it lingers. */
  recentMs: 1_000,
  /** The time that gossip takes to spread the news that a node has left. */
  gossipMs: 200,
} as const;

/** If this share of the entries is left at the end of a drain, more time would not have helped. */
const STALLED_SHARE = 0.9;

type Remaining = Pick<Unconfirmed, 'slotsLeft' | 'entriesLeft'>;

interface LifecycleParts extends DeliveryParts {
  readonly deploys: Pick<Deploys, 'mayTakeSlots' | 'beforeAlive' | 'isReady'>;
  readonly groupCalls: GroupCalls;
  readonly handover: Handover;
  readonly repairs: Pick<Repairs, 'repairBeforeJoin'>;
  readonly presence: ChannelPresence;
  readonly sessions: Sessions;
  readonly sessionMoves: SessionMoves;
}

/** `startsAlone`: this node expects no other. `isFirstNode`: it starts the cluster, so it serves at once. */
export function kindOfStart(seeds: readonly string[], saved: SavedMembership | null) {
  const startsAlone = expectsNoOthers(seeds, saved);
  // members that were stopped together with this node may hold history that it lacks
  return { startsAlone, isFirstNode: startsAlone && leavingMembers(saved).length === 0 };
}

export class Lifecycle {
  state: NodeState = 'starting';
  /** This node serves or has served, so it knows the other nodes of its cluster. */
  hasJoined = false;
  readonly #parts: LifecycleParts;
  readonly #isFirstNode: boolean;
  /** The iteration of the table for which this node last began to fetch data. */
  #preparedIteration = '';
  #prepareDeadline: number | null = null;
  #repairDeadline: number | null = null;
  #hasAnnouncedAlive = false;
  #adoptionDeadline = 0;
  #drainBeganAt = 0;
  #drainDeadline = 0;
  #hasWarnedOfWaiting = false;
  #entriesLeftMax = 0;
  /** The drain waits for presence events from before `upTo`. `progressAt`: when the `oldest` pending one last changed. */
  #pendingEvents: { readonly upTo: number; oldest: number; progressAt: number } | undefined;
  /** When this node announced that it has left. It then lingers in the state `draining`, to finish copying. */
  #leftAt: number | null = null;
  readonly #nextStep: Timer;

  constructor(parts: LifecycleParts, isFirstNode: boolean) {
    this.#parts = parts;
    this.#isFirstNode = isFirstNode;
    this.#nextStep = parts.timers.create((now) => this.#step(now));
  }

  start(now: number): void {
    this.#nextStep.setAt(now);
    this.#enter(this.#isFirstNode ? 'serving' : 'joining');
  }

  drain(now: number): void {
    if (this.state === 'draining' || this.state === 'left') return;
    const hasNoSlots = this.state === 'joining' && !this.#hasAnnouncedAlive;
    this.#drainBeganAt = now;
    this.#drainDeadline = now + (this.#others().some(isLive) ? this.#parts.options.drainTimeoutMs : 0);
    this.#nextStep.setAt(now + LIFECYCLE_TIMES.drainStepMs);
    this.#enter('draining');
    if (hasNoSlots) return this.#leave(now);
    this.#parts.membership.setState('draining', now);
  }

  /** This node and all others are leaving. False while the app has work left, which could not publish again after a refusal. */
  get isStoppingWithAll(): boolean {
    return this.state === 'draining' && !this.#hasSuccessor() && !this.#parts.ports.isAppBusy?.();
  }

  #step(now: number): void {
    if (this.state === 'joining') {
      if (this.#hasAnnouncedAlive) this.#awaitAdoption(now);
      else this.#join(now);
    } else if (this.state === 'draining') this.#continueDrain(now);
  }

  #join(now: number): void {
    this.#nextStep.setAt(now + LIFECYCLE_TIMES.joinStepMs);
    const { membership, placement, handover, presence } = this.#parts;
    if (!membership.hasSynced(now)) return;
    if (!this.#others().some(isLive)) return this.#becomeAlive(now);
    const table = placement.tableAfterOwnJoin();
    if (table.iteration !== this.#preparedIteration) {
      this.#preparedIteration = table.iteration;
      // peers delay their answers to a node that uses a different table
      membership.adoptTableNow(now);
      handover.prepare(table, now);
    }
    handover.fetchMissing(now);
    this.#prepareDeadline ??= now + LIFECYCLE_TIMES.prepareMs;
    this.#prepareDeadline = Math.max(this.#prepareDeadline, handover.progressAt + LIFECYCLE_TIMES.prepareMs);
    const isPrepared = handover.isPrepared && !presence.hasBacklog && !this.#awaitsRepair(now);
    const isDue = (isPrepared || now >= this.#prepareDeadline) && this.#parts.deploys.mayTakeSlots(now);
    if (isDue && this.#parts.ports.mayJoin?.() !== false) this.#becomeAlive(now);
  }

  /** Until a damaged journal is repaired, the failure of any other node gives all readers a gap, so this node is not ready. */
  #awaitsRepair(now: number): boolean {
    if (!this.#parts.repairs.repairBeforeJoin(now)) return false;
    this.#repairDeadline ??= now + LIFECYCLE_TIMES.repairMs;
    return now < this.#repairDeadline;
  }

  #becomeAlive(now: number): void {
    this.#parts.deploys.beforeAlive(now);
    this.#parts.membership.setState('alive', now);
    this.#hasAnnouncedAlive = true;
    this.#adoptionDeadline = now + LIFECYCLE_TIMES.adoptionMs;
    this.#awaitAdoption(now);
  }

  /** Waits until another node has this node in its table too, so that new messages get all their copies from the start. */
  #awaitAdoption(now: number): void {
    this.#nextStep.setAt(now + LIFECYCLE_TIMES.joinStepMs);
    if (this.#others().some(isLive) && !this.#parts.core.isTableShared() && now < this.#adoptionDeadline) return;
    if (this.#parts.deploys.isReady(now)) this.#enter('serving');
  }

  #continueDrain(now: number): void {
    this.#nextStep.setAt(now + LIFECYCLE_TIMES.drainStepMs);
    if (this.#leftAt !== null) return this.#linger(this.#leftAt, now);
    // wait for the table that assigns this node's slots and clients to others, which is computed in slices
    const isPlanned = !this.#parts.placement.homeTable.members.some(({ id }) => id === this.#parts.self);
    if (!isPlanned && now < this.#drainDeadline) return;
    // this node accepts publishes until it leaves, so its newest entries never have all their copies yet
    const unconfirmed = this.#parts.handover.offerUnconfirmed(now);
    this.#entriesLeftMax = Math.max(this.#entriesLeftMax, unconfirmed.entriesLeft);
    const mayBeCutOff = this.#mayBeCutOff();
    const mayHaveSuccessor = this.#hasSuccessor() || mayBeCutOff;
    const isCopied = unconfirmed.oldestMs < LIFECYCLE_TIMES.recentMs || !mayHaveSuccessor;
    if (mayBeCutOff && !isCopied) this.#warnOfWaiting(unconfirmed, now);
    const areMovesDone = !this.#parts.sessionMoves.isUnderWay(now) || this.#parts.sessions.admitted.size === 0;
    this.#report(isCopied ? 'moving' : 'copying', unconfirmed);
    // on slow links, lingering is too short to give back a batch, which would then stay leased
    const awaitsBatches = this.#parts.groupCalls.isReturningBatches && this.#hasSuccessor();
    // the next owners need to know who is present, or the app would get a second join event for each user
    const isReady = isCopied && areMovesDone && !awaitsBatches && !this.#parts.presence.isPreparingNextOwners;
    if (!isReady && now < this.#drainDeadline) return;
    if (this.#parts.ports.isAppBusy?.() || this.#awaitsPresenceEvents(now)) return;
    this.#report('leaving', unconfirmed);
    this.#leave(now);
  }

  /** Whether the app is still accepting the events that were pending when this node first became ready to leave. */
  #awaitsPresenceEvents(now: number): boolean {
    // if the app is down, the next owners of the slots send it these events later
    const waitsIfAppIsDown = !this.#hasSuccessor();
    const oldest = this.#parts.presence.oldestEventTime(waitsIfAppIsDown);
    this.#pendingEvents ??= { upTo: this.#parts.ports.wallNow(), oldest, progressAt: now };
    if (oldest !== this.#pendingEvents.oldest) Object.assign(this.#pendingEvents, { oldest, progressAt: now });
    const isAppAnswering = now < this.#pendingEvents.progressAt + TIMEOUTS.appAnswerMs;
    const hasTimeLeft = now < this.#drainBeganAt + this.#parts.options.drainTimeoutMs;
    return oldest <= this.#pendingEvents.upTo && isAppAnswering && hasTimeLeft;
  }

  #warnOfWaiting({ entriesLeft }: Unconfirmed, now: number): void {
    if (this.#hasWarnedOfWaiting) return;
    this.#hasWarnedOfWaiting = true;
    const seconds = Math.max(0, Math.ceil((this.#drainDeadline - now) / 1_000));
    this.#parts.ports.warn?.(
      `no other node answers; this node waits up to ${seconds} s to hand over ${entriesLeft} messages`,
    );
  }

  #leave(now: number): void {
    assert(this.state === 'draining' && this.#leftAt === null, 'a node leaves once, at the end of a drain');
    this.#parts.slices.add(this.#parts.sessions.closeAll());
    this.#leftAt = now;
    this.#parts.membership.setState('left', now);
  }

  #linger(leftAt: number, now: number): void {
    const { lingerMs, extraLingerMs } = TIMEOUTS;
    const { gossipMs } = LIFECYCLE_TIMES;
    const lingeredMs = now - leftAt;
    const unconfirmed = this.#parts.handover.offerUnconfirmed(now);
    const { entriesLeft, oldestMs, countedAt } = unconfirmed;
    // entries written more than `gossipMs` after this node left are those of the new owners, and need not be handed over
    const isCopied = countedAt >= leftAt && (entriesLeft === 0 || oldestMs < lingeredMs - gossipMs);
    const isStillHandingOver = !isCopied && this.#hasSuccessor();
    if (lingeredMs < lingerMs + (isStillHandingOver ? extraLingerMs : 0)) return;
    if (!isCopied && entriesLeft > 0)
      this.#parts.ports.warn?.(
        `this node leaves with up to ${entriesLeft} messages not handed over: ${this.#whyNotCopied(entriesLeft)}`,
      );
    if (this.#parts.ports.mayStop?.() === false) return;
    this.#enter('left');
    this.#report('left', isCopied ? { slotsLeft: 0, entriesLeft: 0 } : unconfirmed);
  }

  #whyNotCopied(entriesLeft: number): string {
    if (!this.#hasSuccessor()) return 'all other nodes have failed or are leaving';
    if (this.#leftAt! < this.#drainDeadline) return 'a successor has not confirmed them';
    if (entriesLeft < STALLED_SHARE * this.#entriesLeftMax) return 'raise --drain-timeout';
    return 'copying has hardly advanced; look for a broken or slow link in the logs of the other nodes';
  }

  #hasSuccessor(): boolean {
    return this.#others().some((member) => isLive(member) && member.record.state !== 'draining');
  }

  /** All other nodes have failed during this drain, and one of them may still run, because its address does not refuse connections. */
  #mayBeCutOff(): boolean {
    const peers = this.#others().filter((member) => isLive(member) || member.stateSince >= this.#drainBeganAt);
    const haveAllFailed = peers.every(({ state, record }) => state === 'failed' && record.state === 'alive');
    return haveAllFailed && peers.some(({ id }) => !this.#parts.network.isRefusing(id));
  }

  #report(phase: DrainProgress['phase'], { slotsLeft, entriesLeft }: Remaining): void {
    const { ports, sessions } = this.#parts;
    ports.onDrainProgress({ phase, slotsLeft, entriesLeft, sessionsLeft: sessions.admitted.size });
  }

  #others(): Member[] {
    return this.#parts.membership.members().filter((m) => m.id !== this.#parts.self);
  }

  #enter(state: NodeState): void {
    this.state = state;
    this.hasJoined ||= state === 'serving';
    this.#parts.core.stateChanged(state);
  }
}
