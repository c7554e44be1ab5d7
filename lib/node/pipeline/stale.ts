/** Finds the writes that have waited through a stall or a cut while the pipeline held them back. */
import type { NodeContext } from '../node-context.js';

/**
 * The core refuses writes for a moment after a stall, because their callers may have gone on elsewhere. Returns whether one that
 * has waited since this time, for a hook or a quota, would reach the core too late for that.
 */
export function outlastsRefusals(since: number, context: Pick<NodeContext, 'core' | 'now'>): boolean {
  const { lease } = context.core.channels;
  const now = context.now();
  return lease.isStale(since, now) && !lease.isLost(now);
}
