/**
 * After a partition, a job may come both as a late entry and through a recheck. This remembers the jobs that need not be
 * taken again. It is not saved and has a limit, because forgetting a job only repeats it.
 */

import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import { fieldsOf, RANKS, slotOfPlace } from '../patterns/items.js';

const ENTRIES_MAX = 50_000;

/** The same at all places of an entry. */
export function nameOfEntry(item: PatternItem): string {
  return `${slotOfPlace(item)} ${fieldsOf(item)?.stamp}`;
}

export function isAtLaterPlace({ gap, rank }: PatternItem): boolean {
  return gap === undefined && rank >= RANKS.late;
}

export class TakenEntries {
  readonly #names = new Set<string>();

  add(item: PatternItem): void {
    if (this.#names.size < ENTRIES_MAX) this.#names.add(nameOfEntry(item));
  }

  has(item: PatternItem): boolean {
    return this.#names.has(nameOfEntry(item));
  }

  clear(): void {
    this.#names.clear();
  }
}
