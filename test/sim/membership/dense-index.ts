/**
 * Finds the members in a node's view by id. They are stored in an array, which makes large simulations faster: a thousand nodes
 * have a million entries, so when a node receives a message, its entries are never in the CPU cache. A lookup in an array then
 * costs one cache miss, in a map three.
 */
import type { MemberEntry, MemberIndex } from '../../../lib/core/membership/view.js';
import type { NodeId } from '../../../lib/wire/ids.js';

/** The index of each id in the arrays of all views. They share this map, so it stays in the cache. */
const indexes = new Map<NodeId, number>();

export class DenseIndex implements MemberIndex {
  readonly #entries: (MemberEntry | undefined)[] = [];

  get(id: NodeId): MemberEntry | undefined {
    const index = indexes.get(id);
    return index === undefined ? undefined : this.#entries[index];
  }

  set(id: NodeId, entry: MemberEntry): void {
    let index = indexes.get(id);
    if (index === undefined) {
      index = indexes.size;
      indexes.set(id, index);
    }
    // V8 is slower with arrays that have holes.
    while (this.#entries.length <= index) this.#entries.push(undefined);
    this.#entries[index] = entry;
  }

  delete(id: NodeId): void {
    const index = indexes.get(id);
    if (index !== undefined && index < this.#entries.length) this.#entries[index] = undefined;
  }
}
