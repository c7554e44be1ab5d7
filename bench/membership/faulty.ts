/**
 * One in a hundred nodes has a bad network. `loss`: 80 % of its messages are lost in both directions. `ingress-loss`: 80 % of
 * the messages to it are lost. `flip-flop`: it receives nothing for 20 s, then everything for 20 s, and so on.
 */
import { SimCluster } from '../../test/sim/membership/cluster.js';
import { SeededRandom } from '../../test/sim/world-random.js';

export type NetworkDefect = 'loss' | 'ingress-loss' | 'flip-flop';

export interface FaultyNetwork {
  readonly defect: NetworkDefect;
  /** How often a healthy node declared another healthy node failed. */
  readonly healthyRemoved: number;
  /** How often a faulty node declared a healthy node failed. */
  readonly healthyRemovedByFaulty: number;
  /** How often one healthy node saw a faulty node fail or come back: the mean of all faulty nodes. */
  readonly changesPerFaulty: number;
  /** The healthy nodes' views are compared once a second. This is the share of comparisons in which all were equal. */
  readonly agreedShare: number;
}

/** So high that most probes fail, although the node is never cut off completely. */
const LOST_SHARE = 0.8;
/** Long enough for the node to be declared failed, and then to return, in each cycle. */
const FLIP_INTERVAL_MS = 20_000;

export function measureFaultyNetwork(
  size: number,
  seed: number,
  defect: NetworkDefect,
  lastsMs: number,
): FaultyNetwork {
  const cluster = new SimCluster({ seed, size, startAsMembers: true });
  cluster.startWithFullViews();
  const random = new SeededRandom(seed, 12); // a stream that the simulator does not use
  const hosts = random.shuffled(Array.from({ length: size }, (_, i) => i));
  const faulty = new Set(hosts.slice(0, Math.max(1, Math.round(size / 100))));
  const healthy = hosts.filter((host) => !faulty.has(host));
  const start = cluster.world.now;
  const lostOut = defect === 'loss' ? LOST_SHARE : 0;
  for (const host of faulty) {
    if (defect === 'flip-flop')
      for (let at = start; at < start + lastsMs; at += 2 * FLIP_INTERVAL_MS)
        cluster.world.inject({ at, kind: 'loss', host, in: 1, out: 0, forMs: FLIP_INTERVAL_MS });
    else cluster.world.inject({ at: start, kind: 'loss', host, in: LOST_SHARE, out: lostOut, forMs: lastsMs });
  }
  const observer = healthy[0] as number;
  let healthyRemoved = 0;
  let healthyRemovedByFaulty = 0;
  let changes = 0;
  cluster.onChange = ({ host, subject, from, to }) => {
    if (faulty.has(subject)) {
      if (host === observer && (to === 'failed' || from === 'failed')) changes += 1;
    } else if (to === 'failed') {
      if (faulty.has(host)) healthyRemovedByFaulty += 1;
      else healthyRemoved += 1;
    }
  };
  let agreed = 0;
  let samples = 0;
  while (cluster.world.now < start + lastsMs) {
    cluster.world.run(cluster.world.now + 1_000);
    samples += 1;
    const digest = cluster.program(observer)?.membership.digest();
    if (healthy.every((host) => cluster.program(host)?.membership.digest() === digest)) agreed += 1;
  }
  return {
    defect,
    healthyRemoved,
    healthyRemovedByFaulty,
    changesPerFaulty: changes / faulty.size,
    agreedShare: agreed / samples,
  };
}
