/**
 * Handles what peers send: pushes (entries, and facts about removed ones), confirmations, and how much of each log they
 * hold. It reads the journal in the same way. An entry is accepted only if it directly follows the last one held of its
 * log. Otherwise all further entries of its slot in this push are refused too, so that no message is stored without
 * those before it.
 *
 * Nodes compare their logs with three messages. An `offer` asks how much the peer holds of certain logs. An `ask`
 * requests the missing entries of whole slots. An `inventory` answers either one with the last entry number of each
 * log.
 */

import { LIMITS } from '../../../base/limits.js';
import { bufferOver, isLogId, malformed } from '../../../wire/bytes.js';
import { HEAD_BYTES, lengthAt, PART, partAt } from '../../../wire/entry/entry-head.js';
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
import { NO_REQUEST, type Peer } from './peer.js';

/** As `heldUpTo`: the node does not know the log. */
const UNKNOWN_LOG = -1;
const NO_SLOTS: ReadonlySet<Slot> = new Set();

type Ask = Extract<ReplicationMessage, { type: 'ask' }>;

interface WaitingAsk {
  readonly peer: Peer;
  readonly ask: Ask;
  readonly dueAt: number;
  readonly wereEntriesSent: boolean;
}

/**
 * A *run* announces a range of a log in which retention may have left holes. For example, a run from 5 up to 9 with two
 * entries says that the other three were removed, so this node must not wait for them. `left` counts the entries that
 * are still to be read. Entries that directly continue a log need no run.
 */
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
  /** Invariant: while a run is open, `left` > 0. This field and the next two last for one push. */
  #run: OpenRun | null = null;
  /** Slots whose further entries in this push are refused. */
  #refusedSlots = new Set<Slot>();
  /** What the sender still holds of a slot. It belongs to the slot summary that follows (slot-summary.ts). */
  #survivors: readonly Survivor[] = [];
  #twoOwners = 0;
  /** Invariant: true only during `restore`, so a peer can never make this node skip entries in this way. */
  #acceptsHoles = false;
  /** Requests that wait for a new table (see `onAsk`). Invariant: at most `LIMITS.slotQuestionsMax`. */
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
  #skipLostEntries(slotNumber: Slot, id: LogId, s: number, writer: Run['writer'], now: number): void {
    const slot = this.#store.slot(slotNumber);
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
    const forJournal: Uint8Array[] = [];
    let pendingFrom = 0;
    this.#run = null;
    if (this.#survivors.length > 0) this.#survivors = [];
    if (this.#refusedSlots.size > 0) this.#refusedSlots = new Set();
    for (let at = 0; at < bytes.length;) {
      const length = at + HEAD_BYTES <= bytes.length ? lengthAt(bytes, at) : 0;
      if (length <= HEAD_BYTES || at + length > bytes.length) malformed('length of a part');
      const part = partAt(bytes, at);
      let isNew = true;
      if (part === PART.entry) {
        isNew = !this.#isInRepeatedRun();
        this.#receiveEntry(peer, bytes, at, now);
      } else if (part === PART.run) {
        this.#openRun(peer, readRun(bytes, at, length), now);
        isNew = !this.#isInRepeatedRun();
      } else if (part === PART.removed) this.#learnFacts(peer, readFacts(bytes, at, length), now);
      else isNew = this.#receiveKept(peer, bytes, at, now);
      if (!isNew) {
        if (at > pendingFrom) forJournal.push(bytes.subarray(pendingFrom, at));
        pendingFrom = at + length;
      }
      at += length;
    }
    this.#store.deduplicator.hideDuplicatesOfRemoved(now);
    if (pendingFrom < bytes.length) forJournal.push(pendingFrom === 0 ? bytes : bytes.subarray(pendingFrom));
    return forJournal;
  }

  #isInRepeatedRun(): boolean {
    return this.#run?.isRepeat === true;
  }

  #receiveEntry(peer: Peer | null, bytes: Buffer, at: number, now: number): void {
    const entry = this.#entry.readChecked(bytes, at, bytes.length);
    const run = this.#run;
    const { s, slot } = entry;
    if (run !== null && --run.left === 0) this.#run = null;
    if (this.#refusedSlots.has(slot)) return;
    if (this.#acceptsHoles && run === null) this.#skipLostEntries(slot, entry.log, s, null, now);
    const log = run === null ? (this.#store.findSlot(slot)?.logOf(entry) ?? null) : run.log;
    if (log === null) return this.#refuse(peer, slot, entry.log, /* heldUpTo */ 0);
    if (run === null) {
      if (s > log.end + 1) return this.#refuse(peer, slot, log.id, log.end);
      this.#storeEntry(log, entry, now);
      return this.#recordSender(peer, log, s, now);
    }
    if (s > run.upto || slot !== log.slot.number || !entry.isOfLog(log.id)) malformed('entry of a run');
    this.#storeEntry(log, entry, now);
    if (run.left > 0) return;
    log.skipTo(run.upto);
    this.#recordSender(peer, log, run.upto, now);
  }

  #storeEntry(log: SlotLog, entry: EntryReader, now: number): void {
    if (entry.s <= log.end) return this.#checkIsSame(log, entry);
    if (log.isOwn) throw new Contradiction(`log ${log.id} of this process is written by another one`);
    const channel = this.#store.addReceived(log, entry.buffer, entry.start, entry, now);
    if (channel === null) return;
    this.#delivery.onEntryReceived(channel);
    this.#ports.received?.(channel.name, now);
  }

  /** Receives a key's value or a deletion that has left the history. Returns false if it must stay out of the journal. */
  #receiveKept(peer: Peer | null, bytes: Buffer, at: number, now: number): boolean {
    const entry = this.#entry.readChecked(bytes, at, bytes.length);
    if (keptNameOf(entry) === undefined || !isLogId(entry.log)) malformed('kept entry');
    if (peer !== null && !this.#copies.slotExists(entry.slot)) malformed('no such slot');
    // if this node kept it too, the nodes that copy from this one would remove all earlier entries of the channel
    if (this.#store.holdsInChannel(entry)) return false;
    // values from the journal always count as new, because before format 5 later entries of their log may precede them
    const isNew = peer === null || !this.#store.isRedundantValue(entry);
    if (isNew) this.#store.addKept(entry, now);
    return isNew;
  }

  #openRun(peer: Peer | null, run: Run, now: number): void {
    const { slot: slotNumber, log: id, from, upto, count, writer, evicted } = run;
    if (this.#run !== null) malformed('a run within a run');
    if (peer !== null && !this.#copies.slotExists(slotNumber)) malformed('no such slot');
    if (evicted !== undefined) this.#store.onEvictedElsewhere(slotNumber, evicted);
    if (this.#acceptsHoles) this.#skipLostEntries(slotNumber, id, from, writer, now);
    const slot = this.#store.slot(slotNumber);
    const log = slot.findLog(id) ?? (writer === null ? null : this.#store.addLog(id, slot, writer, now));
    const isRepeat = log !== null && log.writer !== null && upto <= log.end && evicted === undefined;
    if (log !== null && writer !== null) {
      if (log.writer === null) log.setWriter(writer);
      else if (log.writer.node !== writer.node || log.writer.generation !== writer.generation)
        throw new Contradiction(`log ${id} has two writers`);
    }
    const continuesLog = log !== null && log.writer !== null && from <= log.end + 1;
    if (!continuesLog) this.#refuse(peer, slotNumber, id, log?.end ?? 0);
    else if (log.isOwn && upto > log.end)
      throw new Contradiction(`log ${id} of this process is written by another one`);
    else if (count === 0 && !this.#refusedSlots.has(slotNumber)) {
      log.skipTo(upto);
      this.#recordSender(peer, log, upto, now);
    }
    if (count > 0) this.#run = { log, upto, left: count, isRepeat };
  }

  #refuse(peer: Peer | null, slot: Slot, logId: LogId, heldUpTo: number): void {
    this.#refusedSlots.add(slot);
    peer?.queueRefusal({ slot, logId, heldUpTo });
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

  #checkIsSame(log: SlotLog, entry: EntryReader): void {
    const address = log.recentAddress(entry.s);
    const held = address !== undefined && this.#store.entries.isHeld(address) ? this.#store.entries.at(address) : null;
    // the journal gets the whole push, and with it the text of an entry that this node has already erased or removed
    if (held === null || held.isErased) this.#store.deletions.markJournalStale();
    if (held === null) return;
    if (held.stamp !== entry.stamp || held.length !== entry.length)
      throw new Contradiction(`log ${log.id} has two different entries with the number ${entry.s}`);
  }

  #learnFacts(peer: Peer | null, facts: Facts, now: number): void {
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
        // the ids of removed messages expire, and a journal may be read long after it was written
        if (facts.stamp < this.#store.stampAt(now - this.#store.options.idTtlMs)) return;
        if (peer === null) this.#store.deduplicator.restoreRemovedIds(facts.slot, facts.hashes);
        else this.#store.deduplicator.learnRemovedIds(facts.slot, facts.hashes);
        return;
      case 'notes':
        for (const note of facts.notes) this.#store.faults.merge(note);
        return;
      case 'shortfall': {
        const { slot, log, s } = facts.shortfall;
        if (peer !== null && !this.#copies.slotExists(slot)) malformed('no such slot');
        if (this.#store.lacks({ slot, logId: log, heldUpTo: s })) this.#store.shortfalls.add(facts.shortfall);
        return;
      }
      case 'hold':
        return void this.#store.holds.merge(facts.hold);
      case 'progress':
        return this.#store.queues.onProgress(this.#store.slot(facts.slot), facts.progress);
      default:
        facts satisfies never;
    }
  }

  // how much peers hold

  /** The peer has stored all batches up to this one, except for the slots of the logs in `refused`. */
  onConfirm(peer: Peer, batch: number, refused: readonly HeldLog[], now: number): void {
    const refusedSlots = refused.length === 0 ? NO_SLOTS : new Set(refused.map(({ slot }) => slot));
    for (const { lastEntries, delegated } of peer.takeConfirmed(batch, now)) {
      for (const { progress, s } of lastEntries) {
        if (refusedSlots.has(progress.log.slot.number)) continue;
        progress.onConfirmed(s);
        this.#delivery.recheckCommit(progress.log);
      }
      if (refusedSlots.size === 0) continue;
      // the peer was to acknowledge these publishes itself, which it cannot do without their entries
      for (const { request, log } of delegated) if (refusedSlots.has(log.slot.number)) request.ackDelegate!.revoke();
    }
    for (const { slot, logId, heldUpTo } of refused) this.#sendAgain(peer, slot, logId, Math.max(0, heldUpTo), now);
  }

  #sendAgain(peer: Peer, slotNumber: Slot, refused: LogId, end: number, now: number): void {
    const slot = this.#store.findSlot(slotNumber);
    if (slot === undefined) return;
    for (const log of slot.logs) {
      const progress = log.progressOf(peer);
      // the next push then says again which entries were removed, so that the peer accepts those that follow
      progress.resetTo(log.id === refused ? end : progress.match);
    }
    this.#copies.replicateSlot(slot, now);
  }

  /** A peer has said how much it holds of these logs. `UNKNOWN_LOG` counts as 0. */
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
   * While their tables differ, this node may still accept publishes to a slot that the peer takes over. So the answer waits for the
   * next table, or both nodes could decide on the same key, for example for `ifAbsent`.
   */
  onAsk(peer: Peer, ask: Ask, hasSameTable: boolean, now: number): void {
    if (!ask.slots.every((slot) => this.#copies.slotExists(slot))) malformed('no such slot');
    const stillOwns = !hasSameTable && ask.slots.some((slot) => this.#copies.owns(slot));
    if (!stillOwns || this.#asks.length >= LIMITS.slotQuestionsMax) return this.#answer(peer, ask, now);
    this.#asks.push({ peer, ask, dueAt: now + this.#store.options.takeoverTimeoutMs / 2, wereEntriesSent: false });
  }

  get hasWaitingAsks(): boolean {
    return this.#asks.length > 0;
  }

  /** When to answer even if this node still owns the slots. */
  get answerAt(): number {
    return this.#asks.reduce((at, { dueAt }) => Math.min(at, dueAt), Number.POSITIVE_INFINITY);
  }

  answerWaitingAsks(includes: (peer: Peer) => boolean, now: number): void {
    const asks = this.#asks.filter(({ peer }) => includes(peer));
    this.#asks = this.#asks.filter(({ peer }) => !includes(peer));
    for (const { peer, ask } of asks) if (peer.isUp) this.#answer(peer, ask, now);
  }

  /**
   * Handles the requests that have waited too long for a new table. The asking peer accepts messages after `takeoverTimeoutMs`, so
   * it gets the entries now. It gets the answer, which lets it decide on keys, only one lease later.
   */
  answerOverdueAsks(now: number): void {
    const overdue = this.#asks.filter(({ dueAt }) => dueAt <= now);
    this.#asks = this.#asks.filter(({ dueAt }) => dueAt > now);
    for (const { peer, ask, wereEntriesSent } of overdue) {
      if (!peer.isUp) continue;
      this.#answer(peer, wereEntriesSent ? ask : { ...ask, request: NO_REQUEST }, now);
      if (!wereEntriesSent && ask.request !== NO_REQUEST)
        this.#asks.push({ peer, ask, dueAt: now + this.#store.options.leaseMs, wereEntriesSent: true });
    }
  }

  #answer(peer: Peer, { request, slots, held }: Ask, now: number): void {
    this.onHeld(peer, held, now);
    const heldHere: HeldLog[] = [];
    for (const slotNumber of slots) {
      const slot = this.#store.findSlot(slotNumber);
      if (slot === undefined || slot.logs.length === 0) continue;
      this.#copies.addExtraCopy(slot, peer, now);
      for (const log of slot.logs) {
        // records that the peer has none of a log that it did not list; for a listed log, the peer's own figure stays
        log.progressOf(peer).onConfirmed(0);
        // the peer waits for the entries of each listed log
        if (!log.isForgotten && heldHere.length < LIMITS.digestItemsMax) heldHere.push(log.held);
      }
      this.#copies.replicateSlot(slot, now);
    }
    peer.queueMessage({ type: 'inventory', request, slots, held: heldHere });
  }

  heldOf(offered: readonly HeldLog[]): HeldLog[] {
    return offered.map(({ slot, logId }) => ({
      slot,
      logId,
      heldUpTo: this.#store.log(slot, logId)?.end ?? UNKNOWN_LOG,
    }));
  }
}
