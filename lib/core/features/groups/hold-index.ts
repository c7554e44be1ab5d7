/** Finds the groups that read a channel, for retention. */

import type { GroupBacklog } from '../../log/storage/work/backlog.js';
import type { BacklogIndex } from '../../log/storage/work/holds.js';
import { Selection, SelectionIndex } from '../patterns/selection.js';

interface Indexed {
  readonly selection: Selection;
  readonly backlog: GroupBacklog;
}

export class HoldIndex implements BacklogIndex {
  readonly #index = new SelectionIndex<Indexed>();
  /** Invariant: the same values as in `#index`. */
  readonly #indexed = new Map<GroupBacklog, Indexed>();

  add(backlog: GroupBacklog): void {
    const indexed = { selection: new Selection(backlog.hold.choice), backlog };
    this.#indexed.set(backlog, indexed);
    this.#index.add(indexed);
  }

  delete(backlog: GroupBacklog): void {
    this.#index.delete(this.#indexed.get(backlog)!);
    this.#indexed.delete(backlog);
  }

  /**
   * Leaves out a group for its own dead-letter channel. The group does not process that channel, and must be able to
   * publish to it even when full.
   */
  find(channel: string): GroupBacklog[] {
    const backlogs: GroupBacklog[] = [];
    for (const { backlog } of this.#index.find({ name: channel }) ?? [])
      if (channel !== backlog.deadLetterChannel) backlogs.push(backlog);
    return backlogs;
  }
}
