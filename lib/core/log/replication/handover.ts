/**
 * Moves data when a node joins or leaves. Before a joining node becomes alive, it fetches the slots that it will hold.
 * Before a leaving node stops, it waits until others have confirmed what it holds.
 */

import type { NodeId, Slot } from '../../../wire/ids.js';
import type { HeldLog } from '../../../wire/peer/replication.js';
import type { Table } from '../../cluster/table/table.js';
import { COST, COST_PER_SHARE, type Slices } from '../../runtime/slices.js';
import type { SlotLog } from '../storage/log.js';
import type { ChannelStore } from '../storage/store.js';
import type { Copies } from './copies.js';
import { NO_REQUEST, type Peer } from './peer.js';
import type { Refill } from './refill.js';

/** How often a joining node repeats its requests, and a leaving node its offers, which ask a peer how much of a log it holds. */
const REPEAT_INTERVAL_MS = 300;
/** Slots per request of a joining node, so that no answer takes long. Four times as many after an answer with few logs. */
const SLOTS_PER_REQUEST = 128;
/** A joining node does not wait for the last entries of each log, up to this many, because logs keep growing. */
const MISSING_ENTRIES_MAX = 100;
/** Assumed age of entries that are not among the recent ones of their log, so that a leaving node waits for them. */
const OLD_ENTRY_MS = Number.POSITIVE_INFINITY;

/** Entries of a leaving node that its successors have not confirmed yet. */
export interface Unconfirmed {
  readonly slotsLeft: number;
  readonly entriesLeft: number;
  /** Age of the oldest of these entries; 0 if there are none. Under load there are always some, but only new ones. */
  readonly oldestMs: number;
  /** When the count began. With many slots it takes several turns. */
  readonly countedAt: number;
}

/** How far a joining node has got with one peer. */
interface Fetch {
  /** How many of `#slots` have arrived; null until the first request is complete. Invariant: done ≤ end ≤ `#slots.length`. */
  done: number | null;
  /** The current request covers `#slots` from `done` up to this index. */
  end: number;
  request: number;
  repeatAt: number;
  /** What the peer holds of these slots; null until it has answered. */
  held: readonly HeldLog[] | null;
  /** How many of these entries had not arrived at the last check. */
  missing: number;
}

function newFetch(end: number): Fetch {
  return { done: null, end, request: NO_REQUEST, repeatAt: 0, held: null, missing: 0 };
}

const NOT_COUNTED: Unconfirmed = { slotsLeft: 0, entriesLeft: 0, oldestMs: OLD_ENTRY_MS, countedAt: 0 };

type Refills = Pick<Refill, 'isBusy' | 'progressAt' | 'beginBeforeJoin' | 'hasLastCompleteCopy'>;

export class Handover {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #refill: Refills;
  /** The time in the cluster (clock.ts). */
  readonly #timeAt: (now: number) => number;
  /** Slots that this node will hold once it is alive. */
  #slots: readonly Slot[] = [];
  /** The nodes to fetch from. The current table may not list these nodes yet, because it lags a moment behind the membership. */
  #sources: readonly NodeId[] = [];
  readonly #fetches = new Map<NodeId, Fetch>();
  /** When `prepare` was first called. */
  #beganAt: number | null = null;
  #progressAt = 0;
  #hasBegunRefill = false;
  readonly #runCount: (budget: number) => void;
  #unconfirmed = NOT_COUNTED;
  #nextOffersAt = 0;
  readonly #slices: Slices;

  constructor(store: ChannelStore, copies: Copies, refill: Refills, slices: Slices, timeAt: (now: number) => number) {
    this.#store = store;
    this.#copies = copies;
    this.#refill = refill;
    this.#timeAt = timeAt;
    this.#slices = slices;
    this.#runCount = slices.backgroundJob(() => this.#countAndOffer());
  }

  // a node that joins

  /** Starts to fetch the slots that this node will hold according to `next`. */
  prepare(next: Table, now: number): void {
    const selfIndex = next.members.findIndex(({ id }) => id === this.#copies.self.id);
    const slots: Slot[] = [];
    for (const nodes of [next.holders, next.standbys]) {
      const perSlot = nodes.length / next.parameters.slots;
      for (let i = 0; i < nodes.length; i++) if (nodes[i] === selfIndex) slots.push(Math.floor(i / perSlot));
    }
    this.#slots = slots;
    this.#sources = next.members.filter(({ live }, i) => live && i !== selfIndex).map(({ id }) => id);
    this.#fetches.clear();
    this.#hasBegunRefill = false;
    this.#beganAt ??= now;
    this.fetchMissing(now);
  }

  get isPrepared(): boolean {
    const needsRefill = !this.#hasBegunRefill && this.#store.shortfalls.own.size > 0;
    return this.#hasFetchedAll && !needsRefill && !this.#refill.isBusy;
  }

  get #hasFetchedAll(): boolean {
    return this.#beganAt !== null && this.#sources.every((id) => this.#isDone(this.#fetches.get(id)));
  }

  /** When entries last arrived that this node has asked for, or that are older than its first request. */
  get progressAt(): number {
    return Math.max(this.#progressAt, this.#refill.progressAt);
  }

  /** Repeats the requests to nodes that have not answered, or hold more than has arrived here. */
  fetchMissing(now: number): void {
    if (this.#beganAt === null) return;
    // any old entry counts as progress: peers send the slots in their own order, so those of the current request may come last
    if (this.#store.takeOldestReceivedTime() < this.#timeAt(this.#beganAt)) this.#progressAt = now;
    for (const id of this.#sources) {
      const peer = this.#copies.peer(id);
      if (!peer.isUp) continue;
      const fetch = this.#fetches.get(id) ?? newFetch(Math.min(SLOTS_PER_REQUEST, this.#slots.length));
      this.#fetches.set(id, fetch);
      this.#advance(peer, fetch);
    }
    if (this.#hasBegunRefill || !this.#hasFetchedAll) return;
    this.#hasBegunRefill = true;
    this.#refill.beginBeforeJoin(this.#slots, now);
  }

  /** Another node has answered the request: it sends what this node lacks, and lists what it holds. */
  onInventory(from: NodeId, request: number, held: readonly HeldLog[]): void {
    const fetch = this.#fetches.get(from);
    if (fetch?.request !== request) return;
    fetch.held = held;
    this.#advance(this.#copies.peer(from), fetch);
  }

  onPeerReset(peer: NodeId): void {
    this.#fetches.delete(peer);
  }

  #isDone(fetch: Fetch | undefined): boolean {
    return fetch?.done === this.#slots.length;
  }

  #advance(peer: Peer, fetch: Fetch): void {
    if (this.#isDone(fetch)) return;
    if (fetch.held !== null) {
      const missing = this.#countAwaitedEntries(fetch.held);
      if (missing < fetch.missing) this.#progressAt = this.#slices.now;
      fetch.missing = missing;
      if (missing === 0) {
        const hadFewLogs = fetch.held.length < SLOTS_PER_REQUEST / 4;
        const slotCount = hadFewLogs ? 4 * SLOTS_PER_REQUEST : SLOTS_PER_REQUEST;
        const end = Math.min(fetch.end + slotCount, this.#slots.length);
        Object.assign(fetch, { done: fetch.end, end, repeatAt: 0, held: null });
      }
    }
    if (this.#isDone(fetch) || this.#slices.now < fetch.repeatAt) return;
    fetch.repeatAt = this.#slices.now + REPEAT_INTERVAL_MS;
    fetch.request = this.#copies.nextRequest();
    const slots = this.#slots.slice(fetch.done ?? 0, fetch.end);
    peer.queueMessage({ type: 'ask', request: fetch.request, slots, held: this.#store.heldOf(slots) });
  }

  #countAwaitedEntries(held: readonly HeldLog[]): number {
    let missing = 0;
    for (const { slot, logId, heldUpTo } of held) {
      const log = this.#store.log(slot, logId);
      // a log must have begun to arrive here, however short it is; `heldUpTo` is 0 or −1 if the peer has no entries
      missing += Math.max(0, log === undefined ? heldUpTo : heldUpTo - MISSING_ENTRIES_MAX - log.end);
    }
    return missing;
  }

  // a deploy

  /** Whether the acknowledged entries of this node's slots have as many copies as a commit needs, and one in each deployment. */
  hasAllCopies(): boolean {
    const { table, self, requiredHolders } = this.#copies;
    const others = table!.deployments.filter((ids) => !ids.has(self.id));
    const holders = Math.min(requiredHolders, table!.holdersOf(0).length);
    const isCopied = (log: SlotLog): boolean => {
      // an earlier owner may have acknowledged any entry of its log
      const acknowledged = log.isOwn ? log.committed : log.end;
      return log.heldByAtLeast(holders) >= acknowledged && others.every((ids) => log.heldByOneOf(ids) >= acknowledged);
    };
    return this.#store.slots.every(
      ({ isServed, logs }) => !isServed || logs.every((log) => this.#isEmpty(log) || isCopied(log)),
    );
  }

  /** If retention has removed all entries and no keys remain, none has to be confirmed. */
  #isEmpty(log: SlotLog): boolean {
    return log.isForgotten || (log.count === 0 && !this.#store.keys.keepsIn(log.slot.number));
  }

  // a node that leaves

  /** Returns the latest count of what other nodes must still confirm. Every `REPEAT_INTERVAL_MS` it offers them these logs again. */
  offerUnconfirmed(now: number): Unconfirmed {
    if (this.#unconfirmed.countedAt < now) this.#runCount(COST_PER_SHARE);
    return this.#unconfirmed;
  }

  *#countAndOffer(): Generator<number, void> {
    const countedAt = this.#slices.now;
    const next = this.#copies.nextTable ?? this.#copies.table;
    const areOffersDue = countedAt >= this.#nextOffersAt;
    if (areOffersDue) this.#nextOffersAt = countedAt + REPEAT_INTERVAL_MS;
    let [slotsLeft, entriesLeft, oldestMs] = [0, 0, 0];
    // the last node has no successor. If successors exist but have failed, the entries count as unconfirmed
    const isLastNode = !next?.members.some(({ id }) => id !== this.#copies.self.id);
    const zones = new Map(next?.members.map(({ id, zone }) => [id, zone]));
    for (const slot of isLastNode ? [] : this.#store.slots) {
      const holders = next!.holdersOf(slot.number).filter((id) => id !== this.#copies.self.id);
      const peers = holders.map((id) => this.#copies.peer(id));
      const inOtherZones = new Set(holders.filter((id) => zones.get(id) !== zones.get(holders[0]!)));
      let left = 0;
      const isLastCopy = this.#refill.hasLastCompleteCopy(slot, peers);
      for (const log of slot.logs) {
        const confirmed = this.#isEmpty(log) ? log.end : this.#confirmedUpTo(log, peers, inOtherZones);
        if (confirmed >= log.end && !isLastCopy) continue;
        left += isLastCopy ? log.count : log.end - confirmed;
        oldestMs = Math.max(oldestMs, isLastCopy ? OLD_ENTRY_MS : this.#ageOf(log.recentAddress(confirmed + 1)));
        if (areOffersDue)
          for (const peer of peers) if (peer.isUp && log.progressOf(peer).match < log.end) peer.queueOffer(log);
      }
      if (left > 0) slotsLeft++;
      entriesLeft += left;
      yield COST.update;
    }
    this.#unconfirmed = { slotsLeft, entriesLeft, oldestMs, countedAt };
  }

  /**
   * Up to which entry `acks` of these peers (or all, if there are fewer) hold the log. Among them must be `peers[0]`, the next owner,
   * and one of those in other zones than the next owner (`inOtherZones`), if there are any.
   */
  #confirmedUpTo(log: SlotLog, peers: readonly Peer[], inOtherZones: ReadonlySet<NodeId>): number {
    if (peers.length === 0) return 0;
    const matches = peers.map((peer) => (peer.seemsAlive ? log.progressOf(peer).match : 0));
    const needed = Math.min(this.#store.options.acks, peers.length);
    const inTwoZones = needed > 1 && inOtherZones.size > 0 ? log.heldByOneOf(inOtherZones) : log.end;
    const onEnoughPeers = [...matches].sort((a, b) => b - a)[needed - 1]!;
    return Math.min(inTwoZones, matches[0]!, onEnoughPeers);
  }

  /** The age of the entry at this address in memory; 0 if it was removed meanwhile. */
  #ageOf(address: number | undefined): number {
    if (address === undefined) return OLD_ENTRY_MS;
    const { entries } = this.#store;
    return entries.isHeld(address) ? this.#timeAt(this.#slices.now) - entries.at(address).time : 0;
  }
}
