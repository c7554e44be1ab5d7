/**
 * The failed members whose entries this node's side of a deploy without labels has (table/deployments.ts). The sides change with
 * the members and with time, so each is recorded when its member fails.
 */

import type { NodeId } from '../wire/ids.js';
import { isNewcomer } from './cluster/membership/deployment-label.js';
import type { Member } from './cluster/membership/types.js';
import { sidesOf } from './cluster/table/deployments.js';
import type { DeliveryParts } from './delivery/parts.js';

interface Outlived {
  /** These nodes have the member's entries between them. */
  readonly survivors: ReadonlySet<NodeId>;
  /** A silent member counts as ended once a node of a later generation than this is a member. */
  readonly silentAfter: number;
}

export class OutlivedMembers {
  readonly #parts: DeliveryParts;
  /** The owners that had confirmed their copies when this node became ready. An earlier failure may have taken entries with it. */
  #confirmers: ReadonlySet<NodeId> = new Set();
  readonly #outlived = new Map<NodeId, Outlived>();

  constructor(parts: DeliveryParts) {
    this.#parts = parts;
  }

  onReady(confirmers: Iterable<NodeId>): void {
    this.#confirmers = new Set(confirmers);
  }

  onViewChange(): void {
    const { self, membership, placement } = this.#parts;
    for (const id of this.#outlived.keys()) if (membership.get(id)?.state !== 'failed') this.#outlived.delete(id);
    const failed = membership.members().filter(({ id, state }) => state === 'failed' && !this.#outlived.has(id));
    if (failed.length === 0) return;
    const { newer, older } = sidesOf(placement.table.members);
    for (const { id, record } of failed) {
      // in a partition, only one side may give up the other, so a silent predecessor has to wait for the next deploy
      if (newer.has(self) && this.#confirmers.has(id) && !newer.has(id))
        this.#outlived.set(id, { survivors: newer, silentAfter: this.#latestGeneration });
      else if (isNewcomer(record) && !older.has(id) && (older.has(self) || older.size === 0))
        this.#outlived.set(id, { survivors: older, silentAfter: 0 });
    }
  }

  /** Undefined if this node cannot vouch for the member's entries. */
  survivorsOf({ id }: Member): ReadonlySet<NodeId> | undefined {
    return this.#outlived.get(id)?.survivors;
  }

  isSilenceEnough({ id }: Member): boolean {
    const outlived = this.#outlived.get(id);
    return outlived !== undefined && this.#latestGeneration > outlived.silentAfter;
  }

  get #latestGeneration(): number {
    return Math.max(...this.#parts.membership.members().map(({ record }) => record.generation));
  }
}
