/**
 * How long a slot may lack an owner in the view of one node, the observer. This follows from the membership protocol's timing.
 *
 * The terms, for N nodes. At a node with local health h (0 is best, as in Lifeguard), a probe takes f = h + 1 times as long:
 *   hop            urgent gossip reaches the peers: gossipDelayMs + 25 ms between two flushes + one way
 *   repair         comparing views delivers what gossip missed: twice syncDelayMs, and a probe in between with the view's digest
 *   until probed   the node has certainly probed a given member, after two rounds at worst: (2(N − 1) + 1) · probeIntervalMs · f
 *   failed probes  enough to suspect a member: one, and one more for each suspicion that it refuted in the last minute
 *   timeout        of the suspicion: the minimum with all k confirmations, and longer with fewer, as in Lifeguard
 *
 * The bound for each cause:
 *   killed     the address refuses connections: a dial (5 messages) + hop for the report of a second node + repair. The table
 *              follows at once. If the address was silent shortly before, a dial from then may have to time out first
 *   silent     or paused: until probed + failed probes + hop + failed probes (of a node that confirms) + timeout + hop
 *   cut off    the same on a side of three or more, where two other nodes can confirm a suspicion, + suspicionMinMs: a node
 *              that got no answers for a while restarts each suspicion, but only once. A side of one or two first suspects
 *              that it is itself isolated: until probed + 2 failed probes + suspicionMinMs + isolatedMaxFactor · suspicionMinMs
 *   handover   the owner runs or has left, but tables differ: hop + repair + tableMaxMs. If the observer has a cut link, hop
 *              and repair count twice, because gossip may take a detour
 *
 * If the owner stopped and joined again, the bound for a handover is added. With several faults, all nodes must agree by the
 * convergence deadline after the last one. A small side that is still cut off also needs the time for which it suspects its own
 * isolation.
 */
import type { MembershipTiming } from '../../../lib/core/cluster/membership/options.js';
import { suspicionTimeoutMs } from '../../../lib/core/cluster/membership/suspicion.js';
import { convergenceDeadlineMs } from '../membership/run.js';
import { LAN } from '../network-options.js';

/** Why the owner in the observer's table does not serve the slot. */
export type Cause = 'killed' | 'silent' | 'paused' | 'cut off' | 'left' | 'handover';

export interface Circumstances {
  readonly cause: Cause;
  /** The owner runs again, but does not own its slots yet. */
  readonly returned: boolean;
  /** The observer and the nodes that it probes, when the outage begins. */
  readonly nodes: number;
  /** The observer and the nodes that can reach it. */
  readonly sideSize: number;
  /** The observer's worst local health during the outage; 0 is best. */
  readonly health: number;
  /** Suspicions that the owner refuted in the last minute. */
  readonly refutations: number;
  /** The owner's address was silent shortly before, so a dial from then may still be pending and block a new one. */
  readonly afterSilence: boolean;
  /** The link between the observer and another node is cut, so gossip may take a detour through a third. */
  readonly hasCutLink: boolean;
}

/** A dial without an answer times out after this. */
export const DIAL_TIMEOUT_MS = LAN.dialTimeoutMs;
const ONE_WAY_MS = LAN.delayMaxMs;
const FLUSH_INTERVAL_MS = 25;
/** More refutations do not delay the next suspicion any further (`EXTRA_PROBES_MAX` in suspicions.ts). */
const REFUTATIONS_MAX = 5;
/** A smaller side of a partition has too few nodes to confirm a suspicion. */
const CONFIRMING_SIDE_MIN = 3;

export function ownerlessBoundMs(timing: MembershipTiming, circumstances: Circumstances): number {
  const { returned } = circumstances;
  return causeBoundMs(timing, circumstances) + (returned ? handoverMs(timing) : 0);
}

function causeBoundMs(timing: MembershipTiming, circumstances: Circumstances): number {
  const { cause, nodes, sideSize } = circumstances;
  switch (cause) {
    case 'killed':
      return 5 * ONE_WAY_MS + hopMs(timing) + repairMs(timing) + (circumstances.afterSilence ? DIAL_TIMEOUT_MS : 0);
    case 'left':
    case 'handover':
      return handoverMs(timing) + (circumstances.hasCutLink ? hopMs(timing) + repairMs(timing) : 0);
    case 'silent':
    case 'paused':
      return suspicionMs(timing, circumstances, nodes - 1);
    case 'cut off':
      if (sideSize >= CONFIRMING_SIDE_MIN) return suspicionMs(timing, circumstances, sideSize) + timing.suspicionMinMs;
      return (
        untilProbedMs(timing, circumstances) +
        2 * failedProbesMs(timing, circumstances) +
        timing.suspicionMinMs * (1 + timing.isolatedMaxFactor)
      );
  }
}

/** The bound after several faults, counted from the last one. */
export function severalFaultsBoundMs(timing: MembershipTiming, hosts: number): number {
  return convergenceDeadlineMs(timing, hosts) + timing.suspicionMinMs * timing.isolatedMaxFactor + timing.tableMaxMs;
}

/** `reporters`: the number of nodes that can suspect the owner. The first begins the suspicion, and the others confirm it. */
function suspicionMs(timing: MembershipTiming, circumstances: Circumstances, reporters: number): number {
  const confirmations = Math.max(0, Math.min(timing.confirmations, circumstances.nodes - 2));
  const timeout = {
    minMs: timing.suspicionMinMs,
    maxMs: timing.suspicionMinMs * timing.suspicionMaxFactor,
    confirmations,
  };
  const possibleConfirmations = Math.max(0, Math.min(confirmations, reporters - 1));
  return (
    untilProbedMs(timing, circumstances) +
    2 * failedProbesMs(timing, circumstances) +
    2 * hopMs(timing) +
    Math.max(suspicionTimeoutMs(possibleConfirmations, timeout), timing.refuteMs)
  );
}

function untilProbedMs({ probeIntervalMs }: MembershipTiming, { nodes, health }: Circumstances): number {
  return (2 * (nodes - 1) + 1) * probeIntervalMs * (health + 1);
}

function failedProbesMs({ probeIntervalMs }: MembershipTiming, { refutations, health }: Circumstances): number {
  return (1 + Math.min(REFUTATIONS_MAX, refutations)) * probeIntervalMs * (health + 1);
}

function hopMs({ gossipDelayMs }: MembershipTiming): number {
  return gossipDelayMs + FLUSH_INTERVAL_MS + ONE_WAY_MS;
}

function repairMs({ syncDelayMs, probeIntervalMs }: MembershipTiming): number {
  return 2 * syncDelayMs + probeIntervalMs + 4 * ONE_WAY_MS;
}

function handoverMs(timing: MembershipTiming): number {
  return hopMs(timing) + repairMs(timing) + timing.tableMaxMs;
}
