/**
 * All nodes start simultaneously, with one seed node. Measures when all views are complete, and for how many cluster sizes a
 * node builds tables while its view grows.
 */
import { SimCluster } from '../../test/sim/membership/cluster.js';
import { percentile } from '../harness/stats.js';

export interface Bootstrap {
  readonly completeMs: number;
  /** For how many sizes a node built tables: the median node, and the worst. */
  readonly sizesMedian: number;
  readonly sizesMax: number;
  readonly megabytesPerNode: number;
}

export function measureBootstrap(size: number, seed: number): Bootstrap {
  const cluster = new SimCluster({ seed, size });
  const completeMs = cluster.bootstrap() ?? Number.NaN;
  cluster.run(1_000); // nodes build their last table shortly after their view is complete
  const sizes = cluster.tableSizes.map((ofNode) => ofNode.size);
  return {
    completeMs,
    sizesMedian: percentile(sizes, 0.5),
    sizesMax: Math.max(...sizes),
    megabytesPerNode: cluster.world.network.counters.bytes / 1e6 / size,
  };
}
