/**
 * A *stranger* is a node that owns slots without having joined, because it has run as a cluster of its own. It may have
 * entries of any slot, including those that this node keeps.
 */
import type { NodeId } from '../../../wire/ids.js';
import type { ChannelsPorts } from '../ports.js';
import type { Copies } from '../replication/copies.js';

export class Strangers {
  readonly #copies: Copies;
  readonly #ports: Pick<ChannelsPorts, 'members'>;
  /** The members that are not strangers. */
  #known = new Set<NodeId>();
  #wasMember = false;

  constructor(copies: Copies, ports: Pick<ChannelsPorts, 'members'>) {
    this.#copies = copies;
    this.#ports = ports;
  }

  /** Call it when the table or the next table changes. Returns whether a stranger has become an owner. */
  update(): boolean {
    const { table, missingSince, isMember } = this.#copies;
    const owners = new Set(table?.members.flatMap(({ id, live }) => (live ? id : [])));
    const known = new Set(missingSince.keys());
    let hasStranger = false;
    for (const { id, state } of this.#ports.members()) {
      const isKnown = !this.#wasMember || state === 'joining' || this.#known.has(id);
      if (isKnown || owners.has(id)) known.add(id);
      hasStranger ||= !isKnown && owners.has(id);
    }
    [this.#known, this.#wasMember] = [known, isMember];
    return hasStranger;
  }
}
