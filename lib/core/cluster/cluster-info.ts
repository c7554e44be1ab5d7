/** What apps and operators can learn about the cluster. */

import type { Generation, NodeId, Slot } from '../../wire/ids.js';
import type { MemberState } from './membership/types.js';
import type { WantedNodes } from './scaling/cluster-load.js';

export interface NodeInfo {
  readonly id: NodeId;
  /** Rises with each start of the node. */
  readonly generation: Generation;
  /** @deprecated The earlier name of `generation`. */
  readonly boot: Generation;
  readonly url: string;
  readonly state: MemberState;
  /** The weight that the table uses. It is limited if it is far above the median. */
  readonly weight: number;
  readonly zone: string;
  /** Number of slots that it owns now. */
  readonly slots: number;
  /** Client connections that it last reported; -1 if it has not reported yet. */
  readonly connections: number;
  readonly version: string;
}

export interface ClusterInfo {
  readonly cluster: string;
  readonly iteration: string;
  readonly slots: number;
  readonly copies: number;
  readonly acks: number;
  /** The node that gives this answer. */
  readonly self: NodeId;
  /** Clients per second that other nodes may move to `self`. */
  readonly moveRate: number;
  /** Size of the history that `self` holds. */
  readonly historyBytes: number;
  readonly nodes: readonly NodeInfo[];
  /** owners[slot] is an index into `nodes`, or -1 if no node owns the slot. */
  readonly owners: readonly number[];
  /** How many nodes the cluster needs. */
  readonly wanted: WantedNodes;
}

export interface ChannelLocation {
  readonly channel: string;
  readonly slot: Slot;
  readonly iteration: string;
  readonly owner: { readonly id: NodeId; readonly url: string };
  readonly copies: readonly { readonly id: NodeId; readonly url: string }[];
}
