/** What every part of the core is given, besides the other parts that it calls (parts.ts). */

import type { NodeId, Slot } from '../../wire/ids.js';
import type { RoutingMessage } from '../../wire/peer/routing.js';
import type { MembershipPorts } from '../cluster/membership/types.js';
import type { PeerRequests } from '../runtime/peer-requests.js';
import type { Slices } from '../runtime/slices.js';
import type { Timers } from '../runtime/timers.js';
import type { CoreOptions } from './options.js';
import type { NodePorts, NodeState } from './ports.js';

export interface BaseParts {
  readonly self: NodeId;
  readonly options: CoreOptions;
  readonly ports: NodePorts;
  readonly core: CoreCallbacks;
  readonly slices: Slices;
  readonly timers: Timers;
  readonly requests: PeerRequests;
}

/** What the parts call in the core. */
export interface CoreCallbacks {
  /** A member has changed, as this node sees it. */
  viewChanged(): void;
  /** The table after pending joins and drains has changed, or the table that gives clients their homes (placement.ts). */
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
