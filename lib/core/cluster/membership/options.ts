/**
 * Options of the membership. Each timing says what it is for, and what a lower or higher value costs. The presets
 * differ in the round-trip times and stalls that they tolerate.
 *
 * A silent node is first declared failed after about probeIntervalMs / 2 (until the next probe) + probeIntervalMs (until that
 * probe has failed) + suspicionMinMs. All views agree after another log_fanout(N) × (gossipDelayMs + latency), which is 0.1 to
 * 0.3 s.
 */
import type { Generation, NodeId } from '../../../wire/ids.js';
import type { SavedMembership } from './memory.js';

export interface MembershipTiming {
  /** A node sends one probe per interval, and waits that long for an answer. Lower: faster detection, but more traffic. */
  readonly probeIntervalMs: number;
  /** After this time without an answer, helpers probe indirectly. It must exceed a round trip plus a normal event loop pause. */
  readonly probeTimeoutMs: number;
  /** Nodes asked to probe on this node's behalf. More: fewer false suspicions on lossy links, more traffic when a node dies. */
  readonly helpers: number;
  /**
   * The number of rings (neighbours.ts). A node probes its successor on each ring, and keeps a link to it. In a cluster with at
   * most 2 × this many other nodes, it probes them all. More: a better connected graph and faster confirmations, more open links.
   */
  readonly neighbours: number;
  /** One probe in this many goes to a random member instead of the next neighbour. */
  readonly randomProbeEvery: number;
  /** The timeout of a suspicion with enough `confirmations` of other nodes. It is about the longest stall that is tolerated. */
  readonly suspicionMinMs: number;
  /**
   * The timeout of a suspicion that no other node confirms, as a multiple of `suspicionMinMs`. With c of k confirmations it is
   * max − (max − min) · log(c + 1) / log(k + 1).
   */
  readonly suspicionMaxFactor: number;
  /**
   * A node that reaches no other may itself be cut off. So it waits up to this many times `suspicionMinMs` before it
   * declares members failed.
   */
  readonly isolatedMaxFactor: number;
  /** Number k of confirmations that shorten a suspicion to its minimum. More: fewer mistakes, slower if few nodes can confirm. */
  readonly confirmations: number;
  /** If other nodes declare a member failed, a node agrees only after it has itself suspected the member for this long. */
  readonly refuteMs: number;
  /** Each news item is sent about ceil(log10 N) times, at this interval, each time to `gossipFanout` peers. */
  readonly gossipIntervalMs: number;
  readonly gossipFanout: number;
  /** News is first sent after this short delay, so that several items can share a message. */
  readonly gossipDelayMs: number;
  /**
   * Two views are compared once they have differed for this long. Lower: faster repair, but more comparisons that
   * gossip would have made unnecessary.
   */
  readonly syncDelayMs: number;
  /** Local health is a score from 0 (healthy) to this number. With a score of n, probes take n + 1 times as long. */
  readonly healthMax: number;
  /** If a tick is late by more than this, all deadlines are extended by the lost time. */
  readonly lateMs: number;
  /** A tick that is late by more than this is a stall: probes in flight are discarded, and local health worsens. */
  readonly stallMs: number;
  /** How often per second all nodes together try to reach failed members and absent seeds. */
  readonly reconnectPerSecond: number;
  /**
   * How long a failed member stays in the table, so that only its own slots move. If a partition lasts longer, other
   * slots move too: when the members are forgotten, and again when they return.
   */
  readonly forgetAfterMs: number;
  readonly forgetLeftAfterMs: number;
  /** How long a forgotten member's last version is remembered, and its address tried from time to time. */
  readonly tombstoneMs: number;
  /** The table is rebuilt this long after the last of several changes, but immediately after a death or a return. */
  readonly tableQuietMs: number;
  /** If changes go on, the table is rebuilt this long after the first one. */
  readonly tableMaxMs: number;
}

const lan: MembershipTiming = {
  probeIntervalMs: 300,
  probeTimeoutMs: 150,
  helpers: 3,
  neighbours: 10,
  randomProbeEvery: 16,
  suspicionMinMs: 3_000,
  suspicionMaxFactor: 6,
  isolatedMaxFactor: 12,
  confirmations: 3,
  refuteMs: 1_500,
  gossipIntervalMs: 100,
  gossipFanout: 3,
  gossipDelayMs: 10,
  syncDelayMs: 300,
  healthMax: 7,
  lateMs: 25,
  stallMs: 200,
  reconnectPerSecond: 2,
  forgetAfterMs: 15 * 60_000,
  forgetLeftAfterMs: 60_000,
  tombstoneMs: 72 * 3_600_000,
  tableQuietMs: 100,
  tableMaxMs: 500,
};

export const TIMINGS = {
  /** Nodes on one machine, for development: faster detection, tolerates only shorter stalls. */
  local: { ...lan, probeIntervalMs: 200, probeTimeoutMs: 100, suspicionMinMs: 1_500, refuteMs: 750 },
  /** One data centre, round trips up to about 10 ms. */
  lan,
  /** Between continents, round trips up to about 300 ms. */
  wan: {
    ...lan,
    probeIntervalMs: 2_000,
    probeTimeoutMs: 1_000,
    suspicionMinMs: 10_000,
    refuteMs: 5_000,
    gossipIntervalMs: 300,
    gossipDelayMs: 30,
    syncDelayMs: 1_500,
  },
} as const satisfies Record<string, MembershipTiming>;

/** How long a node can be sure that peers which have answered it do not declare it failed. A quarter is left for clock drift. */
export function leaseMsOf({ suspicionMinMs }: MembershipTiming): number {
  return 0.75 * suspicionMinMs;
}

export interface MembershipOptions {
  /** Name of the cluster. It is part of the signature, so that a record is only valid in its own cluster. */
  readonly cluster: string;
  readonly id: NodeId;
  /** The public key of this node. */
  readonly key: Uint8Array;
  readonly generation: Generation;
  readonly url: string;
  readonly weight: number;
  readonly zone: string;
  /** The release of halod that this node runs, and its deployment (deployment-label.ts). */
  readonly version: string;
  /** URLs of nodes to join (reconnector.ts). The node's own URL belongs here only if it may lead to other nodes too. */
  readonly seeds: readonly string[];
  /**
   * The operator's list of seeds included this node's own URL, which was removed from `seeds` because it leads only to
   * this node. It still counts towards the number of configured seeds.
   */
  readonly omitsOwnSeed?: boolean;
  /** The members that this node knew before it was restarted. */
  readonly savedMembership?: SavedMembership | null;
  /** This node may start a cluster alone if it reaches no other node. */
  readonly bootstrap?: boolean;
  /** `joining` for a node that must copy data before it may own slots, `alive` for the first node. */
  readonly state: 'joining' | 'alive';
  /**
   * The node connects to each new member at once, and gives it no slots until it has been reached (unmet-members.ts). It then keeps
   * a link with it (missing-links.ts).
   */
  readonly meetsAll?: boolean;
  readonly timing: MembershipTiming;
}
