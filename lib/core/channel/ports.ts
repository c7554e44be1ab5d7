/** What the code in this folder needs from the rest of the node. */
import type { Generation, NodeId, Slot } from '../../wire/ids.js';
import type { Position } from '../../wire/position.js';
import type { ReplicationMessage } from '../../wire/replication.js';
import type { UserPresence } from '../presence/types.js';
import type { Random } from '../random.js';
import type { Slices } from '../slices.js';
import type { Entry, Gap } from '../types.js';
import type { Channel } from './channel.js';

export interface ChannelsPorts {
  /** Messages to a peer arrive in order. If the link breaks, the last ones may be lost; then `Channels.onPeerDown` is called. */
  send(to: NodeId, message: ReplicationMessage): void;
  readonly random: Random;
  readonly slices: Slices;
  /** Absent if the node keeps its history in memory only. */
  readonly journal?: JournalPort | undefined;
  readonly commits?: CommitWatcher | undefined;
  /** The cluster's time, in ms since 1970 (../clock.ts). */
  timeAt(now: number): number;
  /** How far the clock of another node is ahead of that, at most. */
  aheadMs?(): number;
  /** For how long the process has had nothing to do, in all. */
  readonly idleMs?: (() => number) | undefined;
  /** False while only this machine's date is known, which may be wrong. */
  isTimeKnown(): boolean;
  slotOf(channel: string): Slot;
  /** The channel has readers, on this node or on others. */
  hasReaders(channel: string): boolean;
  /**
   * Whether the user reads this channel, which this node serves. An answer other than `present` takes all reports that came before
   * `reportsUntil`. Asking makes the node find out.
   */
  presenceOf(channel: string, user: string, reportsUntil: number, now: number): UserPresence;
  /** A node has stalled, failed or come back within this time, and so may have kept users away. */
  wasTroubledWithin(ms: number): boolean;
  /** The node's address refuses connections, so its process is not running. */
  isRefusing(peer: NodeId): boolean;
  /** The node does not answer, but is not declared failed yet. */
  isSuspected(peer: NodeId): boolean;
  /** The publishes that wait on this node have waited through a stall or a cut, and must not be applied. */
  onLeaseLost?(): void;
  /** Readers of a channel that this node serves must get these committed messages, in this order. */
  deliver(channel: Channel, entries: readonly Entry[], now: number): void;
  /** Readers of the channel must get this gap notice before any later message. */
  gapFound(channel: string, gap: Gap, now: number): void;
  /** Readers of the channel move to this position without a message, because they skip an entry. */
  positionMoved(channel: string, position: Position, now: number): void;
  /** Another node has sent an entry of the channel. */
  received?(channel: string, now: number): void;
  /** An entry has arrived whose stamp is closed (closed-stamps.ts). Without an `address`, retention has removed it on the way. */
  onLate?(channel: Channel, address: number | undefined): void;
  /** This node has taken the slot over. */
  onServed(slot: Slot): void;
  /** `Channels.isReadable` may have become true for channels of slots that this node already serves. */
  onReadable?(): void;
  log(topic: string, text: string): void;
  /** Tells the operator. */
  warn?(text: string): void;
}

/** Learns of the entries that this node has appended to some channels, once they are committed. It must not call the core. */
export interface CommitWatcher {
  watches(channel: string): boolean;
  onCommitted(entry: Entry): void;
}

/** Storage that outlives the process. The next process passes the records to `Channels.restore`, in the order of `append`. */
export interface JournalPort {
  /**
   * Returns once the operating system has the record, so that it outlives this process.
   * @throws JournalError if that fails; then nothing that this turn has produced may leave the node
   */
  append(record: Uint8Array): void;
  /** Starts a new journal, which replaces the old one when `complete` is called. */
  begin(): void;
  /** Deletes the records from before `begin`. */
  complete(): void;
}

/** What a node found when it read its journal. */
export interface Restored {
  readonly messages: number;
  readonly channels: number;
  readonly bytes: number;
  /** Records that could not be read. */
  readonly damaged: number;
}

/** A live node, and the generation of its process. */
export interface LivePeer {
  readonly id: NodeId;
  readonly generation: Generation;
}
