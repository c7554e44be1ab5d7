/** The interface between the membership and the rest of the node. */
import type { NodeId } from '../../../wire/ids.js';
import type { MemberRecord, MembershipMessage, SignedState } from '../../../wire/peer/membership.js';
import type { Random } from '../../runtime/random.js';

/** The member's own state, unless other nodes' claims override it. Members that are `forgotten` are no longer listed. */
export type MemberState = SignedState | 'suspect' | 'failed' | 'forgotten';

export interface Member {
  readonly id: NodeId;
  readonly record: MemberRecord;
  readonly state: MemberState;
  /** When it entered the current state, by this node's clock. */
  readonly stateSince: number;
  /** False while this node knows the member only from others (unmet-members.ts). Always true without the option `meetsAll`. */
  readonly met: boolean;
}

/** Whether other nodes probe the member and send it gossip. Suspects are live. */
export function isLive({ state }: Pick<Member, 'state'>): boolean {
  return state !== 'failed' && state !== 'left' && state !== 'forgotten';
}

/**
 * Counts each live member as a machine, plus each URL of a failed member that no live member has taken over. Failed members are
 * counted by URL because a node without a stored key restarts with a new id, so each crash adds a failed member.
 */
export function countMachines(members: readonly Member[]): number {
  const live = members.filter(isLive);
  const vacated = new Set(members.map(({ record }) => record.url));
  for (const { record } of live) vacated.delete(record.url);
  return live.length + vacated.size;
}

/**
 * Why a seed led to no other node. `refused`: no node is there. `timeout`: no answer, or another error of the connection.
 * `rejected`: a node refused this one in the handshake. `incompatible`: it runs a release that cannot work with this one.
 * `self`: the seed leads back to this node.
 */
export type DialFailure = 'refused' | 'timeout' | 'rejected' | 'incompatible' | 'self';

/** `refused`: the peer's address refuses connections. `idle`: this node closed the unused link, so the peer may be fine. */
export type LinkDownReason = 'closed' | 'refused' | 'timeout' | 'idle';

export interface MembershipPorts {
  /** Sends over the link with `to`, or opens one to `url`. If that fails, the message is lost and `onLinkDown` says why. */
  send(to: NodeId, url: string, message: MembershipMessage): void;
  /** Opens a link to whichever nodes answer at this seed. */
  dial(url: string): void;
  /** Closes the link to a peer that was declared failed or has restarted. */
  close(peer: NodeId): void;
  /** Closes the link with a peer that other nodes reach, if the link is silent or hardly moves. */
  closeIfStuck?(peer: NodeId): void;
  /** Closes the link with a peer that sent a forged record. If this happens repeatedly, the peer is refused for a while. */
  ban(peer: NodeId, why: string): void;
  sign(bytes: Uint8Array): Uint8Array;
  verify(key: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean;
  nodeIdOf(key: Uint8Array): NodeId;
  /** Whether this node may be on the small side of a partition: too few peers answer it, and the others may still be running. */
  isCutOff?(now: number): boolean;
  /** Whether this node must remember the forgotten member beyond `tombstoneMs`, because its absence still matters. */
  isMissed?(id: NodeId): boolean;
  /** Whether this node would continue alone if all others failed. It then gains nothing by waiting when none of them answers. */
  mayDecideAlone?(): boolean;
  /** Whether this node wants to be declared failed. It then ignores pings and the claims against it. */
  isWithdrawn?(now: number): boolean;
  /** These nodes have suspected this one, or declared it failed. */
  onSuspectedBy?(reporters: readonly NodeId[]): void;
  readonly random: Random;
  /** The view changed. Called at most once per input. */
  onViewChange(): void;
  /** The cluster knows a later `generation` of this node (see host/ports.ts). This `Membership` sends nothing from now on. */
  onSuperseded(generation: number): void;
  /** Each change of a member's state, for logs, metrics and the simulator. */
  onTransition?(
    id: NodeId,
    from: MemberState | undefined,
    to: MemberState,
    record: MemberRecord,
    because: string,
  ): void;
}
