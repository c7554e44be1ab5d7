/** Tracks which ids of a table have been read, since rows may commit out of the order of their ids. */

/** A range of ids, including both ends. They are strings because they have 64 bits. */
export type IdGap = readonly [from: string, to: string];

/** All rows up to the id `last` were read, except those in `gaps`, which are in rising order. */
export interface ReadIds {
  readonly last: string;
  readonly gaps: readonly IdGap[];
}

/** Records that `id` was read. Returns the same `gaps` array if it is unchanged, so that most rows cost no copy. */
export function withId({ last, gaps }: ReadIds, id: string): ReadIds {
  const n = BigInt(id);
  const next = BigInt(last) + 1n;
  if (n >= next) return { last: id, gaps: n === next ? gaps : [...gaps, ...between(next, n - 1n)] };
  const split = (gap: IdGap): IdGap[] => {
    const [from, to] = [BigInt(gap[0]), BigInt(gap[1])];
    return n < from || n > to ? [gap] : [...between(from, n - 1n), ...between(n + 1n, to)];
  };
  return { last, gaps: gaps.flatMap(split) };
}

function between(from: bigint, to: bigint): IdGap[] {
  return from <= to ? [[String(from), String(to)]] : [];
}

export function isWithin([from, to]: IdGap, gaps: readonly IdGap[]): boolean {
  return gaps.some(([low, high]) => BigInt(low) <= BigInt(from) && BigInt(to) <= BigInt(high));
}

/** Returns all but the `count` widest gaps. */
export function withoutWidest(gaps: readonly IdGap[], count: number): IdGap[] {
  const width = ([from, to]: IdGap): number => Number(BigInt(to) - BigInt(from));
  return gaps.toSorted((a, b) => width(b) - width(a)).slice(count);
}
