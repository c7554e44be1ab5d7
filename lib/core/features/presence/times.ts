/** Intervals and timeouts of presence, in milliseconds. */
export const PRESENCE_TIMES = {
  /** A node with many changes, as a reader's node or as an owner, collects them for this long, and sends them together. */
  batchMs: 50,
  /** Clients that watch a user list with many changes get them at most this often. */
  changesMs: 100,
  /** In a large room the interval is this times the number of readers, so together they get at most 4,000 updates per second. */
  changesPerUserMs: 0.25,
  /** Users of a lost node stay listed for this long, because their clients first have to find another one. */
  lostMs: 3_000,
  /** After slots have moved, the new owner waits this long for reports before it treats missing users as gone. */
  settleMs: 3_000,
  /** For this long after a node has stalled, failed or come back, a user whose connection ends is only missing, and has not left. */
  recentFaultMs: 5_000,
  /** A stall this long restarts the grace period of disconnected users. */
  stallMs: 1_000,
  /** The first list waits at most this long for the nodes that were asked who reads the channel. */
  gatherMs: 300,
  /** How often nodes repeat their requests. */
  renewMs: 5_000,
  /** A request that is not repeated for this long expires. That leaves time for a repeat to be lost, or to come late from a busy node. */
  ttlMs: 16_000,
  /** A request without an answer is repeated after this time. */
  retryMs: 500,
  /** For a room that is too large to list, a query's result is reused for this long per reader, so queries cost 2 % of a core. */
  sharedPerReaderMs: 0.1,
  sharedMaxMs: 10_000,
  /** When the table has been stable for this long, the app is sent what it may have missed. Longer than `settleMs`. */
  repairMs: 3_500,
  /** How often the app gets a snapshot of each slot even if no node has noticed a fault. */
  snapshotMs: 300_000,
  /** The pause before something that the app refused is offered again. It doubles with each refusal. */
  refusedMs: 1_000,
  snapshotPauseMaxMs: 60_000,
  /** An owner takes about this long, at most, to announce all its channels to the possible next owners. Less than `renewMs`. */
  announceAllMs: 4_000,
  /** An owner pauses this long for each user that it has named in a `follow` message, so it names at most 20,000 per second. */
  announcePerUserMs: 0.05,
} as const;
