/**
 * Handles what peers send: entries, facts about removed entries, confirmations, and how much of each log they hold.
 * It reads the journal in the same way. An entry is accepted only if it directly follows the last one held of its log.
 * Otherwise all further entries of its slot in this push are refused too, so that no message is stored without those before it.
 */
import { bufferOver, isLogId, malformed } from '../../wire/bytes.js';
import { EntryReader } from '../../wire/entry-bytes.js';
import { lengthAt, PART, partAt } from '../../wire/entry-head.js';
import type { LogId, Slot } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import { type Removed, type Run, readRemoved, readRun } from '../../wire/push.js';
import type { HeldLog, ReplicationMessage } from '../../wire/replication.js';
import { Contradiction } from '../errors.js';
import { type Copies, ROLE } from './copies.js';
import type { Delivery } from './delivery.js';
import type { SlotLog } from './log.js';
import type { Peer } from './peer.js';
import type { ChannelsPorts } from './ports.js';
import type { ChannelStore } from './store.js';

/** Every part of a push begins with its length and kind, in this many bytes. */
const HEAD_BYTES = 4;

type Ask = Extract<ReplicationMessage, { type: 'ask' }>;

/** A run: the next `left` entries are all that is left of a log up to `upto`. Entries that directly continue a log need none. */
interface OpenRun {
  /** Null if this node does not know the log. Then the entries are refused. */
  readonly log: SlotLog | null;
  readonly upto: number;
  left: number;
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
  #twoOwners = 0;
  /** Requests about slots that this node still serves. It answers them when it has a new table, or at `until`. */
  #asks: { readonly peer: Peer; readonly ask: Ask; readonly until: number }[] = [];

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

  /**
   * Stores what is new in a push, or in a journal record if `peer` is null.
   * @throws an error if the bytes are malformed or contradict what is held; then the link must be closed
   */
  push(peer: Peer | null, pushed: Uint8Array, now: number): void {
    const bytes = bufferOver(pushed);
    this.#run = null;
    if (this.#refused.size > 0) this.#refused = new Set();
    for (let at = 0; at < bytes.length; ) {
      const length = at + HEAD_BYTES <= bytes.length ? lengthAt(bytes, at) : 0;
      if (length <= HEAD_BYTES || at + length > bytes.length) malformed('length of a part');
      const part = partAt(bytes, at);
      if (part === PART.entry) this.#receiveEntry(peer, bytes, at, now);
      else if (part === PART.run) this.#openRun(peer, readRun(bytes, at, length), now);
      else if (part === PART.removed) this.#learnRemoved(readRemoved(bytes, at, length), now);
      else this.#receiveKept(peer, bytes, at, now);
      at += length;
    }
    this.#store.deduplicator.hideDuplicatesOfRemoved(now);
  }

  #receiveEntry(peer: Peer | null, bytes: Buffer, at: number, now: number): void {
    const entry = this.#entry.readChecked(bytes, at, bytes.length);
    const run = this.#run;
    const { s, slot } = entry;
    if (run !== null && --run.left === 0) this.#run = null;
    if (this.#refused.has(slot)) return;
    const log = run === null ? this.#logOf(entry) : run.log;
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

  #receiveKept(peer: Peer | null, bytes: Buffer, at: number, now: number): void {
    const entry = this.#entry.readChecked(bytes, at, bytes.length);
    if (entry.tagged?.key === undefined || !isLogId(entry.log)) malformed('kept entry');
    if (peer !== null && !this.#copies.slotExists(entry.slot)) malformed('no such slot');
    this.#store.addKept(entry, now);
  }

  #logOf(entry: EntryReader): SlotLog | null {
    const slot = this.#store.findSlot(entry.slot);
    for (let i = (slot?.logs.length ?? 0) - 1; i >= 0; i--) if (entry.isOfLog(slot!.logs[i]!.id)) return slot!.logs[i]!;
    return null;
  }

  #openRun(peer: Peer | null, { slot: number, log: id, from, upto, count, writer, evicted }: Run, now: number): void {
    if (this.#run !== null) malformed('a run within a run');
    if (peer !== null && !this.#copies.slotExists(number)) malformed('no such slot');
    if (evicted !== undefined) this.#store.evictedNames.merge(number, evicted);
    const slot = this.#store.slot(number);
    const log = slot.findLog(id) ?? (writer === null ? null : this.#store.addLog(id, slot, writer, now));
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
    if (count > 0) this.#run = { log, upto, left: count };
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
    if (address === undefined || !this.#store.entries.isHeld(address)) return;
    const held = this.#store.entries.at(address);
    if (held.stamp !== entry.stamp || held.length !== entry.length)
      throw new Contradiction(`log ${log.id} has two different entries with the number ${entry.s}`);
  }

  /** Records which entries the sender has removed, and so will not send. */
  #learnRemoved({ slot: number, channel: name, logs, producers }: Removed, now: number): void {
    const slot = this.#store.slot(number);
    const channel = this.#store.channel(name) ?? this.#store.addChannel(name, slot, now);
    for (const [id, s] of logs) {
      const log = slot.findLog(id) ?? this.#store.addLog(id, slot, null, now);
      const part = channel.partOf(log);
      if (s > part.last) this.#store.skipUnseen(channel, part, s, now);
    }
    this.#store.deduplicator.learnRemoved(channel, producers, now);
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
   * `hasSameTable`: both nodes use the same table. If not, this node may still accept publishes to a slot that the peer takes
   * over. Then it first waits for its next table, or until `answerAt`, so that readers get those messages before later ones.
   */
  onAsk(peer: Peer, ask: Ask, hasSameTable: boolean, now: number): void {
    if (!ask.slots.every((slot) => this.#copies.slotExists(slot))) malformed('no such slot');
    const stillServes = !hasSameTable && ask.slots.some((slot) => this.#copies.role(slot) === ROLE.serving);
    if (stillServes && this.#asks.length < LIMITS.slotQuestionsMax)
      this.#asks.push({ peer, ask, until: now + this.#store.options.takeoverTimeoutMs / 2 });
    else this.#answer(peer, ask, now);
  }

  /** When to answer even if this node still serves the slots: in time for the peer, which waits `takeoverTimeoutMs`. */
  get answerAt(): number {
    return this.#asks[0]?.until ?? Number.POSITIVE_INFINITY;
  }

  /** Answers the nodes that have waited long enough, or all of them if this node has a new table. */
  answerAsks(which: 'due' | 'all', now: number): void {
    const asks = this.#asks.filter(({ until }) => which === 'all' || until <= now);
    this.#asks = this.#asks.slice(asks.length);
    for (const { peer, ask } of asks) if (peer.isUp) this.#answer(peer, ask, now);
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
