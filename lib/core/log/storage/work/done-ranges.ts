/**
 * The numbers of a log in which a group has no job left, as sorted pairs of a first and a last number. That is usually the
 * single range from the group's first job to its position. Each job that others have overtaken leaves a hole, as in TCP's selective
 * acknowledgements.
 */
export type DoneRanges = readonly number[];

export const NOTHING_DONE: DoneRanges = [];

/** Whether all numbers from `first` to `last` are in the ranges. */
export function includes(ranges: DoneRanges, first: number, last = first): boolean {
  const at = firstEndingFrom(ranges, last);
  return at < ranges.length && ranges[at]! <= first;
}

/** Adds the numbers from `first` to `last`, and joins the ranges that they touch. */
export function addRange(ranges: number[], first: number, last: number): void {
  const from = firstEndingFrom(ranges, first - 1);
  let to = from;
  while (to < ranges.length && ranges[to]! <= last + 1) to += 2;
  if (to === from) ranges.splice(from, 0, first, last);
  else ranges.splice(from, to - from, Math.min(first, ranges[from]!), Math.max(last, ranges[to - 1]!));
}

/** The index at which the first range begins that ends at `s` or later. */
function firstEndingFrom(ranges: DoneRanges, s: number): number {
  let low = 0;
  for (let high = ranges.length / 2; low < high;) {
    const middle = (low + high) >> 1;
    if (ranges[2 * middle + 1]! < s) low = middle + 1;
    else high = middle;
  }
  return 2 * low;
}
