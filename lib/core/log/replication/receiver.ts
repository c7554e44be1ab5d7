/**
 * Handles what peers send: entries, facts about removed entries, confirmations, and how much of each log they hold.
 * It reads the journal in the same way. An entry is accepted only if it directly follows the last one held of its log.
 * Otherwise all further entries of its slot in this push are refused too, so that no message is stored without those before it.
 */

import { LIMITS } from '../../../base/limits.js';
import { bufferOver, isLogId, malformed } from '../../../wire/bytes.js';
import { lengthAt, PART, partAt } from '../../../wire/entry/entry-head.js';
import { EntryReader } from '../../../wire/entry/entry-reader.js';
import type { LogId, Slot } from '../../../wire/ids.js';
import { type Facts, type Run, readFacts, readRun, type Survivor } from '../../../wire/peer/push.js';
import type { HeldLog, ReplicationMessage } from '../../../wire/peer/replication.js';
import { Contradiction } from '../../runtime/errors.js';
import type { ChannelsPorts } from '../ports.js';
import { keptNameOf } from '../storage/keys/keys.js';
import type { SlotLog } from '../storage/log.js';
import type { ChannelStore } from '../storage/store.js';
import type { Delivery } from './commits.js';
import type { Copies } from './copies.js';
import { learnRemoved, learnSummary } from './gone.js';
import type { Peer } from './peer.js';
import { NO_REQUEST } from './peer.js';

/** Every part of a push begins with its length and kind, in this many bytes. */
const HEAD_BYTES = 4;

type Ask = Extract<ReplicationMessage, { type: 'ask' }>;

interface WaitingAsk {
  readonly peer: Peer;
  readonly ask: Ask;
  readonly until: number;
  readonly hasEntries: boolean;
}

/** A run: the next `left` entries are all that is left of a log up to `upto`. Entries that directly continue a log need none. */
interface OpenRun {
  /** Null if this node does not know the log. Then the entries are refused. */
  readonly log: SlotLog | null;
  readonly upto: number;
  left: number;
  /** This node already has all entries of the run. */
  readonly isRepeat: boolean;
}

export class Receiver {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #delivery: Delivery;
  readonly #ports: Pick<ChannelsPorts, 'received'>;
  readonly #entry = new EntryReader();
  #run: OpenRun | null = null;
  /** Slots whose further entries in this push are refused. */
  #refused = new Set<Slot>();
  /** What the next slot summary in this push lists. */
  #survivors: readonly Survivor[] = [];
  #twoOwners = 0;
  #acceptsHoles = false;
  /** Requests about slots that this node still owns. It answers them when the tables agree, or at `until`. */
  #asks: WaitingAsk[] = [];

  constructor(store: ChannelStore, copies: Copies, delivery: Delivery, ports: Pick<ChannelsPorts, 'received'>) {
    this.#ports = ports;
    this.#store = store;
    this.#copies = copies;
    this.#delivery = delivery;
  }

  /** How often entries came from another node that also considers itself the owner of their slot. */
  get twoOwners(): number {
    return this.#twoOwners;
  }

  /** Stores a record of the journal. `acceptsHoles`: earlier records are lost for good, so their successors must not wait for them. */
  restore(record: Uint8Array, acceptsHoles: boolean, now: number): void {
    this.#acceptsHoles = acceptsHoles;
    try {
      this.push(null, record, now);
    } finally {
      this.#acceptsHoles = false;
    }
  }

  /** Advances the log to the entry before `s`. If the log's first record is lost, the writer was an earlier process of this node. */
  #skipLostEntries(number: Slot, id: LogId, s: number, writer: Run['writer'], now: number): void {
    const slot = this.#store.slot(number);
    const log = slot.findLog(id) ?? this.#store.addLog(id, slot, null, now);
    if (log.writer === null) log.setWriter(writer ?? { node: this.#copies.self.id, generation: 0 });
    log.skipTo(s - 1);
  }

  /**
   * Stores what is new in a push, or in a journal record if `peer` is null. Returns the bytes for the journal. They lack
   * repeated entries, and the values that this node has refused, because a restore would accept them.
   * @throws an error if the bytes are malformed or contradict what is held; then the link must be closed
   */
  push(peer: Peer | null, pushed: Uint8Array, now: number): Uint8Array[] {
    const bytes = bufferOver(pushed);
    const stored: Uint8Array[] = [];
    let storedFrom = 0;
    this.#run = null;
    if (this.#survivors.length > 0) this.#survivors = [];
    if (this.#refused.size > 0) this.#refused = new Set();
    for (let at = 0; at < bytes.length; ) {
      const length = at + HEAD_BYTES <= bytes.length ? lengthAt(bytes, at) : 0;
      if (length <= HEAD_BYTES || at + length > bytes.length) malformed('length of a part');
      const part = partAt(bytes, at);
      let isNew = true;
      if (part === PART.entry) {
        isNew = !this.#isInRepeatedRun;
        this.#receiveEntry(peer, bytes, at, now);
      } else if (part === PART.run) {
        this.#openRun(peer, readRun(bytes, at, length), now);
        isNew = !this.#isInRepeatedRun;
      } else if (part === PART.removed) this.#learn(peer, readFacts(bytes, at, length), now);
      else isNew = this.#receiveKept(peer, bytes, at, now);
      if (!isNew) {
        if (at > storedFrom) stored.push(bytes.subarray(storedFrom, at));
        storedFrom = at + length;
      }
      at += length;
    }
    this.#store.deduplicator.hideDuplicatesOfRemoved(now);
    if (storedFrom < bytes.length) stored.push(storedFrom === 0 ? bytes : bytes.subarray(storedFrom));
    return stored;
  }

  get #isInRepeatedRun(): boolean {
    return this.#run?.isRepeat === true;
  }

  #receiveEntry(peer: Peer | null, bytes: Buffer, at: number, now: number): void {
    const entry = this.#entry.readChecked(bytes, at, bytes.length);
    const run = this.#run;
    const { s, slot } = entry;
    if (run !== null && --run.left === 0) this.#run = null;
    if (this.#refused.has(slot)) return;
    if (this.#acceptsHoles && run === null) this.#skipLostEntries(slot, entry.log, s, null, now);
    const log = run === null ? (this.#store.findSlot(slot)?.logOf(entry) ?? null) : run.log;
    if (log === null) return this.#refuse(peer, slot, entry.log, 0);
    if (run === null && s > log.end + 1) return this.#refuse(peer, slot, log.id, log.end);
    if (run !== null && (s > run.upto || slot !== log.slot.number || !entry.isOfLog(log.id)))
      malformed('entry of a run');
    if (s <= log.end) this.#checkIsSame(log, entry);
    else if (log.isOwn) throw new Contradiction(`log ${log.id} of this process is written by another one`);
    else {
      const channel = this.#store.addReceived(log, bytes, at, entry, now);
      if (channel !== null) {
        this.#delivery.onEntryReceived(channel);
        this.#ports.received?.(channel.name, now);
      }
    }
    if (run !== null && run.left > 0) return;
    if (run !== null) log.skipTo(run.upto);
    this.#recordSender(peer, log, run?.upto ?? s, now);
  }

  /** Returns false if the value must stay out of the journal. */
  #receiveKept(peer: Peer | null, bytes: Buffer, at: number, now: number): boolean {
    const entry = this.#entry.readChecked(bytes, at, bytes.length);
    if (keptNameOf(entry) === undefined || !isLogId(entry.log)) malformed('kept entry');
    if (peer !== null && !this.#copies.slotExists(entry.slot)) malformed('no such slot');
    // in a journal before format 5, new entries of a log may come before the rewritten values of their slot
    const isNew = peer === null || !this.#store.hasHad(entry);
    if (isNew) this.#store.addKept(entry, now);
    return isNew;
  }

  #openRun(peer: Peer | null, { slot: number, log: id, from, upto, count, writer, evicted }: Run, now: number): void {
    if (this.#run !== null) malformed('a run within a run');
    if (peer !== null && !this.#copies.slotExists(number)) malformed('no such slot');
    if (evicted !== undefined) this.#store.onEvictedElsewhere(number, evicted);
    if (this.#acceptsHoles) this.#skipLostEntries(number, id, from, writer, now);
    const slot = this.#store.slot(number);
    const log = slot.findLog(id) ?? (writer === null ? null : this.#store.addLog(id, slot, writer, now));
    const isRepeat = log !== null && log.writer !== null && upto <= log.end && evicted === undefined;
    if (log !== null && writer !== null) {
      if (log.writer === null) log.setWriter(writer);
      else if (log.writer.node !== writer.node || log.writer.generation !== writer.generation)
        throw new Contradiction(`log ${id} has two writers`);
    }
    const isNext = log !== null && log.writer !== null && from <= log.end + 1;
    if (!isNext) this.#refuse(peer, number, id, log?.end ?? 0);
    else if (log.isOwn && upto > log.end)
      throw new Contradiction(`log ${id} of this process is written by another one`);
    else if (count === 0 && !this.#refused.has(number)) {
      log.skipTo(upto);
      this.#recordSender(peer, log, upto, now);
    }
    if (count > 0) this.#run = { log, upto, left: count, isRepeat };
  }

  #refuse(peer: Peer | null, slot: Slot, log: LogId, end: number): void {
    this.#refused.add(slot);
    peer?.queueRefusal({ slot, logId: log, heldUpTo: end });
  }

  /** The sender of entries holds them, which counts as a confirmation. */
  #recordSender(peer: Peer | null, log: SlotLog, s: number, now: number): void {
    if (peer === null) return;
    log.progressOf(peer).onConfirmed(s);
    if (this.#copies.owns(log.slot.number) && log.writer?.node === peer.id) {
      // both nodes consider themselves the owner; until their tables agree, each holds a copy of what the other writes
      this.#twoOwners++;
      this.#copies.addExtraCopy(log.slot, peer, now);
    }
    this.#delivery.recheckCommit(log);
    this.#copies.replicateLog(log, now);
  }

  /** A repeated entry must be the same as the one held. */
  #checkIsSame(log: SlotLog, entry: EntryReader): void {
    const address = log.recentAddress(entry.s);
    const held = address !== undefined && this.#store.entries.isHeld(address) ? this.#store.entries.at(address) : null;
    // the journal gets the whole push, and with it the text of an entry that this node has already erased or removed
    if (held === null || held.isErased) this.#store.deletions.onDiscarded();
    if (held === null) return;
    if (held.stamp !== entry.stamp || held.length !== entry.length)
      throw new Contradiction(`log ${log.id} has two different entries with the number ${entry.s}`);
  }

  #learn(peer: Peer | null, facts: Facts, now: number): void {
    if (peer !== null && 'slot' in facts && !this.#copies.slotExists(facts.slot)) malformed('no such slot');
    switch (facts.type) {
      case 'removed':
        return learnRemoved(this.#store, facts, now);
      case 'survivors':
        this.#survivors = this.#survivors.concat(facts.survivors);
        return;
      case 'summary':
        learnSummary(this.#store, facts, this.#survivors, peer?.id ?? null, now);
        this.#survivors = [];
        return;
      case 'ids':
        // a file may be read when these ids have long been free
        if (facts.stamp < this.#store.stampAt(now - this.#store.options.idTtlMs)) return;
        if (peer === null) this.#store.deduplicator.restoreRemovedIds(facts.slot, facts.hashes);
        else this.#store.deduplicator.learnRemovedIds(facts.slot, facts.hashes);
        return;
      case 'notes':
        this.#store.closed.mergeNotes(facts.notes);
        return;
      default:
        facts satisfies never;
    }
  }

  // how much peers hold

  /** The peer has stored all batches up to this one, except for the slots of the logs in `refused`. */
  onConfirm(peer: Peer, batch: number, refused: readonly HeldLog[], now: number): void {
    const refusedSlots = new Set(refused.map(({ slot }) => slot));
    for (const { lastEntries, delegated } of peer.takeConfirmed(batch, now)) {
      for (const { progress, s } of lastEntries) {
        if (refusedSlots.has(progress.log.slot.number)) continue;
        progress.onConfirmed(s);
        this.#delivery.recheckCommit(progress.log);
      }
      if (refusedSlots.size === 0) continue;
      for (const { request, log } of delegated) if (refusedSlots.has(log.slot.number)) request.ackDelegate!.revoke();
    }
    for (const { slot, logId, heldUpTo } of refused) this.#sendAgain(peer, slot, logId, Math.max(0, heldUpTo), now);
  }

  #sendAgain(peer: Peer, number: Slot, refused: LogId, end: number, now: number): void {
    const slot = this.#store.findSlot(number);
    if (slot === undefined) return;
    for (const log of slot.logs) {
      const progress = log.progressOf(peer);
      // the next push then says again which entries were removed, so that the peer accepts those that follow
      progress.resetTo(log.id === refused ? end : progress.match);
    }
    this.#copies.replicateSlot(slot, now);
  }

  /** A peer has said how much it holds of these logs; −1 if it does not know one. */
  onHeld(peer: Peer, held: readonly HeldLog[], now: number): void {
    for (const ofPeer of held) {
      const { slot, logId, heldUpTo } = ofPeer;
      if (this.#store.lacks(ofPeer)) this.#store.findSlot(slot)?.onLongerLog(ofPeer);
      const log = this.#store.log(slot, logId);
      if (log === undefined) continue;
      log.progressOf(peer).onConfirmed(Math.max(0, heldUpTo));
      this.#delivery.recheckCommit(log);
      // other logs of the slot may have waited for this answer
      this.#copies.replicateSlot(this.#store.slot(slot), now);
    }
  }

  /**
   * The peer asks what this node holds of these slots. It gets the entries that it lacks, and then a list of the logs held here.
   * `hasSameTable`: both nodes use the same table. If not, this node may still, or soon, accept publishes to a slot that the peer takes
   * over. Then it first waits for its next table, so that the peer does not judge keys while this node still does.
   */
  onAsk(peer: Peer, ask: Ask, hasSameTable: boolean, now: number): void {
    if (!ask.slots.every((slot) => this.#copies.slotExists(slot))) malformed('no such slot');
    const stillOwns = !hasSameTable && ask.slots.some((slot) => this.#copies.owns(slot));
    if (!stillOwns || this.#asks.length >= LIMITS.slotQuestionsMax) return this.#answer(peer, ask, now);
    this.#asks.push({ peer, ask, until: now + this.#store.options.takeoverTimeoutMs / 2, hasEntries: false });
  }

  /** When to answer even if this node still owns the slots. */
  get answerAt(): number {
    return this.#asks.reduce((at, { until }) => Math.min(at, until), Number.POSITIVE_INFINITY);
  }

  /** Answers the waiting requests of these peers. */
  answerAsks(isOf: (peer: Peer) => boolean, now: number): void {
    const asks = this.#asks.filter(({ peer }) => isOf(peer));
    this.#asks = this.#asks.filter(({ peer }) => !isOf(peer));
    for (const { peer, ask } of asks) if (peer.isUp) this.#answer(peer, ask, now);
  }

  /**
   * Handles the requests that have waited too long for a new table. The asking peer accepts messages after `takeoverTimeoutMs`, so
   * it gets the entries now. It gets the answer, which lets it judge keys, only one lease later.
   */
  answerOverdueAsks(now: number): void {
    const overdue = this.#asks.filter(({ until }) => until <= now);
    this.#asks = this.#asks.filter(({ until }) => until > now);
    for (const { peer, ask, hasEntries } of overdue) {
      if (!peer.isUp) continue;
      // request 0 does not count as an answer
      this.#answer(peer, hasEntries ? ask : { ...ask, request: NO_REQUEST }, now);
      if (!hasEntries && ask.request !== NO_REQUEST)
        this.#asks.push({ peer, ask, until: now + this.#store.options.leaseMs, hasEntries: true });
    }
  }

  #answer(peer: Peer, { request, slots, held }: Ask, now: number): void {
    this.onHeld(peer, held, now);
    const all: HeldLog[] = [];
    for (const number of slots) {
      const slot = this.#store.findSlot(number);
      if (slot === undefined || slot.logs.length === 0) continue;
      this.#copies.addExtraCopy(slot, peer, now);
      for (const log of slot.logs) {
        // the peer does not hold a log that it did not list; for the others this changes nothing
        log.progressOf(peer).onConfirmed(0);
        if (all.length < LIMITS.digestItemsMax) all.push(log.held);
      }
      this.#copies.replicateSlot(slot, now);
    }
    peer.queueMessage({ type: 'inventory', request, slots, held: all });
  }

  /** What this node holds of the logs that a peer offers; −1 for a log that it does not know. */
  heldOf(offered: readonly HeldLog[]): HeldLog[] {
    return offered.map(({ slot, logId }) => ({ slot, logId, heldUpTo: this.#store.log(slot, logId)?.end ?? -1 }));
  }
}
