/** Metrics of a node's channels. `committed` and all below it are totals since the node started. */
export interface ChannelStats {
  /** Entries that fewer than `acks` nodes hold, in slots that this node owns. */
  readonly underReplicated: number;
  /** Slots of which this node lacks evicted entries, while another holder has evicted nothing. */
  readonly incompleteSlots: number;
  /** Publishes that are not answered yet. */
  readonly inFlight: number;
  /** `bytes` counts towards `--history-memory`. `totalBytes` also includes the overhead that does not count. */
  readonly bytes: number;
  readonly totalBytes: number;
  readonly channels: number;
  /** Publisher sessions. */
  readonly producers: number;
  readonly committed: number;
  /** Messages that retention removed. */
  readonly removed: number;
  /** The part of `removed` that was evicted because the node was full. */
  readonly evictedEarly: number;
  /** How often a slot got an extra copy because the others did not confirm in time. */
  readonly hedges: number;
  /** Batches from another node that believed it owned a slot of this node. */
  readonly twoOwners: number;
}
