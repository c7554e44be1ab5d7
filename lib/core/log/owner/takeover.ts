/**
 * Takes over the slots that this node gains. Any node may hold a copy, so in each round this node asks all peers about some of
 * the slots. It serves these slots when all peers have answered, or after a timeout. A missing answer loses nothing, because
 * every node also sends its entries to the owner without being asked. But reads, and publishes with a key, wait longer
 * (`awaitsEntries`), because a silent peer may act as the owner until its lease (lease.ts) ends.
 */

import type { NodeId, Slot } from '../../../wire/ids.js';
import type { HeldLog } from '../../../wire/peer/replication.js';
import { assert } from '../../runtime/errors.js';
import { COST } from '../../runtime/slices.js';
import type { Timer } from '../../runtime/timer-queue.js';
import type { ClusterHealth } from '../health.js';
import type { ChannelsPorts } from '../ports.js';
import type { Delivery } from '../replication/commits.js';
import { type Copies, ROLE } from '../replication/copies.js';
import { NO_REQUEST, type Peer } from '../replication/peer.js';
import type { ChannelStore } from '../storage/store.js';
import type { Owner } from './owner.js';

/** This node has asked its peers what they hold of these slots. `waitingFor`: the peers that have not answered yet. */
interface Round {
  readonly request: number;
  readonly slots: readonly Slot[];
  readonly waitingFor: Set<Peer>;
  /** The peers that `onSameTable` has asked again. */
  readonly askedTwice: Set<Peer>;
  readonly beganAt: number;
  readonly timeout: Timer;
}

/** A log of which `peer` has more entries than this node. Reads wait for these entries. */
interface AwaitedLog extends HeldLog {
  readonly peer: Peer;
  readonly giveUpAt: number;
}

/** A round that timed out before the peers in `waitingFor` had answered. */
interface TimedOutRound {
  readonly waitingFor: Set<Peer>;
  /** Slots of which a silent peer may still act as the owner. The set is cleared at `leasesEndAt`. */
  readonly leasedSlots: Set<Slot>;
  readonly leasesEndAt: number;
  /** A silent peer may have the whole history of these slots. While that peer is linked, reads wait until `giveUpAt`. */
  readonly slotsWithoutLogs: ReadonlySet<Slot>;
  readonly giveUpAt: number;
}

/** Enough for a few slots with waiting publishes. The rest follow in slices, because V8 has rarely optimised this code yet. */
const SERVE_AT_ONCE_BUDGET = 100;
/** An answer about thousands of slots would block the peer for tens of milliseconds. */
const SLOTS_PER_ROUND = 64;
/** While a pattern waits for all slots, each flush begins a round of this size. */
const SLOTS_PER_URGENT_ROUND = 1_024;
/** After a round, this node rests for this many times as long as the round took. */
const REST_FACTOR = 2;
const ROUND_INTERVAL_MS_MAX = 40;
/** A peer that has got a request normally answers within this time. */
const ASK_AGAIN_MS = 100;
/** The time within which all gained slots are asked about. */
const ALL_ROUNDS_MS = { afterJoinOrDrain: 1_500, afterFailure: 120 } as const;

type TakeoverPorts = ChannelsPorts & { readonly health: ClusterHealth };

export class Takeover {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #delivery: Delivery;
  readonly #owner: Owner;
  readonly #ports: TakeoverPorts;
  /** Open rounds, by request. Invariant: not empty while `#owner` is paused, because the end of the last round resumes it. */
  readonly #rounds = new Map<number, Round>();
  /** Gained slots that have not been in a round yet. Invariant: while there are any, `#nextRound` is set. */
  readonly #unasked = new Set<Slot>();
  /** When the latest scheduled round began. While the first round is delayed, this is its start, in the future. */
  #scheduledRoundAt = 0;
  /** Rounds grow beyond `SLOTS_PER_ROUND` if that is necessary to ask about all slots by this time. */
  #lastRoundDueAt = 0;
  readonly #prioritized = new Set<Slot>();
  #areAllPrioritized = false;
  /**
   * The latest scheduled round, if more must follow. The longer it takes, the later the next begins (`REST_FACTOR`), so
   * busy peers are asked less often.
   */
  #pacingRound: Round | null = null;
  readonly #nextRound: Timer;
  /** Slots whose round has ended, and that are about to be served. Invariant: this node owns them. */
  readonly #ready = new Set<Slot>();
  readonly #serveReady: (budget: number) => void;
  readonly #awaitedLogs = new Map<Slot, AwaitedLog[]>();
  readonly #timedOutRounds = new Map<number, TimedOutRound>();

  constructor(store: ChannelStore, copies: Copies, delivery: Delivery, owner: Owner, ports: TakeoverPorts) {
    this.#store = store;
    this.#copies = copies;
    this.#delivery = delivery;
    this.#owner = owner;
    this.#ports = ports;
    this.#serveReady = ports.slices.job(() => this.#serveAll());
    this.#nextRound = ports.timers.create((now) => this.#beginScheduledRound(now));
  }

  /** `wasPlanned`: a join or drain has finished. After a failure the first round waits, as the table may revert. */
  gain(slots: readonly Slot[], wasPlanned: boolean, now: number): void {
    if (slots.length === 0) return;
    for (const slot of slots) this.#unasked.add(slot);
    const isAlone = this.#copies.livePeers().length === 0;
    const isAtOnce = wasPlanned || isAlone;
    this.#nextRound.setAtLatest(now + this.#store.options.takeoverDelayMs);
    this.#scheduledRoundAt = isAtOnce ? now : this.#nextRound.at;
    const gainsAllAlone = isAlone && slots.length === this.#store.options.slots;
    const allRoundsMs = wasPlanned ? ALL_ROUNDS_MS.afterJoinOrDrain : ALL_ROUNDS_MS.afterFailure;
    this.#lastRoundDueAt = gainsAllAlone ? now : this.#scheduledRoundAt + allRoundsMs;
    if (isAtOnce) this.#beginScheduledRound(now);
  }

  /** Gives the slot an unscheduled round in the next flush. Has no effect while the first round is delayed. */
  prioritize(slot: Slot, now: number): void {
    if (now >= this.#scheduledRoundAt && this.#unasked.has(slot)) this.#prioritized.add(slot);
  }

  /** Like `prioritize`, for all slots that this node has gained so far. */
  prioritizeAll(now: number): void {
    if (now >= this.#scheduledRoundAt && this.#unasked.size > 0) this.#areAllPrioritized = true;
  }

  get hasWork(): boolean {
    return this.#prioritized.size > 0 || this.#areAllPrioritized;
  }

  flush(now: number): void {
    if (!this.hasWork) return;
    for (const slot of this.#areAllPrioritized ? this.#unasked : [])
      if (this.#prioritized.add(slot).size >= SLOTS_PER_URGENT_ROUND) break;
    const slots = this.#takeUnasked(this.#prioritized);
    this.#prioritized.clear();
    this.#areAllPrioritized &&= this.#unasked.size > 0;
    if (slots.length > 0) this.#beginRound(slots, now);
  }

  #takeUnasked(candidates: Iterable<Slot>): Slot[] {
    const slots = [...candidates].filter((slot) => this.#unasked.has(slot));
    for (const slot of slots) this.#unasked.delete(slot);
    return slots;
  }

  lose(slots: readonly Slot[], now: number): void {
    if (slots.length === 0) return;
    const isLost = (slot: Slot): boolean => !this.#copies.owns(slot);
    for (const slot of this.#unasked) if (isLost(slot)) this.#unasked.delete(slot);
    for (const slot of this.#ready) if (isLost(slot)) this.#ready.delete(slot);
    this.#delivery.onSlotsLost();
    // publishes that waited for the takeover get the error `moved`
    for (const slot of [...this.#owner.queuedSlots].filter(isLost)) this.#owner.retryQueued(slot, now);
  }

  #beginScheduledRound(now: number): void {
    // `prioritize` has no effect during `takeoverDelayMs`, so slots with queued publishes go first
    const slots = this.#takeUnasked(this.#owner.queuedSlots);
    // if a tenth of the remaining time has passed since the previous round, a tenth of the remaining slots is due
    const remainingMs = this.#lastRoundDueAt - this.#scheduledRoundAt;
    const dueShare = now >= this.#lastRoundDueAt ? 1 : (now - this.#scheduledRoundAt) / remainingMs;
    const slotsMax = slots.length + Math.max(SLOTS_PER_ROUND, this.#unasked.size * dueShare);
    this.#scheduledRoundAt = now;
    for (const slot of this.#unasked) {
      if (slots.length >= slotsMax) break;
      this.#unasked.delete(slot);
      slots.push(slot);
    }
    const hasMore = this.#unasked.size > 0;
    if (hasMore) this.#nextRound.setAt(now + ROUND_INTERVAL_MS_MAX);
    else this.#nextRound.cancel();
    const round = slots.length > 0 ? this.#beginRound(slots, now) : null;
    this.#pacingRound = hasMore ? round : null;
  }

  /**
   * Call it when this node regains its lease, or meets a stranger (strangers.ts) or the other side of a partition, because
   * another node may have owned its slots meanwhile. Publishes and reads pause for one round, so that this node recognises
   * what the other owner has stored.
   */
  pauseAndAskAgain(now: number): void {
    const slots = this.#copies.servedSlots();
    if (slots.length === 0) return;
    this.#owner.pause();
    this.#beginRound(slots, now);
  }

  #beginRound(slots: readonly Slot[], now: number): Round {
    const waitingFor = new Set(this.#copies.livePeers());
    const timeout = this.#ports.timers.after(this.#store.options.takeoverTimeoutMs, (at) => this.#endRound(round, at));
    const request = this.#copies.nextRequest();
    const round: Round = { request, slots, waitingFor, askedTwice: new Set(), beganAt: now, timeout };
    this.#rounds.set(round.request, round);
    for (const peer of waitingFor) if (peer.isUp) this.#askPeer(round, peer);
    this.#endIfAnswered(round, now);
    return round;
  }

  #endIfAnswered(round: Round, now: number): void {
    // after a partition, peers that count as failed may be about to return with entries, so the round runs to its timeout
    const waitsForFailedPeers = this.#owner.isPaused && this.#ports.health.mayLackEntries;
    if (round.waitingFor.size === 0 && !waitsForFailedPeers) this.#endRound(round, now);
  }

  #askPeer({ request, slots }: Pick<Round, 'request' | 'slots'>, peer: Peer): void {
    peer.queueMessage({ type: 'ask', request, slots, held: this.#store.heldOf(slots) });
  }

  /** The peer has answered with the logs that it holds. The entries that this node lacked have arrived, or are on their way. */
  onInventory(peer: Peer, request: number, held: readonly HeldLog[], now: number): void {
    if (request === NO_REQUEST) return;
    const giveUpAt = this.#giveUpAt(now);
    for (const log of held) {
      if (!this.#copies.owns(log.slot) || !this.#store.lacks(log)) continue;
      const others = this.#awaitedLogs.get(log.slot) ?? [];
      this.#awaitedLogs.set(log.slot, [...others, { ...log, peer, giveUpAt }]);
    }
    const isLateAnswer = this.#timedOutRounds.get(request)?.waitingFor.delete(peer);
    if (isLateAnswer) this.#ports.onReadable?.();
    const round = this.#rounds.get(request);
    if (round?.waitingFor.delete(peer)) this.#endIfAnswered(round, now);
  }

  /** A peer that was asked about a slot keeps sending it for `extraCopyMs`, so reads wait for just as long. */
  #giveUpAt(now: number): number {
    return now + this.#store.options.extraCopyMs;
  }

  /** Whether a silent peer may have entries of the slot, or entries that a peer has listed are still on their way. */
  awaitsEntries(slot: Slot): boolean {
    for (const { leasedSlots, slotsWithoutLogs, waitingFor } of this.#timedOutRounds.values()) {
      const isAwaited = (peer: Peer): boolean =>
        peer.isLive && (leasedSlots.has(slot) || (slotsWithoutLogs.has(slot) && peer.isUp));
      if ([...waitingFor].some(isAwaited)) return true;
    }
    return this.#awaitedLogs.get(slot)?.some((log) => log.peer.isUp && this.#store.lacks(log)) ?? false;
  }

  /** This node serves all slots that it owns, and awaits no entries of any. */
  get isDone(): boolean {
    if (this.#unasked.size + this.#rounds.size + this.#ready.size > 0) return false;
    for (const { leasedSlots, slotsWithoutLogs, waitingFor } of this.#timedOutRounds.values())
      for (const peer of waitingFor)
        if (peer.isLive && (leasedSlots.size > 0 || (slotsWithoutLogs.size > 0 && peer.isUp))) return false;
    for (const slot of this.#awaitedLogs.keys()) if (this.awaitsEntries(slot)) return false;
    return true;
  }

  /** Stops waiting for entries that have arrived, or have taken too long, and asks silent peers again. */
  sweep(now: number): void {
    assert(this.#unasked.size === 0 || this.#nextRound.isSet, 'a round is scheduled for every gained slot');
    assert(!this.#owner.isPaused || this.#rounds.size > 0, 'the owner is paused only during a round');
    for (const [request, round] of this.#timedOutRounds) {
      if (now < round.leasesEndAt) continue;
      round.leasedSlots.clear();
      if (now >= round.giveUpAt) this.#timedOutRounds.delete(request);
      // a peer ignores the request of a node that it has forgotten, or has not met yet
      else for (const peer of round.waitingFor) if (peer.isUp) this.#askAgain(request, round, peer);
    }
    for (const [slot, logs] of this.#awaitedLogs) {
      if (now >= logs.at(-1)!.giveUpAt || !this.awaitsEntries(slot)) this.#awaitedLogs.delete(slot);
    }
  }

  /** Asks the peer again, because its answer may have been lost with its old link. */
  onPeerUp(peer: Peer): void {
    for (const round of this.#rounds.values()) if (round.waitingFor.has(peer)) this.#askPeer(round, peer);
    for (const [request, round] of this.#timedOutRounds)
      if (round.waitingFor.has(peer)) this.#askAgain(request, round, peer);
  }

  /** After a partition, the peer may have ignored a request because it did not know this node yet. Now it does. */
  onSameTable(id: NodeId, now: number): void {
    if (!this.#owner.isPaused) return;
    for (const round of this.#rounds.values()) {
      if (now < round.beganAt + ASK_AGAIN_MS) continue;
      const peer = [...round.waitingFor].find((awaited) => awaited.id === id);
      if (peer === undefined || round.askedTwice.has(peer)) continue;
      round.askedTwice.add(peer);
      this.#askPeer(round, peer);
    }
  }

  #askAgain(request: number, { leasedSlots, slotsWithoutLogs }: TimedOutRound, peer: Peer): void {
    // until it is cleared, `leasedSlots` has all slots of the round
    const awaited = leasedSlots.size > 0 ? leasedSlots : slotsWithoutLogs;
    if (awaited.size > 0) this.#askPeer({ request, slots: [...awaited] }, peer);
  }

  /** Stops waiting for peers that have failed. During the pause of `pauseAndAskAgain`, a new round also asks the peers that are back. */
  onTable(now: number): void {
    if (this.#owner.isPaused) this.pauseAndAskAgain(now);
    for (const round of [...this.#rounds.values()]) {
      for (const peer of round.waitingFor) if (!peer.isLive) round.waitingFor.delete(peer);
      this.#endIfAnswered(round, now);
    }
  }

  #endRound(round: Round, now: number): void {
    const { request, waitingFor } = round;
    this.#rounds.delete(request);
    round.timeout.cancel();
    // usually empty after `pauseAndAskAgain`, whose slots are served already
    const slots = round.slots.filter((slot) => this.#copies.role(slot) === ROLE.takingOver);
    if (waitingFor.size > 0) {
      const slotsWithoutLogs = new Set(slots.filter((slot) => !this.#store.findSlot(slot)?.logs.length));
      const times = { leasesEndAt: round.beganAt + this.#store.options.leaseMs, giveUpAt: this.#giveUpAt(now) };
      this.#timedOutRounds.set(request, { leasedSlots: new Set(round.slots), slotsWithoutLogs, waitingFor, ...times });
    }
    if (this.#rounds.size === 0 && this.#owner.isPaused) {
      this.#owner.resume(now);
      this.#ports.onReadable?.();
    }
    for (const slot of slots) this.#ready.add(slot);
    this.#serveReady(SERVE_AT_ONCE_BUDGET);
    if (round === this.#pacingRound) this.#nextRound.setAtLatest(now + (now - this.#scheduledRoundAt) * REST_FACTOR);
  }

  *#serveAll(): Generator<number, void> {
    for (const oldest of this.#ready) {
      // slots with waiting publishes overtake the oldest; `#serve` removes each slot from `#ready`
      while (this.#ready.has(oldest)) {
        const slot = this.#readySlotWithPublishes() ?? oldest;
        yield this.#serve(slot);
      }
    }
  }

  #readySlotWithPublishes(): Slot | undefined {
    for (const slot of this.#owner.queuedSlots) if (this.#ready.has(slot)) return slot;
    return undefined;
  }

  /** Begins to serve the slot with this number, and returns the cost of that for `Slices`. */
  #serve(number: Slot): number {
    const { now } = this.#ports.slices;
    this.#ready.delete(number);
    this.#copies.serve(number);
    const slot = this.#store.findSlot(number);
    for (const channel of slot?.activeChannels ?? []) {
      this.#store.updateOverLimit(channel);
      this.#delivery.onServed(channel);
    }
    for (const log of slot?.logs ?? []) this.#delivery.recheckCommit(log);
    if (slot !== undefined) this.#copies.replicateSlot(slot, now);
    this.#ports.onServed(number);
    this.#owner.retryQueued(number, now);
    // an empty slot costs nothing, so a node that starts alone serves at once
    return slot === undefined ? 0 : COST.update * (1 + slot.activeChannels.length);
  }
}
