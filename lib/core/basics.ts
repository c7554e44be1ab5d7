/** What every part of the core is given, besides the other parts that it calls (parts.ts). */
import type { NodeId, Slot } from '../wire/ids.js';
import type { RoutingMessage } from '../wire/routing.js';
import type { NodePorts, NodeState } from './api.js';
import type { ChannelsOptions } from './channel/options.js';
import type { MembershipOptions } from './membership/options.js';
import type { MembershipPorts } from './membership/types.js';
import type { ScalingOptions } from './scaling/options.js';
import type { Slices } from './slices.js';
import type { TableParameters } from './table/types.js';

export interface Basics {
  readonly self: NodeId;
  readonly options: CoreOptions;
  readonly ports: NodePorts;
  readonly core: CoreCallbacks;
  readonly slices: Slices;
}

export interface CoreOptions {
  readonly membership: Omit<MembershipOptions, 'state' | 'savedMembership' | 'meetsAll'>;
  readonly table: TableParameters;
  readonly channels: ChannelsOptions;
  /** All nodes share one public address, so clients stay where they connect, instead of moving to their home. */
  readonly relay: boolean;
  /** How long a token may be valid. Its revocation is kept for as long. */
  readonly tokenLifetimeMs: number;
  /** New sessions that this node accepts per second. */
  readonly sessionsPerSecond: number;
  /** Sessions that this node has descriptors for. The default is `LIMITS.connectionsMax`. */
  readonly clientsMax?: number;
  /** The default is `LIMITS.channelsPerSession`. */
  readonly channelsPerSession?: number;
  /** How many of `sessionsPerSecond` may be moved here from other nodes. The default is all. */
  readonly movesPerSecond?: number;
  readonly drainTimeoutMs: number;
  readonly scaling: ScalingOptions;
}

/** What the parts call in the core. */
export interface CoreCallbacks {
  /** A member has changed, as this node sees it. */
  viewChanged(): void;
  /** The next table, or the one for homes, has changed. */
  planChanged(): void;
  /** This node has taken the slot over. */
  onServed(slot: Slot): void;
  /** Channels that this node has taken over may have become readable. */
  onReadable(): void;
  stateChanged(state: NodeState): void;
  /** Another node uses the same table as this node, and that table includes this node. */
  isTableShared(): boolean;
  readonly onTransition: NonNullable<MembershipPorts['onTransition']>;
  /** This node's current figures, for its peers. */
  loadMessage(now: number): Extract<RoutingMessage, { type: 'load' }>;
  newId(): string;
  requestFlush(): void;
}
