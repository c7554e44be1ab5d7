/**
 * Announces this node's incomplete slots (../storage/shortfalls.ts), and refills them while it has room. Logs only grow
 * at their ends, so the node fetches the whole slot from a peer with a complete copy, and then replaces its own in one
 * turn. docs/design/channels.md explains why that loses nothing, and brings nothing deleted back.
 */

import type { Slot } from '../../../wire/ids.js';
import type { HeldLog, ReplicationMessage } from '../../../wire/peer/replication.js';
import type { Timer } from '../../runtime/timer-queue.js';
import type { ChannelsPorts } from '../ports.js';
import type { ShortfallChanges } from '../storage/shortfalls.js';
import type { SlotState } from '../storage/slot.js';
import type { ChannelStore } from '../storage/store.js';
import type { Copies } from './copies.js';
import type { Peer } from './peer.js';
import type { Receiver } from './receiver.js';
import { bytesOf, countUpTo, REFILL_TIMEOUT_MS, RefillSource, type RefillStep } from './refill-source.js';
import { copyAfter } from './slot-copy.js';

/** Replacing a slot blocks the node, so larger slots are refilled only during a join. */
const BYTES_MAX_WHILE_SERVING = 2 * 1024 * 1024;
const FETCHES_MAX = 8;
const SLOTS_CHECKED_PER_TURN = 256;
const REST_MS = 1;

type RefillMessage = Extract<ReplicationMessage, { type: 'incomplete' | `refill-${string}` }>;

interface RefillPorts extends Pick<ChannelsPorts, 'timers' | 'log' | 'warn'> {
  /** Stores and journals what is new in these bytes, as for any push. */
  receive(peer: Peer, bytes: Uint8Array, now: number): void;
  /** Slots were replaced, which the journal learns only from new snapshots. */
  onRefilled(): void;
}

interface Fetch {
  readonly slot: SlotState;
  /** The stamp of the slot's shortfall when the fetch began. */
  readonly stamp: number;
  readonly source: Peer;
  /** The source's `resetCount` at that time. Parts may be lost once it has changed. */
  readonly resetCount: number;
  /** The peers to try if this one fails. */
  readonly otherSources: readonly Peer[];
  readonly parts: Uint8Array[];
  /** The fetch is given up below 0, because a busy slot can grow faster than it is copied. */
  bytesLeft: number;
  expiresAt: number;
  /** The next step has not been requested yet. */
  isPaused: boolean;
}

export class Refill {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #receiver: Receiver;
  readonly #ports: RefillPorts;
  readonly #source: RefillSource;
  readonly #nextStep: Timer;
  /** The slots that the current round has not tried yet; null between rounds. */
  #untried: Slot[] | null = null;
  /** By request. Invariant: at most `FETCHES_MAX`, and none between rounds. */
  readonly #fetches = new Map<number, Fetch>();
  /** The current round precedes this node's join. */
  #isJoining = false;
  #nextRoundAt = 0;
  /** Requests wait until this time, to keep to `fillBytesPerSecond`. */
  #restsUntil = 0;
  #progressAt = 0;
  #refilledInRound = 0;
  #hasWarnedOfLastCopy = false;

  constructor(store: ChannelStore, copies: Copies, receiver: Receiver, ports: RefillPorts) {
    this.#store = store;
    this.#copies = copies;
    this.#receiver = receiver;
    this.#ports = ports;
    this.#source = new RefillSource(store, copies);
    this.#nextStep = ports.timers.create((now) => this.#step(now));
  }

  onMessage(peer: Peer, m: RefillMessage, now: number): void {
    switch (m.type) {
      case 'incomplete':
        return this.#store.shortfalls.onAnnounced(peer, m);
      case 'refill-ask':
        return this.#source.onAsk(peer, m, now);
      case 'refill-next':
        return this.#source.onNext(peer, m.request, now);
      case 'refill-part':
        return this.#onPart(peer, m.request, m.bytes, now);
      case 'refill-step':
        return this.#onStep(peer, m, now);
      default:
        m satisfies never;
    }
  }

  // which copies are incomplete

  onPeerUp(peer: Peer): void {
    const { shortfalls } = this.#store;
    shortfalls.onPeerUp(peer);
    if (shortfalls.own.size > 0) announce(peer, { added: [...shortfalls.own.keys()], removed: [] });
  }

  announceChanges(): void {
    if (!this.#store.shortfalls.hasChanges) return;
    const changes = this.#store.shortfalls.takeChanges();
    for (const peer of this.#copies.peers) announce(peer, changes);
  }

  /**
   * Counts only the slots that are also on a node with no incomplete slot. Where all nodes evict, their copies differ
   * by a few of the oldest messages, which is no fault.
   */
  countIncomplete(): number {
    const { shortfalls } = this.#store;
    const whole = this.#copies.livePeers().filter((peer) => shortfalls.isWhole(peer));
    if (whole.length === 0) return 0;
    const isCounted = (slot: Slot): boolean =>
      this.#holds(slot) && whole.some(({ id }) => this.#copies.isHolder(id, slot));
    return [...shortfalls.own.keys()].filter(isCounted).length;
  }

  /**
   * Whether a drain has to wait because none of the slot's next holders has a complete copy. A node that is nearly full
   * or has an incomplete slot itself never waits, for the same reason as in `countIncomplete`.
   */
  hasLastCompleteCopy(slot: SlotState, successors: readonly Peer[]): boolean {
    const { shortfalls } = this.#store;
    const others = successors.filter((peer) => !shortfalls.isIncompleteOn(peer, slot.number));
    if (others.length === successors.length || shortfalls.own.size > 0 || this.#store.roomBytes <= 0) return false;
    // a peer that has received nothing yet does not know whether its copy will be complete
    const logs = slot.logs.filter(({ count }) => count > 0);
    const isFilled = (peer: Peer): boolean =>
      this.#copies.table!.replicasOf(slot.number).includes(peer.id) ||
      logs.every((log) => log.progressOf(peer).match > 0);
    if (logs.length === 0 || others.some(isFilled)) return false;
    if (others.length === 0 && !this.#hasWarnedOfLastCopy) {
      this.#hasWarnedOfLastCopy = true;
      this.#ports.warn?.(
        'this node has messages that the remaining nodes have evicted, so its drain waits up to --drain-timeout; ' +
          'to keep them, add a node or restart one of the others, with enough --history-memory',
      );
    }
    return true;
  }

  #holds(slot: Slot): boolean {
    return this.#copies.isHolder(this.#copies.self.id, slot);
  }

  // rounds, each of which tries every incomplete slot once

  get isBusy(): boolean {
    return this.#untried !== null;
  }

  /** When a peer last sent a part of a slot. */
  get progressAt(): number {
    return this.#progressAt;
  }

  /** `slots`: those that this node will hold. This is the last chance for those that it will own. */
  beginBeforeJoin(slots: readonly Slot[], now: number): void {
    this.#isJoining = true;
    this.#fetches.clear();
    this.#untried = slots.filter((slot) => this.#store.shortfalls.own.has(slot));
    this.#step(now);
  }

  /** Call it about once a second. */
  sweep(now: number): void {
    const store = this.#store;
    this.#source.sweep(now);
    for (const [request, fetch] of this.#fetches) if (now >= fetch.expiresAt) this.#tryOtherSource(request, fetch, now);
    if (!this.isBusy && now >= this.#nextRoundAt && store.shortfalls.own.size > 0) {
      // jobs do not expire, so a copy that lacks some stays incomplete
      store.shortfalls.expireBefore(store.stampAt(now - store.limits.longestAgeMs), (slot) =>
        store.queues.hasLossIn(slot),
      );
      this.#untried = [...store.shortfalls.own.keys()];
    }
    if (now >= this.#restsUntil) this.#step(now);
  }

  #step(now: number): void {
    const untried = this.#untried;
    if (untried === null) return;
    for (const [request, fetch] of this.#fetches) {
      if (!fetch.isPaused) continue;
      fetch.isPaused = false;
      if (fetch.source.isUp) fetch.source.queueMessage({ type: 'refill-next', request });
    }
    if (this.#store.roomBytes <= 0) untried.length = 0;
    for (let checked = 0; untried.length > 0 && this.#fetches.size < FETCHES_MAX; checked++) {
      if (checked === SLOTS_CHECKED_PER_TURN) return void this.#nextStep.setAt(now + REST_MS);
      const slot = untried.pop()!;
      if (this.#isJoining || this.#holds(slot)) this.#ask(this.#store.slot(slot), this.#sourcesOf(slot), now);
    }
    if (this.#fetches.size === 0) this.#endRound(now);
  }

  #endRound(now: number): void {
    this.#untried = null;
    this.#isJoining = false;
    this.#nextRoundAt = now + this.#store.options.syncIntervalMs;
    if (this.#refilledInRound === 0) return;
    this.#ports.log('refilled', `${this.#refilledInRound} slots`);
    this.#ports.onRefilled();
    this.#refilledInRound = 0;
  }

  // one slot

  #sourcesOf(slot: Slot): Peer[] {
    const { table, nextTable, self } = this.#copies;
    const holders = new Set([table, nextTable].flatMap((one) => one?.replicasOf(slot) ?? []));
    const peers = [...holders].filter((id) => id !== self.id).map((id) => this.#copies.peer(id));
    return peers.filter((peer) => !this.#store.shortfalls.isIncompleteOn(peer, slot));
  }

  /** An owner cannot replace its slot, because readers and commits depend on it. It only asks whether anything is missing. */
  #bytesMaxOf(slot: SlotState): number {
    if (this.#copies.owns(slot.number)) return 0;
    const fitting = Math.max(0, Math.floor(this.#store.roomBytes) + bytesOf(this.#store, slot));
    return this.#isJoining ? fitting : Math.min(fitting, BYTES_MAX_WHILE_SERVING);
  }

  #ask(slot: SlotState, sources: readonly Peer[], now: number): void {
    const shortfall = this.#store.shortfalls.own.get(slot.number);
    const [source, ...otherSources] = sources.filter(({ isUp }) => isUp);
    if (shortfall === undefined || source === undefined) return;
    const { log, s, stamp } = shortfall;
    const [request, bytesMax] = [this.#copies.nextRequest(), this.#bytesMaxOf(slot)];
    const evicted = [{ slot: slot.number, logId: log, heldUpTo: s }];
    const count = countUpTo(this.#store, slot, stamp);
    source.queueMessage({ type: 'refill-ask', request, slot: slot.number, evicted, stamp, count, bytesMax });
    const state = { parts: [], bytesLeft: 2 * bytesMax, expiresAt: now + REFILL_TIMEOUT_MS, isPaused: false };
    this.#fetches.set(request, { slot, stamp, source, resetCount: source.resetCount, otherSources, ...state });
  }

  #tryOtherSource(request: number, { slot, otherSources }: Fetch, now: number): void {
    this.#fetches.delete(request);
    this.#ask(slot, otherSources, now);
  }

  #fetchFrom(peer: Peer, request: number): Fetch | undefined {
    const fetch = this.#fetches.get(request);
    return fetch?.source === peer && fetch.resetCount === peer.resetCount ? fetch : undefined;
  }

  #onPart(peer: Peer, request: number, bytes: Uint8Array, now: number): void {
    const fetch = this.#fetchFrom(peer, request);
    if (fetch === undefined) return;
    // this checks the bytes, and ensures that the replacement extends no log, which would leave a hole in the journal
    this.#ports.receive(peer, bytes, now);
    fetch.parts.push(Buffer.from(bytes));
    fetch.bytesLeft -= bytes.length;
    this.#progressAt = now;
    const restMs = (1_000 * bytes.length) / this.#store.options.fillBytesPerSecond;
    this.#restsUntil = Math.max(this.#restsUntil, now) + restMs;
  }

  #onStep(peer: Peer, { request, outcome, sent }: RefillStep, now: number): void {
    const fetch = this.#fetchFrom(peer, request);
    if (fetch === undefined) return;
    this.#nextStep.setAtLatest(Math.max(this.#restsUntil, now + REST_MS));
    if (outcome === 'refused') return this.#tryOtherSource(request, fetch, now);
    if (outcome === 'more' && fetch.bytesLeft >= 0) {
      fetch.isPaused = true;
      fetch.expiresAt = now + REFILL_TIMEOUT_MS;
      return;
    }
    this.#fetches.delete(request);
    const { shortfalls } = this.#store;
    if (shortfalls.own.get(fetch.slot.number)?.stamp !== fetch.stamp) return;
    if (outcome === 'same') shortfalls.remove(fetch.slot.number);
    else if (outcome === 'done') this.#replace(fetch, sent, now);
  }

  #replace({ slot, parts }: Fetch, sent: readonly HeldLog[], now: number): void {
    const store = this.#store;
    if (this.#copies.owns(slot.number) || sent.some((log) => store.lacks(log))) return;
    // other fetches and new messages may have taken the room
    if (parts.reduce((sum, { length }) => sum + length, 0) > store.roomBytes + bytesOf(store, slot)) return;
    const records = [...parts, copyAfter(store, slot, sent)];
    store.replaceSlot(slot, now, () => {
      for (const record of records) this.#receiver.restore(record, /* acceptsHoles */ false, now);
    });
    this.#copies.replicateSlot(slot, now);
    this.#refilledInRound++;
  }
}

function announce(peer: Peer, changes: ShortfallChanges): void {
  if (peer.isUp) peer.queueMessage({ type: 'incomplete', ...changes });
}
