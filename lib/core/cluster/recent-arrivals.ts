/**
 * The members that have returned or joined so recently that the other side of a partition may not know of it. That side does not
 * miss them, so they do not stop it from granting claims. See "One winner" in docs/design/keys.md.
 */

import type { NodeId } from '../../wire/ids.js';
import type { StallClock } from '../runtime/stall-clock.js';
import type { Membership } from './membership/membership.js';
import type { Member } from './membership/types.js';

/** A running node is assumed to suspect a silent member within this time. */
const NOTICED_LEASES = 3.5;
/** The others can declare a node failed if it stalls for this long. */
const FAILED_LEASES = 4 / 3;

type Members = Pick<Membership, 'self' | 'members'>;

export class RecentArrivals {
  readonly #membership: Members;
  readonly #leaseMs: number;
  /** It skips stalls, because a stalled node notices no silence. */
  readonly #runningTime: () => number;
  readonly #returnedAt = new Map<NodeId, number>();
  /** They are recent while another member is joining, because that one may finish on the other side. */
  readonly #joined = new Set<NodeId>();

  constructor(membership: Members, stalls: StallClock, leaseMs: number) {
    this.#membership = membership;
    this.#leaseMs = leaseMs;
    this.#runningTime = stalls.withoutStalls(leaseMs);
    stalls.watch(FAILED_LEASES * leaseMs, () => this.onReturned(membership.self.id));
  }

  /** The member is back without having joined again. */
  onReturned(id: NodeId): void {
    this.#returnedAt.set(id, this.#runningTime());
  }

  onJoined(id: NodeId): void {
    this.#joined.add(id);
  }

  withoutRecent(members: readonly Member[]): Member[] {
    this.#dropJoined();
    return members.filter(({ id }) => !this.#returnedAt.has(id) && !this.#joined.has(id));
  }

  /** Call it regularly, but not while a member is suspected, because the news may not have reached that one. */
  dropKnown(): void {
    this.#dropJoined();
    for (const [id, at] of this.#returnedAt)
      if (this.#runningTime() - at > NOTICED_LEASES * this.#leaseMs) this.#returnedAt.delete(id);
  }

  #dropJoined(): void {
    if (this.#joined.size > 0 && !this.#membership.members().some(({ record }) => record.state === 'joining'))
      this.#joined.clear();
  }
}
