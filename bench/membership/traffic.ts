/** Bytes that a node sends: while the members stay the same, and after up to ten crashes, in the worst second. */
import { SimCluster } from '../../test/sim/membership/cluster.js';
import { SeededRandom } from '../../test/sim/world-random.js';

export interface Traffic {
  /** Mean bytes per second and node, without and with the handshakes of new links. */
  readonly steady: number;
  readonly steadyWithHandshakes: number;
  /** After one in a hundred nodes, at most ten, was killed: the most bytes that any node sends in a single second. */
  readonly worstSecond: number;
  /** The same after they fell silent instead. */
  readonly worstSecondSilent: number;
}

/** For the views to settle before the measurement. */
const SETTLE_MS = 15_000;

export function measureTraffic(size: number, seed: number, steadyMs: number): Traffic {
  const cluster = new SimCluster({ seed, size, startAsMembers: true });
  cluster.startWithFullViews(SETTLE_MS);
  const { network } = cluster.world;
  const sentWithHandshakes = () => network.sentBytes.reduce((sum, bytes) => sum + bytes, 0);
  const bytesBefore = network.counters.bytes;
  const sentWithHandshakesBefore = sentWithHandshakes();
  cluster.world.run(cluster.world.now + steadyMs);
  const perNode = (bytes: number) => bytes / size / (steadyMs / 1_000);
  const steady = perNode(network.counters.bytes - bytesBefore);
  const steadyWithHandshakes = perNode(sentWithHandshakes() - sentWithHandshakesBefore);
  const worstSecond = worstSecondOfCrash(cluster, new SeededRandom(seed, 13), false); // 13, 14: streams unused elsewhere
  const worstSecondSilent = worstSecondOfCrash(cluster, new SeededRandom(seed, 14), true);
  return { steady, steadyWithHandshakes, worstSecond, worstSecondSilent };
}

const STEPS_PER_SECOND = 10;
const WATCHED_SECONDS = 15;

/**
 * Crashes one in a hundred nodes, at most ten. Returns the most bytes that any node sends in a single second of the next
 * `WATCHED_SECONDS`.
 */
function worstSecondOfCrash(cluster: SimCluster, random: SeededRandom, silently: boolean): number {
  const { world } = cluster;
  // host 0 is the seed node of all others, and keeps running
  const candidates = world.hosts.filter((host) => host.process && host.index > 0).map((host) => host.index);
  const victims = random.shuffled(candidates).slice(0, Math.min(10, Math.ceil(cluster.size / 100)));
  for (const victim of victims) world.stop(victim, silently ? 'silence' : 'kill');
  const worst = new Float64Array(cluster.size);
  /** What each node had sent in total, at every step of the last second. */
  const lastSecond: Float64Array[] = [];
  for (let step = 0; step < WATCHED_SECONDS * STEPS_PER_SECOND; step++) {
    lastSecond.push(world.network.sentBytes.slice());
    if (lastSecond.length > STEPS_PER_SECOND) lastSecond.shift();
    const secondAgo = lastSecond[0] as Float64Array;
    world.run(world.now + 1_000 / STEPS_PER_SECOND);
    for (const [host, sent] of world.network.sentBytes.entries())
      worst[host] = Math.max(worst[host]!, sent - secondAgo[host]!);
  }
  return Math.max(...worst);
}
