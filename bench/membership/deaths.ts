/**
 * Time until the first node, and until all nodes, declare a dead node failed: a killed node, whose links close, or a silent one,
 * whose links stay open.
 */
import { SimCluster } from '../../test/sim/membership/cluster.js';
import { SeededRandom } from '../../test/sim/world-random.js';

export interface Death {
  readonly firstMs: number;
  readonly allMs: number;
}

const DETECTION_TIMEOUT_MS = 30_000;

export function measureDeath(size: number, seed: number, silently: boolean): Death {
  const cluster = new SimCluster({ seed, size, startAsMembers: true });
  const random = new SeededRandom(seed, 9); // a stream that the simulator does not use
  cluster.startWithFullViews();
  cluster.run(random.between(0, 3_000)); // the death comes at a random moment
  const victim = 1 + random.below(size - 1); // any node but the seed node, on host 0
  const survivors = size - 1;
  const { world } = cluster;
  const seenBy = new Set<number>();
  const diedAt = world.now;
  let firstMs = Number.NaN;
  let allMs = Number.NaN;
  cluster.onChange = ({ host, subject, to, time }) => {
    if (subject !== victim || host === victim || to !== 'failed' || seenBy.has(host)) return;
    seenBy.add(host);
    if (seenBy.size === 1) firstMs = time - diedAt;
    if (seenBy.size === survivors) allMs = time - diedAt;
  };
  world.stop(victim, silently ? 'silence' : 'kill');
  cluster.runUntil(() => seenBy.size === survivors, diedAt + DETECTION_TIMEOUT_MS);
  return { firstMs, allMs };
}
