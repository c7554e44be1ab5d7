/**
 * Sends at the end of a turn what is queued for peers: to each peer one push with the entries that it lacks, then confirmations
 * and other messages. Recent entries are sent as the bytes that are in memory; `copySlot` collects the rest. Older entries
 * that no client waits for, as when a node joins, are a backlog that goes out in small steps with rests between them. Copies
 * that do not confirm are asked from time to time what they hold.
 */

import { LIMITS } from '../../../base/limits.js';
import { splitIfOversized } from '../../../wire/peer/push.js';
import type { ReplicationMessage } from '../../../wire/peer/replication.js';
import { assert } from '../../runtime/errors.js';
import { Pieces } from '../../runtime/memory/pieces.js';
import type { ChannelsPorts } from '../ports.js';
import type { ReplicaProgress, SlotLog } from '../storage/log.js';
import type { SlotState } from '../storage/slot.js';
import type { ChannelStore } from '../storage/store.js';
import type { Copies } from './copies.js';
import { type LastEntry, NO_REQUEST, type Peer } from './peer.js';
import { COPY_STEP_BYTES, copySlot } from './slot-copy.js';
import type { SyncBarrier } from './sync-barrier.js';
import type { WaitingPublish } from './waiting-publish.js';

/** Up to this many entries, sending what the peer may already have costs less than asking first. */
const ASK_ABOVE_ENTRIES = 16;

/** Looking at a slot of the backlog takes as long as sending this many bytes. */
const SLOT_COST_BYTES = 1_024;
/** A peer that is not joining gets its backlog with short rests, because copies are missing, or a drain has a deadline. */
const BACKLOG_REST_MS = 1;

export class Sender {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #barrier: SyncBarrier | null;
  readonly #ports: ChannelsPorts;
  /** Bytes of the push that is being built. Invariant: empty between pushes. */
  readonly #pieces = new Pieces();
  #lastBatch = 0;

  constructor(store: ChannelStore, copies: Copies, barrier: SyncBarrier | null, ports: ChannelsPorts) {
    this.#store = store;
    this.#copies = copies;
    this.#barrier = barrier;
    this.#ports = ports;
  }

  flush(now: number): void {
    for (const peer of this.#copies.sendTimes.takeDue(now)) {
      // the peer's link may have broken since, or its backlog may have to rest for longer
      if (peer.sendAt <= now) this.#send(peer, now);
      peer.schedule();
    }
  }

  #send(peer: Peer, now: number): void {
    if (peer.windowBytes > 0 && (peer.hasQueuedLogs || peer.backlogAt <= now)) this.#push(peer, now);
    for (const message of peer.takeMessages()) this.#transmit(peer, message);
  }

  #transmit(peer: Peer, message: ReplicationMessage): void {
    if (this.#barrier === null) this.#ports.send(peer.id, message);
    else this.#barrier.send(peer, message);
  }

  #push(peer: Peer, now: number): void {
    assert(this.#pieces.length === 0, 'a push has no bytes of an earlier one');
    const bytesMax = Math.min(peer.windowBytes, LIMITS.pushBytes);
    const lastEntries: LastEntry[] = [];
    for (const progress of peer.takeQueuedLogs()) {
      const { log } = progress;
      const slot = this.#store.slot(log.slot.number);
      if (progress.next > log.end) continue;
      const hasAddedAll = this.#addRecent(slot, progress, bytesMax, lastEntries);
      if (hasAddedAll) continue;
      if (this.#pieces.length >= bytesMax) peer.queueLog(progress, now);
      else if (!this.#isUrgent(log, peer)) peer.queueBacklog(slot);
      else if (!this.#addSlot(peer, slot, bytesMax, lastEntries)) peer.queueLog(progress, now);
    }
    const urgentBytes = this.#pieces.length;
    if (peer.backlogAt <= now) this.#addBacklog(peer, lastEntries, now);
    if (this.#pieces.length === 0) return;
    const pushes = splitIfOversized(this.#pieces.take());
    const delegated = peer.takeDelegated();
    let start = 0;
    for (const bytes of pushes) {
      const end = start + bytes.length;
      // the peer may refuse one batch and accept the next, so a confirmation must cover only the batch's own entries
      const own =
        pushes.length === 1 ? lastEntries : lastEntries.filter(({ offset }) => offset > start && offset <= end);
      const number = ++this.#lastBatch;
      const backlogBytes = Math.max(0, end - Math.max(start, urgentBytes));
      const slackMs = backlogBytes === 0 && this.#mayConfirmLate(peer, lastEntries) ? LIMITS.confirmSlackMs : 0;
      peer.onSent({ number, bytes: bytes.length, backlogBytes, sentAt: now, slackMs, lastEntries: own, delegated });
      this.#transmit(peer, { type: 'push', batch: number, bytes, slackMs: slackMs || undefined });
      start = end;
    }
    for (let i = 0; i < delegated.length; i++) this.#delegate(peer, delegated[i]!);
  }

  /** Confirmation is not urgent if the entries are committed, no node joins or leaves, and the window has room. */
  #mayConfirmLate(peer: Peer, lastEntries: readonly LastEntry[]): boolean {
    if (this.#copies.nextTable !== null) return false;
    if (peer.bytesInFlight > LIMITS.pushBytes) return false;
    return lastEntries.every(({ progress: { log }, s }) => log.isOwn && log.slot.isServed && s <= log.committed);
  }

  /** Whether publishers or readers may wait until the peer has the log: it owns the slot, or a commit may need it. */
  #isUrgent({ slot, isOwn, committed, end }: SlotLog, peer: Peer): boolean {
    const { table, requiredHolders } = this.#copies;
    if (table?.ownerOf(slot.number) === peer.id) return true;
    if (!isOwn || !slot.isServed || committed >= end) return false;
    return !this.#isJoining(peer) || table!.holdersOf(slot.number).length < requiredHolders;
  }

  #isJoining(peer: Peer): boolean {
    return !this.#copies.table?.members.some(({ id, live }) => live && id === peer.id);
  }

  #addBacklog(peer: Peer, lastEntries: LastEntry[], now: number): void {
    const start = this.#pieces.length;
    let bytesMax = start + COPY_STEP_BYTES;
    for (const slot of peer.backlog) {
      if (this.#addSlot(peer, slot, bytesMax, lastEntries)) peer.onBacklogSent(slot);
      bytesMax -= SLOT_COST_BYTES;
      if (this.#pieces.length >= bytesMax)
        return peer.pauseBacklog(now + this.#restMs(peer, this.#pieces.length - start));
    }
  }

  /** The rest after a step of this many bytes. All live nodes send to a joining peer, and share `fillBytesPerSecond` equally. */
  #restMs(peer: Peer, bytes: number): number {
    if (!this.#isJoining(peer)) return BACKLOG_REST_MS;
    const senders = 1 + this.#copies.livePeers().length;
    return (1_000 * senders * Math.max(bytes, COPY_STEP_BYTES)) / this.#store.options.fillBytesPerSecond;
  }

  /** The usual case: adds recent entries that directly follow what the peer has. Returns false if the peer may lack more. */
  #addRecent(slot: SlotState, progress: ReplicaProgress, bytesMax: number, lastEntries: LastEntry[]): boolean {
    const { log, next } = progress;
    const { entries } = this.#store;
    // if the peer lacks entries of other logs too, all of them must be sent in the order of their stamps (times)
    if (!progress.knowsWriter || (slot.logs.length > 1 && slot.logsToSend(progress.peer).length > 1)) return false;
    let s = next;
    for (; s <= log.end && this.#pieces.length < bytesMax; s++) {
      const address = log.recentAddress(s);
      // `#addSlot` finds older entries, and tells the peer which ones were removed
      if (address === undefined || !entries.isHeld(address)) break;
      this.#pieces.addEntry(entries, address);
    }
    if (s > next) {
      progress.onSentUpTo(s - 1);
      lastEntries.push({ progress, s: s - 1, offset: this.#pieces.length });
    }
    return s > log.end;
  }

  /** Adds as much as fits of what the peer lacks of the slot. Returns false if the caller must come back for the rest. */
  #addSlot(peer: Peer, slot: SlotState, bytesMax: number, lastEntries: LastEntry[]): boolean {
    const logsToAskAbout = slot
      .logsToSend(peer)
      .filter(({ isMatchKnown, log }) => !isMatchKnown && log.count > ASK_ABOVE_ENTRIES);
    for (const { log } of logsToAskAbout) peer.queueOffer(log);
    // the peer's answer will queue the slot again
    if (logsToAskAbout.length > 0) return true;
    const written = copySlot(this.#store, slot, peer, bytesMax - this.#pieces.length, this.#pieces);
    for (const progress of written) lastEntries.push({ progress, s: progress.next - 1, offset: this.#pieces.length });
    if (slot.logsToSend(peer).length === 0) return true;
    // tells the peer that its copy is incomplete, in case the rest never arrives
    peer.queueMessage({ type: 'inventory', request: NO_REQUEST, slots: [], held: this.#store.heldOf([slot.number]) });
    return false;
  }

  /** Lets the peer answer the publish, which two nodes hold once the peer has the entry. Call it after sending the push. */
  #delegate(peer: Peer, publish: WaitingPublish): void {
    const { request, log, s, isAnswered } = publish;
    if (!isAnswered && log.progressOf(peer).next > s) request.ackDelegate!.delegate(publish.success(/* copies */ 2));
  }

  // what copies have not confirmed

  /** Asks copies that were sent everything, but have not confirmed it, how much they hold. Lost entries are then sent again. */
  runAntiEntropy(slot: SlotState, now: number): void {
    for (const log of slot.logs) {
      log.clearRecentIfConfirmed();
      for (const peer of this.#copies.targetsOf(slot)) {
        const progress = log.progressOf(peer);
        if (peer.isUp && progress.match < log.end && progress.next > log.end) peer.queueOffer(log);
      }
    }
    this.#copies.replicateSlot(slot, now);
  }

  /** Number of entries that too few nodes or zones hold for a commit, in the slots that this node serves. */
  unconfirmed(): number {
    const { requiredHolders, otherZones, table } = this.#copies;
    // in a cluster of two, the surviving node commits alone, but its entries still count as lacking a copy
    const holders = Math.max(requiredHolders, Math.min(this.#store.options.acks, table?.members.length ?? 0));
    let entries = 0;
    for (const { isServed, logs } of this.#store.slots) {
      for (const log of isServed ? logs : []) {
        if (log.count > 0) entries += log.end - Math.min(log.heldByAtLeast(holders), otherZones.heldUpTo(log));
      }
    }
    return entries;
  }
}
