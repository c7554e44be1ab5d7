/** What apps and operators can learn about the cluster. */

import type { Generation, NodeId, Slot } from '../../wire/ids.js';
import type { MemberState } from './membership/types.js';
import type { WantedNodes } from './scaling/cluster-load.js';

/** A member of the cluster. */
export interface NodeInfo {
  /** The node's id. */
  readonly id: NodeId;
  /** Rises with each start of the node. */
  readonly generation: Generation;
  /** @deprecated The earlier name of `generation`. */
  readonly boot: Generation;
  /** The URL at which clients and other nodes reach it. */
  readonly url: string;
  /**
   * Its state as the answering node sees it: `joining`, `alive`, `suspect`, `draining`, `left`, `failed` or
   * `forgotten`.
   */
  readonly state: MemberState;
  /** The weight that the table uses. It is limited if it is far above the median. */
  readonly weight: number;
  /** Its option `zone`. */
  readonly zone: string;
  /** Number of slots that it owns now. */
  readonly slots: number;
  /** Client connections that it last reported; -1 if it has not reported yet. */
  readonly connections: number;
  /** The release of halod that it runs. */
  readonly version: string;
  /** Its option `deployment`, if it has one. A long name is shortened to 16 characters. */
  readonly deployment?: string;
  /** It has failed, and a later node has taken its place at the same URL. */
  readonly replaced?: true;
}

/** The cluster as one node sees it. This is the response of `GET /v1/cluster`. */
export interface ClusterInfo {
  /** The name of the cluster. */
  readonly cluster: string;
  /** A digest of `owners`. Nodes that agree on the owners return the same string. */
  readonly iteration: string;
  /** The number of slots, which are the hash buckets for channels. */
  readonly slots: number;
  /** The replication factor. */
  readonly copies: number;
  /** The number of nodes that store a message before it is acknowledged. */
  readonly acks: number;
  /** The node that gives this answer. */
  readonly self: NodeId;
  /** Clients per second that other nodes may move to `self`. */
  readonly moveRate: number;
  /** Size of the history that `self` holds. */
  readonly historyBytes: number;
  /** All members. */
  readonly nodes: readonly NodeInfo[];
  /** For each slot, the index of its owner in `nodes`, or -1 if it has none. */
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
