/** How far this node is from owning each slot. Failures do not change a slot's order, so its usual holders always come first. */

import type { Slot } from '../../../wire/ids.js';
import type { Table } from '../../cluster/table/table.js';
import type { Copies } from './copies.js';

export class Succession {
  readonly #copies: Copies;
  /** Caches the ranks by slot, because `Table.orderOf` is slow. */
  readonly #ranks = new WeakMap<Table, number[]>();

  constructor(copies: Copies) {
    this.#copies = copies;
  }

  /** False until this node has found or begun its cluster. Its next table then has only itself. */
  get areKnown(): boolean {
    return Boolean(this.#copies.table?.members.length);
  }

  /**
   * The number of members, live or failed, that precede this node in the slot's order, by the table or the next one.
   * It is at most `copies`, and 0 if this node owns the slot or is in neither table.
   */
  rankOf(slot: Slot): number {
    const { table, nextTable } = this.#copies;
    const ranks = [this.#rankIn(table, slot), this.#rankIn(nextTable, slot)].filter((rank) => rank >= 0);
    return ranks.length === 0 ? 0 : Math.min(...ranks);
  }

  /** Returns -1 if the table lacks this node. */
  #rankIn(table: Table | null, slot: Slot): number {
    if (table === null) return -1;
    const { id } = this.#copies.self;
    const ranks = this.#ranks.get(table) ?? this.#ranks.set(table, []).get(table)!;
    ranks[slot] ??= table.ownerOf(slot) === id ? 0 : Math.min(table.orderOf(slot).indexOf(id), table.parameters.copies);
    return ranks[slot];
  }
}
