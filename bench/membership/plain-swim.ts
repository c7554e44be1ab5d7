/** Plain SWIM, for comparison: a copy of halod's membership from which edits remove all extensions. */
import { type MembershipTiming, TIMINGS } from '../../lib/core/membership/options.js';
import { type Edit, withEdit } from '../../test/sim/edited.js';
import type { SimCluster } from '../../test/sim/membership/cluster.js';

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

/** The file, its text, and the replacement. */
const EDITS: readonly (readonly [string, string, string])[] = [
  // the suspect is not notified
  ['prober', 'this.#ports.notifySuspect(target);', ';'],
  ['suspicions', 'this.notifySuspect(entry);\n        this.#evaluate(', 'this.#evaluate('],
  // a closed or refused connection means nothing
  ['membership', 'this.#suspicions.onConnectionRefused(entry, now);', ';'],
  ['membership', "why === 'closed' && entry?.live", 'false'],
  // probes and gossip go to all members alike
  ['prober', 'suitable = this.#neighbours.watched', 'suitable = this.#view.entries'],
  ['prober', 'shuffle(this.#neighbours.watched', 'shuffle(this.#view.entries'],
  ['gossip-targets', 'links.peers.length >= count', 'false'],
  ['suspicions', "claim.kind !== 'suspect' || this.#shouldProbe(entry)", 'false'],
  // a node never suspects that it is itself cut off
  ['suspicions', 'others >= 2 && unreached', 'false && unreached'],
  // a member gets no time to refute
  ['suspicions', 'acceptsVerdict = this.#isJoining', 'acceptsVerdict = true'],
  ['suspicions', 'onProbeAnswered(entry, now) {', 'onProbeAnswered(entry, now) { return;'],
  ['suspicions', 'return suspicion.finalProbeSent ?', 'return true ?'],
  ['suspicions', 'now - entry.refutedAt > FLAPPING_WINDOW_MS', 'true'],
];

export const PlainSwimCluster = await withEdit(
  EDITS.map(([file, find, replace]): Edit => ({ file: `core/membership/${file}`, find, replace })),
  'test/sim/membership/cluster',
  (copy: { SimCluster: typeof SimCluster }) => copy.SimCluster,
);
