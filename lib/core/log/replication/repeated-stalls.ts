/**
 * Decides when a node that keeps stalling withdraws from its cluster. A moment between two stalls is enough to refute a
 * suspicion, but not to serve, because requests that may have waited are refused first. The node would keep its slots
 * forever. While it is withdrawn, it neither renews its lease nor answers probes and claims, so its peers see one long
 * stall and take over.
 */

import type { NodeId } from '../../../wire/ids.js';
import { WAITING_REQUESTS_MS } from '../../cluster/peer-network.js';
import type { Copies } from './copies.js';

/** A node that runs for this long after a stall gets to serve the retries of the requests that it has refused. */
const STEADY_MS = WAITING_REQUESTS_MS + 100;
/** In a large cluster, only a few nodes report a suspicion, so this many stand for a majority. */
const REPORTERS_MAX = 3;

export class RepeatedStalls {
  readonly #copies: Copies;
  readonly #stallMs: number;
  /** The peers that have suspected this node since it last ran steadily. Peers that stall along with it suspect nothing. */
  readonly #reporters = new Set<NodeId>();
  #ranAt = Number.POSITIVE_INFINITY;
  #steadyAt = Number.NEGATIVE_INFINITY;
  #isWithdrawn = false;

  constructor(copies: Copies, stallMs: number) {
    this.#copies = copies;
    this.#stallMs = stallMs;
  }

  get isWithdrawn(): boolean {
    return this.#isWithdrawn;
  }

  /** When the node will have run steadily, unless it stalls again. */
  get steadyAt(): number {
    return this.#steadyAt;
  }

  onSuspectedBy(reporters: readonly NodeId[]): void {
    for (const id of reporters) if (this.#copies.isLive(id)) this.#reporters.add(id);
  }

  /** A node never withdraws while it has a lease, because it must not be declared failed in that time. */
  onRunning(now: number, hasLease: boolean): void {
    if (now - this.#ranAt >= this.#stallMs) {
      this.#isWithdrawn = !hasLease && this.#ranAt < this.#steadyAt && this.#canOthersTakeOver();
      this.#steadyAt = now + STEADY_MS;
    } else if (now >= this.#steadyAt && this.#reporters.size > 0) {
      this.#isWithdrawn = false;
      this.#reporters.clear();
    }
    this.#ranAt = now;
  }

  #canOthersTakeOver(): boolean {
    const copies = this.#copies;
    // without witnesses, the others are too few to commit, or may lack acknowledged entries
    if (!copies.isMember || copies.witnessesNeeded === 0) return false;
    const majority = Math.floor(copies.table!.members.length / 2) + 1;
    const running = [...this.#reporters].filter((id) => copies.isLive(id));
    return running.length >= Math.max(copies.requiredHolders, Math.min(majority, REPORTERS_MAX));
  }
}
