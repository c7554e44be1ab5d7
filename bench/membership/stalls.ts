/**
 * Lifeguard's experiment: some of 128 nodes stall repeatedly. `stall` freezes the whole event loop, timers included; `muffle`
 * delays only what they send and receive, as in the paper. If a node that never stalled is declared failed, this is one false
 * positive for each node that declares it. The same seeds also run with plain SWIM.
 */
import {
  type MembershipFeatures,
  type MembershipTiming,
  NO_FEATURES,
  TIMINGS,
} from '../../lib/core/membership/options.js';
import { SimCluster } from '../../test/sim/membership/cluster.js';
import { SeededRandom } from '../../test/sim/world-random.js';

export interface StallOptions {
  readonly size: number;
  readonly seed: number;
  /** The number of nodes that stall. */
  readonly stalled: number;
  readonly stallMs: number;
  /** New stalls begin during this time; the last ones may end after it. */
  readonly injectForMs: number;
  /** Run plain SWIM instead of halod's protocol. */
  readonly plain: boolean;
  readonly kind: 'stall' | 'muffle';
}

export interface StallResult {
  /** False positives declared by any node. */
  readonly anywhere: number;
  /** Of these, the ones declared by nodes that never stalled. */
  readonly atHealthy: number;
  /** How often any node declared a stalled node failed. */
  readonly ofStalled: number;
  readonly bytes: number;
}

/** SWIM as in Lifeguard's paper: one probe per second, a fixed suspicion timeout of 5 s · log10(N), no extensions of halod. */
export function plainSwim(size: number): { timing: MembershipTiming; features: MembershipFeatures } {
  const suspicionMinMs = 5_000 * Math.max(1, Math.log10(size));
  const timing = { ...TIMINGS.lan, probeIntervalMs: 1_000, probeTimeoutMs: 500, gossipIntervalMs: 200, suspicionMinMs };
  return { timing, features: NO_FEATURES };
}

/** Time for the views to settle before the first stall. */
const SETTLE_MS = 3_000;
/** Time after the last stall in which its consequences show. */
const AFTERMATH_MS = 10_000;

export function measureStalls(options: StallOptions): StallResult {
  const { size, seed, stalled, stallMs, injectForMs } = options;
  const cluster = new SimCluster({ seed, size, startAsMembers: true, ...(options.plain ? plainSwim(size) : {}) });
  cluster.startWithFullViews(SETTLE_MS);
  const random = new SeededRandom(seed, 10); // a stream that the simulator does not use
  const victims = new Set(random.shuffled(Array.from({ length: size }, (_, i) => i)).slice(0, stalled));
  let anywhere = 0;
  let atHealthy = 0;
  let ofStalled = 0;
  cluster.onChange = ({ host, subject, to }) => {
    if (to !== 'failed') return;
    if (victims.has(subject)) ofStalled += 1;
    else {
      anywhere += 1;
      if (!victims.has(host)) atHealthy += 1;
    }
  };
  const bytesBefore = cluster.world.network.counters.bytes;
  const stopAt = cluster.world.now + injectForMs;
  for (const host of victims) {
    for (let at = cluster.world.now + random.between(0, 500); at < stopAt; at += stallMs + random.between(1, 1_000))
      cluster.world.inject({ at, kind: options.kind, host, forMs: stallMs });
  }
  cluster.world.run(stopAt + stallMs + AFTERMATH_MS);
  return { anywhere, atHealthy, ofStalled, bytes: cluster.world.network.counters.bytes - bytesBefore };
}
