/** What the code in this folder needs from the rest of the node. */

import type { Entry } from '../../wire/entry/entry.js';
import type { Generation, NodeId, Slot } from '../../wire/ids.js';
import type { ReplicationMessage } from '../../wire/peer/replication.js';
import type { Position } from '../../wire/position/position.js';
import type { ClaimDoubt } from '../cluster/absent-members.js';
import type { Member } from '../cluster/membership/types.js';
import type { PeerNetwork } from '../cluster/peer-network.js';
import type { Random } from '../runtime/random.js';
import type { Slices } from '../runtime/slices.js';
import type { Timers } from '../runtime/timers.js';
import type { Gap } from './append.js';
import type { JournalFile } from './journal/journal-layout.js';
import type { Channel } from './storage/channel.js';

/**
 * What is known about the entries of a failed member. Its failure leaves them with fewer copies, so the owners copy
 * them to other nodes. The member's absence is *repaired* once `acks` nodes hold the entries again.
 */
export interface RepairFacts {
  /** The absence is repaired and `owner` took part in the repair, so no entry is held only by `owner` and the failed node. */
  wasRepairedWith(failed: NodeId, owner: NodeId): boolean;
  /**
   * The absence is repaired and a new node has taken the member's address, so nothing depends on the member any more.
   */
  isRetired(failed: NodeId): boolean;
  /**
   * The absence was repaired while each slot still had a live holder, so the history of every slot has outlived the
   * member.
   */
  isOutlived(failed: NodeId): boolean;
}

/** What membership and the links know about other nodes. */
export interface PeerFacts {
  /** All members that this node knows, including those that are in no table. */
  members(): readonly Member[];
  /** The node's address refuses connections, so its process is not running. */
  isRefusing(peer: NodeId): boolean;
  /** The node does not answer, but is not declared failed yet. */
  isSuspected(peer: NodeId): boolean;
  /** The node has failed, and a later one with another identity has its address, as after the loss of its disk. */
  isReplaced(peer: NodeId): boolean;
  /** The node is no longer a member, and is not expected back. */
  isGone?(peer: NodeId): boolean;
  /** The members that a deploy has forgotten after this time only because they were silent. */
  forgottenSilentSince?(time: number): NodeId[];
  claimDoubt?(now: number): ClaimDoubt;
  repairs(): RepairFacts;
  /** The member runs 1.0.0, whose groups work differently. */
  runsFirstRelease?(peer: NodeId): boolean;
  /** One of this node's seeds leads to no live member. */
  hasAbsentSeed?(): boolean;
  /** Members that this node has not reached for seconds, and that are not declared failed. */
  unreachableMembers(): ReadonlySet<NodeId>;
  readonly mayHaveOldFrames: PeerNetwork['mayHaveOldFrames'];
  readonly hadFaultSince: PeerNetwork['hadFaultSince'];
}

export interface ChannelsPorts extends PeerFacts {
  /** Messages to a peer arrive in order. If the link breaks, the last ones may be lost; then `Channels.onPeerDown` is called. */
  send(to: NodeId, message: ReplicationMessage): void;
  readonly random: Random;
  readonly slices: Slices;
  readonly timers: Timers;
  /** Absent if the node keeps its history in memory only. */
  readonly journal?: JournalPort | undefined;
  readonly commits?: CommitWatcher | undefined;
  /** The cluster's time, in ms since 1970 (../cluster/clock.ts). */
  timeAt(now: number): number;
  /** When the cluster began, by `timeAt`; 0 if a node has restored older history. */
  beganAt?(): number;
  /** The most by which any peer's clock is ahead of `timeAt`. */
  aheadMs?(): number;
  /** The total idle time of the event loop. */
  readonly idleMs?: (() => number) | undefined;
  /** False while only this machine's date is known, which may be wrong. */
  isTimeKnown(): boolean;
  slotOf(channel: string): Slot;
  /** The channel has readers, on this node or on others. */
  hasReaders(channel: string): boolean;
  /**
   * Whether the user reads this channel, which this node serves. A call starts tracking the channel's readers. A user
   * only counts as absent once all presence reports that arrived before `reportsUntil` have been applied.
   */
  presenceOf(channel: string, user: string, reportsUntil: number, now: number): UserPresence;
  /** This node runs steadily again. It must refute the claims that it has ignored, before it asks for a lease. */
  onWithdrawalEnded?(now: number): void;
  /** The incarnation of this node's member record, which `onWithdrawalEnded` raises. */
  incarnation?(): number;
  /** The queued publishes have waited through a stall or a partition, and must not be applied. */
  onLeaseLost?(): void;
  /** Readers of a channel that this node serves must get these committed messages, in this order. */
  deliver(channel: Channel, entries: readonly Entry[], now: number): void;
  /** Readers of the channel must get this gap notice before any later message. */
  gapFound(channel: string, gap: Gap, now: number): void;
  /** Readers of the channel move to this position without a message, because they skip an entry. */
  positionMoved(channel: string, position: Position, now: number): void;
  /** Another node has sent an entry of the channel. */
  received?(channel: string, now: number): void;
  /** An entry has arrived with a stamp that readers of patterns have passed (closed-stamps.ts). `address` is undefined if retention has already removed the entry. */
  onLate?(channel: Channel, address: number | undefined): void;
  /** This node has taken the slot over. */
  onServed(slot: Slot): void;
  /** `Channels.isReadable` may have become true for channels of slots that this node already serves. */
  onReadable?(): void;
  log(topic: string, text: string): void;
  warn?(text: string): void;
  /** Logs an event that is worth knowing, but needs no action. */
  notice?(text: string): void;
}

/**
 * Is notified of each entry that this node has appended to a watched channel, either when the entry is committed or
 * when the slot moves before that. It also gets the last messages of a failed owner (owner/commit-replay.ts).
 * It must not call the core.
 */
export interface CommitWatcher {
  watches(channel: string): boolean;
  onCommitted(entry: Entry): void;
}

/** Storage that outlives the process (journal-layout.ts). The next process passes `currentRecords` to `Channels.restore`. */
export interface JournalPort {
  /** Excludes a snapshot that is still being saved. */
  readonly files: readonly JournalFile[];
  /** Files that are begun from now on get higher numbers. */
  readonly lastNumber: number;
  readonly freeBytes: number;
  readonly pace: DiskPace;
  /**
   * Returns once the operating system has the record, so that it outlives this process.
   * @throws JournalError if that fails; then nothing that this turn has produced may leave the node
   */
  append(record: Uint8Array): void;
  /** How many records this process has appended, and how many of them are on the disk itself. */
  readonly appended: number;
  readonly synced: number;
  /** Requests an fsync of all records so far. Each time `synced` rises, `Channels.flush` is called. */
  sync(): void;
  /** Marks the journal as failed. @throws JournalError */
  fail(why: string): never;
  /** Adds to `freeBytes` the room that was reserved for snapshots. */
  releaseReserve(): void;
  /** Later records go to a new log file. A step of a snapshot that fails returns false, and discards the snapshot. */
  beginSnapshot(shard: number): boolean;
  /** Adds all the records with one write. */
  addToSnapshot(...records: Uint8Array[]): boolean;
  /** Saves the snapshot in the background, and then deletes the files that it makes obsolete. */
  endSnapshot(): boolean;
  readonly isSavingSnapshot: boolean;
  /** Blocks until the snapshot is saved. */
  saveSnapshotNow(): void;
}

/** What reading the journal's files has shown. It is final after the last record. */
export interface JournalDamage {
  readonly damagedPlaces: number;
  /** Records are missing that may have been acknowledged. */
  readonly hasLostRecords: boolean;
  /** Records are missing before the one just read, and no other node can have them, so logs skip the missing entries. */
  readonly acceptsHoles: boolean;
}

/** The history that a node has read from disk at its start. */
export interface Restored {
  /** The number of messages. */
  readonly messages: number;
  /** The number of channels. */
  readonly channels: number;
  /** The size of the history. */
  readonly bytes: number;
  /** Records that could not be read. */
  readonly damaged: number;
}

export interface LivePeer {
  readonly id: NodeId;
  readonly generation: Generation;
}

/** `left`: the user's node reported the leave while the cluster was healthy. `missing`: a fault may be the cause. */
export type UserPresence = 'present' | 'left' | 'missing' | 'unknown';

/** `blocking`: writes or awaited fsyncs take most of the time. `slow`: the last one was slow, or the disk has yet to recover from blocking. */
export type DiskPace = 'quick' | 'slow' | 'blocking';
