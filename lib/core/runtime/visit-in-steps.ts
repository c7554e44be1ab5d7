/** Goes through a large collection in slices (slices.ts). */
import { COST } from './slices.js';

/**
 * Visits at most as many items as there are at the start, so it ends even if more are added all the time. `visit` returns the cost
 * of one item.
 */
export function* visitInSteps<T>(
  items: { readonly size: number; values(): Iterable<T> },
  visit: (item: T) => number,
): Generator<number, void> {
  let left = items.size;
  let cost = 0;
  for (const item of items.values()) {
    cost += visit(item);
    if (--left === 0) break;
    // cheap visits share a step, because ending a step takes time too
    if (cost < 2 * COST.channel) continue;
    yield cost;
    cost = 0;
  }
  if (cost > 0) yield cost;
}

export function entriesOf<K, V>(map: ReadonlyMap<K, V>): { readonly size: number; values(): Iterable<[K, V]> } {
  return { size: map.size, values: () => map.entries() };
}
