/** A cluster is split in two. Measures the time from the end of the partition until all views and tables are as before. */
import { SimCluster } from '../../test/sim/membership/cluster.js';
import { SeededRandom } from '../../test/sim/world-random.js';

export interface Partition {
  /** From the end of the partition until every node sees all nodes as alive. */
  readonly healedMs: number;
  /** From the end of the partition until the last failed node is back, and with it the slot tables from before. */
  readonly tablesMs: number;
  readonly sameTable: boolean;
  /** How often a node declared another one failed or forgotten after the partition ended, over all nodes. */
  readonly superfluous: number;
}

const HEAL_TIMEOUT_MS = 60_000;
const CHECK_INTERVAL_MS = 100;

/** `share`: the part of the nodes that are on the smaller side. */
export function measurePartition(size: number, seed: number, share: number, lastsMs: number): Partition {
  const cluster = new SimCluster({ seed, size, startAsMembers: true });
  cluster.startWithFullViews();
  const random = new SeededRandom(seed, 11); // a stream that the simulator does not use
  const hosts = random.shuffled(Array.from({ length: size }, (_, i) => i));
  const smallerSize = Math.max(1, Math.round(size * share));
  const tableMembersOf = (host: number) => JSON.stringify(cluster.program(host)?.membership.provisioned());
  const before = tableMembersOf(0);
  const groups = [hosts.slice(0, smallerSize), hosts.slice(smallerSize)];
  cluster.world.inject({ at: cluster.world.now, kind: 'partition', groups, forMs: lastsMs });
  cluster.world.run(cluster.world.now + lastsMs);
  const endedAt = cluster.world.now;
  let superfluous = 0;
  let tablesAt = endedAt;
  cluster.onChange = ({ to, from, time }) => {
    if (to === 'failed' || to === 'forgotten') superfluous += 1;
    if (from === 'failed') tablesAt = time;
  };
  const hasHealed = cluster.runUntil(() => cluster.isConverged(), endedAt + HEAL_TIMEOUT_MS, CHECK_INTERVAL_MS);
  return {
    healedMs: hasHealed ? cluster.world.now - endedAt : Number.NaN,
    tablesMs: tablesAt - endedAt,
    sameTable: hosts.every((host) => tableMembersOf(host) === before),
    superfluous,
  };
}
