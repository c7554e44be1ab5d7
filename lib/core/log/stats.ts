/** Metrics of a node's channels. `committed` and all below it are totals since the node started. */
export interface ChannelStats {
  /** Entries that fewer than `acks` nodes hold, in slots that this node owns. */
  readonly underReplicated: number;
  /** Publishes that are not answered yet. */
  readonly inFlight: number;
  /** What counts towards the memory for history, and all that history takes. */
  readonly bytes: number;
  readonly totalBytes: number;
  readonly channels: number;
  /** Publisher sessions. */
  readonly producers: number;
  readonly committed: number;
  /** Messages that retention removed. */
  readonly removed: number;
  /** Those of them that were evicted because the node was full. */
  readonly evictedEarly: number;
  readonly gaps: number;
  /** How often a slot got an extra copy because the others did not confirm in time. */
  readonly hedges: number;
  /** Batches from another node that believed it owned a slot of this node. */
  readonly twoOwners: number;
}
