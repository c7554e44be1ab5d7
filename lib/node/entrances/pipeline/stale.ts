/** Finds the writes that have waited in the pipeline through a stall or a partition. */
import type { CoreAccess } from '../../process/core-queries.js';

/**
 * The core refuses writes for a moment after a stall, because their callers may have made later writes at other nodes.
 * A write that waits for a hook or a quota could reach the core after that moment, so the pipeline must refuse it,
 * with the same error, `copies`. While the lease `isLost`, that moment still lasts, and the refusal is left to the core.
 */
export function mustRefuseAsStale(arrivedAt: number, context: CoreAccess): boolean {
  const { lease } = context.core.channels;
  const now = context.now();
  return lease.isStale(arrivedAt, now) && !lease.isLost(now);
}
