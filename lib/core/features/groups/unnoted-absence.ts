/**
 * A node that has joined one side of a partition gets no `passed` note, because the other side does not know it. This
 * tells such a node that readers have continued without it: such notes arrive about owners that it has never missed.
 */

import type { NodeId } from '../../../wire/ids.js';
import type { SharedNotes } from '../../log/faults/shared-notes.js';
import type { RequestParts } from '../patterns/requests.js';

interface UnnotedParts extends Pick<RequestParts, 'placement' | 'self'> {
  readonly notes: SharedNotes;
}

/** An owner's `passed` note at the last check. */
interface Seen {
  readonly stamp: number;
  /** The note has arrived while the node was an owner here. That only counts if it still is one at the next check. */
  readonly isNew: boolean;
}

export class UnnotedAbsence {
  readonly #parts: UnnotedParts;
  #byOwner = new Map<NodeId, Seen>();

  constructor(parts: UnnotedParts) {
    this.#parts = parts;
  }

  /** Call it regularly. It returns the stamp of such a note once, and otherwise 0. */
  check(): number {
    const { notes, placement, self } = this.#parts;
    const before = this.#byOwner;
    this.#byOwner = new Map();
    let latest = 0;
    for (const node of placement.listsAsLive(self) ? placement.owners() : []) {
      const stamp = notes.stampOf({ kind: 'passed', node });
      const seen = before.get(node) ?? { stamp, isNew: false };
      if (seen.isNew) latest = Math.max(latest, seen.stamp);
      const isNew = stamp > Math.max(seen.stamp, notes.stampOf({ kind: 'requested', node }));
      this.#byOwner.set(node, { stamp, isNew });
    }
    return latest;
  }
}
