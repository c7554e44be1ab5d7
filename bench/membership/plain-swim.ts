/** Plain SWIM, for comparison: a copy of halod's membership from which edits remove all extensions. */
import { type MembershipTiming, TIMINGS } from '../../lib/core/cluster/membership/options.js';
import { withEdit } from '../../test/sim/edited.js';
import type { SimCluster } from '../../test/sim/membership/cluster.js';
import { PLAIN_SWIM_EDITS } from './plain-swim-edits.js';

/** As in Lifeguard's paper: one probe per second, a fixed suspicion timeout of 5 s · log10(N), and no local health. */
export function plainSwimTiming(size: number): MembershipTiming {
  return {
    ...TIMINGS.lan,
    probeIntervalMs: 1_000,
    probeTimeoutMs: 500,
    gossipIntervalMs: 200,
    suspicionMinMs: 5_000 * Math.max(1, Math.log10(size)),
    suspicionMaxFactor: 1,
    confirmations: 0,
    healthMax: 0,
    lateMs: Number.POSITIVE_INFINITY,
    randomProbeEvery: Number.POSITIVE_INFINITY,
  };
}

export const PlainSwimCluster = await withEdit(
  PLAIN_SWIM_EDITS,
  'test/sim/membership/cluster',
  (copy: { SimCluster: typeof SimCluster }) => copy.SimCluster,
);
