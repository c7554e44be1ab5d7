/** What feeds need from the rest of the node. */
import type { NodeId, Slot } from '../../wire/ids.js';
import type { Position } from '../../wire/position.js';
import type { RoutingMessage } from '../../wire/routing.js';
import type { ReadRequest, ReadResult } from '../history/local-reads.js';
import type { RemoteReads } from '../history/remote-reads.js';
import type { Slices } from '../slices.js';

export interface FeedPorts {
  readonly slices: Pick<Slices, 'job' | 'start' | 'now'>;
  readonly self: NodeId;
  readonly remoteReads: RemoteReads;
  send(to: NodeId, message: RoutingMessage): void;
  slotOf(channel: string): Slot;
  /** The owner in the current table; undefined if no node owns the slot. */
  ownerOf(slot: Slot): NodeId | undefined;
  /** Whether this node owns the slot and has taken it over. */
  serves(slot: Slot): boolean;
  /** Moves the slot to the front of a takeover in progress, because a publisher or reader needs it. */
  hurry(slot: Slot, now: number): void;
  /** This node now serves a channel that had readers here before. */
  onFeedMovedHere(channel: string, now: number): void;
  /** Whether the owner may need to know who reads the channel here. It only asks nodes that have a stream. */
  isTracked(channel: string): boolean;
  /** Whether this node gets the entries of the slot even without a stream. */
  holdsCopy(slot: Slot): boolean;
  /** Whether this node holds entries of the channel after the position. */
  hasNews(channel: string, after: Position): boolean;
  /** Whether this node serves the channel, and knows what it holds and where it ends. */
  isReadable(channel: string): boolean;
  /** Null while the channel is not readable. */
  read(channel: string, request: ReadRequest, now: number): ReadResult | null;
  /** The position after all delivered messages of a channel that this node serves. */
  head(channel: string): Position;
  hasEnded(channel: string): boolean;
}
