/**
 * Takes over the slots that this node gains. Any node may hold a copy, so this node asks all others, and serves the slots when
 * all have answered, or after a short time. Missing answers lose nothing, because every node also sends what it holds to the node
 * that it considers the owner (rule R3 in docs/design/channels.md). But reads and keys wait longer for them: until a
 * silent owner's lease (lease.ts) has ended.
 */

import type { Slot } from '../../../wire/ids.js';
import type { HeldLog } from '../../../wire/peer/replication.js';
import { assert } from '../../runtime/errors.js';
import { COST } from '../../runtime/slices.js';
import type { Timer } from '../../runtime/timer-queue.js';
import type { ClusterHealth } from '../health.js';
import type { ChannelsPorts } from '../ports.js';
import type { Delivery } from '../replication/commits.js';
import { type Copies, ROLE } from '../replication/copies.js';
import type { Peer } from '../replication/peer.js';
import type { ChannelStore } from '../storage/store.js';
import type { Owner } from './owner.js';

/** This node has asked its peers what they hold of these slots. `waitingFor`: the peers that have not answered yet. */
interface Round {
  readonly request: number;
  readonly slots: readonly Slot[];
  readonly waitingFor: Set<Peer>;
  readonly beganAt: number;
  readonly timeout: Timer;
}

/** A log of which `peer` has more entries than this node. Reads wait for them, but not beyond `until`. */
interface Awaited extends HeldLog {
  readonly peer: Peer;
  readonly until: number;
}

/** A round that timed out before the peers in `waitingFor` had answered. */
interface Unanswered {
  readonly waitingFor: Set<Peer>;
  /** One of the silent peers may still act as the owner of these slots, until `leasesEndAt`. */
  slots: ReadonlySet<Slot>;
  readonly leasesEndAt: number;
  /** Slots of which this node has nothing. Their reads wait for silent but linked peers, up to the time `until`. */
  readonly empty: ReadonlySet<Slot>;
  readonly until: number;
}

/** Enough for a few slots with waiting publishes. The rest follow in slices, because this code is usually not optimised yet. */
const SERVE_AT_ONCE_BUDGET = 100;
/**
 * An answer about thousands of slots would block the peer for tens of milliseconds. So a round is about `slots` of them. The next begins
 * after a rest of `restFactor` times as long as the answers took, or after `stepMs`. Rounds get larger if they would not reach all slots
 * in time otherwise: in `plannedMs` after a join or a drain, and in `failedMs` after a failure.
 */
const ROUNDS = { slots: 64, restFactor: 2, stepMs: 40, plannedMs: 1_500, failedMs: 120 } as const;

type TakeoverPorts = ChannelsPorts & { readonly health: ClusterHealth };

export class Takeover {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #delivery: Delivery;
  readonly #owner: Owner;
  readonly #ports: TakeoverPorts;
  /** Open rounds, by request. Invariant: not empty while the owner is paused, because the last round resumes it. */
  readonly #rounds = new Map<number, Round>();
  /** Slots about which the peers have not been asked yet. Invariant: while there are any, `#nextRound` is set. */
  readonly #gained = new Set<Slot>();
  /** When the last round began, or when the first may begin. */
  #askedAt = 0;
  /** By this time the peers must have been asked about all gained slots. */
  #askAllBy = 0;
  readonly #prioritized = new Set<Slot>();
  /** The latest scheduled round, if more must follow. The time that it takes determines when the next begins. */
  #pacingRound: Round | null = null;
  readonly #nextRound: Timer;
  /** Slots whose round has ended, and that are about to be served. Invariant: this node owns them. */
  readonly #ready = new Set<Slot>();
  readonly #serveReady: (budget: number) => void;
  readonly #awaited = new Map<Slot, Awaited[]>();
  readonly #unanswered = new Map<number, Unanswered>();

  constructor(store: ChannelStore, copies: Copies, delivery: Delivery, owner: Owner, ports: TakeoverPorts) {
    this.#store = store;
    this.#copies = copies;
    this.#delivery = delivery;
    this.#owner = owner;
    this.#ports = ports;
    this.#serveReady = ports.slices.job(() => this.#serveAll());
    this.#nextRound = ports.timers.create((now) => this.#askForGained(now));
  }

  /** `wasPlanned`: a join or drain has finished. After a failure the first round waits, as the table may revert. */
  gain(slots: readonly Slot[], wasPlanned: boolean, now: number): void {
    if (slots.length === 0) return;
    for (const slot of slots) this.#gained.add(slot);
    const isAlone = this.#copies.livePeers().length === 0;
    const isAtOnce = wasPlanned || isAlone;
    this.#nextRound.setAtLatest(now + this.#store.options.takeoverDelayMs);
    this.#askedAt = isAtOnce ? now : this.#nextRound.at;
    const startsAlone = isAlone && slots.length === this.#store.options.slots;
    this.#askAllBy = startsAlone ? now : this.#askedAt + (wasPlanned ? ROUNDS.plannedMs : ROUNDS.failedMs);
    if (isAtOnce) this.#askForGained(now);
  }

  /** Asks about the slot in the next flush, ahead of its round. Has no effect during `takeoverDelayMs`. */
  prioritize(slot: Slot, now: number): void {
    if (now >= this.#askedAt && this.#gained.has(slot)) this.#prioritized.add(slot);
  }

  get hasWork(): boolean {
    return this.#prioritized.size > 0;
  }

  flush(now: number): void {
    if (!this.hasWork) return;
    const slots = [...this.#prioritized].filter((slot) => this.#gained.delete(slot));
    this.#prioritized.clear();
    if (slots.length > 0) this.#askAll(slots, now);
  }

  lose(slots: readonly Slot[], now: number): void {
    if (slots.length === 0) return;
    const isLost = (slot: Slot): boolean => !this.#copies.owns(slot);
    for (const waiting of [this.#gained, this.#ready])
      for (const slot of waiting) if (isLost(slot)) waiting.delete(slot);
    this.#delivery.onSlotsLost();
    // publishes that waited for the takeover get the error `moved`
    for (const slot of [...this.#owner.queuedSlots].filter(isLost)) this.#owner.retryQueued(slot, now);
  }

  #askForGained(now: number): void {
    // `prioritize` has no effect during `takeoverDelayMs`, so slots with queued publishes go first
    const slots = [...this.#owner.queuedSlots].filter((slot) => this.#gained.delete(slot));
    const dueShare = now >= this.#askAllBy ? 1 : (now - this.#askedAt) / (this.#askAllBy - this.#askedAt);
    const slotsMax = slots.length + Math.max(ROUNDS.slots, this.#gained.size * dueShare);
    this.#askedAt = now;
    for (const slot of this.#gained) {
      if (slots.length >= slotsMax) break;
      this.#gained.delete(slot);
      slots.push(slot);
    }
    const hasMore = this.#gained.size > 0;
    if (hasMore) this.#nextRound.setAt(now + ROUNDS.stepMs);
    else this.#nextRound.cancel();
    const round = slots.length > 0 ? this.#askAll(slots, now) : null;
    this.#pacingRound = hasMore ? round : null;
  }

  /**
   * Call it when this node regains its lease, because another node may have owned its slots meanwhile. Publishes and
   * reads pause for one round, so that this node recognises messages that the other owner has stored.
   */
  askAgain(now: number): void {
    const slots = this.#copies.servedSlots();
    if (slots.length === 0) return;
    this.#owner.pause();
    this.#askAll(slots, now);
  }

  #askAll(slots: readonly Slot[], now: number): Round {
    const waitingFor = new Set(this.#copies.livePeers());
    const timeout = this.#ports.timers.after(this.#store.options.takeoverTimeoutMs, (at) => this.#endRound(round, at));
    const round: Round = { request: this.#copies.nextRequest(), slots, waitingFor, beganAt: now, timeout };
    this.#rounds.set(round.request, round);
    for (const peer of waitingFor) if (peer.isUp) this.#askPeer(round, peer);
    this.#endIfAnswered(round, now);
    return round;
  }

  /** After a partition, "failed" peers may be alive. If they may have unseen entries, the round runs to its timeout. */
  #endIfAnswered(round: Round, now: number): void {
    const waitsForAbsent = this.#owner.isPaused && this.#ports.health.mayLackEntries;
    if (round.waitingFor.size === 0 && !waitsForAbsent) this.#endRound(round, now);
  }

  #askPeer({ request, slots }: Pick<Round, 'request' | 'slots'>, peer: Peer): void {
    peer.queueMessage({ type: 'ask', request, slots, held: this.#store.heldOf(slots) });
  }

  /** The peer has answered. The entries that this node lacked have arrived, or are on their way. */
  onInventory(peer: Peer, request: number, held: readonly HeldLog[], now: number): void {
    // request 0 is not from a takeover
    if (request === 0) return;
    const until = now + this.#store.options.extraCopyMs;
    for (const log of held) {
      if (!this.#copies.owns(log.slot) || !this.#store.lacks(log)) continue;
      this.#awaited.set(log.slot, [...(this.#awaited.get(log.slot) ?? []), { ...log, peer, until }]);
    }
    if (this.#unanswered.get(request)?.waitingFor.delete(peer)) this.#ports.onReadable?.();
    const round = this.#rounds.get(request);
    if (round?.waitingFor.delete(peer)) this.#endIfAnswered(round, now);
  }

  /** Whether entries of the slot that a peer has listed are still on their way, or a slow peer may have all of them. */
  awaitsEntries(slot: Slot): boolean {
    for (const { slots, empty, waitingFor } of this.#unanswered.values()) {
      const isAwaited = (peer: Peer): boolean => peer.isLive && (slots.has(slot) || (empty.has(slot) && peer.isUp));
      if ([...waitingFor].some(isAwaited)) return true;
    }
    return this.#awaited.get(slot)?.some((log) => log.peer.isUp && this.#store.lacks(log)) ?? false;
  }

  /** This node serves all slots that it owns, and awaits no entries of any. */
  get isDone(): boolean {
    if (this.#gained.size + this.#rounds.size + this.#ready.size > 0) return false;
    for (const { slots, empty, waitingFor } of this.#unanswered.values())
      for (const peer of waitingFor) if (peer.isLive && (slots.size > 0 || (empty.size > 0 && peer.isUp))) return false;
    for (const slot of this.#awaited.keys()) if (this.awaitsEntries(slot)) return false;
    return true;
  }

  /** Stops waiting for entries that have arrived, or have taken too long. */
  expireAwaited(now: number): void {
    assert(this.#gained.size === 0 || this.#nextRound.isSet, 'a round is scheduled for every gained slot');
    assert(!this.#owner.isPaused || this.#rounds.size > 0, 'the owner is paused only during a round');
    for (const [request, round] of this.#unanswered) {
      if (now >= round.leasesEndAt) round.slots = new Set();
      if (now >= Math.max(round.until, round.leasesEndAt)) this.#unanswered.delete(request);
    }
    for (const [slot, logs] of this.#awaited) {
      if (now >= logs.at(-1)!.until || !this.awaitsEntries(slot)) this.#awaited.delete(slot);
    }
  }

  /** Asks the peer again, because its answer may have been lost with its old link. */
  onPeerUp(peer: Peer): void {
    for (const round of this.#rounds.values()) if (round.waitingFor.has(peer)) this.#askPeer(round, peer);
    for (const [request, { slots, waitingFor }] of this.#unanswered)
      if (slots.size > 0 && waitingFor.has(peer)) this.#askPeer({ request, slots: [...slots] }, peer);
  }

  /** The members have changed. Stops waiting for nodes that are dead, and after `askAgain` also asks those that are back. */
  onTable(now: number): void {
    if (this.#owner.isPaused) this.askAgain(now);
    for (const round of [...this.#rounds.values()]) {
      for (const peer of round.waitingFor) if (!peer.isLive) round.waitingFor.delete(peer);
      this.#endIfAnswered(round, now);
    }
  }

  #endRound(round: Round, now: number): void {
    const { request, waitingFor } = round;
    this.#rounds.delete(request);
    round.timeout.cancel();
    // usually empty after `askAgain`, whose slots are served already
    const slots = round.slots.filter((slot) => this.#copies.role(slot) === ROLE.takingOver);
    if (waitingFor.size > 0) {
      const empty = new Set(slots.filter((slot) => (this.#store.findSlot(slot)?.logs.length ?? 0) === 0));
      const { extraCopyMs, leaseMs } = this.#store.options;
      const times = { leasesEndAt: round.beganAt + leaseMs, until: now + extraCopyMs };
      this.#unanswered.set(request, { slots: new Set(round.slots), empty, waitingFor, ...times });
    }
    if (this.#rounds.size === 0 && this.#owner.isPaused) {
      this.#owner.resume(now);
      this.#ports.onReadable?.();
    }
    for (const number of slots) this.#ready.add(number);
    this.#serveReady(SERVE_AT_ONCE_BUDGET);
    if (round === this.#pacingRound) this.#nextRound.setAtLatest(now + (now - this.#askedAt) * ROUNDS.restFactor);
  }

  /** Slots for which publishes wait come first. */
  *#serveAll(): Generator<number, void> {
    for (const next of this.#ready) while (this.#ready.has(next)) yield this.#serve(this.#findUrgent() ?? next);
  }

  #findUrgent(): Slot | undefined {
    for (const slot of this.#owner.queuedSlots) if (this.#ready.has(slot)) return slot;
    return undefined;
  }

  /** Begins to serve the slot, and returns the cost of that for `Slices`. */
  #serve(number: Slot): number {
    const { now } = this.#ports.slices;
    this.#ready.delete(number);
    this.#copies.serve(number);
    const slot = this.#store.findSlot(number);
    for (const channel of slot?.channels ?? []) {
      this.#store.checkLimit(channel);
      this.#delivery.onServed(channel);
    }
    for (const log of slot?.logs ?? []) this.#delivery.recheckCommit(log);
    if (slot !== undefined) this.#copies.replicateSlot(slot, now);
    this.#ports.onServed(number);
    this.#owner.retryQueued(number, now);
    // an empty slot costs nothing, so a node that starts alone serves at once
    return slot === undefined ? 0 : COST.update * (1 + slot.channels.length);
  }
}
