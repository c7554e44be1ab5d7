/**
 * Lifeguard's experiment: some of 128 nodes stall repeatedly. `stall` freezes the whole event loop, timers included; `muffle`
 * delays only what they send and receive, as in the paper. If a node that never stalled is declared failed, this is one false
 * positive for each node that declares it. The same seeds also run with plain SWIM.
 */

import { SimCluster } from '../../test/sim/membership/cluster.js';
import { SeededRandom } from '../../test/sim/world-random.js';
import { PlainSwimCluster, plainSwimTiming } from './plain-swim.js';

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

/** Time for the views to settle before the first stall. */
const SETTLE_MS = 3_000;
/** Time after the last stall in which its consequences show. */
const AFTERMATH_MS = 10_000;

export function measureStalls(options: StallOptions): StallResult {
  const { size, seed, stalled, stallMs, injectForMs } = options;
  const shape = { seed, size, startAsMembers: true };
  const cluster = options.plain
    ? new PlainSwimCluster({ ...shape, timing: plainSwimTiming(size) })
    : new SimCluster(shape);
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
