/** What presence needs from the rest of the node. */
import type { NodeId, Slot } from '../../wire/ids.js';
import type { PresenceMessage } from '../../wire/presence.js';
import type { Random } from '../random.js';
import type { Slices } from '../slices.js';

export interface PresencePorts {
  readonly self: NodeId;
  readonly random: Random;
  readonly slices: Slices;
  send(to: NodeId, message: PresenceMessage): void;
  slotOf(channel: string): Slot;
  /** The owner in the current table; undefined if no node owns the slot. */
  ownerOf(slot: Slot): NodeId | undefined;
  /** Whether this node owns the slot, and has finished taking it over. */
  serves(slot: Slot): boolean;
  servedSlots(): readonly Slot[];
  /** False if the option `channels` turns presence off for this channel. */
  hasPresence(channel: string): boolean;
  /** All readers that this node serves: clients and other nodes. */
  readersOf(channel: string): object[];
  /** A node with wire version 1 is in the cluster. */
  hasOldPeer(): boolean;
  /** Makes this node ask the channel's new owner for a stream now, if it has not yet. */
  hurryFeed(channel: string, now: number): void;
  /** Other nodes that read the channel from this one. */
  peersReading(channel: string): readonly NodeId[];
  /** Whether anyone reads the channel through this node. */
  hasReaders(channel: string): boolean;
  /** All channels for which `hasReaders` is true. */
  channelsRead(): Iterable<string>;
  channelCount(): number;
  /** Nodes that would own the channel if its owner failed, or will own it soon. */
  successorsOf(channel: string): readonly NodeId[];
  /** The owner in the next table; undefined if no node is joining or leaving. */
  nextOwnerOf(slot: Slot): NodeId | undefined;
  /** The iteration of the next table; '' if no node is joining or leaving. */
  nextIteration(): string;
  /** The live nodes in the table, and those that the next table adds. */
  presentAndNextOwners(): readonly NodeId[];
  /** All other live nodes. Those that join or leave have clients too. */
  peers(): readonly NodeId[];
  /** False until this node knows the other nodes of its cluster. */
  hasJoined(): boolean;
  wallNow(): number;
}
