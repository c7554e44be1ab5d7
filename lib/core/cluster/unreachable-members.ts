/** Finds the members that stay out of this node's reach without being declared failed, and so keep their slots. */

import type { NodeId } from '../../wire/ids.js';
import { NOT_URGENT, type Timers } from '../runtime/timers.js';
import type { Membership } from './membership/membership.js';
import { isLive } from './membership/types.js';
import type { PeerNetwork } from './peer-network.js';

const CHECK_INTERVAL_MS = 250;
/** A longer pause was a stall of this node, which says nothing about its peers. */
const COUNTED_PAUSE_MS_MAX = 1_000;
/** After this time, a briefly broken link would have reconnected, and a dead member would be suspected. */
const BROKEN_LINK_MS = 2_000;
/**
 * A suspected member counts as unreachable after this many lease periods. A suspicion that other nodes confirm ends
 * after 1.33 periods, so one that lasts this long may go on for much longer.
 */
const SUSPICION_LEASES = 2.5;

interface UnreachableParts {
  readonly ports: { onUnreachable?(peer: NodeId, url: string): void };
  readonly timers: Timers;
  readonly membership: Pick<Membership, 'members'>;
  readonly network: Pick<PeerNetwork, 'isUnreachable'>;
}

export class UnreachableMembers {
  readonly #parts: UnreachableParts;
  readonly #suspicionMs: number;
  /** Since when each live member has been suspected or without a link, in the time without stalls. */
  #silentSince = new Map<NodeId, number>();
  /** The unreachable members. Invariant: each is also in `#silentSince`. */
  readonly #ids = new Set<NodeId>();

  constructor(parts: UnreachableParts, leaseMs: number) {
    this.#parts = parts;
    this.#suspicionMs = SUSPICION_LEASES * leaseMs;
    const runningTime = parts.timers.stalls.withoutStalls(COUNTED_PAUSE_MS_MAX);
    parts.timers.every(CHECK_INTERVAL_MS, () => this.#check(runningTime()), NOT_URGENT);
  }

  get ids(): ReadonlySet<NodeId> {
    return this.#ids;
  }

  #check(time: number): void {
    const { membership, network, ports } = this.#parts;
    const previous = this.#silentSince;
    this.#silentSince = new Map();
    this.#ids.clear();
    for (const member of membership.members()) {
      const { id } = member;
      const isSuspected = member.state === 'suspect';
      if (!isLive(member) || !(isSuspected || network.isUnreachable(id))) continue;
      const since = previous.get(id) ?? time;
      this.#silentSince.set(id, since);
      if (time - since < (isSuspected ? this.#suspicionMs : BROKEN_LINK_MS)) continue;
      this.#ids.add(id);
      if (!isSuspected) ports.onUnreachable?.(id, member.record.url);
    }
  }
}
