/** Options for computing how many nodes the cluster needs. */
import type { NodeUse } from '../../../wire/peer/load-report.js';

export interface ScalingOptions {
  /** The load must be too high for this long before the number of nodes rises. */
  readonly riseMs: number;
  /** The load must be low for this long before the number of nodes falls. */
  readonly fallMs: number;
  /** What one node should use at most: sessions, share of a processor core, bytes sent per second, bytes of history. */
  readonly targets: NodeUse;
}

/**
 * A client whose network failed may reconnect to another node within seconds, but the old node takes up to 35 s to notice. Until
 * then the client counts twice, so `riseMs` must be longer. Nodes on one machine (`local`) are for development and react faster.
 */
export const SCALING_TIMES = {
  local: { riseMs: 8_000, fallMs: 45_000 },
  lan: { riseMs: 40_000, fallMs: 300_000 },
  wan: { riseMs: 40_000, fallMs: 300_000 },
} as const;

/** The target for history, as a share of `--history-memory`. Once that memory is full, nodes remove messages early. */
export const HISTORY_SHARE = 0.8;
