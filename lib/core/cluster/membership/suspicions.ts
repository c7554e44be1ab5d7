/**
 * All current suspicions. A suspicion begins with an unanswered probe or with a claim of another node. Its timeout shortens as
 * other nodes confirm it. It ends with a newer record of the member, or with a verdict, which declares the member failed. Two
 * rules apply: a member gets time to answer, unless its address refuses connections; and a node that may itself be at fault
 * waits until others suspect the member too.
 */

import type { NodeId } from '../../../wire/ids.js';
import type { Claim, MembershipMessage } from '../../../wire/peer/membership.js';
import { assert } from '../../runtime/errors.js';
import type { Random } from '../../runtime/random.js';
import type { Gossip } from './gossip.js';
import type { MembershipTiming } from './options.js';
import type { Prober, ProberParts } from './prober.js';
import type { Reaper } from './reaper.js';
import { compareVersions, type RecordVersion } from './record.js';
import { Suspicion, type SuspicionTimeout } from './suspicion.js';
import { SuspicionDeadlines } from './suspicion-deadlines.js';
import type { MemberEntry, MembershipView } from './view.js';

/** After this many members in a row have not answered, a node suspects that it is itself isolated. */
const ISOLATED_AFTER = 3;
/** At this health score or above (0 is healthy), a node declares a member failed only if others suspect it too. */
const UNHEALTHY_SCORE = 2;
/** The number of other nodes that must then suspect the member. */
const CONFIRMERS_WHEN_UNHEALTHY = 2;
/** If a member refuted suspicions in the last minute, up to this many more probes must fail before it is suspected again. */
const EXTRA_PROBES_MAX = 5;
const FLAPPING_WINDOW_MS = 60_000;
/** A member is declared failed at once if its address refuses connections from this many nodes. */
const REFUSALS_NEEDED = 2;
/** Confirmations are collected for this share of `suspicionMinMs` before they are gossiped. */
const COLLECTED_SHARE = 0.25;

export interface SuspicionsPorts {
  send(to: NodeId, message: MembershipMessage): void;
  close(peer: NodeId): void;
  mayDecideAlone(): boolean;
  readonly random: Random;
}

interface SuspicionsParts extends ProberParts {
  readonly prober: Prober;
  readonly gossip: Gossip;
  readonly reaper: Reaper;
}

export class Suspicions {
  readonly #timing: MembershipTiming;
  readonly #view: MembershipView;
  readonly #self: MemberEntry;
  readonly #parts: SuspicionsParts;
  readonly #ports: SuspicionsPorts;
  dueAt = Number.POSITIVE_INFINITY;
  /** The suspicions themselves are in the view, at their members' entries. */
  readonly #deadlines = new SuspicionDeadlines();

  constructor(timing: MembershipTiming, parts: SuspicionsParts, ports: SuspicionsPorts) {
    this.#timing = timing;
    this.#view = parts.view;
    this.#self = parts.self;
    this.#parts = parts;
    this.#ports = ports;
  }

  onClaim(from: NodeId, claim: Claim, now: number): void {
    const entry = this.#view.get(claim.id);
    // Only a record creates a member, so a claim about an unknown one is ignored.
    if (!entry) return;
    // Only the member itself can raise its incarnation, so get its new record before believing a claim about it.
    if (compareVersions(claim, entry.record) > 0) return this.#ports.send(from, { type: 'want', ids: [claim.id] });
    if (claim.kind === 'forgotten' && this.#parts.reaper.mayForget(entry, claim))
      return this.#parts.reaper.forget(entry, claim, now);
    if (!this.#view.canBeSuspected(entry, claim)) return;
    // A member cannot report itself. This node would pass such a claim on without any reporter, which peers reject as invalid.
    if (claim.reporters.every((reporter) => reporter === claim.id)) return;
    // From here on, the claim is about the version of the member's current record.
    const acceptsVerdict = this.#isJoining || entry.suspicion?.wasSuspectedAtJoin;
    if (acceptsVerdict && claim.kind === 'failed')
      return this.declareFailed(entry, claim, claim.reporters[0] as NodeId, now, 'declared failed by other nodes');
    const isNew = !entry.suspicion;
    const suspicion = entry.suspicion ?? this.#suspect(entry, now);
    // A new suspicion, refusal or verdict is passed on at once. Further reporters of a suspicion are first collected.
    let isUrgent = isNew;
    let hasNewReporters = false;
    for (const reporter of claim.reporters) {
      if (reporter === claim.id) continue;
      if (suspicion.addReporter(reporter)) {
        hasNewReporters = true;
        suspicion.reportedAt = now;
      }
      if (claim.kind !== 'refused') continue;
      if (suspicion.addRefusal(reporter)) isUrgent = true;
    }
    if (claim.kind === 'failed' || claim.kind === 'forgotten') {
      if (!suspicion.failedElsewhere) isUrgent = true;
      suspicion.failedElsewhere = true;
      if (claim.kind === 'forgotten') suspicion.nextState = 'forgotten';
    }
    if (isUrgent) this.#parts.gossip.addClaim(entry.id, now);
    else if (hasNewReporters) this.#gossipConfirmations(entry, suspicion, now);
    this.#evaluate(entry, suspicion, now, isUrgent || hasNewReporters);
    const wasDeclaredFailed = !entry.suspicion;
    if (!isNew || wasDeclaredFailed) return;
    // On the first claim, probe the member as well, so that a true claim is soon confirmed and a false one refuted.
    if (claim.kind !== 'suspect' || this.#shouldProbe(entry)) this.#parts.prober.probeNow(entry, now);
  }

  /** A probe got no answer, neither directly nor through helpers. */
  onProbeFailed(entry: MemberEntry, now: number): void {
    if (!entry.live) return;
    if (!entry.suspicion && entry.missedProbes <= this.#extraProbesFor(entry, now))
      return this.#parts.prober.probeNow(entry, now);
    const isNew = !entry.suspicion;
    const suspicion = entry.suspicion ?? this.#suspect(entry, now);
    const isNewReporter = suspicion.addReporter(this.#self.id);
    if (!isNewReporter) return;
    if (isNew) this.#parts.gossip.addClaim(entry.id, now);
    else this.#gossipConfirmations(entry, suspicion, now);
    this.notifySuspect(entry);
    this.#evaluate(entry, suspicion, now);
  }

  /**
   * The member's address refuses connections. This is strong evidence, and enough once a second node reports the same. If
   * all other members refuse, there is no second node, and this node decides alone: it cannot be cut off, since a refusal
   * is an answer.
   */
  onConnectionRefused(entry: MemberEntry, now: number): void {
    if (!entry.live) return;
    const suspicion = entry.suspicion ?? this.#suspect(entry, now);
    if (suspicion.refusedHere) return;
    suspicion.refusedHere = true;
    suspicion.addReporter(this.#self.id);
    suspicion.addRefusal(this.#self.id);
    this.#parts.gossip.addClaim(entry.id, now);
    this.#evaluate(entry, suspicion, now);
    const refusing = [...this.#view.suspects].filter((suspect) => suspect.suspicion?.refusedHere);
    if (refusing.length < this.#view.liveCount - 1) return;
    for (const suspect of refusing)
      this.declareFailed(suspect, suspect.record, this.#self.id, now, 'refuses connections, as do all others');
  }

  /** An answer does not end the suspicion: the suspect must refute the claim, so it gets the claim again, and time to do so. */
  onProbeAnswered(entry: MemberEntry, now: number): void {
    this.#restart(entry.suspicion, now);
    this.notifySuspect(entry);
  }

  /**
   * A member answered, after `unreached` members in a row had not. Suspects whose time is up, but which this node has not yet
   * declared failed, are probed once more. If this node was isolated, all suspects get more time, and the claims are sent again.
   */
  onContactRestored(unreached: number, now: number): void {
    const wasIsolated = this.#isIsolated(unreached);
    if (!wasIsolated && !this.#deadlines.hasPostponed) return;
    for (const entry of this.#view.suspects) {
      const { suspicion } = entry;
      if (suspicion?.postponed) this.#parts.prober.probeNow(entry, now);
      if (!wasIsolated) continue;
      // only once, because on the small side of a partition the few reachable members answer again and again
      if (!suspicion || suspicion.restartedAfterIsolation) continue;
      suspicion.restartedAfterIsolation = true;
      this.#restart(suspicion, now);
      this.#parts.gossip.addConfirmations(entry.id, now, now);
    }
  }

  /** Sends the suspect the claim against it, so that it can refute it without waiting for gossip (Lifeguard's buddy system). */
  notifySuspect(entry: MemberEntry): void {
    const claim = this.claimOf(entry.id);
    if (claim) this.#ports.send(entry.id, { type: 'news', records: [], claims: [claim] });
  }

  /**
   * The first message on a new link: this node's record and its claim against the peer, if any. If this node knows a later
   * generation of the peer than `generation`, it also sends that record, so that the outdated process notices.
   */
  greeting(peer: NodeId, generation?: number): MembershipMessage {
    const records = [this.#self.record];
    const known = this.#view.recordOf(peer);
    if (known && generation !== undefined && known.generation > generation) records.push(known);
    const claim = this.claimOf(peer);
    return { type: 'news', records, claims: claim ? [claim] : [] };
  }

  /** The claim to gossip about a member; undefined if it is not suspected, failed or forgotten. It may be another node's verdict. */
  claimOf(id: NodeId): Claim | undefined {
    const entry = this.#view.get(id);
    if (!entry) {
      const tombstone = this.#view.tombstones.get(id);
      if (!tombstone) return undefined;
      const { generation, incarnation } = tombstone;
      return { kind: 'forgotten', id, generation, incarnation, reporters: [this.#self.id] };
    }
    const { suspicion } = entry;
    const { generation, incarnation } = entry.record;
    if (entry.state === 'failed')
      return { kind: 'failed', id, generation, incarnation, reporters: [entry.failedBy ?? this.#self.id] };
    if (!suspicion) return undefined;
    const { reporters, refusedBy } = suspicion;
    if (suspicion.failedElsewhere) return { kind: suspicion.nextState, id, generation, incarnation, reporters };
    // an address may refuse once and then fall silent, so nodes whose probes merely time out must still confirm the suspicion
    const hasTimedOutHere = !suspicion.refusedHere && reporters.includes(this.#self.id);
    if (refusedBy.length > 0 && !hasTimedOutHere)
      return { kind: 'refused', id, generation, incarnation, reporters: refusedBy };
    return { kind: 'suspect', id, generation, incarnation, reporters };
  }

  /** Moves all deadlines by the time for which this node's event loop was blocked. */
  extendDeadlines(ms: number): void {
    for (const entry of this.#view.suspects) entry.suspicion?.extend(ms);
    this.dueAt += ms;
    this.#deadlines.invalidate();
  }

  tick(now: number): void {
    this.dueAt = this.#deadlines.checkDue(
      now,
      () => this.#confirmationsNeeded,
      (entry, suspicion) => this.#evaluateDue(entry, suspicion, now),
    );
  }

  /** Declares the member failed if its time is up. Returns when to evaluate the suspicion again. */
  #evaluateDue(entry: MemberEntry, suspicion: Suspicion, now: number): number {
    // After this node has left, it declares no member failed: it gets no more gossip, and its handover may saturate the links.
    if (this.#self.record.state === 'left') return Number.POSITIVE_INFINITY;
    suspicion.updateDeadline(this.#timeout, this.#timing.refuteMs);
    if (now >= suspicion.deadline && this.#needsMoreEvidence(suspicion) && now < this.#latestVerdictAt(suspicion)) {
      suspicion.postponed = true;
      suspicion.deadline = Math.min(now + this.#timing.probeIntervalMs, this.#latestVerdictAt(suspicion));
    }
    if (now < suspicion.deadline) return this.#probeBeforeDeadline(entry, suspicion, now);
    this.declareFailed(entry, suspicion.version, suspicion.reporters[0] as NodeId, now, 'no answer in time');
    return Number.POSITIVE_INFINITY;
  }

  declareFailed(entry: MemberEntry, version: RecordVersion, by: NodeId, now: number, because: string): void {
    const isForgotten = entry.suspicion?.nextState === 'forgotten';
    this.#view.fail(entry, { generation: version.generation, incarnation: version.incarnation }, by, now, because);
    this.#parts.gossip.addClaim(entry.id, now);
    this.#ports.close(entry.id);
    if (isForgotten) this.#parts.reaper.forget(entry, version, now);
  }

  /** Waits for most neighbours to confirm, because one claim with four reporters costs half as much as four claims. */
  #gossipConfirmations(entry: MemberEntry, suspicion: Suspicion, now: number): void {
    const sendAt = suspicion.startedAt + this.#timing.suspicionMinMs * COLLECTED_SHARE;
    this.#parts.gossip.addConfirmations(entry.id, now, sendAt);
  }

  /** A joining node has no evidence of its own, so it believes nodes that declare a member failed. */
  get #isJoining(): boolean {
    return this.#self.record.state === 'joining';
  }

  #suspect(entry: MemberEntry, now: number): Suspicion {
    const suspicion = new Suspicion(entry.record, now);
    suspicion.wasSuspectedAtJoin = this.#isJoining;
    this.#view.suspect(entry, suspicion, now, 'suspected');
    // A suspect cannot confirm other suspicions, so those may need fewer confirmations now, and are soon evaluated again.
    this.dueAt = Math.min(this.dueAt, now + this.#timing.gossipIntervalMs);
    return suspicion;
  }

  /** Declares the member failed if there is enough evidence. Otherwise updates the deadline, if it may have changed. */
  #evaluate(entry: MemberEntry, suspicion: Suspicion, now: number, hasNewEvidence = true): void {
    assert(entry.suspicion === suspicion, 'only an open suspicion is evaluated');
    const refusersNeeded = Math.min(REFUSALS_NEEDED, this.#view.liveCount - 1);
    const isConfirmed = suspicion.failedElsewhere || suspicion.refusedBy.length >= refusersNeeded;
    if (suspicion.refusedHere && isConfirmed)
      return this.declareFailed(entry, suspicion.version, suspicion.refusedBy[0] as NodeId, now, 'refuses connections');
    if (hasNewEvidence || !this.#deadlines.isCurrent(this.#confirmationsNeeded)) {
      suspicion.updateDeadline(this.#timeout, this.#timing.refuteMs);
      this.#deadlines.schedule(entry, suspicion, this.#nextCheckAt(suspicion), this.#confirmationsNeeded);
    }
    const waitedMs = now - suspicion.startedAt;
    if (suspicion.failedElsewhere && waitedMs >= this.#timing.refuteMs)
      return this.declareFailed(entry, entry.record, suspicion.reporters[0]!, now, 'declared failed by other nodes');
    const finalProbeAt = suspicion.deadline - this.#timing.refuteMs;
    this.dueAt = Math.min(this.dueAt, finalProbeAt);
  }

  get #timeout(): SuspicionTimeout {
    const { suspicionMinMs, suspicionMaxFactor } = this.#timing;
    const maxMs = suspicionMinMs * suspicionMaxFactor;
    return { minMs: suspicionMinMs, maxMs, confirmations: this.#confirmationsNeeded };
  }

  /** The number of confirmations that shorten a suspicion to its minimum time. */
  get #confirmationsNeeded(): number {
    return Math.min(this.#timing.confirmations, this.#possibleConfirmers);
  }

  /**
   * The number of nodes that could confirm a suspicion: all but this node and the suspects. So the small side of a
   * partition can continue once its own members agree. It is at least 1 if there is a third member, so that an isolated
   * node cannot decide alone, unless `mayDecideAlone` allows that.
   */
  get #possibleConfirmers(): number {
    // without this node and the suspected member
    const others = this.#view.liveCount - 2;
    const otherSuspects = this.#view.suspects.size - 1;
    return Math.min(others, Math.max(this.#ports.mayDecideAlone() ? 0 : 1, others - otherSuspects));
  }

  /**
   * If few nodes share a suspicion, the member may not have heard of it. So it is notified and probed once more before the
   * deadline. Returns when to evaluate the suspicion again.
   */
  #probeBeforeDeadline(entry: MemberEntry, suspicion: Suspicion, now: number): number {
    const checkAt = this.#nextCheckAt(suspicion);
    if (suspicion.finalProbeSent || now < checkAt) return checkAt;
    suspicion.finalProbeSent = true;
    if (suspicion.reporters.length <= this.#confirmationsNeeded) this.#parts.prober.probeNow(entry, now);
    return suspicion.deadline;
  }

  /** When to evaluate the suspicion again: in time for the final probe, then at the deadline. */
  #nextCheckAt(suspicion: Suspicion): number {
    return suspicion.finalProbeSent ? suspicion.deadline : suspicion.deadline - this.#timing.refuteMs;
  }

  #restart(suspicion: Suspicion | undefined, now: number): void {
    suspicion?.restart(now, this.#timing.suspicionMinMs);
    this.#deadlines.invalidate();
  }

  /** A new suspect is probed by the nodes that watch it and, as those may have died too, by about 3 × `confirmations` random nodes. */
  #shouldProbe(entry: MemberEntry): boolean {
    if (this.#parts.neighbours.watches(entry)) return true;
    return this.#ports.random.next() * this.#view.liveCount < 3 * this.#timing.confirmations;
  }

  /**
   * A member with a bad connection is suspected again and again, and all nodes get each suspicion and its refutation. So a
   * member that has refuted a suspicion lately is probed a few more times first.
   */
  #extraProbesFor(entry: MemberEntry, now: number): number {
    if (now - entry.refutedAt > FLAPPING_WINDOW_MS) entry.refutations = 0;
    return Math.min(EXTRA_PROBES_MAX, entry.refutations);
  }

  /** Whether this node is isolated, or is unhealthy and too few other nodes share the suspicion. */
  #needsMoreEvidence(suspicion: Suspicion): boolean {
    if (this.#isIsolated(this.#parts.prober.unreachedCount)) return true;
    if (this.#parts.health.score < UNHEALTHY_SCORE || suspicion.failedElsewhere) return false;
    const otherReporters = suspicion.reporters.filter((id) => id !== this.#self.id).length;
    return otherReporters < Math.min(CONFIRMERS_WHEN_UNHEALTHY, this.#possibleConfirmers);
  }

  /** If no member answers, it is more likely that this node is cut off than that all others died at once. */
  #isIsolated(unreached: number): boolean {
    const others = this.#view.liveCount - 1;
    return others >= 2 && unreached >= Math.min(ISOLATED_AFTER, others) && !this.#ports.mayDecideAlone();
  }

  #latestVerdictAt(suspicion: Suspicion): number {
    return suspicion.startedAt + this.#timing.suspicionMinMs * this.#timing.isolatedMaxFactor;
  }
}
