/** A table takes tens of milliseconds to compute, so a running node does that in steps (runtime/slices.ts). */

/** Yields the cost of each step, and returns the result. */
export type Steps<T> = Generator<number, T>;

/** A step looks at about this many entries, each a node in the list of a slot. */
const ENTRIES_PER_STEP = 2_048;
/** Looking at this many entries takes about a microsecond, the unit of cost. */
export const ENTRIES_PER_COST = 16;

/** Calls `visit` for consecutive ranges of slots, one range per step. `entries`: how many entries `visit` reads for each slot. */
export function* overSlots(slots: number, entries: number, visit: (from: number, to: number) => void): Steps<void> {
  const length = Math.ceil(ENTRIES_PER_STEP / Math.max(1, entries));
  for (let from = 0; from < slots; from += length) {
    const to = Math.min(slots, from + length);
    visit(from, to);
    yield ((to - from) * entries) / ENTRIES_PER_COST;
  }
}

/** Runs all steps at once. */
export function finish<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
