/**
 * State that depends on a slot's owner, such as a feed or a list of a channel's readers, belongs to an ownership epoch. A new
 * table or a broken link ends the epoch, which invalidates all that state in one step; it is cleaned up later. An epoch never
 * resumes: if the slot returns to the same owner, a new one begins.
 */
import type { NodeId, Slot } from '../../wire/ids.js';

/** The period in which one node serves a slot, as this node sees it. For a remote owner it ends with the link. */
export interface OwnershipEpoch {
  readonly owner: NodeId;
  /** `moved`: the slot has another owner now. `broken`: the link with the owner broke. */
  readonly state: 'current' | 'moved' | 'broken';
}

export class OwnershipEpochs {
  readonly #current = new Map<Slot, { readonly owner: NodeId; state: OwnershipEpoch['state'] }>();

  /** The slot's current epoch, which begins now if there is none. `owner` must be the node that serves the slot now. */
  of(slot: Slot, owner: NodeId): OwnershipEpoch {
    return this.#current.get(slot) ?? this.#current.set(slot, { owner, state: 'current' }).get(slot)!;
  }

  /** Ends the ownership epochs for which `hasEnded` is true. Returns whether there were any. */
  end(why: 'moved' | 'broken', hasEnded: (slot: Slot, owner: NodeId) => boolean): boolean {
    const { size } = this.#current;
    for (const [slot, epoch] of this.#current) {
      if (!hasEnded(slot, epoch.owner)) continue;
      epoch.state = why;
      this.#current.delete(slot);
    }
    return this.#current.size < size;
  }
}
